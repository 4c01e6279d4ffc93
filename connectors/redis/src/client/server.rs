//! Where the server is, and how to log in.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use flott_connector_base::options::Options;
use flott_net::{Tls, TlsMode};
use flott_schema::{Error, Result};
use redis::{ConnectionAddr, IntoConnectionInfo};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Single,
    Cluster,
    Sentinel,
}

pub const MODES: [(&str, Mode); 5] = [
    ("single", Mode::Single),
    ("cluster", Mode::Cluster),
    ("sentinel", Mode::Sentinel),
    ("standalone", Mode::Single),
    ("single-node", Mode::Single),
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    pub host: String,
    pub port: u16,
}

impl Address {
    /// From `host:port`. The host may be empty, or an IPv6 address with or without brackets.
    pub fn parse(text: &str) -> Option<Self> {
        let (host, port) = text.trim().rsplit_once(':')?;
        Some(Address { host: host.trim_matches(['[', ']']).into(), port: port.parse().ok()? })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}:{}", self.host, self.port)
    }
}

#[derive(Default)]
pub struct Login {
    pub user: Option<String>,
    pub password: Option<String>,
    /// What precedes `username` and `password` in the names of its options.
    pub prefix: &'static str,
}

pub struct Server {
    pub mode: Mode,
    /// The server, some nodes of the cluster, or the sentinels. Never empty.
    pub seeds: Vec<Address>,
    pub master: String,
    pub login: Login,
    pub sentinel_login: Login,
    pub database: i64,
    pub tls: Option<Tls>,
    pub connect_timeout: Duration,
    pub answer_timeout: Duration,
}

impl Server {
    pub fn new(options: &Options<'_>) -> Result<Self> {
        let url = options.parsed("url", "like 'redis://user:password@host:6379/0'", |url| {
            let info = url.into_connection_info().ok()?;
            let (host, port, is_tls) = match info.addr().clone() {
                ConnectionAddr::Tcp(host, port) => (host, port, false),
                ConnectionAddr::TcpTls { host, port, .. } => (host, port, true),
                _ => return None,
            };
            Some((Address { host, port }, is_tls, info.redis_settings().clone()))
        })?;
        let (mode, mut login) = (mode(options)?, login(options, ""));
        let mut database = options.number("database", 0, i32::MAX.into())?.unwrap_or(0);
        if let Some((_, _, settings)) = &url {
            login.user = login.user.or(settings.username().map(String::from));
            login.password = login.password.or(settings.password().map(String::from));
            database = if options.given("database").is_some() { database } else { settings.db() };
        }
        if mode == Mode::Cluster && database != 0 {
            return Err(options.invalid("database", "'0', the only one of a cluster"));
        }
        let timeout = |key| {
            let time = options.duration(key)?.filter(|time| !time.is_zero());
            time.ok_or_else(|| options.invalid(key, "longer than 0"))
        };
        Ok(Server {
            mode,
            tls: tls(options, url.as_ref().is_some_and(|url| url.1))?,
            seeds: seeds(options, mode, url.map(|url| url.0))?,
            master: if mode == Mode::Sentinel { options.required("master.name")? } else { "" }.into(),
            login,
            sentinel_login: self::login(options, "sentinels."),
            database,
            connect_timeout: timeout("timeout")?,
            answer_timeout: timeout("socket.timeout")?,
        })
    }

    pub fn describe(&self) -> String {
        match self.mode {
            Mode::Single => format!("Redis at {}", self.seeds[0]),
            Mode::Cluster => format!("the Redis cluster at {}", self.seeds[0]),
            Mode::Sentinel => format!("the Redis master '{}'", self.master),
        }
    }
}

fn mode(options: &Options<'_>) -> Result<Mode> {
    // Some connectors have it in `mode`, where others have the type of the keys.
    let stated = options.choice("redis-mode", &MODES)?.or(options.choice("mode", &MODES).unwrap_or_default());
    Ok(match stated {
        Some(mode) => mode,
        None if options.given("sentinels.info").is_some() => Mode::Sentinel,
        None if options.flag("clusterMode")? || options.given("cluster-nodes").is_some() => Mode::Cluster,
        None => Mode::Single,
    })
}

fn seeds(options: &Options<'_>, mode: Mode, url: Option<Address>) -> Result<Vec<Address>> {
    let list = |key| {
        // The usual message would show a password in it.
        if options.text(key).is_some_and(|text| text.contains(['/', '@'])) {
            return Err(Error::configuration(format!("the option '{key}' takes no URL"))
                .with_remedy("write 'host:port,host:port'"));
        }
        options.parsed(key, "a list such as 'host:port,host:port'", |text| {
            let addresses = text.split([',', ';']).filter(|one| !one.trim().is_empty());
            let addresses = addresses.map(|one| Address::parse(one).filter(|one| !one.host.is_empty()));
            addresses.collect::<Option<Vec<_>>>().filter(|all| !all.is_empty())
        })
    };
    let own = match mode {
        Mode::Single => None,
        Mode::Cluster => list("cluster-nodes")?,
        Mode::Sentinel => list("sentinels.info")?,
    };
    match (own.or(list("nodes")?), url) {
        (Some(nodes), _) if mode == Mode::Single && nodes.len() > 1 => {
            Err(options.invalid("nodes", "one address, unless 'redis-mode' is 'cluster' or 'sentinel'"))
        }
        (Some(nodes), _) => Ok(nodes),
        _ if mode == Mode::Sentinel => Err(options.missing("sentinels.info")),
        (None, Some(address)) => Ok(vec![address]),
        (None, None) => {
            let host = options.required("host")?.trim();
            if host.is_empty() || host.contains(['/', '@', ',']) || host.matches(':').count() == 1 {
                return Err(Error::configuration("the option 'host' must be a host's name alone")
                    .with_remedy("use 'port', 'url' or 'cluster-nodes' for more"));
            }
            let port = options.number("port", 1, u16::MAX)?.unwrap_or_default();
            Ok(vec![Address { host: host.trim_matches(['[', ']']).into(), port }])
        }
    }
}

fn login(options: &Options<'_>, prefix: &'static str) -> Login {
    let text = |key: &str| options.text(&format!("{prefix}{key}")).filter(|text| !text.is_empty());
    Login { user: text("username").map(String::from), password: text("password").map(String::from), prefix }
}

fn tls(options: &Options<'_>, is_in_url: bool) -> Result<Option<Tls>> {
    let is_implied = is_in_url || !options.under("ssl.").is_empty();
    if !options.boolean("ssl")?.unwrap_or(is_implied) {
        return if is_in_url { Err(options.invalid("ssl", "'true' for a rediss:// URL")) } else { Ok(None) };
    }
    let path = |key| options.text(key).map(PathBuf::from);
    if path("ssl.key-file").is_some() {
        options.required("ssl.certificate-file")?;
    }
    Ok(Some(Tls {
        mode: if options.flag("ssl.verify")? { TlsMode::VerifyFull } else { TlsMode::Require },
        authorities: path("ssl.ca-file"),
        certificate: path("ssl.certificate-file"),
        key: path("ssl.key-file"),
        ..Tls::default()
    }))
}
