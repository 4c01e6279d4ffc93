//! Savepoints, and how checkpoints make way for them.

use super::*;

#[test]
fn a_savepoint_is_never_deleted_and_shares_nothing() {
    let mut leader = Leader::of(CheckpointSettings { interval_ms: None, ..settings() });
    let kind = SnapshotKind::Savepoint(SavepointFormat::Canonical);
    let operation = OperationId(0xabc);
    let request = leader.ledger.user_request(leader.job(), kind, Purpose::GoOn, None, operation).unwrap();
    leader.happen(Event::CheckpointRequested { job: JOB, request, at_ms: 0 });
    assert_eq!(leader.complete(1, &[]), []);
    let folder = "/mine/savepoint-000000-000000000abc".to_string();
    assert_eq!(leader.job().checkpoints().operation(operation).unwrap().result, Some(Ok(folder)));
    leader.happen(Event::CancelRequested { job: JOB, at_ms: 0 });
    for vertex in ["source", "map"] {
        leader.report(vertex, TaskState::Canceled);
    }
    let deleted = deletions(leader.pass(0));
    assert!(deleted.trees.iter().all(|tree| tree.starts_with(FOLDER)), "{deleted:?}");
    assert!(deleted.files.is_empty());
    // An aborted savepoint is only partly written.
    let mut leader = Leader::of(settings());
    let request =
        leader.ledger.user_request(leader.job(), kind, Purpose::GoOn, Some("/other"), operation).unwrap();
    leader.happen(Event::CheckpointRequested { job: JOB, request, at_ms: 0 });
    assert_eq!(deletions(leader.pass(1_000)).trees, ["/other/savepoint-000000-000000000abc"]);
}

#[test]
fn no_checkpoint_begins_while_a_savepoint_is_taken() {
    let mut leader = Leader::of(settings());
    leader.ask_for_savepoint(1);
    leader.pass(500);
    assert_eq!(leader.pending(), [1]);
    leader.complete(1, &[]);
    assert_eq!(leader.pending(), [2], "the interval has long been over");
    // A checkpoint still being proposed when a savepoint arrives is dropped and triggered again.
    let mut leader = Leader::of(settings());
    leader.clock_ms = 100;
    let now = leader.now();
    leader.ledger.tick(&leader.state, now, |_| false);
    let [Action::Propose(late)] = &leader.ledger.take_actions()[..] else { panic!("no checkpoint is due") };
    leader.ask_for_savepoint(1);
    leader.happen(late.clone());
    leader.pass(0);
    assert_eq!(leader.pending(), [1]);
    leader.complete(1, &[]);
    leader.pass(100);
    assert_eq!(leader.pending(), [2]);
}

#[test]
fn a_savepoint_waits_until_the_checkpoint_before_it_has_ended_and_then_has_its_whole_time() {
    let mut leader = Leader::of(settings());
    leader.pass(100);
    leader.pass(900);
    leader.ask_for_savepoint(1);
    assert!(leader.job().awaits_its_turn(2) && !leader.job().awaits_its_turn(1));
    leader.complete(1, &[]);
    assert!(!leader.job().awaits_its_turn(2));
    leader.pass(999);
    assert_eq!(leader.pending(), [2]);
    leader.complete(2, &[]);
    assert!(matches!(leader.job().checkpoints().operation(OperationId(1)).unwrap().result, Some(Ok(_))));
}

#[test]
fn a_savepoint_does_not_wait_longer_than_it_may_and_does_not_count_as_a_failure() {
    let mut leader =
        Leader::of(CheckpointSettings { timeout_ms: 1_000, tolerable_failures: 0, ..settings() });
    leader.ask_for_savepoint(1);
    leader.pass(500);
    leader.ask_for_savepoint(2);
    // The first is about to end, and does not.
    leader.part("source", 1, &[]);
    leader.part("map", 1, &[]);
    leader.pass(0);
    let now = leader.now();
    leader.ledger.stored(JOB, 1, Ok(1), now);
    let completed = leader.ledger.take_actions();
    leader.pass(1_000);
    let result = leader.job().checkpoints().operation(OperationId(2)).unwrap().result.clone();
    let reason = result.unwrap().unwrap_err();
    assert!(reason.ends_with("within 1000 ms; it waited for earlier snapshots to finish"), "{reason}");
    assert_eq!((leader.pending(), leader.job().state()), (vec![1], JobState::Running));
    let [Action::Propose(completed)] = &completed[..] else { panic!("{completed:?}") };
    leader.happen(completed.clone());
    assert_eq!(leader.pending(), [0; 0]);
}
