//! The windows that are open in a snapshot, with the results that they would have if no more rows came.

use std::collections::BTreeMap;

use super::grid::encode_bounds;
use super::numbered;
use super::partials::{Partials, Wanted};
use super::session::{Session, Sessions};
use super::sliced::Sliced;
use crate::aggregate::{Accumulators, OpenCalls};
use crate::row::token::{items, pairs, put_bytes, put_int, take_int};
use crate::state::Clock;
use crate::view::View;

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

impl Sessions {
    pub fn view(&self) -> View {
        let (accumulators, wall) =
            (self.calls.as_deref().map(Accumulators::merging), self.shift.wall_clock());
        View::new(self.keys, self.output.clone(), move |group, emit| {
            let (open, mut window) = (accumulators.as_ref().map(OpenCalls::merging).transpose()?, Vec::new());
            let mut session = |key: &[u8], (start, end), stored_key: &[u8], contents: &[u8]| {
                encode_bounds(wall.bounds(start, end), &mut window);
                match accumulators.as_ref().zip(open.as_ref()) {
                    Some((accumulators, open)) => {
                        emit(&[key, &open.results_of(accumulators, group, (stored_key, contents))?, &window])
                    }
                    None => items(contents).try_for_each(|row| emit(&[key, row, &window])),
                }
            };
            group.records("sessions", &mut |key, mut value| {
                take_int(&mut value);
                Session::all(value).try_for_each(|one| session(key, (one.start, one.end), key, one.contents))
            })?;
            group.records("numbered-sessions", &mut |key, value| {
                let mut sessions = Vec::new();
                numbered::read(value, &mut sessions)?;
                sessions.into_iter().try_for_each(|one| {
                    let mut numbered = key.to_vec();
                    put_int(one.number, &mut numbered);
                    session(
                        key,
                        (one.start, one.end),
                        &numbered,
                        &group.record("session-contents", &numbered)?,
                    )
                })
            })
        })
    }
}
