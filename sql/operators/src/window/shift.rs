//! Windows over instants follow the wall clock of the session's zone.
//!
//! They are computed in *window time*: the wall-clock time minus a constant. A window gets both passes of a
//! repeated hour, and closes once the wall clock can no longer show a time within it.

use std::cell::Cell;

use arrow_buffer::ScalarBuffer;

use flott_types::ZoneId;
use flott_types::text::DAY_MS;
use serde::{Deserialize, Serialize};

/// No zone changes its offset twice within twice this time.
const REACH_MS: i64 = 2 * DAY_MS;
/// Times beyond, such as the first and the last watermark, are not shifted.
pub(super) const TIME_MAX_MS: u64 = 1 << 52;

/// How instants become the times of windows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shift {
    zone: ZoneId,
    /// The zone's offset, if it is the same from 2000 to 2040. In those years window time is then the instant,
    /// which is what snapshots hold.
    steady_ms: Option<i64>,
}

impl Shift {
    /// For times that are already those of a wall clock.
    pub const NONE: Shift = Shift { zone: ZoneId::UTC, steady_ms: Some(0) };

    pub fn new(zone: ZoneId) -> Self {
        let mut offsets = (360..860).map(|month| zone.offset(month * 30 * 86_400) * 1000);
        match offsets.next().filter(|first| offsets.all(|offset| offset == *first)) {
            // Stored plans join such windows with those over TIMESTAMP.
            Some(0) => Shift::NONE,
            steady_ms => Shift { zone, steady_ms },
        }
    }

    /// The wall-clock time minus the window time.
    pub fn base_ms(self) -> i64 {
        self.steady_ms.unwrap_or(0)
    }

    /// The zone, if [`Self::base_ms`] does not tell what stored times mean.
    pub fn changing_zone(self) -> Option<ZoneId> {
        self.steady_ms.is_none().then_some(self.zone)
    }

    /// From `window_end` to the watermark that closes the window.
    pub fn delay(self) -> Delay {
        Delay { ms: -1 - self.base_ms(), shift: self }
    }

    pub(crate) fn wall_clock(self) -> WallClock {
        WallClock { shift: self, span: Cell::new(self.span(0)) }
    }

    #[cold]
    fn span(self, time: i64) -> Span {
        let unshifted = |first, last| Span { first, last, change: i64::MIN, before: 0, after: 0 };
        match self.zone {
            ZoneId::Fixed(_) => return unshifted(i64::MIN, i64::MAX),
            ZoneId::Named(_) if time.unsigned_abs() > TIME_MAX_MS => return unshifted(time, time),
            ZoneId::Named(_) => {}
        }
        let ahead = |seconds| self.zone.offset(seconds) * 1000 - self.base_ms();
        let [mut early, mut late] = [time - REACH_MS, time + REACH_MS].map(|ms| ms.div_euclid(1000));
        let (before, after) = (ahead(early), ahead(late));
        while before != after && late - early > 1 {
            let middle = early.midpoint(late);
            *(if ahead(middle) == before { &mut early } else { &mut late }) = middle;
        }
        Span { first: time - DAY_MS / 2, last: time + DAY_MS / 2, change: late * 1000, before, after }
    }
}

/// The watermark that a time column waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delay {
    ms: i64,
    shift: Shift,
}

impl Delay {
    /// For a column that watermarks refer to.
    pub const fn of(ms: i64) -> Self {
        Delay { ms, shift: Shift::NONE }
    }

    /// For a column whose values are so much smaller.
    pub fn plus(self, ms: i64) -> Self {
        Delay { ms: self.ms + ms, ..self }
    }

    /// The one that waits longer, if both follow one time zone.
    pub fn later(self, other: Delay) -> Option<Self> {
        (self.shift == other.shift).then(|| Delay { ms: self.ms.max(other.ms), ..self })
    }

    /// Maps values to their watermarks, in the same order.
    pub(crate) fn deadlines(self) -> impl Fn(i64) -> i64 {
        let wall = self.shift.wall_clock();
        move |time| wall.closing(time + self.ms)
    }
}

/// How far window time is ahead of the instant, around the one change that may affect some times.
#[derive(Clone, Copy)]
struct Span {
    /// The instants and window times that it holds for.
    first: i64,
    last: i64,
    /// The first instant with the later offset.
    change: i64,
    before: i64,
    after: i64,
}

/// Converts between instants and window times. Neighbouring rows share their lookup in the zone.
pub(crate) struct WallClock {
    shift: Shift,
    span: Cell<Span>,
}

