//! Snapshot files and plain files on emulators of Google Cloud Storage and Azure.

use std::io::{self, Write};

use flott_schema::{ErrorCode, ErrorKind};
use flott_storage::remote::{Remote, Target};
use flott_storage::{Entry, Storage};

use crate::servers::clouds::{Emulator, WRONG_AZURE_KEY, azure, google};

/// A name that needs escaping.
const ODD: &str = "größe=1 %41&+";

fn remote(uri: &str) -> Remote {
    match Target::parse(uri).unwrap() {
        Target::Remote(remote) => remote,
        Target::Local(_) => panic!("{uri} is local"),
    }
}

fn snapshot_files_are_written_read_and_deleted(server: &Emulator) {
    let uri = server.folder();
    let storage = Storage::open(&uri).unwrap();
    assert_eq!(storage.uri(), uri);
    storage.put_atomic("keyed/file", b"first").unwrap();
    let file = storage.put_atomic("keyed/file", b"123456789").unwrap();
    assert_eq!(storage.read(&file).unwrap(), b"123456789");
    assert_eq!(storage.get("keyed/file").unwrap(), b"123456789");
    assert_eq!(storage.read_at(&file, 3, 4).unwrap(), b"4567");
    assert_eq!(storage.read_at(&file, 7, 4).unwrap_err().kind(), ErrorKind::BadInput);
    let empty = storage.put_atomic("empty", b"").unwrap();
    assert!(storage.read(&empty).unwrap().is_empty() && storage.get("empty").unwrap().is_empty());
    let entry = |name: &str, is_folder| Entry { name: name.into(), size: 0, is_folder };
    assert_eq!(storage.list().unwrap(), [entry("empty", false), entry("keyed", true)]);

    let copy = storage.copy_on_server("copy", &storage, &file).unwrap().unwrap();
    assert_eq!(storage.read(&copy).unwrap(), b"123456789");

    // Two parts, of which the last is short.
    let bytes: Vec<u8> = (0..9 << 20).map(|at: u32| (at.wrapping_mul(2_654_435_761) >> 13) as u8).collect();
    storage.put_atomic("large", &bytes).unwrap();
    assert!(storage.get("large").unwrap() == bytes);

    assert_eq!((storage.delete("large").unwrap(), storage.delete("large").unwrap()), (true, false));
    assert!(storage.delete_all(&["absent", "keyed/file"]).is_none());
    let error = storage.read(&file).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::BadInput);
    assert!(error.to_string().contains(&format!("{uri}/keyed/file: there is no such object")), "{error}");

    let sibling = Storage::open(&format!("{uri}-not")).unwrap();
    sibling.put_atomic("file", b"1").unwrap();
    assert_eq!((storage.delete_tree().unwrap(), storage.delete_tree().unwrap()), (true, false));
    assert!(storage.list().unwrap().is_empty() && sibling.exists("file").unwrap());
}

fn plain_files_are_created_once_and_renamed(server: &Emulator) {
    let uri = format!("{}/{ODD}", server.folder());
    let [folder, hidden, part, once] =
        ["", "/.part", "/part", "/once"].map(|name| remote(&format!("{uri}{name}")));
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(b"123").unwrap();
    hidden.upload(&file).unwrap();
    hidden.rename(&part).unwrap();
    assert_eq!(part.read_at(1, 2).unwrap(), b"23");
    assert_eq!(hidden.status().unwrap_err().kind(), io::ErrorKind::NotFound);
    assert_eq!(hidden.rename(&part).unwrap_err().kind(), io::ErrorKind::NotFound);
    assert!(once.create_if_absent(b"1").unwrap() && !once.create_if_absent(b"22").unwrap());
    assert!(folder.status().unwrap().is_folder);
    let listed = folder.list().unwrap().into_iter().map(|(name, status)| format!("{name} {}", status.length));
    assert_eq!(listed.collect::<Vec<_>>(), ["once 1", "part 3"]);
    folder.remove_tree().unwrap();
    assert!(folder.list().unwrap().is_empty());
}

#[test]
fn in_google_cloud_storage() {
    let Some(server) = google() else { return };
    snapshot_files_are_written_read_and_deleted(server);
    plain_files_are_created_once_and_renamed(server);
}

#[test]
fn in_azure() {
    let Some(server) = azure() else { return };
    snapshot_files_are_written_read_and_deleted(server);
    plain_files_are_created_once_and_renamed(server);
}

#[test]
fn a_folder_that_hadoop_has_marked_in_azure_is_no_file() {
    let Some(server) = azure() else { return };
    let uri = server.folder().replace("abfss:", "wasbs:").replace(".dfs.", ".blob.");
    let storage = Storage::open(&uri).unwrap();
    storage.put_atomic("day=1", b"").unwrap();
    storage.put_atomic("day=1/part", b"1").unwrap();
    assert_eq!(storage.list().unwrap(), [Entry { name: "day=1".into(), size: 0, is_folder: true }]);
    assert!(remote(&format!("{uri}/day=1")).status().unwrap().is_folder);
    assert!(storage.delete_tree().unwrap() && storage.list().unwrap().is_empty());
}

#[test]
fn a_wrong_key_or_container_in_azure_is_named_and_is_no_outage() {
    let Some(_) = azure() else { return };
    let errors = |uri: &str| {
        let storage = Storage::open(uri).unwrap();
        [
            storage.put_atomic("file", b"1").unwrap_err(),
            storage.get("file").unwrap_err(),
            storage.list().unwrap_err(),
        ]
    };
    for error in errors("abfss://container@other.dfs.core.windows.net/a") {
        let text = error.to_string();
        assert_eq!(error.code(), ErrorCode::Configuration, "{text}");
        assert!(text.contains("fs.azure.account.key") && !text.contains(WRONG_AZURE_KEY), "{text}");
    }
    for error in errors("abfss://missing@flott.dfs.core.windows.net/a") {
        assert_eq!(error.code(), ErrorCode::NotFound, "{error}");
        assert!(error.to_string().contains("there is no such container"), "{error}");
    }
}
