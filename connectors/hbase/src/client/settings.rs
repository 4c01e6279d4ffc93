//! Which table is meant, and how its cluster is reached. Files are read by the process that connects.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use flott_connector_base::options::Options;
use flott_hadoop::kerberos::{Login, Protection};
use flott_hadoop::site::Site;
use flott_schema::{Error, ErrorKind, Result};

const QUORUM: &str = "hbase.zookeeper.quorum";
const PARENT: &str = "zookeeper.znode.parent";

/// What the clients of a table in one process share.
pub struct Table {
    /// As in `hbase:meta`: without the namespace `default`.
    pub(super) name: String,
    /// They override `hbase-site.xml`.
    properties: Vec<(String, String)>,
    was_found: AtomicBool,
    /// The server of the quorum that answered last. A dead one could cost each search a timeout.
    pub(super) zookeeper: AtomicUsize,
}

impl Table {
    pub fn new(options: &Options<'_>) -> Result<Self> {
        let given = options.required("table-name")?;
        let (namespace, table) = given.split_once(':').unwrap_or(("default", given));
        let is_name = |name: &str, others: &str| {
            (1..=255).contains(&name.len())
                && name.chars().all(|it| it.is_alphanumeric() || others.contains(it))
        };
        if !is_name(namespace, "_") || !is_name(table, "_-.") || namespace == "hbase" {
            let wanted =
                "'table' or 'namespace:table' of letters, digits, '_', '-' and '.', and not a system table";
            return Err(options.invalid("table-name", wanted));
        }
        options.parsed("zookeeper.quorum", "like 'zk1:2181,zk2:2181'", |text| quorum(text, 0))?;
        let own = [(QUORUM, "zookeeper.quorum"), (PARENT, PARENT)].into_iter();
        let own = own.filter_map(|(property, key)| Some((property.into(), options.given(key)?.into())));
        Ok(Table {
            name: if namespace == "default" { table } else { given }.into(),
            properties: own.chain(options.under("properties.")).collect(),
            was_found: AtomicBool::new(false),
            zookeeper: AtomicUsize::new(0),
        })
    }

    pub fn describe(&self) -> String {
        format!("HBase table '{}'", self.name)
    }

    pub(super) fn note_found(&self) {
        self.was_found.store(true, Ordering::Relaxed);
    }

    /// What is a wrong setting at the start may be maintenance later.
    pub(super) fn unavailable(&self, message: String) -> Error {
        let was_found = self.was_found.load(Ordering::Relaxed);
        Error::new(if was_found { ErrorKind::Io } else { ErrorKind::Configuration }, message)
    }

    pub(super) fn settings(&self) -> Result<Settings> {
        let variable = |name| std::env::var_os(name).filter(|path| !path.is_empty()).map(PathBuf::from);
        let folders = [variable("HBASE_HOME").map(|home| home.join("conf")), variable("HBASE_CONF_DIR")];
        let files = Vec::from_iter(folders.iter().flatten().map(|folder| folder.join("hbase-site.xml")));
        Settings::new(&Site::read_files(&files, &flott_hadoop::user(), self.properties.clone())?)
    }
}

pub struct Settings {
    pub quorum: Vec<(String, u16)>,
    /// The node in ZooKeeper, without a final slash.
    pub parent: String,
    pub connect_timeout: Duration,
    pub call_timeout: Duration,
    pub cell_bytes_max: usize,
    pub kerberos: Option<Kerberos>,
}

pub struct Kerberos {
    pub login: Login,
    pub server: String,
    pub weakest: Protection,
}

impl Settings {
    fn new(site: &Site) -> Result<Self> {
        if site.is_true("hbase.client.netty.tls.enabled")? {
            return Err(Error::unsupported("HBase's TLS (hbase.client.netty.tls.enabled) is not supported")
                .with_remedy("use Kerberos with hbase.rpc.protection = privacy"));
        }
        let Some(hosts) = first(site, &["hbase.client.zookeeper.quorum", QUORUM])? else {
            return Err(Error::configuration("HBase's ZooKeeper is unknown").with_remedy(
                "set the option 'zookeeper.quorum', or HBASE_CONF_DIR to the folder with hbase-site.xml",
            ));
        };
        let port = number(site, "hbase.zookeeper.property.clientPort", 2181)?;
        let port = number(site, "hbase.client.zookeeper.property.clientPort", port)?;
        let (quorum, root) =
            quorum(&hosts, port).ok_or_else(|| invalid(QUORUM, &hosts, "like zk1:2181,zk2:2181"))?;
        let parent = first(site, &[PARENT])?.unwrap_or("/hbase".into());
        let steps = root.split('/').chain(parent.split('/')).filter(|step| !step.is_empty());
        let time = |key, seconds| -> Result<_> {
            Ok(site.duration(key)?.filter(|time| !time.is_zero()).unwrap_or(Duration::from_secs(seconds)))
        };
        let cell_bytes: i64 = number(site, "hbase.client.keyvalue.maxsize", 10 << 20)?;
        Ok(Settings {
            quorum,
            parent: steps.flat_map(|step| ["/", step]).collect(),
            connect_timeout: time("hbase.ipc.client.socket.timeout.connect", 10)?,
            call_timeout: time("hbase.rpc.timeout", 60)?,
            cell_bytes_max: if cell_bytes > 0 { cell_bytes as usize } else { i32::MAX as usize },
            kerberos: Kerberos::new(site)?,
        })
    }
}

