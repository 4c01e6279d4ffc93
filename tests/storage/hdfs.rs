//! Snapshot files in a real HDFS, and its errors when it rejects writes.

use std::fs;
use std::io::{BufRead, BufReader, ErrorKind as IoErrorKind, Read, Write};
use std::net::TcpListener;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use flott_hadoop::hdfs::{Hdfs, Reader};
use flott_hadoop::http::{Http, Method};
use flott_hadoop::site::{FileSystem, Site};
use flott_schema::snapshot::SnapshotFile;
use flott_schema::{ErrorCode, ErrorKind};
use flott_storage::{Entry, Storage, configure};

use crate::servers::hadoop::{Server, hadoop, start, tool};

fn server() -> Option<&'static Server> {
    let server = hadoop()?;
    let folder = server.folder.display().to_string();
    configure(&[("env.hadoop.conf.dir".into(), folder)]).unwrap();
    Some(server)
}

fn folder(name: &str) -> Storage {
    // The cluster that the configuration names.
    let folder = Storage::open(&format!("hdfs:///{name}")).unwrap();
    folder.create().unwrap();
    folder
}

fn bytes(count: usize) -> Vec<u8> {
    (0..count as u32).map(|at| (at.wrapping_mul(2_654_435_761) >> 13) as u8).collect()
}

fn names(folder: &Storage) -> Vec<String> {
    folder.list().unwrap().into_iter().map(|entry| entry.name).collect()
}

#[test]
fn what_is_put_is_read_back() {
    let Some(server) = server() else { return };
    let storage = folder("put/chk-1");
    let file = storage.put_atomic("keyed-1/ünd 12 %41.sst", b"123456789").unwrap();
    let (name, crc32c) = ("keyed-1/ünd 12 %41.sst".to_string(), 0xe306_9283);
    assert_eq!(file, SnapshotFile { name: name.clone(), path: name, size: 9, crc32c });
    assert_eq!(storage.read(&file).unwrap(), b"123456789");
    assert_eq!(storage.read_at(&file, 3, 4).unwrap(), b"4567");
    storage.verify(&file).unwrap();
    let again = storage.put_atomic(&file.name, b"other").unwrap();
    assert_eq!(storage.read(&again).unwrap(), b"other");
    let damaged = storage.read(&file).unwrap_err();
    assert!(damaged.to_string().contains("it has 5 bytes where 9 were written"), "{damaged}");

    let empty = storage.put_atomic("empty", b"").unwrap();
    assert_eq!((storage.read(&empty).unwrap(), storage.get("empty").unwrap()), (vec![], vec![]));
    let entry = |name: &str, size, is_folder| Entry { name: name.into(), size, is_folder };
    assert_eq!(storage.list().unwrap(), [entry("empty", 0, false), entry("keyed-1", 0, true)]);
    // A manifest's path to a shared file, with other URIs for the same cluster.
    let shared = SnapshotFile { path: format!("../chk-1/{}", again.path), ..again };
    for place in ["hdfs://NN/put/chk-2", "webhdfs://WEB/put/chk-2"] {
        let place = place.replace("NN", &server.name_node).replace("WEB", &server.web);
        assert_eq!(Storage::open(&place).unwrap().read(&shared).unwrap(), b"other", "{place}");
    }
}

#[test]
fn files_are_deleted_alone_together_and_with_their_folder() {
    let Some(_) = server() else { return };
    let storage = folder("deleted/job");
    for name in ["a", "b", "c", "chk-1/_metadata"] {
        storage.put_atomic(name, b"1").unwrap();
    }
    assert!(storage.exists("a").unwrap() && storage.exists("chk-1").unwrap());
    assert!(storage.delete("a").unwrap() && !storage.delete("a").unwrap());
    assert!(storage.delete_all(&["a", "b", "c"]).is_none());
    assert_eq!(names(&storage), ["chk-1"]);
    assert!(!storage.delete_if_empty().unwrap());
    assert!(storage.delete_tree().unwrap() && !storage.delete_tree().unwrap());
    // A late write must not recreate the directory, which would lack its earlier contents.
    let late = storage.put_atomic("chk-2/a", b"1").unwrap_err();
    assert!(late.to_string().contains("deleted/job"), "{late}");
    assert!(storage.list().is_err() && !storage.exists("chk-2").unwrap());
    assert!(Storage::open("hdfs:///").unwrap().delete_tree().is_err());
}

