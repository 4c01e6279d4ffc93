//! A broker and its registry judge one certificate alike. Both are real, behind proxies that present the certificate.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use flott::connectors::json::JsonMessages;
use flott::prelude::*;
use flott_kafka::source::{KafkaSource, OffsetsInitializer};
use flott_net::socket::{Socket, is_timeout};
use flott_net::{Tls, TlsMode, http};
use flott_registry::Registry;
use flott_schema::ErrorCode;
use openssl::asn1::Asn1Time;
use openssl::ssl::{SslAcceptor, SslMethod, SslVerifyMode};
use openssl::x509::X509Builder;
use openssl::x509::extension::{BasicConstraints, SubjectAlternativeName};

use crate::servers::certificates::Identity;
use crate::servers::kafka::{Kafka, broker};
use crate::servers::registry::{Server, registry};

const TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(2);
const IP: &str = "127.0.0.1";

/// Ends TLS before a server, until it is dropped.
struct Proxy(Arc<TcpListener>);

impl Proxy {
    fn start(acceptor: &SslAcceptor, server: &str, is_tls: bool) -> Self {
        let listener = Arc::new(TcpListener::bind((IP, 0)).unwrap());
        listener.set_nonblocking(true).unwrap();
        let port = server.rsplit(':').next().unwrap().parse().unwrap();
        let (alive, acceptor) = (Arc::downgrade(&listener), acceptor.clone());
        std::thread::spawn(move || {
            while let Some(listener) = alive.upgrade() {
                if let Ok((client, _)) = listener.accept() {
                    let acceptor = acceptor.clone();
                    std::thread::spawn(move || relay(&acceptor, &client, port, is_tls));
                }
                std::thread::sleep(POLL);
            }
        });
        Proxy(listener)
    }

    fn port(&self) -> u16 {
        self.0.local_addr().unwrap().port()
    }
}

fn relay(acceptor: &SslAcceptor, mut tcp: &TcpStream, port: u16, is_tls: bool) -> Option<()> {
    tcp.set_read_timeout(Some(TIMEOUT)).ok()?;
    let Ok(mut client) = acceptor.accept(tcp) else {
        // Closing with unread bytes would discard the alert.
        return tcp.read_to_end(&mut Vec::new()).ok().map(drop);
    };
    let mut server = Socket::connect(IP, port, TIMEOUT).ok()?;
    if is_tls {
        server = server.encrypt(IP, &Tls::default()).ok()?;
    }
    tcp.set_read_timeout(Some(POLL)).and(server.tcp().set_read_timeout(Some(POLL))).ok()?;
    let pass = |from: &mut dyn Read, to: &mut dyn Write| std::io::copy(from, to).err().filter(is_timeout);
    loop {
        pass(&mut client, &mut server)?;
        pass(&mut server, &mut client)?;
    }
}

/// Whether a client got through. A failure must be that of TLS.
#[track_caller]
fn passed<T>(result: flott::Result<T>) -> bool {
    result.inspect_err(|error| assert_eq!(error.code(), ErrorCode::TlsFailed, "{error}")).is_ok()
}

struct Servers {
    broker: &'static Kafka,
    registry: Server,
    topic: &'static str,
}

impl Servers {
    fn get(topic: &'static str) -> Option<Self> {
        let servers = Servers { broker: broker()?, registry: registry()?, topic };
        servers.broker.create(topic, 1);
        Some(servers)
    }

