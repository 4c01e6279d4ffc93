//! Tests a query's conditions on statistics and on rows. In doubt, a row is kept.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float32Type, Float64Type};
use arrow_array::{Array, ArrayRef, NullArray, Scalar};
use arrow_buffer::BooleanBuffer;
use arrow_ord::cmp;
use arrow_ord::sort::sort_to_indices;
use arrow_schema::DataType;
use flott_schema::Result;
use flott_types::pushdown::{Comparison, Condition};
use flott_types::runtime_filter::RuntimeFilter;
use flott_types::{Column, Type};

use crate::open::Opened;
use crate::values::BoundField;

/// A condition with more comparisons is tested on statistics only.
const ROW_COMPARISONS_MAX: usize = 24;
/// Each value of a list costs time in every file, so only the range of a longer one is tested.
const LISTED_MAX: usize = 256;

/// Makes a file's column one of the declared type. It must never reverse the order of two values.
pub type Convert = fn(&ArrayRef, &Type) -> Result<ArrayRef>;

/// What statistics say of a column in each of several blocks or pages.
#[derive(Clone, Debug)]
pub struct Bounds {
    /// No value is less, NaN aside. Null if unknown.
    pub least: ArrayRef,
    pub greatest: ArrayRef,
    pub nulls: Vec<Option<u64>>,
    pub rows: Vec<u64>,
}

/// The conditions of a query, which all of its rows meet.
#[derive(Clone, Debug)]
pub struct Sieve {
    conditions: Vec<Condition>,
    joins: Vec<(usize, RuntimeFilter)>,
    /// By the positions in the conditions. `None` for a column that is not read from files.
    columns: Vec<Option<Column>>,
    convert: Convert,
}

impl Sieve {
    pub fn new(conditions: Vec<Condition>, columns: Vec<Option<Column>>, convert: Convert) -> Self {
        let conditions = conditions.into_iter().map(without_long_lists).collect();
        Sieve { conditions, joins: Vec::new(), columns, convert }
    }

    /// Only rows are needed whose values in these columns are keys of joins.
    #[doc(hidden)]
    #[must_use]
    pub fn joined(self, joins: Vec<(usize, RuntimeFilter)>) -> Self {
        Sieve { joins, ..self }
    }

    fn column(&self, at: usize) -> Option<&Column> {
        self.columns.get(at)?.as_ref()
    }

    fn reads_text(&self, test: &Test) -> bool {
        test.columns.iter().filter_map(|at| self.column(*at)).any(|column| column.ty == Type::String)
    }
}

fn without_long_lists(condition: Condition) -> Condition {
    let each = |parts: Vec<Condition>| parts.into_iter().map(without_long_lists).collect();
    match condition {
        Condition::And(parts) => Condition::And(each(parts)),
        Condition::Or(parts) => Condition::Or(each(parts)),
        Condition::In { column, values } if values.len() > LISTED_MAX => {
            let sorted = sort_to_indices(&values, None, None).ok();
            let end = |(at, comparison)| {
                let value = values.slice(sorted.as_ref()?.value(at) as usize, 1);
                // Null and NaN bound nothing.
                let is_bound = holds(&value, Comparison::Equal, &value)?.value(0);
                is_bound.then_some(Condition::Compare { column, comparison, value })
            };
            let ends = [(0, Comparison::GreaterOrEqual), (values.len() - 1, Comparison::LessOrEqual)];
            Condition::And(ends.into_iter().filter_map(end).collect())
        }
        other => other,
    }
}

/// The columns of a condition, and the number of its comparisons.
fn look_into(condition: &Condition, columns: &mut Vec<usize>) -> usize {
    let (column, count) = match condition {
        Condition::And(parts) | Condition::Or(parts) => {
            return parts.iter().map(|part| look_into(part, columns)).sum();
        }
        Condition::In { column, values } => (column, values.len()),
        Condition::Compare { column, .. }
        | Condition::IsNull { column }
        | Condition::IsNotNull { column } => (column, 1),
        _ => return 0,
    };
    if !columns.contains(column) {
        columns.push(*column);
    }
    count
}

