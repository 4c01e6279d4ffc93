//! Gives an endless `INSERT` checkpoints, unless it has them or cannot.

use flott::internal::{Checkpoints, DEFAULT_INTERVAL, checkpoints_of};
use flott_planner::Plan;
use flott_schema::Result;
use flott_schema::config::options;
use flott_types::connector::IMPLIED_CHECKPOINTS;

use crate::settings::Resolved;

/// For sinks that show rows only at checkpoints, and that make no file of each.
const SHORT_INTERVAL: &str = "1 s";

/// Settles whether the job of a plan that writes takes checkpoints. Returns what is at risk if an endless one does not.
pub fn settle(plan: &mut Plan, settings: &mut Resolved) -> Result<Option<String>> {
    if settings.planner.is_batch {
        return Ok(None);
    }
    let (checkpoints, is_restored) =
        (checkpoints_of(&settings.engine)?, settings.engine.is_set(&options::RECOVERY_PATH));
    plan.set_has_snapshots(is_restored || checkpoints == Checkpoints::Taken);
    let interval = options::CHECKPOINTING_INTERVAL.key();
    let cause = match (checkpoints, plan.table_without_replay()) {
        _ if plan.is_bounded() || checkpoints == Checkpoints::Taken => return Ok(None),
        (Checkpoints::SwitchedOff, _) => format!("'{}' is false", options::CHECKPOINTING_ENABLED.key()),
        (_, Some(table)) => format!(
            "they would move the position from which table '{table}' is read; to allow that, SET '{interval}'"
        ),
        (Checkpoints::WithoutFolder, _) => {
            format!("no folder is known that all hosts share; SET '{}'", options::CHECKPOINTING_DIR.key())
        }
        _ => {
            let is_short = plan.commits_at_checkpoints() && !plan.writes_files_endlessly();
            settings.engine.set(interval, if is_short { SHORT_INTERVAL } else { DEFAULT_INTERVAL })?;
            if !is_restored {
                settings.engine.set(IMPLIED_CHECKPOINTS, &format!("{:08x}", plan.digest_of_tables()))?;
            }
            plan.set_has_snapshots(true);
            return Ok(None);
        }
    };
    let files = if plan.writes_files_endlessly() { ", and files appear only at checkpoints" } else { "" };
    Ok(Some(format!(
        "a failure ends this job and can leave wrong rows in its tables{files}. It takes no checkpoints, since {cause}"
    )))
}
