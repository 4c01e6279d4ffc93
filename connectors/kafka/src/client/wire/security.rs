//! Encryption and authentication from the client settings.

use std::io::{Read, Write};
use std::sync::Arc;

use openssl::base64;
use openssl::hash::{MessageDigest, hash};
use openssl::memcmp;
use openssl::pkcs5::pbkdf2_hmac;
use openssl::pkey::PKey;
use openssl::rand::rand_bytes;
use openssl::sign::Signer;
use openssl::ssl::{HandshakeError, SslContext, SslStream};
use openssl::x509::X509VerifyResult;

use flott_hadoop::kerberos::{self, Protection, Sasl};
use flott_net::ssl;
use flott_schema::{Error, ErrorKind, Result, secrets};

use super::tls;
use super::tokens::Tokens;
use crate::client::errors::{Code, explain};
use crate::client::{ClientConfig, Doing};

/// TLS and authentication settings.
#[derive(Clone)]
pub(crate) struct Security {
    pub doing: Doing,
    /// Identifies the client to brokers.
    pub client_id: String,
    tls: Option<Tls>,
    pub(super) login: Option<Login>,
}

#[derive(Clone)]
struct Tls {
    context: SslContext,
    checks_host: bool,
}

#[derive(Clone)]
pub(super) enum Login {
    Password(Password),
    /// With the name of the brokers' service. Without a login of its own, that of the process counts.
    Kerberos(Option<kerberos::Login>, String),
    Token(Arc<Tokens>),
}

#[derive(Clone)]
pub(super) struct Password {
    mechanism: String,
    user: String,
    password: String,
}

impl Security {
    /// Reads the client settings, by their librdkafka names.
    pub fn of(config: &ClientConfig, doing: Doing) -> Result<Self> {
        let get = |key| config.get(key).unwrap_or_default();
        let client_id = config.get("client.id").unwrap_or("flott").to_string();
        let protocol = get("security.protocol").to_ascii_lowercase();
        let tls = match protocol.ends_with("ssl") {
            true => Some(Tls::of(config).map_err(|error| error.with_kind(ErrorKind::Configuration))?),
            false => None,
        };
        if !protocol.starts_with("sasl") {
            return Ok(Security { doing, client_id, tls, login: None });
        }
        Ok(Security { doing, client_id, tls, login: Some(Login::of(config)?) })
    }

    /// Why a connection's first request failed. With TLS 1.3, only then does a broker's refusal of the client's
    /// certificate show. A sink keeps trying until its own timeout.
    pub(super) fn cause_of_silence(&self, why: &str) -> Code {
        if ssl::refuses_client(why) && self.doing == Doing::Reading { Code::Tls } else { Code::Transport }
    }

    /// Wraps the socket in TLS, or returns it unchanged if TLS is off.
    pub fn encrypt<S: Read + Write>(&self, host: &str, line: S) -> Result<Result<SslStream<S>, S>> {
        let Some(tls) = &self.tls else { return Ok(Err(line)) };
        match ssl::session(&tls.context, host, tls.checks_host)?.connect(line) {
            Ok(encrypted) => Ok(Ok(encrypted)),
            Err(HandshakeError::SetupFailure(error)) => Err(error.into()),
            Err(HandshakeError::Failure(line) | HandshakeError::WouldBlock(line)) => {
                let (why, verdict) = (line.error().to_string(), line.ssl().verify_result());
                let why = match verdict != X509VerifyResult::OK && why.contains("verify failed") {
                    true => format!("certificate verify failed: {verdict}"),
                    false => why,
                };
                let code = if ssl::is_cut(&line) { Code::Transport } else { Code::Tls };
                Err(explain(self.doing, "cannot encrypt the connection", code, &why))
            }
        }
    }
}

impl Tls {
    fn of(config: &ClientConfig) -> Result<Self> {
        let checks_host = config.get("ssl.endpoint.identification.algorithm") != Some("none");
        Ok(Tls { context: tls::context(config)?, checks_host })
    }
}

impl Login {
    fn of(config: &ClientConfig) -> Result<Self> {
        let own = |key| config.get(key).map(String::from);
        let mechanism = config.get("sasl.mechanisms").unwrap_or(Sasl::MECHANISM).to_ascii_uppercase();
        Ok(match &*mechanism {
            "PLAIN" | "SCRAM-SHA-256" | "SCRAM-SHA-512" => {
                let [user, password] =
                    ["sasl.username", "sasl.password"].map(|key| own(key).unwrap_or_default());
                Login::Password(Password { mechanism, user, password })
            }
            Sasl::MECHANISM => {
                let login = kerberos::Login {
                    keytab: own("sasl.kerberos.keytab"),
                    principal: own("sasl.kerberos.principal"),
                };
                let service = own("sasl.kerberos.service.name").unwrap_or_else(|| "kafka".into());
                Login::Kerberos(Some(login).filter(|login| *login != kerberos::Login::default()), service)
            }
            "OAUTHBEARER" => Login::Token(Arc::new(Tokens::of_issuer(config)?)),
            "AWS_MSK_IAM" => Login::Token(Arc::new(Tokens::of_amazon(config)?)),
            _ => {
                let key = config.name_of("sasl.mechanisms");
                return Err(Error::unsupported(format!("`{key}` is {mechanism}, which is not supported"))
                    .with_remedy(
                        "use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, GSSAPI, OAUTHBEARER or AWS_MSK_IAM",
                    ));
            }
        })
    }

