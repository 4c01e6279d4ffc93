//! The symmetric hash join of two changelogs, also as a semi join, and the interval join.
//!
//! A stored row starts with its match count if its side is outer. A batch first meets the partners that are at hand,
//! then the pages of hot keys, a chunk at a time. Then it is stored. With inequalities or an `OR`, a `search` picks among those.

mod sparing;
mod waiting;

use std::collections::VecDeque;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::element::MAX_WATERMARK;
use flott_schema::{Error, Result};

use super::best::{Kept, Visit};
use super::changes::{Change, Run, cancel, changes, starts_update};
use super::deferred::{Deferral, Deferred};
use super::extremes;
use super::interval::Interval;
use super::meeting::{Meeting, Semi};
use super::null_test::NullTest;
use super::pairs::{PADDING, Stored, part_rows};
use super::partners::{Partners, has_match};
use super::renewals::Renewals;
use super::search::{RowLimits, SMALL_LOG_BYTES, Search, Visits, Wanted};
use super::set;
use super::side::{Found, Place, Side};
use super::spec::StreamingJoin;
use crate::amend::{Matched, match_retractions};
use crate::lists::Lists;
use crate::rounds::Rounds;
use crate::row::{Encoded, Encoder, is_added};
use crate::state::{Budget, Deadlines, Keys, RecordTable, RowsByKey, Ttl};
use crate::stateful::{Spec, Stateful};

/// The pages of so many changes fit the cache of a core.
const PRELOADED: usize = if cfg!(test) { 2 } else { 128 };
/// Rows that need only one match meet so many partners first, and twice as many in each further chunk.
const FIRST_CHUNK_ROWS: usize = 16;

/// Which rows some changes meet, from a place on.
#[derive(Clone)]
enum Reach {
    All,
    /// With the hashes that a search has found.
    Block(Vec<u32>),
    /// These blocks, whole.
    Shared(Vec<Place>),
    /// The blocks that a search finds.
    Searched(Wanted),
    /// The same, once the blocks of the last search of their key are joined.
    SearchedAgain(Wanted),
}

/// A part of a batch that is being joined.
struct Part {
    meeting: Meeting,
    /// The slot of each row in its own side.
    slots: Vec<u32>,
    /// What is to be stored.
    changes: Vec<Change>,
    stored: Stored,
    /// Stored rows that are not decoded yet, with the slot of their key and the changes that meet them.
    later: VecDeque<(u32, Place, Reach, Vec<Change>)>,
    /// The search among kept rows.
    kept: Visit,
    /// Of each row, once a search has needed them.
    limits: RowLimits,
    /// The changes in `later` or `kept`, which can only be padded after those.
    unfinished: Vec<Change>,
    /// The most stored rows in the next chunk.
    chunk_rows: usize,
}

struct Joining {
    ctx: OperatorContext,
    spec: StreamingJoin,
    sides: [Side; 2],
    partners: [Partners; 2],
    searches: [Option<Search>; 2],
    kept: Option<Kept>,
    /// Holds the rows of a side while each batch of them meets many.
    rounds: [Rounds; 2],
    interval: Option<Interval>,
    null_test: Option<NullTest>,
    /// Snapshots of regular joins have these tables too, though empty.
    idle_timers: Vec<Deadlines>,
    /// An empty table. Versions that would run a semi join or a set as a plain join refuse a snapshot that has it.
    marker: Option<RecordTable>,
    /// Input that is not yet probed, with its side.
    waiting: Option<(usize, ChangeBatch)>,
    defers: bool,
    deferred: [Deferred; 2],
    renewals: Option<[Renewals; 2]>,
    /// Whether `waiting` has been deferred before.
    has_waited: bool,
    current: Option<Part>,
    /// The rows of `current`, unless its side is a log or timed.
    items: Encoded,
    part_rows: [usize; 2],
}

