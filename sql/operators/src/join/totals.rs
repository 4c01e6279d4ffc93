//! Aggregates the partners of a row within an interval join, for a reader that would add up their pairs.
//!
//! One pair then stands for many, and has their accumulators in an added column, as a [local](crate::aggregate::Local)
//! aggregate's row has. So the reader's result is the same, and no state differs.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::{Array, ArrayRef};
use hashbrown::HashMap;

use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;

use crate::aggregate::{Accumulators, Call, distinct_columns};
use crate::recall::Evaluate;
use crate::row::{Encoded, Encoder, integers};

/// A `<>`, bands and distinct values cut the partners of a row into ranges. If it has more on average, or shorter ones, pairs cost less.
const RANGES_MAX: usize = 128;
const RANGE_ROWS_MIN: usize = 8;

/// The whole condition of a join, and what its reader computes of the partners.
#[derive(Clone, Debug)]
pub struct Totals {
    /// The side of the partners. It is not outer.
    pub side: usize,
    /// The column of each side that has its time in milliseconds.
    pub times: [usize; 2],
    /// Together they are the interval.
    pub bands: Vec<Band>,
    /// A column of each side. Both must have values, and different ones.
    pub unequal: Option<[usize; 2]>,
    /// They [merge exactly](Accumulators::merges_exactly). The reader takes the values of `DISTINCT` ones from the pairs.
    pub calls: Vec<Call>,
}

/// A part of the interval.
#[derive(Clone, Debug)]
pub struct Band {
    /// The least and the greatest value of a partner's time minus the row's.
    pub distance_ms: [i64; 2],
    /// Computes the columns of the calls from such partners.
    pub arguments: Arc<dyn Evaluate>,
}

/// A row, one of its partners, and the accumulators of all those that have its band and its distinct values.
pub(super) struct Total {
    pub row: u32,
    pub partner: u32,
    pub accumulators: Vec<u8>,
}

/// The columns of one side, and some of its rows.
pub(super) type Rows<'a> = (&'a [ArrayRef], Vec<u32>);

/// A segment tree. The leaves are its second half, and the children of a node are at twice its position.
struct Tree {
    accumulators: Accumulators,
    nodes: Vec<Vec<u8>>,
}

impl Tree {
    fn new(calls: &[Call], arguments: &ChangeBatch) -> Result<Self> {
        let (accumulators, count) = (Accumulators::new(calls, false), arguments.len());
        let (mut nodes, slots) = (vec![Vec::new(); 2 * count], Vec::from_iter(0..count as u32));
        accumulators.add_to(
            &mut nodes[count..],
            &slots,
            arguments,
            &accumulators.partial_masks(arguments),
        )?;
        for at in (1..count).rev() {
            let mut both = nodes[2 * at].clone();
            accumulators.merge(&mut both, &nodes[2 * at + 1])?;
            nodes[at] = both;
        }
        Ok(Tree { accumulators, nodes })
    }

    fn add(&self, leaves: Range<usize>, to: &mut Vec<u8>) -> Result<()> {
        let (mut start, mut end) = (leaves.start + self.nodes.len() / 2, leaves.end + self.nodes.len() / 2);
        while start < end {
            if start % 2 == 1 {
                self.accumulators.merge(to, &self.nodes[start])?;
            }
            if end % 2 == 1 {
                self.accumulators.merge(to, &self.nodes[end - 1])?;
            }
            (start, end) = (start.div_ceil(2), end / 2);
        }
        Ok(())
    }
}

/// The `<>` among sorted partners.
struct Unequal {
    /// For each value, the positions of the partners that have it.
    runs: Vec<Vec<Range<usize>>>,
    /// The value of each row, if a partner has it.
    values: Vec<Option<usize>>,
}

impl Unequal {
    fn new(own: &Encoded, rows: usize, others: &Encoded, partners: usize) -> Self {
        let (mut numbers, mut runs) = (HashMap::new(), Vec::<Vec<Range<usize>>>::new());
        for at in 0..partners {
            let number = *numbers.entry(others.get(at as u32)).or_insert(runs.len());
            runs.resize(numbers.len(), Vec::new());
            match runs[number].last_mut().filter(|last| last.end == at) {
                Some(last) => last.end += 1,
                None => runs[number].push(at..at + 1),
            }
        }
        Unequal { runs, values: (0..rows as u32).map(|at| numbers.get(own.get(at)).copied()).collect() }
    }

    /// The runs of partners that equal a row, from the first that ends after `start`.
    fn gaps(&self, row: usize, start: usize) -> &[Range<usize>] {
        let all = self.values[row].map_or(&[][..], |value| &self.runs[value]);
        &all[all.partition_point(|run| run.end <= start)..]
    }
}

impl Totals {
    /// For each of the `own` rows that has any of these partners. `None` if their pairs cost less, or have to show an error.
    pub(super) fn of(&self, own: Rows, partners: Rows) -> Option<Vec<Total>> {
        let (own, partners) = (self.known(1 - self.side, own), self.known(self.side, partners));
        let each = self.bands.iter().map(|band| self.within(band, &own, partners.clone()));
        Some(each.collect::<Option<Vec<_>>>()?.into_iter().flatten().collect())
    }