    /// As the brokers call it.
    pub(super) fn mechanism(&self) -> &str {
        match self {
            Login::Password(password) => &password.mechanism,
            Login::Kerberos(..) => Sasl::MECHANISM,
            Login::Token(_) => "OAUTHBEARER",
        }
    }

    /// Runs the mechanism with the broker on `host`. `say` sends a message and returns the response.
    pub(super) fn authenticate(
        &self,
        host: &str,
        say: &mut dyn FnMut(Vec<u8>) -> Result<Vec<u8>>,
    ) -> Result<()> {
        match self {
            Login::Password(Password { mechanism, user, password }) if mechanism == "PLAIN" => {
                say(format!("\0{user}\0{}", secrets::resolve(password)?).into_bytes()).map(drop)
            }
            Login::Password(password) => password.scram(say),
            Login::Kerberos(login, service) => {
                let login = login.clone().unwrap_or_else(|| flott_hadoop::hdfs::settings().login);
                // With an empty realm, the library finds that of the host.
                let (mut sasl, token) =
                    Sasl::start(&login, &format!("{service}/_HOST@"), host, Protection::Authentication)?;
                let mut challenge = say(token)?;
                while !sasl.is_complete() {
                    challenge = say(sasl.answer(&challenge)?)?;
                }
                Ok(())
            }
            Login::Token(tokens) => tokens.authenticate(host, say),
        }
    }
}

impl Password {
    /// RFC 5802, without channel binding.
    fn scram(&self, say: &mut dyn FnMut(Vec<u8>) -> Result<Vec<u8>>) -> Result<()> {
        let mut nonce = [0; 24];
        rand_bytes(&mut nonce)?;
        let nonce = base64::encode_block(&nonce);
        let user = self.user.replace('=', "=3D").replace(',', "=2C");
        let first = format!("n={user},r={nonce}");
        let challenge = String::from_utf8(say(format!("n,,{first}").into_bytes())?)?;
        let (last, signature) = self.answer(&nonce, &first, &challenge)?;
        let verdict = String::from_utf8(say(last.into_bytes())?)?;
        let theirs = base64::decode_block(part(&verdict, "v=")?)?;
        if theirs.len() != signature.len() || !memcmp::eq(&theirs, &signature) {
            return Err(Error::configuration(
                "the broker could not prove that it knows the password; it may be an impostor",
            ));
        }
        Ok(())
    }

    /// Returns the client's final message and the expected server signature.
    fn answer(&self, nonce: &str, first: &str, challenge: &str) -> Result<(String, Vec<u8>)> {
        let digest = match self.mechanism.as_str() {
            "SCRAM-SHA-512" => MessageDigest::sha512(),
            _ => MessageDigest::sha256(),
        };
        let (both, salt) = (part(challenge, "r=")?, base64::decode_block(part(challenge, "s=")?)?);
        let rounds: usize = part(challenge, "i=")?.parse()?;
        if !both.starts_with(nonce) || !(4096..=1_000_000).contains(&rounds) {
            return Err(Error::configuration("the broker does not follow SCRAM"));
        }
        let mut salted = vec![0; digest.size()];
        pbkdf2_hmac(secrets::resolve(&self.password)?.as_bytes(), &salt, rounds, digest, &mut salted)?;
        let sign = |key: &[u8], text: &[u8]| -> Result<Vec<u8>> {
            Ok(Signer::new(digest, &*PKey::hmac(key)?)?.sign_oneshot_to_vec(text)?)
        };
        let client_key = sign(&salted, b"Client Key")?;
        let without_proof = format!("c=biws,r={both}");
        let all = format!("{first},{challenge},{without_proof}");
        let signature = sign(&hash(digest, &client_key)?, all.as_bytes())?;
        let proof: Vec<u8> =
            client_key.iter().zip(&signature).map(|(key, signature)| key ^ signature).collect();
        let server_key = sign(&salted, b"Server Key")?;
        Ok((
            format!("{without_proof},p={}", base64::encode_block(&proof)),
            sign(&server_key, all.as_bytes())?,
        ))
    }
}

fn part<'a>(text: &'a str, name: &str) -> Result<&'a str> {
    let part = text.split(',').find_map(|part| part.strip_prefix(name));
    part.ok_or_else(|| Error::configuration("the broker does not follow SCRAM"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of RFC 7677.
    #[test]
    fn scram_answers_as_the_standard_has_it() {
        let login =
            Password { mechanism: "SCRAM-SHA-256".into(), user: "user".into(), password: "pencil".into() };
        let challenge =
            "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        let nonce = "rOprNGfwEbeRWgbNEkqO";
        let (last, signature) = login.answer(nonce, &format!("n=user,r={nonce}"), challenge).unwrap();
        assert!(last.ends_with(",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="), "{last}");
        assert_eq!(base64::encode_block(&signature), "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    }

    #[test]
    fn mechanisms_that_are_not_there_are_refused() {
        let mut config = ClientConfig::new();
        config.set("security.protocol", "SASL_SSL").set("sasl.mechanisms", "CRAM-MD5");
        let error = Security::of(&config, Doing::Writing).err().unwrap().to_string();
        assert!(error.contains("CRAM-MD5") && error.contains("SCRAM-SHA-512"), "{error}");
    }
}