impl Spec for StreamingJoin {
    fn open(&self, ctx: &OperatorContext, ttl: Ttl) -> Result<Box<dyn Stateful>> {
        let (budget, shape) = (Budget::default(), &self.shape);
        let side = |side: usize, name: &str| {
            Side::open(ctx, name, &budget, self.ttl_ms(side, ttl), self.layout(side))
        };
        let idle = ["left", "right"].into_iter().filter(|_| self.expiry.is_none());
        // Without a search, an update would meet all partners at once, where a left join defers it.
        let pays = !self.retracts[0] || shape.condition.as_ref().is_none_or(|on| on.has_operands());
        let null_test =
            self.null_tested.filter(|_| pays).map(|column| NullTest::open(ctx, column)).transpose()?;
        let spec = StreamingJoin {
            // An update that changes nothing still renews its row, here and in later operators.
            cancels: self.cancels && ttl == Ttl::default(),
            semi: self
                .semi
                .or(null_test.as_ref().is_some_and(NullTest::skips_pairs).then_some(Semi::Unmatched)),
            ..self.clone()
        };
        let defers = self.cancels
            && match self.deferral {
                Deferral::WithCheckpoints => ctx.task.snapshots.last_commit_waits(),
                other => other == Deferral::Always,
            };
        Ok(Box::new(Joining {
            ctx: ctx.clone(),
            sides: [side(0, "left")?, side(1, "right")?],
            partners: [0, 1].map(|at| spec.partners(at)),
            searches: [0, 1].map(|at| spec.search(ctx, at)),
            kept: (spec.pruning().filter(|(best, _)| ttl.of(best.side).is_none() && self.expiry.is_none()))
                .map(|(best, condition)| Kept::new(ctx, (best, condition), spec.partners(best.side))),
            rounds: Default::default(),
            spec,
            null_test,
            interval: self.expiry.map(|expiry| Interval::open(ctx, shape, expiry)).transpose()?,
            idle_timers: idle.map(|name| Deadlines::open(ctx, name)).collect::<Result<_>>()?,
            marker: (self.semi.is_some() || self.set.is_some())
                .then(|| RecordTable::open(ctx, "subquery", &budget))
                .transpose()?,
            waiting: None,
            defers,
            renewals: (ttl.of(0).filter(|_| defers && self.has_shortest_ttl && ttl.of(0) == ttl.of(1)))
                .map(|ttl_ms| [(); 2].map(|()| Renewals::new(ttl_ms))),
            deferred: Default::default(),
            has_waited: false,
            current: None,
            items: Encoded::default(),
            part_rows: [64; 2],
        }))
    }
}

fn own_and_other(sides: &mut [Side; 2], side: usize) -> (&mut Side, &mut Side) {
    let [left, right] = sides;
    if side == 0 { (left, right) } else { (right, left) }
}

impl Joining {
    fn is_due(&self) -> bool {
        self.next_deadline_ms() <= self.ctx.task.now_ms()
    }

    fn due_side(&self) -> Option<usize> {
        self.deferred.iter().position(|deferred| deferred.due_ms() <= self.ctx.task.now_ms())
    }

    /// Removes the rows that a batch retracts, and puts them in the place of their retractions. Returns the additions
    /// that the batch does not retract itself.
    fn amend(
        &mut self,
        side: usize,
        batch: ChangeBatch,
        slots: &[u32],
    ) -> Result<(ChangeBatch, Vec<Change>)> {
        let (lists, decoded) = (&mut self.sides[side].lists, &mut self.partners[side].decoded);
        let (header, mut taken) = (self.spec.count_bytes(side), Vec::new());
        for row in (0..batch.len()).filter(|row| !is_added(batch.kinds().get(*row))) {
            if let Some(item) = lists.list(slots[row]).take(self.items.get(row as u32))?.map(<[u8]>::to_vec) {
                decoded.push(RowKind::Insert, &[lists.keys.get(slots[row]).1, &item[header..]]);
                taken.push((slots[row], item));
            }
        }
        let Matched { batch, live_own, live_stored } =
            match_retractions(batch, decoded, &self.spec.varying[side])?;
        live_stored.into_iter().try_for_each(|at| lists.list(taken[at].0).push(&taken[at].1))?;
        Ok((batch, live_own.into_iter().map(|new| Change { old: PADDING, new: new as u32 }).collect()))
    }

    /// Removes the left rows of a semi join that a batch retracts. Returns what is left to store, and the retractions
    /// of rows that had a match. That partner may have expired since.
    fn take_retracted(&mut self, changes: &[Change], slots: &[u32]) -> Result<(Vec<Change>, Vec<u32>)> {
        let (mut rest, mut matched) = (changes.to_vec(), Vec::new());
        for change in rest.iter_mut().filter(|change| change.old != PADDING) {
            let list = self.sides[0].lists.list(slots[change.old as usize]);
            if let Some(item) = list.take(self.items.get(change.old))? {
                matched.extend(has_match(item).then_some(change.old));
                change.old = PADDING;
            }
        }
        rest.retain(|change| change.rows().next().is_some());
        Ok((rest, matched))
    }

