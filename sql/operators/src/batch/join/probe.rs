//! Joins one batch with a table, a bounded number of pairs at a time.

use std::ops::Range;

use arrow_array::UInt32Array;
use arrow_buffer::{BooleanBuffer, NullBuffer};

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput};
use flott_dataflow::state::prefetch;
use flott_schema::Result;

use super::index::{Found, positions};
use super::ordered::Ordered;
use super::ordered::{FEW_CANDIDATES, Limits, limits_of};
use super::output::{Output, Rows, sides};
use super::points::PointIndex;
use super::store::ROWS_MAX;
use super::table::{Groups, Table, pair_bytes};
use crate::join::best::{BestSearch, Seeker};
use crate::join::branches::Points;

/// The pairs of a step have about so many bytes of strings and nested values at most.
const PAIRS_BYTES_MAX: usize = if cfg!(test) { 2 << 10 } else { 2 << 20 };
/// How many rows ahead the range of a key is prefetched.
const AHEAD: usize = 16;
/// A row that needs one partner and has more candidates looks through its whole group, and stops at the first.
const FIRST_CANDIDATES_MAX: usize = if cfg!(test) { 3 } else { 256 };

pub struct Probe {
    batch: ChangeBatch,
    found: Found,
    /// The next of the found rows, and how many rows of its key it has been paired with.
    next: (usize, u32),
    /// For a join that stops at the first partner: the rows without one, and what is left of their groups.
    searching: Vec<(u32, Range<u32>)>,
    /// Those of each row, if the table is ordered.
    limits: Vec<Limits>,
    /// If the table has an index of points: those of the batch, and the candidates that the last row has left.
    points: Option<Points>,
    candidates: Vec<u32>,
    /// If the table has an index of the best partners.
    best: Option<BestSearch>,
    /// Whether rows that need one partner still try a few, before those without one are searched for.
    is_sampling: bool,
    /// Whether each row has had a partner, if rows of this side are emitted by themselves.
    matched: Vec<bool>,
    /// Whether the batch meets no other table.
    is_whole: bool,
    has_pairs: bool,
    pairs_max: usize,
}

/// The groups of a table that has an index of points, and perhaps an order too.
struct Searches<'a> {
    ranges: &'a [[u32; 2]],
    rows: &'a [u32],
    index: &'a mut PointIndex,
    ordered: &'a mut Option<Ordered>,
}

/// Rows of the batch, and their partners in the table.
type Pairs = [Vec<u32>; 2];

/// If keys are unique and all rows have a partner, the columns of the batch pass as they are.
fn paired<'a>(batch: &'a ChangeBatch, table: &'a Table, [own, other]: [&'a UInt32Array; 2]) -> [Rows<'a>; 2] {
    let is_all = own.len() == batch.len() && !matches!(table.groups, Groups::Many { .. });
    let own = if is_all { Rows::All(batch.columns()) } else { Rows::At(batch.columns(), own) };
    sides(table.side, Rows::At(&table.columns, other), own)
}

