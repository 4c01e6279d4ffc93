//! What a database provides, and what it is given.

use std::sync::Arc;

use flott_connector_base::options::{OptionSpec, Options};
use flott_dataflow::context::OperatorMetrics;
use flott_dataflow::notices;
use flott_schema::control::FAILURE_TEXT_BYTES_MAX;
use flott_schema::ids::JobId;
use flott_schema::{Error, Result};

use crate::progress::Progress;
use crate::{Batches, Output, Startup, Table};

/// Leaves room for the name of the source, which lists its tables.
const PROBLEMS_BYTES_MAX: usize = FAILURE_TEXT_BYTES_MAX * 3 / 4;

/// A kind of server whose changes can be captured.
pub trait Database: Sized + 'static {
    /// A table's options that are this database's own, such as the address.
    type Settings: Clone + Send + Sync + 'static;
    type Progress: Progress;

    /// The value of the option `connector`.
    const NAME: &'static str;
    /// The options besides [`OPTIONS`](crate::OPTIONS).
    const OPTIONS: &'static [OptionSpec];
    /// The option with the pattern for what holds the tables: `schema-name` or `database-name`.
    const NAMESPACE: &'static str;
    const STARTUPS: &'static [Startup];
    /// What `'debezium.snapshot.mode' = 'never'` means.
    const WITHOUT_SNAPSHOT: Startup;

    /// Asks no server.
    fn settings(options: &Options<'_>) -> Result<Self::Settings>;

    /// Tables share a source if this and their startup mode are equal. It holds no secret.
    fn group(settings: &Self::Settings) -> String;

    /// A part of the source's uid, so it must not depend on the host or the tables. It may be empty.
    fn label(settings: &Self::Settings) -> String;

    /// Runs on a thread of its own, until a bounded read has ended or the task has. Any error fails the task.
    fn capture(capture: Capture<Self>) -> Result<()>;

    /// Whether the error only means that the log lacks changes of the right server.
    #[doc(hidden)]
    fn needs_new_snapshot(_error: &Error) -> bool {
        false
    }

    /// Removes what keeps a new capture from starting, after one with this progress has lost its log.
    #[doc(hidden)]
    fn release(_settings: &Self::Settings, _progress: &Self::Progress) -> Result<()> {
        Ok(())
    }
}

/// One attempt of a source.
#[non_exhaustive]
pub struct Capture<D: Database> {
    /// At least one, in the order of the job. All have the same [`Table::startup`].
    pub tables: Vec<Table>,
    /// For each of `tables`.
    pub settings: Vec<D::Settings>,
    pub output: Output<D::Progress>,
    pub job: JobId,
    /// Counts the job's deployments of the source, from 0. It may have failed before its first checkpoint.
    pub attempt: u32,
    /// Whether the progress comes from a checkpoint or savepoint.
    pub is_restored: bool,
    /// Without periodic checkpoints, [`Output::completed`] may never have anything. The user has been warned.
    pub takes_checkpoints: bool,
    /// Set if the job takes checkpoints that nobody has asked for. See [`IMPLIED_CHECKPOINTS`](flott_types::connector::IMPLIED_CHECKPOINTS).
    #[doc(hidden)]
    pub implied_for: Option<String>,
    pub(crate) batch_rows: usize,
    pub(crate) metrics: Arc<OperatorMetrics>,
}

impl<D: Database> Capture<D> {
    /// Empty batches, for one thread.
    pub fn batches(&self) -> Batches {
        Batches::new(&self.tables, self.batch_rows, &self.metrics)
    }

    pub fn startup(&self) -> Startup {
        self.tables[0].startup
    }
}

/// What the check at the start has found.
#[derive(Default)]
pub struct Problems {
    /// For the first line, since the notice of a restart shows no other.
    first: Option<String>,
    lines: Vec<String>,
}

impl Problems {
    /// `remedy` is a statement, if one helps.
    pub fn add(&mut self, problem: impl AsRef<str>, remedy: impl AsRef<str>) {
        let line = format!("\n  - {}: {}", problem.as_ref(), remedy.as_ref());
        self.first.get_or_insert_with(|| problem.as_ref().into());
        if !self.lines.contains(&line) {
            self.lines.push(line);
        }
    }

    /// Each with its remedy.
    #[doc(hidden)]
    pub fn each(&self) -> Vec<String> {
        self.lines.iter().map(|line| line.trim_start_matches(['\n', ' ', '-']).into()).collect()
    }

    /// Names them all, if there are any. `server` is like `PostgreSQL at db:5432`.
    pub fn text(&self, server: &str) -> Option<String> {
        let (first, lines) = (self.first.as_ref()?, self.lines.concat());
        let more = if self.lines.len() > 1 {
            format!(" (and {} more)", self.lines.len() - 1)
        } else {
            String::new()
        };
        Some(format!("cannot capture from {server}: {first}{more}{lines}"))
    }

    /// Fails with the [`text`](Self::text). A long one goes to the log, since the job would cut it inside a statement.
    pub fn check(self, server: &str) -> Result<()> {
        let Some(mut text) = self.text(server) else { return Ok(()) };
        if text.len() > PROBLEMS_BYTES_MAX {
            notices::say(&text);
            let mut left_out = 0;
            for line in self.lines.iter().rev() {
                if text.len() <= PROBLEMS_BYTES_MAX {
                    break;
                }
                text.truncate(text.len() - line.len());
                left_out += 1;
            }
            text += &format!("\n  - and {left_out} more; a warning in the job's log has the whole list");
        }
        Err(Error::configuration(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_names_the_first_problem() {
        let mut problems = Problems::default();
        assert_eq!(problems.text("db"), None);
        problems.add("no log", "turn it on");
        problems.add("no right", "GRANT it;");
        let text =
            "cannot capture from db: no log (and 1 more)\n  - no log: turn it on\n  - no right: GRANT it;";
        assert_eq!(problems.text("db").unwrap(), text);
    }
}
