//! TLS and authentication against a real broker with listeners for them.

use std::time::{Duration, Instant};

use flott::EmbeddedOptions;
use flott::connectors::generator::Generator;
use flott::connectors::json::JsonMessages;
use flott::prelude::*;
use flott_kafka::sink::{DeliveryGuarantee, KafkaSink, RecordSerializer};
use flott_kafka::source::{KafkaSource, OffsetsInitializer};
use openssl::asn1::{Asn1Object, Asn1OctetString, Asn1Time};
use openssl::hash::MessageDigest;
use openssl::pkey::PKey;
use openssl::x509::{X509, X509CrlBuilder, X509Extension, X509RevokedBuilder};

use crate::servers::certificates::Identity;
use crate::servers::kafka::{Kafka, LOGIN_PASSWORD, PASSWORD, PLAIN, SCRAM, USER, broker};

const STORE_PASSWORD: &str = "of the store";
/// Errors must be reported within this timeout.
const CONFIGURED_MS: &str = "4000";
/// The same limit with slack for a busy machine.
const SOON: Duration = Duration::from_secs(30);
const COUNT: u64 = 100;

type Setting = (&'static str, String);

impl Kafka {
    /// Settings of a client that trusts this broker.
    fn trusting(&self, protocol: &str) -> Vec<Setting> {
        vec![
            ("security.protocol", protocol.into()),
            ("ssl.truststore.type", "PEM".into()),
            ("ssl.truststore.certificates", self.authority.certificate()),
        ]
    }

    /// Settings of a client that also authenticates.
    fn logging_in(&self, mechanism: &str, password: &str) -> Vec<Setting> {
        let module = if mechanism == "PLAIN" { PLAIN } else { SCRAM };
        let mut settings = self.trusting("SASL_SSL");
        settings.push(("sasl.mechanism", mechanism.into()));
        let login = format!("{module} required username=\"{USER}\" password=\"{password}\";");
        settings.push(("sasl.jaas.config", login));
        settings
    }
}

/// Writes numbers to a topic.
fn write(
    address: &str,
    topic: &str,
    settings: &[Setting],
    guarantee: DeliveryGuarantee,
) -> flott::Result<()> {
    let env = StreamEnv::new();
    env.set_parallelism(1);
    let sink = KafkaSink::builder()
        .bootstrap_servers(address)
        .property("delivery.timeout.ms", CONFIGURED_MS)
        .property("max.block.ms", CONFIGURED_MS)
        .properties(settings.to_vec())
        .record_serializer(RecordSerializer::new(topic, JsonMessages::<u64>::new()))
        .delivery_guarantee(guarantee)
        .transactional_id_prefix(topic);
    env.add_source(Generator::new(|n| n).count(COUNT), "Numbers").sink_to(sink.build(), "Kafka");
    env.execute_with("write", EmbeddedOptions::default()).map(drop)
}

/// Reads the numbers in a topic.
fn read(address: &str, topic: &str, settings: &[Setting]) -> flott::Result<Vec<u64>> {
    let env = StreamEnv::new();
    env.set_parallelism(1);
    let source = KafkaSource::builder()
        .bootstrap_servers(address)
        .property("default.api.timeout.ms", CONFIGURED_MS)
        .properties(settings.to_vec())
        .property("isolation.level", "read_committed")
        .topics([topic])
        .bounded(OffsetsInitializer::latest())
        .value_only(JsonMessages::<u64>::new());
    env.add_source(source.build(), "Kafka").execute_and_collect("read")
}

const GUARANTEES: [DeliveryGuarantee; 2] = [DeliveryGuarantee::AtLeastOnce, DeliveryGuarantee::ExactlyOnce];

/// Writes with both delivery guarantees, and reads back.
#[track_caller]
fn passes(broker: &Kafka, address: &str, topic: &str, settings: &[Setting]) {
    broker.create(topic, 1);
    // A busy broker may take longer than a refusal does.
    let patient = ["delivery.timeout.ms", "max.block.ms", "default.api.timeout.ms"]
        .map(|key| (key, "60000".to_string()));
    let settings = &[settings, &patient].concat();
    for guarantee in GUARANTEES {
        write(address, topic, settings, guarantee).unwrap_or_else(|error| panic!("{guarantee:?}: {error}"));
    }
    let mut found = read(address, topic, settings).unwrap();
    found.sort_unstable();
    assert!(found.iter().copied().eq((0..COUNT).flat_map(|number| [number, number])), "{found:?}");
}

/// Checks that writing and reading fail with a cause and a remedy.
#[track_caller]
fn fails(address: &str, settings: &[Setting], parts: &[&str]) {
    let check = |what: &str, job: &dyn Fn() -> flott::Result<()>| {
        let began = Instant::now();
        let error = job().expect_err(what).to_string();
        let took = began.elapsed();
        for part in parts {
            assert!(error.contains(part), "{what}: '{part}' is missing: {error}");
        }
        assert!(took < SOON, "{what}: it took {took:?}: {error}");
    };
    check("reading", &|| read(address, "secret", settings).map(drop));
    for guarantee in GUARANTEES {
        check(&format!("{guarantee:?}"), &|| write(address, "secret", settings, guarantee));
    }
}

/// Writes a file and returns its path.
fn in_folder(folder: &tempfile::TempDir, name: &str, content: &[u8]) -> String {
    let path = folder.path().join(name);
    std::fs::write(&path, content).unwrap();
    path.display().to_string()
}

#[test]
fn connections_are_encrypted() {
    let Some(broker) = broker() else { return };
    passes(broker, &broker.tls, "encrypted", &broker.trusting("SSL"));
    let folder = tempfile::tempdir().unwrap();
    let file = in_folder(&folder, "ca.pem", broker.authority.certificate().as_bytes());
    let settings = [("security.protocol", "SSL".into()), ("ssl.ca.location", file)];
    passes(broker, &broker.tls, "encrypted-by-file", &settings);
}

#[test]
fn a_certificate_opens_what_is_closed_to_others() {
    let Some(broker) = broker() else { return };
    let folder = tempfile::tempdir().unwrap();
    let client = broker.authority.sign("client", "127.0.0.1");
    let pem = in_folder(&folder, "client.pem", client.whole().as_bytes());
    let store = in_folder(&folder, "client.p12", &client.store(STORE_PASSWORD));
    let mut by_file = broker.trusting("SSL");
    by_file.push(("ssl.keystore.location", pem));
    passes(broker, &broker.known, "known-by-file", &by_file);
    let mut by_store = broker.trusting("SSL");
    by_store.push(("ssl.keystore.location", store));
    by_store.push(("ssl.keystore.password", STORE_PASSWORD.into()));
    passes(broker, &broker.known, "known-by-store", &by_store);
    fails(&broker.known, &broker.trusting("SSL"), &[&broker.known, "certificate"]);
}

#[test]
fn users_log_in_with_their_password() {
    let Some(broker) = broker() else { return };
    // One mechanism in each call: Kafka refuses to alter a user twice in one request.
    for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let credential = format!("{mechanism}=[password={LOGIN_PASSWORD}]");
        let arguments =
            ["--alter", "--entity-type", "users", "--entity-name", USER, "--add-config", &credential];
        broker.tool("org.apache.kafka.tools.ConfigCommand", &arguments);
    }
    for mechanism in ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let topic = format!("login-{mechanism}");
        passes(broker, &broker.login, &topic, &broker.logging_in(mechanism, LOGIN_PASSWORD));
        fails(
            &broker.login,
            &broker.logging_in(mechanism, "guessed"),
            &["check user and password", "`sasl.password`"],
        );
    }
}

