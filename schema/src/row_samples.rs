//! A look at the rows that an operator emits. Coordinators, workers and executors pass these on as JSON.

use serde::{Deserialize, Serialize};

pub const ROWS_MAX: usize = 1000;
pub const WAIT_MS_MAX: u64 = 2000;
/// The phase of a table until its pipeline has taken the request.
pub const RESYNC_REQUESTED: &str = "resync requested";

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SampleRequest {
    /// The first that names an operator counts. The empty one stands for the input of the job's first sink.
    pub names: Vec<String>,
    /// `COLUMN=VALUE`, or text that a value contains.
    pub filter: String,
    pub limit: usize,
    pub wait_ms: u64,
    /// Asks a pipeline for the status of its tables instead.
    pub is_for_tables: bool,
    /// A table that the pipeline is to read again first.
    pub resync: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RowSample {
    /// Empty if no name was known.
    pub operator: String,
    pub columns: Vec<String>,
    pub rows: Vec<SampledRow>,
    /// The rows that were emitted meanwhile, and how many of them nobody looked at.
    pub emitted: u64,
    pub skipped: u64,
    /// The operators that can be watched.
    pub operators: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SampledRow {
    /// `+I`, `-U`, `+U` or `-D`.
    pub kind: String,
    pub values: Vec<Option<String>>,
}

impl RowSample {
    /// Adds that of another process.
    pub fn merge(&mut self, other: RowSample, limit: usize) {
        for name in other.operators {
            if !self.operators.contains(&name) {
                self.operators.push(name);
            }
        }
        if self.operator.is_empty() {
            (self.operator, self.columns) = (other.operator, other.columns);
        }
        let taken = other.rows.len().min(limit.saturating_sub(self.rows.len()));
        self.emitted += other.emitted;
        self.skipped += other.skipped + (other.rows.len() - taken) as u64;
        self.rows.extend(other.rows.into_iter().take(taken));
    }
}
