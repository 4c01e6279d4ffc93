//! What people see of a running pipeline, and their requests to it.

use std::sync::Mutex;
use std::thread::Thread;
use std::time::Duration;

use flott_connector_base::mirror::TableName;
use flott_dataflow::table_status;
use flott_schema::calendar::date_text;
use flott_schema::nearest::nearest;
use flott_schema::row_samples::{RESYNC_REQUESTED, RowSample, SampledRow};
use flott_schema::sync::lock;
use flott_schema::{Error, Result};

use super::state::Phase;
use super::tables::Tables;

const COLUMNS: [&str; 7] = ["table", "target", "phase", "rows", "time left", "lag", "last schema change"];
const REQUESTS_MAX: usize = 10_000;
const READING: &str = "reading";
const SWEEPING: &str = "removing stale rows";
const WAITING: &str = "waiting to be read";
const FOLLOWING: &str = "following";
const KEEPING: &str = "following, with rows that the source lacks";
const SKIPPED: &str = "not copied";
/// In the order in which they are listed.
const PHASES: [&str; 6] = [READING, SWEEPING, WAITING, SKIPPED, KEEPING, FOLLOWING];

#[derive(Clone)]
struct Line {
    name: TableName,
    target: String,
    phase: &'static str,
    rows: u64,
    left: Option<Duration>,
    /// The last change, or why it is not copied.
    note: String,
}

#[derive(Clone, Default)]
struct Status {
    lines: Vec<Line>,
    lag: Duration,
    retained_bytes: Option<u64>,
}

/// One for each process, across the attempts of its job.
#[derive(Default)]
pub struct Board {
    status: Mutex<Status>,
    requests: Mutex<Vec<String>>,
    supervisor: Mutex<Option<Thread>>,
}

/// Whether a user's text names the table.
pub(super) fn is_named(name: &TableName, text: &str) -> bool {
    name.table == text || name.to_string() == text
}

fn seconds(time: Duration) -> String {
    match time.as_secs() {
        ..10 => format!("{:.1} s", time.as_secs_f64()),
        all @ ..120 => format!("{all} s"),
        all => format!("{} min", all / 60),
    }
}

fn moment(ms: i64) -> String {
    let second = ms / 1000 % 86_400;
    format!("{}T{:02}:{:02}:{:02}Z", date_text(ms / 86_400_000), second / 3600, second / 60 % 60, second % 60)
}

impl Board {
    pub(super) fn update(&self, tables: &Tables, lag: Duration, retained_bytes: Option<u64>) {
        let copied = tables.links.iter().map(|link| {
            let (target, read) = (
                &tables.targets[link.target].state,
                link.work.as_ref().map(|work| (work.progress().1, work.began)),
            );
            let left = read.filter(|(rows, _)| (1..link.conversion.rows).contains(rows));
            Line {
                name: link.state.source.name.clone(),
                target: target.name.to_string(),
                phase: match link.state.phase {
                    Phase::Waiting { .. } => WAITING,
                    Phase::Reading { .. } => READING,
                    Phase::Following if target.must_sweep => SWEEPING,
                    Phase::Following if target.keeps_rows => KEEPING,
                    Phase::Following => FOLLOWING,
                },
                rows: link.state.rows + read.map_or(0, |(rows, _)| rows),
                left: left.map(|(rows, began)| {
                    began.elapsed().mul_f64((link.conversion.rows - rows) as f64 / rows as f64)
                }),
                note: link
                    .state
                    .last_change
                    .iter()
                    .map(|(ms, what)| format!("{}: {what}", moment(*ms)))
                    .collect(),
            }
        });
        let skipped = tables.skipped.iter().map(|one| Line {
            name: one.name.clone(),
            target: String::new(),
            phase: SKIPPED,
            rows: 0,
            left: None,
            note: one.why.clone(),
        });
        let mut lines = Vec::from_iter(copied.chain(skipped));
        lines.sort_by_key(|line| PHASES.iter().position(|phase| *phase == line.phase));
        *lock(&self.status) = Status { lines, lag, retained_bytes };
        *lock(&self.supervisor) = Some(std::thread::current());
    }

