//! Reads the blocks of columnar files.

use std::sync::Arc;

use arrow_array::{BooleanArray, RecordBatch};
use arrow_schema::SchemaRef;

use flott_connectors::files::{BlockDecoder, BlockFile, BlockProgress, InputFile, Rejects, without_panic};
use flott_schema::{Error, Result};

use crate::filter::{BoundFilter, Filter, value_at};
use crate::open::{Batches, Block, Kind, Opened};
use crate::query::{BlockRows, FileSieve, Sieve};
use crate::records::{Records, Rows};
use crate::values::{Binding, Column};

/// Maximum rows per decoded batch.
const BATCH_ROWS: u64 = 4096;
/// Soft size limit of a decoded batch.
const BATCH_BYTES: u64 = 16 << 20;

/// Decodes files of format `K` into records `R`.
pub struct ColumnDecoder<K: Kind, R> {
    kind: K,
    records: R,
    filters: Vec<Filter>,
    sieve: Option<Arc<Sieve>>,
    file: Option<OpenFile<K::Opened>>,
}

struct OpenFile<O> {
    opened: O,
    /// All columns.
    all: SchemaRef,
    /// Maps the projected columns to record fields.
    binding: Binding,
    /// Bound to the projected columns.
    filters: Vec<BoundFilter>,
    blocks: Vec<BlockPosition>,
    current: Option<CurrentBlock>,
    query: Option<Query>,
}

/// Takes the place of `filters` and `current`.
struct Query {
    sieve: FileSieve,
    /// How many of its tests have chosen the blocks.
    applied_tests: usize,
    /// The columns that are read, ascending.
    columns: Vec<usize>,
    current: Option<(usize, BlockRows)>,
}

/// A block and its position in the file.
struct BlockPosition {
    block: Block,
    /// Identifies the block: its offset, plus one on a collision.
    offset: u64,
    rows_before: u64,
    /// Whether any of its rows may match the filters.
    is_wanted: bool,
}

/// The block being read.
struct CurrentBlock {
    index: usize,
    /// Rows consumed.
    row: u64,
    batches: Batches,
    /// Decoded but not yet emitted.
    rest: Option<RecordBatch>,
}

impl<K: Kind, R: Records> ColumnDecoder<K, R> {
    /// A decoder without a file.
    pub fn new(kind: K, records: R, filters: Vec<Filter>, sieve: Option<Arc<Sieve>>) -> Self {
        ColumnDecoder { kind, records, filters, sieve, file: None }
    }

    fn open_file(&mut self, file: BlockFile<InputFile>) -> Result<OpenFile<K::Opened>> {
        let mut opened = self.kind.open(file.file, file.length)?;
        self.records.check(opened.schema().fields())?;
        opened.keep_nanos(self.records.in_nanos(opened.schema().fields()))?;
        let all = opened.schema().clone();
        let bind = |filter: &Filter, schema: &SchemaRef| filter.bind(schema.fields());
        let filters = self.filters.iter().map(|filter| bind(filter, &all)).collect::<Result<Vec<_>>>()?;
        let blocks = places(&opened, &filters);
        let binding = self.records.binding(all.fields())?;
        let mut query = None;
        if let (Some(sieve), Binding::Fields { found, .. }) = (&self.sieve, &binding) {
            let is_read = |at: &usize| found.iter().any(|bound| bound.column == *at);
            query = Some(Query {
                sieve: FileSieve::new(sieve.clone(), found),
                applied_tests: usize::MAX,
                columns: (0..all.fields().len()).filter(is_read).collect(),
                current: None,
            });
        }
        let others: Vec<usize> = filters.iter().map(|filter| filter.column).collect();
        let read = opened.choose(&binding, &others);
        Ok(OpenFile {
            binding: self.records.binding(read.fields())?,
            filters: self.filters.iter().map(|filter| bind(filter, &read)).collect::<Result<_>>()?,
            opened,
            all,
            blocks,
            current: None,
            query,
        })
    }
}

fn places<O: Opened>(opened: &O, filters: &[BoundFilter]) -> Vec<BlockPosition> {
    let (mut next, mut rows_before) = (0, 0);
    let blocks = opened.blocks().into_iter().enumerate();
    let places = blocks.map(|(index, block)| {
        let may_take = |filter: &BoundFilter| {
            let extremes = opened.extremes(index, filter.column);
            extremes.is_none_or(|(least, greatest)| filter.may_take(least.borrowed(), greatest.borrowed()))
        };
        let place = BlockPosition {
            block,
            offset: block.offset.max(next),
            rows_before,
            is_wanted: filters.iter().all(may_take),
        };
        next = place.offset + 1;
        rows_before += block.rows;
        place
    });
    places.collect()
}

impl<K: Kind, R: Records> BlockDecoder for ColumnDecoder<K, R> {
    type Record = R::Record;

    fn open(&mut self, file: BlockFile) -> Result<()> {
        self.open_input(file.into())
    }

