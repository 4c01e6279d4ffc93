//! Outages of the storage, and the proof that the hosts share it.

use flott_schema::control::StorageFacts;
use flott_schema::snapshot::early_upload_name;

use super::*;
use crate::checkpoints::action::Surveyed;

fn intolerant() -> Leader {
    let mut leader = Leader::of(CheckpointSettings { tolerable_failures: 0, ..settings() });
    leader.pass(100);
    leader
}

impl Leader {
    fn find_outage(&mut self) {
        let (attempt, storage) = (self.attempt("map"), StorageFacts { is_outage: true, has_marker: false });
        let (checkpoint, result, now) = (self.pending()[0], Err("no answer".into()), self.now());
        self.ledger
            .part(SnapshotReport { job: JOB, attempt, checkpoint, handed_in: 0, result, storage }, now);
        self.pass(0);
    }
}

#[test]
fn an_outage_is_waited_out_for_ten_minutes() {
    for minutes in [9, 10] {
        let mut leader = intolerant();
        leader.complete(1, &[]);
        for _ in 0..=minutes {
            leader.pass(60_000);
            assert_eq!(leader.job().state(), JobState::Running);
            leader.find_outage();
        }
        assert_eq!(leader.job().state() == JobState::Running, minutes == 9);
        if minutes == 9 {
            assert_eq!(leader.ledger.outage(JOB).unwrap().excused, 10);
            leader.pass(100);
            let after = leader.complete(leader.pending()[0], &[]);
            assert!(after.iter().any(|action| matches!(action, Action::Survey(_))), "it may have left files");
            assert_eq!(leader.ledger.outage(JOB), None);
        }
    }
}

#[test]
fn a_storage_that_has_never_answered_is_a_mistake_and_no_outage() {
    let mut leader = intolerant();
    leader.find_outage();
    assert_ne!(leader.job().state(), JobState::Running);
}

#[test]
fn markers_are_wanted_for_the_first_checkpoint_and_for_every_savepoint() {
    let mut leader = intolerant();
    assert!(leader.ledger.hints(JOB, 1).wants_marker);
    leader.complete(1, &[]);
    leader.pass(100);
    assert!(!leader.ledger.hints(JOB, 2).wants_marker);
    leader.complete(2, &[]);
    leader.ask_for_savepoint(1);
    assert!(leader.ledger.hints(JOB, 3).wants_marker);
}

#[test]
fn a_sweep_spares_the_early_uploads_of_tasks_that_still_run() {
    let mut leader = Leader::of(settings());
    let upload = |leader: &Leader| early_upload_name(leader.attempt("source").job_epoch, "a");
    let before = upload(&leader);
    leader.report("map", TaskState::Failed);
    leader.report("source", TaskState::Canceled);
    leader.happen(Event::RestartDelayExpired { job: JOB, number: 0, at_ms: 0 });
    leader.run();
    leader.pass(100);
    leader.complete(1, &[]);
    let files = vec![before.clone(), upload(&leader)];
    let (surveyed, now) = (Surveyed { manifests: Some(Vec::new()), files, folders: vec![1] }, leader.now());
    leader.ledger.surveyed(leader.state.job(JOB).unwrap(), surveyed, now);
    leader.pass(100);
    assert_eq!(deletions(leader.complete(2, &[])).files, [format!("{FOLDER}/shared/{before}")]);
}
