//! The state of an interval join.
//!
//! The value of a key holds its rows, each with a deadline. Once it is large, further rows go to a list for each
//! *slice* of deadlines, so that a row meets only those near it in time. The value then starts with a mark: the last
//! slice's time and an empty row.

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};

use arrow_buffer::ScalarBuffer;
use hashbrown::HashSet;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_schema::Result;
use flott_types::Type;
use serde::{Deserialize, Serialize};

use super::changes::Change;
use super::meeting::Meeting;
use super::pairs::Shape;
use super::partners::{COUNT_BYTES, Partners};
use super::side::{Place, Side};
use crate::lists::{entries, put_entry};
use crate::row::token::{put_bytes, put_int, skip, take_int};
use crate::row::{BATCH_ROWS, Encoder, Output, times};
use crate::state::{Deadlines, RecordTable};

const VALUE_BYTES_MAX: usize = if cfg!(test) { 48 } else { 2048 };

/// A row can no longer match when the watermark reaches its time plus a delay.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Expiry {
    pub time: usize,
    pub delay_ms: i64,
    /// Whether no other column of its input can be part of a bound. Older plans do not say.
    #[serde(default)]
    pub is_only_time: bool,
}

pub struct Interval {
    shape: Shape,
    expiry: [Expiry; 2],
    /// Deadlines are rounded up to this, so that a row is scanned only a few times before it expires.
    granule_ms: i64,
    /// Whether both bounds are known to relate the same two columns, which slices rely on.
    has_slices: bool,
    /// For each side, the timers of keys and of slices.
    timers: [[Deadlines; 2]; 2],
    unmatched: [Output; 2],
}

/// The time of a key's last slice, and the end of that mark.
fn mark(value: &[u8]) -> Option<(i64, usize)> {
    entries(value).next().filter(|first| first.item.is_empty()).map(|first| (first.stamp, first.place.end))
}

fn suffix(slice: i64) -> Vec<u8> {
    let mut suffix = Vec::new();
    put_int(slice, &mut suffix);
    suffix
}

/// Picks the rows of a key's value that are near enough in time to those of a batch.
pub struct Nearby {
    times: ScalarBuffer<i64>,
    span_ms: i64,
    /// The deadlines that any row of the batch can match.
    wanted: RangeInclusive<i64>,
    /// Of each decoded row.
    deadlines: Vec<i64>,
}

impl Nearby {
    pub fn decode(
        &mut self,
        partners: &mut Partners,
        stored: &mut Side,
        key: &[u8],
        place: Place,
    ) -> Result<()> {
        let mut skipped_bytes = 0;
        partners.add_if(stored, key, place, |mut row| {
            // An empty row is the mark.
            let deadline =
                (!row.is_empty()).then(|| take_int(&mut row)).filter(|at| self.wanted.contains(at));
            match deadline {
                Some(deadline) => self.deadlines.push(deadline),
                None => skipped_bytes += row.len(),
            }
            deadline.is_some()
        })?;
        // They are in memory too, so they count for the size of the next part.
        partners.bytes += skipped_bytes;
        Ok(())
    }

    /// Drops the first and the last candidates that a row cannot match. They are stored roughly in the order of time.
    #[inline]
    pub fn narrow(&self, row: usize, candidates: Range<u32>) -> Range<u32> {
        let wanted = self.times[row]..=self.times[row] + self.span_ms;
        let mut near = candidates.filter(|at| wanted.contains(&self.deadlines[*at as usize]));
        near.next().map_or(0..0, |first| first..near.next_back().unwrap_or(first) + 1)
    }
}

impl Interval {
    pub fn open(ctx: &OperatorContext, shape: &Shape, expiry: [Expiry; 2]) -> Result<Self> {
        let compares_one_time = |side: usize| {
            let offset = side * shape.types[0].len();
            shape.types[side].iter().enumerate().all(|(at, ty)| {
                let is_read =
                    at < shape.keys() || shape.condition.as_ref().is_some_and(|on| on.reads(offset + at));
                at == expiry[side].time
                    || !is_read
                    || !matches!(ty, Type::Timestamp(_) | Type::TimestampLtz(_))
            })
        };
        let timers = |name: &str| -> Result<_> {
            Ok([Deadlines::bundling(ctx, name)?, Deadlines::bundling(ctx, &format!("{name}.more"))?])
        };
        Ok(Interval {
            shape: shape.clone(),
            expiry,
            granule_ms: ((expiry[0].delay_ms + expiry[1].delay_ms) / 4).max(1),
            has_slices: (0..2).all(|side| expiry[side].is_only_time || compares_one_time(side)),
            timers: [timers("left")?, timers("right")?],
            unmatched: shape.types.each_ref().map(|types| Output::new(types)),
        })
    }

