//! `examples/apps/warehouse`, started as a user does.

use std::process::Command;

use super::{Running, get};
use crate::process::run;
use crate::servers::sql::eventually;
use crate::servers::{fetch, script};

#[test]
fn a_migration_shows_up_in_clickhouse() {
    for server in ["postgres.sh", "clickhouse.sh"] {
        let Some(()) = flott_testing::or_skip(fetch(&mut script(server))) else { return };
    }
    let (page, port) = (flott_ports::address(), || flott_ports::address().port().to_string());
    let running =
        Running::start("warehouse", page, &[("POSTGRES_PORT", port()), ("CLICKHOUSE_PORT", port())]);
    let shell = |text| run(Command::new("sh").args(["-c", &running.line_with(text)])).succeeded();
    assert!(!get(page, "/content").contains("channel"));
    shell("migration.sql");
    eventually(
        || ["<th>channel</th>", "<td>web</td>", "WELCOME"].map(|text| get(page, "/content").contains(text)),
        [true; 3],
    );
    assert!(shell(" verify ").contains("orders: equal, 20000 rows"));
}