#[test]
fn a_broker_that_nobody_vouches_for_is_refused() {
    let Some(broker) = broker() else { return };
    let told = ["certificate verify failed", "`ssl.ca.location`"];
    fails(&broker.tls, &[("security.protocol", "SSL".into())], &told);
    let mut others = broker.trusting("SSL");
    others[2].1 = Identity::authority("Others").certificate();
    fails(&broker.tls, &others, &told);
}

#[test]
fn a_given_authority_replaces_those_of_the_system() {
    let folder = tempfile::tempdir().unwrap();
    let given = || broker().map(|broker| format!("{} {}", broker.tls, broker.authority.certificate()));
    flott_testing::alone_with(given, |given| {
        let (address, authority) = given.split_once(' ').unwrap();
        // SAFETY: the test has this process to itself, and has started no thread.
        unsafe { std::env::set_var("SSL_CERT_FILE", in_folder(&folder, "system.pem", authority.as_bytes())) };
        let mut settings = vec![("security.protocol", "SSL".to_string())];
        let trusted = read(address, "secret", &settings).unwrap_err().to_string();
        assert!(trusted.contains("create the topic"), "{trusted}");
        let others = Identity::authority("Others").certificate();
        settings.push(("ssl.truststore.location", in_folder(&folder, "others.pem", others.as_bytes())));
        fails(address, &settings, &["certificate verify failed"]);
    });
}

