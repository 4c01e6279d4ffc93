//! What a SQL job computes, for display. The client writes it into the job's configuration, free of secrets.

use serde::{Deserialize, Serialize};

use crate::machine::JobRecord;

/// The job parameter that holds a [`SqlDescription`] as JSON.
pub const DESCRIPTION_KEY: &str = "pipeline.global-job-parameters.sql-description";

/// The job parameter from which executors build a SQL job. The word `secret` masks its value.
/// The plans of a Table API job have keys that begin with it.
pub const SQL_KEY: &str = "pipeline.global-job-parameters.sql-with-secrets";

/// Coordinators store it with the job, so fields are added with defaults, and never renamed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SqlDescription {
    /// The statement that is the job.
    pub statement: String,
    /// The `CREATE` statements of the tables and views that it uses.
    pub definitions: Vec<String>,
    /// The operators that the planner made, inputs first.
    pub operators: Vec<OperatorDescription>,
}

/// An operator's keys, conditions and expressions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperatorDescription {
    /// Its name in the job graph: `Calc[4]`.
    pub name: String,
    /// As in `EXPLAIN`: `select=[id], where=[(id > 7)]`.
    pub detail: String,
}

impl SqlDescription {
    /// `None` for other jobs, and for those of clients that send none.
    pub fn of(job: &JobRecord) -> Option<Self> {
        serde_json::from_str(job.setting(DESCRIPTION_KEY)?).ok()
    }
}

/// The `table.*` settings of a SQL job, which travel with its plan.
pub fn planner_settings(job: &JobRecord) -> Vec<(String, String)> {
    #[derive(Deserialize)]
    struct Shipment {
        settings: Vec<(String, String)>,
    }
    let shipment = job.setting(SQL_KEY).and_then(|text| serde_json::from_str::<Shipment>(text).ok());
    shipment.map(|shipment| shipment.settings).unwrap_or_default()
}
