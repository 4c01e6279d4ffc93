//! The handshake: TLS and authentication.

use flott_connector_base::net::{Socket, TlsMode};
use flott_connector_base::retry::transient;
use flott_schema::{Error, ErrorKind, Result};
use mysql_common::auth::plugins::caching_sha2_password::scramble_sha256;
use mysql_common::auth::plugins::mysql_native_password::scramble_native;
use mysql_common::constants::CapabilityFlags as Can;
use mysql_common::io::ParseBuf;
use mysql_common::packets::{AuthPlugin, HandshakePacket, HandshakeResponse, SslRequest};
use mysql_common::proto::MySerialize;
use openssl::rsa::{Padding, Rsa};

use super::packets::PACKET_BYTES_MAX;
use super::{Connection, Settings, Version};

/// Neither `LOCAL INFILE` nor several statements in one query.
const WANTED: Can = Can::CLIENT_LONG_PASSWORD
    .union(Can::CLIENT_LONG_FLAG)
    .union(Can::CLIENT_PROTOCOL_41)
    .union(Can::CLIENT_TRANSACTIONS)
    .union(Can::CLIENT_SECURE_CONNECTION)
    .union(Can::CLIENT_PLUGIN_AUTH)
    .union(Can::CLIENT_PLUGIN_AUTH_LENENC_CLIENT_DATA);
const UTF8MB4_GENERAL_CI: u8 = 45;
/// No plugin needs more packets.
const STEPS_MAX: usize = 8;

type Nonce = [u8; 20];

pub fn log_in(host: &str, port: u16, settings: &Settings) -> Result<Connection> {
    let socket = Socket::connect(host, port, settings.connect_timeout)?;
    let mut connection = Connection::new(socket, format!("MySQL at {host}:{port}"));
    let greeting = connection.packet()?.to_vec();
    let Some(greeting) = read_greeting(&greeting) else {
        return Err(Error::configuration(format!("{host}:{port} does not speak MySQL's protocol"))
            .with_remedy("check the port"));
    };
    connection.version = Version::read(&greeting.server_version_str());
    if connection.version.is_mariadb {
        connection.server = format!("MariaDB at {host}:{port}");
    }
    let mut can = WANTED & greeting.capabilities();
    can.set(Can::CLIENT_CONNECT_WITH_DB, settings.database.is_some());
    if settings.tls.mode > TlsMode::Disable && greeting.capabilities().contains(Can::CLIENT_SSL) {
        can |= Can::CLIENT_SSL;
        connection.reply(&serialized(&SslRequest::new(can, PACKET_BYTES_MAX as u32, UTF8MB4_GENERAL_CI)))?;
        // What arrived before TLS must not pass for a part of it.
        if !connection.packets.is_empty() {
            return Err(connection.garbled());
        }
        connection.socket =
            connection.socket.encrypt(host, &settings.tls).map_err(|error| match error.kind() {
                ErrorKind::Io => {
                    transient(format!("{}; a server without TLS 1.2 needs useSSL=false", error.message()))
                }
                _ => error,
            })?;
    } else if settings.tls.mode >= TlsMode::Require {
        return Err(Error::configuration(format!("{} does not offer TLS", connection.server))
            .with_remedy("give the server a certificate, or connect without TLS"));
    }
    let password = flott_schema::secrets::resolve(&settings.password)?;
    // The server asks for another plugin if the user has one.
    let plugin = greeting.auth_plugin().filter(|plugin| *plugin == AuthPlugin::CachingSha2Password);
    let mut login = Login {
        settings,
        password: &password,
        plugin: plugin.map_or(AuthPlugin::MysqlNativePassword, AuthPlugin::into_owned),
        nonce: nonce(&greeting.nonce()),
        is_encrypted: connection.socket.is_encrypted(),
    };
    if settings.user.contains('\0') || settings.database.as_ref().is_some_and(|name| name.contains('\0')) {
        return Err(Error::configuration("the name of a user or a database cannot hold NUL"));
    }
    connection.reply(&serialized(&HandshakeResponse::new(
        Some(login.first()?),
        (5, 7, 0),
        Some(settings.user.as_bytes()),
        settings.database.as_ref().map(String::as_bytes),
        can.contains(Can::CLIENT_PLUGIN_AUTH).then(|| login.plugin.clone()),
        can,
        None,
        PACKET_BYTES_MAX as u32,
    )))?;
    for _ in 0..STEPS_MAX {
        let packet = connection.packet()?.to_vec();
        if packet.first() == Some(&0) {
            return Ok(connection);
        }
        if let Some(answer) = login.answer(&packet).map_err(|error| error.at(connection.server.clone()))? {
            connection.reply(&answer)?;
        }
    }
    Err(connection.garbled())
}

fn read_greeting(packet: &[u8]) -> Option<HandshakePacket<'_>> {
    // The library's arithmetic overflows on a length of the nonce above 127.
    let nonce_length = packet.get(packet.iter().position(|byte| *byte == 0)? + 21)?;
    (packet[0] == 10 && *nonce_length < 128).then(|| ParseBuf(packet).parse(()).ok())?
}

