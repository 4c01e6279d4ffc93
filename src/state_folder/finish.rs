//! Remembers that a job has finished, from before its checkpoints are deleted until its command exits. A command that is
//! killed in between looks interrupted and is run again, and must not repeat the job's rows.

use std::io;
use std::path::{Path, PathBuf};

/// Written by the job's coordinator. It holds the job's name.
const FINISHED: &str = "finished";
/// The mark of a killed command, until a job of a later one has taken it.
const INHERITED: &str = "finished-earlier";

/// Whether the file was there.
fn existed(change: io::Result<()>) -> io::Result<bool> {
    match change {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        other => other.map(|()| true),
    }
}

/// A command starts.
pub fn inherit(folder: &Path) -> io::Result<()> {
    existed(std::fs::rename(folder.join(FINISHED), folder.join(INHERITED))).map(drop)
}

/// Whether the last job has finished, under this command or a killed one.
pub fn is_marked(folder: &Path) -> io::Result<bool> {
    Ok(folder.join(FINISHED).try_exists()? || is_inherited(folder)?)
}

fn is_inherited(folder: &Path) -> io::Result<bool> {
    folder.join(INHERITED).try_exists()
}

/// A job starts. Returns the file to write when it has finished, or nothing if it has already.
pub fn begin(folder: &Path, job: &str) -> io::Result<Option<PathBuf>> {
    let (inherited, mark) = (folder.join(INHERITED), folder.join(FINISHED));
    // A kill may have left the file empty.
    if is_inherited(folder)? && [job.as_bytes(), b""].contains(&&*std::fs::read(&inherited)?) {
        return std::fs::rename(inherited, mark).map(|()| None);
    }
    existed(std::fs::remove_file(inherited))?;
    forget(folder).map(|()| Some(mark))
}

pub fn forget(folder: &Path) -> io::Result<()> {
    existed(std::fs::remove_file(folder.join(FINISHED))).map(drop)
}
