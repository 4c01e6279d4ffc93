//! When checkpoints trigger, time out and abort.

use super::*;

#[test]
fn checkpoints_begin_an_interval_after_the_job_is_up_and_then_in_its_rhythm() {
    let mut leader = Leader::of(settings());
    assert_eq!(leader.ledger.next_due_ms(), Some(100));
    leader.pass(99);
    assert_eq!(leader.pending(), [0; 0]);
    leader.pass(1);
    assert_eq!(leader.pending(), [1]);
    // One at a time: the next begins when this one has ended.
    leader.pass(150);
    assert_eq!(leader.pending(), [1]);
    leader.complete(1, &[]);
    assert_eq!(leader.pending(), [2]);
    assert_eq!(leader.job().checkpoints().latest()[0].unwrap().stats.written_bytes, 20);
    assert_eq!(leader.job().checkpoints().latest()[0].unwrap().stats.manifest_bytes, 99);
    let details = leader.ledger.details(JOB, 1).unwrap();
    assert_eq!(details.parts.len(), 2);
}

#[test]
fn nothing_begins_while_a_worker_has_yet_to_return() {
    let mut leader = Leader::of(settings());
    leader.away = true;
    leader.pass(100);
    leader.pass(500);
    assert_eq!(leader.pending(), [0; 0]);
    assert!(
        leader.ledger.next_due_ms().is_some_and(|due_ms| due_ms > leader.clock_ms),
        "it looks again later"
    );
    leader.away = false;
    leader.pass(100);
    assert_eq!(leader.pending(), [1]);
}

#[test]
fn a_pause_is_kept_after_each_checkpoint() {
    let mut leader = Leader::of(CheckpointSettings { min_pause_ms: 70, ..settings() });
    leader.pass(100);
    leader.pass(80);
    leader.complete(1, &[]);
    leader.pass(69);
    assert_eq!(leader.pending(), [0; 0]);
    leader.pass(1);
    assert_eq!(leader.pending(), [2]);
}

#[test]
fn one_that_takes_too_long_is_given_up_with_who_was_missing() {
    let mut leader = Leader::of(settings());
    leader.pass(100);
    leader.part("source", 1, &["a"]);
    let deleted = deletions(leader.pass(1_000));
    assert_eq!(deleted.trees, [format!("{FOLDER}/chk-1")]);
    assert_eq!(deleted.files, [format!("{FOLDER}/shared/a")]);
    let failed = leader.job().checkpoints().latest()[2].unwrap().clone();
    let reason = format!("{:?}", failed.outcome);
    assert!(reason.contains("within 1000 ms; it waited for 'map' (1)"), "{reason}");
    // The files of a late part are not needed.
    leader.part("map", 1, &["b"]);
    assert_eq!(deletions(leader.pass(0)).files, [format!("{FOLDER}/shared/b")]);
}

#[test]
fn a_task_that_cannot_hand_in_fails_the_checkpoint_with_its_reason() {
    let mut leader = Leader::of(settings());
    leader.pass(100);
    let attempt = leader.attempt("map");
    let result = Err("no space left on device".to_string());
    let now = leader.now();
    leader.ledger.part(
        SnapshotReport {
            job: JOB,
            attempt,
            checkpoint: 1,
            handed_in: 0,
            result,
            storage: Default::default(),
        },
        now,
    );
    leader.pass(0);
    assert_eq!(leader.pending(), [0; 0]);
    let reason = format!("{:?}", leader.job().checkpoints().latest()[2]);
    assert!(reason.contains("no space left on device"), "{reason}");
}

#[test]
fn a_failure_of_the_job_gives_up_what_is_pending_and_an_interval_passes_after_it_is_up_again() {
    let mut leader = Leader::of(settings());
    leader.pass(100);
    leader.complete(1, &["a"]);
    leader.pass(100);
    leader.part("map", 2, &["a", "b"]);
    leader.report("map", TaskState::Failed);
    assert_eq!(leader.job().state(), JobState::Restarting);
    let deleted = deletions(leader.pass(0));
    assert_eq!(
        deleted.files,
        [format!("{FOLDER}/shared/b")],
        "the file of a checkpoint that is complete stays"
    );
    leader.report("source", TaskState::Canceled);
    leader.happen(Event::RestartDelayExpired { job: JOB, number: 0, at_ms: 0 });
    leader.pass(500);
    leader.run();
    leader.pass(99);
    assert_eq!(leader.pending(), [0; 0]);
    leader.pass(1);
    assert_eq!(leader.pending(), [3], "no id is given twice");
}
