//! Processing time for tasks: follows the wall clock forward, never backward.
//!
//! Between readings of the wall clock, the monotonic clock advances time. It stops during suspend and ignores
//! clock adjustments, so the wall clock is polled regularly. If the wall clock was set back, time continues
//! at half speed until the wall clock catches up.

use std::sync::LazyLock;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::time::{Duration, Instant, SystemTime};

/// Interval between polls of the wall clock.
const LOOK_NS: i64 = 100_000_000;

/// A smaller lead over the wall clock is not corrected.
const AHEAD_NS: i64 = 1_000_000_000;

/// The longest single sleep of a task that waits for a wall-clock time: the clock may jump forward.
pub const SLEEP_MAX: Duration = Duration::from_secs(1);

/// A clock that all tasks of a process share.
#[derive(Clone, Copy, Debug)]
pub struct Clock(&'static ClockState);

#[derive(Debug)]
struct ClockState {
    began: Instant,
    /// The time at `began`, in nanoseconds since 1970.
    began_ns: AtomicI64,
    /// The last poll of the wall clock, in nanoseconds since `began`.
    looked_ns: AtomicI64,
    /// Whether the wall clock was set back. If so, each returned time is recorded to keep time monotonic.
    is_ahead: AtomicBool,
    told_ns: AtomicI64,
    /// The wall clock, nanoseconds since 1970.
    wall_ns: fn() -> i64,
}

fn wall_ns() -> i64 {
    let since_epoch = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or(Duration::ZERO);
    nanos(since_epoch)
}

fn nanos(duration: Duration) -> i64 {
    i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX)
}

impl ClockState {
    fn new(wall_ns: fn() -> i64) -> Self {
        // Same order as in `look`: a pause between the two reads cannot put the clock ahead.
        let began_ns = AtomicI64::new(wall_ns());
        ClockState {
            began: Instant::now(),
            began_ns,
            looked_ns: AtomicI64::new(0),
            is_ahead: AtomicBool::new(false),
            told_ns: AtomicI64::new(0),
            wall_ns,
        }
    }

    /// The time `since_ns` after `began`.
    fn at_ns(&self, since_ns: i64) -> i64 {
        let looked_ns = self.looked_ns.load(Relaxed);
        if since_ns.saturating_sub(looked_ns) >= LOOK_NS
            && self.looked_ns.compare_exchange(looked_ns, since_ns, Relaxed, Relaxed).is_ok()
        {
            self.look(since_ns, since_ns - looked_ns);
        }
        let is_ahead = self.is_ahead.load(Acquire);
        let now_ns = self.began_ns.load(Relaxed).saturating_add(since_ns);
        match is_ahead {
            true => self.told_ns.fetch_max(now_ns, Relaxed).max(now_ns),
            false => now_ns,
        }
    }

    /// Polls the wall clock, `since_ns` after `began` and `passed_ns` after the previous poll.
    fn look(&self, since_ns: i64, passed_ns: i64) {
        let wall_ns = (self.wall_ns)();
        let began_ns = wall_ns.saturating_sub(nanos(self.began.elapsed()));
        let ahead_ns = self.began_ns.load(Relaxed).saturating_sub(began_ns);
        if ahead_ns <= 0 {
            // Another thread may already have stored a later reading.
            self.began_ns.fetch_max(began_ns, Relaxed);
            // Callers got later times while the clock was being set back; those must pass first.
            if began_ns.saturating_add(since_ns) >= self.told_ns.load(Relaxed) {
                self.is_ahead.store(false, Release);
            }
        } else if self.is_ahead.load(Relaxed) {
            // Time still advances at half speed or more.
            self.began_ns.fetch_sub(ahead_ns.min(passed_ns / 2), Relaxed);
        } else if ahead_ns >= AHEAD_NS {
            // Correct from the next poll on, when no thread is about to return an unrecorded time.
            self.is_ahead.store(true, Release);
        }
    }
}

impl Default for Clock {
    fn default() -> Self {
        static SHARED: LazyLock<ClockState> = LazyLock::new(|| ClockState::new(wall_ns));
        Clock(&SHARED)
    }
}

impl Clock {
    /// Epoch milliseconds at `instant`, which is now or a moment ago.
    pub fn at_ms(&self, instant: Instant) -> i64 {
        self.0.at_ns(nanos(instant.saturating_duration_since(self.0.began))) / 1_000_000
    }

    /// Epoch milliseconds now.
    pub fn now_ms(&self) -> i64 {
        self.at_ms(Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_was_set_is_followed_forward_and_not_back() {
        static SET_NS: AtomicI64 = AtomicI64::new(0);
        const HOUR_MS: i64 = 3_600_000;
        let set = |hours: i64| SET_NS.store(hours * HOUR_MS * 1_000_000, Relaxed);
        let shared = ClockState::new(|| wall_ns() + SET_NS.load(Relaxed));
        let clock = Clock(Box::leak(Box::new(shared)));
        let later = || std::thread::sleep(Duration::from_nanos(LOOK_NS as u64));
        let began_ms = clock.now_ms();
        assert!((began_ms - wall_ns() / 1_000_000).abs() < 10_000);
        // As after a suspend.
        set(2);
        later();
        let ahead_ms = clock.now_ms();
        assert!((2 * HOUR_MS..2 * HOUR_MS + 60_000).contains(&(ahead_ms - began_ms)), "{ahead_ms}");
        set(0);
        later();
        // Half speed, and never backward.
        let (since, mut times) = (Instant::now(), vec![clock.now_ms()]);
        while since.elapsed() < Duration::from_secs(2) {
            std::thread::sleep(Duration::from_millis(7));
            times.push(clock.now_ms());
        }
        let (passed_ms, went_on_ms) = (since.elapsed().as_millis() as i64, times[times.len() - 1] - times[0]);
        assert!(times.is_sorted() && times[0] >= ahead_ms);
        assert!((passed_ms / 3..passed_ms * 3 / 4).contains(&went_on_ms), "{went_on_ms} of {passed_ms}");
        // The wall clock catches up.
        set(2);
        later();
        assert!((clock.now_ms() - began_ms - 2 * HOUR_MS - 2_000).abs() < 60_000);
    }

    #[test]
    fn no_time_follows_a_later_one_that_was_told_while_the_clock_was_put_back() {
        // Put the wall clock ahead of the initial time, so that it has caught up.
        let shared = ClockState::new(wall_ns);
        shared.began_ns.fetch_sub(1_000_000, Relaxed);
        shared.is_ahead.store(true, Relaxed);
        let told_ns = wall_ns() + 3_000_000_000;
        shared.told_ns.store(told_ns, Relaxed);
        for _ in 0..2 {
            std::thread::sleep(Duration::from_nanos(LOOK_NS as u64));
            assert_eq!(shared.at_ns(nanos(shared.began.elapsed())), told_ns);
        }
    }
}
