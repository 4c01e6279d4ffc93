//! Sends requests sequentially, to whichever coordinator responds.

use std::io::Read;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use flott_schema::Result;
use flott_schema::config::{Configuration, options};
use flott_schema::security::Token;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use ureq::Agent;
use ureq::http::{Method, Request, Response};

use super::addresses::{Addresses, ENCRYPTED};
use super::error::ClientError;
use super::tls;

/// Delay between retries while there is no leader.
const ELECTION_PAUSE: Duration = Duration::from_millis(100);
/// How long a read first waits for one of several coordinators, which may be frozen.
const FIRST_ANSWER: Duration = Duration::from_secs(2);
/// The media type of JSON.
const JSON: &str = "application/json";
/// Maximum number of redirects to other coordinators per request.
const REDIRECTS_MAX: usize = 3;

/// A thread-safe client of a cluster's REST API. Reuses connections.
pub struct Client {
    addresses: Addresses,
    /// Index into `addresses` of the coordinator that responded last.
    preferred: AtomicUsize,
    agent: Agent,
    /// For uploads, which can take arbitrarily long: per-step timeouts, but no overall one.
    patient: Agent,
    /// Waits for [`FIRST_ANSWER`].
    hasty: Agent,
    /// `Bearer TOKEN`, if the cluster requires one.
    authorization: Option<String>,
    /// Default for addresses without a scheme.
    scheme: &'static str,
    /// Prepended to each path; empty, or a path without a trailing `/`.
    prefix: String,
    answer_bytes_max: u64,
    /// How long a request is retried while coordinators report no leader.
    leader_wait: Duration,
}

/// A request body.
pub(super) trait Body {
    /// Returns a fresh reader and the length. Called once per coordinator tried.
    fn open(&self) -> Result<(Box<dyn Read + Send>, u64)>;
}

impl Body for &[u8] {
    fn open(&self) -> Result<(Box<dyn Read + Send>, u64)> {
        let bytes = self.to_vec();
        let length = bytes.len() as u64;
        Ok((Box::new(std::io::Cursor::new(bytes)), length))
    }
}

/// The body of an error response.
#[derive(Deserialize)]
struct Errors {
    errors: Vec<String>,
}

/// The outcome of one attempt.
enum Tried {
    Answered(String),
    /// This coordinator cannot help, another may.
    Next(ClientError),
    Redirected(String),
    Failed(ClientError),
}

impl Client {
    /// A client with the timeouts, token and path prefix from `configuration`.
    pub fn new(addresses: Addresses, configuration: &Configuration) -> Result<Self> {
        let connect: Duration = configuration.get(&options::REST_CONNECTION_TIMEOUT)?;
        let whole: Duration = configuration.get(&options::CLIENT_TIMEOUT)?;
        let prefix: String = configuration.get(&options::REST_URL_PREFIX)?;
        let token = Token::from_configuration(configuration, |path| std::fs::read_to_string(path))?;
        let scheme = if configuration.get(&options::SSL_REST_ENABLED)? { ENCRYPTED } else { "http://" };
        let is_encrypted =
            scheme == ENCRYPTED || addresses.iter().any(|address| address.starts_with(ENCRYPTED));
        let encryption =
            is_encrypted.then(|| tls::configured(configuration)).transpose()?.unwrap_or_default();
        let agent = |global: Option<Duration>| {
            let config = flott_net::http::config()
                .tls_config(encryption.clone())
                .timeout_global(global)
                .timeout_connect(Some(connect))
                .timeout_per_write(Some(whole))
                .timeout_recv_response(Some(whole))
                .timeout_recv_body(Some(whole));
            Agent::new_with_config(config.build())
        };
        Ok(Client {
            addresses,
            preferred: AtomicUsize::new(0),
            agent: agent(Some(whole)),
            patient: agent(None),
            hasty: agent(Some(whole.min(FIRST_ANSWER))),
            authorization: (!token.is_none()).then(|| format!("Bearer {}", token.reveal())),
            scheme,
            prefix: prefix.trim_end_matches('/').to_string(),
            answer_bytes_max: configuration.get(&options::REST_CLIENT_MAX_CONTENT_LENGTH)?.bytes(),
            leader_wait: configuration.get(&options::REST_AWAIT_LEADER_TIMEOUT)?,
        })
    }

    /// The coordinator addresses.
    pub fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    /// `GET path`, read as `T`.
    pub fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ClientError> {
        let text = self.get_text(path)?;
        self.parse(path, &text)
    }

