//! Where a server is, and how to sign in. It holds secrets, so it has no `Debug`, and no message repeats the URL.

use std::collections::BTreeMap;
use std::time::Duration;

use flott_connector_base::http::{Http, Login, is_base_url};
use flott_connector_base::net::TlsMode;
use flott_connector_base::options::Options;
use flott_schema::{Error, Result};
use flott_types::ZoneId;
use percent_encoding::percent_decode_str;

pub struct Server {
    /// At least one, such as `http://host:8123`.
    pub(super) urls: Vec<String>,
    pub(super) authorization: Option<Login>,
    pub(super) http: Http,
    /// The user's parameters. Those that the server has as settings are sent.
    pub(super) parameters: BTreeMap<String, String>,
    /// Overrides the zones of all columns.
    pub zone: Option<ZoneId>,
    pub database: String,
}

impl Server {
    pub fn new(options: &Options<'_>) -> Result<Self> {
        let url = Url::parse(options.required("url")?).ok_or_else(invalid)?;
        let mut parameters = url.parameters;
        parameters
            .extend(options.under("properties.").into_iter().chain(options.under("clickhouse.server.")));
        for list in ["custom_settings", "custom_http_params"] {
            let pairs = parameters.remove(list).unwrap_or_default();
            let pairs = pairs.split(',').filter_map(|pair| pair.split_once('='));
            parameters.extend(pairs.map(|(key, value)| (key.trim().into(), value.trim().into())));
        }
        let mut take = |key: &str| parameters.remove(key).filter(|value| !value.is_empty());
        let given = |key| options.text(key).filter(|value| !value.is_empty()).map(String::from);

        let mut http = Http::new(options, "url")?;
        http.tls.authorities = http.tls.authorities.or(take("sslrootcert").map(Into::into));
        if take("sslmode").is_some_and(|mode| mode.eq_ignore_ascii_case("none")) {
            http.tls.mode = TlsMode::Require;
        }
        if let Some(ms) = take("socket_timeout").and_then(|ms| ms.parse().ok()).filter(|ms| *ms > 0) {
            http.socket_timeout = Duration::from_millis(ms);
        }
        let asks_for_tls =
            take("ssl").is_some_and(|is_on| is_on.eq_ignore_ascii_case("true") || is_on == "1");
        let is_tls = |host: &str| {
            let implies_tls = || http.wants_tls() || host.ends_with(":8443") || host.ends_with(":443");
            asks_for_tls || url.is_tls.unwrap_or_else(implies_tls)
        };
        let urls = url.hosts.iter().map(|host| base_url(host, is_tls(host), url.is_jdbc));
        let urls = urls.collect::<Option<Vec<_>>>().ok_or_else(invalid)?;
        if http.wants_tls() && urls[0].starts_with("http:") {
            return Err(Error::configuration(
                "the option 'url' must have 'https://' if an option 'ssl.*' is set",
            ));
        }

        let user = given("username").or(take("user"));
        let password = given("password").or(take("password"));
        let login = (user.is_some() || password.is_some()).then(|| {
            Login::basic(user.as_deref().unwrap_or("default"), password.as_deref().unwrap_or_default())
        });
        let database = given("database-name").or(take("database")).or(url.database);
        Ok(Server {
            urls,
            authorization: login,
            http,
            parameters,
            zone: options.parsed("time-zone", "a zone such as 'Asia/Shanghai'", |zone| zone.parse().ok())?,
            database: database.unwrap_or("default".into()),
        })
    }

    /// For messages.
    pub fn place(&self) -> &str {
        &self.urls[0]
    }

    pub fn has_several_hosts(&self) -> bool {
        self.urls.len() > 1
    }
}

fn invalid() -> Error {
    Error::configuration("the option 'url' must be like 'clickhouse://host:8123' or 'https://host:8443', with the port of HTTP")
        .with_remedy("give the login as 'username' and 'password'")
}

fn base_url(host: &str, is_tls: bool, is_jdbc: bool) -> Option<String> {
    let has_port = host.rsplit(']').next()?.contains(':');
    let (scheme, port) = if is_tls { ("https", ":8443") } else { ("http", ":8123") };
    let url = format!("{scheme}://{host}{}", if has_port || !is_jdbc { "" } else { port });
    is_base_url(&url).then_some(url)
}

struct Url {
    /// If the scheme says so.
    is_tls: Option<bool>,
    /// A missing port is ClickHouse's, not that of HTTP.
    is_jdbc: bool,
    hosts: Vec<String>,
    database: Option<String>,
    parameters: BTreeMap<String, String>,
}

impl Url {
    fn parse(text: &str) -> Option<Self> {
        let (scheme, rest) = text.trim().split_once("://")?;
        let scheme = scheme.to_ascii_lowercase();
        let (is_jdbc, protocol) = match scheme.trim_start_matches("jdbc:").split(':').collect::<Vec<_>>()[..]
        {
            ["clickhouse" | "ch"] => (true, None),
            ["clickhouse" | "ch", protocol @ ("http" | "https")] => (true, Some(protocol)),
            [protocol @ ("http" | "https")] => (false, Some(protocol)),
            _ => return None,
        };
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (hosts, database) = rest.split_once('/').unwrap_or((rest, ""));
        let database = database.trim_end_matches('/');
        // A misplaced password must not become a name in a message.
        if database.contains(['@', '=', '/']) {
            return None;
        }
        let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        Some(Url {
            is_tls: protocol.map(|protocol| protocol == "https"),
            is_jdbc,
            hosts: hosts.split(',').map(|host| host.trim().into()).collect(),
            database: (!database.is_empty()).then(|| decoded(database)),
            parameters: pairs
                .map(|(key, value)| (key.trim_start_matches("amp;").into(), decoded(value)))
                .collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::GROUPS;

    fn server(url: &str) -> Result<Server> {
        Server::new(&Options::declared(&[("url".into(), url.into())].into(), GROUPS.into())?)
    }

    #[test]
    fn urls_of_all_connectors_are_read() {
        for (url, expected) in [
            ("clickhouse://a:8123", "http://a:8123 default"),
            ("jdbc:ch://a,b:1/shop?socket_timeout=5", "http://a:8123,http://b:1 shop"),
            ("jdbc:clickhouse://[::1]/?ssl=true&database=d", "https://[::1]:8443 d"),
            ("jdbc:clickhouse://a:8443", "https://a:8443 default"),
            ("jdbc:ch:https://a:1/%E4%B8%AD", "https://a:1 中"),
            ("https://a/", "https://a default"),
        ] {
            let server = server(url).unwrap();
            assert_eq!(format!("{} {}", server.urls.join(","), server.database), expected);
        }
    }

    #[test]
    fn wrong_urls_are_refused_without_their_password() {
        for url in
            ["a:8123", "jdbc:ch:tcp://a", "ch://", "http://u:secret@a", "ch://u:1/secret@a", "ch://a:secret"]
        {
            let error = server(url).err().expect(url).to_string();
            assert!(error.contains("'url'") && !error.contains("secret"), "{error}");
        }
    }
}