impl Kerberos {
    fn new(site: &Site) -> Result<Option<Self>> {
        let key = "hbase.security.authentication";
        match first(site, &[key])?.map(|name| name.to_ascii_lowercase()).as_deref() {
            None | Some("simple") => return Ok(None),
            Some("kerberos") => {}
            Some(other) => return Err(invalid(key, other, "simple or kerberos")),
        }
        let key = "hbase.regionserver.kerberos.principal";
        let missing = || {
            Error::configuration(format!(
                "Kerberos needs the option 'properties.{key}', such as 'hbase/_HOST@REALM'"
            ))
        };
        let server = first(site, &[key])?.ok_or_else(missing)?;
        let key = "hbase.rpc.protection";
        let names = first(site, &[key])?.unwrap_or("authentication".into());
        let weakest = names.split(',').map(Protection::parse).min().flatten();
        let weakest = weakest.ok_or_else(|| invalid(key, &names, "authentication, integrity or privacy"))?;
        let login = match first(site, &["hbase.client.keytab.file"])? {
            None => flott_hadoop::hdfs::settings().login,
            keytab => Login {
                keytab,
                principal: first(
                    site,
                    &["hbase.client.keytab.principal", "hbase.client.kerberos.principal"],
                )?,
            },
        };
        Ok(Some(Kerberos { login, server, weakest }))
    }
}

/// The first of these properties that is set.
fn first(site: &Site, keys: &[&str]) -> Result<Option<String>> {
    let values = keys.iter().map(|key| site.get(key)).collect::<Result<Vec<_>>>()?;
    Ok(values.iter().flatten().map(|value| value.trim().to_string()).find(|value| !value.is_empty()))
}

fn number<T: std::str::FromStr>(site: &Site, key: &str, default: T) -> Result<T> {
    first(site, &[key])?.map_or(Ok(default), |text| text.parse().map_err(|_| invalid(key, &text, "a number")))
}

fn invalid(key: &str, value: &str, wanted: &str) -> Error {
    Error::configuration(format!("HBase's property {key} is '{value}', but must be {wanted}"))
}

/// The servers, and the path that may follow them.
fn quorum(text: &str, usual_port: u16) -> Option<(Vec<(String, u16)>, &str)> {
    let (hosts, root) = text.split_once('/').unwrap_or((text, ""));
    let server = |text: &str| {
        let (host, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
            Some((host, port)) => (host, port.parse().ok()?),
            None => (text, usual_port),
        };
        let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let is_host =
            !host.is_empty() && !host.contains([' ', ';']) && (bare.is_some() || !host.contains(':'));
        is_host.then(|| (bare.unwrap_or(host).to_string(), port))
    };
    let servers = hosts.split(',').map(str::trim).filter(|text| !text.is_empty()).map(server);
    Some((servers.collect::<Option<Vec<_>>>().filter(|servers| !servers.is_empty())?, root.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(pairs: &[(&str, &str)]) -> Result<Settings> {
        Settings::new(&Site::of("ann", pairs.iter().map(|(key, value)| (key.to_string(), value.to_string()))))
    }

    #[test]
    fn hosts_without_a_port_get_the_configured_one() {
        let found = settings(&[
            (QUORUM, "a, b:7,[::1],[::2]:8,/root"),
            ("hbase.zookeeper.property.clientPort", "9"),
            (PARENT, "hbase-unsecure/"),
        ])
        .unwrap();
        assert_eq!(
            found.quorum,
            [("a", 9), ("b", 7), ("::1", 9), ("::2", 8)].map(|(host, port)| (host.into(), port))
        );
        assert_eq!(found.parent, "/root/hbase-unsecure");
    }

    #[test]
    fn there_is_no_default_server_and_wrong_properties_are_named() {
        assert!(settings(&[]).err().unwrap().message().contains("'zookeeper.quorum'"));
        for (key, value, expected) in [
            (QUORUM, "http://a:1", "like zk1"),
            (QUORUM, "a:1;b:1", "like zk1"),
            ("hbase.security.authentication", "kerberos", "hbase.regionserver.kerberos.principal"),
            ("hbase.security.authentication", "digest", "simple or kerberos"),
            ("hbase.client.netty.tls.enabled", "true", "not supported"),
        ] {
            let error = settings(&[(QUORUM, "a"), (key, value)]).err().expect(value);
            assert!(error.message().contains(expected), "{error}");
        }
    }
}
