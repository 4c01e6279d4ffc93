//! Estimates a table's size from the footers or first records of a few files.

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use arrow_array::ArrayRef;
use flott_columnar::{Bounds, Orc, Parquet, Survey};
use flott_connectors::OnBadRecord;
use flott_connectors::files::{Compression, FileSplit, FolderFilter};
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::source::{Assignment, Source, SplitEnumerator};
use flott_formats::columnar::from_file;
use flott_formats::columns::Cells;
use flott_types::statistics::{ColumnStatistics, Statistics};
use flott_types::text::units_per_second;
use flott_types::{Column, Type};

use crate::decode::{ByKind, Decoding, Kind, any_kind, context};

/// For listing, and again for reading.
pub const TIME_MAX: Duration = Duration::from_millis(500);
const FOOTERS_MAX: usize = 16;
const SAMPLE_ROWS: usize = 2048;
/// Each read of a sample gives rows or ends a block.
const SAMPLE_READS_MAX: usize = 8;
/// How much gzip and zstd usually shrink text.
const COMPRESSION_RATIO: f64 = 5.0;
const RECORD_BYTES: f64 = 100.0;

/// The whole files under a path, and the share of folders that there was time to list.
pub fn list(decoding: &Decoding, path: &Path, deadline: Instant) -> Option<(Vec<FileSplit>, f64)> {
    let folders = Arc::new([AtomicU64::new(0), AtomicU64::new(0)]);
    let counts = folders.clone();
    let filter = FolderFilter::new(move |_| {
        let is_listed = Instant::now() < deadline;
        counts[usize::from(is_listed)].fetch_add(1, Relaxed);
        is_listed
    });
    let mut splits =
        any_kind!(decoding.files(path, &[]), files => files.folders(filter).split_bytes(u64::MAX).enumerator(1)).ok()?;
    let mut files = Vec::new();
    while let Assignment::Split(split) = splits.next_split(0).ok()? {
        files.push(split);
    }
    let [refused, listed] = [0, 1].map(|at| folders[at].load(Relaxed) as f64);
    Some((files, (listed + 1.0) / (listed + refused + 1.0)))
}

/// The statistics of the `stored` columns of a table, of which `files` are this share.
pub fn estimate(
    decoding: &Decoding,
    stored: &[Column],
    files: &[FileSplit],
    share: f64,
) -> Option<Statistics> {
    let bytes = files.iter().map(content_bytes).sum::<f64>() / share;
    match (&decoding.kind, files.iter().max_by_key(|file| file.length)) {
        (_, None) => (share == 1.0).then(Statistics::default),
        (Kind::Parquet | Kind::Orc, _) => of_footers(decoding, stored, files, bytes),
        (_, Some(largest)) => of_sample(decoding, stored, largest, bytes)
            .or_else(|| Some(Statistics::new((bytes / RECORD_BYTES).ceil(), Vec::new()))),
    }
}

/// Moves the statistics of stored columns to their positions in the table.
pub fn placed(mut statistics: Statistics, positions: &[usize], width: usize) -> Statistics {
    let stored = std::mem::replace(&mut statistics.columns, vec![ColumnStatistics::default(); width]);
    positions.iter().zip(stored).for_each(|(at, column)| statistics.columns[*at] = column);
    statistics
}

fn content_bytes(file: &FileSplit) -> f64 {
    file.length as f64 * if file.compression == Compression::None { 1.0 } else { COMPRESSION_RATIO }
}

/// The values that are not null, as [`ColumnStatistics::range`] counts them.
fn numbers(ty: &Type, values: &ArrayRef) -> Option<Vec<f64>> {
    let cells = Cells::new(ty, values).ok()?;
    let number = |row: usize| match *ty {
        Type::Float | Type::Double => Some(cells.float(row)),
        Type::Decimal(_, scale) => Some(cells.decimal(row) as f64 / 10f64.powi(scale.into())),
        Type::Timestamp(digits) | Type::TimestampLtz(digits) => {
            Some(cells.word(row) as f64 / (units_per_second(digits) / 1_000) as f64)
        }
        _ => (ty.is_integer() || matches!(ty, Type::Date | Type::Time(_))).then(|| cells.word(row) as f64),
    };
    (0..values.len()).filter(|row| !cells.is_null(*row)).map(number).collect()
}

