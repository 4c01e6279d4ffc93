//! Snapshot files on a real S3 server.

use std::fs;
use std::sync::atomic::AtomicBool;

use flott_schema::ErrorKind;
use flott_schema::snapshot::SnapshotFile;
use flott_storage::{Entry, Storage, configure};

use crate::servers::s3::{S3Server, Turn, configured};

fn set(server: &S3Server, changes: &[(&str, &str)]) {
    let mut pairs = server.keys().map(|(key, value)| (key.to_string(), value)).to_vec();
    pairs.extend(changes.iter().map(|(key, value)| (key.to_string(), value.to_string())));
    for (key, value) in changes {
        pairs.retain(|(known, of)| known != key || of == value);
    }
    configure(&pairs).unwrap();
}

fn folder(name: &str) -> Storage {
    Storage::open(&format!("s3://bucket/{name}")).unwrap()
}

fn bytes(count: usize) -> Vec<u8> {
    (0..count as u32).map(|at| (at.wrapping_mul(2_654_435_761) >> 13) as u8).collect()
}

#[test]
fn what_is_put_is_read_back() {
    let Some(_turn) = configured() else { return };
    let storage = folder("put/chk-1");
    storage.create().unwrap();
    let file = storage.put_atomic("keyed-1/000012.sst", b"123456789").unwrap();
    let (name, crc32c) = ("keyed-1/000012.sst".to_string(), 0xe306_9283);
    assert_eq!(file, SnapshotFile { name: name.clone(), path: name, size: 9, crc32c });
    assert_eq!(storage.read(&file).unwrap(), b"123456789");
    assert_eq!(storage.get(&file.path).unwrap(), b"123456789");
    assert_eq!(storage.read_at(&file, 3, 4).unwrap(), b"4567");
    storage.verify(&file).unwrap();
    let again = storage.put_atomic("keyed-1/000012.sst", b"other").unwrap();
    assert_eq!(storage.read(&again).unwrap(), b"other");

    let empty = storage.put_atomic("empty", b"").unwrap();
    assert_eq!((storage.read(&empty).unwrap(), storage.get("empty").unwrap()), (vec![], vec![]));
    let entry = |name: &str, size, is_folder| Entry { name: name.into(), size, is_folder };
    assert_eq!(storage.list().unwrap(), [entry("empty", 0, false), entry("keyed-1", 0, true)]);
    let inner = storage.folder("keyed-1").unwrap();
    assert_eq!(inner.uri(), "s3://bucket/put/chk-1/keyed-1");
    assert_eq!(inner.list().unwrap(), [entry("000012.sst", 5, false)]);
    // A manifest's path to a shared file.
    let shared = SnapshotFile { path: "../chk-1/keyed-1/000012.sst".into(), ..again };
    assert_eq!(folder("put/chk-2").read(&shared).unwrap(), b"other");
    assert!(storage.exists("empty").unwrap() && !storage.exists("full").unwrap());
}

#[test]
fn the_server_copies_whole_objects_of_its_bucket() {
    let Some(_turn) = configured() else { return };
    let (from, to) = (folder("copied/old/chk-1"), folder("copied/new/shared"));
    let file = folder("copied/old/shared").put_atomic("a.sst", b"123456789").unwrap();
    let file = SnapshotFile { path: "../shared/a.sst".into(), ..file };
    let copy = to.copy_on_server("b.sst", &from, &file).unwrap().unwrap();
    assert_eq!(to.read(&copy).unwrap(), b"123456789");

    let packed = SnapshotFile {
        name: SnapshotFile::packed_name("a.sst", 0),
        path: "../shared/a.pack".into(),
        ..file.clone()
    };
    assert_eq!(to.copy_on_server("c.sst", &from, &packed).unwrap(), None);
    assert_eq!(to.copy_on_server("c.sst", &Storage::open("s3://other/chk-1").unwrap(), &file).unwrap(), None);
    to.copy_on_server("c.sst", &from, &SnapshotFile { size: 10, ..file.clone() }).unwrap_err();
    folder("copied/old").delete_tree().unwrap();
    to.copy_on_server("c.sst", &from, &file).unwrap_err();
    to.verify(&copy).unwrap();
}

