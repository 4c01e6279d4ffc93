//! Where a cluster is, and how to sign in. It holds secrets, so it has no `Debug`.

use std::sync::atomic::AtomicUsize;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flott_connector_base::http::{Http, Login, is_base_url, secret_header};
use flott_connector_base::options::Options;
use flott_schema::{Error, Result};

pub struct Cluster {
    /// With the path prefix, and without a final slash. At least one.
    pub(super) urls: Vec<String>,
    /// Counts clients, so that they begin at different hosts.
    pub(super) clients: AtomicUsize,
    pub(super) authorization: Option<Login>,
    pub(super) http: Http,
}

impl Cluster {
    pub fn new(options: &Options<'_>) -> Result<Self> {
        let http = Http::new(options, "hosts")?;
        let urls = urls(options)?;
        if http.wants_tls() && urls.iter().any(|url| url.starts_with("http:")) {
            return Err(options.invalid("hosts", "URLs with 'https://' if an option 'ssl.*' is set"));
        }
        Ok(Cluster { urls, clients: AtomicUsize::new(0), authorization: authorization(options)?, http })
    }

    /// Names an index in messages.
    pub fn describe(&self, index: &str) -> String {
        format!("index '{index}' at {}", self.urls[0])
    }
}

fn urls(options: &Options<'_>) -> Result<Vec<String>> {
    let hosts = options.required("hosts")?;
    if hosts.contains('@') {
        return Err(Error::configuration("the option 'hosts' holds credentials")
            .with_remedy("give them as 'username' and 'password'"));
    }
    let prefix = options.text("connection.path-prefix").unwrap_or_default().trim_matches('/');
    let url = |host: &str| {
        let url = format!("{}/{prefix}", host.trim_end_matches('/')).trim_end_matches('/').to_string();
        is_base_url(&url).then_some(url)
    };
    let hosts = hosts.split([';', ',']).map(str::trim).filter(|host| !host.is_empty());
    let urls = hosts.map(url).collect::<Option<Vec<_>>>().filter(|urls| !urls.is_empty());
    urls.ok_or_else(|| options.invalid("hosts", "URLs such as 'http://es:9200', separated by ';'"))
}

fn authorization(options: &Options<'_>) -> Result<Option<Login>> {
    // Templates leave these empty for servers without users.
    let set = |key| options.text(key).filter(|value| !value.trim().is_empty());
    let spell = |key: &str| {
        format!("ApiKey {}", if key.contains(':') { STANDARD.encode(key) } else { key.trim().into() })
    };
    match (set("username"), set("password"), set("api-key")) {
        (Some(_), _, Some(_)) => Err(Error::configuration("set 'username' or 'api-key', not both")),
        (Some(_), None, None) => Err(options.missing("password")),
        (Some(user), Some(password), None) => Ok(Some(Login::basic(user, password))),
        (None, _, Some(key)) if secret_header(&spell(key)).is_some() => Ok(Some(Login::new(key, spell))),
        (None, _, Some(_)) => Err(options.invalid("api-key", "Base64, or 'id:key'")),
        (None, _, None) => Ok(None),
    }
}
