//! Faults that processes of a cluster inject into themselves, see `platform/faults/src/plan.rs`.

use std::cell::Cell;
use std::time::{Duration, Instant};

use tempfile::TempDir;

/// How long to wait for a fault to fire.
const DEADLINE: Duration = Duration::from_secs(60);

/// Kill points, used in order during one job. Brackets describe the state that each kill leaves. The points
/// of one line fire in sequence, the second during recovery from the first.
pub const POINTS: &[&str] = &[
    // The leader, while sending orders: [none sent], [sent to one of two workers].
    "coordinator/leader.order@1",
    "coordinator/leader.order@2",
    // All tasks acknowledged: [no manifest], [half a manifest, under a temporary name], [a whole one, under a
    // temporary name], [an unannounced one].
    "coordinator/leader.manifest@1",
    "coordinator/storage.half@1",
    "coordinator/storage.rename@1",
    "coordinator/storage.renamed@1",
    "coordinator/leader.stored@1",
    "coordinator/leader.complete@1",
    // Committed to the log: [no task notified], [tasks on one of two workers notified].
    "coordinator/leader.committed@1",
    "coordinator/leader.ended@1",
    "coordinator/leader.ended@2",
    // [A completed checkpoint, and older ones not yet deleted.]
    "coordinator/leader.delete-folder@1",
    "coordinator/storage.delete@2",
    // An executor, at the barrier: [not started], [sinks flushed, nothing submitted], [submitted],
    // [forwarded], [part files being synced to disk].
    "executor/task.barrier@2",
    "executor/sink.prepare@1",
    "executor/sink.prepared@1",
    "executor/task.passed@3",
    "executor/sink.sync@1",
    // After the barrier: [rows in memory], [in the database], [some files stored], [a file under a temporary
    // name], [an unreferenced file].
    "executor/rows.write@1",
    "executor/rows.written@1",
    "executor/storage.half@1",
    "executor/storage.rename@1",
    "executor/storage.renamed@2",
    // [All files stored, nothing reported], [reported by some tasks].
    "executor/task.report@2",
    "executor/task.reported@1",
    // Checkpoint complete: [nothing committed], [some files visible], [all files of a task visible, but not
    // recorded as such].
    "executor/task.ended@2",
    "executor/sink.commit@1",
    "executor/sink.rename@2",
    "executor/sink.renamed@1",
    "executor/sink.committed@1",
    // Killed again during the restart: [nothing fetched], [some files fetched], [all], [files of the previous
    // attempt not yet recommitted].
    "executor/task.barrier@1 executor/task.restore@1",
    "executor/task.barrier@1 executor/restore.file@2",
    "executor/task.barrier@1 executor/task.restored@1",
    "executor/sink.commit@1 executor/sink.recommit@1",
];

/// A cluster's fault plan, which can be changed at run time.
pub struct Faults {
    folder: TempDir,
    life: Cell<u64>,
}

/// Splits an entry of [`POINTS`] into role and point.
pub fn role_and_point(word: &str) -> (&str, &str) {
    let (place, _) = word.split_once('@').expect("a passage");
    place.split_once('/').expect("a role")
}

/// A fault that has fired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Strike {
    pub role: String,
    pub process: i32,
    pub point: String,
    /// True for a killed process, false for a failed write.
    pub killed: bool,
}

impl Faults {
    /// Creates an empty plan.
    pub fn new() -> Self {
        Faults { folder: tempfile::tempdir().unwrap(), life: Cell::new(0) }
    }

    /// Environment variables for the cluster's processes.
    pub fn environment(&self, seed: u64) -> Vec<(&'static str, String)> {
        self.environment_with(seed, "")
    }

    /// Like `environment`, with permanent fault rules.
    pub fn environment_with(&self, seed: u64, rules: &str) -> Vec<(&'static str, String)> {
        vec![("FLOTT_FAULTS", format!("seed={seed},folder={},{rules}", self.folder.path().display()))]
    }

    /// Replaces the active fault rules. Returns the plan number under which fired faults are recorded.
    pub fn arm(&self, rules: &str) -> u64 {
        let life = self.life.get() + 1;
        self.life.set(life);
        // Replace atomically: a partial plan would parse as a different one.
        let new = self.folder.path().join("plan.new");
        std::fs::write(&new, format!("life={life},{rules}")).unwrap();
        std::fs::rename(new, self.folder.path().join("plan")).unwrap();
        life
    }

    /// Processes killed under this plan number.
    pub fn killed(&self, life: u64) -> Vec<Strike> {
        self.struck(life).into_iter().filter(|strike| strike.killed).collect()
    }

    /// Faults fired under this plan number.
    pub fn struck(&self, life: u64) -> Vec<Strike> {
        let text = std::fs::read_to_string(self.folder.path().join("struck")).unwrap_or_default();
        let strikes = text.lines().map(|line| {
            let words: Vec<&str> = line.split(' ').collect();
            let [of, role, process, point, action, ..] = words[..] else {
                panic!("no mark of a fault: '{line}'")
            };
            let process = process.parse().unwrap();
            (
                of.parse::<u64>().unwrap(),
                Strike { role: role.into(), process, point: point.into(), killed: action == "Kill" },
            )
        });
        strikes.filter(|(of, _)| *of == life).map(|(_, strike)| strike).collect()
    }

    /// Arms kills at the points of a line of [`POINTS`].
    pub fn arm_kills(&self, line: &str) -> u64 {
        self.arm(&line.replace('@', "=kill@"))
    }

    /// Waits until a fault has fired at this point.
    #[track_caller]
    pub fn wait_for(&self, life: u64, point: &str, what: impl Fn() -> String) -> Strike {
        let armed = Instant::now();
        loop {
            if let Some(strike) = self.struck(life).into_iter().find(|strike| strike.point == point) {
                return strike;
            }
            assert!(armed.elapsed() < DEADLINE, "nothing has passed {point}: {}", what());
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}
