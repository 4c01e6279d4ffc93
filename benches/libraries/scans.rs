//! The Parquet scan of SQL beside the Arrow reader of `parquet`, with filters that statistics cannot decide.
//!
//! The crate reads strings as views. Each of its ways to filter is tried, and the fastest is compared.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::Float64Type;
use arrow_array::{
    ArrayRef, BooleanArray, Date32Array, Decimal128Array, Float64Array, Int64Array, RecordBatch,
    StringViewArray,
};
use arrow_select::concat::concat_batches;
use arrow_select::filter::filter_record_batch;
use flott_columnar::{ParquetColumns, Sieve, TableColumn};
use flott_formats::columnar::from_file;
use flott_types::pushdown::{Comparison, Condition};
use flott_types::{Column, Type};
use parquet::arrow::arrow_reader::{
    ArrowPredicateFn, ArrowReaderOptions, ParquetRecordBatchReaderBuilder, RowFilter, RowSelectionPolicy,
};
use parquet::arrow::{ArrowWriter, ProjectionMask};
use parquet::basic::Compression;
use parquet::file::metadata::PageIndexPolicy;
use parquet::file::properties::WriterProperties;

use crate::measure::{compare, drain, time};
use crate::orders::scattered;

const GROUP_ROWS: usize = 1 << 17;
const ROWS: usize = 4 * GROUP_ROWS;
/// The first columns have few values, so that they keep their dictionaries.
const NARROW: usize = 6;

/// Lines of orders. The first column is spread evenly from 0 to 100.
fn lines() -> RecordBatch {
    let numbers = |column, limit| (0..ROWS).map(move |row| scattered(row, column, limit));
    let decimals = |column, limit| {
        Arc::new(
            Decimal128Array::from_iter_values(numbers(column, limit).map(i128::from))
                .with_precision_and_scale(15, 2)
                .unwrap(),
        )
    };
    let texts = |column, limit, start: &str| {
        Arc::new(StringViewArray::from_iter_values(
            numbers(column, limit).map(|number| format!("{start} {number}")),
        ))
    };
    let columns: [(&str, ArrayRef); 9] = [
        (
            "score",
            Arc::new(Float64Array::from_iter_values(numbers(0, 1000).map(|number| number as f64 / 10.0))),
        ),
        ("quantity", decimals(1, 50)),
        ("discount", decimals(2, 11)),
        (
            "shipped",
            Arc::new(Date32Array::from_iter(numbers(3, 2500).map(|day| (day >= 250).then_some(day as i32)))),
        ),
        ("mode", texts(4, 7, "mode")),
        ("warehouse", texts(5, 200, "the warehouse number")),
        ("id", Arc::new(Int64Array::from_iter_values(0..ROWS as i64))),
        ("price", decimals(6, 10_000_000)),
        ("comment", texts(7, 1 << 40, "leave at the door")),
    ];
    RecordBatch::try_from_iter_with_nullable(columns.map(|(name, array)| (name, array, true))).unwrap()
}

/// Reads the first columns of the rows whose score is below a limit.
struct Scan<'a> {
    path: &'a Path,
    names: &'a [String],
    limit: Option<f64>,
}

/// The crate's rows per batch, and its filter while decoding. `None` filters afterwards.
type Tuning = (usize, Option<RowSelectionPolicy>);

fn below(batch: &RecordBatch, limit: f64) -> BooleanArray {
    BooleanArray::from_unary(batch.column(0).as_primitive::<Float64Type>(), |score| score < limit)
}

impl Scan<'_> {
    fn ours(&self, take: &mut dyn FnMut(RecordBatch)) {
        let condition = self.limit.map(|limit| Condition::Compare {
            column: 0,
            comparison: Comparison::Less,
            value: Arc::new(Float64Array::from(vec![limit])),
        });
        let sieve =
            Sieve::new(Vec::from_iter(condition), vec![Some(Column::new("score", Type::Double))], from_file);
        let source = ParquetColumns::new(self.path).table(self.names.iter().map(TableColumn::new));
        drain(&source.for_query(sieve.into()), |rows| take(rows.0));
    }

    fn theirs(&self, (batch_rows, policy): Tuning, take: &mut dyn FnMut(RecordBatch)) {
        let options = ArrowReaderOptions::new().with_offset_index_policy(PageIndexPolicy::Required);
        let mut reader =
            ParquetRecordBatchReaderBuilder::try_new_with_options(File::open(self.path).unwrap(), options)
                .unwrap();
        let [score, all] =
            [1, self.names.len()].map(|count| ProjectionMask::roots(reader.parquet_schema(), 0..count));
        if let Some((limit, policy)) = self.limit.zip(policy) {
            let test = ArrowPredicateFn::new(score, move |batch| Ok(below(&batch, limit)));
            reader = reader
                .with_row_filter(RowFilter::new(vec![Box::new(test)]))
                .with_row_selection_policy(policy);
        }
        for batch in
            reader.with_projection(all).with_batch_size(batch_rows).build().unwrap().map(Result::unwrap)
        {
            take(match (self.limit, policy) {
                (Some(limit), None) => filter_record_batch(&batch, &below(&batch, limit)).unwrap(),
                _ => batch,
            });
        }
    }

    fn measure(&self, codec: Compression) {
        let policies = [None, Some(RowSelectionPolicy::Mask), Some(RowSelectionPolicy::Selectors)];
        let tunings = [4096, 32_768].into_iter().flat_map(|rows| policies.map(|policy| (rows, policy)));
        let tunings = tunings.filter(|tuning| self.limit.is_some() || tuning.1.is_none());
        let least_ns =
            |tuning: &Tuning| (0..3).map(|_| time(|| self.theirs(*tuning, &mut drop)) as u64).min();
        let best = tunings.min_by_key(least_ns).unwrap();
        let work = format!(
            "Parquet, {codec}, {} columns, {}% of the rows",
            self.names.len(),
            self.limit.unwrap_or(100.0)
        );
        // The timed scans drop each batch at once, as a query does.
        let are_equal = |(), ()| {
            let (mut ours, mut theirs) = (Vec::new(), Vec::new());
            self.ours(&mut |batch| ours.push(batch));
            self.theirs(best, &mut |batch| theirs.push(batch));
            let [ours, theirs] = [ours, theirs].map(|all| concat_batches(&all[0].schema(), &all).unwrap());
            ours.columns() == theirs.columns()
        };
        compare(
            (&work, &format!("parquet {best:?}")),
            ROWS,
            || self.ours(&mut drop),
            || self.theirs(best, &mut drop),
            are_equal,
        );
    }
}

pub fn run() {
    let (lines, folder) = (lines(), tempfile::tempdir().unwrap());
    let names: Vec<String> = lines.schema().fields().iter().map(|field| field.name().clone()).collect();
    let path = &folder.path().join("lines.parquet");
    for codec in [Compression::SNAPPY, Compression::UNCOMPRESSED] {
        let properties =
            WriterProperties::builder().set_compression(codec).set_max_row_group_row_count(Some(GROUP_ROWS));
        let mut writer =
            ArrowWriter::try_new(File::create(path).unwrap(), lines.schema(), Some(properties.build()))
                .unwrap();
        writer.write(&lines).unwrap();
        writer.close().unwrap();
        for names in [&names[..NARROW], &names] {
            for limit in [None, Some(50.0), Some(15.0), Some(2.0), Some(0.1)] {
                Scan { path, names, limit }.measure(codec);
            }
        }
    }
}
