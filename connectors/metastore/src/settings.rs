//! Where the metastore is, and how to log in.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use flott_hadoop::kerberos::Protection;
use flott_hadoop::site::Site;
use flott_schema::config::parse_duration;
use flott_schema::{Error, Result};

const URIS: &str = "hive.metastore.uris";
const SASL: &str = "hive.metastore.sasl.enabled";
const PRINCIPAL: &str = "hive.metastore.kerberos.principal";
const FRAMED: &str = "hive.metastore.thrift.framed.transport.enabled";
const TIMEOUT: &str = "hive.metastore.client.socket.timeout";
const PROTECTION: &str = "hadoop.rpc.protection";
const TLS: &str = "hive.metastore.use.SSL";
const COMPACT: &str = "hive.metastore.thrift.compact.protocol.enabled";
const DEFAULT_PORT: u16 = 9083;

/// It holds no secret.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    pub(crate) addresses: Vec<(String, u16)>,
    pub(crate) kerberos: Option<Kerberos>,
    pub(crate) is_framed: bool,
    pub(crate) timeout: Duration,
    properties: BTreeMap<String, String>,
    warehouse: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Kerberos {
    pub server: String,
    pub weakest: Protection,
}

impl Settings {
    /// From the options of a catalog or table: `uri`, or Hive's own properties, such as `hive.metastore.uris`. They override
    /// the `hive-site.xml` in `hive-conf-dir`, or else, if they have no address, that in `$HIVE_CONF_DIR` or
    /// `$HIVE_HOME/conf`. Other options are ignored. It asks no server.
    pub fn of(options: &BTreeMap<String, String>) -> Result<Self> {
        let site = site(options)?;
        // Since Hive 3 each property has a second name.
        let get = |key: &str| -> Result<Option<String>> {
            let newer = if key == URIS { "metastore.thrift.uris" } else { key.trim_start_matches("hive.") };
            let value = match options.get("uri").filter(|_| key == URIS).or(options.get(key)) {
                Some(value) => Some(value.clone()),
                None => site.get(newer)?.or(site.get(key)?),
            };
            Ok(value.filter(|value| !value.trim().is_empty()))
        };
        let mut properties = BTreeMap::new();
        for key in [URIS, SASL, PRINCIPAL, FRAMED, TIMEOUT, PROTECTION, TLS, COMPACT] {
            properties.extend(get(key)?.map(|value| (key.to_string(), value.trim().to_string())));
        }
        let is_on = |key: &str| properties.get(key).is_some_and(|value| value.eq_ignore_ascii_case("true"));
        if let Some(key) = [TLS, COMPACT].into_iter().find(|key| is_on(key)) {
            return Err(Error::unsupported(format!("'{key}' is not supported"))
                .with_remedy("connect to a metastore service that has it off"));
        }
        let uris = properties.get(URIS).ok_or_else(|| {
            Error::configuration("the Hive metastore has no address").with_remedy(format!(
                "set 'uri' = 'thrift://HOST:9083', or a 'hive-conf-dir' whose hive-site.xml has {URIS}. An embedded metastore is not \
                 supported"
            ))
        })?;
        let kerberos = || {
            let server = properties.get(PRINCIPAL).cloned().ok_or_else(|| {
                Error::configuration(format!("'{SASL}' needs '{PRINCIPAL}', such as hive/_HOST@REALM"))
            })?;
            let levels = properties.get(PROTECTION).into_iter().flat_map(|levels| levels.split(','));
            let weakest = levels.filter_map(Protection::parse).min().unwrap_or(Protection::Authentication);
            Ok::<_, Error>(Kerberos { server, weakest })
        };
        Ok(Settings {
            addresses: uris.split(',').map(address).collect::<Result<_>>()?,
            kerberos: is_on(SASL).then(kerberos).transpose()?,
            is_framed: is_on(FRAMED),
            timeout: properties.get(TIMEOUT).map_or(Ok(Duration::from_secs(600)), |text| timeout(text))?,
            warehouse: get("hive.metastore.warehouse.dir")?,
            properties,
        })
    }

    /// Options from which [`of`](Self::of) makes a connection without reading a file, as on another host. Their keys
    /// begin with `hive.metastore.`, but for `hadoop.rpc.protection`.
    pub fn to_options(&self) -> BTreeMap<String, String> {
        self.properties.clone()
    }

