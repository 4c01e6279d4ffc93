//! When the files of subsumed checkpoints and ended jobs are deleted.

use super::*;

#[test]
fn shared_files_go_with_the_last_checkpoint_that_needs_them() {
    let mut leader = Leader::of(settings());
    leader.pass(100);
    assert_eq!(leader.complete(1, &["a", "b"]), []);
    leader.pass(100);
    let deleted = deletions(leader.complete(2, &["b", "c"]));
    assert_eq!(
        (deleted.files, deleted.trees),
        (vec![format!("{FOLDER}/shared/a")], vec![format!("{FOLDER}/chk-1")])
    );
    // A failed deletion is retried with the next one.
    let failed = Deletion { job: Some(JOB), files: vec!["x".into()], ..Deletion::default() };
    leader.ledger.not_deleted(failed);
    assert_eq!(leader.ledger.deletions_failed(), 1);
    leader.pass(100);
    let deleted = deletions(leader.complete(3, &["c"]));
    assert_eq!(deleted.files, [format!("{FOLDER}/shared/b"), "x".to_string()]);
}

#[test]
fn a_checkpoint_that_is_not_incremental_shares_nothing() {
    let mut leader = Leader::of(CheckpointSettings { incremental: false, ..settings() });
    leader.pass(100);
    let pending = leader.job().checkpoints().pending().next().unwrap().clone();
    assert_eq!((pending.kind, pending.shared_folder()), (SnapshotKind::FullCheckpoint, None));
    let leader = Leader::of(settings());
    let operation = OperationId(1);
    let request =
        |kind| leader.ledger.user_request(leader.job(), kind, Purpose::GoOn, None, operation).unwrap();
    assert_eq!(request(SnapshotKind::Checkpoint).kind, SnapshotKind::Checkpoint);
    assert_eq!(request(SnapshotKind::FullCheckpoint).kind, SnapshotKind::FullCheckpoint);
}

#[test]
fn a_job_that_fails_keeps_its_checkpoints() {
    let mut leader = Leader::of(settings());
    leader.pass(100);
    leader.complete(1, &["a"]);
    let failure = Some(flott_schema::control::TaskFailure {
        kind: flott_schema::ErrorKind::Configuration,
        vertex: "map".into(),
        subtask: 0,
        parallelism: 1,
        message: "refused".into(),
        backtrace: None,
        labels: Default::default(),
    });
    // The event as every version logs it: replayed, it still ends the job.
    let attempt = leader.attempt("map");
    leader.happen(Event::TaskStateChanged { job: JOB, attempt, state: TaskState::Failed, failure, at_ms: 0 });
    leader.report("source", TaskState::Canceled);
    assert_eq!((leader.job().state(), leader.job().restarts()), (JobState::Failed, 0));
    assert!(deletions(leader.pass(0)).is_empty());
}

#[test]
fn a_job_that_is_cancelled_before_it_has_recovered_keeps_its_checkpoints() {
    let mut leader = Leader::of(settings());
    leader.pass(100);
    leader.complete(1, &["a"]);
    leader.report("map", TaskState::Failed);
    leader.report("source", TaskState::Canceled);
    leader.happen(Event::CancelRequested { job: JOB, at_ms: 0 });
    assert_eq!(leader.job().state(), JobState::Canceled);
    assert!(deletions(leader.pass(0)).is_empty());
}

#[test]
fn a_job_without_a_checkpoint_counts_as_working_after_five_minutes() {
    let mut leader = Leader::of(CheckpointSettings { interval_ms: None, ..settings() });
    for number in 0..2 {
        assert!(leader.job().retries_refusal(0));
        leader.report("map", TaskState::Failed);
        leader.report("source", TaskState::Canceled);
        leader.happen(Event::RestartDelayExpired { job: JOB, number, at_ms: 0 });
        leader.run();
    }
    assert!(!leader.job().retries_refusal(299_999) && leader.job().retries_refusal(300_000));
}

#[test]
fn what_becomes_of_checkpoints_when_the_job_ends_is_the_users_choice() {
    use CheckpointRetention::{DeleteOnCancellation, NoExternalizedCheckpoints, RetainOnCancellation};
    for (retention, kept) in [
        (NoExternalizedCheckpoints, [false, false]),
        (DeleteOnCancellation, [false, false]),
        (RetainOnCancellation, [false, true]),
    ] {
        for (index, canceled) in [false, true].into_iter().enumerate() {
            let mut leader = Leader::of(CheckpointSettings { retention, ..settings() });
            leader.pass(100);
            leader.complete(1, &["a"]);
            if canceled {
                leader.happen(Event::CancelRequested { job: JOB, at_ms: 0 });
            }
            for vertex in ["source", "map"] {
                leader.report(vertex, if canceled { TaskState::Canceled } else { TaskState::Finished });
            }
            assert!(leader.job().state().is_terminal());
            let deleted = deletions(leader.pass(0));
            let trees = [format!("{FOLDER}/chk-1"), format!("{FOLDER}/shared")];
            let expected = if kept[index] { Vec::new() } else { trees.to_vec() };
            assert_eq!(deleted.trees, expected, "{retention:?}, canceled: {canceled}");
            assert_eq!(deleted.empty_folder.is_some(), !kept[index]);
        }
    }
}
