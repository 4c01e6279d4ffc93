//! TLS settings and error messages of the client.

use flott_net::trust::{Roots, identity};
use flott_schema::Result;
use flott_schema::config::Configuration;
use flott_security::{Files, explain};
use ureq::tls::TlsConfig;

use super::addresses::ENCRYPTED;

/// Configuration key prefix.
const SECTION: &str = "security.ssl.rest";

/// The configured trusted CAs (`security.ssl.rest.truststore`; default: the public CAs) and the optional
/// client certificate.
pub fn configured(configuration: &Configuration) -> Result<TlsConfig> {
    let files = Files::rest(configuration)?;
    let roots = if files.truststore.is_empty() { Roots::Public } else { Roots::Only(files.authorities()?) };
    if files.keystore.is_empty() {
        return Ok(roots.config(None));
    }
    // Says how to convert a file of another format.
    files.own()?;
    let own = identity(&files.keystore).map_err(|error| error.at(format!("{SECTION}.keystore")))?;
    Ok(roots.config(Some(own)))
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