impl Probe {
    /// `earlier` tells the rows that had a partner in earlier blocks of the build side.
    pub fn new(
        batch: ChangeBatch,
        table: &mut Table,
        output: &Output,
        earlier: Option<&BooleanBuffer>,
    ) -> Result<Self> {
        let (spec, count) = (&output.spec, batch.len());
        let has_pairs = table.makes_pairs(&batch, output);
        let (keys, wants_ids) = (&batch.columns()[..spec.keys()], output.needs_rows_of(table.side));
        let mut found = match table.rows {
            0 => Found::default(),
            _ => table.index.find(keys, count, spec.null_keys(keys).as_ref(), wants_ids)?,
        };
        let matched = match (spec.kind.alone(1 - table.side), earlier) {
            (None, _) => Vec::new(),
            (_, None) => vec![false; count],
            (_, Some(earlier)) => earlier.iter().collect(),
        };
        let repeats = matches!(table.groups, Groups::Many { .. });
        let bytes = table.pair_bytes + pair_bytes(batch.columns(), repeats);
        let pairs_max = (PAIRS_BYTES_MAX / bytes.max(1)).clamp(1, ROWS_MAX);
        let operands = || output.operands(1 - table.side, (batch.columns(), count), table.side);
        let has_limits = table.ordered.is_some() || table.best.is_some();
        let limits = if has_limits { limits_of(&operands(), count) } else { Vec::new() };
        let best = table.best.as_ref().map(|index| {
            let Found { rows, ids } = std::mem::take(&mut found);
            let seeker = |(row, group)| Some(Seeker { row, group, limits: limits[row as usize]? });
            BestSearch::new(index, rows.into_iter().zip(ids).filter_map(seeker))
        });
        let points = table.points.as_ref().zip(output.branches());
        Ok(Probe {
            limits,
            best,
            points: points.map(|(index, condition)| index.points(condition, 1 - table.side, &batch)),
            candidates: Vec::new(),
            is_sampling: points
                .is_some_and(|(index, condition)| index.sought.inside && !condition.sends_letters()),
            batch,
            found,
            next: (0, 0),
            searching: Vec::new(),
            matched,
            is_whole: earlier.is_none(),
            has_pairs,
            pairs_max,
        })
    }

    /// Returns whether more pairs are left.
    pub fn step(
        &mut self,
        table: &mut Table,
        output: &mut Output,
        out: &mut ColumnarOutput<'_>,
    ) -> Result<bool> {
        let has_pairs = self.has_pairs;
        if !has_pairs && !output.has_condition() {
            self.match_keys(table);
            return Ok(false);
        }
        let pairs = match &mut table.groups {
            _ if let Some((search, index)) = self.best.as_mut().zip(table.best.as_ref()) => {
                let apart =
                    |pairs: &[[u32; 2]]| [0, 1].map(|at| Vec::from_iter(pairs.iter().map(|pair| pair[at])));
                let test = |pairs: &[[u32; 2]]| {
                    let [own, other] = apart(pairs).map(UInt32Array::from);
                    let rows = sides(
                        table.side,
                        Rows::At(&table.columns, &other),
                        Rows::At(self.batch.columns(), &own),
                    );
                    Ok(output.test(rows, pairs.len())?.unwrap_or_else(|| BooleanBuffer::new_set(pairs.len())))
                };
                apart(&search.step(index, self.pairs_max, test)?)
            }
            Groups::Identity => self.single_pairs(|id| id),
            Groups::Unique(rows) => self.single_pairs(|id| rows[id as usize]),
            Groups::Many { ranges, rows } if let Some(index) = &mut table.points => {
                let search = Searches { ranges, rows, index, ordered: &mut table.ordered };
                match has_pairs {
                    true => self.indexed_pairs(search, &[]),
                    false if table.side == 0 => self.indexed_pairs(search, &table.matched),
                    false if self.is_sampling => self.sampled_pairs(search),
                    false => self.first_indexed_pairs(search),
                }
            }
            Groups::Many { ranges, rows } if let Some(ordered) = &mut table.ordered => match has_pairs {
                true => self.ordered_pairs(ranges, rows, ordered, &[]),
                false if table.side == 0 => self.ordered_pairs(ranges, rows, ordered, &table.matched),
                false => self.first_pairs(ranges, rows, Some(ordered)),
            },
            Groups::Many { ranges, rows } if has_pairs => self.all_pairs(ranges, rows, &[]),
            Groups::Many { ranges, rows } if table.side == 0 => self.all_pairs(ranges, rows, &table.matched),
            Groups::Many { ranges, rows } => self.first_pairs(ranges, rows, None),
        };
        let (is_unique, count) = (!matches!(table.groups, Groups::Many { .. }), self.batch.len());
        let [mut own, mut other] = pairs.map(UInt32Array::from);
        let candidates = paired(&self.batch, table, [&own, &other]);
        if let Some(holds) =
            output.test(candidates, own.len())?.filter(|holds| holds.count_set_bits() < own.len())
        {
            let keep = |rows: &UInt32Array| {
                UInt32Array::from(Vec::from_iter(holds.set_indices().map(|at| rows.values()[at])))
            };
            (own, other) = (keep(&own), keep(&other));
        }
        for (matched, rows) in [(&mut self.matched, &own), (&mut table.matched, &other)] {
            if !matched.is_empty() {
                rows.values().iter().for_each(|row| matched[*row as usize] = true);
            }
        }
        if has_pairs && is_unique && self.is_whole && !self.matched.is_empty() && self.pairs_max >= count {
            // Each row of an outer side comes out once, so its columns pass as they are.
            let mut partners = vec![0; count];
            own.values()
                .iter()
                .zip(other.values())
                .for_each(|(row, partner)| partners[*row as usize] = *partner);
            let nulls = (own.len() < count).then(|| NullBuffer::new(self.matched_bits()));
            let partners = UInt32Array::new(partners.into(), nulls);
            output.emit(
                sides(table.side, Rows::At(&table.columns, &partners), Rows::All(self.batch.columns())),
                count,
                out,
            )?;
            self.matched.clear();
        } else if has_pairs {
            output.emit(paired(&self.batch, table, [&own, &other]), own.len(), out)?;
        }
        self.searching.retain(|(row, rest)| !rest.is_empty() && !self.matched[*row as usize]);
        Ok(self.best.as_ref().is_some_and(|search| !search.is_done())
            || self.next.0 < self.found.rows.len()
            || !self.searching.is_empty()
            || !self.candidates.is_empty())
    }

