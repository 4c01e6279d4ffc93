//! File sources and sinks give the same results in a real HDFS, in a real S3 server, and at a `file://` URI.

use std::path::Path;

use flott::connectors::file_sink::{Buckets, FileCommittable, FileSink, Manifest, SingleFile};
use flott::connectors::files::{Compression, list_files};
use flott::connectors::text::TextFiles;
use flott::internal::storage::Storage;
use flott::prelude::*;

const COUNT: u64 = 200_000;

fn env() -> StreamEnv {
    let env = flott::env().unwrap();
    env.set_runtime_mode(RuntimeMode::Batch);
    env.set_parallelism(2);
    env
}

fn numbers(path: &str) -> flott::Result<Vec<u64>> {
    let lines = env().add_source(TextFiles::new(path).split_bytes(300_000), "Lines");
    let mut numbers = lines.map(|line| line.parse::<u64>().unwrap()).execute_and_collect("read")?;
    numbers.sort_unstable();
    Ok(numbers)
}

fn writes_and_reads(root: &str) {
    let env = env();
    let written = env.sequence(1, COUNT);
    let parts = FileSink::lines(format!("{root}/parts")).compression(Compression::Gzip).manifests(true);
    written.sink_to(parts.buckets(Buckets::by(|n: &u64| format!("größe={} %&+", n / 100_000))), "Parts");
    written.sink_to(SingleFile::lines(format!("{root}/one.txt")), "One").parallelism(1);
    env.execute("write").unwrap();
    for name in ["parts", "parts/", "one.txt"] {
        assert!(numbers(&format!("{root}/{name}")).unwrap().into_iter().eq(1..=COUNT), "{name}");
    }
    let files = |name: &str| list_files(&Path::new(root).join(name)).unwrap();
    let manifest = Manifest::read(&files("parts/_manifests")[0].path).unwrap();
    assert!(manifest.files.iter().map(|file| file.bytes).eq(files("parts").iter().map(|file| file.length)));
    let names = Storage::open(root).unwrap().list().unwrap().into_iter().map(|entry| entry.name);
    assert_eq!(names.collect::<Vec<_>>(), ["one.txt", "parts"]);
    let missing = numbers(&format!("{root}/missing")).unwrap_err().to_string();
    assert!(missing.contains("cannot read") && missing.contains("/missing"), "{missing}");

    Storage::open(root).unwrap().put_atomic(".twice", b"7\n").unwrap();
    let twice = committable(root, "twice");
    twice.commit(false).and_then(|()| twice.commit(true)).unwrap();
    assert_eq!(numbers(&format!("{root}/twice")).unwrap(), [7]);
    assert!(committable(root, "never").commit(false).unwrap_err().to_string().contains("is lost"));
}

fn committable(root: &str, name: &str) -> FileCommittable {
    let (in_progress, finished) = (format!("{root}/.{name}").into(), format!("{root}/{name}").into());
    FileCommittable { in_progress, finished, replace: false, superseded: Vec::new() }
}

#[test]
fn in_hdfs() {
    let Some(server) = crate::servers::hadoop::hadoop() else { return };
    writes_and_reads(&format!("webhdfs://{}/data", server.web));
}

#[test]
fn in_s3_where_a_commit_may_stop_between_copy_and_deletion() {
    let Some(_turn) = crate::servers::s3::configured() else { return };
    let root = "s3://bucket/data";
    writes_and_reads(root);

    let folder = Storage::open(root).unwrap();
    for name in [".half", "half"] {
        folder.put_atomic(name, b"7\n").unwrap();
    }
    assert!(committable(root, "half").commit(false).is_err(), "a first attempt writes over nothing");
    folder.put_atomic(".half", b"8\n").unwrap();
    assert!(committable(root, "half").commit(true).is_err(), "nor a later one over another job's file");
    folder.put_atomic(".half", b"7\n").unwrap();
    committable(root, "half").commit(true).unwrap();
    assert!(folder.exists("half").unwrap() && !folder.exists(".half").unwrap());
}

#[test]
fn at_a_file_uri() {
    let folder = tempfile::tempdir().unwrap();
    writes_and_reads(&format!("file://{}/data", folder.path().display()));
}

#[test]
fn an_unknown_scheme_is_no_relative_path() {
    let env = env();
    env.sequence(1, 2).write_text("oss://bucket/out");
    let error = env.execute("write").unwrap_err().to_string();
    assert!(error.contains("scheme 'oss' is not built in"), "{error}");
}