fn serialized(packet: &impl MySerialize) -> Vec<u8> {
    let mut bytes = Vec::new();
    packet.serialize(&mut bytes);
    bytes
}

fn nonce(bytes: &[u8]) -> Nonce {
    std::array::from_fn(|at| bytes.get(at).copied().unwrap_or_default())
}

struct Login<'a> {
    settings: &'a Settings,
    password: &'a str,
    plugin: AuthPlugin<'static>,
    nonce: Nonce,
    is_encrypted: bool,
}

impl Login<'_> {
    /// What the plugin says first.
    fn first(&self) -> Result<Vec<u8>> {
        let password = self.password.as_bytes();
        match self.plugin {
            AuthPlugin::MysqlNativePassword => {
                Ok(scramble_native(&self.nonce, password).map_or(Vec::new(), Vec::from))
            }
            AuthPlugin::CachingSha2Password => {
                Ok(scramble_sha256(&self.nonce, password).map_or(Vec::new(), Vec::from))
            }
            AuthPlugin::Sha256Password if password.is_empty() => Ok(vec![0]),
            AuthPlugin::Sha256Password => self.whole_password(1),
            AuthPlugin::MysqlClearPassword if self.is_encrypted => Ok([password, &[0]].concat()),
            AuthPlugin::MysqlClearPassword => {
                Err(Error::configuration("the server asks for the password in clear")
                    .with_remedy("turn on TLS"))
            }
            _ => Err(Error::unsupported(format!(
                "the authentication plugin '{}' is not supported",
                String::from_utf8_lossy(self.plugin.as_bytes())
            ))
            .with_remedy("give the user caching_sha2_password or mysql_native_password")),
        }
    }

    fn answer(&mut self, packet: &[u8]) -> Result<Option<Vec<u8>>> {
        let answer = match (packet, &self.plugin) {
            ([0xfe, request @ ..], _) => {
                let mut parts = request.splitn(2, |byte| *byte == 0);
                let name = parts.next().filter(|name| !name.is_empty()).unwrap_or(b"mysql_old_password");
                self.plugin = AuthPlugin::from_bytes(name).into_owned();
                self.nonce = nonce(parts.next().unwrap_or_default());
                self.first()
            }
            // The server had the password in its cache, or not.
            ([1, 3], AuthPlugin::CachingSha2Password) => return Ok(None),
            ([1, 4], AuthPlugin::CachingSha2Password) => self.whole_password(2),
            ([1, key @ ..], AuthPlugin::CachingSha2Password | AuthPlugin::Sha256Password)
                if self.settings.may_fetch_key && self.settings.server_key.is_none() =>
            {
                self.encrypted(key)
            }
            ([2, ..], _) => Err(Error::unsupported("multifactor authentication is not supported")
                .with_remedy("use an account with one password")),
            _ => Err(transient("the server sent an unexpected packet during the login")),
        };
        answer.map(Some)
    }

    /// The password itself, or the request for the key that it needs.
    fn whole_password(&self, key_request: u8) -> Result<Vec<u8>> {
        match &self.settings.server_key {
            _ if self.is_encrypted => Ok([self.password.as_bytes(), &[0]].concat()),
            Some(path) => self.encrypted(&std::fs::read(path).map_err(|error| {
                Error::configuration(format!("cannot read the server's key '{}': {error}", path.display()))
            })?),
            None if self.settings.may_fetch_key => Ok(vec![key_request]),
            None => Err(Error::configuration("the login needs TLS or the server's public key")
                .with_remedy("turn on TLS, or set allowPublicKeyRetrieval=true")),
        }
    }

    fn encrypted(&self, key: &[u8]) -> Result<Vec<u8>> {
        let password = self.password.bytes().chain([0]);
        let masked: Vec<u8> =
            password.zip(self.nonce.iter().cycle()).map(|(byte, mask)| byte ^ mask).collect();
        let encrypted = Rsa::public_key_from_pem(key).and_then(|key| {
            let mut encrypted = vec![0; key.size() as usize];
            key.public_encrypt(&masked, &mut encrypted, Padding::PKCS1_OAEP).map(|_| encrypted)
        });
        encrypted.map_err(|_| {
            Error::configuration("the server's public key cannot encrypt the password")
                .with_remedy("turn on TLS")
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn no_packet_of_a_login_panics(first in 0u8..3, rest in prop::collection::vec(prop_oneof![Just(0u8), any::<u8>()], 0..90)) {
            if let Some(greeting) = read_greeting(&[&[10], &rest[..]].concat()) {
                Version::read(&greeting.server_version_str());
                nonce(&greeting.nonce());
            }
            let settings = Settings::new("host", 1, "user", "secret");
            let mut login = Login { settings: &settings, password: &settings.password, plugin: AuthPlugin::CachingSha2Password, nonce: [7; 20], is_encrypted: false };
            let answer = login.answer(&[&[[1, 2, 0xfe][usize::from(first)]], &rest[..]].concat());
            prop_assert!(!answer.ok().flatten().is_some_and(|answer| answer.starts_with(b"secret")));
        }
    }
}