    /// Emits the rows that come out by themselves, once they have met all of the build side.
    pub fn finish(self, side: usize, output: &mut Output, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let Some(wanted) = output.spec.kind.alone(side) else { return Ok(()) };
        let rows = positions(&self.matched, |matched| *matched == wanted);
        output.emit_alone(side, (self.batch.columns(), self.batch.len()), rows, out)
    }

    pub fn matched_bits(&self) -> BooleanBuffer {
        BooleanBuffer::collect_bool(self.matched.len(), |row| self.matched[row])
    }

    /// A semi or anti join on keys alone. The rows of a key are marked only once.
    fn match_keys(&mut self, table: &mut Table) {
        if table.side == 1 {
            return self.found.rows.iter().for_each(|row| self.matched[*row as usize] = true);
        }
        let ids = self.found.ids.iter().map(|id| *id as usize);
        match &mut table.groups {
            Groups::Identity => ids.for_each(|id| table.matched[id] = true),
            Groups::Unique(rows) => ids.for_each(|id| table.matched[rows[id] as usize] = true),
            Groups::Many { ranges, rows } => ids.for_each(|id| {
                let [start, end] = std::mem::take(&mut ranges[id]);
                rows[start as usize..end as usize].iter().for_each(|row| table.matched[*row as usize] = true);
            }),
        }
    }

    fn single_pairs(&mut self, row_of: impl Fn(u32) -> u32) -> Pairs {
        let part = self.next.0..self.found.rows.len().min(self.next.0 + self.pairs_max);
        self.next.0 = part.end;
        [self.found.rows[part.clone()].to_vec(), self.found.ids[part].iter().map(|id| row_of(*id)).collect()]
    }

    /// Pairs each row with all of its group. Rows that are `settled` need no more partners, and leave their group.
    fn all_pairs(&mut self, ranges: &mut [[u32; 2]], rows: &mut [u32], settled: &[bool]) -> Pairs {
        let [mut own, mut other] = [(); 2].map(|()| Vec::with_capacity(self.pairs_max));
        let (mut next, mut done) = self.next;
        while next < self.found.rows.len() && own.len() < self.pairs_max {
            if let Some(later) = self.found.ids.get(next + AHEAD) {
                prefetch(&ranges[*later as usize]);
            }
            let [start, end] = &mut ranges[self.found.ids[next] as usize];
            let mut at = *start + done;
            while at < *end && own.len() < self.pairs_max {
                let partner = rows[at as usize];
                if settled.get(partner as usize) == Some(&true) {
                    *end -= 1;
                    rows[at as usize] = rows[*end as usize];
                } else {
                    own.push(self.found.rows[next]);
                    other.push(partner);
                    at += 1;
                }
            }
            (next, done) = if at < *end { (next, at - *start) } else { (next + 1, 0) };
        }
        self.next = (next, done);
        [own, other]
    }

