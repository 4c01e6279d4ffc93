//! Settings of the REST API.

use std::path::PathBuf;
use std::time::Duration;

use flott_schema::config::{AnyOption, Configuration, masked_value, options};
use flott_schema::error::{Error, Result};
use flott_schema::security::Token;
use flott_security::{Files, People, Tls};
use thiserror::Error;

use super::audit::Audit;
use crate::archive::Shelf;

/// Why the REST API failed to start.
#[derive(Debug, Error)]
pub enum StartError {
    /// No port is free, or the address does not belong to this host.
    #[error(
        "cannot open the REST API on {address}, ports {ports} (`rest.bind-address` and `rest.bind-port` name others)"
    )]
    Bind {
        address: String,
        /// The ports tried.
        ports: String,
        /// The error of the last attempt.
        source: std::io::Error,
    },
    /// The API would be reachable from other hosts without a secret.
    #[error("{0}")]
    Open(Error),
    /// The server thread failed to start.
    #[error("cannot start the threads of the REST API: {0}")]
    Thread(std::io::Error),
}

/// Settings of a [`super::Server`].
#[derive(Clone, Debug)]
pub struct RestOptions {
    /// Address to listen on.
    pub bind_address: String,
    /// The first free port is used; 0 means any.
    pub bind_ports: Vec<u16>,
    /// Prefix of every path; starts and ends with `/`.
    pub url_prefix: String,
    /// Threads that answer requests.
    pub threads: usize,
    /// Maximum request body size, except for program uploads, which the store limits.
    pub content_length_max_bytes: u64,
    /// Response deadline, including waits for a leader and for workers.
    pub request_deadline_ms: u64,
    /// How long a connection or a request body may stay idle.
    pub idleness_timeout_ms: u64,
    /// The dashboard's poll interval.
    pub refresh_interval_ms: u64,
    /// Value of `Access-Control-Allow-Origin`. Without a token, pages of this origin may also send mutating
    /// requests, unless it is `*`.
    pub allow_origin: String,
    /// The shared secret that clients must present as a bearer token.
    pub token: Token,
    /// Users with their own tokens and roles.
    pub people: Option<People>,
    /// The audit log.
    pub audit: Audit,
    /// TLS settings, also for connections to the leader.
    pub tls: Option<Tls>,
    /// Whether programs can be uploaded and run.
    pub submit_enabled: bool,
    /// Whether a dashboard offers to cancel jobs.
    pub cancel_enabled: bool,
    /// Whether a dashboard offers to rescale jobs.
    pub rescale_enabled: bool,
    /// Default number of exceptions returned for a job.
    pub exceptions_max: usize,
    /// The coordinator's configuration, secrets masked. It is shown, and has the defaults of jobs.
    pub configuration: Vec<(String, String)>,
    /// This process's log folder, if any.
    pub log_folder: Option<PathBuf>,
    /// The `host:port` at which clients reach this server; defaults to the listen address.
    pub advertised_address: Option<String>,
    /// The archive of ended jobs, if any.
    pub shelf: Option<Shelf>,
    /// Whether this is a history server, which shows only ended jobs.
    pub is_history: bool,
    /// Milliseconds since 1970.
    pub now_ms: fn() -> u64,
    /// Whether tasks may be sampled for flame graphs.
    pub flame_graphs: bool,
}

impl RestOptions {
    /// Reads the options from a configuration. The caller sets the token and log folder.
    pub fn from_configuration(configuration: &Configuration) -> Result<Self> {
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let masked = configuration.flattened().into_iter().map(|(key, value)| {
            let value = masked_value(&key, &value).into_owned();
            (key, value)
        });
        let bind_ports: Vec<u16> = configuration.get(&options::REST_BIND_PORT)?.iter().collect();
        let port = match bind_ports[..] {
            [only] if only != 0 && !configuration.is_set(&options::REST_PORT) => only,
            _ => configuration.get(&options::REST_PORT)?,
        };
        let asks = configuration.get(&options::SSL_REST_AUTHENTICATION_ENABLED)?;
        let tls = Files::rest_server(configuration)?.map(|files| Tls::rest(files, asks)).transpose()?;
        let host = configuration.get(&options::REST_ADDRESS)?;
        Ok(RestOptions {
            bind_address: configuration.get(&options::REST_BIND_ADDRESS)?,
            bind_ports,
            url_prefix: configuration.get(&options::REST_URL_PREFIX)?,
            threads: configuration.get(&options::REST_SERVER_THREADS)? as usize,
            content_length_max_bytes: configuration.get(&options::REST_SERVER_MAX_CONTENT_LENGTH)?.as_usize()
                as u64,
            request_deadline_ms: millis(configuration.get(&options::REST_AWAIT_LEADER_TIMEOUT)?),
            idleness_timeout_ms: millis(configuration.get(&options::REST_IDLENESS_TIMEOUT)?),
            refresh_interval_ms: millis(configuration.get(&options::WEB_REFRESH_INTERVAL)?),
            allow_origin: configuration.get(&options::WEB_ALLOW_ORIGIN)?,
            token: Token::none(),
            people: None,
            audit: Audit::default(),
            tls,
            submit_enabled: configuration.get(&options::WEB_SUBMIT_ENABLE)?,
            cancel_enabled: configuration.get(&options::WEB_CANCEL_ENABLE)?,
            rescale_enabled: configuration.get(&options::WEB_RESCALE_ENABLE)?,
            exceptions_max: configuration.get(&options::WEB_EXCEPTION_HISTORY_SIZE)? as usize,
            configuration: masked.collect(),
            log_folder: None,
            advertised_address: host.map(|host| format!("{host}:{port}")),
            shelf: None,
            is_history: false,
            flame_graphs: configuration.get(&options::REST_FLAMEGRAPH_ENABLED)?,
            now_ms: crate::service::CoordinatorOptions::default().now_ms,
        })
    }

    /// The text of an option in [`Self::configuration`].
    pub(super) fn setting(&self, option: &dyn AnyOption) -> Option<&str> {
        let found = option.keys().find_map(|name| self.configuration.iter().find(|(key, _)| key == name));
        found.map(|(_, value)| value.as_str())
    }
}

impl Default for RestOptions {
    /// Flink's defaults, on loopback.
    fn default() -> Self {
        Self::from_configuration(&Configuration::new()).expect("the defaults of the options are valid")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bound_port_is_advertised_unless_another_is_set() {
        for (more, expected) in [("", "host:8084"), ("rest.port: 80", "host:80")] {
            let text = format!("rest.address: host\nrest.bind-port: 8084\n{more}");
            let options =
                RestOptions::from_configuration(&Configuration::from_yaml(&text, "f.yaml").unwrap());
            assert_eq!(options.unwrap().advertised_address.unwrap(), expected);
        }
    }
}
