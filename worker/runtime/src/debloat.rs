//! Buffer debloating: bounds the records in flight to a task by the time that it takes to process them.
//!
//! A barrier waits behind those records. The receiver's [`Debloater`] measures its rate and gives each channel a window.
//! A send never blocks, so the sender's [`Portion`] keeps the output of one call near that window. Both are pure.

use std::time::Duration;

/// A channel's window until its receiver has measured something. After a rescale, output waits for the first batch.
pub(crate) const FIRST_WINDOW: usize = 8;
/// The least records in flight to a task, and on one channel.
const BUDGET_MIN: f64 = 8.0;
const WINDOW_MIN: usize = 2;
/// The budget is this share of the target: a probe doubles it, and a sender may overdraw it as much again.
const SHARE: f64 = 0.25;
/// Two epochs are compared if their batches differ by this factor.
const DISTINCT: f64 = 1.3;
/// The share of a batch's cost that does not depend on its size, above which batches are too small.
const OVERHEAD_MAX: f64 = 0.2;
/// Above this share they are far too small.
const OVERHEAD_ALL: f64 = 0.85;

#[derive(Clone, Copy, Debug, Default)]
struct Epoch {
    records: f64,
    batches: f64,
    seconds: f64,
}

impl Epoch {
    fn add(&mut self, records: usize, took: Duration) {
        self.records += records as f64;
        self.batches += 1.0;
        self.seconds += took.as_secs_f64();
    }

    fn rate(&self) -> f64 {
        self.records / self.seconds.max(1e-9)
    }

    fn batch(&self) -> f64 {
        self.records / self.batches
    }
}

/// Sizes the windows of a task's input channels.
///
/// If each call has a fixed cost, smaller batches lower the rate, which would shrink them further. Every other epoch
/// therefore probes with twice the budget, and the budget keeps a floor while larger batches prove faster.
#[derive(Debug)]
pub(crate) struct Debloater {
    target_s: f64,
    /// Records in flight over all channels.
    budget: f64,
    floor: f64,
    probes: bool,
    /// The comparisons in a row at which larger batches were faster.
    streak: u32,
    epoch: Epoch,
    /// The records that may have been in flight at its start, and its part after them.
    inherited: f64,
    own: Epoch,
    previous: Option<Epoch>,
}

impl Debloater {
    pub fn new(target: Duration) -> Self {
        Debloater {
            target_s: target.as_secs_f64(),
            budget: FIRST_WINDOW as f64,
            floor: 0.0,
            probes: false,
            streak: 0,
            epoch: Epoch::default(),
            inherited: 0.0,
            own: Epoch::default(),
            previous: None,
        }
    }

    fn granted(&self) -> f64 {
        if self.probes { 2.0 * self.budget } else { self.budget }
    }

    /// The window of each of so many channels.
    pub fn window(&self, channels: usize) -> usize {
        (self.granted() as usize / channels.max(1)).clamp(WINDOW_MIN, u32::MAX as usize)
    }

    /// Notes that a batch kept the task from its next one for so long, backpressure included.
    pub fn processed(&mut self, records: usize, took: Duration, channels: usize) {
        let granted = self.granted();
        let epoch = &mut self.epoch;
        if epoch.records >= self.inherited {
            self.own.add(records, took);
        }
        epoch.add(records, took);
        let is_through = self.own.records >= 2.0 * granted && epoch.batches >= 4.0;
        let is_stale = epoch.seconds >= 4.0 * self.target_s && epoch.batches >= 8.0 * channels as f64;
        let has_slowed =
            epoch.seconds >= 4.0 * self.target_s && 8.0 * epoch.records < granted - 2.0 * self.floor;
        if !(is_through || is_stale || has_slowed) {
            return;
        }
        let (epoch, own) = (std::mem::take(epoch), std::mem::take(&mut self.own));
        self.inherited = granted;
        if let Some(previous) = self.previous.replace(own) {
            self.compare(previous, own, channels);
        }
        // Growth is gradual: buffers downstream make any task look fast at first.
        let measured = (epoch.rate() * self.target_s * SHARE).min(2.0 * self.budget);
        // Below the least windows a probe would change nothing.
        self.budget = measured.max(self.floor).max(BUDGET_MIN).max((WINDOW_MIN * channels) as f64);
        self.probes = !self.probes;
    }

