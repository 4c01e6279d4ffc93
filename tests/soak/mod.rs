//! Nothing grows with a job's age: the short form of `scripts/soak.sh`, which is the Python in this folder.

use std::process::Command;

use crate::process::{flott_path, root, run};

#[test]
fn nothing_grows_with_age() {
    let folder = tempfile::tempdir().unwrap();
    let mut soak = Command::new(root().join("scripts/soak.sh"));
    soak.args(["--checkpoints", "120", "--short-jobs", "3", "--output"]).arg(folder.path());
    let said = run(soak.env("FLOTT_BIN", flott_path())).succeeded();
    assert!(said.contains(" trends=0 leftovers=0"), "{said}");
}

#[test]
fn the_trend_rule_tells_growth_from_a_sawtooth() {
    let mut python = Command::new("python3");
    run(python.args(["-B", "-m", "unittest", "test_trend"]).current_dir(root().join("tests/soak")))
        .succeeded();
}