    /// Who gets through: Kafka's client, the registry's, and that of a program without OpenSSL.
    fn verdicts(
        &self,
        acceptor: &SslAcceptor,
        host: &str,
        trusted: &Identity,
        own: Option<&Path>,
    ) -> [bool; 3] {
        // The client goes on to the broker's own listener.
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, trusted.certificate() + &self.broker.authority.certificate()).unwrap();
        let (kafka, web) = (
            Proxy::start(acceptor, &self.broker.tls, true),
            Proxy::start(acceptor, &self.registry.url, false),
        );
        let url = format!("https://{host}:{}/apis/ccompat/v6", web.port());
        let mut registry = Registry::new(&url).ca_certificates(file.path()).timeout(TIMEOUT);
        let mut settings =
            vec![("security.protocol", "SSL".into()), ("ssl.ca.location", file.path().display().to_string())];
        if let Some(path) = own {
            settings.push(("ssl.keystore.location", path.display().to_string()));
            settings.push(match path.ends_with("own.p12") {
                true => ("ssl.keystore.password", "secret".into()),
                false => ("ssl.keystore.type", "PEM".into()),
            });
            registry = registry.client_certificate(path, "secret");
        }
        let source = KafkaSource::builder()
            .bootstrap_servers(format!("{host}:{}", kafka.port()))
            .properties(settings)
            .topics([self.topic])
            .bounded(OffsetsInitializer::latest())
            .value_only(JsonMessages::<u64>::new());
        let env = StreamEnv::new();
        env.set_parallelism(1);
        let read = env.add_source(source.build(), "Kafka").execute_and_collect("read");
        let (authorities, certificate) = (Some(file.path().into()), own.map(Into::into));
        let tls = Tls { mode: TlsMode::VerifyFull, authorities, certificate, ..Tls::default() };
        let by_rustls = http::rustls_agent(&tls).is_ok_and(|agent| {
            let request = agent.get(format!("{url}/subjects")).config().timeout_global(Some(TIMEOUT)).build();
            request.call().inspect_err(|error| assert!(http::is_tls_failure(error), "{error}")).is_ok()
        });
        [passed(read), passed(registry.schema(1 << 30).wait()), by_rustls]
    }
}

fn acceptor(own: &Identity, clients: Option<&Identity>) -> SslAcceptor {
    let mut builder = SslAcceptor::mozilla_intermediate_v5(SslMethod::tls_server()).unwrap();
    builder.set_security_level(0);
    builder.set_certificate(&own.certificate).and(builder.set_private_key(&own.key)).unwrap();
    if let Some(authority) = clients {
        builder.cert_store_mut().add_cert(authority.certificate.clone()).unwrap();
        builder.set_verify(SslVerifyMode::PEER | SslVerifyMode::FAIL_IF_NO_PEER_CERT);
    }
    builder.build()
}

fn may_sign(builder: &mut X509Builder) {
    builder.append_extension(BasicConstraints::new().critical().ca().build().unwrap()).unwrap();
}

fn expire(builder: &mut X509Builder) {
    let names = SubjectAlternativeName::new().ip(IP).build(&builder.x509v3_context(None, None));
    builder.append_extension(names.unwrap()).unwrap();
    builder.set_not_before(&Asn1Time::from_unix(1_500_000_000).unwrap()).unwrap();
    builder.set_not_after(&Asn1Time::from_unix(1_600_000_000).unwrap()).unwrap();
}

#[test]
fn a_broker_and_its_registry_judge_a_certificate_alike() {
    let Some(servers) = Servers::get("judged-servers") else { return };
    let (ca, self_signed) = (Identity::authority("Private"), Identity::authority("localhost"));
    let intermediate = Identity::custom("Intermediate", Some(&ca), may_sign);
    let flawed = Identity::custom("Flawed", None, |_| {});
    let named = |name| Identity::custom(name, Some(&ca), |_| {});
    let (all, none, by_openssl) = ([true; 3], [false; 3], [true, true, false]);
    for (case, own, host, trusted, expected) in [
        ("private CA", &ca.sign("server", IP), IP, &ca, all),
        ("trusted intermediate", &intermediate.sign("server", IP), IP, &intermediate, all),
        ("self-signed with CA:TRUE", &self_signed, "localhost", &self_signed, by_openssl),
        ("CN only", &named("localhost"), "localhost", &ca, by_openssl),
        ("wrong CN", &named("other"), "localhost", &ca, none),
        ("wrong host", &ca.sign("server", "127.0.0.2"), IP, &ca, none),
        ("expired", &Identity::custom("server", Some(&ca), expire), IP, &ca, none),
        ("unknown self-signed", &self_signed, "localhost", &ca, none),
        ("another CA of that name", &Identity::authority("Private").sign("server", IP), IP, &ca, none),
        ("beside the intermediate", &ca.sign("server", IP), IP, &intermediate, none),
        // Registries have always accepted such an authority, and brokers never.
        ("CA without CA:TRUE", &flawed.sign("server", IP), IP, &flawed, [false, true, true]),
        ("the same, wrong host", &flawed.sign("server", "127.0.0.2"), IP, &flawed, none),
        ("the same, expired", &Identity::custom("server", Some(&flawed), expire), IP, &flawed, none),
    ] {
        assert_eq!(servers.verdicts(&acceptor(own, None), host, trusted, None), expected, "{case}");
    }
}