    /// Decodes the other side's rows that are at hand, for each key in the batch.
    fn begin(&mut self, side: usize, mut batch: ChangeBatch) -> Result<Part> {
        let slots = self.sides[side].touch(&Keys::of(&batch, self.spec.shape.keys(), &self.ctx)?)?;
        let slot_count = self.sides[side].keys().slots().len();
        if !self.spec.is_log(side) && self.interval.is_none() {
            let encoder = Encoder::of_values(&batch.columns()[self.spec.shape.keys()..]);
            self.items.fill(&encoder, 0..batch.len(), self.spec.count_bytes(side));
        }
        let (mut changes, mut amended) = (changes(&batch, &slots), None);
        if !self.spec.varying[side].is_empty() {
            let added;
            (batch, added) = self.amend(side, batch, &slots)?;
            amended = Some(added);
        } else if self.spec.cancels && self.spec.retracts[side] {
            cancel(&mut changes, &slots, slot_count, &self.items);
        }
        let mut matched = Vec::new();
        if self.spec.needs_one_match(side) && self.spec.retracts[side] {
            let rest;
            (rest, matched) = self.take_retracted(&changes, &slots)?;
            amended = Some(rest);
        }
        // The first right row of a key is a partner of all its left rows.
        let is_decided_by_key = self.spec.semi.is_some() && self.spec.shape.condition.is_none();
        if is_decided_by_key && side == 1 {
            let keys = self.sides[side].keys();
            let mut is_new = Vec::from_iter(keys.slots().map(|slot| keys.get(slot).2.is_empty()));
            amended = Some(changes.clone());
            changes.retain(|change| std::mem::take(&mut is_new[slots[change.row()] as usize]));
        }
        let (spec, (own, other)) = (&self.spec, own_and_other(&mut self.sides, side));
        let (nulls, mut is_probed) = (spec.shape.null_keys(batch.columns()), vec![false; slot_count]);
        for row in changes.iter().map(|change| change.row()) {
            is_probed[slots[row] as usize] = nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row));
        }
        let probed: Vec<u32> = own.keys().slots().filter(|slot| is_probed[*slot as usize]).collect();
        let mut probed = Vec::from_iter(probed.iter().copied().zip(other.find(own.keys(), &probed)?));
        // Changes that have waited may be the renewal that is due.
        let may_skip = self.defers
            && !self.has_waited
            && spec.retracts[side]
            && amended.is_none()
            && spec.set != Some(side);
        let renewing = match may_skip && spec.semi.is_none() && !spec.shape.outer[side] {
            true => self.take_renewals((side, &slots), &mut changes, &mut probed),
            false => Vec::new(),
        };
        // A search by inequalities meets few of the partners. One by branches may well meet most.
        if may_skip && self.searches[1 - side].as_ref().is_none_or(Search::has_branches) {
            self.defer((side, &batch, &slots), &mut changes, &mut probed);
        }
        if !renewing.is_empty() {
            amended = Some([&renewing[..], &changes].concat());
        }
        let kept_rows = self.take_kept((side, &slots), &mut probed)?;
        let kept = self.kept.as_mut().map_or(Ok(Visit::default()), |kept| kept.visit(&batch, &kept_rows))?;
        let (spec, (own, other)) = (&self.spec, own_and_other(&mut self.sides, side));
        let (keys, partners) = (own.keys(), &mut self.partners[1 - side]);
        // For each slot, its candidates, and its positions in `later` if it has more.
        let (mut candidates, mut later) = (vec![(0..0, 0..0); slot_count], VecDeque::new());
        let may_retest = !spec.shape.condition.as_ref().is_some_and(|on| on.sends_letters());
        let wanted = match spec.pruning() {
            Some(_) => Wanted::Best,
            None if spec.semi.is_some() && may_retest => Wanted::of_semi_join(side),
            None => Wanted::All,
        };
        let reach = if self.searches[1 - side].is_some() { Reach::Searched(wanted) } else { Reach::All };
        let mut nearby = self.interval.as_ref().map_or(Ok(None), |interval| interval.nearby(side, &batch))?;
        for (slot, Found { mut at_hand, pages }) in probed.into_iter().filter(|(_, found)| !found.is_empty())
        {
            let (start, first) = (partners.rows(), later.len() as u32);
            let log = at_hand[0].take_if(|at| {
                !matches!(reach, Reach::All)
                    && spec.expiry.is_none()
                    && other.is_large_log(*at, SMALL_LOG_BYTES)
            });
            at_hand.into_iter().flatten().try_for_each(|at| match &mut nearby {
                Some(nearby) => nearby.decode(partners, other, keys.get(slot).1, at),
                None if is_decided_by_key && side == 0 => partners.add_first(other, keys.get(slot).1, at),
                None => partners.add(other, keys.get(slot).1, at).map(drop),
            })?;
            let more =
                pages.or(at_hand[0].filter(|at| self.interval.is_some() && Interval::is_sliced(other, *at)));
            for place in log.into_iter().chain(more) {
                later.push_back((slot, place, reach.clone(), Vec::new()));
            }
            candidates[slot as usize] = (start..partners.rows(), first..later.len() as u32);
        }
        self.part_rows[side] = part_rows(batch.len(), slot_count, partners.bytes + 1);
        let mut unfinished = Vec::new();
        let run = |&change: &Change| {
            let (mut candidates, more) = candidates[slots[change.row()] as usize].clone();
            if let Some(nearby) = &nearby {
                candidates = nearby.narrow(change.row(), candidates);
            }
            let is_last =
                more.is_empty() && kept_rows.binary_search_by_key(&change.new, |(row, _)| *row).is_err();
            if !is_last {
                more.for_each(|at| later[at as usize].3.push(change));
                unfinished.push(change);
            }
            Run { change, candidates, is_last }
        };
        let pads = [side, 1 - side].map(|side| spec.shape.outer[side] && spec.expiry.is_none());
        let mut meeting = Meeting::new(side, batch, pads, spec.semi);
        matched.into_iter().for_each(|row| meeting.matches[row as usize] = 1);
        let runs = changes.iter().map(run).collect();
        if let Some(interval) = self.interval.as_ref().filter(|_| !later.is_empty()) {
            let changes = unfinished.iter().map(|change| (slots[change.row()], *change));
            let slices = interval.slices(&meeting, changes, keys, other)?.into_iter();
            let reach = |place: Place| place.page().map_or(Reach::All, |_| reach.clone());
            later = slices.map(|(slot, place, changes)| (slot, place, reach(place), changes)).collect();
        }
        let (changes, stored) = (amended.unwrap_or(changes), partners.finish()?);
        let chunk_rows = if spec.needs_one_match(side) { FIRST_CHUNK_ROWS } else { spec.chunk_rows_max() };
        self.start(&mut meeting, &stored, runs)?;
        Ok(Part {
            meeting,
            slots,
            changes,
            stored,
            later,
            kept,
            limits: RowLimits::default(),
            unfinished,
            chunk_rows,
        })
    }

    /// Goes on to the next chunk of stored rows. Returns `false` if the part is joined.
    fn advance(&mut self, part: &mut Part) -> Result<bool> {
        let (own, other) = own_and_other(&mut self.sides, part.meeting.side);
        let (partners, mut runs) = (&mut self.partners[1 - part.meeting.side], Vec::new());
        partners.store_matches(other, &part.stored.matches)?;
        if let Some(kept) = &mut self.kept
            && let Some((stored, pairs)) = kept.step(&mut part.kept, &part.meeting.batch)?
        {
            part.stored = stored;
            part.meeting.start(pairs.into_iter().map(Run::of_pair).collect());
            return Ok(true);
        }
        if part.unfinished.is_empty() {
            return Ok(false);
        }
        (partners.rows_max, part.chunk_rows) =
            (part.chunk_rows, self.spec.chunk_rows_max().min(2 * part.chunk_rows));
        while !partners.is_full()
            // A block that is twice in a chunk would have two copies of its match counts.
            && let Some((slot, place, mut reach, mut changes)) =
                part.later.pop_front_if(|(_, _, reach, _)| !matches!(reach, Reach::SearchedAgain(_)) || runs.is_empty())
        {
            if self.spec.needs_one_match(part.meeting.side) {
                let is_open =
                    |change: &Change| change.rows().any(|row| part.meeting.matches[row as usize] == 0);
                if let Reach::Block(hashes) = &mut reach {
                    let mut are_open = changes.iter().map(is_open);
                    hashes.retain(|_| are_open.next() == Some(true));
                }
                changes.retain(is_open);
                let rows = changes.iter().flat_map(|change| change.rows());
                rows.filter(|row| part.meeting.matches[*row as usize] > 0)
                    .for_each(|row| part.limits.close(row));
                if changes.is_empty() {
                    continue;
                }
            }
            let (key, batch) = (own.keys().get(slot).1, (&part.meeting.batch, &mut part.limits));
            if let Reach::Searched(wanted) | Reach::SearchedAgain(wanted) = &mut reach
                && let Some(search) = &mut self.searches[1 - part.meeting.side]
                && let wanted = std::mem::replace(wanted, Wanted::All)
                && let Some(Visits { blocks, next, shared }) =
                    search.visits(other, (key, place), (&changes, wanted), batch)?
            {
                if !shared.is_empty() {
                    part.later.push_front((slot, place, Reach::Shared(shared), changes));
                }
                for (wanted, changes) in next.into_iter().rev() {
                    part.later.push_front((slot, place, Reach::SearchedAgain(wanted), changes));
                }
                for (block, changes, hashes) in blocks.into_iter().rev() {
                    part.later.push_front((slot, block, Reach::Block(hashes), changes));
                }
                continue;
            }
            let start = partners.rows();
            let next = match (reach, &self.searches[1 - part.meeting.side]) {
                (Reach::Block(hashes), Some(search)) if !hashes.is_empty() => {
                    search.pick((other, partners), (key, place), (&changes, &hashes), &mut runs)?;
                    continue;
                }
                (Reach::Block(_), _) => partners.add(other, key, place).map(|_| None)?,
                (Reach::Shared(mut blocks), _) => {
                    while let Some(block) = blocks.pop_if(|_| !partners.is_full()) {
                        partners.add(other, key, block)?;
                    }
                    (!blocks.is_empty()).then_some((place, Reach::Shared(blocks)))
                }
                _ => partners.fill(other, key, place)?.map(|next| (next, Reach::All)),
            };
            let candidates = start..partners.rows();
            runs.extend(changes.iter().map(|&change| Run {
                change,
                candidates: candidates.clone(),
                is_last: false,
            }));
            if let Some((next, reach)) = next {
                part.later.push_front((slot, next, reach, changes));
            }
        }
        if part.later.is_empty() {
            runs.extend(part.unfinished.drain(..).map(|change| Run {
                change,
                candidates: 0..0,
                is_last: true,
            }));
        }
        part.stored = partners.finish()?;
        self.start(&mut part.meeting, &part.stored, runs)?;
        Ok(true)
    }

    /// Applies a joined part to its own side.
    fn store(&mut self, Part { meeting, slots, mut changes, .. }: Part) -> Result<()> {
        let drops_matched = self.spec.drops_matched();
        if let Some(interval) = &mut self.interval {
            return interval.store(&meeting, &slots, &mut self.sides[meeting.side], drops_matched);
        }
        if drops_matched && meeting.side == 1 {
            // Where rows wait for a later one, the oldest match first.
            self.sides[0].lists.drop_first(has_match)?;
        }
        let (spec, own, batch) = (&self.spec, &mut self.sides[meeting.side], &meeting.batch);
        // These were stored when they came.
        if spec.set == Some(meeting.side) || spec.has_extremes(meeting.side) {
            return Ok(());
        }
        // A row with a null key never matches.
        let nulls = spec.shape.null_keys(batch.columns());
        let is_needed = |row: usize| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row));
        if spec.is_log(meeting.side) {
            let rows = RowsByKey::new(&slots, own.keys().slots().len());
            return own.append_all(
                &rows,
                &Encoder::of_values(&batch.columns()[spec.shape.keys()..]),
                is_needed,
            );
        }
        let is_done = |row: usize| drops_matched && meeting.is_decided(row);
        changes.retain(|change| is_needed(change.row()) && !is_done(change.row()));
        let is_partial = own.lists.pages.is_partial();
        if is_partial {
            // The pages of a list are then read once, and together with their neighbours in the backend.
            changes.sort_by_cached_key(|change| {
                let slot = slots[change.row()];
                (own.lists.keys.get(slot).0, slot)
            });
        }
        for (at, &change) in changes.iter().enumerate() {
            if at % PRELOADED == 0 && (spec.retracts[meeting.side] || is_partial) {
                let (Lists { keys, pages }, next) = (&mut own.lists, changes[at..].iter().take(PRELOADED));
                let rows = next.flat_map(|change| change.rows());
                pages.preload(rows.map(|row| (keys.get(slots[row as usize]).2, self.items.get(row))))?;
            }
            let (Change { old, new }, list) = (change, own.lists.list(slots[change.row()]));
            if new != PADDING && spec.shape.outer[meeting.side] {
                self.items.set_header(new, &meeting.matches[new as usize].to_le_bytes());
            }
            match (old, new) {
                (PADDING, new) => list.push(self.items.get(new))?,
                (old, PADDING) => _ = list.take(self.items.get(old))?,
                (old, new) => list.replace(self.items.get(old), self.items.get(new))?,
            }
        }
        Ok(())
    }
}

