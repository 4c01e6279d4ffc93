//! Reads librdkafka's TLS settings: whom a client trusts, and its own certificate.

use std::path::Path;

use openssl::error::ErrorStack;
use openssl::pkcs12::Pkcs12;
use openssl::pkey::PKey;
use openssl::ssl::{SslConnector, SslConnectorBuilder, SslContext, SslFiletype, SslMethod, SslVerifyMode};
use openssl::x509::X509;
use openssl::x509::store::X509Lookup;
use openssl::x509::verify::X509VerifyFlags;

use flott_net::ssl;
use flott_schema::{Error, Result};

use crate::client::ClientConfig;

const CERTIFICATES: &str = "it must hold certificates in PEM format";

/// A setting that is not empty.
#[derive(Clone, Copy)]
struct Setting<'a> {
    /// As the user typed it.
    name: &'a str,
    value: &'a str,
    is_path: bool,
}

impl<'a> Setting<'a> {
    fn of(config: &'a ClientConfig, key: &'a str) -> Option<Self> {
        let value = config.get(key).filter(|value| !value.is_empty())?;
        Some(Setting { name: config.name_of(key), value, is_path: key.ends_with(".location") })
    }

    /// The text of the setting, or of the file that it names.
    fn content(self) -> Result<Vec<u8>> {
        if !self.is_path {
            return Ok(self.value.into());
        }
        std::fs::read(self.value).map_err(|error| {
            self.error(&error.to_string(), "correct the path; every host that runs the job needs the file")
        })
    }

    /// Only a path is shown: other values may be keys.
    fn error(self, why: &str, remedy: &str) -> Error {
        let path = if self.is_path { format!(" ({})", self.value) } else { String::new() };
        Error::configuration(format!("cannot use `{}`{path}: {why}; {remedy}", self.name))
    }

    /// Replaces OpenSSL's stack of codes and source lines with its first reason.
    fn explain<T>(self, result: Result<T, ErrorStack>, remedy: &str) -> Result<T> {
        result.map_err(|stack| {
            let reason = stack.errors().iter().find_map(openssl::error::Error::reason);
            self.error(reason.unwrap_or("it is not valid"), remedy)
        })
    }

    fn certificates(self) -> Result<Vec<X509>> {
        let all = self.explain(X509::stack_from_pem(&self.content()?), CERTIFICATES)?;
        if all.is_empty() { Err(self.error("no certificate found", CERTIFICATES)) } else { Ok(all) }
    }
}

pub(super) fn context(config: &ClientConfig) -> Result<SslContext> {
    let mut builder = SslConnector::builder(SslMethod::tls_client())?;
    trust(config, &mut builder)?;
    let remedy = "list names that OpenSSL knows, with colons between them";
    if let Some(ciphers) = Setting::of(config, "ssl.cipher.suites") {
        ciphers.explain(builder.set_cipher_list(ciphers.value), remedy)?;
    }
    if let Some(curves) = Setting::of(config, "ssl.curves.list") {
        curves.explain(builder.set_groups_list(curves.value), remedy)?;
    }
    if let Some(algorithms) = Setting::of(config, "ssl.sigalgs.list") {
        algorithms.explain(builder.set_sigalgs_list(algorithms.value), remedy)?;
    }
    identify(config, &mut builder)?;
    if config.get("enable.ssl.certificate.verification") == Some("false") {
        builder.set_verify(SslVerifyMode::NONE);
    }
    Ok(builder.build().into_context())
}