/// The conditions on the same columns, or the filter of a join.
pub struct Test {
    check: Check,
    columns: Vec<usize>,
}

enum Check {
    Rows(Condition),
    /// It has too many comparisons for each row.
    Statistics(Condition),
    Join(RuntimeFilter),
}

impl Test {
    /// Whether it can refuse anything yet.
    fn is_ready(&self) -> bool {
        !matches!(&self.check, Check::Join(filter) if filter.keys().is_none())
    }

    pub fn is_for_rows(&self) -> bool {
        !matches!(self.check, Check::Statistics(_)) && self.is_ready()
    }

    fn passing(&self, known: &Known<'_>, len: usize) -> BooleanBuffer {
        let (keys, column) = match &self.check {
            Check::Rows(condition) | Check::Statistics(condition) => return passing(condition, known, len),
            Check::Join(filter) => (filter.keys(), &self.columns[0]),
        };
        let found = keys.and_then(|keys| match known {
            _ if keys.is_empty() => Some(BooleanBuffer::new_unset(len)),
            Known::Rows(all) => keys.rows(all.get(column)?),
            Known::Bounds(all) => all.get(column).map(|bounds| keys.ranges(&bounds.least, &bounds.greatest)),
        });
        found.unwrap_or_else(|| BooleanBuffer::new_set(len))
    }
}

/// A sieve for one file.
pub struct FileSieve {
    sieve: Arc<Sieve>,
    /// The position in the file of each column that it has.
    places: BTreeMap<usize, usize>,
    pub tests: Vec<Test>,
}

impl FileSieve {
    /// `found` are the columns that are read.
    pub fn new(sieve: Arc<Sieve>, found: &[BoundField]) -> Self {
        let mut grouped: BTreeMap<(bool, Vec<usize>), Vec<Condition>> = BTreeMap::new();
        for condition in &sieve.conditions {
            let mut columns = Vec::new();
            let is_cheap = look_into(condition, &mut columns) <= ROW_COMPARISONS_MAX;
            columns.sort();
            grouped.entry((is_cheap, columns)).or_default().push(condition.clone());
        }
        let test = |((is_cheap, columns), parts)| {
            let check = if is_cheap { Check::Rows } else { Check::Statistics };
            Test { check: check(Condition::And(parts)), columns }
        };
        let of_joins = sieve.joins.iter().filter(|(at, _)| sieve.column(*at).is_some());
        let of_joins =
            of_joins.map(|(at, filter)| Test { check: Check::Join(filter.clone()), columns: vec![*at] });
        let mut tests: Vec<Test> = grouped.into_iter().map(test).chain(of_joins).collect();
        tests.sort_by_key(|test| (test.columns.len(), sieve.reads_text(test)));
        let place = |at: &usize| {
            let name = &sieve.column(*at)?.name;
            Some((*at, found.iter().find(|bound| bound.name == *name)?.column))
        };
        let places = tests.iter().flat_map(|test| &test.columns).filter_map(place).collect();
        FileSieve { sieve, places, tests }
    }

    pub fn reads_text(&self, test: &Test) -> bool {
        self.sieve.reads_text(test)
    }

    /// The file's columns that a test needs.
    pub fn places_of(&self, test: &Test) -> Vec<usize> {
        test.columns.iter().filter_map(|at| self.places.get(at).copied()).collect()
    }

    fn declared(&self, at: usize, bounds: Bounds) -> Option<Bounds> {
        let ty = &self.sieve.column(at)?.ty;
        let both =
            (self.sieve.convert)(&bounds.least, ty).ok().zip((self.sieve.convert)(&bounds.greatest, ty).ok());
        let unknown = || arrow_array::new_null_array(&ty.arrow(), bounds.rows.len());
        let (least, greatest) = both.unwrap_or_else(|| (unknown(), unknown()));
        Some(Bounds { least, greatest, ..bounds })
    }

    /// How many tests can refuse anything. The number grows as joins learn their keys.
    pub fn ready_tests(&self) -> usize {
        self.ready().count()
    }