/// A list of `authority`, in PEM format, that revokes the certificate with this serial number.
fn revocation_list(authority: &Identity, serial: u32) -> Vec<u8> {
    let day = |days| Asn1Time::days_from_now(days).unwrap();
    let mut revoked = X509RevokedBuilder::new().unwrap();
    revoked
        .set_serial_number(&openssl::bn::BigNum::from_u32(serial).unwrap().to_asn1_integer().unwrap())
        .unwrap();
    revoked.set_revocation_date(&day(0)).unwrap();
    let mut list = X509CrlBuilder::new().unwrap();
    list.set_issuer_name(X509::from_pem(authority.certificate().as_bytes()).unwrap().subject_name()).unwrap();
    list.set_last_update(&day(0)).unwrap();
    list.set_next_update(&day(1)).unwrap();
    list.add_revoked(revoked.build()).unwrap();
    // Both are required: an authority key identifier, here empty, and the list's number.
    for (id, der) in [("2.5.29.35", &[0x30, 0][..]), ("2.5.29.20", &[2, 1, 1])] {
        let (id, der) = (Asn1Object::from_str(id).unwrap(), Asn1OctetString::new_from_bytes(der).unwrap());
        list.append_extension(X509Extension::new_from_der(&id, false, &der).unwrap()).unwrap();
    }
    list.sign(&PKey::private_key_from_pem(authority.key().as_bytes()).unwrap(), MessageDigest::sha256())
        .unwrap();
    list.build().unwrap().to_pem().unwrap()
}

#[test]
fn a_broker_whose_certificate_is_revoked_is_refused() {
    let Some(broker) = broker() else { return };
    let folder = tempfile::tempdir().unwrap();
    let revoking = |serial| {
        let mut settings = broker.trusting("SSL");
        settings.push((
            "ssl.crl.location",
            in_folder(&folder, "list.pem", &revocation_list(&broker.authority, serial)),
        ));
        settings
    };
    passes(broker, &broker.tls, "not-revoked", &revoking(7));
    fails(&broker.tls, &revoking(2), &["certificate revoked"]);
}

#[test]
fn a_session_is_renewed_before_the_broker_ends_it() {
    let Some(broker) = broker() else { return };
    let (topic, env) = (broker.topic("renewed", 1), StreamEnv::new());
    env.set_parallelism(1);
    let sink = KafkaSink::builder()
        .bootstrap_servers(&broker.guarded)
        .properties([("security.protocol", "SASL_PLAINTEXT"), ("sasl.mechanism", "PLAIN")])
        .properties([("sasl.username", USER), ("sasl.password", PASSWORD)])
        // A closed connection fails the job.
        .properties([("acks", "1"), ("retries", "0")])
        .record_serializer(RecordSerializer::new(topic.as_str(), JsonMessages::<u64>::new()));
    // The listener's sessions last three seconds.
    let numbers = Generator::new(|n| n).count(20).rate_per_second(4.0);
    env.add_source(numbers, "Numbers").sink_to(sink.build(), "Kafka");
    env.execute_with("write", EmbeddedOptions::default()).unwrap();
    assert_eq!(broker.ends(&topic), [20]);
}

#[test]
fn who_speaks_plainly_to_an_encrypted_port_is_told_so_and_the_other_way_round() {
    let Some(broker) = broker() else { return };
    fails(&broker.tls, &[], &[&broker.tls, "`security.protocol`", "check `bootstrap.servers`"]);
    fails(&broker.address, &broker.trusting("SSL"), &["`security.protocol`"]);
}
