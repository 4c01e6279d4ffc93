//! The tables of an aggregation, and the batches that they take.
//!
//! The main table has the groups. Each DISTINCT argument has another, whose keys include that argument. Its rows go to
//! the main table at the end, so one group with many values spills like many groups.
//!
//! Rows of the input, accumulators and distinct values share edges and files. Batches of the last two are padded with
//! NULL columns to a width that tells what they are.

use std::rc::Rc;
use std::sync::Arc;

use arrow_array::{ArrayRef, NullArray};
use serde::{Deserialize, Serialize};

use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;
use flott_types::Type;

use super::accumulators::STATE_COLUMNS;
use super::states::Paging;
use crate::aggregate::{Call, Function};
use crate::batch::keys::conform;

/// Groups insert-only rows by their first columns. Emits the keys, then the results.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HashAggregate {
    pub keys: usize,
    pub calls: Vec<Call>,
    pub input: Vec<Type>,
}

/// The columns from which a batch feeds an accumulator.
pub struct Feed {
    pub accumulator: usize,
    pub argument: Option<usize>,
    pub filter: Option<usize>,
}

pub struct Layout {
    pub keys: Vec<Type>,
    pub calls: Vec<Call>,
    /// Whether its one call counts live rows, from a column of 1 and -1.
    pub counts_live: bool,
    /// The columns of the input that it reads, keys first, or none if it needs no input.
    pub reads: Option<Vec<usize>>,
    /// The width of its batches of accumulators.
    pub state_width: usize,
    /// What other batches feed, by their width.
    pub feeds: Vec<(usize, Vec<Feed>)>,
    /// `None` if states go to another task.
    pub pages: Option<Paging>,
}

fn position(list: &mut Vec<usize>, from: usize, item: usize) -> usize {
    list[from..].iter().position(|other| *other == item).map_or_else(
        || {
            list.push(item);
            list.len() - 1
        },
        |at| from + at,
    )
}

fn feed((accumulator, call): (usize, &Call)) -> Feed {
    Feed { accumulator, argument: call.argument, filter: call.filter }
}

impl HashAggregate {
    /// The main table comes first.
    pub(super) fn layouts(&self, pages: Option<Paging>) -> Vec<Rc<Layout>> {
        let Self { keys, calls, input } = self;
        let mut plain = Vec::new();
        // For each DISTINCT argument: the keys, itself and its filters; and what the rows of its table feed.
        let mut distinct: Vec<(Vec<usize>, Vec<Feed>)> = Vec::new();
        for (at, call) in calls.iter().enumerate() {
            let counts_repeats = !matches!(call.function, Function::Min | Function::Max);
            let Some(argument) = call.argument.filter(|_| call.is_distinct && counts_repeats) else {
                plain.push(feed((at, call)));
                continue;
            };
            let table =
                distinct.iter().position(|(reads, _)| reads[*keys] == argument).unwrap_or_else(|| {
                    distinct.push(((0..*keys).chain([argument]).collect(), Vec::new()));
                    distinct.len() - 1
                });
            let (reads, feeds) = &mut distinct[table];
            let filter = call.filter.map(|filter| position(reads, keys + 1, filter));
            feeds.push(Feed { accumulator: at, argument: Some(*keys), filter });
        }
        let (base, tables) =
            (input.len().max(keys + 1 + STATE_COLUMNS * calls.len()) + 1, distinct.len() + 1);
        let mut main = Layout {
            keys: input[..*keys].to_vec(),
            calls: calls.clone(),
            counts_live: false,
            reads: (!plain.is_empty() || distinct.is_empty()).then(|| (0..input.len()).collect()),
            state_width: base,
            feeds: vec![(input.len(), plain)],
            pages,
        };
        let mut others = Vec::new();
        for ((reads, feeds), table) in distinct.into_iter().zip(1..) {
            main.feeds.push((base + tables + table, feeds));
            let any = |filter| Call {
                function: Function::Max,
                argument: Some(filter),
                argument_type: Type::Boolean,
                is_distinct: false,
                filter: None,
                text: String::new(),
            };
            let calls: Vec<Call> = (keys + 1..reads.len()).map(any).collect();
            others.push(Layout {
                keys: reads[..=*keys].iter().map(|at| input[*at].clone()).collect(),
                counts_live: false,
                state_width: base + table,
                feeds: vec![(reads.len(), calls.iter().enumerate().map(feed).collect())],
                reads: Some(reads),
                pages: None,
                calls,
            });
        }
        [main].into_iter().chain(others).map(Rc::new).collect()
    }
}

impl Layout {
    /// What it takes of a batch of the input, whose columns have these types.
    pub fn read(&self, batch: &ChangeBatch, types: &[Type]) -> Result<Option<ChangeBatch>> {
        let Some(reads) = &self.reads else { return Ok(None) };
        let columns = reads.iter().map(|at| conform(&batch.columns()[*at], &types[*at]));
        ChangeBatch::new(batch.len(), columns.collect::<Result<_>>()?).map(Some)
    }
}

pub fn padded(rows: usize, mut columns: Vec<ArrayRef>, width: usize) -> Result<ChangeBatch> {
    columns.resize(width, Arc::new(NullArray::new(rows)));
    ChangeBatch::new(rows, columns)
}