    fn ready(&self) -> impl Iterator<Item = &Test> {
        self.tests.iter().filter(|test| test.is_ready())
    }

    /// Which blocks may have rows that pass.
    pub fn blocks(&self, file: &impl Opened) -> BooleanBuffer {
        let rows: Vec<u64> = file.blocks().iter().map(|block| block.rows).collect();
        let of_column = |at: &usize| {
            let bounds = match self.places.get(at) {
                Some(place) => file.bounds(*place)?,
                None => {
                    // The file lacks the column.
                    let unknown: ArrayRef = Arc::new(NullArray::new(rows.len()));
                    let nulls = rows.iter().copied().map(Some).collect();
                    Bounds { least: unknown.clone(), greatest: unknown, nulls, rows: rows.clone() }
                }
            };
            Some((*at, self.declared(*at, bounds)?))
        };
        self.ready().fold(BooleanBuffer::new_set(rows.len()), |kept, test| {
            let known = test.columns.iter().filter_map(of_column).collect();
            &kept & &test.passing(&Known::Bounds(&known), rows.len())
        })
    }

    /// The parts of `rows` of a block whose pages may have rows that pass, in order.
    pub fn pages(&self, file: &impl Opened, block: usize, rows: Range<u64>) -> Vec<Range<u64>> {
        let mut refused: Vec<Range<u64>> = Vec::new();
        // The pages of different columns begin at different rows.
        for (at, place) in
            self.places.iter().filter(|(at, _)| self.ready().any(|test| test.columns.contains(at)))
        {
            let Some(bounds) = file.page_bounds(block, *place).and_then(|bounds| self.declared(*at, bounds))
            else {
                continue;
            };
            let (counts, known) = (bounds.rows.clone(), BTreeMap::from([(*at, bounds)]));
            for test in self.tests.iter().filter(|test| test.columns.contains(at)) {
                let kept = test.passing(&Known::Bounds(&known), counts.len());
                let mut start = 0;
                for (count, is_kept) in counts.iter().zip(&kept) {
                    refused.extend((!is_kept).then_some(start..start + count));
                    start += count;
                }
            }
        }
        refused.push(rows.end..u64::MAX);
        refused.sort_by_key(|range| range.start);
        let (mut kept, mut start) = (Vec::new(), rows.start);
        for range in refused {
            kept.extend((start < range.start).then_some(start..range.start));
            start = start.max(range.end);
        }
        kept
    }

    /// Which of `len` rows may pass a test. `column` gives a column of the file.
    pub fn rows<'a>(
        &self,
        test: &Test,
        column: impl Fn(usize) -> Option<&'a ArrayRef>,
        len: usize,
    ) -> BooleanBuffer {
        let of_column = |at: &usize| {
            let values = column(*self.places.get(at)?)?;
            Some((*at, (self.sieve.convert)(values, &self.sieve.column(*at)?.ty).ok()?))
        };
        test.passing(&Known::Rows(&test.columns.iter().filter_map(of_column).collect()), len)
    }
}