fn range(numbers: impl IntoIterator<Item = f64>) -> Option<(f64, f64)> {
    let ends = numbers.into_iter().map(|number| (number, number));
    let range = ends.reduce(|all, one| (all.0.min(one.0), all.1.max(one.1)));
    range.filter(|(least, greatest)| least.is_finite() && greatest.is_finite())
}

/// Limits the distinct values to what is possible.
fn with_rows(column: &mut ColumnStatistics, ty: &Type, rows: f64) {
    let is_whole = ty.is_integer() || *ty == Type::Date;
    let span = column.range.filter(|_| is_whole).map_or(rows, |(least, greatest)| greatest - least + 1.0);
    column.distinct = column.distinct.map(|distinct| distinct.min(span).min(rows).max(1.0));
}

/// The number of equally likely values of which `draws` draws show `seen`, or infinity.
fn population(seen: f64, draws: f64) -> f64 {
    if seen >= draws * 0.99 {
        return f64::INFINITY;
    }
    let (mut low, mut high) = (seen, draws * 100.0);
    for _ in 0..40 {
        let middle = (low + high) / 2.0;
        if middle * (1.0 - (-draws / middle).exp()) < seen { low = middle } else { high = middle }
    }
    low
}

fn of_footers(decoding: &Decoding, stored: &[Column], files: &[FileSplit], bytes: f64) -> Option<Statistics> {
    let (table, start) = (decoding.table(stored), Instant::now());
    let (mut surveys, mut surveyed_bytes) = (Vec::new(), 0.0);
    // With the first and the last file, which have the ends of a sorted column.
    for file in crate::infer::spread(files, FOOTERS_MAX) {
        let is_first = surveys.is_empty();
        if !is_first && start.elapsed() > TIME_MAX {
            break;
        }
        // On an object store each column would be a request.
        let counts = is_first && !file.path.to_string_lossy().trim_start_matches("file://").contains("://");
        let survey = match decoding.kind {
            Kind::Orc => Survey::of(Orc, &file.path, file.length, &table, counts),
            _ => Survey::of(Parquet::default(), &file.path, file.length, &table, counts),
        };
        surveys.push(survey.ok()?);
        surveyed_bytes += file.length as f64;
    }
    let scale = bytes / surveyed_bytes;
    let rows = (surveys.iter().map(|survey| survey.rows as f64).sum::<f64>() * scale).round();
    let of_column = |(at, Column { ty, .. }): (usize, &Column)| {
        let ends = |bounds: &Bounds, blocks: usize| {
            let side =
                |side: &ArrayRef| numbers(ty, &from_file(&side.slice(0, blocks.min(side.len())), ty).ok()?);
            Some([side(&bounds.least)?, side(&bounds.greatest)?].concat())
        };
        let nulls = |survey: &Survey| match &survey.columns[at] {
            Some(column) => column.bounds.as_ref()?.nulls.iter().map(|nulls| Some((*nulls)? as f64)).sum(),
            None => Some(survey.rows as f64),
        };
        let all = surveys.iter().filter_map(|survey| survey.columns[at].as_ref()?.bounds.as_ref());
        let mut column = ColumnStatistics::default();
        column.range = range(all.filter_map(|bounds| ends(bounds, usize::MAX)).flatten());
        column.nulls = surveys.iter().map(nulls).sum::<Option<f64>>().map(|nulls| nulls * scale);
        column.distinct = surveys[0].columns[at].as_ref().and_then(|first| {
            let (seen, bounds) = (first.distinct? as f64, first.bounds.as_ref()?);
            let (draws, own) = (*bounds.rows.first()? as f64, ends(bounds, 1).and_then(range));
            Some(match own.zip(column.range) {
                _ if draws >= rows || seen == 0.0 => seen,
                // Other blocks have other values.
                Some((own, all)) if (own.1 - own.0) * 1.5 < all.1 - all.0 => seen * rows / draws,
                _ => population(seen, draws),
            })
        });
        with_rows(&mut column, ty, rows);
        column
    };
    Some(Statistics::new(rows, stored.iter().enumerate().map(of_column).collect()))
}

