//! Times two implementations in turns, in the CPU time of this thread.

use std::hint::black_box;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use flott_dataflow::context::{OperatorContext, Settings, TaskContext};
use flott_dataflow::source::{Assignment, Source, SourceReader, SplitEnumerator};

const ROUNDS: usize = 9;
const ROUND_NS: f64 = 20e6;

fn cpu_ns() -> f64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the pointer is to a live, writable `timespec`.
    assert_eq!(unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &raw mut time) }, 0);
    time.tv_sec as f64 * 1e9 + time.tv_nsec as f64
}

/// The nanoseconds of one call, including the drop of its result.
pub fn time<T>(mut work: impl FnMut() -> T) -> f64 {
    let (start, mut calls) = (cpu_ns(), 0.0);
    while cpu_ns() - start < ROUND_NS {
        black_box(work());
        calls += 1.0;
    }
    (cpu_ns() - start) / calls
}

/// Checks that both give the same result for `records` records, and prints their median times.
pub fn compare<A, B>(
    (work, library): (&str, &str),
    records: usize,
    mut ours: impl FnMut() -> A,
    mut theirs: impl FnMut() -> B,
    are_equal: impl FnOnce(A, B) -> bool,
) {
    assert!(are_equal(ours(), theirs()), "{work}: {library} gives another result");
    let rounds = [(); ROUNDS].map(|()| (time(&mut ours), time(&mut theirs)));
    let sorted = |figure: fn((f64, f64)) -> f64| {
        let mut figures = rounds.map(figure);
        figures.sort_by(f64::total_cmp);
        figures
    };
    let [ours, theirs] =
        [sorted(|round| round.0), sorted(|round| round.1)].map(|all| all[ROUNDS / 2] / records as f64);
    let [lowest, .., highest] = sorted(|round| round.1 / round.0);
    println!(
        "{work} | {ours:.1} | {library} | {theirs:.1} | {:.2} ({lowest:.2} to {highest:.2})",
        theirs / ours
    );
}

/// Reads a whole source as a task does.
pub fn drain<S: Source>(source: &S, mut take: impl FnMut(S::Record)) {
    let task = TaskContext::new("read", "read", 0, 1, 128, Settings::default());
    let mut reader = source.reader(&OperatorContext::new(Rc::new(task), "read", "read")).unwrap();
    let mut splits = source.enumerator(1).unwrap();
    loop {
        match reader.read(4096, &mut Context::from_waker(Waker::noop())).unwrap() {
            Poll::Ready(Some(batch)) => batch.records.into_iter().for_each(&mut take),
            Poll::Pending => {}
            Poll::Ready(None) => match splits.next_split(0).unwrap() {
                Assignment::Split(split) => reader.add_split(split).unwrap(),
                Assignment::Later(_) => {}
                _ => return,
            },
        }
    }
}