    fn open_input(&mut self, file: BlockFile<InputFile>) -> Result<()> {
        self.file = None;
        self.file = Some(without_panic(|| self.open_file(file))?);
        Ok(())
    }

    fn go_to(&mut self, offset: u64, skip: u64) -> Result<Option<u64>> {
        let Some(file) = &mut self.file else { return Err(no_file()) };
        file.current = None;
        if let Some(Query { sieve, applied_tests, .. }) = &mut file.query
            && *applied_tests != sieve.ready_tests()
        {
            *applied_tests = sieve.ready_tests();
            let kept = without_panic(|| Ok(sieve.blocks(&file.opened)))?;
            file.blocks.iter_mut().zip(&kept).for_each(|(place, is_kept)| place.is_wanted = is_kept);
        }
        let first = file.blocks.partition_point(|place| place.offset < offset);
        // Finish a partly read block, even if the filters have changed.
        let wanted = file.blocks[first..].iter().position(|place| skip > 0 || place.is_wanted);
        let Some(index) = wanted.map(|index| first + index) else { return Ok(None) };
        let BlockPosition { block, offset, .. } = file.blocks[index];
        let row_bytes = (block.bytes / block.rows.max(1)).max(1);
        let batch_rows = (BATCH_BYTES / row_bytes).clamp(1, BATCH_ROWS) as usize;
        if let Some(Query { sieve, columns, current, .. }) = &mut file.query {
            *current = None;
            let rows = (index, skip..block.rows);
            let steps = (batch_rows, batch_rows.max((BATCH_BYTES / row_bytes) as usize));
            let rows = without_panic(|| Ok(BlockRows::new(&file.opened, sieve, rows, columns, steps)))?;
            *current = Some((index, rows));
            return Ok(Some(offset));
        }
        let batches = without_panic(|| file.opened.batches(index, skip, batch_rows))?;
        file.current = Some(CurrentBlock { index, row: skip, batches, rest: None });
        Ok(Some(offset))
    }

    fn read(
        &mut self,
        max: usize,
        records: &mut Vec<R::Record>,
        rejects: &mut Rejects<'_>,
    ) -> Result<BlockProgress> {
        let Some(file) = &mut self.file else { return Err(no_file()) };
        if let Some(Query { sieve, current, .. }) = &mut file.query {
            let Some((index, block)) = current else { return Err(no_file()) };
            let place = &file.blocks[*index];
            let first = place.rows_before + block.consumed() + 1;
            if let Some(batch) = without_panic(|| block.step(&mut file.opened, sieve))? {
                let rows = Rows { batch: &batch, binding: &file.binding, first, all: file.all.fields() };
                self.records.append(&rows, None, records, rejects)?;
            }
            if block.consumed() < place.block.rows {
                return Ok(BlockProgress::At(block.consumed()));
            }
            *current = None;
            return Ok(BlockProgress::Ended(place.offset + 1));
        }
        let Some(current) = &mut file.current else { return Err(no_file()) };
        let place = &file.blocks[current.index];
        let ended = BlockProgress::Ended(place.offset + 1);
        if current.row >= place.block.rows {
            return Ok(ended);
        }
        let batch = match current.rest.take() {
            Some(rest) => rest,
            None => without_panic(|| current.batches.next().transpose())?
                .filter(|batch| batch.num_rows() > 0)
                .ok_or_else(|| too_few(current.row, place.block.rows))?,
        };
        let count = batch.num_rows().min(self.records.rows_at_once(max));
        let rows = batch.slice(0, count);
        let keep = kept(&rows, &file.filters)?;
        let first = place.rows_before + current.row + 1;
        let rows = Rows { batch: &rows, binding: &file.binding, first, all: file.all.fields() };
        self.records.append(&rows, keep.as_ref(), records, rejects)?;
        current.row += count as u64;
        if count < batch.num_rows() {
            current.rest = Some(batch.slice(count, batch.num_rows() - count));
        }
        Ok(if current.row < place.block.rows { BlockProgress::At(current.row) } else { ended })
    }

    fn batch_records_max(&self) -> usize {
        self.records.batch_records_max()
    }
}

/// The mask of rows that match the filters; `None` means all.
fn kept(rows: &RecordBatch, filters: &[BoundFilter]) -> Result<Option<BooleanArray>> {
    if filters.is_empty() {
        return Ok(None);
    }
    let mut keep = vec![true; rows.num_rows()];
    for filter in filters {
        let column = Column::new(rows.column(filter.column), &Binding::AsIs);
        let column = column.map_err(|error| Error::bad_input(error.to_string()))?;
        keep.iter_mut().enumerate().for_each(|(row, keep)| *keep &= filter.takes(value_at(&column, row)));
    }
    Ok(Some(BooleanArray::from(keep)))
}

fn no_file() -> Error {
    Error::internal("a block is read before seeking to it")
}

#[cold]
pub fn too_few(found: u64, rows: u64) -> Error {
    Error::bad_input(format!("the file is damaged: a block has {found} rows and should have {rows}"))
}
