//! Calls to Hadoop's REST APIs, which all respond with JSON, and with a `RemoteException` on errors. One of
//! several addresses is active; the others report that they are not.

use std::io::{self, Read};
use std::time::Duration;

use flott_net::trust::Roots;
use flott_schema::{Error, ErrorCode, ErrorKind, Result};
use serde::Deserialize;
pub use ureq::http::Method;
use ureq::http::{Request, Response};
use ureq::{Agent, Body, BodyReader, SendBody};

use crate::credentials::Token;
use crate::kerberos::Login;
use crate::site::{Site, TRUSTSTORE};

/// Maximum response size.
const ANSWER_BYTES_MAX: u64 = 64 << 20;

/// Timeouts for servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadlines {
    /// To accept a connection.
    pub connect: Duration,
    /// To send or accept any data.
    pub silence: Duration,
}

impl Default for Deadlines {
    fn default() -> Self {
        Deadlines { connect: Duration::from_secs(10), silence: Duration::from_secs(60) }
    }
}

/// Calls as one user.
#[derive(Clone)]
pub struct Http {
    agent: Agent,
    user: String,
    /// Authenticates the user to a secure cluster.
    token: Option<String>,
    /// Authenticates the user without a token.
    login: Option<Login>,
}

/// The streamed content of a file.
pub type Content = BodyReader<'static>;

/// The result of a read request.
pub enum Opened {
    Content(Box<Content>),
    Refused(Answer),
}

/// A response with any status.
pub struct Answer {
    pub status: u16,
    /// The redirect target.
    pub location: Option<String>,
    pub text: String,
}

/// Hadoop's error response.
#[derive(Debug, Deserialize)]
struct Wrong {
    #[serde(rename = "RemoteException")]
    exception: Exception,
}

/// A server-side exception.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
pub struct Exception {
    #[serde(rename = "exception")]
    pub class: String,
    #[serde(default)]
    pub message: String,
}

/// Omits the secrets.
impl std::fmt::Debug for Http {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Http").field("user", &self.user).finish_non_exhaustive()
    }
}

impl Http {
    /// Calls as `user`.
    pub fn new(user: &str) -> Self {
        Self::with_deadlines(user, Deadlines::default())
    }

    /// The same, with custom timeouts.
    pub fn with_deadlines(user: &str, deadlines: Deadlines) -> Self {
        Self::with_tls(user, deadlines, Roots::Public)
    }

    /// Calls the cluster of `site`, with its timeouts and certificate authorities, and with `login` if it
    /// requires Kerberos.
    pub fn of_site(site: &Site, user: &str, login: &Login) -> Result<Self> {
        let default = Deadlines::default();
        let deadlines = Deadlines {
            connect: site.duration("dfs.webhdfs.socket.connect-timeout")?.unwrap_or(default.connect),
            silence: site.duration("dfs.webhdfs.socket.read-timeout")?.unwrap_or(default.silence),
        };
        let roots = match site.has_https()?.then(|| site.get(TRUSTSTORE)).transpose()? {
            Some(Some(path)) => Roots::read(path.as_ref()).map_err(|error| error.at(TRUSTSTORE))?,
            Some(None) => Roots::system(),
            None => Roots::Public,
        };
        Ok(Http { login: site.is_secure()?.then(|| login.clone()), ..Self::with_tls(user, deadlines, roots) })
    }

    fn with_tls(user: &str, deadlines: Deadlines, roots: Roots) -> Self {
        let config = flott_net::http::config()
            .tls_config(roots.config(None))
            .timeout_connect(Some(deadlines.connect))
            .timeout_per_write(Some(deadlines.silence))
            .timeout_per_read(Some(deadlines.silence))
            .timeout_recv_response(Some(deadlines.silence));
        Http { agent: Agent::new_with_config(config.build()), user: user.into(), token: None, login: None }
    }

    /// Sends this token with each call.
    pub fn with_token(mut self, token: &Token) -> Self {
        (self.token, self.login) = (Some(token.to_text()), None);
        self
    }

    /// Whether calls authenticate by Kerberos.
    pub(crate) fn has_login(&self) -> bool {
        self.login.is_some()
    }

    /// The calling user.
    pub fn user(&self) -> &str {
        &self.user
    }

