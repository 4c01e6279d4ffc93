//! The options and messages of connectors that speak HTTP. Their agent runs on the sockets of [`net`](crate::net).

use std::path::PathBuf;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flott_net::dialer::{Dialer, NoConnection, is_signed_by};
use flott_schema::{Error, ErrorCode, Result};
use ureq::Agent;
use ureq::http::{HeaderValue, Uri};

use crate::net::{Socket, Tls, TlsMode, lost};
use crate::options::{OptionSpec, Options};
use crate::retry::transient;

/// Stands for Flink's timeout of 0, which has no end.
const LONGEST_WAIT: Duration = Duration::from_secs(3600);

/// What [`Http::new`] reads.
pub const OPTIONS: &[OptionSpec] = &[
    OptionSpec::new("ssl.ca-file", "The authorities to trust instead of the system's: PEM, DER or PKCS#12."),
    OptionSpec::new("ssl.ca-password", "Opens that file.").secret(),
    OptionSpec::new("ssl.certificate-file", "The client's certificate."),
    OptionSpec::new("ssl.key-file", "Its key, if that is in a file of its own."),
    OptionSpec::new("ssl.key-password", "Opens the key.").secret(),
    OptionSpec::new(
        "ssl.certificate-fingerprint",
        "Trusts only the certificate or authority with this SHA-256, under any host name.",
    ),
    OptionSpec::new("allow-insecure", "Trusts any certificate.").default("false"),
    OptionSpec::new("connection.timeout", "The longest wait for a connection.").default("10 s"),
    // Longer than the minute for which a search server waits for a shard, so that it answers before a request is repeated.
    OptionSpec::new("socket.timeout", "The longest silence of a server.").default("90 s"),
];

/// How to reach servers. It holds secrets, so it has no `Debug`.
#[derive(Clone)]
#[non_exhaustive]
pub struct Http {
    pub tls: Tls,
    pub connect_timeout: Duration,
    pub socket_timeout: Duration,
    fingerprint: Option<Vec<u8>>,
    url_option: &'static str,
}

impl Http {
    /// `options` must declare [`OPTIONS`]. Messages name `url_option` as the place of the address.
    pub fn new(options: &Options<'_>, url_option: &'static str) -> Result<Self> {
        let timeout = |key| -> Result<Duration> {
            Ok(options.duration(key)?.filter(|time| !time.is_zero()).unwrap_or(LONGEST_WAIT))
        };
        let fingerprint =
            options.parsed("ssl.certificate-fingerprint", "the 64 hex digits of a SHA-256", fingerprint)?;
        let path = |key| options.text(key).map(PathBuf::from);
        let trusts_otherwise = options.flag("allow-insecure")? || fingerprint.is_some();
        let tls = Tls {
            mode: if trusts_otherwise { TlsMode::Require } else { TlsMode::VerifyFull },
            authorities: path("ssl.ca-file"),
            authorities_password: options.text("ssl.ca-password").map(String::from),
            certificate: path("ssl.certificate-file"),
            key: path("ssl.key-file"),
            key_password: options.text("ssl.key-password").map(String::from),
        };
        Ok(Http {
            tls,
            connect_timeout: timeout("connection.timeout")?,
            socket_timeout: timeout("socket.timeout")?,
            fingerprint,
            url_option,
        })
    }

    /// Whether the user has set what only TLS uses. A plain URL is then a mistake.
    pub fn wants_tls(&self) -> bool {
        self.fingerprint.is_some() || self.tls.authorities.is_some() || self.tls.certificate.is_some()
    }

    /// An agent that follows no redirect and uses no proxy. No status is an error to it.
    pub fn agent(&self) -> Agent {
        let (own, &Http { connect_timeout, socket_timeout, .. }) = (self.clone(), self);
        let secure = Box::new(move |socket, host: &str, is_tls| own.secure(socket, host, is_tls));
        Dialer { connect_timeout, socket_timeout, secure }.agent(flott_net::http::config().build())
    }