    /// The same for the rows of the group that its inequalities allow.
    fn ordered_pairs(
        &mut self,
        ranges: &[[u32; 2]],
        rows: &[u32],
        ordered: &mut Ordered,
        settled: &[bool],
    ) -> Pairs {
        let [mut own, mut other] = Pairs::default();
        while let Some(&row) = self.found.rows.get(self.next.0).filter(|_| own.len() < self.pairs_max) {
            let (limits, group) = (self.limits[row as usize], ranges[self.found.ids[self.next.0] as usize]);
            let mut rest = ordered.narrowed(group, limits);
            rest.start = rest.start.max(group[0] + self.next.1);
            while own.len() < self.pairs_max
                && let Some(at) = ordered.next(&mut rest, limits)
            {
                let partner = rows[at as usize];
                if settled.get(partner as usize) == Some(&true) {
                    ordered.remove(at);
                } else {
                    own.push(row);
                    other.push(partner);
                }
            }
            self.next =
                if rest.is_empty() { (self.next.0 + 1, 0) } else { (self.next.0, rest.start - group[0]) };
        }
        [own, other]
    }

    /// Finds the candidates of the next row, by its branches or by its inequalities. The first search to end wins.
    /// Returns its group instead, if there are more than `most`.
    fn search_next(
        &mut self,
        search: &mut Searches<'_>,
        settled: &[bool],
        most: usize,
    ) -> Option<Range<u32>> {
        let (row, key) = (self.found.rows[self.next.0], self.found.ids[self.next.0]);
        self.next.0 += 1;
        let ([start, end], limits) =
            (search.ranges[key as usize], self.limits.get(row as usize).copied().flatten());
        let mut rest =
            search.ordered.as_ref().map_or(start..end, |ordered| ordered.narrowed([start, end], limits));
        let (group, most, mut allowed) = (rest.clone(), most.min(rest.len()), Vec::new());
        let mut enough = if search.ordered.is_some() { most.min(FEW_CANDIDATES) } else { most };
        loop {
            while let Some(ordered) = search.ordered.as_mut().filter(|_| allowed.len() <= enough) {
                let Some(at) = ordered.next(&mut rest, limits) else {
                    self.candidates = allowed;
                    return None;
                };
                match search.rows[at as usize] {
                    partner if settled.get(partner as usize) == Some(&true) => ordered.remove(at),
                    partner => allowed.push(partner),
                }
            }
            let find = |points| {
                search.index.find((points, row), (key, start..end), (settled, enough), &mut self.candidates)
            };
            if self.points.as_mut().is_some_and(find) {
                return None;
            }
            if enough == most {
                return Some(group);
            }
            enough = most.min(8 * enough);
        }
    }

    /// Pairs each row with its candidates.
    fn indexed_pairs(&mut self, mut search: Searches<'_>, settled: &[bool]) -> Pairs {
        let [mut own, mut other] = Pairs::default();
        while own.len() < self.pairs_max
            && (!self.candidates.is_empty() || self.next.0 < self.found.rows.len())
        {
            if self.candidates.is_empty()
                && let Some(group) = self.search_next(&mut search, settled, usize::MAX)
            {
                let is_open = |partner: &u32| settled.get(*partner as usize) != Some(&true);
                self.candidates.extend(group.map(|at| search.rows[at as usize]).filter(is_open));
            }
            let kept = self.candidates.len().saturating_sub(self.pairs_max - own.len());
            other.extend(self.candidates.drain(kept..));
            own.resize(other.len(), self.found.rows[self.next.0 - 1]);
        }
        [own, other]
    }

    fn sampled_pairs(&mut self, search: Searches<'_>) -> Pairs {
        let [mut own, mut other] = Pairs::default();
        while let Some(&row) = self.found.rows.get(self.next.0).filter(|_| own.len() < self.pairs_max) {
            let [start, end] = search.ranges[self.found.ids[self.next.0] as usize];
            other.extend(search.rows[start as usize..end as usize].iter().take(FEW_CANDIDATES));
            own.resize(other.len(), row);
            self.next.0 += 1;
        }
        if self.next.0 == self.found.rows.len() {
            (self.is_sampling, self.next.0) = (false, 0);
        }
        [own, other]
    }

