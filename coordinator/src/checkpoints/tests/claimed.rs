//! A snapshot of another job, from which this one has started.

use super::*;

/// A job that starts from a snapshot of another.
fn started_from(own: bool, num_retained: u32) -> Leader {
    let folder = "file:///data/other/chk-4".into();
    let restore = RestoreFrom { folder, checkpoint: 4, ignore_unclaimed: false, own };
    Leader::restored(CheckpointSettings { num_retained, ..settings() }, Some(restore))
}

fn claimed(actions: Vec<Action>) -> Vec<String> {
    let of = |action| match action {
        Action::Delete(Deletion { claimed, .. }) => claimed.map(|claimed| claimed.folder),
        _ => None,
    };
    actions.into_iter().filter_map(of).collect()
}

#[test]
fn a_claimed_snapshot_goes_when_as_many_of_the_jobs_own_are_complete_as_it_retains() {
    let mut leader = started_from(true, 2);
    leader.pass(100);
    assert!(claimed(leader.complete(5, &[])).is_empty());
    leader.pass(100);
    assert_eq!(claimed(leader.complete(6, &[])), ["file:///data/other/chk-4"]);
    leader.pass(100);
    assert!(claimed(leader.complete(7, &[])).is_empty(), "it goes once");
    // A new leader repeats the deletion until it is in the log; after that, anything at the path is someone
    // else's.
    let (state, now) = (leader.state.clone(), leader.now());
    leader.ledger.take_over(&state, now);
    assert_eq!(claimed(leader.ledger.take_actions()), ["file:///data/other/chk-4"]);
    leader.ledger.claim_ended(JOB, now);
    leader.pass(0);
    leader.ledger.take_over(&leader.state.clone(), now);
    assert!(claimed(leader.ledger.take_actions()).is_empty());
}

#[test]
fn a_snapshot_that_is_not_claimed_stays() {
    let mut leader = started_from(false, 1);
    leader.pass(100);
    assert!(claimed(leader.complete(5, &[])).is_empty());
    leader.report("source", TaskState::Finished);
    leader.report("map", TaskState::Finished);
    assert_eq!(leader.job().state(), JobState::Finished);
    assert!(claimed(leader.pass(0)).is_empty());
}

#[test]
fn a_claimed_snapshot_goes_with_the_job_unless_the_job_got_nowhere() {
    let mut leader = started_from(true, 3);
    leader.happen(Event::CancelRequested { job: JOB, at_ms: 0 });
    leader.report("source", TaskState::Canceled);
    leader.report("map", TaskState::Canceled);
    assert_eq!(leader.job().state(), JobState::Canceled);
    assert!(claimed(leader.pass(0)).is_empty());

    let mut leader = started_from(true, 3);
    leader.pass(100);
    assert!(claimed(leader.complete(5, &[])).is_empty());
    leader.happen(Event::CancelRequested { job: JOB, at_ms: 0 });
    leader.report("source", TaskState::Canceled);
    leader.report("map", TaskState::Canceled);
    assert_eq!(claimed(leader.pass(0)), ["file:///data/other/chk-4"]);
}