#[test]
fn large_files_are_checked_on_their_way_back() {
    let Some(_) = server() else { return };
    let local = tempfile::tempdir().unwrap();
    let (source, target) = (local.path().join("source"), local.path().join("target"));
    let large = bytes(20 << 20);
    fs::write(&source, &large).unwrap();
    let storage = folder("large");
    let file = storage.put_file("rows", &source).unwrap();
    assert_eq!(file.size, large.len() as u64);
    storage.get_file(&file, &target, &AtomicBool::new(false)).unwrap();
    assert!(fs::read(&target).unwrap() == large);
    let cancelled = storage.get_file(&file, &target, &AtomicBool::new(true)).unwrap_err();
    assert!(cancelled.to_string().contains("the operation was abandoned"), "{cancelled}");
    let missing = SnapshotFile { path: "lost".into(), ..file };
    let error = storage.read(&missing).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::BadInput);
    assert!(error.to_string().contains("missing or cut short: hdfs:///large/lost"), "{error}");
}

/// How many block syncs the DataNode has done.
fn synced(server: &Server) -> u64 {
    let site = Site::read(&server.folder, "root", []).unwrap();
    let address = site.get("dfs.datanode.http.address").unwrap().unwrap();
    let answer = Http::new("root").call(Method::GET, &address, "/jmx", None).unwrap().text;
    let (_, count) = answer.split_once("\"FsyncCount\" : ").unwrap();
    count[..count.find(|letter: char| !letter.is_ascii_digit()).unwrap()].parse().unwrap()
}

#[test]
fn a_reader_goes_anywhere_in_a_file() {
    let Some(server) = server() else { return };
    let (storage, content) = (folder("read"), bytes(3 << 20));
    storage.put_atomic("file", &content).unwrap();
    let mut reader = Reader::new(files(server, "ann"), "/read/file", content.len() as u64);
    let mut piece = vec![0; 1000];
    reader.read_exact_at(&mut piece, 2_000_000).unwrap();
    assert!(piece == content[2_000_000..2_001_000]);
    std::io::Seek::seek(&mut reader, std::io::SeekFrom::End(-5)).unwrap();
    let mut rest = Vec::new();
    reader.read_to_end(&mut rest).unwrap();
    assert!(rest == content[content.len() - 5..]);
    let behind = reader.read_exact_at(&mut piece, content.len() as u64 - 1).unwrap_err();
    assert_eq!(behind.kind(), IoErrorKind::UnexpectedEof);
}

fn files(server: &Server, user: &str) -> Hdfs {
    let web = vec![server.web.clone()];
    Hdfs::new(FileSystem { authority: server.name_node.clone(), web }, user)
}

fn write(files: &Hdfs, path: &str, content: &[u8]) -> std::io::Result<()> {
    files.create(path, content.len() as u64, &mut || Ok(Box::new(content)))
}

#[test]
fn what_hdfs_does_not_take_is_said_with_the_remedy() {
    let Some(server) = server() else { return };
    folder("own");
    let denied = write(&files(server, "ann"), "/own/file", b"1").unwrap_err();
    assert_eq!(denied.kind(), IoErrorKind::PermissionDenied);
    assert!(denied.to_string().contains("user=ann") && denied.to_string().contains("-chmod"), "{denied}");

    let full = folder("full");
    let quota = "/webhdfs/v1/full?op=SETQUOTA&namespacequota=100&storagespacequota=1000000";
    let set = Http::new(&flott_hadoop::user()).call(Method::PUT, &server.web, quota, None).unwrap();
    assert!(set.is_success(), "{}", set.text);
    for count in [1_000, 30 << 20] {
        let error = full.put_atomic("file", &bytes(count)).unwrap_err().to_string();
        assert!(error.contains("hdfs:///full/file") && error.contains("-setSpaceQuota"), "{error}");
    }
    assert_eq!(names(&full), Vec::<String>::new());
}