#[test]
fn a_broker_and_its_registry_take_the_same_client_certificate() {
    let Some(servers) = Servers::get("judged-clients") else { return };
    let (ca, folder) = (Identity::authority("Private"), tempfile::tempdir().unwrap());
    let (acceptor, own) = (acceptor(&ca.sign("server", IP), Some(&ca)), ca.sign("client", IP));
    assert_eq!(servers.verdicts(&acceptor, IP, &ca, None), [false; 3]);
    for (name, content, expected) in [
        ("own.pem", own.whole().into_bytes(), [true; 3]),
        ("own.p12", own.store("secret"), [true, true, false]),
        ("other.pem", Identity::authority("Others").sign("client", IP).whole().into_bytes(), [false; 3]),
    ] {
        let path = folder.path().join(name);
        std::fs::write(&path, content).unwrap();
        assert_eq!(servers.verdicts(&acceptor, IP, &ca, Some(&path)), expected, "{name}");
    }
}

#[test]
fn only_the_client_may_have_a_certificate_signed_with_sha1() {
    let Some(server) = registry() else { return };
    let (ca, folder) = (Identity::authority("Old"), tempfile::tempdir().unwrap());
    let (trusted, own) = (folder.path().join("ca.pem"), folder.path().join("own.pem"));
    std::fs::write(&trusted, ca.certificate()).unwrap();
    std::fs::write(&own, ca.sign_with_sha1("client").whole()).unwrap();
    for (presented, expected) in
        [(Identity::custom("localhost", Some(&ca), |_| {}), true), (ca.sign_with_sha1("localhost"), false)]
    {
        let proxy = Proxy::start(&acceptor(&presented, Some(&ca)), &server.url, false);
        let client = Registry::new(format!("https://localhost:{}/apis/ccompat/v6", proxy.port()));
        let client = client.ca_certificates(&trusted).client_certificate(&own, "").timeout(TIMEOUT);
        assert_eq!(passed(client.schema(1 << 30).wait()), expected);
    }
}

#[test]
fn the_key_of_another_certificate_is_refused_before_a_request() {
    let (ca, file) = (Identity::authority("Private"), tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&file, ca.sign("client", IP).certificate() + &ca.key()).unwrap();
    let tls = Tls { certificate: Some(file.path().into()), ..Tls::default() };
    for agent in [http::agent(&tls), http::rustls_agent(&tls)] {
        let error = agent.unwrap_err();
        assert!(error.message().contains("unencrypted key"), "{error}");
    }
}

#[test]
fn a_silent_registry_is_given_up_in_time() {
    let silent = TcpListener::bind((IP, 0)).unwrap();
    for scheme in ["http", "https"] {
        let (registry, began) =
            (Registry::new(format!("{scheme}://{}", silent.local_addr().unwrap())), Instant::now());
        let error = registry.timeout(Duration::from_millis(200)).schema(1).wait().unwrap_err();
        assert_eq!(error.code(), ErrorCode::ConnectionFailed, "{error}");
        assert!(began.elapsed() < Duration::from_secs(5), "{error}");
    }
}