/// The CAs, and the certificates that they have revoked.
fn trust(config: &ClientConfig, builder: &mut SslConnectorBuilder) -> Result<()> {
    let (location, text) = (Setting::of(config, "ssl.ca.location"), Setting::of(config, "ssl.ca.pem"));
    // The given CAs replace the system's, for which `probe` asks.
    let probes = location.is_some_and(|location| location.value == "probe");
    if location.or(text).is_some() && !probes {
        builder.set_cert_store(ssl::store(Vec::new())?);
    } else {
        ssl::trust_system(builder)?;
    }
    if let Some(location) = location.filter(|_| !probes) {
        let path = Path::new(location.value);
        let loaded = match path.is_dir() {
            true => builder.load_verify_locations(None, Some(path)),
            // OpenSSL does not say clearly why it cannot open a file.
            false => location.content().map(|_| builder.set_ca_file(path))?,
        };
        location.explain(loaded, CERTIFICATES)?;
    }
    for certificate in text.map(Setting::certificates).transpose()?.unwrap_or_default() {
        builder.cert_store_mut().add_cert(certificate)?;
    }
    if let Some(list) = Setting::of(config, "ssl.crl.location") {
        list.content()?;
        let store = builder.cert_store_mut();
        let loaded = store.add_lookup(X509Lookup::file())?.load_crl_file(list.value, SslFiletype::PEM);
        list.explain(loaded, "it must hold revocation lists in PEM format")?;
        store.set_flags(X509VerifyFlags::CRL_CHECK)?;
    }
    Ok(())
}

/// The client's own certificate and its key, in one of three forms.
fn identify(config: &ClientConfig, builder: &mut SslConnectorBuilder) -> Result<()> {
    let either = |text, path| Setting::of(config, text).or_else(|| Setting::of(config, path));
    if let Some(setting) = either("ssl.certificate.pem", "ssl.certificate.location") {
        setting.explain(ssl::present(builder, setting.certificates()?), "use another certificate")?;
    }
    if let Some(setting) = either("ssl.key.pem", "ssl.key.location") {
        let password = config.get("ssl.key.password").unwrap_or_default();
        let key = PKey::private_key_from_pem_passphrase(&setting.content()?, password.as_bytes());
        let key =
            setting.explain(key, "it must hold a private key in PEM format; check `ssl.key.password`")?;
        setting.explain(builder.set_private_key(&key), "it must hold the key of the client's certificate")?;
    }
    if let Some(setting) = Setting::of(config, "ssl.keystore.location") {
        let password = config.get("ssl.keystore.password").unwrap_or_default();
        let store = Pkcs12::from_der(&setting.content()?).and_then(|store| store.parse2(password));
        let store = setting.explain(store, "it must be a PKCS#12 store; check `ssl.keystore.password`")?;
        store.cert.iter().try_for_each(|own| builder.set_certificate(own))?;
        store.pkey.iter().try_for_each(|key| builder.set_private_key(key))?;
        store.ca.into_iter().flatten().try_for_each(|other| builder.add_extra_chain_cert(other))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::Properties;

    #[test]
    fn unusable_files_are_reported_by_their_setting() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name).display().to_string();
        let (missing, junk, store) = (path("missing.pem"), path("junk.pem"), path("junk.p12"));
        [&junk, &store].into_iter().for_each(|path| std::fs::write(path, "hidden").unwrap());
        for (key, value, part) in [
            ("ssl.ca.location", &*missing, "No such file"),
            ("ssl.truststore.location", &missing, "No such file"),
            ("ssl.crl.location", &missing, "No such file"),
            ("ssl.keystore.location", &missing, "No such file"),
            ("ssl.truststore.location", &junk, "certificates in PEM format"),
            ("ssl.crl.location", &junk, "revocation lists"),
            ("ssl.keystore.location", &store, "`ssl.keystore.password`"),
            ("ssl.truststore.certificates", "hidden", "no certificate found"),
            ("ssl.keystore.key", "hidden", "private key"),
        ] {
            let mut properties = Properties::new();
            properties.set(key, value);
            let error = context(&properties.with_defaults(&[])).err().unwrap().to_string();
            assert!(error.starts_with(&format!("cannot use `{key}`")) && error.contains(part), "{error}");
            assert!(!error.contains(".c:") && !error.contains("hidden"), "{error}");
        }
    }
}
