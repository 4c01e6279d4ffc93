//! Estimates the rows of a node and the values of its columns. Only batch plans ask connectors.

mod pairing;
mod selectivity;
mod values;

use flott_expr::Expr;

use super::op::{Op, Semi, Windowing};
use super::rel::Rel;
pub use values::{Basis, Values};

/// Products of many tables must stay finite.
const ROWS_MAX: f64 = 1e30;

#[derive(Clone, Default)]
pub struct Estimate {
    /// At least 1.
    pub rows: f64,
    pub columns: Vec<Values>,
}

impl Estimate {
    fn with_rows(self, rows: f64) -> Self {
        Estimate { rows: rows.clamp(1.0, ROWS_MAX), ..self }
    }

    /// Appends columns of which nothing is known.
    fn widened(mut self, width: usize) -> Self {
        self.columns.resize(width, Values::guess(self.rows));
        self
    }

    fn groups(&self, keys: &[Expr]) -> f64 {
        let values = keys.iter().map(|key| self.values(key));
        // The columns of one table have no more combinations than it has rows.
        let mut tables: Vec<(f64, f64)> = Vec::new();
        for values in values {
            match tables.iter_mut().find(|table| table.0 == values.table_rows) {
                Some((rows, groups)) => *groups = (*groups * values.groups()).min(*rows),
                None => tables.push((values.table_rows, values.groups())),
            }
        }
        tables.iter().map(|table| table.1).product::<f64>().min(self.rows)
    }
}

impl Rel {
    pub fn rows(&self) -> f64 {
        self.estimate().rows
    }

    pub fn estimate(&self) -> Estimate {
        let mut inputs = self.inputs.iter().map(Rel::estimate);
        let mut input = inputs.next().unwrap_or_default();
        let rows = input.rows;
        match &self.op {
            Op::Scan(source) => values::of_table(source, &self.fields, self.is_batch),
            Op::Values(rows) => input.with_rows(rows.len() as f64).widened(self.width()),
            Op::Calc { filter, project } => {
                filter.iter().for_each(|condition| input.filter(condition));
                Estimate { columns: project.iter().map(|expr| input.values(expr)).collect(), ..input }
            }
            Op::Union => inputs.fold(input, |all, other| {
                let columns = all.columns.iter().zip(&other.columns).map(|(one, other)| one.union(other));
                Estimate { rows: all.rows + other.rows, columns: columns.collect() }
            }),
            Op::Window(window) => {
                let copies = match &window.windowing {
                    Windowing::Aligned(grid) => grid.size as f64 / grid.step as f64,
                    Windowing::Session { .. } => 1.0,
                };
                input.with_rows(rows * copies).widened(self.width())
            }
            Op::Group { keys, .. } => {
                let columns = keys.iter().map(|key| Values { nulls: 0.0, ..input.values(key) }).collect();
                Estimate { rows: input.groups(keys).max(1.0), columns }.widened(self.width())
            }
            Op::Join { on, .. } | Op::SemiJoin { on, .. } => {
                let (right, width) = (inputs.next().unwrap_or_default(), input.columns.len());
                input.columns.extend(right.columns);
                let pairing = input.pairing([rows, right.rows], on, &|at| at >= width);
                let pairs = rows * right.rows * pairing.selectivity;
                let rows = match self.op {
                    Op::Join { .. } if self.inputs[1].is_lookup() => rows,
                    Op::Join { outer, .. } => {
                        let kept = |side: usize, rows: f64| if outer[side] { rows } else { 0.0 };
                        if outer == [false; 2] {
                            input.equate(on);
                        }
                        pairs.max(kept(0, rows)).max(kept(1, right.rows))
                    }
                    Op::SemiJoin { kind, .. } => rows * pairing.kept_by(kind),
                    _ => pairs,
                };
                input.with_rows(rows).widened(self.width())
            }
            Op::Rank { partition, limit: Some(limit), .. } => {
                let kept = input.groups(partition) * *limit as f64;
                input.with_rows(kept.min(rows)).widened(self.width())
            }
            Op::First { partition, .. } => {
                let kept = input.groups(partition);
                input.with_rows(kept).widened(self.width())
            }
            _ => input.with_rows(rows).widened(self.width()),
        }
    }
}

/// What the conditions of a join do.
pub struct Pairing {
    /// The share of all pairs that pass.
    pub selectivity: f64,
    /// The share of left rows that have a partner.
    pub matched: f64,
}

impl Pairing {
    /// The share of left rows that a semi join keeps. Nobody writes one that keeps all rows, or none.
    pub fn kept_by(&self, kind: Semi) -> f64 {
        if kind == Semi::Matched { self.matched.min(0.9) } else { (1.0 - self.matched).clamp(0.2, 0.9) }
    }
}

#[cfg(test)]
mod tests {
    use crate::rules::testing::batch;

    #[test]
    fn estimates_follow_ranges_and_keys() {
        let cases = [
            ("SELECT 1 FROM a WHERE a3 = 7", 1e4),
            ("SELECT 1 FROM a WHERE a3 BETWEEN 11 AND 20", 1e5),
            ("SELECT 1 FROM a WHERE a3 IN (1, 2) OR a3 > 92", 1e5),
            ("SELECT a3 FROM a GROUP BY a3", 100.0),
            ("SELECT 1 FROM d JOIN a ON d1 = a1", 4e6),
            ("SELECT 1 FROM d JOIN a ON d1 = a1 WHERE a3 = 7", 4e4),
            ("SELECT 1 FROM d LEFT JOIN a ON d1 = a1 AND a3 = 7", 4e6),
            // A key of two parts, and a key that has many more values than its references.
            ("SELECT 1 FROM d JOIN e ON d2 = e1 AND d3 = e2", 4e6),
            ("SELECT 1 FROM d JOIN b ON d3 = b1", 4e6),
            ("SELECT 1 FROM a WHERE a2 IN (SELECT b1 FROM b WHERE b2 = 1)", 1e4),
        ];
        for (query, wanted) in cases {
            let found = batch(query).rows();
            assert!((found / wanted - 1.0).abs() < 0.05, "{query}: {found}");
        }
    }
}