    fn compare(&mut self, one: Epoch, other: Epoch, channels: usize) {
        let (small, large) = if one.batch() < other.batch() { (one, other) } else { (other, one) };
        let growth = large.batch() / small.batch();
        if growth.is_nan() || growth < DISTINCT {
            // The windows no longer decide the size of batches, so they can narrow until they do.
            self.floor *= 0.9;
            return;
        }
        let overhead = (large.rate() / small.rate()).ln() / growth.ln();
        let batches = if overhead > OVERHEAD_ALL { 6.0 } else { 3.0 };
        self.streak = if overhead > OVERHEAD_MAX { self.streak.saturating_add(1) } else { 0 };
        match self.streak {
            0 => self.floor *= 0.5,
            // One odd epoch takes part in two comparisons.
            1 | 2 => {}
            _ => self.floor = self.floor.max(batches * large.batch() * channels as f64),
        }
    }
}

/// How many records a task takes at once, so that their output about fits the windows of its channels.
#[derive(Debug)]
pub(crate) struct Portion(usize);

impl Default for Portion {
    fn default() -> Self {
        Portion(FIRST_WINDOW / 2)
    }
}

impl Portion {
    pub fn records(&self) -> usize {
        self.0
    }

    /// Notes that the output of `records` records filled a window to so many percent.
    pub fn after(&mut self, records: usize, fill_percent: usize) {
        self.0 = match fill_percent {
            0..=100 => self.0.saturating_mul(2),
            101..=150 => self.0,
            _ => (records * 100 / fill_percent).max(1),
        };
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    const TARGET: Duration = Duration::from_millis(500);
    const BATCH: usize = 4_096;

    /// Feeds a task from senders that always have records. Returns, for the second half of the run, its rate and the
    /// longest time that its queue needed.
    fn run(
        debloater: &mut Debloater,
        channels: usize,
        seconds: f64,
        cost: impl Fn(usize) -> f64,
    ) -> (f64, f64) {
        let mut queue = VecDeque::new();
        let (mut now, mut done, mut longest) = (0.0, 0, 0.0_f64);
        while now < seconds {
            let window = debloater.window(channels);
            while queue.iter().sum::<usize>() < window * channels && queue.len() < 8 * channels {
                queue.push_back((window / 2).min(BATCH));
            }
            if now > seconds / 2.0 {
                longest = longest.max(queue.iter().map(|records| cost(*records)).sum());
                done += queue[0];
            }
            let records = queue.pop_front().unwrap();
            now += cost(records);
            debloater.processed(records, Duration::from_secs_f64(cost(records)), channels);
        }
        (2.0 * done as f64 / seconds, longest)
    }

    #[test]
    fn slow_records_wait_for_less_than_the_target() {
        for channels in [1, 2, 16] {
            let (_, longest) =
                run(&mut Debloater::new(TARGET), channels, 20.0, |records| 0.004 * records as f64);
            assert!(longest < 0.5, "{longest} s on {channels} channels");
        }
    }

    #[test]
    fn one_stall_is_not_taken_for_a_fixed_cost() {
        for stalled in 0..100 {
            let mut debloater = Debloater::new(TARGET);
            for call in 0..200 {
                let records = debloater.window(2) / 2;
                debloater.processed(
                    records,
                    Duration::from_millis(4 * records as u64 + if call == stalled { 900 } else { 0 }),
                    2,
                );
                assert_eq!(debloater.floor, 0.0, "after a stall of call {stalled}");
            }
        }
    }

    #[test]
    fn a_fast_task_gets_whole_batches_until_it_slows_down() {
        let mut debloater = Debloater::new(TARGET);
        run(&mut debloater, 2, 1.0, |records| 1e-5 + 1e-7 * records as f64);
        assert!(debloater.window(2) > 8 * BATCH);
        let (_, longest) = run(&mut debloater, 2, 200.0, |records| 0.001 * records as f64);
        assert!(longest < 0.5, "{longest} s");
    }

    #[test]
    fn a_fixed_cost_per_call_keeps_batches_large() {
        for (channels, per_call) in [(1, 0.03), (1, 0.3), (4, 0.03), (4, 0.3), (32, 0.01)] {
            let cost = |records| per_call + 1e-6 * records as f64;
            let seconds = 400.0 * per_call * channels as f64;
            let (rate, _) = run(&mut Debloater::new(TARGET), channels, seconds, cost);
            let best = BATCH as f64 / cost(BATCH);
            assert!(rate > 0.8 * best, "{rate} of {best} at {per_call} s on {channels} channels");
        }
    }

    #[test]
    fn a_portion_grows_while_its_output_fits_and_shrinks_by_the_overdraft() {
        let mut portion = Portion::default();
        (0..100).for_each(|_| portion.after(1_024, 0));
        assert_eq!(portion.records(), usize::MAX);
        portion.after(1_024, 3_200);
        portion.after(32, 140);
        assert_eq!(portion.records(), 32);
    }
}
