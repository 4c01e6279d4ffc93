//! TLS by OpenSSL, as in the servers' own clients: rustls refuses the self-signed certificates that many of them have.

use std::net::IpAddr;
use std::path::Path;

use flott_schema::{Error, Result};
use openssl::error::ErrorStack;
use openssl::pkcs12::Pkcs12;
use openssl::pkey::PKey;
use openssl::ssl::{
    MidHandshakeSslStream, Ssl, SslContext, SslContextBuilder, SslMethod, SslMode, SslVerifyMode, SslVersion,
};
use openssl::x509::store::{X509Store, X509StoreBuilder};
use openssl::x509::verify::{X509CheckFlags, X509VerifyFlags};
use openssl::x509::{X509, X509StoreContextRef, X509VerifyResult};
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use crate::settings::{Tls, TlsMode};
use crate::trust::{Roots, content, from_pem};

/// Trusts only these. As in Java and rustls, each is an authority even if it is not self-signed.
pub fn store(authorities: Vec<X509>) -> Result<X509Store> {
    let mut store = X509StoreBuilder::new()?;
    store.set_flags(X509VerifyFlags::PARTIAL_CHAIN)?;
    authorities.into_iter().try_for_each(|authority| store.add_cert(authority))?;
    Ok(store.build())
}

/// Trusts the system's authorities, or those of `SSL_CERT_FILE` and `SSL_CERT_DIR`.
pub fn trust_system(builder: &mut SslContextBuilder) -> Result<()> {
    if !cfg!(feature = "vendored-openssl") {
        return Ok(builder.set_default_verify_paths()?);
    }
    // An OpenSSL that is compiled in does not know where this distribution keeps them.
    let found = openssl_probe::probe();
    let folders = found.cert_dir.iter().map(|folder| (None, Some(folder.as_path())));
    for (file, folder) in folders.chain(found.cert_file.as_deref().map(|file| (Some(file), None))) {
        // As with OpenSSL's own defaults, an unreadable place only adds no authority.
        let _ = builder.load_verify_locations(file, folder);
    }
    Ok(())
}

/// Sets the client's certificate, which is the first of `chain`.
pub fn present(builder: &mut SslContextBuilder, chain: Vec<X509>) -> Result<(), ErrorStack> {
    let mut chain = chain.into_iter();
    chain.next().map_or(Ok(()), |own| builder.set_certificate(&own))?;
    chain.try_for_each(|other| builder.add_extra_chain_cert(other))
}

/// The client's side of one connection to `host`.
pub fn session(context: &SslContext, host: &str, checks_host: bool) -> Result<Ssl> {
    let (mut session, address) = (Ssl::new(context)?, host.parse::<IpAddr>());
    if address.is_err() {
        // RFC 6066 allows no final dot.
        session.set_hostname(host.trim_end_matches('.'))?;
    }
    if checks_host {
        let checks = session.param_mut();
        checks.set_hostflags(X509CheckFlags::NO_PARTIAL_WILDCARDS);
        match address {
            Ok(address) => checks.set_ip(address)?,
            Err(_) => checks.set_host(host)?,
        }
    }
    Ok(session)
}

/// Whether a handshake failed because the server hung up or stayed silent, as one does that shuts down.
pub fn is_cut<S>(failed: &MidHandshakeSslStream<S>) -> bool {
    failed.error().ssl_error().is_none_or(|stack| stack.to_string().contains("unexpected eof"))
}

/// Whether OpenSSL's text says that the server refuses the client's certificate. With TLS 1.3, only the first read shows it.
pub fn refuses_client(text: &str) -> bool {
    text.contains("alert ") && (text.contains("certificate") || text.contains("unknown ca"))
}

/// Gives the authorities that rustls trusts when the settings name none.
pub type Fallback = Option<fn() -> Roots>;

/// A session with these settings. With `fallback`, it also accepts what rustls does, such as an authority without `CA:TRUE`.
pub(crate) fn configured(tls: &Tls, host: &str, fallback: Fallback) -> Result<Ssl> {
    let mut session = session(&context(tls, fallback.is_some())?, host, tls.mode == TlsMode::VerifyFull)?;
    let Some(default) = fallback.filter(|_| tls.mode >= TlsMode::VerifyCa) else { return Ok(session) };
    let (tls, host) = (tls.clone(), host.to_string());
    let verify = move |found: &X509StoreContextRef| {
        let roots = match authorities(&tls).ok()? {
            Some(all) => Roots::Only(all.iter().flat_map(|one| one.to_der()).map(Into::into).collect()),
            None => default(),
        };
        let chain = found.chain()?.iter().map(|one| one.to_der().ok().map(CertificateDer::from));
        let (chain, name) = (chain.collect::<Option<Vec<_>>>()?, ServerName::try_from(&*host).ok()?);
        let (own, others) = chain.split_first()?;
        roots.verifier()?.verify_server_cert(own, others, &name, &[], UnixTime::now()).ok()
    };
    session.set_verify_callback(SslVerifyMode::PEER, move |is_valid, found| {
        let is_valid = is_valid || verify(found).is_some();
        if is_valid {
            found.set_error(X509VerifyResult::OK);
        }
        is_valid
    });
    Ok(session)
}