#[test]
fn a_name_node_that_is_away_is_waited_for_as_long_as_configured() {
    let free = flott_ports::address();
    let system = FileSystem { authority: "main".into(), web: vec![free.to_string()] };
    let patience = Duration::from_secs(1);
    let files = Hdfs::patient(system, Http::new("ann"), patience);
    let begun = Instant::now();
    let error = files.list("/a").unwrap_err().to_string();
    assert!(begun.elapsed() > patience / 3 && begun.elapsed() < 10 * patience, "{:?}", begun.elapsed());
    for part in [&free.to_string(), "Connection refused", "dfs.namenode.http-address"] {
        assert!(error.contains(part), "{error}");
    }
}

/// A NameNode that loads its image for so many requests, and then has an empty folder. A real one is past that
/// state too soon.
fn starting_name_node(requests: usize) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for (at, stream) in listener.incoming().take(requests + 1).enumerate() {
            let mut stream = stream.unwrap();
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            let (status, body) = match at < requests {
                true => (
                    403,
                    r#"{"RemoteException":{"exception":"RetriableException","message":"Namenode is in startup mode"}}"#,
                ),
                false => (
                    200,
                    r#"{"DirectoryListing":{"partialListing":{"FileStatuses":{"FileStatus":[]}},"remainingEntries":0}}"#,
                ),
            };
            let head = format!("HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {}", body.len());
            write!(stream, "{head}\r\n\r\n{body}").unwrap();
        }
    });
    address
}

#[test]
fn a_name_node_that_is_starting_is_passed_over_or_waited_for() {
    let Some(server) = server() else { return };
    folder("starting").put_atomic("file", b"1").unwrap();
    let list = |web: Vec<String>, patience| {
        Hdfs::patient(FileSystem { authority: "main".into(), web }, Http::new("ann"), patience)
            .list("/starting")
    };
    assert_eq!(
        list(vec![starting_name_node(1), server.web.clone()], Duration::ZERO).unwrap()[0].name,
        "file"
    );
    assert_eq!(list(vec![starting_name_node(2)], Duration::from_secs(600)).unwrap(), []);
    let error = list(vec![starting_name_node(1)], Duration::ZERO).unwrap_err().to_string();
    assert!(error.contains("is not ready: Namenode is in startup mode"), "{error}");
}

/// A page starts after a name, which needs escaping. HDFS orders names by signed bytes.
fn check_pages(server: &Server) {
    let files = files(server, &flott_hadoop::user());
    let mut wanted = ["ü", "ü &%41=1", "ü &%41=2", "a+b", "a+c", "a,d", "z"].map(String::from);
    wanted.iter().for_each(|name| files.make_folders(&format!("/pages/{name}")).unwrap());
    let mut found: Vec<String> = files.list("/pages").unwrap().into_iter().map(|entry| entry.name).collect();
    wanted.sort();
    found.sort();
    assert_eq!(found, wanted);
    assert_eq!(files.list("/file").unwrap_err().kind(), IoErrorKind::NotADirectory);
    assert_eq!(files.list("/none").unwrap_err().kind(), IoErrorKind::NotFound);
}

/// Uses its own cluster: other tests must not write to it, and safe mode would block them.
#[test]
fn files_are_on_the_disk_and_listed_by_pages_and_safe_mode_is_named() {
    let variables = [("HADOOP_PARTS", "namenode datanode"), ("HADOOP_SETTINGS", "dfs.ls.limit=2")];
    let Some(server) = flott_testing::or_skip(start(&variables)) else {
        return;
    };
    let root = Storage::open(&format!("webhdfs://{}", server.web)).unwrap();
    root.put_atomic("file", b"1").unwrap();
    check_pages(&server);
    // The DataNode caches its metrics for ten seconds.
    let began = Instant::now();
    while synced(&server) == 0 {
        assert!(began.elapsed() < Duration::from_secs(60), "the DataNode has not synced the block");
        std::thread::sleep(Duration::from_millis(200));
    }
    tool(&server, "org.apache.hadoop.hdfs.tools.DFSAdmin", &["-safemode", "enter"]);
    let folder = Storage::open(&format!("webhdfs://{}/safe", server.web)).unwrap();
    let error = folder.create().unwrap_err();
    assert_eq!(error.code(), ErrorCode::StorageUnavailable);
    let error = error.to_string();
    assert!(error.contains("is in safe mode") && error.contains("dfsadmin -safemode leave"), "{error}");
}