impl WallClock {
    #[inline]
    fn span(&self, time: i64) -> Span {
        if !(self.span.get().first..=self.span.get().last).contains(&time) {
            self.span.set(self.shift.span(time));
        }
        self.span.get()
    }

    #[inline]
    pub fn time(&self, instant: i64) -> i64 {
        let span = self.span(instant);
        instant + if instant < span.change { span.before } else { span.after }
    }

    pub fn times(&self, instants: ScalarBuffer<i64>) -> ScalarBuffer<i64> {
        match self.shift.zone {
            ZoneId::Fixed(_) => instants,
            ZoneId::Named(_) => instants.iter().map(|instant| self.time(*instant)).collect(),
        }
    }

    /// The window time that no instant after the watermark has or precedes.
    pub fn watermark(&self, watermark: i64) -> i64 {
        let Span { change, before, after, .. } = self.span(watermark);
        if watermark.saturating_add(1) >= change {
            watermark + after
        } else {
            (watermark + before).min(change + after - 1)
        }
    }

    /// The first watermark that passes a window time.
    #[inline]
    pub fn closing(&self, time: i64) -> i64 {
        let Span { change, before, after, .. } = self.span(time);
        if time - after >= change { time - after } else { (time - before).min(change - 1) }
    }

    /// The first instant that has a window time, or a later one.
    pub fn opening(&self, time: i64) -> i64 {
        let Span { change, before, after, .. } = self.span(time);
        if time - before < change { time - before } else { (time - after).max(change) }
    }

    /// The values of the three window columns. The last is an instant, and is never before the window closes.
    #[inline]
    pub fn bounds(&self, start: i64, end: i64) -> [i64; 3] {
        let (Span { change, before, after, .. }, base_ms) = (self.span(end - 1), self.shift.base_ms());
        [start + base_ms, end + base_ms, end - 1 - if end - after > change { after } else { before }]
    }
}

#[cfg(test)]
mod tests {
    use flott_types::text::{parse_timestamp, to_local};

    use super::*;

    const MINUTE_MS: i64 = 60_000;

    #[test]
    fn a_time_closes_with_the_last_instant_that_shows_it_or_an_earlier_one() {
        for (zone, day) in [
            ("Europe/Berlin", "2025-03-30"),
            ("Europe/Berlin", "2025-10-26"),
            ("America/Los_Angeles", "2400-11-05"),
            ("Australia/Lord_Howe", "2025-04-05"),
            ("Pacific/Apia", "2011-12-30"),
            ("Asia/Shanghai", "1988-09-10"),
        ] {
            let (zone, day): (ZoneId, _) = (zone.parse().unwrap(), parse_timestamp(day, 3).unwrap());
            let (shift, wall) = (Shift::new(zone), Shift::new(zone).wall_clock());
            let time_of = |instant| to_local(instant, 3, zone) - shift.base_ms();
            // The last millisecond of each quarter of an hour.
            let around = |days: i64| (-96 * days..96 * days).map(move |at| day + at * 15 * MINUTE_MS - 1);
            let shown: Vec<(i64, i64)> = around(5).map(|instant| (instant, time_of(instant))).collect();
            assert!(shown.iter().any(|(instant, time)| time - instant != shown[0].1 - shown[0].0), "{zone}");
            for time in around(3) {
                assert_eq!(wall.time(time), time_of(time), "{zone} {time}");
                let closing = shown.iter().rfind(|(_, shown)| *shown <= time).unwrap().0;
                assert_eq!(wall.closing(time), closing, "{zone} {time}");
                assert!(
                    wall.watermark(closing - 1) < time && wall.watermark(closing) >= time,
                    "{zone} {time}"
                );
                assert!(wall.bounds(time, time + 1)[2] >= closing, "{zone} {time}");
            }
            for end in [i64::MIN, i64::MAX] {
                assert_eq!([wall.watermark(end), wall.closing(end)], [end; 2]);
            }
        }
    }

    #[test]
    fn in_a_zone_without_changes_window_time_is_the_instant() {
        for (zone, base_ms) in [("Asia/Dubai", 14_400_000), ("GMT-03:30", -12_600_000), ("UTC", 0)] {
            let (shift, now) = (Shift::new(zone.parse().unwrap()), 1_750_000_000_000);
            let wall = shift.wall_clock();
            assert_eq!([wall.time(now), wall.watermark(now), wall.closing(now)], [now; 3]);
            assert_eq!(wall.bounds(now - 5, now), [now - 5 + base_ms, now + base_ms, now - 1]);
            assert_eq!(shift.changing_zone(), None);
        }
    }
}