    /// For rows that need one partner. Those without few candidates search their groups.
    fn first_indexed_pairs(&mut self, mut search: Searches<'_>) -> Pairs {
        let [mut own, mut other] = Pairs::default();
        while own.len() + self.searching.len() < self.pairs_max
            && let Some(&row) = self.found.rows.get(self.next.0)
        {
            if self.matched[row as usize] {
                self.next.0 += 1;
                continue;
            }
            let group = self.search_next(&mut search, &[], FIRST_CANDIDATES_MAX);
            self.searching.extend(group.map(|group| (row, group)));
            other.append(&mut self.candidates);
            own.resize(other.len(), row);
        }
        self.search_on(search.rows, search.ordered.as_ref(), [own, other])
    }

    /// Pairs each row that still lacks a partner with the next few of its group.
    fn first_pairs(&mut self, ranges: &[[u32; 2]], rows: &[u32], ordered: Option<&Ordered>) -> Pairs {
        let room = self.pairs_max - self.searching.len();
        for (row, id) in self.found.rows.iter().zip(&self.found.ids).skip(self.next.0).take(room) {
            let [start, end] = ranges[*id as usize];
            let narrowed = ordered.map(|ordered| ordered.narrowed([start, end], self.limits[*row as usize]));
            self.searching.push((*row, narrowed.unwrap_or(start..end)));
            self.next.0 += 1;
        }
        self.search_on(rows, ordered, Pairs::default())
    }

    fn search_on(&mut self, rows: &[u32], ordered: Option<&Ordered>, [mut own, mut other]: Pairs) -> Pairs {
        let each = self.pairs_max / self.searching.len().max(1);
        for (row, rest) in &mut self.searching {
            let next = || match ordered {
                Some(ordered) => ordered.next(rest, self.limits[*row as usize]),
                None => rest.next(),
            };
            other.extend(std::iter::from_fn(next).take(each).map(|at| rows[at as usize]));
            own.resize(other.len(), *row);
        }
        [own, other]
    }
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;
    use std::sync::Arc;

    use arrow_array::StringViewArray;

    use flott_dataflow::context::{OperatorContext, Settings, TaskContext};
    use flott_types::Type;

    use super::super::store::Pieces;
    use super::super::table::Builder;
    use super::super::{HashJoin, JoinKind};
    use super::*;

    #[test]
    fn a_long_string_is_repeated_in_few_pairs_at_a_time() {
        let task = Rc::new(TaskContext::new("job", "join", 0, 1, 128, Settings::default()));
        let spec = HashJoin {
            kind: JoinKind::Inner,
            null_safe: Vec::new(),
            types: [vec![Type::String], vec![Type::String]],
            output: vec![0, 1],
            build: 1,
            reads_build_first: false,
            null_tested: None,
        };
        let output = Output::new(&OperatorContext::new(task, "join", "join"), spec, None);
        let texts = |rows: usize, width: usize| {
            let column = StringViewArray::from_iter_values(vec!["x".repeat(width); rows]);
            ChangeBatch::new(rows, vec![Arc::new(column)]).unwrap()
        };
        let pairs_max = |built: ChangeBatch, probing: ChangeBatch| {
            let mut loaded = Pieces::default();
            loaded.push(&built).unwrap();
            let mut builder = Builder::new(1, loaded, 1, 0);
            let mut table = (0..9).find_map(|_| builder.step(&output).unwrap()).unwrap();
            Probe::new(probing, &mut table, &output, None).unwrap().pairs_max
        };
        assert_eq!(pairs_max(texts(1, 450), texts(60, 1)), 4);
        assert_eq!(pairs_max(texts(60, 1), texts(1, 450)), 4);
        // With one partner each, the strings of a batch are not repeated.
        assert_eq!(pairs_max(texts(1, 1), texts(60, 450)), ROWS_MAX);
    }
}