/// `like_rustls`: only the server judges the client's certificate, such as one that is signed with SHA-1.
pub(crate) fn context(tls: &Tls, like_rustls: bool) -> Result<SslContext> {
    // Not `SslConnector`, which always reads the system's authorities: that takes 40 ms for each connection.
    let builder = || SslContext::builder(SslMethod::tls_client());
    let strict = configure(tls, builder()?);
    if strict.is_ok() || !like_rustls {
        return strict;
    }
    // Level 0 lifts all limits, so those on the server and the handshake are set again.
    let mut lenient = builder()?;
    lenient.set_security_level(0);
    lenient.verify_param_mut().set_auth_level(2);
    lenient.set_cipher_list("ECDHE+AESGCM:ECDHE+CHACHA20")?;
    lenient.set_sigalgs_list("ed25519:ECDSA+SHA256:ECDSA+SHA384:RSA-PSS+SHA256:RSA+SHA256")?;
    configure(tls, lenient)
}

fn configure(tls: &Tls, mut builder: SslContextBuilder) -> Result<SslContext> {
    builder.set_min_proto_version(Some(SslVersion::TLS1_2))?;
    builder
        .set_mode(SslMode::AUTO_RETRY | SslMode::ACCEPT_MOVING_WRITE_BUFFER | SslMode::ENABLE_PARTIAL_WRITE);
    // A log sends one small record for each change, which would take two reads.
    builder.set_read_ahead(true);
    if tls.mode >= TlsMode::VerifyCa {
        builder.set_verify(SslVerifyMode::PEER);
        match authorities(tls)? {
            Some(all) => builder.set_cert_store(store(all)?),
            None => trust_system(&mut builder)?,
        }
    }
    if let Some(path) = &tls.certificate {
        identify(tls, path, &mut builder)?;
    }
    Ok(builder.build())
}

fn authorities(tls: &Tls) -> Result<Option<Vec<X509>>> {
    tls.authorities.as_deref().map(|path| certificates(path, tls.authorities_password.as_deref())).transpose()
}

fn identify(tls: &Tls, path: &Path, builder: &mut SslContextBuilder) -> Result<()> {
    present(builder, certificates(path, tls.key_password.as_deref())?)
        .map_err(|why| Error::configuration(format!("OpenSSL refuses '{}': {why}", path.display())))?;
    let path = tls.key.as_deref().unwrap_or(path);
    let (bytes, password) = (content(path)?, tls.key_password.as_deref().unwrap_or_default());
    let key = PKey::private_key_from_pem_passphrase(&bytes, password.as_bytes())
        .or_else(|_| PKey::private_key_from_der(&bytes))
        .or_else(|_| PKey::private_key_from_pkcs8_passphrase(&bytes, password.as_bytes()))
        .ok()
        .or_else(|| Pkcs12::from_der(&bytes).ok()?.parse2(password).ok()?.pkey);
    let form = if password.is_empty() { "unencrypted" } else { "private" };
    key.and_then(|key| builder.set_private_key(&key).ok())
        .ok_or_else(|| unusable(path, &format!("the {form} key of the client's certificate")))
}

/// The certificates in a file; at least one.
pub fn certificates(path: &Path, password: Option<&str>) -> Result<Vec<X509>> {
    let bytes = content(path)?;
    let stored = || -> Result<Vec<X509>, ErrorStack> {
        let store = Pkcs12::from_der(&bytes)?.parse2(password.unwrap_or_default())?;
        Ok(store.cert.into_iter().chain(store.ca.into_iter().flatten()).collect())
    };
    let readable = Ok(from_pem(&bytes).iter().flat_map(|der| X509::from_der(der)).collect());
    let forms =
        [X509::stack_from_pem(&bytes), X509::from_der(&bytes).map(|one| vec![one]), stored(), readable];
    forms.into_iter().flatten().find(|all| !all.is_empty()).ok_or_else(|| unusable(path, "certificates"))
}

fn unusable(path: &Path, wanted: &str) -> Error {
    Error::configuration(format!("'{}' does not hold {wanted} as PEM, DER or PKCS#12", path.display()))
        .with_remedy("check the file and its password")
}
