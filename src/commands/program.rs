//! Locates the program for `flott run`, with advice if it is missing.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::schema::nearest::nearest;
use crate::{Error, Result};

/// Chunk size for scanning a program.
const PIECE_BYTES: u64 = 1 << 20;

/// The executable file that `program` names.
pub fn find_program(program: &Path) -> Result<PathBuf> {
    let bare = program.components().count() == 1 && !program.starts_with(".");
    let found = match std::fs::metadata(program) {
        Ok(_) => Some(program.to_path_buf()),
        Err(_) if bare => search_path(program),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
        Err(error) => return Err(Error::io(program.display(), error)),
    };
    let Some(found) = found else {
        return Err(Error::configuration(format!(
            "there is no program {}{}",
            program.display(),
            advice_for_missing(program)
        )));
    };
    let metadata = std::fs::metadata(&found).map_err(|error| Error::io(found.display(), error))?;
    if metadata.is_dir() {
        return Err(Error::configuration(format!("{} is a folder", found.display())).with_remedy(
            "build the job with `cargo build --release` and name the program, such as target/release/NAME",
        ));
    }
    let is_executable = flott_host::is_executable(&metadata);
    let is_script = || std::fs::read(&found).is_ok_and(|text| text.starts_with(b"#!"));
    if found.extension().is_some_and(|end| end.eq_ignore_ascii_case("sql")) && !(is_executable && is_script())
    {
        let name = found.display();
        return Err(Error::configuration(format!("{name} is a SQL script"))
            .with_remedy(format!("run it with `flott sql -f {name}`")));
    }
    if !is_executable && !is_python(&found) && !is_pipeline(&found) {
        let advice = match found.extension() {
            Some(extension) if extension == "rs" => format!("it is source code: {}", how_to_build(&found)),
            _ => format!("if it is a program, use `chmod +x {}`", found.display()),
        };
        return Err(Error::configuration(format!("{} is not executable; {advice}", found.display())));
    }
    // A name without a separator would be looked up in PATH again.
    Ok(if found.components().count() == 1 { Path::new(".").join(found) } else { found })
}

/// Whether Flott's launcher runs it. An executable script that imports neither of Flott's job APIs runs by itself.
pub fn is_python(program: &Path) -> bool {
    let is_own_script = || {
        std::fs::metadata(program).is_ok_and(|metadata| flott_host::is_executable(&metadata))
            && std::fs::read_to_string(program).is_ok_and(|text| {
                text.starts_with("#!")
                    && !["pyflink", "datastream", "tableapi"].iter().any(|api| text.contains(api))
            })
    };
    program.extension().is_some_and(|end| end.eq_ignore_ascii_case("py")) && !is_own_script()
}

/// Whether the file describes a copy of a database.
pub fn is_pipeline(program: &Path) -> bool {
    program.extension().is_some_and(|end| end.eq_ignore_ascii_case("yaml") || end.eq_ignore_ascii_case("yml"))
}

/// The command that starts a program which was found. That of a Python file has the packages `flott` and `pyflink`.
pub fn command_for(program: &Path) -> Result<Command> {
    let launcher = match program {
        _ if is_python(program) => "python",
        _ if is_pipeline(program) => "pipeline",
        _ => return Ok(Command::new(program)),
    };
    let mut command = Command::new(std::env::current_exe()?);
    command.arg(launcher).arg(program);
    Ok(command)
}

/// Advice on building a source file. Examples are only built when named.
fn how_to_build(source: &Path) -> String {
    let folder = source.parent().and_then(Path::file_name);
    match source.file_stem().filter(|_| folder.is_some_and(|folder| folder == "examples")) {
        Some(name) => {
            let name = name.display();
            format!(
                "build it with `cargo build --release --example {name}` and run target/release/examples/{name}"
            )
        }
        None => "build it with `cargo build --release` and name the program, such as target/release/NAME"
            .to_string(),
    }
}

/// Whether a file is a binary without Flott, that is, without the variable names that every job reads.
/// Scripts do not count: they may start a Flott program.
pub fn is_foreign(program: &Path) -> bool {
    File::open(program).and_then(|file| lacks(file, b"FLOTT_")).unwrap_or(false)
}