    fn secure(&self, mut socket: Socket, host: &str, is_tls: bool) -> Result<Socket> {
        if is_tls {
            socket = socket.encrypt(host, &self.tls).map_err(|error| {
                error.reworded(format!("{error} (see the options '{}' and 'ssl.*')", self.url_option))
            })?;
        }
        if let Some(fingerprint) = &self.fingerprint
            && !is_signed_by(&socket, fingerprint)?
        {
            return Err(Error::configuration(format!("the certificate of {host} is not trusted"))
                .with_code(ErrorCode::TlsFailed)
                .with_remedy("check 'ssl.certificate-fingerprint', or set 'ssl.ca-file' instead"));
        }
        Ok(socket)
    }

    /// What an error of the agent means. The message shows `url`.
    pub fn error(&self, url: &str, error: ureq::Error) -> Error {
        match error {
            ureq::Error::Other(other) => match other.downcast::<NoConnection>() {
                Ok(refusal) => refusal.0,
                Err(other) => transient(format!("{url}: {other}")),
            },
            ureq::Error::Io(error) => {
                let hint = match url.starts_with("https:") {
                    true => "if it asks for a client certificate, set 'ssl.certificate-file'",
                    false => "if it uses TLS, write 'https://'",
                };
                lost(url, &error).with_remedy(hint)
            }
            ureq::Error::BodyExceedsLimit(bytes) => {
                Error::configuration(format!("an answer of {url} exceeds {} MB", bytes >> 20))
            }
            error => transient(format!("{url} gave no valid answer: {error}; check '{}'", self.url_option)),
        }
    }
}

/// Whether this is `http://` or `https://`, a host, and perhaps a port and a path.
pub fn is_base_url(url: &str) -> bool {
    let Ok(uri) = url.parse::<Uri>() else { return false };
    let (Some(host), Some(authority)) = (uri.host(), uri.authority()) else { return false };
    // `Uri` takes a port that is no number for none.
    let has_valid_port = uri.port().is_some() || authority.as_str() == host;
    let is_http = url.starts_with("http://") || url.starts_with("https://");
    is_http && !host.is_empty() && has_valid_port && !url.contains(['?', '#', '@'])
}

/// The header `Authorization`, made for each request from a password that may be rotated.
#[doc(hidden)]
pub struct Login {
    secret: String,
    spell: Box<dyn Fn(&str) -> String + Send + Sync>,
}

impl Login {
    pub fn new(secret: &str, spell: impl Fn(&str) -> String + Send + Sync + 'static) -> Self {
        Login { secret: secret.into(), spell: Box::new(spell) }
    }

    pub fn basic(user: &str, password: &str) -> Self {
        let user = user.to_string();
        Login::new(password, move |password| basic_auth(&user, password))
    }

    /// [`Http::error`] gives the error back.
    pub fn header(&self) -> Result<HeaderValue, ureq::Error> {
        let header = flott_schema::secrets::resolve(&self.secret).and_then(|secret| {
            secret_header(&(self.spell)(&secret))
                .ok_or_else(|| Error::configuration("the key has characters that no HTTP header can hold"))
        });
        header.map_err(|error| ureq::Error::Other(Box::new(NoConnection(error))))
    }
}

/// The value of `Authorization` for a user and a password.
pub fn basic_auth(user: &str, password: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{user}:{password}")))
}

/// A header's value that `Debug` hides; `None` if a header cannot hold the text.
pub fn secret_header(text: &str) -> Option<HeaderValue> {
    let mut header = HeaderValue::from_str(text).ok()?;
    header.set_sensitive(true);
    Some(header)
}

fn fingerprint(text: &str) -> Option<Vec<u8>> {
    let digits = text.trim().chars().filter(|one| *one != ':').map(|one| one.to_digit(16));
    let digits = digits.collect::<Option<Vec<_>>>().filter(|digits| digits.len() == 64)?;
    Some(digits.chunks(2).map(|pair| (pair[0] * 16 + pair[1]) as u8).collect())
}
