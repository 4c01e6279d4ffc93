//! What was promised with each release, under test: programs written against it compile, people's commands and requests are understood,
//! and what was stored opens. `v1`, `v2` and `v3` hold what those versions were like; nothing in them is ever changed.

#[path = "v1/api/mod.rs"]
mod api;
mod capture;
mod coordinator;
mod messages;
mod snapshots;
mod sql;
mod sql_kafka;
mod surface;
mod traits;

use std::fmt::Debug;
use std::path::{Path, PathBuf};

const FIRST: &str = "v1";
const SECOND: &str = "v2";
const THIRD: &str = "v3";

/// A file or folder of a version.
fn sample(version: &str, name: &str) -> PathBuf {
    crate::process::root().join("tests/released").join(version).join(name)
}

fn unpack(archive: &Path, into: &Path) {
    crate::process::run(std::process::Command::new("tar").arg("-xzf").arg(archive).current_dir(into))
        .succeeded();
}

/// Copies a file, or a folder with all there is in it.
fn copy(from: &Path, to: &Path) {
    if !from.is_dir() {
        std::fs::copy(from, to).unwrap();
        return;
    }
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let name = entry.unwrap().file_name();
        copy(&from.join(&name), &to.join(&name));
    }
}

/// The files below a folder, relative to it, in order.
fn files(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut folders = vec![folder.to_path_buf()];
    while let Some(next) = folders.pop() {
        for entry in std::fs::read_dir(next).unwrap() {
            let path = entry.unwrap().path();
            match path.is_dir() {
                true => folders.push(path),
                false => found.push(path.strip_prefix(folder).unwrap().to_path_buf()),
            }
        }
    }
    found.sort();
    found
}

/// The one snapshot below a folder.
fn snapshot_in(folder: &Path) -> PathBuf {
    let manifests: Vec<_> = files(folder).into_iter().filter(|path| path.ends_with("_metadata")).collect();
    let [manifest] = &manifests[..] else { panic!("not one snapshot: {manifests:?}") };
    folder.join(manifest.parent().unwrap())
}

/// Fails with the lines that differ.
fn similar(found: &str, expected: &str, how: impl Debug) {
    let without = |lines: &str, other: &str| -> Vec<String> {
        lines.lines().filter(|line| !other.lines().any(|one| one == *line)).map(str::to_owned).collect()
    };
    assert!(
        found == expected,
        "with {how:?}: too much: {:#?}\nmissing: {:#?}\nlines: {} and {}",
        without(found, expected),
        without(expected, found),
        found.lines().count(),
        expected.lines().count()
    );
}
