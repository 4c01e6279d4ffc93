//! Keys and certificates, reloaded when their files change.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use flott_net::trust::Roots;
use flott_schema::calendar::date_text;
use flott_schema::{Error, Result};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, RootCertStore};

use crate::files::Files;

/// How often the files are polled while there are connections.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How many days before a certificate expires the log starts to warn.
const DAYS_LEFT_MIN: i64 = 14;
const DAY_SECS: u64 = 86_400;

/// This side's certificate, and the authorities it trusts.
#[derive(Debug)]
pub struct Credentials {
    pub files: Files,
    provider: Arc<CryptoProvider>,
    state: Mutex<LoadedCredentials>,
}

#[derive(Debug)]
struct LoadedCredentials {
    held: Arc<KeyMaterial>,
    /// The files' stamps at the last load, successful or not.
    stamps: Vec<Stamp>,
    looked: Instant,
}

/// The parsed contents of the files.
#[derive(Debug)]
pub struct KeyMaterial {
    /// This side's certificate and key, if any.
    pub own: Option<Arc<CertifiedKey>>,
    /// Verifies server certificates; `None` if there is no trusted authority.
    pub servers: Option<Arc<WebPkiServerVerifier>>,
    /// Verifies client certificates.
    pub clients: Option<Arc<dyn ClientCertVerifier>>,
}

/// Identifies a version of a file; `None` if the file is missing.
pub type Stamp = Option<(u64, std::time::SystemTime, u64)>;

/// The current stamp of a file.
pub fn stamp(path: impl AsRef<Path>) -> Stamp {
    let found = std::fs::metadata(path).ok()?;
    Some((flott_host::file_identity(&found), found.modified().ok()?, found.len()))
}

impl Credentials {
    /// Loads the files, so that errors surface now rather than on the first connection.
    pub fn open(files: Files, provider: Arc<CryptoProvider>) -> Result<Arc<Self>> {
        let stamps = stamps(&files);
        let held = Arc::new(load(&files, &provider)?);
        let state = Mutex::new(LoadedCredentials { held, stamps, looked: Instant::now() });
        Ok(Arc::new(Credentials { files, provider, state }))
    }

    /// The current key material. Unusable files leave it unchanged.
    pub fn current(&self) -> Arc<KeyMaterial> {
        // The state is always consistent, even if a lock holder panicked.
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if state.looked.elapsed() < LOOK_EVERY {
            return state.held.clone();
        }
        state.looked = Instant::now();
        let now = stamps(&self.files);
        if now != state.stamps {
            state.stamps = now;
            match load(&self.files, &self.provider) {
                Ok(held) => {
                    tracing::info!(section = self.files.section, "certificates were reloaded");
                    state.held = Arc::new(held);
                }
                Err(error) => {
                    tracing::warn!(%error, "new certificates were rejected; keeping the previous ones")
                }
            }
        }
        state.held.clone()
    }
}

fn stamps(files: &Files) -> Vec<Stamp> {
    files.keystore.iter().chain(&files.truststore).map(stamp).collect()
}

fn load(files: &Files, provider: &Arc<CryptoProvider>) -> Result<KeyMaterial> {
    let own = match files.keystore.is_empty() {
        true => None,
        false => Some(Arc::new(own(files, provider)?)),
    };
    if files.truststore.is_empty() {
        return Ok(KeyMaterial { own, servers: None, clients: None });
    }
    let (key, paths) = (files.truststore_key(), &files.truststore);
    let (mut roots, authorities) = (RootCertStore::empty(), files.authorities()?);
    let servers = Roots::Only(authorities.clone()).verifier();
    for certificate in authorities {
        roots.add(certificate).map_err(|error| unusable(error).at(format!("{key}: {}", paths.join(", "))))?;
    }
    let clients = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone()).build();
    Ok(KeyMaterial { own, servers, clients: Some(clients.map_err(unusable)?) })
}

/// This side's certificate, which must have its key and not have expired.
fn own(files: &Files, provider: &Arc<CryptoProvider>) -> Result<CertifiedKey> {
    let (key, paths) = (files.keystore_key(), &files.keystore);
    let place = || format!("{key}: {}", paths.join(", "));
    let (chain, private) = files.own()?;
    let expires = expires(&chain[0]);
    let own = CertifiedKey::from_der(chain, private, provider);
    let own = own.map_err(|error| match error {
        rustls::Error::InconsistentKeys(_) => Error::configuration(
            "the private key does not match the certificate: specify the key used to request it",
        ),
        error => unusable(error),
    });
    let own = own.map_err(|error| error.at(place()))?;
    if let Some(expires) = expires {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
        let (date, days_left) = (date(expires), (expires as i64 - now as i64).div_euclid(DAY_SECS as i64));
        if expires < now {
            let text = format!("the certificate expired on {date}");
            return Err(Error::configuration(text)
                .with_remedy("replace it (no restart is needed)")
                .at(place()));
        }
        if days_left < DAYS_LEFT_MIN {
            tracing::warn!(
                expires = date,
                files = paths.join(", "),
                "a certificate expires soon; replace it, no restart is needed"
            );
        }
    }
    Ok(own)
}

/// A certificate's expiry in epoch seconds, taken from the error of verifying it at a far-future time.
fn expires(certificate: &CertificateDer<'static>) -> Option<u64> {
    let judge = Roots::Only(vec![certificate.clone()]).verifier()?;
    let name = ServerName::try_from("localhost").ok()?;
    let end = UnixTime::since_unix_epoch(Duration::from_secs(u64::MAX / 2));
    match judge.verify_server_cert(certificate, &[], &name, &[], end) {
        Err(rustls::Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. })) => {
            Some(not_after.as_secs())
        }
        _ => None,
    }
}

/// Formats a time as `2026-11-22`.
pub fn date(secs: u64) -> String {
    date_text((secs / DAY_SECS) as i64)
}

fn unusable(error: impl std::fmt::Display) -> Error {
    Error::configuration(format!("it cannot be used: {error}"))
}