impl Stateful for Joining {
    fn process(&mut self, input: usize, mut batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        if input == 1 && self.null_test.as_mut().is_some_and(|test| test.ends_with(&self.spec.shape, &batch))
        {
            self.spec.semi = None;
            (self.partners[0], self.searches[0]) = (self.spec.partners(0), self.spec.search(&self.ctx, 0));
        }
        if self.spec.set == Some(input) {
            let (side, keys) = (&mut self.sides[input], self.spec.shape.keys());
            let slots = side.touch(&Keys::of(&batch, keys, &self.ctx)?)?;
            batch = set::count(&mut side.flat, &batch, &slots, keys)?;
        } else if self.spec.has_extremes(input) {
            let (side, StreamingJoin { shape, extremes, .. }) = (&mut self.sides[input], &self.spec);
            let slots = side.touch(&Keys::of(&batch, shape.keys(), &self.ctx)?)?;
            let decoded = &mut self.partners[input].decoded;
            batch = extremes::update(&mut side.lists, decoded, (&batch, &slots), (shape, extremes))?;
        }
        (self.waiting, self.has_waited) = (self.unless_held(input, batch).map(|batch| (input, batch)), false);
        self.resume(out).map(drop)
    }

    fn resume(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let mut part = match self.current.take() {
            Some(part) => part,
            None => {
                if let Some(side) = self.due_side().filter(|_| self.waiting.is_none()) {
                    let batch = self.deferred[side].take(&self.spec.shape.types[side])?;
                    (self.waiting, self.has_waited) = (Some((side, batch)), true);
                }
                self.begin_round()?;
                let Some((side, batch)) = self.waiting.take().filter(|(_, batch)| !batch.is_empty()) else {
                    return Ok(self.is_due());
                };
                let rows = batch.len().min(self.part_rows[side]);
                let rows = rows + usize::from(starts_update(&batch, rows - 1));
                self.waiting = (rows < batch.len()).then(|| (side, batch.slice(rows, batch.len() - rows)));
                self.begin(side, batch.slice(0, rows))?
            }
        };
        if self.step(&mut part, out)? || self.advance(&mut part)? {
            self.current = Some(part);
            return Ok(true);
        }
        self.keep((part.meeting.side, &part.meeting.batch), &part.slots)?;
        self.store(part)?;
        for (search, side) in self.searches.iter_mut().zip(&mut self.sides) {
            search.iter_mut().for_each(|search| search.note_writes(side));
        }
        Ok(self.is_due())
    }

