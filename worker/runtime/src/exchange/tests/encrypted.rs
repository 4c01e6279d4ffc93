//! The exchange over encrypted connections.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use flott_dataflow::program::RuntimeMode;
use flott_security::issue::Authority;
use flott_security::{Files, Tls};

use super::harness::Cluster;
use super::programs::{Sunk, program};

fn tls() -> Tls {
    let folder = tempfile::tempdir().unwrap();
    let (authority, kept) = Authority::new().unwrap();
    let issued = authority.issue(&["a".into()], 9).unwrap();
    let write = |name: &str, text: String| {
        let path = folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        vec![path.display().to_string()]
    };
    let keystore = write("own.pem", issued.certificate + &issued.key);
    let truststore = write("authority.pem", kept.certificate);
    Tls::internal(Files { section: "security.ssl.internal".into(), keystore, truststore }).unwrap()
}

#[test]
fn small_and_large_records_cross_and_who_is_not_encrypted_gets_nothing() {
    let sunk = Sunk::new();
    let built = program(RuntimeMode::Streaming, &sunk, |numbers| {
        let large = |n: &u64| if n.is_multiple_of(500) { 300_000 } else { 3 };
        numbers.map(move |n| vec![n as u8; large(&n)]).rebalance().map(|bytes| bytes.len())
    });
    let tls = tls();
    let mut cluster = Cluster::start(2, built, |options| options.tls = Some(tls.clone()));
    let mut stranger = TcpStream::connect(cluster.executors[0].address).unwrap();
    stranger.write_all(b"\x08\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00").unwrap();
    cluster.run(0);
    let lengths = sunk.sorted();
    assert_eq!(lengths.len(), 20_000);
    assert_eq!(lengths.iter().filter(|length| **length == 300_000).count(), 40);
    let mut answer = Vec::new();
    stranger.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
    // The connection may be reset or left open instead of closed.
    let _ = stranger.read_to_end(&mut answer);
    assert!(answer.is_empty(), "{answer:?}");
}