    fn within(&self, band: &Band, own: &Rows, (others, mut partners): Rows) -> Option<Vec<Total>> {
        let (own_times, times) =
            (integers(&own.0[self.times[1 - self.side]]), integers(&others[self.times[self.side]]));
        let own_times = own.1.iter().map(|row| own_times[*row as usize]);
        let first = own_times.clone().min().unwrap_or(i64::MAX).saturating_add(band.distance_ms[0]);
        let last = own_times.max().unwrap_or(i64::MIN).saturating_add(band.distance_ms[1]);
        partners.retain(|partner| (first..=last).contains(&times[*partner as usize]));
        if partners.is_empty() {
            return Some(Vec::new());
        }
        let rows = ChangeBatch::new(times.len(), others.to_vec()).ok()?.take(partners.clone()).ok()?;
        // No argument reads the clock.
        let arguments = band.arguments.run(&rows, 0).ok()?;
        let classes = self.classes(&arguments);
        let mut order = Vec::from_iter(0..rows.len() as u32);
        order.sort_by_key(|at| (classes[*at as usize], times[partners[*at as usize] as usize]));
        let sizes =
            order.chunk_by(|one, next| classes[*one as usize] == classes[*next as usize]).map(<[u32]>::len);
        let partners = (others, Vec::from_iter(order.iter().map(|at| partners[*at as usize])));
        let each = self.ranges(band, own, &partners, &Vec::from_iter(sizes))?;
        let tree = Tree::new(&self.calls, &arguments.take(order).ok()?).ok()?;
        let total = |ranges: &[(u32, Range<usize>)]| {
            let (mut accumulators, (row, first)) = (Vec::new(), &ranges[0]);
            ranges.iter().try_for_each(|(_, range)| tree.add(range.clone(), &mut accumulators)).ok()?;
            Some(Total { row: *row, partner: partners.1[first.start], accumulators })
        };
        each.iter().flat_map(|ranges| ranges.chunk_by(|one, next| one.0 == next.0)).map(total).collect()
    }

    /// The rows that can pass the `<>`.
    fn known<'a>(&self, side: usize, (columns, mut rows): Rows<'a>) -> Rows<'a> {
        if let Some(nulls) = self.unequal.and_then(|both| columns[both[side]].logical_nulls()) {
            rows.retain(|row| nulls.is_valid(*row as usize));
        }
        (columns, rows)
    }

    /// For each partner, a number that it shares with those which have its distinct values.
    fn classes(&self, arguments: &ChangeBatch) -> Vec<u32> {
        let columns = Vec::from_iter(distinct_columns(&self.calls).map(|at| arguments.columns()[at].clone()));
        match columns.is_empty() {
            true => vec![0; arguments.len()],
            false => Encoder::of_keys(&columns).distinct_by_contents(arguments.len()).1,
        }
    }

    /// For each class, each row with the positions of its partners. Those are sorted by class, and then by time.
    fn ranges(
        &self,
        band: &Band,
        own: &Rows,
        partners: &Rows,
        class_sizes: &[usize],
    ) -> Option<Vec<Vec<(u32, Range<usize>)>>> {
        let per_row =
            (RANGES_MAX / self.bands.len()).min((partners.1.len() / RANGE_ROWS_MIN).max(RANGE_ROWS_MIN));
        (class_sizes.len() <= per_row).then_some(())?;
        let sides = [(1 - self.side, own), (self.side, partners)];
        let unequal = self.unequal.map(|both| {
            let [values, others] = sides.map(|(side, (columns, rows))| {
                let (mut values, encoder) =
                    (Encoded::default(), Encoder::of_keys(&columns[both[side]..=both[side]]));
                values.fill(&encoder, rows.iter().map(|row| *row as usize), 0);
                values
            });
            Unequal::new(&values, own.1.len(), &others, partners.1.len())
        });
        let [own_times, times] = sides.map(|(side, (columns, rows))| {
            let times = integers(&columns[self.times[side]]);
            Vec::from_iter(rows.iter().map(|row| times[*row as usize]))
        });
        let (mut room, mut class) = (own.1.len() * per_row, 0..0);
        let of_class = |size: &usize| {
            class = class.end..class.end + size;
            let (mut ranges, times) = (Vec::new(), &times[class.clone()]);
            for (at, &row) in own.1.iter().enumerate() {
                let [first, last] = band.distance_ms.map(|distance| own_times[at].saturating_add(distance));
                let mut start = class.start + times.partition_point(|time| *time < first);
                let end = class.start + times.partition_point(|time| *time <= last);
                let gaps = unequal.as_ref().map_or(&[][..], |unequal| unequal.gaps(at, start));
                for gap in gaps.iter().take_while(|gap| gap.start < end).chain([&(end..end)]) {
                    if start < gap.start {
                        room = room.checked_sub(1)?;
                        ranges.push((row, start..gap.start));
                    }
                    start = gap.end;
                }
            }
            Some(ranges)
        };
        class_sizes.iter().map(of_class).collect()
    }
}
