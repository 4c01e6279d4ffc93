//! Where this program's jobs run.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};

use flott_schema::{Result, variables};

use crate::submit::Target;

/// The role of this process, determined by its environment.
pub enum ProcessRole {
    /// A standalone program: jobs run in an embedded cluster.
    Embedded,
    /// A client: jobs are submitted to a cluster.
    Client(Target),
    /// A dry run: reports the restore plans of its jobs, and runs none.
    Planner {
        /// The file to write the plans to.
        notes: PathBuf,
        /// Whether the jobs would run in an embedded cluster.
        alone: bool,
    },
    /// An executor: runs the job of this program that a worker assigns.
    Executor(flott_worker::executor::Environment),
}

impl ProcessRole {
    /// Determines the role of this process.
    pub fn of_this_process() -> Result<Self> {
        if let Some(environment) = flott_worker::executor::environment()? {
            return Ok(ProcessRole::Executor(environment));
        }
        let target = Target::of_this_process()?;
        if let Some(notes) = std::env::var_os(variables::RESTORE_PLAN).filter(|path| !path.is_empty()) {
            return Ok(ProcessRole::Planner { notes: notes.into(), alone: target.is_none() });
        }
        Ok(target.map_or(ProcessRole::Embedded, ProcessRole::Client))
    }

    /// Whether jobs have the machine to themselves.
    pub fn is_alone(&self) -> bool {
        matches!(self, ProcessRole::Embedded | ProcessRole::Planner { alone: true, .. })
    }
}

/// The zero-based index of this `execute` call. Client and executors agree on it, since they run the same
/// program.
pub fn next_execution() -> u32 {
    static EXECUTIONS: AtomicU32 = AtomicU32::new(0);
    EXECUTIONS.fetch_add(1, Ordering::Relaxed)
}
