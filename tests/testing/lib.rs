//! What tests need beyond the standard harness: skips that are counted, and a process for one test.

use std::fs::File;
use std::io::Write;
use std::process::Command;
use std::sync::LazyLock;

/// The file in which `scripts/test.sh` collects a line for each skipped test.
const SKIPS: &str = "FLOTT_TEST_SKIPS";
/// Set in the process of [`alone_with`], to what its test is given.
const GIVEN: &str = "FLOTT_TEST_GIVEN";

/// The folder of the crate under test. It is read at run time, so that one build serves every checkout.
pub fn crate_folder() -> &'static str {
    static FOLDER: LazyLock<String> = LazyLock::new(|| {
        std::env::var("CARGO_MANIFEST_DIR")
            .expect("cargo or scripts/test.sh runs the test, and sets CARGO_MANIFEST_DIR")
    });
    &FOLDER
}

/// Whether long suites run their long form, as `LONG=1 scripts/test.sh` asks.
pub fn is_long() -> bool {
    std::env::var_os("LONG").is_some_and(|value| !value.is_empty())
}

/// Reports that the calling test lacks a server or a tool. The test then returns.
///
/// # Panics
/// If `CI` is set: there, no test may pass without having run.
#[track_caller]
pub fn skip(reason: &str) {
    let reason = reason.split_whitespace().collect::<Vec<_>>().join(" ");
    let is_ci = std::env::var_os("CI").is_some_and(|value| !value.is_empty());
    assert!(!is_ci, "{reason} (CI is set, so the test is not skipped)");
    let line = format!("{}: {reason}\n", std::thread::current().name().unwrap_or("a test"));
    let written = match std::env::var_os(SKIPS) {
        Some(path) => File::options()
            .create(true)
            .append(true)
            .open(path)
            .and_then(|mut file| file.write_all(line.as_bytes())),
        // Not `eprintln!`, which the harness hides when a test passes.
        None => write!(std::io::stderr(), "skipped {line}"),
    };
    written.expect("the skip is recorded");
}

/// The value, or `None` after a [`skip`] with the reason.
#[track_caller]
pub fn or_skip<T>(found: Result<T, impl AsRef<str>>) -> Option<T> {
    match found {
        Ok(value) => Some(value),
        Err(reason) => {
            skip(reason.as_ref());
            None
        }
    }
}

/// Runs `test` in a process of its own, for a test that measures or changes the whole process.
///
/// `test` must be a closure in the `#[test]` function itself.
#[track_caller]
pub fn alone(test: impl FnOnce()) {
    let name = name_of(&test);
    in_child(name, || Some(String::new()), |_| test());
}

/// Like [`alone`]. `given` runs in this process, which owns the shared servers; `None` skips the test.
#[track_caller]
pub fn alone_with(given: impl FnOnce() -> Option<String>, test: impl FnOnce(&str)) {
    in_child(name_of(&test), given, test);
}

/// The harness's name for the test function that holds `closure`.
pub fn name_of<T>(closure: &T) -> &'static str {
    let path = std::any::type_name_of_val(closure).trim_end_matches("::{{closure}}");
    path.split_once("::").expect("a path starts with its crate").1
}

/// A command that runs only the test `name` of this binary.
pub fn only(name: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().expect("the test knows where it is"));
    command.args(["--exact", name, "--nocapture"]);
    command
}

#[track_caller]
fn in_child(name: &str, given: impl FnOnce() -> Option<String>, test: impl FnOnce(&str)) {
    if let Ok(given) = std::env::var(GIVEN) {
        return test(&given);
    }
    let Some(given) = given() else { return };
    let ended = only(name).env(GIVEN, given).output().expect("the test binary starts");
    let (stdout, stderr) = (String::from_utf8_lossy(&ended.stdout), String::from_utf8_lossy(&ended.stderr));
    assert!(ended.status.success() && stdout.contains(" 1 passed"), "{}\n{stdout}{stderr}", ended.status);
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHILD: &str = "FLOTT_TEST_CHILD";

    #[test]
    fn a_skip_is_recorded_and_in_ci_it_fails() {
        if std::env::var_os(CHILD).is_some() {
            return assert_eq!(or_skip::<()>(Err("Java is\nmissing")), None);
        }
        let name = name_of(&|| ());
        let run = |ci: &str| {
            let mut command = only(name);
            command.arg("--test-threads=2").env(CHILD, "1").env("CI", ci).env_remove(SKIPS);
            let ended = command.output().unwrap();
            (ended.status.success(), String::from_utf8(ended.stderr).unwrap())
        };
        assert_eq!(run(""), (true, format!("skipped {name}: Java is missing\n")));
        let (passed, said) = run("true");
        assert!(!passed && said.contains("Java is missing (CI is set"), "{said}");
    }

    #[test]
    fn a_test_alone_has_another_process() {
        let own = || std::process::id().to_string();
        alone_with(|| Some(own()), |parent| assert_ne!(parent, own()));
    }

    #[test]
    fn a_failure_in_the_other_process_fails_the_test() {
        let test = || panic!("on purpose");
        if std::env::var_os(GIVEN).is_some() {
            test();
        }
        let failure = std::panic::catch_unwind(|| alone(test)).unwrap_err();
        assert!(failure.downcast_ref::<String>().unwrap().contains("on purpose"));
    }
}