    pub fn lag_ms(&self) -> i64 {
        let rounding = if self.shape.outer == [false; 2] { 0 } else { self.granule_ms };
        self.expiry[0].delay_ms.max(self.expiry[1].delay_ms).max(0) + rounding
    }

    /// A partner's deadline is neither before a row's time, nor more than this after it.
    fn span_ms(&self) -> i64 {
        self.expiry[0].delay_ms + self.expiry[1].delay_ms
    }

    /// `None` if the bounds may relate other columns.
    pub fn nearby(&self, side: usize, batch: &ChangeBatch) -> Result<Option<Nearby>> {
        let (times, span_ms) = (times(&batch.columns()[self.expiry[side].time])?, self.span_ms());
        let ends = times.iter().min().zip(times.iter().max()).filter(|_| self.has_slices);
        let wanted = ends.map(|(first, last)| *first..=last + span_ms);
        Ok(wanted.map(|wanted| Nearby { times, span_ms, wanted, deadlines: Vec::new() }))
    }

    fn slice_of(&self, deadline: i64) -> i64 {
        deadline + (-deadline).rem_euclid(self.granule_ms)
    }

    /// Whether the key whose rows are at a place has slices too.
    pub fn is_sliced(stored: &Side, place: Place) -> bool {
        matches!(place, Place::Flat(slot) if mark(stored.flat.get(slot).2).is_some())
    }

    /// The slices of the stored side that some changes can match, each with the changes' slot in `keys`.
    pub fn slices(
        &self,
        meeting: &Meeting,
        changes: impl Iterator<Item = (u32, Change)>,
        keys: &RecordTable,
        stored: &mut Side,
    ) -> Result<Vec<(u32, Place, Vec<Change>)>> {
        let times = times(&meeting.batch.columns()[self.expiry[meeting.side].time])?;
        let mut wanted: BTreeMap<(u32, i64), Vec<Change>> = BTreeMap::new();
        for (slot, change) in changes {
            let time = times[change.row()];
            let last = self.slice_of(time + self.span_ms());
            for slice in (self.slice_of(time)..=last).step_by(self.granule_ms as usize) {
                wanted.entry((slot, slice)).or_default().push(change);
            }
        }
        stored.lists.keys.begin()?;
        let probe = |(slot, slice): &(u32, i64)| {
            let (group, key, _) = keys.get(*slot);
            stored.lists.keys.probe(group, &[key, &suffix(*slice)].concat())
        };
        let found: Vec<Option<u32>> = wanted.keys().map(probe).collect();
        stored.lists.fetch()?;
        let all = wanted.into_iter().zip(found);
        Ok(all
            .filter_map(|(((slot, _), changes), found)| Some((slot, stored.start(found?)?, changes)))
            .collect())
    }

