//! State moves before the job stops: for a rescale, and to standbys.

use std::collections::BTreeMap;

use flott_schema::control::{PrefetchProgress, PrefetchReport, ToWorker};

use super::*;

/// A job on worker 1 with a completed checkpoint of this size, and a free worker 2.
fn with_state(state_bytes: u64) -> Leader {
    let mut leader =
        Leader::of(CheckpointSettings { interval_ms: Some(3_600_000), timeout_ms: 600_000, ..settings() });
    let profile = WorkerProfile { name: "second".into(), slots: 4, ..WorkerProfile::default() };
    leader.happen(Event::WorkerRegistered { worker: WorkerId(2), profile, at_ms: 0 });
    leader.state_bytes = state_bytes;
    leader.pass(3_600_000);
    leader.complete(1, &["a"]);
    leader
}

/// The workers that are told to fetch, each with the checkpoint.
fn orders(actions: Vec<Action>) -> Vec<(u64, u64)> {
    let order = |action| match action {
        Action::Order(worker, order) => match *order {
            ToWorker::Prepare(order) => Some((worker.0, order.restore.unwrap().checkpoint)),
            _ => None,
        },
        _ => None,
    };
    actions.into_iter().filter_map(order).collect()
}

impl Leader {
    /// Asks to rescale to six tasks after so long. Returns whether the job may stop, and the orders.
    fn warm_up(&mut self, after_ms: u64) -> (bool, Vec<(u64, u64)>) {
        self.pass(after_ms);
        let (parallelism, now) = (BTreeMap::from([(OperatorId::of_uid("map").into(), 6)]), self.now());
        (self.ledger.warm_up(&self.state, JOB, &parallelism, now), orders(self.pass(0)))
    }

    fn fetched(&mut self, worker: u64, checkpoint: u64, missing_bytes: u64) {
        let progress = PrefetchProgress {
            total_bytes: 9,
            missing_bytes,
            is_over: missing_bytes == 0,
            has_failed: false,
        };
        let now = self.now();
        self.ledger
            .prefetched(&PrefetchReport { job: JOB, worker: WorkerId(worker), checkpoint, progress }, now);
    }
}

#[test]
fn small_state_is_not_waited_for() {
    assert_eq!(with_state(1 << 20).warm_up(0), (true, Vec::new()));
}

#[test]
fn a_rescale_waits_until_all_workers_have_a_recent_checkpoint() {
    let mut leader = with_state(1 << 30);
    assert_eq!(leader.warm_up(0), (false, vec![(1, 1), (2, 1)]));
    leader.fetched(1, 1, 0);
    assert!(leader.ledger.prefetch(JOB).is_none(), "the second worker may lack anything");
    leader.fetched(2, 1, 4);
    assert_eq!(leader.warm_up(4_000), (false, Vec::new()));
    let (progress, is_awaited) = leader.ledger.prefetch(JOB).unwrap();
    assert_eq!((progress.total_bytes, progress.missing_bytes, is_awaited), (18, 4, true));

    // The first round took long, so a second one fetches what has changed since.
    leader.fetched(2, 1, 0);
    assert_eq!((leader.warm_up(100).0, leader.pending()), (false, vec![2]));
    leader.complete(2, &["a", "b"]);
    assert_eq!(leader.warm_up(100), (false, vec![(1, 2), (2, 2)]));
    leader.fetched(1, 2, 0);
    leader.fetched(2, 1, 0);
    assert!(!leader.warm_up(100).0, "that report is of the first round");
    leader.fetched(2, 2, 0);
    assert!(leader.warm_up(100).0);
}

#[test]
fn workers_that_never_answer_delay_a_rescale_once() {
    let mut leader = with_state(1 << 30);
    for _ in 0..20 {
        if leader.warm_up(1_000).0 {
            return;
        }
        leader.pending().into_iter().for_each(|checkpoint| drop(leader.complete(checkpoint, &["a"])));
    }
    panic!("it still waits");
}

#[test]
fn a_standby_fetches_each_checkpoint_and_is_released_with_the_job() {
    let mut leader = with_state(20);
    let stand_by = |leader: &mut Leader| {
        leader.pass(1_000);
        let now = leader.now();
        leader.ledger.stand_by(&leader.state, JOB, now);
        orders(leader.pass(0))
    };
    assert_eq!(stand_by(&mut leader), [(2, 1)]);
    leader.fetched(2, 1, 0);
    assert_eq!(stand_by(&mut leader), []);
    leader.pass(3_600_000);
    leader.complete(2, &["b"]);
    assert_eq!(stand_by(&mut leader), [(2, 2)]);

    ["source", "map"].into_iter().for_each(|vertex| leader.report(vertex, TaskState::Finished));
    assert!(leader.pass(0).contains(&Action::Order(WorkerId(2), Box::new(ToWorker::Release { job: JOB }))));
}