    /// The tables that are to be read again. They count as requested until they are [`taken`](Self::taken).
    pub(super) fn requests(&self) -> Vec<String> {
        lock(&self.requests).clone()
    }

    pub(super) fn taken(&self, count: usize) {
        lock(&self.requests).drain(..count);
    }

    /// For a terminal: a line for each table that is being read, and one for all. With whether any snapshot is due.
    pub fn report(&self) -> (Vec<String>, bool) {
        let status = lock(&self.status).clone();
        let line = |Line { name, phase, rows, left, .. }: &Line| {
            format!(
                "{name}: {phase}, {rows} rows{}",
                left.map(|left| format!(", {} left", seconds(left))).unwrap_or_default()
            )
        };
        let at_work = status.lines.iter().filter(|line| [READING, SWEEPING].contains(&line.phase)).map(line);
        let is_busy = status.lines.iter().any(|line| [READING, SWEEPING, WAITING].contains(&line.phase));
        (at_work.chain((!status.lines.is_empty()).then(|| status.summary())).collect(), is_busy)
    }
}

impl Status {
    fn summary(&self) -> String {
        let count =
            |phase: &&'static str| (self.lines.iter().filter(|line| line.phase == *phase).count(), *phase);
        let phases = PHASES
            .iter()
            .rev()
            .map(count)
            .filter(|(count, _)| *count > 0)
            .map(|(count, phase)| format!("{count} {phase}"));
        let retained = self
            .retained_bytes
            .map(|bytes| format!("; the source keeps {:.1} MB of log for the job", bytes as f64 / 1e6));
        let rows: u64 = self.lines.iter().map(|line| line.rows).sum();
        format!(
            "tables: {}; {rows} rows; lag {}{}",
            Vec::from_iter(phases).join(", "),
            seconds(self.lag),
            retained.unwrap_or_default()
        )
    }
}

impl table_status::Tables for Board {
    fn status(&self, filter: &str, limit: usize) -> RowSample {
        let (status, requests) = (lock(&self.status), self.requests());
        if status.lines.is_empty() {
            return RowSample::default();
        }
        let is_requested = |line: &Line| requests.iter().any(|text| is_named(&line.name, text));
        let mut lines =
            Vec::from_iter(status.lines.iter().filter(|line| line.name.to_string().contains(filter)));
        lines.sort_by_key(|line| !is_requested(line));
        let row = |line: &&Line| {
            let phase = if is_requested(line) { RESYNC_REQUESTED } else { line.phase };
            let (left, lag) = (line.left.map(seconds), (line.phase != SKIPPED).then(|| seconds(status.lag)));
            let values = [
                Some(line.name.to_string()),
                Some(line.target.clone()),
                Some(phase.into()),
                Some(line.rows.to_string()),
                left,
                lag,
                Some(line.note.clone()),
            ];
            SampledRow {
                kind: "+I".into(),
                values: values.map(|value| value.filter(|text| !text.is_empty())).into(),
            }
        };
        RowSample {
            operator: status.summary(),
            columns: COLUMNS.map(String::from).into(),
            rows: lines.iter().take(limit).map(row).collect(),
            skipped: lines.len().saturating_sub(limit) as u64,
            ..RowSample::default()
        }
    }

    fn resync(&self, table: &str) -> Result<()> {
        let (status, mut requests) = (lock(&self.status), lock(&self.requests));
        let copied = status.lines.iter().filter(|line| line.phase != SKIPPED);
        if !copied.clone().any(|line| is_named(&line.name, table)) {
            let names =
                Vec::from_iter(copied.flat_map(|line| [line.name.to_string(), line.name.table.clone()]));
            return Err(Error::user(format!("the pipeline copies no table '{table}'"))
                .suggesting(nearest(table, names.iter().map(String::as_str)), "`flott tables` lists them"));
        }
        if requests.len() >= REQUESTS_MAX {
            return Err(Error::user(format!("{REQUESTS_MAX} requests wait for the pipeline already")));
        }
        requests.push(table.into());
        lock(&self.supervisor).iter().for_each(Thread::unpark);
        Ok(())
    }
}
