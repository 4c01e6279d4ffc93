//! Outages of HDFS, with a NameNode that follows a script.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::time::Instant;

use flott_schema::ErrorCode;

use super::*;
use crate::Storage;
use crate::patience::PATIENCE;

type Answer = (u16, &'static str);

const DONE: Answer = (200, r#"{"boolean":true}"#);
const SAFE_MODE: Answer =
    (403, r#"{"RemoteException":{"exception":"SafeModeException","message":"Name node is in safe mode."}}"#);
const DENIED: Answer = (403, r#"{"RemoteException":{"exception":"AccessControlException","message":"no"}}"#);

/// The URI of a NameNode that gives these answers, and then repeats the last.
fn name_node(answers: &'static [Answer]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let uri = format!("webhdfs://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for (at, mut stream) in listener.incoming().flatten().enumerate() {
            BufReader::new(&stream).lines().map_while(io::Result::ok).find(String::is_empty);
            let (status, body) = answers[at.min(answers.len() - 1)];
            let head = format!("HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {}", body.len());
            write!(stream, "{head}\r\n\r\n{body}").unwrap();
        }
    });
    uri
}

fn remote(uri: &str) -> Remote {
    match Target::parse(uri).unwrap() {
        Target::Remote(remote) => remote,
        Target::Local(_) => panic!("{uri} is local"),
    }
}

#[test]
fn files_wait_for_hdfs_and_snapshots_do_not() {
    let uri = name_node(&[DONE, SAFE_MODE, SAFE_MODE, (502, ""), DONE, (429, ""), DONE, DENIED, DONE]);
    let storage = Storage::open(&format!("{uri}/a")).unwrap();
    storage.create().unwrap();
    assert_eq!(storage.create().unwrap_err().code(), ErrorCode::StorageUnavailable);
    let folder = remote(&format!("{uri}/a"));
    folder.create_folder().unwrap();
    folder.rename(&remote(&format!("{uri}/b"))).unwrap();
    assert_eq!(folder.remove().unwrap_err().kind(), io::ErrorKind::PermissionDenied);
}

#[test]
fn the_wait_for_hdfs_ends() {
    let (folder, begun) = (remote(&name_node(&[SAFE_MODE])), Instant::now());
    let error = folder.create_folder().unwrap_err().to_string();
    assert!(error.contains("safe mode") && begun.elapsed() >= PATIENCE, "{error}");
}

#[test]
fn a_name_node_that_has_never_answered_is_not_waited_for() {
    let Ok(Location::Hdfs(place)) = location::parse("webhdfs://127.0.0.1:1/a") else { panic!() };
    let mut attempts = 0;
    let away = place.with_patience(|_, _| {
        attempts += 1;
        Err::<(), _>(io::ErrorKind::ConnectionRefused.into())
    });
    assert_eq!((away.unwrap_err().code(), attempts), (ErrorCode::StorageUnavailable, 1));
}