enum Known<'a> {
    Bounds(&'a BTreeMap<usize, Bounds>),
    Rows(&'a BTreeMap<usize, ArrayRef>),
}

impl Known<'_> {
    /// Where a column may be null, or where it may have a value.
    fn has(&self, column: usize, nulls: bool) -> Option<BooleanBuffer> {
        Some(match self {
            Known::Bounds(all) => {
                let bounds = all.get(&column)?;
                let may = |(count, rows): (&Option<u64>, &u64)| *count != Some(if nulls { 0 } else { *rows });
                bounds.nulls.iter().zip(&bounds.rows).map(may).collect()
            }
            Known::Rows(all) => {
                let values = all.get(&column)?;
                let valid = values.logical_nulls().map(|nulls| nulls.into_inner());
                let valid = valid.unwrap_or_else(|| BooleanBuffer::new_set(values.len()));
                if nulls { !&valid } else { valid }
            }
        })
    }

    fn compare(&self, column: usize, comparison: Comparison, value: &ArrayRef) -> Option<BooleanBuffer> {
        use Comparison::*;
        let bounds = match self {
            Known::Rows(all) => return holds(all.get(&column)?, comparison, value),
            Known::Bounds(all) => all.get(&column)?,
        };
        let least = |comparison| holds(&bounds.least, comparison, value);
        let greatest = |comparison| holds(&bounds.greatest, comparison, value);
        let refused = match comparison {
            Equal => &least(Greater)? | &greatest(Less)?,
            // Statistics leave NaN out.
            NotEqual if value.data_type().is_floating() => return self.has(column, false),
            NotEqual => &least(Equal)? & &greatest(Equal)?,
            Less => least(GreaterOrEqual)?,
            LessOrEqual => least(Greater)?,
            Greater => greatest(LessOrEqual)?,
            GreaterOrEqual => greatest(Less)?,
        };
        Some(&!&refused & &self.has(column, false)?)
    }
}

fn passing(condition: &Condition, known: &Known<'_>, len: usize) -> BooleanBuffer {
    let each = |part| passing(part, known, len);
    let passing = match condition {
        Condition::And(parts) => parts.iter().map(each).reduce(|all, one| &all & &one),
        Condition::Or(parts) => parts.iter().map(each).reduce(|any, one| &any | &one),
        Condition::IsNull { column } => known.has(*column, true),
        Condition::IsNotNull { column } => known.has(*column, false),
        Condition::Compare { column, comparison, value } => known.compare(*column, *comparison, value),
        Condition::In { column, values } => (0..values.len())
            .try_fold(BooleanBuffer::new_unset(len), |any, at| {
                Some(&any | &known.compare(*column, Comparison::Equal, &values.slice(at, 1))?)
            }),
        _ => None,
    };
    passing.unwrap_or_else(|| BooleanBuffer::new_set(len))
}

/// Where a value is present, and compares so with a constant.
fn holds(values: &ArrayRef, comparison: Comparison, constant: &ArrayRef) -> Option<BooleanBuffer> {
    // Arrow's kernels put NaN above all numbers, and -0 below 0.
    fn floats<T: PartialOrd + Copy>(values: &[T], comparison: Comparison, constant: T) -> BooleanBuffer {
        let len = values.len();
        match comparison {
            Comparison::Equal => BooleanBuffer::collect_bool(len, |at| values[at] == constant),
            Comparison::NotEqual => BooleanBuffer::collect_bool(len, |at| values[at] != constant),
            Comparison::Less => BooleanBuffer::collect_bool(len, |at| values[at] < constant),
            Comparison::LessOrEqual => BooleanBuffer::collect_bool(len, |at| values[at] <= constant),
            Comparison::Greater => BooleanBuffer::collect_bool(len, |at| values[at] > constant),
            Comparison::GreaterOrEqual => BooleanBuffer::collect_bool(len, |at| values[at] >= constant),
        }
    }
    let holds = match values.data_type() {
        ty if ty != constant.data_type() || constant.len() != 1 => return None,
        DataType::Float32 => {
            let constant = constant.as_primitive::<Float32Type>().value(0);
            floats(values.as_primitive::<Float32Type>().values(), comparison, constant)
        }
        DataType::Float64 => {
            let constant = constant.as_primitive::<Float64Type>().value(0);
            floats(values.as_primitive::<Float64Type>().values(), comparison, constant)
        }
        _ => {
            let kernel = match comparison {
                Comparison::Equal => cmp::eq,
                Comparison::NotEqual => cmp::neq,
                Comparison::Less => cmp::lt,
                Comparison::LessOrEqual => cmp::lt_eq,
                Comparison::Greater => cmp::gt,
                Comparison::GreaterOrEqual => cmp::gt_eq,
            };
            kernel(values, &Scalar::new(constant.clone())).ok()?.into_parts().0
        }
    };
    Some(match values.logical_nulls() {
        Some(valid) => &holds & valid.inner(),
        None => holds,
    })
}
