//! Tasks that finish while the job continues: their final part counts in later checkpoints.

use super::*;

#[test]
fn a_task_that_waits_gets_a_checkpoint_before_the_interval_is_over() {
    let mut leader = Leader::of(CheckpointSettings { interval_ms: Some(1_000_000), ..settings() });
    leader.pass(10);
    assert_eq!(leader.pending(), [0; 0]);
    let map = leader.attempt("map");
    leader.ledger.wanted(leader.state.job(JOB).unwrap(), map);
    leader.pass(10);
    assert_eq!(leader.pending(), [1]);
}

#[test]
fn a_task_that_waits_for_its_commit_gets_a_checkpoint_at_once_when_all_sources_have_ended() {
    let mut leader = Leader::of(CheckpointSettings { interval_ms: Some(1_000_000), ..settings() });
    let (source, map) = (leader.attempt("source"), leader.attempt("map"));
    leader.happen(Event::LastSnapshot {
        job: JOB,
        attempt: source,
        snapshot: Arc::new(part(source, &[], true)),
        at_ms: 0,
    });
    leader.report("source", TaskState::Finished);
    leader.pass(10);
    assert_eq!(leader.pending(), [0; 0]);
    leader.ledger.wanted(leader.state.job(JOB).unwrap(), map);
    leader.pass(0);
    assert_eq!(leader.pending(), [1]);
    let now = leader.now();
    let result = Ok(part(map, &[], true));
    leader.ledger.part(
        SnapshotReport {
            job: JOB,
            attempt: map,
            checkpoint: 1,
            handed_in: 0,
            result,
            storage: Default::default(),
        },
        now,
    );
    let stored = leader.pass(0);
    let Action::Store { manifest, .. } = &stored[0] else { panic!("{stored:?}") };
    assert!(manifest.tasks.len() == 2 && manifest.tasks.iter().all(|task| task.finished));
    leader.ledger.stored(JOB, 1, Ok(1), now);
    leader.pass(10);
    assert_eq!(leader.pending(), [0; 0], "it has what it wanted");
}

#[test]
fn a_task_that_finishes_instead_of_handing_in_counts_by_its_last_part() {
    let mut leader = Leader::of(settings());
    leader.pass(100);
    let source = leader.attempt("source");
    let snapshot = Arc::new(part(source, &[], true));
    let event = Event::LastSnapshot { job: JOB, attempt: source, snapshot: snapshot.clone(), at_ms: 0 };
    leader.happen(event);
    leader.part("map", 1, &[]);
    assert!(matches!(&leader.pass(0)[..], [Action::Store { .. }]));
}

#[test]
fn a_last_part_does_not_stand_for_one_that_the_task_has_handed_in_and_that_comes_later() {
    for is_first in [true, false] {
        let mut leader = Leader::of(settings());
        leader.pass(100);
        let source = leader.attempt("source");
        if !is_first {
            leader.part("source", 1, &[]);
        }
        leader.ledger.last_comes(JOB, source, 1);
        let snapshot = Arc::new(part(source, &[], true));
        leader.happen(Event::LastSnapshot {
            job: JOB,
            attempt: source,
            snapshot: snapshot.clone(),
            at_ms: 0,
        });
        leader.report("source", TaskState::Finished);
        leader.part("map", 1, &[]);
        if is_first {
            assert_eq!(leader.pass(0), [], "its own part is on its way");
            leader.part("source", 1, &[]);
        }
        let stored = leader.pass(0);
        let [Action::Store { manifest, .. }] = &stored[..] else { panic!("{stored:?}") };
        assert_eq!(manifest.tasks.iter().map(|task| task.finished).collect::<Vec<_>>(), [false, false]);
        // The final part does count for the next checkpoint.
        let now = leader.now();
        leader.ledger.stored(JOB, 1, Ok(99), now);
        leader.pass(100);
        leader.part("map", 2, &[]);
        let stored = leader.pass(0);
        let stored = stored.iter().find_map(|action| match action {
            Action::Store { checkpoint, manifest, .. } => Some((*checkpoint, manifest.tasks[0].finished)),
            _ => None,
        });
        assert_eq!(stored, Some((2, true)));
    }
}

#[test]
fn a_task_whose_last_part_is_known_is_not_waited_for_though_it_has_yet_to_say_that_it_has_finished() {
    let mut leader = Leader::of(settings());
    let source = leader.attempt("source");
    let snapshot = Arc::new(part(source, &[], true));
    leader.happen(Event::LastSnapshot { job: JOB, attempt: source, snapshot, at_ms: 0 });
    leader.pass(100);
    assert_eq!(leader.pending(), [1]);
    leader.part("map", 1, &[]);
    let stored = leader.pass(0);
    let [Action::Store { manifest, .. }] = &stored[..] else { panic!("{stored:?}") };
    assert_eq!(manifest.tasks.iter().map(|task| task.finished).collect::<Vec<_>>(), [true, false]);
}
