//! Runs a script under given settings and folds its changelog.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread;
use std::time::Duration;

use flott_sql::{Outcome, RowKind, Session};

/// A script that takes longer counts as hung.
pub const TIME_LIMIT: Duration = Duration::from_secs(900);
/// Small jobs spend much of their time waiting, so this may exceed the cores.
const CASES_AT_ONCE: usize = 4;
const ROWS_SHOWN: usize = 6;

/// Settings that must not change a query's final table.
pub struct Way {
    pub name: &'static str,
    pub mode: &'static str,
    pub tasks: u32,
    pub batch_rows: u32,
    pub more: &'static str,
}

pub const STREAMING: Way = Way { name: "streaming", mode: "streaming", tasks: 1, batch_rows: 4096, more: "" };
pub const BATCH: Way = Way { name: "batch", mode: "batch", tasks: 2, ..STREAMING };
pub const SINGLE_ROWS: Way = Way { name: "1 row, 4 tasks", tasks: 4, batch_rows: 1, ..STREAMING };
pub const FOUR_TASKS: Way = Way {
    name: "7 rows, 4 tasks, multi-join",
    tasks: 4,
    batch_rows: 7,
    more: "SET 'table.optimizer.multi-join.enabled' = 'true';",
    ..STREAMING
};
pub const TINY_BUDGET: Way = Way {
    name: "tiny budget",
    batch_rows: 3,
    more: "SET 'state.backend.type' = 'rocksdb'; SET 'state.backend.rocksdb.memory.fixed-per-slot' = '1 kb';",
    ..STREAMING
};
/// Nothing expires so soon, but the plans differ.
pub const EXPIRING: Way = Way {
    name: "time to live",
    tasks: 2,
    batch_rows: 5,
    more: "SET 'table.exec.state.ttl' = '1 d';",
    ..STREAMING
};
pub const NO_RULES: Way = Way {
    name: "no rules",
    batch_rows: 16,
    more: "SET 'table.optimizer.rules-enabled' = 'false';",
    ..STREAMING
};

impl Way {
    pub fn settings(&self) -> String {
        let Way { mode, tasks, batch_rows, more, .. } = self;
        format!(
            "SET 'execution.runtime-mode' = '{mode}'; SET 'parallelism.default' = '{tasks}';
             SET 'table.exec.batch-size' = '{batch_rows}'; SET 'table.local-time-zone' = 'UTC';
             SET 'pipeline.auto-watermark-interval' = '1 ms'; SET 'restart-strategy.type' = 'none'; {more}\n"
        )
    }

    /// Runs `sql` after `setup`. Only the inner error is a proper refusal of `sql`.
    pub fn execute(&self, setup: &str, sql: &str) -> Result<Result<Vec<Outcome>, String>, String> {
        let (setup, sql) = (self.settings() + setup, sql.to_owned());
        let (sender, receiver) = sync_channel(1);
        thread::spawn(move || {
            let mut session = Session::new();
            let ready = session.execute(&setup).map_err(|error| format!("setup failed: {error}"));
            let _ = sender.send(ready.map(|_| session.execute(&sql).map_err(|error| error.to_string())));
        });
        match receiver.recv_timeout(TIME_LIMIT) {
            Ok(Ok(Err(message))) if message.contains("panic") => Err(message),
            Ok(result) => result,
            Err(RecvTimeoutError::Timeout) => Err(format!("no end after {TIME_LIMIT:?}")),
            Err(RecvTimeoutError::Disconnected) => Err("panicked".into()),
        }
    }

    /// A line of column names and types, then a line for each final row, in order of arrival.
    pub fn table(&self, setup: &str, sql: &str) -> Result<Vec<String>, String> {
        let outcome = self.execute(setup, sql)??.pop().ok_or("no result")?;
        let header: Vec<_> = outcome.columns.iter().map(|one| format!("{} {}", one.name, one.ty)).collect();
        let mut lines = vec![Some(header.join(" | "))];
        let mut places: HashMap<String, Vec<usize>> = HashMap::new();
        for (kind, values) in &outcome.rows {
            let line = values.iter().map(|value| spell(value.as_deref())).collect::<Vec<_>>().join(" | ");
            if self.mode == "batch" && *kind != RowKind::Insert {
                return Err(format!("{kind:?} in batch mode: {line}"));
            }
            let at = places.entry(line.clone()).or_default();
            if matches!(kind, RowKind::Insert | RowKind::UpdateAfter) {
                at.push(lines.len());
                lines.push(Some(line));
            } else {
                lines[at.pop().ok_or_else(|| format!("{kind:?} of a row that is not there: {line}"))?] = None;
            }
        }
        Ok(lines.into_iter().flatten().collect())
    }
}

fn spell(value: Option<&str>) -> &str {
    match value {
        None => "NULL",
        Some("") => "(empty)",
        Some(text) => text,
    }
}

/// Compares two multisets of lines.
pub fn same_rows(wanted: &[String], found: &[String]) -> Result<(), String> {
    let mut surplus: HashMap<&str, i64> = HashMap::new();
    wanted.iter().for_each(|line| *surplus.entry(line).or_default() -= 1);
    found.iter().for_each(|line| *surplus.entry(line).or_default() += 1);
    let mut wrong: Vec<_> = surplus.into_iter().filter(|(_, count)| *count != 0).collect();
    if wrong.is_empty() {
        return Ok(());
    }
    wrong.sort_unstable();
    let shown: Vec<_> =
        wrong.iter().take(ROWS_SHOWN).map(|(line, count)| format!("    {count:+} {line}")).collect();
    Err(format!("{} lines differ (- missing, + surplus):\n{}", wrong.len(), shown.join("\n")))
}

/// Tries each way, and names together those that fail alike.
pub fn in_each_way(
    title: &str,
    ways: &[&Way],
    check: &dyn Fn(&Way) -> Result<(), String>,
) -> Result<(), String> {
    let failures: Vec<_> = ways.iter().filter_map(|way| Some((way.name, check(way).err()?))).collect();
    let mut report = title.to_owned();
    for alike in failures.chunk_by(|a, b| a.1 == b.1) {
        let names: Vec<_> = alike.iter().map(|(name, _)| *name).collect();
        report += &format!("\n  [{}] {}", names.join("; "), alike[0].1);
    }
    if failures.is_empty() { Ok(()) } else { Err(report) }
}

/// Checks every case, then reports all failures.
pub fn check_all<T: Sync>(what: &str, cases: &[T], check: impl Fn(&T) -> Result<(), String> + Sync) {
    assert!(!cases.is_empty(), "there are no {what}");
    let next = AtomicUsize::new(0);
    let work = || -> Vec<String> {
        std::iter::from_fn(|| cases.get(next.fetch_add(1, Ordering::Relaxed)))
            .filter_map(|case| check(case).err())
            .collect()
    };
    let mut failures: Vec<String> = thread::scope(|scope| {
        let threads: Vec<_> = (0..CASES_AT_ONCE).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    failures.sort();
    println!("{what}: {} passed, {} failed", cases.len() - failures.len(), failures.len());
    assert!(failures.is_empty(), "\n{}\n", failures.join("\n\n"));
}
