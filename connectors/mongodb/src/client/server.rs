//! A connection string, and the driver's client for it.

use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use flott_connector_base::retry::{Stop, transient};
use flott_schema::{Error, Result};
use mongodb::Client;
use mongodb::bson::{Bson, Document, doc};
use mongodb::error::ErrorKind;
use mongodb::options::{Acknowledgment, ClientOptions, ConnectionString, HostInfo};

use super::connection::set;
use super::fault::Fault;
use super::runtime::Runtime;

/// The driver's monitor notices a silent server within 20 s, and breaks its connections. This ends all other waits. It
/// is long, since one answer may take a pass over a collection or the oplog.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3600);
/// Instead of the driver's 30 s, so that a warning comes early.
const SELECTION_TIMEOUT: Duration = Duration::from_secs(5);
const DNS_TIMEOUT: Duration = Duration::from_secs(30);

/// Options of Java's driver that Rust's lacks, and that change no result.
const IGNORED: &[&str] = &[
    "compressors",
    "maxlifetimems",
    "safe",
    "streamtype",
    "uuidrepresentation",
    "waitqueuemultiple",
    "zlibcompressionlevel",
];

pub struct Server {
    uri: ConnectionString,
    /// Such as `a:27017,b:27017`.
    pub hosts: String,
    pub(super) timeout: Duration,
    /// All tasks of a process share one pool while any uses it.
    pool: Mutex<Weak<Pool>>,
}

pub(super) struct Pool {
    /// `None` only while it is dropped.
    pub client: Option<Client>,
    pub runtime: Runtime,
    /// The driver logs in with it for as long as the pool lasts.
    password: Option<String>,
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.runtime.within(|| drop(self.client.take()));
    }
}

impl Server {
    /// Asks no server. `source` names the options that `uri` comes from.
    pub fn new(uri: &str, source: &str) -> Result<Arc<Self>> {
        let invalid =
            |why: &str| Error::configuration(format!("{source} is no valid connection string: {why}"));
        let (uri, timeout) = adapted(uri.trim()).map_err(invalid)?;
        let parsed = ConnectionString::parse(&uri).map_err(|_| invalid(&why_invalid(&uri)))?;
        if parsed.write_concern.as_ref().is_some_and(|concern| concern.w == Some(Acknowledgment::Nodes(0))) {
            return Err(invalid("with 'w=0' the server confirms no write, so rows could be lost; remove it"));
        }
        let hosts = match &parsed.host_info {
            HostInfo::HostIdentifiers(hosts) => {
                Vec::from_iter(hosts.iter().map(ToString::to_string)).join(",")
            }
            HostInfo::DnsRecord(name) => name.clone(),
            _ => String::new(),
        };
        Ok(Arc::new(Server { uri: parsed, hosts, timeout, pool: Mutex::default() }))
    }

    pub fn user(&self) -> &str {
        self.uri.credential.as_ref().and_then(|credential| credential.username.as_deref()).unwrap_or_default()
    }

    pub fn app_name(&self) -> &str {
        self.uri.app_name.as_deref().unwrap_or("flott")
    }

    /// A checkpoint relies on its writes, so by default they must survive a failover.
    pub fn write_concern(&self) -> Document {
        let given = self.uri.write_concern.clone().unwrap_or_default();
        let members: Bson = match given.w {
            Some(Acknowledgment::Nodes(count)) => i64::from(count).into(),
            Some(Acknowledgment::Custom(name)) => name.into(),
            _ => "majority".into(),
        };
        let mut concern = doc! { "w": members };
        set(&mut concern, "j", given.journal);
        set(&mut concern, "wtimeout", given.w_timeout.map(|time| time.as_millis() as i64));
        concern
    }

    pub fn read_concern(&self) -> Option<Document> {
        mongodb::bson::serialize_to_document(self.uri.read_concern.as_ref()?).ok()
    }

    pub(super) fn pool(&self, stop: &Stop) -> Result<Arc<Pool>> {
        let mut shared = self.pool.lock().unwrap_or_else(PoisonError::into_inner);
        let mut uri = self.uri.clone();
        if let Some(password) = uri.credential.as_mut().and_then(|login| login.password.as_mut()) {
            *password = flott_schema::secrets::resolve(password)?.into_owned();
        }
        let password = uri.credential.as_ref().and_then(|login| login.password.clone());
        if let Some(pool) = shared.upgrade().filter(|pool| pool.password == password) {
            return Ok(pool);
        }
        let (runtime, place) = (Runtime::shared()?, format!("MongoDB at {}", self.hosts));
        let open = std::pin::pin!(async {
            let mut options = ClientOptions::parse(uri).await?;
            options.server_selection_timeout.get_or_insert(SELECTION_TIMEOUT);
            options.app_name = Some(self.app_name().into());
            // Each thread has one command in flight, and must not wait for those of others.
            options.max_pool_size.get_or_insert(1000);
            Client::with_options(options)
        });
        let opened = runtime.wait(open, DNS_TIMEOUT, stop)?;
        let client = opened.ok_or_else(|| transient(format!("{place}: its name is not resolved in time")))?;
        let client = client.map_err(|error| match *error.kind {
            ErrorKind::Io(error) => {
                Error::configuration(format!("{place}: cannot read a file of TLS: {error}"))
            }
            _ => Fault::of(&error, &place).into(),
        })?;
        let pool = Arc::new(Pool { client: Some(client), runtime, password });
        *shared = Arc::downgrade(&pool);
        Ok(pool)
    }
}

/// The string without what only Java's driver knows, and the longest wait for an answer.
fn adapted(uri: &str) -> Result<(String, Duration), &'static str> {
    let Some((address, query)) = uri.split_once('?') else { return Ok((uri.into(), ANSWER_TIMEOUT)) };
    let (mut kept, mut timeout) = (Vec::new(), ANSWER_TIMEOUT);
    for pair in query.split(['&', ';']).filter(|pair| !pair.is_empty()) {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        match &*key.to_ascii_lowercase() {
            "sockettimeoutms" | "timeoutms" => {
                let ms: u32 = value.parse().map_err(|_| "a timeout must be a number of milliseconds")?;
                timeout = if ms == 0 { ANSWER_TIMEOUT } else { Duration::from_millis(ms.into()) };
            }
            "sslinvalidhostnameallowed" => kept.push(format!("tlsAllowInvalidHostnames={value}")),
            key if IGNORED.contains(&key) => {}
            _ => kept.push(pair.into()),
        }
    }
    let slash = if address.matches('/').count() < 3 { "/" } else { "" };
    let mark = if kept.is_empty() { "" } else { "?" };
    Ok((format!("{address}{slash}{mark}{}", kept.join("&")), timeout))
}

/// The driver's messages quote parts of the string, so it judges one without the login.
fn why_invalid(uri: &str) -> String {
    let Some((scheme, rest)) =
        uri.split_once("://").filter(|parts| ["mongodb", "mongodb+srv"].contains(&parts.0))
    else {
        return "it must begin with 'mongodb://' or 'mongodb+srv://'".into();
    };
    let (login, rest) = rest.rsplit_once('@').map_or(("", rest), |parts| ("user:password@", parts.1));
    match ConnectionString::parse(format!("{scheme}://{login}{rest}")).map_err(|error| *error.kind) {
        Err(ErrorKind::InvalidArgument { message, .. }) => message,
        Err(other) => other.to_string(),
        Ok(_) => "write the characters :/?#[]@% in the user and password as %XX".into(),
    }
}
