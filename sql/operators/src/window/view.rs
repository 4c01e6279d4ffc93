//! The windows that are open in a snapshot, with the results that they would have if no more rows came.

use std::collections::BTreeMap;

use flott_schema::Result;

use super::grid::encode_bounds;
use super::numbered;
use super::parked::{self, Session};
use super::partials::{Partials, Wanted};
use super::session::Sessions;
use super::sliced::Sliced;
use crate::aggregate::{Accumulators, OpenCalls};
use crate::row::token::{items, pairs, put_bytes, put_int, take_int};
use crate::state::Clock;
use crate::view::{KeyGroup, View};

impl Sliced {
    /// `counts_distinct` says whether it is that of a [`CountingDistinct`](super::CountingDistinct).
    pub fn view(&self, counts_distinct: bool) -> View {
        let accumulators = if counts_distinct {
            Accumulators::with_deltas(&self.calls)
        } else {
            Accumulators::merging(&self.calls)
        };
        let (grid, wall) = (self.grid, self.shift.wall_clock());
        View::new(self.keys, self.output.clone(), move |group, emit| {
            let [mut slices, mut deltas] = [(); 2].map(|()| BTreeMap::<i64, Vec<u8>>::new());
            for (table, log) in [("slices", &mut slices), ("distinct-deltas", &mut deltas)] {
                group.chunks(table, |time, chunk| {
                    for (key, value) in pairs(chunk).filter(|(key, _)| group.wants(key)) {
                        [key, value]
                            .into_iter()
                            .for_each(|part| put_bytes(part, log.entry(time).or_default()));
                    }
                    Ok(())
                })?;
            }
            let (mut fired, mut merged) = (Clock::stored(group)?, Partials::new(&accumulators)?);
            let (mut window, mut results) = (Vec::new(), Vec::new());
            while let Some(&first) = slices.keys().next() {
                let end = if fired < first - 1 { first } else { grid.end_after(fired + 1) };
                for (key, value) in
                    slices.range(..=end).chain(deltas.range(..=end)).flat_map(|(_, chunk)| pairs(chunk))
                {
                    merged.merge(&accumulators, group.number, key, value)?;
                }
                encode_bounds(wall.bounds(grid.start_of(end), end), &mut window);
                merged.drain(&accumulators, Wanted::Results, |_, key, value| {
                    // Deltas that cancel leave a key without rows.
                    if Accumulators::rows(value) == 0 {
                        return Ok(());
                    }
                    results.clear();
                    accumulators.results(value, &mut results)?;
                    emit(&[key, &results, &window])
                })?;
                (slices, fired) = (slices.split_off(&(grid.start_of(end + grid.step) + 1)), end - 1);
            }
            Ok(())
        })
    }
}

/// The sessions of each key, with those that are parked. They are in no order, and may touch.
fn stored_sessions(group: &KeyGroup<'_>) -> Result<BTreeMap<Vec<u8>, Vec<u8>>> {
    let mut all = BTreeMap::<Vec<u8>, Vec<u8>>::new();
    group.chunks(parked::TABLE, |_, chunk| {
        for (key, session) in pairs(chunk).filter(|(key, _)| group.wants(key)) {
            all.entry(key.into()).or_default().extend_from_slice(session);
        }
        Ok(())
    })?;
    group.records("sessions", &mut |key, mut value| {
        take_int(&mut value);
        all.entry(key.into()).or_default().extend_from_slice(value);
        Ok(())
    })?;
    let (mut sessions, mut number) = (Vec::new(), Vec::new());
    group.records("numbered-sessions", &mut |key, value| {
        numbered::read(value, &mut sessions)?;
        let of_key = all.entry(key.into()).or_default();
        for one in &sessions {
            number.clear();
            put_int(one.number, &mut number);
            Session { start: one.start, end: one.end, contents: &number }.put(of_key);
        }
        Ok(())
    })?;
    Ok(all)
}

impl Sessions {
    pub fn view(&self) -> View {
        let (accumulators, wall) =
            (self.calls.as_deref().map(Accumulators::merging), self.shift.wall_clock());
        let are_numbered = self.numbered_calls().is_some();
        View::new(self.keys, self.output.clone(), move |group, emit| {
            let (open, mut window) = (accumulators.as_ref().map(OpenCalls::merging).transpose()?, Vec::new());
            for (key, sessions) in stored_sessions(group)? {
                let mut sessions = Vec::from_iter(Session::all(&sessions));
                sessions.sort_unstable();
                let mut sessions = sessions.into_iter().peekable();
                while let Some(Session { start, mut end, .. }) = sessions.peek().copied() {
                    let mut parts = Vec::new();
                    while let Some(next) = sessions.next_if(|next| next.start <= end) {
                        end = end.max(next.end);
                        parts.push(if are_numbered {
                            let numbered = [&key, next.contents].concat();
                            (numbered.clone(), group.record("session-contents", &numbered)?)
                        } else {
                            (key.clone(), next.contents.to_vec())
                        });
                    }
                    encode_bounds(wall.bounds(start, end), &mut window);
                    match accumulators.as_ref().zip(open.as_ref()) {
                        Some((accumulators, open)) => {
                            let value = open.merged(accumulators, group, &parts)?;
                            emit(&[&key, &open.results_of(accumulators, group, (&key, &value))?, &window])?
                        }
                        None => parts
                            .iter()
                            .flat_map(|(_, rows)| items(rows))
                            .try_for_each(|row| emit(&[&key, row, &window]))?,
                    }
                }
            }
            Ok(())
        })
    }
}
