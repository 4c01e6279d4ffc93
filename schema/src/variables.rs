//! The environment variables through which `flott run` and workers set a program's mode. A program may be
//! built with another version of Flott, so names and formats never change.

/// Addresses of the REST API of a cluster, `http://host:port[,host:port..]`: the program submits its jobs there. Not set: it runs
/// them in an embedded cluster.
pub const SUBMIT: &str = "FLOTT_SUBMIT";

/// With [`SUBMIT`]: `1` submits without waiting for the end of the jobs.
pub const DETACHED: &str = "FLOTT_DETACHED";

/// With [`SUBMIT`]: a file to which the program adds a line for each job: its id, or with [`PLAN_ONLY`] the job's plan as JSON.
pub const SUBMITTED: &str = "FLOTT_SUBMITTED";

/// With [`SUBMITTED`]: `1` makes the program write the plans of its jobs and run none.
pub const PLAN_ONLY: &str = "FLOTT_PLAN_ONLY";

/// A file to which the program adds a line for each job: how the states of the job's starting snapshot would
/// be restored, as JSON (`flott::PlannedRestore`). No job is run.
pub const RESTORE_PLAN: &str = "FLOTT_RESTORE_PLAN";

/// Settings that override all others: a JSON list of `key=value`. They are not separate variables, because
/// keys with a variable part have no variable name, and because they must override all variables under any
/// alias. A list that is too long for a variable is in a file, and the value is `@` and its path.
pub const DYNAMIC_PROPERTIES: &str = "FLOTT_DYNAMIC_PROPERTIES";

/// `json`: the summary of each job goes to the standard output as well, as one line of JSON.
pub const SUMMARY: &str = "FLOTT_SUMMARY";