    /// `GET path`, as raw text.
    pub fn get_text(&self, path: &str) -> Result<String, ClientError> {
        self.call(&self.agent, Method::GET, path, None)
    }

    /// `PATCH path` without a body.
    pub fn patch(&self, path: &str) -> Result<(), ClientError> {
        self.call(&self.agent, Method::PATCH, path, None).map(drop)
    }

    /// `DELETE path`.
    pub fn delete(&self, path: &str) -> Result<(), ClientError> {
        self.call(&self.agent, Method::DELETE, path, None).map(drop)
    }

    /// `POST path` with `bytes` of the given content type. Retried on the next coordinator if one is
    /// unreachable, so the request must be safe to repeat.
    pub fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        content_type: &str,
        bytes: &[u8],
    ) -> Result<T, ClientError> {
        let text = self.call(&self.agent, Method::POST, path, Some((content_type, &bytes)))?;
        self.parse(path, &text)
    }

    /// `POST path` with JSON; as [`Client::post`].
    pub fn post_json<T: DeserializeOwned>(&self, path: &str, json: &str) -> Result<T, ClientError> {
        self.post(path, JSON, json.as_bytes())
    }

    /// `DELETE path`; returns the response.
    pub fn delete_for<T: DeserializeOwned>(&self, path: &str) -> Result<T, ClientError> {
        let text = self.call(&self.agent, Method::DELETE, path, None)?;
        self.parse(path, &text)
    }

    /// `PUT path` with JSON.
    pub fn put_json(&self, path: &str, json: &str) -> Result<(), ClientError> {
        self.call(&self.agent, Method::PUT, path, Some((JSON, &json.as_bytes()))).map(drop)
    }

    /// `PUT path` with JSON; returns the response.
    pub(super) fn put_for<T: DeserializeOwned>(&self, path: &str, json: &str) -> Result<T, ClientError> {
        let text = self.call(&self.agent, Method::PUT, path, Some((JSON, &json.as_bytes())))?;
        self.parse(path, &text)
    }

    /// `POST path` with a body of any length.
    pub(super) fn post_stream<T: DeserializeOwned>(
        &self,
        path: &str,
        content_type: &str,
        body: &dyn Body,
    ) -> Result<T, ClientError> {
        let text = self.call(&self.patient, Method::POST, path, Some((content_type, body)))?;
        self.parse(path, &text)
    }

    fn parse<T: DeserializeOwned>(&self, path: &str, text: &str) -> Result<T, ClientError> {
        serde_json::from_str(text).map_err(|error| ClientError::Strange {
            address: self.address_of(self.preferred.load(Ordering::Relaxed)).to_string(),
            path: path.to_string(),
            reason: error.to_string(),
        })
    }

    fn address_of(&self, index: usize) -> &str {
        self.addresses.iter().nth(index % self.addresses.count()).unwrap_or_default()
    }

    /// Sends a request, retrying during leader election.
    fn call(
        &self,
        agent: &Agent,
        method: Method,
        path: &str,
        body: Option<(&str, &dyn Body)>,
    ) -> Result<String, ClientError> {
        let started = Instant::now();
        loop {
            let has_choice = method == Method::GET && self.addresses.count() > 1;
            let result = match has_choice.then(|| self.call_all(&self.hasty, &method, path, body)) {
                // The answer may simply take long.
                None | Some(Err(ClientError::Unreachable { .. })) => {
                    self.call_all(agent, &method, path, body)
                }
                Some(result) => result,
            };
            let elects = matches!(result, Err(ClientError::Unavailable { .. }));
            if !elects || started.elapsed() + ELECTION_PAUSE > self.leader_wait {
                return result;
            }
            std::thread::sleep(ELECTION_PAUSE);
        }
    }

    /// Tries each coordinator until one responds.
    fn call_all(
        &self,
        agent: &Agent,
        method: &Method,
        path: &str,
        body: Option<(&str, &dyn Body)>,
    ) -> Result<String, ClientError> {
        let first = self.preferred.load(Ordering::Relaxed);
        let mut last = None;
        for index in (0..self.addresses.count()).map(|step| (first + step) % self.addresses.count()) {
            match self.call_one(agent, method, self.address_of(index), path, body) {
                Ok(text) => {
                    self.preferred.store(index, Ordering::Relaxed);
                    return Ok(text);
                }
                // "No leader" is more informative than "unreachable".
                Err(error @ ClientError::Unavailable { .. }) => last = Some(error),
                Err(error) if error.is_transient() => {
                    last.get_or_insert(error);
                }
                Err(error) => {
                    self.preferred.store(index, Ordering::Relaxed);
                    return Err(error);
                }
            }
        }
        Err(match last {
            Some(ClientError::Unreachable { reason, .. }) => {
                ClientError::Unreachable { addresses: self.addresses.to_string(), reason }
            }
            Some(error) => error,
            None => ClientError::Unreachable { addresses: String::new(), reason: "none is named".into() },
        })
    }

    /// Calls one coordinator and follows its redirects.
    fn call_one(
        &self,
        agent: &Agent,
        method: &Method,
        address: &str,
        path: &str,
        body: Option<(&str, &dyn Body)>,
    ) -> Result<String, ClientError> {
        let mut address = address.to_string();
        for _ in 0..REDIRECTS_MAX {
            match self.attempt(agent, method, &address, path, body) {
                Tried::Answered(text) => return Ok(text),
                Tried::Redirected(to) => address = to,
                Tried::Next(error) | Tried::Failed(error) => return Err(error),
            }
        }
        Err(ClientError::Unavailable { address, message: "the coordinators redirect to one another".into() })
    }

    fn attempt(
        &self,
        agent: &Agent,
        method: &Method,
        address: &str,
        path: &str,
        body: Option<(&str, &dyn Body)>,
    ) -> Tried {
        // Redirects from a TLS connection also use TLS.
        let scheme = if address.contains("://") { "" } else { self.scheme };
        let called = format!("{scheme}{address}");
        let strange = |reason: String| {
            Tried::Failed(ClientError::Strange { address: address.into(), path: path.into(), reason })
        };
        let unreachable = |error: ureq::Error| {
            let reason = tls::reason(error, &called);
            Tried::Next(ClientError::Unreachable { addresses: address.into(), reason })
        };
        let mut request = Request::builder().method(method).uri(format!("{called}{}{path}", self.prefix));
        if let Some(authorization) = &self.authorization {
            request = request.header("Authorization", authorization);
        }
        let sent = match body {
            None if method == Method::GET => request.body(()).map(|request| agent.run(request)),
            // Followers forward requests that have a content length.
            None => request
                .header("Content-Length", 0)
                .body(ureq::SendBody::from_owned_reader(std::io::empty()))
                .map(|request| agent.run(request)),
            Some((content_type, body)) => {
                let (reader, length) = match body.open() {
                    Ok(opened) => opened,
                    Err(error) => return strange(error.to_string()),
                };
                let request = request.header("Content-Type", content_type).header("Content-Length", length);
                request.body(ureq::SendBody::from_owned_reader(reader)).map(|request| agent.run(request))
            }
        };
        let mut response = match sent {
            Ok(Ok(response)) => response,
            Ok(Err(error)) => return unreachable(error),
            Err(error) => return strange(error.to_string()),
        };
        let status = response.status().as_u16();
        if let (307 | 308, Some(to)) = (status, redirect(&response, &called)) {
            return Tried::Redirected(to);
        }
        // The limit detects an oversized response.
        let text = match response.body_mut().with_config().limit(self.answer_bytes_max).read_to_string() {
            Ok(text) => text,
            Err(ureq::Error::BodyExceedsLimit(limit)) => {
                return strange(format!("it has more than {limit} bytes (rest.client.max-content-length)"));
            }
            Err(error) => return unreachable(error),
        };
        match status {
            200..300 => Tried::Answered(text),
            503 => Tried::Next(ClientError::Unavailable {
                address: address.into(),
                message: message(&text, status),
            }),
            _ => Tried::Failed(ClientError::Refused { status, message: message(&text, status) }),
        }
    }
}

/// The redirect target in a response from `called`. Never downgrades from TLS to plaintext.
fn redirect<B>(response: &Response<B>, called: &str) -> Option<String> {
    let location = response.headers().get("Location")?.to_str().ok()?;
    let scheme = ["http://", ENCRYPTED].into_iter().find(|scheme| location.starts_with(scheme))?;
    let address = location[scheme.len()..].split('/').next()?;
    let is_allowed = scheme == ENCRYPTED || !called.starts_with(ENCRYPTED);
    (is_allowed && !address.is_empty()).then(|| format!("{scheme}{address}"))
}

/// The message of an error response. Flink appends a stack trace below it.
fn message(text: &str, status: u16) -> String {
    let said = serde_json::from_str::<Errors>(text).map(|errors| errors.errors.join("; "));
    match said {
        Ok(message) if !message.trim().is_empty() => message.trim().to_string(),
        _ => format!("the coordinator returned HTTP status {status}"),
    }
}
