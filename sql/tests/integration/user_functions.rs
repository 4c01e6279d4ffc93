//! Users' functions in Rust, Python and Java, and `CURRENT_WATERMARK`.

mod java;
mod python;
mod rust;
mod watermark;

use std::process::Command;

use flott_sql::{Outcome, Session};

use crate::harness::{STREAMING, Way};

const FOLDER: &str = "tests/integration/user_functions";

/// The path that `scripts/lib/function-tools.sh` prints. Only outside CI may it be missing.
pub fn tool(name: &str) -> Option<String> {
    let script = &format!("{}/../scripts/lib/function-tools.sh", flott_testing::crate_folder());
    let output = Command::new(script).arg(name).output().unwrap();
    let complaint = String::from_utf8_lossy(&output.stderr);
    if output.status.code() == Some(77) && std::env::var_os("CI").is_none_or(|value| value != "true") {
        eprintln!("{complaint}");
        return None;
    }
    assert!(output.status.success(), "{complaint}");
    Some(String::from_utf8(output.stdout).unwrap().trim().into())
}

fn session_in(way: &Way, setup: &str) -> Session {
    let mut session = Session::new();
    session.execute(&(way.settings() + setup)).unwrap();
    session
}

fn session(setup: &str) -> Session {
    session_in(&STREAMING, setup)
}

/// The final rows of the last statement, sorted.
#[track_caller]
fn rows(session: &mut Session, sql: &str) -> Vec<String> {
    let outcome = session.execute(sql).unwrap_or_else(|error| panic!("{sql}\n{error}")).pop().unwrap();
    folded(&outcome, |values| {
        Vec::from_iter(values.iter().map(|value| value.as_deref().unwrap_or("NULL"))).join(" | ")
    })
}

fn folded(outcome: &Outcome, spell: impl Fn(&[Option<String>]) -> String) -> Vec<String> {
    let mut rows = Vec::new();
    for (kind, values) in &outcome.rows {
        let line = spell(values);
        match kind {
            flott_sql::RowKind::Insert | flott_sql::RowKind::UpdateAfter => rows.push(line),
            _ => _ = rows.remove(rows.iter().position(|row| *row == line).unwrap()),
        }
    }
    rows.sort();
    rows
}

#[track_caller]
fn fails(session: &mut Session, sql: &str, parts: &[&str]) {
    let error = session.execute(sql).err().unwrap_or_else(|| panic!("no error for {sql}")).to_string();
    assert!(parts.iter().all(|part| error.contains(part)), "{sql}\nwanted {parts:?} in: {error}");
}
