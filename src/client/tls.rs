//! TLS settings and error messages of the client.

use std::sync::Arc;

use flott_schema::config::Configuration;
use flott_schema::{Error, Result};
use flott_security::{Files, explain};
use ureq::tls::{Certificate, ClientCert, PrivateKey, RootCerts, TlsConfig};

use super::addresses::ENCRYPTED;

/// Configuration key prefix.
const SECTION: &str = "security.ssl.rest";

/// The configured trusted CAs (`security.ssl.rest.truststore`; default: the public CAs) and the optional
/// client certificate.
pub fn configured(configuration: &Configuration) -> Result<TlsConfig> {
    let files = Files::rest(configuration)?;
    let mut config = TlsConfig::builder();
    if !files.truststore.is_empty() {
        let authorities = files.authorities()?;
        let authorities = authorities.iter().map(|der| Certificate::from_der(der).to_owned()).collect();
        config = config.root_certs(RootCerts::Specific(Arc::new(authorities)));
    }
    if !files.keystore.is_empty() {
        let (chain, _) = files.own()?;
        let chain: Vec<_> = chain.iter().map(|der| Certificate::from_der(der).to_owned()).collect();
        // The key was just read, so one of the files contains it.
        let texts = files.keystore.iter().filter_map(|path| std::fs::read(path).ok());
        let key = texts.filter_map(|text| PrivateKey::from_pem(&text).ok()).next();
        let key = key.ok_or_else(|| Error::configuration("the private key cannot be used"))?;
        config = config.client_cert(Some(ClientCert::new_with_certs(&chain, key)));
    }
    Ok(config.build())
}

/// Why a request failed, with advice for TLS errors.
pub fn reason(error: ureq::Error, address: &str) -> String {
    match error {
        ureq::Error::Io(error) if address.starts_with(ENCRYPTED) => explain(&error, SECTION).text,
        ureq::Error::Rustls(error) => {
            explain(&std::io::Error::new(std::io::ErrorKind::InvalidData, error), SECTION).text
        }
        other => other.to_string(),
    }
}