    /// Sends one request. `path` begins with a slash; the user is added. A failed login is a configuration
    /// error.
    pub fn call(&self, method: Method, address: &str, path: &str, json: Option<&str>) -> Result<Answer> {
        let scheme = if address.contains("://") { "" } else { "http://" };
        let url = format!("{scheme}{address}{path}");
        let mut body = json.unwrap_or_default().as_bytes();
        let (kind, length) = ("application/json", body.len() as u64);
        if let Some(login) = &self.login {
            let request = Request::builder().header("Authorization", login.negotiate(host_of(&url))?);
            return self.run(request, method, &url, kind, length, &mut body);
        }
        let sign = if path.contains('?') { '&' } else { '?' };
        let caller = match &self.token {
            Some(token) => format!("delegation={token}"),
            None => {
                let user =
                    percent_encoding::utf8_percent_encode(&self.user, percent_encoding::NON_ALPHANUMERIC);
                format!("user.name={user}")
            }
        };
        self.send(method, &format!("{url}{sign}{caller}"), kind, length, &mut body)
    }

    /// Sends `length` bytes to a URL that a server returned.
    pub fn send(
        &self,
        method: Method,
        url: &str,
        kind: &str,
        length: u64,
        body: &mut dyn Read,
    ) -> Result<Answer> {
        self.run(Request::builder(), method, url, kind, length, body)
    }

    fn run(
        &self,
        request: ureq::http::request::Builder,
        method: Method,
        url: &str,
        kind: &str,
        length: u64,
        body: &mut dyn Read,
    ) -> Result<Answer> {
        let request = request.method(method.clone()).uri(url);
        let sent = match method == Method::GET {
            true => request.body(()).map(|request| self.agent.run(request)),
            false => request
                .header("Content-Type", kind)
                .header("Content-Length", length)
                .body(SendBody::from_reader(body))
                .map(|request| self.agent.run(request)),
        };
        let sent = sent.map_err(|error| Error::configuration(format!("{}: {error}", place(url))))?;
        answer(url, sent.map_err(|error| away(url, error))?)
    }

    /// Reads from a URL that a server returned.
    pub fn open(&self, url: &str) -> Result<Opened> {
        let response = self.agent.get(url).call().map_err(|error| away(url, error))?;
        match response.status().is_success() {
            true => Ok(Opened::Content(Box::new(response.into_body().into_reader()))),
            false => answer(url, response).map(Opened::Refused),
        }
    }
}

/// The host in `http://host:port/...`.
pub(crate) fn host_of(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let authority = rest.split('/').next().unwrap_or_default();
    authority.rsplit_once(':').map_or(authority, |(host, _)| host)
}

/// A URL without its query, which may contain a user name or token.
fn place(url: &str) -> &str {
    url.split('?').next().unwrap_or_default()
}

fn away(url: &str, error: ureq::Error) -> Error {
    if error.to_string().contains("invalid peer certificate") {
        let remedy = "its authority must be trusted by this host, or be in the PEM file flink.hadoop.";
        let error = Error::configuration(format!("{}: {error}", place(url))).with_code(ErrorCode::TlsFailed);
        return error.with_remedy(format!("{remedy}{TRUSTSTORE}"));
    }
    match error {
        ureq::Error::Io(error) => Error::io(place(url), error),
        ureq::Error::Timeout(_) => Error::io(place(url), io::ErrorKind::TimedOut.into()),
        other => Error::new(ErrorKind::Io, format!("{}: {other}", place(url))),
    }
}

fn answer(url: &str, mut response: Response<Body>) -> Result<Answer> {
    let location = response.headers().get("Location").and_then(|to| to.to_str().ok()).map(str::to_string);
    let text = response.body_mut().with_config().limit(ANSWER_BYTES_MAX).lossy_utf8(true).read_to_string();
    Ok(Answer { status: response.status().as_u16(), location, text: text.map_err(|error| away(url, error))? })
}

impl Answer {
    pub fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// The exception that the response reports.
    pub fn exception(&self) -> Option<Exception> {
        let mut exception = serde_json::from_str::<Wrong>(&self.text).ok()?.exception;
        // Nested exceptions are prefixed with their class, and a stack trace may follow.
        let first = exception.message.lines().next().unwrap_or_default();
        exception.message = first.rsplit("Exception: ").next().unwrap_or(first).trim().to_string();
        Some(exception)
    }

    /// The error message.
    pub fn complaint(&self) -> String {
        match self.exception() {
            Some(exception) if exception.message.is_empty() => exception.class,
            Some(exception) => exception.message,
            None if self.status == 401 => {
                "it asks for Kerberos; set hadoop.security.authentication in core-site.xml".into()
            }
            None => format!("it returned HTTP status {}", self.status),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exceptions_are_said_in_one_line_without_their_classes() {
        let answer = |text: &str| Answer { status: 400, location: None, text: text.into() };
        let text = r#"{"RemoteException":{"exception":"BadRequestException","message":"java.lang.Exception: no such\n\tat","javaClassName":"x"}}"#;
        assert_eq!(answer(text).complaint(), "no such");
        assert_eq!(answer("<html>").complaint(), "it returned HTTP status 400");
    }
}