fn of_sample(decoding: &Decoding, stored: &[Column], file: &FileSplit, bytes: f64) -> Option<Statistics> {
    // Bad records must be neither counted nor stored.
    let decoding = Decoding { on_bad_record: OnBadRecord::Fail, limit: None, ..decoding.clone() };
    let mut reader = decoding.reader(stored, &context("statistics")).ok()?;
    reader.open(file.clone(), Vec::new()).ok()?;
    let (mut batches, mut len) = (Vec::new(), 0);
    for _ in 0..SAMPLE_READS_MAX {
        if reader.is_open
            && len < SAMPLE_ROWS
            && let Poll::Ready(Some(read)) =
                reader.read(SAMPLE_ROWS - len, &mut Context::from_waker(Waker::noop())).ok()?
        {
            len += read.records.iter().map(ChangeBatch::len).sum::<usize>();
            batches.extend(read.records);
            // Long records end a batch early, and are sample enough.
            if flott_formats::columns::size_bytes(batches.last()?) > 1 << 20 {
                break;
            }
        }
    }
    let read_bytes = match reader.snapshot().first().and_then(|split| split.position) {
        // Avro's first block may hold the whole sample.
        Some(position) if matches!(decoding.kind, Kind::Avro(_)) && position.lines == len as u64 => {
            return None;
        }
        Some(position) => position.offset.max(1) as f64,
        None => content_bytes(file),
    };
    let rows = (len as f64 * (bytes / read_bytes).max(1.0)).round();
    let Ok(sample) = ChangeBatch::concat(&batches) else { return Some(Statistics::new(rows, Vec::new())) };
    let columns = stored.iter().zip(sample.columns());
    let columns = columns.map(|(column, values)| of_values(&column.ty, values, rows).unwrap_or_default());
    Some(Statistics::new(rows, columns.collect()))
}

/// What the first values of a column say of all its rows.
fn of_values(ty: &Type, values: &ArrayRef, rows: f64) -> Option<ColumnStatistics> {
    let mut cells = Cells::new(ty, values).ok().filter(|_| !ty.is_nested() && !values.is_empty())?;
    let (mut seen, mut text, mut runs, mut count) = (HashSet::new(), String::new(), 0.0, 0.0);
    for row in 0..values.len() {
        if cells.is_null(row) {
            continue;
        }
        count += 1.0;
        if row == 0 || !cells.repeats(row) {
            runs += 1.0;
            text.clear();
            cells.write(row, ' ', &mut text);
            if !seen.contains(&text) {
                seen.insert(text.clone());
            }
        }
    }
    let (len, seen, numbers) =
        (values.len() as f64, seen.len() as f64, numbers(ty, values).unwrap_or_default());
    let mut column = ColumnStatistics::default();
    column.nulls = Some((len - count) * rows / len);
    let rises = numbers.windows(2).filter(|pair| pair[0] <= pair[1]).count();
    let (first, last) = numbers.split_at(numbers.len() / 2);
    // The first rows say little of a column by which the file is sorted, or nearly so.
    let moves = range(first.iter().copied()).zip(range(last.iter().copied())).is_some_and(|(first, last)| {
        (first.0 - last.0).abs().min((first.1 - last.1).abs()) * 4.0 > first.1 - first.0
    });
    if len >= rows {
        (column.distinct, column.range) = (Some(seen), range(numbers));
    } else if seen == runs && seen > 1.0 && rises + 1 == numbers.len() {
        column.distinct = Some(seen * rows / len);
    } else if runs > seen * 1.02 && !moves {
        (column.distinct, column.range) = (Some(population(seen, runs)), range(numbers));
    }
    with_rows(&mut column, ty, rows);
    Some(column)
}

/// The statistics of a partition column with these values.
pub fn of_partitions(ty: &Type, values: &[ArrayRef]) -> ColumnStatistics {
    let values: Vec<_> = values.iter().map(|value| &**value).collect();
    let all = arrow_select::concat::concat(&values).ok();
    let mut column = all.and_then(|all| of_values(ty, &all, all.len() as f64)).unwrap_or_default();
    column.nulls = column.nulls.filter(|nulls| *nulls == 0.0);
    column
}
