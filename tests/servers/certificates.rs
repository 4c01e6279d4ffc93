//! Generates test certificates.

use openssl::asn1::Asn1Time;
use openssl::bn::BigNum;
use openssl::ec::{EcGroup, EcKey};
use openssl::hash::MessageDigest;
use openssl::nid::Nid;
use openssl::pkcs12::Pkcs12;
use openssl::pkey::{PKey, Private};
use openssl::x509::extension::{BasicConstraints, SubjectAlternativeName};
use openssl::x509::{X509, X509Builder, X509Name, X509NameBuilder};

/// A certificate and its key.
pub struct Identity {
    pub certificate: X509,
    pub key: PKey<Private>,
}

fn key() -> PKey<Private> {
    let curve = EcGroup::from_curve_name(Nid::X9_62_PRIME256V1).unwrap();
    PKey::from_ec_key(EcKey::generate(&curve).unwrap()).unwrap()
}

fn name(text: &str) -> X509Name {
    let mut name = X509NameBuilder::new().unwrap();
    name.append_entry_by_text("CN", text).unwrap();
    name.build()
}

/// A certificate that is valid today.
fn begin(of: &str, key: &PKey<Private>, number: u32) -> X509Builder {
    let mut builder = X509::builder().unwrap();
    builder.set_version(2).unwrap();
    builder.set_serial_number(&BigNum::from_u32(number).unwrap().to_asn1_integer().unwrap()).unwrap();
    builder.set_subject_name(&name(of)).unwrap();
    builder.set_pubkey(key).unwrap();
    builder.set_not_before(&Asn1Time::days_from_now(0).unwrap()).unwrap();
    builder.set_not_after(&Asn1Time::days_from_now(2).unwrap()).unwrap();
    builder
}

impl Identity {
    /// Creates a certificate authority.
    pub fn authority(of: &str) -> Self {
        let key = key();
        let mut builder = begin(of, &key, 1);
        builder.set_issuer_name(&name(of)).unwrap();
        builder.append_extension(BasicConstraints::new().critical().ca().build().unwrap()).unwrap();
        builder.sign(&key, MessageDigest::sha256()).unwrap();
        Identity { certificate: builder.build(), key }
    }

    /// Issues a certificate for `address`.
    pub fn sign(&self, of: &str, address: &str) -> Identity {
        let key = key();
        let mut builder = begin(of, &key, 2);
        builder.set_issuer_name(self.certificate.subject_name()).unwrap();
        let names = SubjectAlternativeName::new()
            .ip(address)
            .build(&builder.x509v3_context(Some(&self.certificate), None));
        builder.append_extension(names.unwrap()).unwrap();
        builder.sign(&self.key, MessageDigest::sha256()).unwrap();
        Identity { certificate: builder.build(), key }
    }

    /// A certificate with only the extensions that `change` adds. Without an issuer, it is self-signed.
    pub fn custom(of: &str, issuer: Option<&Identity>, change: impl FnOnce(&mut X509Builder)) -> Self {
        let (key, own) = (key(), name(of));
        let mut builder = begin(of, &key, 3);
        builder.set_issuer_name(issuer.map_or(&*own, |issuer| issuer.certificate.subject_name())).unwrap();
        change(&mut builder);
        builder.sign(issuer.map_or(&key, |issuer| &issuer.key), MessageDigest::sha256()).unwrap();
        Identity { certificate: builder.build(), key }
    }

    /// Issues a certificate as old authorities do.
    pub fn sign_with_sha1(&self, of: &str) -> Identity {
        let key = key();
        let mut builder = begin(of, &key, 4);
        builder.set_issuer_name(self.certificate.subject_name()).unwrap();
        builder.sign(&self.key, MessageDigest::sha1()).unwrap();
        Identity { certificate: builder.build(), key }
    }

    /// The certificate as PEM.
    pub fn certificate(&self) -> String {
        String::from_utf8(self.certificate.to_pem().unwrap()).unwrap()
    }

    /// The key as PEM.
    pub fn key(&self) -> String {
        String::from_utf8(self.key.private_key_to_pem_pkcs8().unwrap()).unwrap()
    }

    /// Key and certificate as PEM.
    pub fn whole(&self) -> String {
        self.key() + &self.certificate()
    }

    /// Key and certificate as a PKCS#12 store.
    pub fn store(&self, password: &str) -> Vec<u8> {
        let store = Pkcs12::builder().name("client").pkey(&self.key).cert(&self.certificate).build2(password);
        store.unwrap().to_der().unwrap()
    }
}