    /// Adds a joined batch to its own side.
    pub fn store(
        &mut self,
        meeting: &Meeting,
        slots: &[u32],
        own: &mut Side,
        drops_matched: bool,
    ) -> Result<()> {
        let Meeting { side, batch, matches, .. } = meeting;
        let (Expiry { time, delay_ms, .. }, is_outer) = (self.expiry[*side], self.shape.outer[*side]);
        let (encoder, times) =
            (Encoder::of_values(&batch.columns()[self.shape.keys()..]), times(&batch.columns()[time])?);
        // A row with a null key is only needed until it is padded.
        let unneeded = self.shape.null_keys(batch.columns()).filter(|_| !is_outer);
        let (mut item, mut timers) = (Vec::new(), HashSet::new());
        // Most keys need one timer, which then takes no hash.
        let mut first_timers = vec![None; own.flat.slots().len()];
        let mut sliced: BTreeMap<(u32, i64), Vec<u8>> = BTreeMap::new();
        own.flat.fetch()?;
        for (row, slot) in slots.iter().copied().enumerate() {
            if unneeded.as_ref().is_some_and(|nulls| nulls.is_null(row))
                || drops_matched && meeting.is_decided(row)
            {
                continue;
            }
            own.flat.look_ahead(slot);
            item.clear();
            if is_outer {
                item.extend_from_slice(&matches[row].to_le_bytes());
            }
            put_int(times[row] + delay_ms, &mut item);
            encoder.put(row, &mut item);
            let (slice, value) = (self.slice_of(times[row] + delay_ms), own.flat.get(slot).2);
            if self.has_slices && value.len() >= VALUE_BYTES_MAX {
                put_bytes(&item, sliced.entry((slot, slice)).or_default());
            } else {
                put_entry(own.lists.pages.stamp(), &item, own.flat.value_mut(slot));
                if *first_timers[slot as usize].get_or_insert(slice) != slice {
                    timers.insert((slot, slice));
                }
            }
        }
        let [of_keys, of_slices] = &mut self.timers[*side];
        for ((slot, slice), added) in sliced {
            let (last, end) = mark(own.flat.get(slot).2).unwrap_or((i64::MIN, 0));
            if slice > last {
                item.clear();
                put_entry(slice, &[], &mut item);
                own.flat.value_mut(slot).splice(..end, item.iter().copied());
                timers.insert((slot, slice));
            }
            let list = own.overflow(slot, &suffix(slice))?;
            if own.start(list).is_none() {
                of_slices.set(&own.lists.keys, list, slice)?;
            }
            entries(&added).try_for_each(|entry| own.lists.list(list).push(entry.item))?;
        }
        let firsts = (0..).zip(first_timers).filter_map(|(slot, time)| Some((slot, time?)));
        firsts.chain(timers).try_for_each(|(slot, time)| of_keys.set(&own.flat, slot, time))
    }

    /// A step of removing the rows that a watermark has passed, and of padding those without a match.
    pub fn expire(
        &mut self,
        side: usize,
        own: &mut Side,
        watermark: i64,
        out: &mut ColumnarOutput<'_>,
    ) -> Result<bool> {
        let ([of_keys, of_slices], unmatched) = (&mut self.timers[side], &mut self.unmatched[side]);
        let header = if self.shape.outer[side] { COUNT_BYTES } else { 0 };
        // Returns whether the row has expired.
        let expire = |key: &[u8], item: &[u8], unmatched: &mut Output| {
            let (count, mut row) = item.split_at(header);
            let has_expired = take_int(&mut row) <= watermark;
            if has_expired && count == [0; COUNT_BYTES] {
                unmatched.push(RowKind::Insert, &[key, row]);
            }
            has_expired
        };
        let mut pad = |rows: &mut Output, least: usize| match rows.rows() {
            count if count >= least => self.shape.pad(side, &ChangeBatch::new(count, rows.finish()?)?, out),
            _ => Ok(()),
        };
        if of_keys.load_due(&mut own.flat, watermark)? {
            let mut kept = Vec::new();
            for slot in own.flat.slots() {
                own.flat.look_ahead(slot);
                let (_, key, value) = own.flat.get(slot);
                kept.clear();
                for entry in entries(value) {
                    let has_expired = match entry.item {
                        [] => entry.stamp <= watermark,
                        item => expire(key, item, unmatched),
                    };
                    if !has_expired {
                        kept.extend_from_slice(&value[entry.place]);
                    }
                    pad(unmatched, BATCH_ROWS)?;
                }
                own.flat.set(slot, &kept);
            }
        } else if of_slices.load_due(&mut own.lists.keys, watermark)? {
            own.lists.fetch()?;
            for slot in own.lists.keys.slots() {
                let (mut rows, mut has_more) = (0, true);
                let (key, slice) = split_slice(own.lists.keys.get(slot).1);
                while has_more && rows < BATCH_ROWS {
                    has_more = own.lists.list(slot).drain_page(|item| {
                        rows += 1;
                        expire(&key, item, unmatched);
                    })?;
                    pad(unmatched, BATCH_ROWS)?;
                }
                if has_more {
                    of_slices.set(&own.lists.keys, slot, slice)?;
                }
            }
        } else {
            return Ok(false);
        }
        pad(unmatched, 1).map(|()| true)
    }

    pub fn freeze(&mut self) -> Result<()> {
        self.timers.iter_mut().flatten().try_for_each(Deadlines::freeze)
    }
}

/// The join key and the time in the key of a slice.
fn split_slice(key: &[u8]) -> (Vec<u8>, i64) {
    let mut rest = key;
    loop {
        let (start, token) = (key.len() - rest.len(), skip(&mut rest));
        if rest.is_empty() {
            return (key[..start].to_vec(), token.unwrap_or_default());
        }
    }
}
