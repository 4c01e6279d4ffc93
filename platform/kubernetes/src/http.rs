//! Calls to the API server: JSON both ways, a `Status` on errors, and JSON lines for watches.

use std::fmt;
use std::io::{BufRead, BufReader, Read};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use flott_net::trust::{Roots, from_pem};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::Value;
use ureq::http::{Method, Request, Response};
use ureq::{Agent, Body};

use crate::access::Access;

/// Timeouts for connecting, and for the rest of a call.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// When a watch is restarted, and when it times out: a connection may die silently.
const WATCH_SECONDS: u64 = 240;
const WATCH_TIMEOUT: Duration = Duration::from_secs(WATCH_SECONDS + 30);
/// Maximum size of a response, and of a watch line: an object is at most 3 MB.
const ANSWER_BYTES_MAX: u64 = 256 << 20;
const LINE_BYTES_MAX: u64 = 8 << 20;

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The server rejected the request.
    Refused { code: u16, message: String },
    /// No response, or an invalid one.
    Away(String),
}

impl Fault {
    /// Whether the server responded with this HTTP status.
    pub fn is(&self, status: u16) -> bool {
        matches!(self, Fault::Refused { code, .. } if *code == status)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::Refused { code, message } if message.is_empty() => {
                write!(f, "it answers with HTTP status {code}")
            }
            Fault::Refused { message, .. } => f.write_str(message),
            Fault::Away(reason) => f.write_str(reason),
        }
    }
}

/// Calls as the service account of the pod. Clones share connections.
#[derive(Clone)]
pub struct Api {
    access: Access,
    trusting: Arc<Mutex<Option<Trusting>>>,
}

/// Connections that trust these authorities.
struct Trusting {
    authorities: Vec<u8>,
    agent: Agent,
}

impl fmt::Debug for Api {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Api").field(&self.access.server).finish()
    }
}

impl Api {
    pub fn new(access: Access) -> Self {
        Api { access, trusting: Arc::default() }
    }

    pub fn access(&self) -> &Access {
        &self.access
    }

    /// One call. `path` begins with a slash.
    pub fn call(&self, method: Method, path: &str, json: Option<&Value>) -> Result<Value, Fault> {
        let mut response = self.send(method, path, json, ANSWER_TIMEOUT)?;
        let text = response.body_mut().with_config().limit(ANSWER_BYTES_MAX).read_to_string();
        let text = text.map_err(|error| self.away(&error))?;
        serde_json::from_str(&text)
            .map_err(|error| Fault::Away(format!("{}: no JSON: {error}", self.access.server)))
    }

    /// Watches the objects at `path` for changes after `version`, one per line.
    pub fn watch(&self, path: &str, version: &str) -> Result<Lines, Fault> {
        let sign = if path.contains('?') { '&' } else { '?' };
        let path = format!(
            "{path}{sign}watch=true&allowWatchBookmarks=true&timeoutSeconds={WATCH_SECONDS}&resourceVersion={}",
            encoded(version)
        );
        let response = self.send(Method::GET, &path, None, WATCH_TIMEOUT)?;
        Ok(Lines(BufReader::new(Box::new(response.into_body().into_reader()))))
    }

    fn send(
        &self,
        method: Method,
        path: &str,
        json: Option<&Value>,
        body_timeout: Duration,
    ) -> Result<Response<Body>, Fault> {
        let agent = self.agent()?;
        let token = self.read("token")?;
        let token = String::from_utf8_lossy(&token);
        let request = Request::builder()
            .method(method)
            .uri(format!("{}{path}", self.access.server))
            .header("Authorization", format!("Bearer {}", token.trim()))
            .header("Accept", "application/json");
        let wrong = |error: ureq::http::Error| Fault::Away(format!("{}: {error}", self.access.server));
        let sent = match json {
            Some(json) => {
                let request = request.header("Content-Type", "application/json").body(json.to_string());
                let request = agent.configure_request(request.map_err(wrong)?);
                agent.run(request.timeout_recv_body(Some(body_timeout)).build())
            }
            None => {
                let request = agent.configure_request(request.body(()).map_err(wrong)?);
                agent.run(request.timeout_recv_body(Some(body_timeout)).build())
            }
        };
        let mut response = sent.map_err(|error| self.away(&error))?;
        if response.status().is_success() {
            return Ok(response);
        }
        let text = response.body_mut().with_config().limit(LINE_BYTES_MAX).lossy_utf8(true).read_to_string();
        Err(refusal(response.status().as_u16(), &text.unwrap_or_default()))
    }

    fn away(&self, error: &ureq::Error) -> Fault {
        Fault::Away(format!("the API server {} does not answer: {error}", self.access.server))
    }

    fn read(&self, name: &str) -> Result<Vec<u8>, Fault> {
        let file = self.access.folder.join(name);
        std::fs::read(&file).map_err(|error| {
            Fault::Away(format!(
                "{}: {error}; does the pod mount its service account (automountServiceAccountToken)?",
                file.display()
            ))
        })
    }

    /// Connections that trust the authorities currently in the file.
    fn agent(&self) -> Result<Agent, Fault> {
        let authorities = self.read("ca.crt")?;
        // Poisoning is harmless: each update is a single step.
        let mut trusting = self.trusting.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = trusting.as_ref().filter(|known| known.authorities == authorities) {
            return Ok(known.agent.clone());
        }
        let config = flott_net::http::config()
            .tls_config(Roots::Only(from_pem(&authorities)).config(None))
            .timeout_connect(Some(CONNECT_TIMEOUT))
            .timeout_send_body(Some(ANSWER_TIMEOUT))
            .timeout_recv_response(Some(ANSWER_TIMEOUT));
        let agent = Agent::new_with_config(config.build());
        *trusting = Some(Trusting { authorities, agent: agent.clone() });
        Ok(agent)
    }
}

/// Percent-encodes text for a query.
pub fn encoded(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

/// Parses an error response.
fn refusal(code: u16, text: &str) -> Fault {
    #[derive(Deserialize)]
    struct Status {
        #[serde(default)]
        message: String,
    }
    let message = serde_json::from_str::<Status>(text).map(|status| status.message).unwrap_or_default();
    Fault::Refused { code, message }
}

/// The lines of a watch.
pub struct Lines(BufReader<Box<dyn Read + Send>>);

impl Iterator for Lines {
    type Item = Result<Vec<u8>, Fault>;

    /// Waits for the next line. The watch ends by itself after some minutes.
    fn next(&mut self) -> Option<Self::Item> {
        let mut line = Vec::new();
        match (&mut self.0).take(LINE_BYTES_MAX).read_until(b'\n', &mut line) {
            Ok(0) => None,
            Ok(_) => Some(Ok(line)),
            Err(error) => Some(Err(Fault::Away(error.to_string()))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_server_refuses_is_said_in_its_words() {
        let text = r#"{"kind":"Status","status":"Failure","message":"pods \"a\" not found","reason":"NotFound","code":404}"#;
        let fault = refusal(404, text);
        assert!(fault.is(404) && !fault.is(409));
        assert_eq!(fault.to_string(), "pods \"a\" not found");
        assert_eq!(refusal(502, "<html>").to_string(), "it answers with HTTP status 502");
    }

    #[test]
    fn lines_come_one_by_one() {
        let text: &[u8] = b"{\"a\":1}\n{\"b\":2}";
        let lines = Lines(BufReader::new(Box::new(text)));
        let lines: Vec<_> = lines.map(|line| line.unwrap().len()).collect();
        assert_eq!(lines, [8, 7]);
    }
}