    /// `hive.metastore.warehouse.dir`, if it is set here.
    pub fn warehouse(&self) -> Option<&str> {
        self.warehouse.as_deref()
    }
}

fn site(options: &BTreeMap<String, String>) -> Result<Site> {
    let variable = |name: &str| std::env::var_os(name).filter(|path| !path.is_empty()).map(PathBuf::from);
    let local = |path: &String| PathBuf::from(path.strip_prefix("file:").unwrap_or(path));
    let folder = match options.get("hive-conf-dir") {
        Some(folder) if !local(folder).join("hive-site.xml").is_file() => {
            return Err(Error::configuration(format!(
                "there is no hive-site.xml in '{folder}'; 'hive-conf-dir' is a local folder that has it, or else set 'uri' = 'thrift://HOST:9083'"
            )));
        }
        Some(folder) => Some(local(folder)),
        None if options.contains_key("uri") || options.contains_key(URIS) => None,
        None => variable("HIVE_CONF_DIR").or_else(|| Some(variable("HIVE_HOME")?.join("conf"))),
    };
    let core = options.get("hadoop-conf-dir").map(|folder| local(folder).join("core-site.xml"));
    let hive = folder
        .iter()
        .flat_map(|folder| ["hive-site.xml", "metastore-site.xml"].map(|name| folder.join(name)));
    Site::read_files(&Vec::from_iter(core.into_iter().chain(hive)), &flott_hadoop::user(), [])
}

fn address(uri: &str) -> Result<(String, u16)> {
    let parse = || {
        let rest = uri.trim().strip_prefix("thrift://")?.trim_end_matches('/');
        let (host, port) = match rest.rsplit_once(':').filter(|_| !rest.ends_with(']')) {
            Some((host, port)) => (host, port.parse().ok()?),
            None => (rest, DEFAULT_PORT),
        };
        (!host.is_empty()).then(|| (host.trim_matches(['[', ']']).to_string(), port))
    };
    parse().ok_or_else(|| {
        Error::configuration(format!("'{uri}' is not the URI of a metastore"))
            .with_remedy("write thrift://HOST:PORT")
    })
}

/// A bare number means seconds.
fn timeout(text: &str) -> Result<Duration> {
    let parsed = text.parse().map(Duration::from_secs).or_else(|_| parse_duration(text));
    parsed.ok().filter(|time| !time.is_zero()).ok_or_else(|| {
        Error::configuration(format!("'{TIMEOUT}' is '{text}', but must be a duration such as 600s"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(pairs: &[(&str, &str)]) -> Result<Settings> {
        Settings::of(&pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect())
    }

    #[test]
    fn a_site_file_gives_options_that_need_no_file() {
        let folder = tempfile::tempdir().unwrap();
        let properties = [
            ("metastore.thrift.uris", "thrift://a:1, thrift://[::1]"),
            (SASL, "true"),
            (PRINCIPAL, "hive/_HOST@R"),
            (TIMEOUT, "30"),
            ("javax.jdo.option.ConnectionPassword", "secret"),
        ];
        let xml = properties
            .map(|(key, value)| format!("<property><name>{key}</name><value>{value}</value></property>"));
        let xml = format!("<configuration>{}</configuration>", xml.concat());
        std::fs::write(folder.path().join("hive-site.xml"), xml).unwrap();
        let folder = ("hive-conf-dir", folder.path().to_str().unwrap());
        let settings = of(&[folder]).unwrap();
        assert_eq!(settings.addresses, [("a".into(), 1), ("::1".into(), 9083)]);
        assert!(settings.timeout.as_secs() == 30 && settings.kerberos.is_some());
        assert!(!format!("{settings:?}").contains("secret"));
        assert_eq!(Settings::of(&settings.to_options()).unwrap(), settings);
        assert_eq!(of(&[folder, ("uri", "thrift://b:2")]).unwrap().addresses, [("b".into(), 2)]);
    }

    #[test]
    fn mistakes_are_named() {
        let error = |pairs| of(pairs).unwrap_err().to_string();
        assert!(error(&[("uri", "host:9083")]).contains("write thrift://HOST:PORT"));
        assert!(error(&[("hive-conf-dir", "/no/such")]).contains("there is no hive-site.xml in '/no/such'"));
        assert!(error(&[("uri", "thrift://a"), (SASL, "true")]).contains(PRINCIPAL));
        assert!(error(&[("uri", "thrift://a"), (TLS, "true")]).contains("is not supported"));
    }
}
