//! Flink's `sql-client` and JDBC driver, unchanged.

use std::process::Command;

use super::Gateway;
use crate::process::{root, run};
use crate::servers::{fetch, script};

fn client(name: &str) -> Option<Command> {
    flott_testing::or_skip(fetch(&mut script("flink-gateway-clients.sh")))?;
    let mut command = script("flink-gateway-clients.sh");
    command.arg(name).current_dir(root().join("tests/sql_gateway"));
    Some(command)
}

#[test]
fn the_sql_client_runs_a_script() {
    let Some(mut command) = client("sql-client") else { return };
    let (gateway, history) = (Gateway::start(&[]), tempfile::NamedTempFile::new().unwrap());
    let shown = run(command
        .args(["gateway", "--endpoint", &gateway.url, "-f", "client.sql", "--history"])
        .arg(history.path()))
    .stdout;
    let mut rest = &*shown;
    let results = [
        "total |",
        " INT |",
        "CREATE TABLE `",
        "Aggregate",
        "| +I |",
        "<NULL> |",
        "[4] |",
        "Job ID: ",
        "Job ID: ",
        "Job ID: ",
        "| 10 |",
    ];
    for wanted in results.into_iter().chain(["unknown table or view `total`"]) {
        rest = rest.split_once(wanted).unwrap_or_else(|| panic!("no {wanted:?} in {shown}")).1;
    }
}

#[test]
fn the_jdbc_driver_reads_metadata_and_typed_rows() {
    let Some(mut command) = client("java") else { return };
    let (gateway, folder) = (Gateway::start(&[]), tempfile::tempdir().unwrap());
    let shown =
        run(command.args(["Driver.java", gateway.url.trim_start_matches("http://")]).arg(folder.path()))
            .succeeded();
    let wanted = [
        "default_catalog.shop",
        "default_catalog;",
        "default_database;default_catalog;",
        "shop;default_catalog;",
        "b;null;",
        "é;3;",
        "true;1;9007199254740993;1.5;12.30;[1, -1];2026-01-02;03:04:05;2026-01-02 03:04:05.678;{a=1};",
        "true",
    ];
    assert_eq!(Vec::from_iter(shown.lines()), wanted);
}