/// Whether `program` is a Linux binary that does not contain `word`.
fn lacks(mut program: impl Read, word: &[u8]) -> std::io::Result<bool> {
    let mut piece = vec![0; 4];
    program.read_exact(&mut piece)?;
    let mut read = if piece == b"\x7fELF" { piece.len() } else { return Ok(false) };
    while read > 0 {
        // A match may span two chunks.
        piece.drain(..piece.len().saturating_sub(word.len() - 1));
        read = (&mut program).take(PIECE_BYTES).read_to_end(&mut piece)?;
        if piece.windows(word.len()).any(|found| found == word) {
            return Ok(false);
        }
    }
    Ok(true)
}

fn search_path(name: &Path) -> Option<PathBuf> {
    let is_program = |path: &PathBuf| {
        std::fs::metadata(path)
            .is_ok_and(|metadata| metadata.is_file() && flott_host::is_executable(&metadata))
    };
    std::env::split_paths(&std::env::var_os("PATH")?).map(|folder| folder.join(name)).find(is_program)
}

/// Suggests a similarly named file in the same directory, or how to build the program.
fn advice_for_missing(program: &Path) -> String {
    let folder = match program.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };
    let names: Vec<String> = std::fs::read_dir(folder)
        .map(|entries| entries.flatten().filter_map(|entry| entry.file_name().into_string().ok()).collect())
        .unwrap_or_default();
    let wanted = program.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    match nearest(wanted, names.iter().map(String::as_str)) {
        Some(name) => format!("; did you mean {}?", folder.join(name).display()),
        None => "; build the job first (`cargo build --release`) and name the program, such as \
                 target/release/NAME"
            .to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_programs_name_the_nearest_neighbour_or_how_to_build() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("word_count"), "").unwrap();
        let missing = |name: &str| find_program(&folder.path().join(name)).unwrap_err().to_string();
        assert!(missing("wordcount").contains("did you mean"), "{}", missing("wordcount"));
        assert!(missing("wordcount").contains("/word_count?"), "{}", missing("wordcount"));
        assert!(missing("other").contains("cargo build --release"), "{}", missing("other"));
        // Inaccessible rather than missing.
        assert!(missing("word_count/job").contains("Not a directory"), "{}", missing("word_count/job"));
    }

    #[test]
    fn what_is_no_program_is_refused_with_advice() {
        let folder = tempfile::tempdir().unwrap();
        for (name, advice) in [("job.rs", "cargo build"), ("job", "chmod +x")] {
            let path = folder.path().join(name);
            std::fs::write(&path, "").unwrap();
            let error = find_program(&path).unwrap_err().to_string();
            assert!(error.contains("not executable") && error.contains(advice), "{error}");
        }
        let script = folder.path().join("job.sql");
        std::fs::write(&script, "SELECT 1").unwrap();
        let error = find_program(&script).unwrap_err().to_string();
        assert!(error.contains(&format!("flott sql -f {}", script.display())), "{error}");
        let error = find_program(folder.path()).unwrap_err().to_string();
        assert!(error.contains("is a folder"), "{error}");
        let example = folder.path().join("examples/word_count.rs");
        std::fs::create_dir(example.parent().unwrap()).unwrap();
        std::fs::write(&example, "").unwrap();
        let error = find_program(&example).unwrap_err().to_string();
        assert!(
            error.contains("--example word_count` and run target/release/examples/word_count"),
            "{error}"
        );
    }

    #[test]
    fn a_program_without_flott_is_known_by_what_it_does_not_hold() {
        let lacks = |program: &[u8]| lacks(program, b"FLOTT_").unwrap();
        assert!(lacks(b"\x7fELF and nothing else"));
        assert!(!lacks(b"\x7fELF...FLOTT_SUBMIT"));
        assert!(!lacks(b"#!/bin/sh"), "it may start a job");
        let split = [b"\x7fELF".to_vec(), vec![b'.'; PIECE_BYTES as usize - 3], b"FLOTT_".to_vec()].concat();
        assert!(!lacks(&split));
    }

    #[cfg(unix)]
    #[test]
    fn an_executable_python_script_keeps_its_interpreter_unless_it_is_a_stream_job() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("job.py");
        for (text, is_launched) in
            [("#!/opt/python\nimport os", false), ("#!/opt/python\nimport pyflink", true)]
        {
            std::fs::write(&path, text).unwrap();
            std::fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
            assert_eq!(is_python(&path), is_launched);
        }
    }

    #[test]
    fn a_bare_name_is_found_in_path() {
        assert!(find_program(Path::new("sh")).unwrap().ends_with("sh"));
        assert!(find_program(Path::new("./sh")).is_err());
    }
}
