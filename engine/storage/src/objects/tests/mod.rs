//! Tests with a server that drops responses, and with objects created by other programs.

mod outages;
mod server;

use std::sync::{Mutex, MutexGuard, PoisonError};

use super::bucket::DELETED_AT_ONCE;
use super::settings::configure_for_tests;
use super::{Bucket, Provider};
use server::{Fault, Server};

/// Serialises the tests: S3 settings are process-wide.
static TURN: Mutex<()> = Mutex::new(());

fn start() -> (Server, MutexGuard<'static, ()>) {
    let turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    let server = Server::start();
    let keys = [("s3.endpoint", server.endpoint.as_str()), ("s3.access-key", "a"), ("s3.secret-key", "b")];
    // One twentieth of the normal timeouts.
    configure_for_tests(&keys, 20);
    (server, turn)
}

fn bucket(path: &str) -> Bucket {
    Bucket::parse(Provider::S3, &format!("bucket/{path}")).unwrap()
}

fn count(server: &Server, text: &str) -> usize {
    server.state.lock().unwrap().seen.iter().filter(|(first, _)| first.contains(text)).count()
}

#[test]
fn a_request_that_hangs_is_sent_again() {
    let (server, _turn) = start();
    server.state.lock().unwrap().faults = vec![
        Fault::Hangs("PUT /bucket/a/b"),
        Fault::Hangs("GET /bucket/a/b"),
        Fault::Hangs("POST /bucket?delete"),
    ];
    let object = bucket("a/b");
    object.put(b"123").unwrap();
    let mut bytes = Vec::new();
    object
        .get(Some(3), &mut |piece| {
            bytes.extend_from_slice(piece);
            Ok(())
        })
        .unwrap();
    assert_eq!(bytes, b"123");
    assert!(object.delete().unwrap() && !object.exists().unwrap());
    assert_eq!((count(&server, "PUT"), count(&server, "?delete")), (2, 2));
}

#[test]
fn an_upload_that_was_completed_without_an_answer_is_complete() {
    let (server, _turn) = start();
    let bytes: Vec<u8> = (0..9 << 20).map(|at: u32| (at.wrapping_mul(2_654_435_761) >> 13) as u8).collect();
    server.state.lock().unwrap().faults = vec![Fault::AnswerIsLost("POST /bucket/large?uploadId")];
    bucket("large").put(&bytes).unwrap();
    assert!(server.state.lock().unwrap().objects["large"] == bytes);
    assert_eq!(count(&server, "POST /bucket/large?uploadId"), 2);

    // The key holds a different object: the upload is gone, but did not complete.
    let other = vec![0; bytes.len()];
    {
        let mut state = server.state.lock().unwrap();
        state.faults = vec![Fault::AnswerIsLost("POST /bucket/large?uploadId")];
        state.overwritten_by = Some(other);
    }
    let error = bucket("large").put(&bytes).unwrap_err().to_string();
    assert!(error.contains("s3://bucket/large") && error.contains("NoSuchUpload"), "{error}");
}

#[test]
fn folders_with_markers_are_listed_and_deleted() {
    let (server, _turn) = start();
    let keys = ["job/", "job/chk-1/", "job/chk-1/_metadata", "job/chk-1/empty", "job/shared/", "other/"];
    for key in keys {
        let bytes = if key.ends_with("_metadata") { b"1".to_vec() } else { Vec::new() };
        server.state.lock().unwrap().objects.insert(key.into(), bytes);
    }
    let names: Vec<String> =
        bucket("job/chk-1").list().unwrap().into_iter().map(|entry| entry.name).collect();
    assert_eq!(names, ["_metadata", "empty"]);
    assert!(bucket("job/shared").list().unwrap().is_empty());
    assert!(bucket("job").delete_tree().unwrap());
    assert!(!bucket("job").delete_tree().unwrap());
    assert_eq!(server.state.lock().unwrap().objects.keys().collect::<Vec<_>>(), ["other/"]);
    // A sibling object with the directory's name.
    server.state.lock().unwrap().objects.insert("other".into(), b"1".to_vec());
    assert!(bucket("other").delete_tree().unwrap());
    assert_eq!(server.state.lock().unwrap().objects.keys().collect::<Vec<_>>(), ["other"]);
}

#[test]
fn a_large_folder_that_a_server_does_not_delete_is_an_error() {
    let (server, _turn) = start();
    let objects = (0..DELETED_AT_ONCE).map(|at| (format!("job/{at}"), b"1".to_vec()));
    server.state.lock().unwrap().objects.extend(objects);
    server.state.lock().unwrap().keeps_all = true;
    let error = bucket("job").delete_tree().unwrap_err().to_string();
    assert!(error.contains("s3://bucket/job") && error.contains("still there"), "{error}");
    server.state.lock().unwrap().keeps_all = false;
    assert!(bucket("job").delete_tree().unwrap() && server.state.lock().unwrap().objects.is_empty());
}

#[test]
fn a_small_object_is_read_in_one_request_and_its_folder_deleted_in_two() {
    let (server, _turn) = start();
    let storage = crate::Storage::open("s3://bucket/chk-1").unwrap();
    storage.put_atomic("file", b"123").unwrap();
    assert_eq!(storage.get("file").unwrap(), b"123");
    assert!(storage.delete_tree().unwrap());
    assert_eq!(["PUT", "HEAD", "GET", "POST"].map(|method| count(&server, method)), [1, 0, 2, 1]);
    storage.put_atomic("empty", b"").unwrap();
    assert_eq!(storage.get("empty").unwrap(), b"");
}
