//! Opens a session: TLS, the startup message and the password.

use std::io::{self, Read, Write};
use std::time::Duration;

use bytes::BytesMut;
use flott_connector_base::net::{Socket, Tls, TlsMode, lost};
use flott_connector_base::retry::transient;
use flott_schema::{Error, Result};
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::frontend;

use super::wire::Wire;
use super::{Bytes, Connection};

/// Values have one text form, whatever the server's settings. Poolers refuse most of these in a startup message.
const SESSION: [(&str, &str); 6] = [
    ("TimeZone", "UTC"),
    ("DateStyle", "ISO, YMD"),
    ("IntervalStyle", "postgres"),
    ("extra_float_digits", "3"),
    ("bytea_output", "hex"),
    ("standard_conforming_strings", "on"),
];

/// Where and how to log in. It has no `Debug`, because of the passwords.
#[derive(Clone, PartialEq, Eq)]
pub struct Settings {
    pub host: String,
    pub port: u16,
    pub database: String,
    pub user: String,
    pub password: Option<String>,
    pub tls: Tls,
    /// For the startup message, such as `replication` = `database`.
    pub parameters: Vec<(String, String)>,
    /// Bounds each step of the login.
    pub connect_timeout: Duration,
    /// How long the server may be silent in a statement.
    pub timeout: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Settings {
            host: "localhost".into(),
            port: 5432,
            database: String::new(),
            user: String::new(),
            password: None,
            tls: Tls::default(),
            parameters: Vec::new(),
            connect_timeout: Duration::from_secs(10),
            timeout: Duration::from_secs(600),
        }
    }
}

impl Connection {
    /// The session is in UTC and UTF-8.
    pub fn connect(settings: &Settings) -> Result<Self> {
        let server = format!("PostgreSQL at {}:{}", settings.host, settings.port);
        let mut connection = Connection::new(Wire::new(socket(settings, &server)?), server, settings.timeout);
        let own = [
            ("user", &*settings.user),
            ("database", &settings.database),
            ("client_encoding", "UTF8"),
            ("application_name", "flott"),
        ];
        let given = settings.parameters.iter().map(|(key, value)| (&**key, &**value));
        connection.put(|out| frontend::startup_message(own.into_iter().chain(given), out))?;
        connection.authenticate(settings)?;
        connection.finish()?;
        if settings.parameters.iter().all(|(key, _)| key != "replication") {
            connection.detect_pooler()?;
        }
        connection.set(&SESSION)?;
        let bounded = connection.wire.socket.set_timeout(settings.timeout);
        bounded.map_err(|error| lost(connection.server(), &error))?;
        Ok(connection)
    }

    fn authenticate(&mut self, settings: &Settings) -> Result<()> {
        let server = self.server().to_string();
        let given = settings.password.as_deref().map(flott_schema::secrets::resolve).transpose()?;
        let password = || {
            let missing = || format!("{server} wants a password for '{}'; set 'password'", settings.user);
            given.as_deref().map(str::as_bytes).ok_or_else(|| Error::configuration(missing()))
        };
        let unproven = |error: io::Error| {
            Error::configuration(format!("{server} fails its part of SCRAM: {error}"))
                .with_remedy("check the address")
        };
        let mut scram: Option<ScramSha256> = None;
        loop {
            self.flush()?;
            if self.message()? != b'R' {
                return Err(self.unexpected());
            }
            let body = self.wire.body().to_vec();
            let mut body = Bytes(&body);
            match (body.i32(), &mut scram) {
                (Some(0), None) => return Ok(()),
                (Some(3), None) => {
                    let password = password()?;
                    self.put(|out| frontend::password_message(password, out))?;
                }
                (Some(5), None) => {
                    let salt = body.array().ok_or_else(|| self.unexpected())?;
                    let hash = md5_hash(settings.user.as_bytes(), password()?, salt);
                    self.put(|out| frontend::password_message(hash.as_bytes(), out))?;
                }
                (Some(10), None) if std::iter::from_fn(|| body.text()).any(|name| name == SCRAM_SHA_256) => {
                    let scram = scram.insert(ScramSha256::new(password()?, ChannelBinding::unsupported()));
                    self.put(|out| frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), out))?;
                }
                (Some(11), Some(scram)) => {
                    scram.update(body.0).map_err(unproven)?;
                    self.put(|out| frontend::sasl_response(scram.message(), out))?;
                }
                (Some(12), Some(started)) => {
                    started.finish(body.0).map_err(unproven)?;
                    scram = None;
                }
                _ => {
                    return Err(Error::configuration(format!(
                        "{server} wants a kind of login that Flott lacks"
                    ))
                    .with_remedy("use scram-sha-256, md5, password or cert in pg_hba.conf"));
                }
            }
        }
    }
}

fn socket(settings: &Settings, server: &str) -> Result<Socket> {
    let mut socket = Socket::connect(&settings.host, settings.port, settings.connect_timeout)?;
    if settings.tls.mode == TlsMode::Disable {
        return Ok(socket);
    }
    let (mut request, mut answer) = (BytesMut::new(), [0]);
    frontend::ssl_request(&mut request);
    let asked = socket.write_all(&request).and_then(|()| socket.read_exact(&mut answer));
    asked.map_err(|error| lost(server, &error))?;
    match &answer {
        b"S" => socket.encrypt(&settings.host, &settings.tls),
        b"N" if settings.tls.mode == TlsMode::Prefer => Ok(socket),
        b"N" => Err(Error::configuration(format!("{server} does not offer TLS"))
            .with_remedy("set ssl = on there, or lower 'sslmode'")),
        b"E" => Err(transient(format!("{server} takes no connections now; see its log"))),
        _ => Err(Error::configuration(format!("{server} does not speak that protocol"))
            .with_remedy("check the port")),
    }
}