#[test]
fn large_files_go_in_parts_and_are_checked_on_their_way_back() {
    let Some(Turn { server, _turn }) = configured() else { return };
    let local = tempfile::tempdir().unwrap();
    let storage = folder("large");
    // Several parts of which the last is short; exactly two; exactly one.
    for (name, count) in [("many", (40 << 20) + 12_345), ("two", 16 << 20), ("one", 8 << 20)] {
        let content = bytes(count);
        let (source, target) = (local.path().join("source"), local.path().join(name));
        fs::write(&source, &content).unwrap();
        let file = storage.put_file(name, &source).unwrap();
        assert_eq!(file.size, count as u64, "{name}");
        storage.link_file(&file, &target, &AtomicBool::new(false)).unwrap();
        assert!(fs::read(&target).unwrap() == content, "{name}");
        assert!(storage.get(name).unwrap() == content, "{name}");
        storage.verify(&file).unwrap();
        let end = storage.read_at(&file, file.size - 5, 5).unwrap();
        assert_eq!(end, content[count - 5..], "{name}");
    }
    let content = bytes(20 << 20);
    let file = storage.put_atomic("bytes", &content).unwrap();
    assert!(storage.read(&file).unwrap() == content);

    // An unreadable source creates no object.
    let unreadable = storage.put_file("nothing", local.path()).unwrap_err().to_string();
    assert!(unreadable.contains(&local.path().display().to_string()), "{unreadable}");
    assert!(!storage.exists("nothing").unwrap());

    // A flipped bit in the middle is detected, and no corrupt file is left.
    let object = server.object("large/many");
    let mut damaged = fs::read(&object).unwrap();
    let middle = damaged.len() / 2;
    damaged[middle] ^= 1;
    fs::write(&object, &damaged).unwrap();
    let file =
        SnapshotFile { name: "many".into(), path: "many".into(), size: damaged.len() as u64, crc32c: 0 };
    let target = local.path().join("damaged");
    let error = storage.get_file(&file, &target, &AtomicBool::new(false)).unwrap_err();
    assert!(error.to_string().contains("s3://bucket/large/many of the snapshot is damaged"), "{error}");
    assert!(!target.exists() && fs::read_dir(local.path()).unwrap().count() == 4);
}

#[test]
fn what_is_missing_or_cut_short_is_named() {
    let Some(Turn { server, _turn }) = configured() else { return };
    let storage = folder("damage");
    for count in [1_000, 20 << 20] {
        let file = storage.put_atomic("file", &bytes(count)).unwrap();
        let object = fs::File::options().write(true).open(server.object("damage/file")).unwrap();
        for left in [count as u64 / 2, 0] {
            object.set_len(left).unwrap();
            for error in [storage.read(&file).unwrap_err(), storage.verify(&file).unwrap_err()] {
                assert_eq!(error.kind(), ErrorKind::BadInput, "{error}");
                assert!(error.to_string().contains("s3://bucket/damage/file"), "{error}");
            }
            assert_eq!(storage.read_at(&file, count as u64 - 9, 9).unwrap_err().kind(), ErrorKind::BadInput);
        }
        storage.delete("file").unwrap();
        let error = storage.read(&file).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::BadInput);
        assert!(error.to_string().contains("s3://bucket/damage/file: there is no such object"), "{error}");
    }
    let elsewhere = Storage::open("s3://nobucket/a").unwrap();
    let error = elsewhere.put_atomic("file", b"1").unwrap_err().to_string();
    assert!(error.contains("s3://nobucket/a/file: there is no such bucket"), "{error}");
}

#[test]
fn a_wrong_key_is_refused_and_not_told() {
    let Some(Turn { server, _turn }) = configured() else { return };
    let storage = folder("denied");
    set(&server, &[("s3.secret-key", "wrong-and-never-told")]);
    for error in [
        storage.put_atomic("file", b"1").unwrap_err(),
        storage.get("file").unwrap_err(),
        storage.list().unwrap_err(),
        storage.delete_tree().unwrap_err(),
        storage.delete_all(&["file"]).unwrap().1,
    ] {
        let text = error.to_string();
        assert_eq!(error.kind(), ErrorKind::Configuration, "{text}");
        assert!(text.contains("s3://bucket/denied") && text.contains("s3.secret-key"), "{text}");
        assert!(!text.contains("never-told"), "{text}");
    }
    set(&server, &[]);
    storage.put_atomic("file", b"1").unwrap();
}

#[test]
fn files_are_deleted_one_by_one_many_at_once_and_with_their_folder() {
    let Some(_turn) = configured() else { return };
    let storage = folder("delete");
    storage.put_atomic("one", b"1").unwrap();
    assert_eq!((storage.delete("one").unwrap(), storage.delete("one").unwrap()), (true, false));
    let names: Vec<String> = (0..60).map(|number| format!("sub-{}/{number}", number % 7)).collect();
    for name in &names {
        storage.put_atomic(name, name.as_bytes()).unwrap();
    }
    let (some, rest) = names.split_at(50);
    // More names than fit in one request, most of them missing.
    let absent: Vec<String> = (0..2_500).map(|number| format!("absent-{number}")).collect();
    let some: Vec<&str> = some.iter().chain(&absent).map(String::as_str).collect();
    assert!(storage.delete_all(&some).is_none());
    assert!(some.iter().take(50).all(|name| !storage.exists(name).unwrap()));
    assert!(rest.iter().all(|name| storage.exists(name).unwrap()));
    assert!(!storage.delete_if_empty().unwrap());
    // A directory that shares a name prefix is unaffected.
    let other = folder("delete-not");
    other.put_atomic("file", b"1").unwrap();
    assert_eq!((storage.delete_tree().unwrap(), storage.delete_tree().unwrap()), (true, false));
    assert!(storage.list().unwrap().is_empty() && storage.delete_if_empty().unwrap());
    assert!(other.exists("file").unwrap());
    let whole = Storage::open("s3://bucket").unwrap().delete_tree().unwrap_err().to_string();
    assert!(whole.contains("is the whole bucket"), "{whole}");
}
