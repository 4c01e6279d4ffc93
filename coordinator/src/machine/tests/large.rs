//! Placement at the scheduler's design size, in one event, and large jobs.

use std::sync::Arc;
use std::time::Duration;

use flott_schema::ids::{JobId, WorkerId};
use flott_schema::job::{JobSpec, ProgramDigest, ProgramRef};

use super::graph::streaming;
use super::offering;
use crate::machine::{ClusterState, Effect, Event, JobState, Limits, apply};

/// This thread's CPU time, which system load does not affect.
fn computed() -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the call writes only through the pointer passed to it.
    let code = unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &mut time) };
    assert_eq!(code, 0);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

#[test]
fn a_hundred_thousand_subtasks_on_a_thousand_workers_place_below_two_seconds() {
    const WORKERS: u64 = 1_000;
    const SLOTS: u32 = 100;
    let mut cluster = ClusterState::new(Limits::default());
    for worker in 0..WORKERS {
        apply(
            &mut cluster,
            Event::WorkerRegistered { worker: WorkerId(worker), profile: offering(SLOTS), at_ms: 0 },
        );
    }
    // Four groups: each subtask has a slot of its own.
    let vertices = [("a@1", 25_000), ("b@2", 25_000), ("c@3", 25_000), ("d@4", 25_000)];
    let graph = Arc::new(streaming("large", &vertices, &["a > b", "b > c", "c > d"]));
    // Best of three: caches are shared with other processes.
    let mut best = Duration::MAX;
    let (mut state, mut effects) = (cluster.clone(), Vec::new());
    for _ in 0..3 {
        state = cluster.clone();
        let submitted =
            Event::JobSubmitted { job: JobId(1), spec: Arc::new(JobSpec::embedded(graph.clone())), at_ms: 1 };
        let start = computed();
        effects = apply(&mut state, submitted);
        best = best.min(computed() - start);
    }
    println!("100,000 subtasks in 100,000 slots of 1,000 workers: {} ms", best.as_millis());

    let deployed: Vec<usize> = effects
        .iter()
        .filter_map(|effect| match effect {
            Effect::Deploy { tasks, .. } => Some(tasks.len()),
            _ => None,
        })
        .collect();
    assert_eq!(deployed, vec![SLOTS as usize; WORKERS as usize]);
    assert_eq!(state.job(JobId(1)).map(|job| job.state()), Some(JobState::Running));
    assert_eq!(state.slots().free(), 0);
    assert!(best < Duration::from_secs(2), "{best:?}");
}

#[test]
fn ended_jobs_with_large_plans_are_forgotten_sooner() {
    let program = ProgramRef {
        digest: ProgramDigest([0; 32]),
        name: "flott".into(),
        arguments: Vec::new(),
        execution: 0,
        configuration: vec![("plan".into(), "x".repeat(2 << 20))],
    };
    let mut state = ClusterState::new(Limits::default());
    apply(
        &mut state,
        Event::ProgramStored { digest: program.digest, name: "flott".into(), size: 1, at_ms: 0 },
    );
    let graph = Arc::new(streaming("small", &[("a", 1)], &[]));
    let spec = Arc::new(JobSpec { program: Some(program), ..JobSpec::embedded(graph) });
    for job in (1..=70).map(JobId) {
        apply(&mut state, Event::JobSubmitted { job, spec: spec.clone(), at_ms: 1 });
        apply(&mut state, Event::CancelRequested { job, at_ms: 1 });
    }
    assert_eq!(Vec::from_iter(state.jobs().map(|job| job.id().0)), Vec::from_iter(7..=70));
}
