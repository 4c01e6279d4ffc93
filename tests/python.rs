//! The Python package: its wheel in an empty environment, and the tests in `python/tests`.

use std::process::Command;

use crate::cluster_support::Cluster;
use crate::process::{flott_path, root, run};
use crate::servers::script;

const PACKAGES: [&str; 5] =
    ["pytest==9.2.0", "pyarrow==27.0.0", "pandas==3.1.2", "polars==2.2.0", "cloudpickle==3.1.3"];

fn pytest(file: &str) -> Option<Command> {
    static FOLDER: std::sync::OnceLock<crate::process::Ended> = std::sync::OnceLock::new();
    let fetched = FOLDER.get_or_init(|| run(script("function-tools.sh").arg("python").args(PACKAGES)));
    if fetched.code != Some(0) {
        flott_testing::skip(&fetched.stderr);
        return None;
    }
    let mut command = Command::new("python3");
    command
        .args(["-m", "pytest", "-q", "-p", "no:cacheprovider", "--tb=short", file])
        .current_dir(root().join("python"));
    command
        .env("PYTHONPATH", format!("{}:{}", root().join("python").display(), fetched.stdout.trim()))
        .env("FLOTT_BIN", flott_path());
    Some(command)
}

#[test]
fn results_and_frames() {
    let Some(mut command) = pytest("tests/test_results.py") else { return };
    run(command.args(["-k", "not function"])).succeeded();
}

#[test]
fn decorated_functions() {
    let Some(mut command) = pytest("tests/test_results.py") else { return };
    run(command.args(["-k", "function"])).succeeded();
}

#[test]
fn the_table_api_and_the_manual() {
    let Some(mut command) = pytest("tests/test_tables.py") else { return };
    run(command.arg("tests/test_manual.py")).succeeded();
}

#[test]
fn jobs_on_a_cluster() {
    let Some(mut command) = pytest("tests/test_cluster.py") else { return };
    let cluster = Cluster::prepare(1).with(&["worker.slots=2"]).started();
    run(command.env("TEST_CLUSTER", &cluster.address)).succeeded();
}

#[test]
fn stream_jobs() {
    // Each process has its own deadline.
    for chosen in ["window or timers or sessions", "not (window or timers or sessions)"] {
        let Some(mut command) = pytest("tests/test_streams.py") else { return };
        run(command.args(["-k", chosen])).succeeded();
    }
}

#[test]
fn programs_of_pyflink() {
    let Some(mut command) = pytest("tests/test_programs.py") else { return };
    run(&mut command).succeeded();
}

#[test]
fn edits_that_would_misread_state_are_refused() {
    let Some(mut command) = pytest("tests/test_upgrades.py") else { return };
    run(&mut command).succeeded();
}

#[test]
fn classes_keys_and_newer_syntax() {
    let Some(mut command) = pytest("tests/test_pickling.py") else { return };
    run(&mut command).succeeded();
}

#[test]
fn tables_and_formats_of_pyflink() {
    let Some(mut command) = pytest("tests/test_pyflink.py") else { return };
    run(&mut command).succeeded();
}

#[test]
fn corner_cases_give_what_pyflink_gives() {
    let Some(mut command) = pytest("tests/test_likeness.py") else { return };
    run(&mut command).succeeded();
}

#[test]
fn tests_of_jobs() {
    let Some(mut command) = pytest("tests/test_testing.py") else { return };
    run(command.arg("../examples/python")).succeeded();
}

#[test]
fn http_services() {
    let Some(mut command) = pytest("tests/test_http.py") else { return };
    run(&mut command).succeeded();
}

#[test]
fn a_stream_job_is_exact_through_kills_and_rescales() {
    if flott_testing::is_long() { is_exact(4, "25", "1") } else { is_exact(1, "2", "") }
}

#[test]
fn a_stream_job_is_exact_through_an_upgrade() {
    is_exact(1, "0", "1");
}

fn is_exact(jobs: u32, faults: &str, upgrades: &str) {
    let cluster = Cluster::prepare(1).with(&["worker.slots=2"]).started();
    for seed in 0..jobs {
        let Some(mut command) = pytest("tests/test_ledger.py::test_it_is_exact_on_a_cluster") else { return };
        command.env("TEST_CLUSTER", &cluster.address).env("FAULTS", faults).env("SEED", seed.to_string());
        run(command.env("UPGRADES", upgrades)).succeeded();
    }
}

#[test]
fn a_stream_job_resumes_from_its_state_folder() {
    for chosen in ["released", "not (released or on_a_cluster)"] {
        let Some(mut command) = pytest("tests/test_ledger.py") else { return };
        run(command.args(["-k", chosen])).succeeded();
    }
}

#[test]
fn the_wheel_has_the_command_and_the_package_and_needs_no_other() {
    let folder = tempfile::tempdir().unwrap();
    let in_folder = |program: &str, words: &[&str]| {
        let mut command = Command::new(program);
        command
            .args(words)
            .current_dir(folder.path())
            .env_remove("FLOTT_BIN")
            .env_remove("FLOTT_COORDINATOR")
            .env("PYTHONPATH", "site");
        command
    };
    let mut install = in_folder("python3", &["-m", "pip", "install", "--quiet", "--target", "site"]);
    run(install.arg(root().join("python")).env("FLOTT_BIN", flott_path())).succeeded();
    let metadata = concat!("site/flott-", env!("CARGO_PKG_VERSION"), ".dist-info/extra_metadata");
    let notices =
        std::fs::read_to_string(folder.path().join(metadata).join("THIRD-PARTY-NOTICES.txt")).unwrap();
    for part in ["\ntokio 1.", "The LevelDB Authors", "zstd/LICENSE", "\npreact ", "Rust's standard library"]
    {
        assert!(notices.contains(part), "the notices lack {part}");
    }
    std::fs::write(folder.path().join("orders.csv"), "n\n1\n2\n").unwrap();
    let query = "SELECT SUM(n) AS total FROM 'orders.csv'";
    assert_eq!(run(&mut in_folder("env", &["site/bin/flott", "sql", "-e", query])).succeeded(), "total\n3\n");
    // -S hides the installed packages.
    let program = format!("import flott; print(flott.sql({query:?}).rows())");
    assert_eq!(run(&mut in_folder("python3", &["-S", "-c", &program])).succeeded(), "[(3,)]\n");
}
