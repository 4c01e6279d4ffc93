//! Jars and Python files that travel to a cluster at the end of the job's executable.
//!
//! Coordinators keep a job's program for as long as it can restart, so the files need no store of their own. The layout
//! is the executable, the files' bytes, an index as JSON, its length in 8 bytes, and [`MARK`].

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Component, Path, PathBuf};

use flott_schema::{Context, Error, ErrorCode, Result};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tempfile::{NamedTempFile, TempPath};

use crate::cache;

/// This process's executable, even if it has since been moved. Only Linux runs executors.
pub(crate) const OWN: &str = "/proc/self/exe";
const MARK: &[u8; 8] = b"FLOTTAT1";
const BYTES_MAX: u64 = 1 << 30;
const FILES_MAX: usize = 50_000;
const DEPTH_MAX: usize = 64;

/// A file or folder.
#[derive(Serialize, Deserialize)]
struct Attachment {
    name: String,
    digest: String,
    /// Each with a path that starts with `name`, its offset and its length.
    files: Vec<(PathBuf, u64, u64)>,
}

/// By their paths as the user wrote them.
type Index = BTreeMap<String, Attachment>;

fn index(program: &mut File) -> Option<Index> {
    let mut end = [0; 16];
    let place = program.seek(SeekFrom::End(-16)).ok()?;
    program.read_exact(&mut end).ok()?;
    let length = u64::from_le_bytes(end.strip_suffix(MARK)?.try_into().ok()?);
    program.seek(SeekFrom::Start(place.checked_sub(length)?)).ok()?;
    serde_json::from_reader(io::BufReader::new(program.take(length))).ok()
}

fn extract(program: &mut File, attachment: &Attachment, folder: &Path) -> Result<()> {
    for (path, offset, length) in &attachment.files {
        if !path.components().all(|part| matches!(part, Component::Normal(_))) {
            return Err(Error::bad_input("the files that the program carries are damaged"));
        }
        program.seek(SeekFrom::Start(*offset))?;
        cache::write(&folder.join(path), &mut program.take(*length))?;
    }
    Ok(())
}

/// Where this process finds a file or folder that the user named: in its executable, or else at that path.
pub fn local_path(written: &str) -> Result<PathBuf> {
    if let Ok(mut program) = File::open(OWN)
        && let Some(attachment) = index(&mut program).and_then(|mut index| index.remove(written))
    {
        let name = format!("files-{}", attachment.digest);
        return Ok(
            cache::folder(&name, |folder| extract(&mut program, &attachment, folder))?.join(attachment.name)
        );
    }
    let path = written.strip_prefix("file://").or(written.strip_prefix("file:")).unwrap_or(written);
    // A URL may hold a login, so errors do not show it.
    if let Some((scheme, _)) = path.split_once("://") {
        return Err(ErrorCode::Unsupported
            .error(format!("a jar or Python file at {scheme}:// is not supported"))
            .with_remedy("copy it to this machine"));
    }
    let path = std::path::absolute(path).at(|| path.to_string())?;
    match path.metadata() {
        Ok(_) => Ok(path),
        Err(error) => Err(Error::user(format!("cannot read {}: {error}", path.display()))),
    }
}

/// The files at or below `path`, sorted, so that equal files give an equal program, which is uploaded once.
fn walk(path: &Path, name: PathBuf, found: &mut Vec<(PathBuf, PathBuf)>) -> Result<()> {
    let place = || path.display().to_string();
    if found.len() >= FILES_MAX || name.components().count() > DEPTH_MAX {
        let advice = "name only the functions' files, and install libraries on the workers";
        return Err(Error::user(format!(
            "a job can carry {FILES_MAX} files, {DEPTH_MAX} folders deep: {advice}"
        ))
        .at(place()));
    }
    if path.is_file() {
        found.push((path.into(), name));
    } else if path.is_dir() {
        let entries = path.read_dir().at(place)?.map(|entry| entry.map(|entry| entry.file_name()));
        let mut entries = entries.collect::<io::Result<Vec<_>>>().at(place)?;
        entries.sort();
        // Hidden files, such as `.env`, often hold secrets.
        entries.retain(|entry| entry != "__pycache__" && !entry.as_encoded_bytes().starts_with(b"."));
        for entry in &entries {
            walk(&path.join(entry), name.join(entry), found)?;
        }
    }
    Ok(())
}

/// A temporary copy of `program` that carries these files and folders.
pub(crate) fn attach(program: &Path, written: &[String]) -> Result<TempPath> {
    let (mut copy, mut index) = (NamedTempFile::new().at(|| "a temporary file".to_string())?, Index::new());
    let start =
        io::copy(&mut File::open(program)?, copy.as_file_mut()).at(|| "a copy of the program".to_string())?;
    let mut offset = start;
    for written in written {
        let (path, mut sources, mut files, mut hash) =
            (local_path(written)?, Vec::new(), Vec::new(), Sha256::new());
        let name = path.file_name().map_or("files".into(), |name| name.to_string_lossy().into_owned());
        walk(&path, name.clone().into(), &mut sources)?;
        for (source, path) in sources {
            let place = || source.display().to_string();
            if offset - start + source.metadata().at(place)?.len() > BYTES_MAX {
                return Err(
                    Error::user(format!("a job can carry {} MiB of files", BYTES_MAX >> 20)).at(place())
                );
            }
            let bytes = std::fs::read(&source).at(place)?;
            hash.update(format!("{path:?} {} ", bytes.len()));
            hash.update(&bytes);
            copy.write_all(&bytes)?;
            files.push((path, offset, bytes.len() as u64));
            offset += bytes.len() as u64;
        }
        index.insert(written.clone(), Attachment { name, digest: cache::hex(hash), files });
    }
    let index = serde_json::to_vec(&index)?;
    copy.write_all(&[&index[..], &(index.len() as u64).to_le_bytes(), MARK].concat())?;
    Ok(copy.into_temp_path())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_and_folders_come_back_from_a_copy_that_starts_with_the_program() {
        let folder = tempfile::tempdir().unwrap();
        let files = [
            ("program", "ELF"),
            ("a.jar", "jar"),
            ("lib/p/m.py", "module"),
            ("lib/__pycache__/m.pyc", "old"),
            ("lib/.env", "secret"),
        ];
        for (name, text) in files {
            cache::write(&folder.path().join(name), &mut text.as_bytes()).unwrap();
        }
        let written = ["a.jar", "lib"].map(|name| format!("file://{}/{name}", folder.path().display()));
        let [copy, again] = [(); 2].map(|()| attach(&folder.path().join("program"), &written).unwrap());
        let bytes = std::fs::read(&copy).unwrap();
        assert!(bytes.starts_with(b"ELF") && bytes == std::fs::read(again).unwrap());
        let (mut program, out) = (File::open(&copy).unwrap(), folder.path().join("out"));
        for attachment in index(&mut program).unwrap().values() {
            extract(&mut program, attachment, &out).unwrap();
        }
        let found = files.map(|(name, _)| std::fs::read_to_string(out.join(name)).ok());
        assert_eq!(found, [None, Some("jar".into()), Some("module".into()), None, None]);
        assert!(index(&mut File::open(folder.path().join("a.jar")).unwrap()).is_none());
    }
}
