//! One-line messages about a job's failures and recoveries, for a waiting user.
//!
//! Used to display running jobs, embedded or on a cluster. Must never repeat a line, or report the terminal
//! failure, which is the job's result.

use std::sync::atomic::{AtomicBool, Ordering};

use flott_schema::variables;

/// A failure of a job.
#[derive(Clone, Debug)]
pub struct Failure {
    /// When the failure was recorded (milliseconds since 1970).
    pub at_ms: u64,
    /// Location and cause; only the first line is used.
    pub message: String,
}

/// The snapshot that tasks were restored from.
#[derive(Clone, Debug)]
pub struct Restored {
    /// The id of the snapshot.
    pub checkpoint: u64,
    pub folder: String,
    /// Restore time (milliseconds since 1970).
    pub at_ms: u64,
}

/// Tracks what has been reported about a job.
#[derive(Debug, Default)]
pub struct Restarts {
    /// Time of the last reported failure.
    told_ms: u64,
    /// Whether the recovery is still to be reported.
    waits: bool,
}

impl Restarts {
    /// Called on restart: returns the messages for these failures, which may be in any order.
    pub fn failed(&mut self, failures: impl IntoIterator<Item = Failure>) -> Vec<String> {
        let mut new: Vec<Failure> =
            failures.into_iter().filter(|failure| failure.at_ms > self.told_ms).collect();
        new.sort_by_key(|failure| failure.at_ms);
        if let Some(last) = new.last() {
            (self.told_ms, self.waits) = (last.at_ms, true);
        }
        let line = |failure: Failure| {
            let reason = failure.message.lines().next().unwrap_or_default().trim();
            format!("failure: {reason}; the job is restarted")
        };
        new.into_iter().map(line).collect()
    }

    /// Whether the recovery is still to be reported.
    pub fn waits(&self) -> bool {
        self.waits
    }

    /// Called on redeployment: returns the recovery message, if one is due.
    pub fn goes_on(&mut self, restored: Option<Restored>) -> Option<String> {
        if !std::mem::take(&mut self.waits) {
            return None;
        }
        Some(match restored.filter(|restored| restored.at_ms >= self.told_ms) {
            Some(Restored { checkpoint, folder, .. }) => {
                format!("the job resumes from snapshot {checkpoint} in {folder}")
            }
            None => "the job restarts with empty state: it has no complete checkpoint".into(),
        })
    }
}

static ADVISES_FLAG_ONLY: AtomicBool = AtomicBool::new(false);

/// For programs with a `-s` flag of their own: advice names it, and does not repeat their arguments.
pub fn advise_flag_only() {
    ADVISES_FLAG_ONLY.store(true, Ordering::Relaxed);
}

static ADVISES_SAME_COMMAND: AtomicBool = AtomicBool::new(false);

/// For a job with `--state`.
pub fn advise_same_command() {
    ADVISES_SAME_COMMAND.store(true, Ordering::Relaxed);
}

/// Advice on resuming from the snapshot that an ended job of this program left.
pub fn advice(folder: &str) -> String {
    if ADVISES_SAME_COMMAND.load(Ordering::Relaxed) {
        return "to resume, run the same command again".into();
    }
    if ADVISES_FLAG_ONLY.load(Ordering::Relaxed) {
        return format!("to resume from its newest snapshot, run it again with -s {}", quoted(folder));
    }
    let variable = |name: &str| std::env::var(name).ok();
    let properties = variable(variables::DYNAMIC_PROPERTIES);
    let properties: Vec<String> =
        properties.and_then(|pairs| serde_json::from_str(&pairs).ok()).unwrap_or_default();
    let arguments: Vec<String> =
        std::env::args_os().map(|argument| argument.to_string_lossy().into_owned()).collect();
    let command = command(folder, variable(variables::SUBMIT).as_deref(), &properties, &arguments);
    format!("to resume from its newest snapshot: {command}")
}

/// The command that starts the program again from a snapshot, in the same cluster and with the same settings.
fn command(folder: &str, cluster: Option<&str>, properties: &[String], program: &[String]) -> String {
    // Set by the flags of the previous run.
    let is_kept = |pair: &&String| !pair.starts_with(RECOVERY_KEYS);
    let properties = properties.iter().filter(is_kept).flat_map(|pair| ["-D", pair]);
    let cluster = cluster.into_iter().flat_map(|addresses| ["-m", addresses]);
    let words = ["flott", "run", "-s", folder].into_iter().chain(cluster).chain(properties);
    let words: Vec<String> = words.chain(program.iter().map(String::as_str)).map(quoted).collect();
    words.join(" ")
}

/// Prefix of the restore configuration keys.
const RECOVERY_KEYS: &str = "execution.state-recovery.";

/// Quotes an argument for the shell.
fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "-_./:=,@%+".contains(c);
    match !word.is_empty() && word.chars().all(is_plain) {
        true => word.to_string(),
        false => format!("'{}'", word.replace('\'', "'\\''")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure(at_ms: u64, message: &str) -> Failure {
        Failure { at_ms, message: message.into() }
    }

    #[test]
    fn every_failure_and_what_follows_it_is_told_once() {
        let mut restarts = Restarts::default();
        assert_eq!(restarts.goes_on(None), None);
        let told = restarts.failed([failure(20, "no rule\n  at rules.txt"), failure(10, "no file")]);
        assert_eq!(
            told,
            ["failure: no file; the job is restarted", "failure: no rule; the job is restarted"]
        );
        assert!(restarts.failed([failure(20, "no rule")]).is_empty() && restarts.waits());
        let restored = |at_ms| Some(Restored { checkpoint: 4, folder: "file:///chk-4".into(), at_ms });
        assert_eq!(
            restarts.goes_on(restored(25)).unwrap(),
            "the job resumes from snapshot 4 in file:///chk-4"
        );
        assert_eq!(restarts.goes_on(restored(25)), None);
        // An earlier restore does not apply to this restart.
        restarts.failed([failure(30, "no slots")]);
        assert!(restarts.goes_on(restored(25)).unwrap().contains("empty state"));
    }

    #[test]
    fn the_command_to_go_on_can_be_given_to_a_shell() {
        let words = |words: &[&str]| words.iter().map(|word| word.to_string()).collect::<Vec<_>>();
        let properties =
            words(&["execution.state-recovery.path=/old", "execution.checkpointing.interval=10 s"]);
        let program = words(&["target/release/my_job", "it's in", "out"]);
        assert_eq!(
            command("/c/chk-7", Some("host:8081"), &properties, &program),
            r"flott run -s /c/chk-7 -m host:8081 -D 'execution.checkpointing.interval=10 s' target/release/my_job 'it'\''s in' out"
        );
        assert_eq!(
            command("/c/chk-7", None, &[], &program[..1]),
            "flott run -s /c/chk-7 target/release/my_job"
        );
    }
}
