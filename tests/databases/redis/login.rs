//! Passwords, ACL users and TLS.

use crate::servers::certificates::Identity;
use crate::servers::database::PASSWORD;
use crate::servers::redis;
use crate::servers::sql::run_sql;

/// Writes a key, and checks that this succeeds or that the error has the expected text.
#[track_caller]
fn write(options: &str, key: &str, expected: Result<(), &str>) {
    let ended = run_sql(&format!(
        "CREATE TABLE t (k STRING, v INT) WITH ({options}); INSERT INTO t VALUES ('{key}', 1)"
    ));
    match expected {
        Ok(()) => drop(ended.succeeded()),
        Err(text) => assert!(ended.code != Some(0) && ended.stderr.contains(text), "{options}: {ended:?}"),
    }
}

#[test]
fn a_password_or_a_user_logs_in() {
    let Some(mut redis) = redis::start("") else { return };
    let (plain, secret) = (redis.options(), format!("{}, 'password' = '{PASSWORD}'", redis.options()));
    write(&secret, "a", Err("has no password"));
    redis.run(&format!(
        "ACL SETUSER writer on >{PASSWORD} ~own:* +set +select\nCONFIG SET requirepass {PASSWORD}"
    ));
    redis.password = Some(PASSWORD);
    write(&plain, "a", Err("set 'password'"));
    write(&format!("{secret}, 'username' = 'nobody'"), "a", Err("check 'username' and 'password'"));
    write(&format!("{secret}, 'username' = 'writer'"), "a", Err("ACL SETUSER"));
    write(&format!("{secret}, 'database' = '99'"), "a", Err("correct 'database'"));
    write(&format!("{secret}, 'redis-mode' = 'cluster'"), "a", Err("'redis-mode' = 'single'"));
    write(&secret, "b", Ok(()));
    let url = format!("redis://writer:{}@{}/3", PASSWORD.replace(';', "%3B"), redis.address);
    write(&format!("'connector' = 'redis', 'url' = '{url}'"), "own:c", Ok(()));
    assert_eq!(redis.show("KEYS *\nSELECT 3\nKEYS *"), r#"["b"] "OK" ["own:c"]"#);
}

#[test]
fn tls_checks_both_sides() {
    let (folder, authority, port) =
        (tempfile::tempdir().unwrap(), Identity::authority("Signers"), flott_ports::port());
    let file = |name: &str, text: String| {
        std::fs::write(folder.path().join(name), text).unwrap();
        folder.path().join(name).display().to_string()
    };
    let (ca, own) =
        (file("ca", authority.certificate()), file("server", authority.sign("redis", "127.0.0.1").whole()));
    let options =
        format!("--tls-port {port} --tls-cert-file {own} --tls-key-file {own} --tls-ca-cert-file {ca}");
    let Some(redis) = redis::start(&options) else { return };
    let client = authority.sign("client", "127.0.0.1");
    let (certificate, key) = (file("client", client.certificate()), file("key", client.key()));
    let other = file("other", Identity::authority("Others").certificate());
    let server = format!("'connector' = 'redis', 'host' = '127.0.0.1', 'port' = '{port}'");
    let known = format!("{server}, 'ssl.certificate-file' = '{certificate}', 'ssl.key-file' = '{key}'");
    write(&format!("{known}, 'ssl.ca-file' = '{other}'"), "a", Err("is not trusted"));
    write(
        &format!("{known}, 'ssl.ca-file' = '{ca}'").replace("127.0.0.1", "localhost"),
        "a",
        Err("is not trusted"),
    );
    write(&format!("{server}, 'ssl.ca-file' = '{ca}'"), "a", Err("set 'ssl.certificate-file'"));
    write(&format!("{server}, 'ssl.certificate-file' = '{certificate}'"), "a", Err("unencrypted key"));
    write(&format!("{known}, 'ssl.ca-file' = '{ca}'"), "b", Ok(()));
    write(&format!("{known}, 'ssl.verify' = 'false'"), "c", Ok(()));
    assert_eq!(redis.show("MGET a b c"), r#"[null,"1","1"]"#);
    // Only OpenSSL accepts the first certificate, and only rustls the authority of the second.
    let (self_signed, flawed) = (Identity::authority("localhost"), Identity::custom("Flawed", None, |_| {}));
    for (own, trusted, host) in [
        (&self_signed, &self_signed, "localhost"),
        (&flawed.sign("redis", "127.0.0.1"), &flawed, "127.0.0.1"),
    ] {
        let (own, ca) = (file(host, own.whole()), file("trusted", trusted.certificate()));
        redis.run(&format!("CONFIG SET tls-cert-file {own} tls-key-file {own}"));
        write(&format!("{known}, 'ssl.ca-file' = '{ca}'").replace("127.0.0.1", host), "d", Ok(()));
    }
}
