//! Remembers the digests of executables between runs. Hashing `flott` takes half a second on a CPU without SHA instructions.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use flott_schema::job::ProgramDigest;
use flott_security::ProgramHasher;

/// The start of an executable has its build id. That tells builds apart in an image whose files all have one time.
const START_BYTES: u64 = 64 << 10;

/// Whoever could write to the folder could have another program run.
pub fn folder() -> Option<PathBuf> {
    let folder = flott_host::user_cache()?.join("flott/digests");
    flott_host::create_private_folder(&folder).ok()?;
    flott_host::is_private_folder(&folder).then_some(folder)
}

/// The digest and the size of an executable that is running, and so cannot change.
pub fn of_running(executable: &Path, folder: Option<&Path>) -> io::Result<(ProgramDigest, u64)> {
    let file = File::open(executable)?;
    let metadata = file.metadata()?;
    let Some((folder, version)) = folder.zip(flott_host::file_version(&metadata)) else {
        return ProgramHasher::of_file(executable);
    };
    let mut key = ProgramHasher::default();
    io::copy(&mut version.as_bytes().chain(file.take(START_BYTES)), &mut key)?;
    // Keys share 256 files, so the folder does not grow with each build.
    let (entry, key) = (folder.join(format!("{:02x}", key.digest().0[0])), format!("{} ", key.digest()));
    let known = std::fs::read_to_string(&entry).unwrap_or_default();
    if let Some(digest) = known.strip_prefix(&key).and_then(|digest| digest.parse().ok()) {
        return Ok((digest, metadata.len()));
    }
    let (digest, size_bytes) = ProgramHasher::of_file(executable)?;
    // Without the entry, the next run only hashes again.
    _ = tempfile::NamedTempFile::new_in(folder).and_then(|mut draft| {
        write!(draft, "{key}{digest}")?;
        Ok(draft.persist(entry)?)
    });
    Ok((digest, size_bytes))
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn a_digest_is_remembered_until_its_file_changes() {
        let (cache, programs) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (path, mut bytes) = (programs.path().join("job"), vec![1; 2 * START_BYTES as usize]);
        let digest = || of_running(&path, Some(cache.path())).unwrap();
        std::fs::write(&path, &bytes).unwrap();
        let first = digest();
        assert_eq!(first, ProgramHasher::of_file(&path).unwrap());

        let entry = std::fs::read_dir(cache.path()).unwrap().next().unwrap().unwrap().path();
        let (text, other) = (std::fs::read_to_string(&entry).unwrap(), ProgramDigest([7; 32]));
        std::fs::write(&entry, text.replace(&first.0.to_string(), &other.to_string())).unwrap();
        assert_eq!(digest(), (other, first.1));
        std::fs::write(&entry, &text[..100]).unwrap();
        assert_eq!(digest(), first);

        // A build with the same start, size and time of modification.
        let (modified, next) = (path.metadata().unwrap().modified().unwrap(), programs.path().join("next"));
        *bytes.last_mut().unwrap() = 2;
        std::fs::write(&next, &bytes).unwrap();
        File::open(&next).unwrap().set_modified(modified).unwrap();
        std::fs::rename(&next, &path).unwrap();
        assert_eq!(digest(), ProgramHasher::of_file(&path).unwrap());
    }
}
