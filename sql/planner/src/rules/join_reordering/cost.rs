//! The rows and the cost of joining members. The unit is one probe of a small hash table.

use flott_expr::Expr;
use flott_types::Type;

use super::flatten::{Member, Region};
use super::graph::{Graph, Link, Test};
use super::{Set, members_of};
use crate::logical::estimate::{Estimate, Values};

/// From this many rows on, a hash table misses the cache.
const CACHED_ROWS: f64 = 100_000.0;
const MISS_COST: f64 = 2.0;
const INSERT_COST: f64 = 2.0;
/// For each word of a row that is stored or emitted.
const COPY_COST: f64 = 0.3;

#[derive(Clone, Copy)]
pub struct Size {
    pub rows: f64,
    /// In words of eight bytes.
    pub width: f64,
    /// Of all joins so far.
    pub cost: f64,
}

pub struct Costs {
    pub members: Vec<Size>,
    /// For each member that is attached: the rows after its join for each row before.
    factors: Vec<f64>,
    /// For each class: its values, with the position of each in the class, from the largest table down.
    classes: Vec<Vec<(Set, usize, Values)>>,
    selectivities: Vec<f64>,
}

fn words(ty: &Type) -> f64 {
    match ty {
        Type::String | Type::Bytes => 4.0,
        Type::Decimal(..) => 2.0,
        _ if ty.is_nested() => 8.0,
        _ => 1.0,
    }
}

impl Costs {
    /// `shown` tells the columns that are read above the region.
    pub fn new(region: &Region<'_>, graph: &Graph, shown: &[bool]) -> Self {
        let (mut all, mut members) = (Estimate { rows: 1.0, columns: Vec::new() }, Vec::new());
        for member in &region.members {
            let Estimate { rows, columns } = member.rel.estimate();
            let read = member.columns().zip(&member.rel.fields).filter(|(at, _)| shown[*at]);
            members.push(Size {
                rows,
                width: 1.0 + read.map(|(_, field)| words(&field.ty)).sum::<f64>(),
                cost: 0.0,
            });
            all.columns.extend(columns);
        }
        let rows_of = |set: Set| members_of(set).map(|at| members[at].rows).fold(1.0, f64::max);
        let pairing = |[left, right]: [Set; 2], on: &[Expr]| {
            all.pairing([rows_of(left), rows_of(right)], on, &|at| right >> region.owners[at] & 1 == 1)
        };
        let factor = |(at, member): (usize, &Member<'_>)| {
            let Some(attachment) = &member.attachment else { return 1.0 };
            let pairing = pairing([attachment.needs, 1 << at], &attachment.on);
            attachment
                .kind
                .map_or((members[at].rows * pairing.selectivity).max(1.0), |kind| pairing.kept_by(kind))
        };
        let selectivity = |test: &Test| match test.sides {
            _ if test.is_repeated => 1.0,
            Some(sides) => pairing(sides, std::slice::from_ref(&test.expr)).selectivity,
            None => all.selectivity(&test.expr),
        };
        let classes = graph.classes.iter().map(|class| {
            let own: Vec<_> =
                class.values.iter().map(|(at, expr)| (all.values(expr), members[*at].rows)).collect();
            let common = Values::in_common(&own).into_iter().enumerate();
            let mut values: Vec<(Set, _, _)> =
                common.map(|(at, values)| (1 << class.values[at].0, at, values)).collect();
            values.sort_by(|one, other| other.2.table_rows.total_cmp(&one.2.table_rows));
            values
        });
        Costs {
            factors: region.members.iter().enumerate().map(factor).collect(),
            classes: classes.collect(),
            selectivities: graph.tests.iter().map(selectivity).collect(),
            members,
        }
    }

    /// The keys of a join: for each, its class and the positions of its two values in that.
    pub fn keys(&self, sets: [Set; 2]) -> impl Iterator<Item = (usize, [(usize, Values); 2])> {
        self.classes.iter().enumerate().filter_map(move |(class, values)| {
            // The largest table's column tells most of a key of several parts, and its scan gains most by a filter.
            let first =
                |set: Set| values.iter().find(|value| value.0 & set != 0).map(|value| (value.1, value.2));
            Some((class, [first(sets[0])?, first(sets[1])?]))
        })
    }

    /// The rows of a join. An attached member is on the right.
    pub fn rows(&self, graph: &Graph, sets: [Set; 2], [left, right]: [Size; 2]) -> f64 {
        let pairs = match graph.unattached(sets[1]) {
            Some(at) => left.rows * self.factors[at],
            None => {
                let keys: Vec<_> = self.keys(sets).map(|(_, key)| key.map(|(_, values)| values)).collect();
                left.rows * right.rows * Values::agreeing(&keys)
            }
        };
        let passing: f64 = graph.tests_of(sets[0], sets[1]).map(|at| self.selectivities[at]).product();
        (pairs * passing).clamp(1.0, f64::MAX.sqrt().sqrt())
    }
}

impl Size {
    /// The size of a hash join that gives `rows`. It stores the input with fewer rows.
    pub fn joined([left, right]: [Size; 2], link: Link, rows: f64) -> Size {
        let (probe, build) = if left.rows < right.rows { (right, left) } else { (left, right) };
        let miss = MISS_COST * (build.rows / CACHED_ROWS).min(1.0);
        let probes = probe.rows * if link == Link::Direct { 1.0 + miss } else { build.rows };
        let (width, stored) = (left.width + right.width - 0.5, INSERT_COST + miss + build.width * COPY_COST);
        Size {
            rows,
            width,
            cost: left.cost + right.cost + probes + build.rows * stored + rows * width * COPY_COST,
        }
    }
}
