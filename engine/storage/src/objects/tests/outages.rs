//! A store that is away for a while.

use std::io::Write;
use std::time::{Duration, Instant};

use flott_schema::ErrorCode;

use super::server::{Fault, Server};
use super::{count, start};
use crate::Storage;
use crate::patience::PATIENCE;
use crate::remote::{Remote, Target};

const BUSY: Option<&str> = Some("503 Service Unavailable");
const FOR_GOOD: Duration = Duration::from_secs(3_600);

fn remote(name: &str) -> Remote {
    match Target::parse(&format!("s3://bucket/{name}")).unwrap() {
        Target::Remote(remote) => remote,
        Target::Local(_) => panic!("{name} is local"),
    }
}

fn go_away(server: &Server, time: Duration, status: Option<&'static str>) {
    let mut state = server.state.lock().unwrap();
    state.away = Some((Instant::now() + time, status));
    state.seen.clear();
}

#[test]
fn snapshots_fail_soon_with_the_code() {
    let (server, _turn) = start();
    let storage = Storage::open("s3://bucket/a").unwrap();
    storage.put_atomic("file", b"1").unwrap();
    assert_eq!(storage.get("none").unwrap_err().code(), ErrorCode::NotFound);
    go_away(&server, FOR_GOOD, Some("403 Forbidden"));
    assert_eq!(storage.put_atomic("file", b"1").unwrap_err().code(), ErrorCode::Configuration);
    go_away(&server, FOR_GOOD, None);
    assert_eq!(storage.delete_all(&["file"]).unwrap().1.code(), ErrorCode::StorageUnavailable);
    go_away(&server, FOR_GOOD, BUSY);
    assert_eq!(storage.put_atomic("file", b"1").unwrap_err().code(), ErrorCode::StorageUnavailable);
    assert!(count(&server, "PUT") < 10);
}

#[test]
fn files_wait_only_for_a_bucket_that_has_answered_and_not_forever() {
    let (server, _turn) = start();
    go_away(&server, FOR_GOOD, BUSY);
    remote("a").list().unwrap_err();
    assert!(count(&server, "GET") < 10);

    go_away(&server, Duration::ZERO, BUSY);
    remote("a").list().unwrap();
    go_away(&server, FOR_GOOD, BUSY);
    let begun = Instant::now();
    let error = remote("a").list().unwrap_err().to_string();
    assert!(error.contains("503") && begun.elapsed() >= PATIENCE, "{error}");
}

#[test]
fn every_call_on_files_outlasts_an_outage() {
    let (server, _turn) = start();
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(b"123").unwrap();
    for name in ["status", "read", "remove", "tree/a"] {
        remote(name).upload(&file).unwrap();
    }
    go_away(&server, PATIENCE / 2, None);
    std::thread::scope(|scope| {
        scope.spawn(|| assert_eq!(remote("status").status().unwrap().length, 3));
        scope.spawn(|| assert_eq!(remote("read").read_at(1, 2).unwrap(), b"23"));
        scope.spawn(|| assert!(remote("none").list().unwrap().is_empty()));
        scope.spawn(|| assert!(remote("new").create_if_absent(b"1").unwrap()));
        scope.spawn(|| remote("upload").upload(&file).unwrap());
        scope.spawn(|| remote("remove").remove().unwrap());
        scope.spawn(|| remote("tree").remove_tree().unwrap());
    });
    assert!(server.state.lock().unwrap().objects.keys().eq(["new", "read", "status", "upload"]));

    // The store's client does not repeat this request after a timeout.
    server.state.lock().unwrap().faults = vec![Fault::Hangs("PUT /bucket/hung")];
    assert!(remote("hung").create_if_absent(b"1").unwrap());
}