    fn release(&mut self) -> Result<bool> {
        let [left, right] = self.deferred.each_mut().map(Deferred::release);
        let is_held = self.rounds.each_mut().map(Rounds::hasten) != [false; 2];
        Ok(is_held || left || right || self.current.is_some() || self.waiting.is_some())
    }

    fn next_deadline_ms(&self) -> i64 {
        match self.current.is_some() || self.waiting.is_some() {
            true => i64::MIN,
            false => self
                .deferred
                .iter()
                .map(Deferred::due_ms)
                .chain(self.rounds.iter().filter_map(Rounds::due_ms))
                .fold(i64::MAX, i64::min),
        }
    }

    /// No result of a regular join has an event time, so only the last watermark waits for deferred changes.
    fn fire(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if watermark == MAX_WATERMARK || self.interval.is_some() {
            self.release()?;
        }
        if self.resume(out)? {
            return Ok(true);
        }
        let (Some(interval), [left, right]) = (&mut self.interval, &mut self.sides) else { return Ok(false) };
        Ok(interval.expire(0, left, watermark, out)? || interval.expire(1, right, watermark, out)?)
    }

    fn lag_ms(&self) -> i64 {
        self.interval.as_ref().map_or(0, Interval::lag_ms)
    }

    fn freeze(&mut self) -> Result<()> {
        if self.next_deadline_ms() < i64::MAX {
            return Err(Error::internal("a barrier overtook a batch that is being joined"));
        }
        self.sides.iter_mut().try_for_each(Side::freeze)?;
        self.null_test.iter().try_for_each(NullTest::freeze)?;
        self.marker.iter_mut().try_for_each(RecordTable::freeze)?;
        self.idle_timers.iter_mut().try_for_each(Deadlines::freeze)?;
        self.interval.as_mut().map_or(Ok(()), Interval::freeze)
    }
}
