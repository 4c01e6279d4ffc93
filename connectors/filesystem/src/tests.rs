//! Reads files with conditions, restores and cuts, and compares with all their rows.

use std::cmp::Ordering;
use std::fs::File;
use std::path::Path;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{Array, ArrayRef, Decimal128Array, Float64Array, Int64Array, RecordBatch, StringArray};
use arrow_cast::cast;
use arrow_schema::{DataType, TimeUnit};
use flott_connectors::files::{Compression, FileSplit};
use flott_dataflow::columnar::ChangeBatch;
use flott_formats::columnar::from_file;
use flott_formats::columns::Cells;
use flott_formats::{Declared, Format};
use flott_types::connector::{TableConnector, TableInfo};
use flott_types::pushdown::{Comparison, Condition};
use flott_types::{Column, Type};
use parquet::arrow::ArrowWriter;
use parquet::basic::Encoding;
use parquet::file::properties::{EnabledStatistics, WriterProperties, WriterVersion};

use crate::Filesystem;
use crate::cut::cut;
use crate::decode::{Decoding, Kind, context};

const ROWS: usize = 1500;

struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        (self.0 >> 33) as usize % end
    }
}

/// Columns with their declared types. The first numbers the rows, and the others mostly rise, with stretches of nulls.
fn table(random: &mut Random) -> Vec<(Type, ArrayRef)> {
    let mut numbers = |offset: i64, step: i64| -> Int64Array {
        let (spread, gap, has_nulls) =
            ([1, 9, 100][random.below(3)], random.below(ROWS), random.below(3) > 0);
        let number = |row: usize| {
            let is_null = has_nulls && ((gap..gap + 200).contains(&row) || random.below(9) == 0);
            (!is_null).then(|| ((row / 15 + random.below(spread)) as i64 - offset) * step)
        };
        (0..ROWS).map(number).collect()
    };
    let to = |values: &dyn Array, ty| cast(values, &ty).unwrap();
    let decimals = |values: Int64Array, digits| -> ArrayRef {
        let values: Decimal128Array = values.unary(i128::from);
        Arc::new(values.with_precision_and_scale(digits, 2).unwrap())
    };
    let float =
        |number: i64| [f64::NAN, -0.0].get(number as usize % 37).copied().unwrap_or(number as f64 / 3.0);
    let floats: Float64Array = numbers(50, 1).unary(float);
    let text = |number: i64| {
        format!(
            "{}{number:03}{}",
            ["", "ä", "\u{10348}"][number as usize / 70],
            "é".repeat(number as usize % 90)
        )
    };
    let texts: StringArray = numbers(0, 1).iter().map(|number| number.map(text)).collect();
    let time = |unit| DataType::Timestamp(unit, Some("+00:00".into()));
    vec![
        (Type::BigInt, Arc::new(Int64Array::from_iter_values(0..ROWS as i64))),
        (Type::BigInt, to(&numbers(90, 1), DataType::Int8)),
        (Type::SmallInt, to(&numbers(90, 100), DataType::Int16)),
        (Type::BigInt, to(&numbers(0, 21_000_000), DataType::UInt32)),
        (Type::Double, to(&numbers(50, 1), DataType::Int32)),
        (Type::Decimal(9, 2), decimals(numbers(50, 7), 9)),
        (Type::Decimal(20, 1), decimals(numbers(50, 7), 15)),
        (Type::Decimal(30, 4), decimals(numbers(50, 1 << 50), 25)),
        (Type::Double, to(&floats, DataType::Float32)),
        (Type::Double, Arc::new(floats)),
        (Type::Bytes, to(&texts, DataType::Binary)),
        (Type::String, Arc::new(texts)),
        (Type::Date, to(&to(&numbers(50, 1), DataType::Int32), DataType::Date32)),
        (Type::Timestamp(3), to(&numbers(50, 400), time(TimeUnit::Microsecond))),
        (Type::Timestamp(0), to(&numbers(50, 300), time(TimeUnit::Millisecond))),
        (Type::TimestampLtz(9), to(&numbers(50, 1), time(TimeUnit::Millisecond))),
        (Type::Boolean, to(&numbers(50, 1), DataType::Boolean)),
        (Type::Int, to(&numbers(0, 1), DataType::UInt8)),
    ]
}

/// Returns the declared columns, with one that the file lacks, and their values.
fn write(path: &Path, random: &mut Random, form: usize) -> (Vec<Column>, Vec<ArrayRef>) {
    let mut columns = table(random);
    let named = columns.iter().enumerate().rev().map(|(at, (_, values))| (format!("C{at}"), values.clone()));
    let batch = RecordBatch::try_from_iter(named).unwrap();
    let properties = WriterProperties::builder()
        .set_max_row_group_row_count(Some(600))
        .set_write_batch_size(20)
        .set_data_page_row_count_limit(40 + random.below(100))
        .set_statistics_truncate_length(Some(6))
        .set_column_index_truncate_length(Some(6));
    let properties = match form {
        0 => properties,
        1 => properties.set_dictionary_enabled(false),
        2 => properties.set_dictionary_page_size_limit(100),
        3 => properties.set_writer_version(WriterVersion::PARQUET_2_0),
        4 => properties
            .set_column_dictionary_enabled("C5".into(), false)
            .set_column_encoding("C5".into(), Encoding::DELTA_BINARY_PACKED),
        _ => properties.set_statistics_enabled(EnabledStatistics::None),
    };
    let mut writer =
        ArrowWriter::try_new(File::create(path).unwrap(), batch.schema(), Some(properties.build())).unwrap();
    writer.write(&batch).unwrap();
    writer.close().unwrap();
    columns.push((Type::Int, arrow_array::new_null_array(&DataType::Null, ROWS)));
    let declared = |(at, (ty, values)): (usize, (Type, ArrayRef))| {
        (Column::new(format!("c{at}"), ty.clone()), from_file(&values, &ty).unwrap())
    };
    columns.into_iter().enumerate().map(declared).unzip()
}

fn whole(path: &Path) -> FileSplit {
    let length = path.metadata().unwrap().len();
    FileSplit {
        path: path.into(),
        length,
        compression: Compression::None,
        start: 0,
        end: length,
        position: None,
    }
}

/// The batches of at most `reads` reads, and the rest of the split.
fn read(
    decoding: &Decoding,
    columns: &[Column],
    split: FileSplit,
    reads: usize,
) -> (Vec<ChangeBatch>, Option<FileSplit>) {
    let (mut reader, mut batches) = (decoding.reader(columns, &context("test")).unwrap(), Vec::new());
    reader.open(split, Vec::new()).unwrap();
    for _ in 0..reads {
        if !reader.is_open {
            break;
        } else if let Poll::Ready(Some(read)) =
            reader.read(4096, &mut Context::from_waker(Waker::noop())).unwrap()
        {
            batches.extend(read.records);
        }
    }
    (batches, reader.snapshot().pop())
}

fn order(ty: &Type, (one, at): (&Cells, usize), (other, other_at): (&Cells, usize)) -> Option<Ordering> {
    match ty {
        Type::Double => one.float(at).partial_cmp(&other.float(other_at)),
        Type::Decimal(..) => one.decimal(at).partial_cmp(&other.decimal(other_at)),
        Type::String => one.text(at).partial_cmp(other.text(other_at)),
        Type::Bytes => one.bytes(at).partial_cmp(other.bytes(other_at)),
        _ => one.word(at).partial_cmp(&other.word(other_at)),
    }
}

/// A condition, and the rows that meet it.
fn condition(
    random: &mut Random,
    columns: &[Column],
    arrays: &[ArrayRef],
    depth: usize,
) -> (Condition, Vec<bool>) {
    use Comparison::*;
    let (column, row, form) =
        (random.below(columns.len()), random.below(ROWS - 1), random.below(9 + depth * 3));
    let (ty, cells) = (&columns[column].ty, Cells::new(&columns[column].ty, &arrays[column]).unwrap());
    let rows = |meets: &dyn Fn(usize) -> bool| (0..ROWS).map(|at| !cells.is_null(at) && meets(at)).collect();
    let order = |at, row| order(ty, (&cells, at), (&cells, row));
    match form {
        9.. => {
            let [one, other] = [0; 2].map(|_| condition(random, columns, arrays, depth - 1));
            let is_and = form % 2 == 0;
            let rows =
                one.1.iter().zip(other.1).map(|(one, other)| if is_and { one & other } else { one | other });
            (if is_and { Condition::And } else { Condition::Or }(vec![one.0, other.0]), rows.collect())
        }
        8 => (Condition::IsNotNull { column }, rows(&|_| true)),
        _ if form == 7 || cells.is_null(row) || cells.is_null(row + 1) => {
            (Condition::IsNull { column }, (0..ROWS).map(|at| cells.is_null(at)).collect())
        }
        6 => (
            Condition::In { column, values: arrays[column].slice(row, 2) },
            rows(&|at| [row, row + 1].iter().any(|row| order(at, *row) == Some(Ordering::Equal))),
        ),
        _ => {
            let comparison = [Equal, NotEqual, Less, LessOrEqual, Greater, GreaterOrEqual][form];
            let holds = [
                Ordering::is_eq,
                Ordering::is_ne,
                Ordering::is_lt,
                Ordering::is_le,
                Ordering::is_gt,
                Ordering::is_ge,
            ];
            let meets = rows(&|at| order(at, row).map_or(comparison == NotEqual, holds[form]));
            (Condition::Compare { column, comparison, value: arrays[column].slice(row, 1) }, meets)
        }
    }
}

/// The numbers of the rows, whose values must be those of the file.
fn checked(batches: &[ChangeBatch], arrays: &[ArrayRef]) -> Vec<usize> {
    let numbers = |batch: &ChangeBatch| {
        for (read, all) in batch.columns().iter().zip(arrays) {
            assert_eq!(read, &arrow_select::take::take(all, &batch.columns()[0], None).unwrap());
        }
        let cells = Cells::new(&Type::BigInt, &batch.columns()[0]).unwrap();
        (0..batch.len()).map(move |row| cells.word(row) as usize)
    };
    batches.iter().flat_map(numbers).collect()
}

fn parquet(conditions: Vec<Condition>) -> Decoding {
    Decoding { conditions, ..Decoding::new(Kind::Parquet) }
}

#[test]
fn no_row_that_meets_the_conditions_is_left_out_even_after_a_restore_with_others() {
    let (folder, random) = (tempfile::tempdir().unwrap(), &mut Random(1));
    let (path, mut left_out) = (folder.path().join("a"), 0);
    for form in 0..6 {
        let (columns, arrays) = write(&path, random, form);
        assert_eq!(checked(&read(&parquet(Vec::new()), &columns, whole(&path), 99).0, &arrays).len(), ROWS);
        for round in 0..40 {
            let [one, other, edited] =
                [0, round % 3, 0].map(|depth| condition(random, &columns, &arrays, depth));
            let conditions = vec![one.0, other.0];
            let (before, rest) = read(&parquet(conditions), &columns, whole(&path), 1 + random.below(8));
            let after = rest.clone().map(|rest| read(&parquet(vec![edited.0]), &columns, rest, 999).0);
            let (before, after) = (checked(&before, &arrays), checked(&after.unwrap_or_default(), &arrays));
            let rest = rest.map(|rest| checked(&read(&parquet(Vec::new()), &columns, rest, 99).0, &arrays));
            let position = ROWS - rest.map_or(0, |rest| rest.len());
            let all = [before, after].concat();
            assert!(all.is_sorted_by(|one, next| one < next), "form {form}, round {round}");
            let is_needed =
                |row: &usize| if *row < position { one.1[*row] && other.1[*row] } else { edited.1[*row] };
            assert_eq!(
                (0..ROWS).filter(is_needed).find(|row| all.binary_search(row).is_err()),
                None,
                "form {form}, round {round}"
            );
            left_out += ROWS - all.len();
        }
    }
    assert!(left_out > 6 * 40 * ROWS / 3, "{left_out}");
}

#[test]
fn a_range_of_a_sorted_file_reads_only_its_pages() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("a");
    let (columns, arrays) = write(&path, &mut Random(2), 1);
    // Damages the numbers of other row groups, and of other pages of the second.
    let mut bytes = std::fs::read(&path).unwrap();
    for row in [100i64, 700, 1100, 1400] {
        let pair = [row.to_le_bytes(), (row + 1).to_le_bytes()].concat();
        let at = bytes.windows(16).position(|window| window == pair).unwrap();
        bytes[at..at + 8].copy_from_slice(&905i64.to_le_bytes());
    }
    std::fs::write(&path, bytes).unwrap();
    let bound =
        |comparison, row| Condition::Compare { column: 0, comparison, value: arrays[0].slice(row, 1) };
    let decoding = parquet(vec![bound(Comparison::GreaterOrEqual, 900), bound(Comparison::Less, 910)]);
    assert_eq!(checked(&read(&decoding, &columns, whole(&path), 99).0, &arrays), Vec::from_iter(900..910));
}

#[test]
fn a_long_list_is_tested_by_its_range() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("a");
    let (columns, arrays) = write(&path, &mut Random(7), 0);
    let values = Arc::new(Int64Array::from_iter_values((601..902).rev()));
    let decoding = parquet(vec![Condition::In { column: 0, values }]);
    let rows = checked(&read(&decoding, &columns, whole(&path), 99).0, &arrays);
    assert!((601..902).all(|row| rows.contains(&row)) && rows.len() < 600, "{rows:?}");
}

#[test]
fn a_limit_ends_the_reading() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("a");
    let (columns, arrays) = write(&path, &mut Random(3), 0);
    let (batches, rest) =
        read(&Decoding { limit: Some(601), ..parquet(Vec::new()) }, &columns, whole(&path), 99);
    assert_eq!((checked(&batches, &arrays).len(), rest), (1200, None));
}

#[test]
fn a_damaged_file_is_read_or_refused() {
    let (folder, random) = (tempfile::tempdir().unwrap(), &mut Random(4));
    let path = folder.path().join("a");
    let (columns, arrays) = write(&path, random, 2);
    let (bytes, mut refused) = (std::fs::read(&path).unwrap(), 0);
    for _ in 0..60 {
        let mut bytes = bytes.clone();
        (0..6).for_each(|_| {
            *bytes.iter_mut().nth_back(random.below(90_000)).unwrap() = random.below(256) as u8
        });
        std::fs::write(&path, bytes).unwrap();
        let decoding = parquet(vec![condition(random, &columns, &arrays, 1).0]);
        let mut reader = decoding.reader(&columns, &context("test")).unwrap();
        reader.open(whole(&path), Vec::new()).unwrap();
        let mut read = || reader.is_open.then(|| reader.read(4096, &mut Context::from_waker(Waker::noop())));
        let results: Vec<_> = std::iter::from_fn(&mut read).take(200).map_while(Result::ok).collect();
        assert!(results.len() < 200);
        refused += usize::from(reader.is_open);
    }
    assert!((1..60).contains(&refused), "{refused}");
}

fn declared(path: &Path, format: &str, columns: &[Column]) -> TableInfo {
    let options = [("path", path.to_str().unwrap()), ("format", format)];
    let options = options.map(|(key, value)| (key.to_string(), value.to_string())).into();
    TableInfo { columns: columns.to_vec(), options, ..TableInfo::default() }
}

#[test]
fn footers_and_samples_tell_the_size() {
    let folder = tempfile::tempdir().unwrap();
    let statistics = |table: &TableInfo| Filesystem.scan(table).unwrap().statistics();
    let path = folder.path().join("a");
    let columns = write(&path, &mut Random(5), 0).0;
    let found = statistics(&declared(&path, "parquet", &columns)).unwrap();
    let (first, missing) = (&found.columns[0], &found.columns[columns.len() - 1]);
    assert_eq!((found.rows, first.range, first.distinct), (1500.0, Some((0.0, 1499.0)), Some(1500.0)));
    assert_eq!((first.nulls, missing.nulls), (Some(0.0), Some(1500.0)));

    let columns = ["id", "kind", "day"].map(|name| Column::new(name, Type::Int));
    for day in 1..=3 {
        let path = folder.path().join(format!("text/day={day}"));
        std::fs::create_dir_all(&path).unwrap();
        std::fs::write(
            path.join("a"),
            String::from_iter((10_000..20_000).map(|id| format!("{id},{}\n", id % 7))),
        )
        .unwrap();
    }
    let table =
        TableInfo { partitioned_by: vec![2], ..declared(&folder.path().join("text"), "csv", &columns) };
    let found = statistics(&table).unwrap();
    let distinct = found.columns.iter().map(|column| column.distinct.map(f64::round));
    assert_eq!(
        (found.rows, Vec::from_iter(distinct)),
        (30_000.0, vec![Some(30_000.0), Some(7.0), Some(3.0)])
    );
    assert_eq!(statistics(&declared(&folder.path().join("none"), "csv", &columns)), None);
    assert_eq!(statistics(&declared(&folder.path().join("text"), "parquet", &columns)), None);
}

fn of_lines(path: &Path, format: &str, columns: &[Column; 2]) -> Decoding {
    let table = declared(path, format, columns);
    let options = flott_connector_base::options::Options::of(&table);
    let format =
        Format::new(&Declared::new(&table, &options, "format", &[format], &[0, 1]).unwrap()).unwrap();
    Decoding::new(Kind::Lines(format.into()))
}

#[test]
fn each_line_comes_once_and_knows_its_place_across_blocks_splits_and_restores() {
    let (folder, random) = (tempfile::tempdir().unwrap(), &mut Random(7));
    let (path, columns) =
        (folder.path().join("a"), ["line", "byte"].map(|name| Column::new(name, Type::BigInt)));
    for format in ["csv", "json"] {
        let (mut text, mut expected, mut found) = (String::new(), Vec::new(), Vec::new());
        for line in 1..60_000 {
            let byte = text.len();
            if random.below(900) > 0 {
                expected.push(line);
                text += &if format == "csv" {
                    format!("{line},{byte}")
                } else {
                    format!(r#"{{"line":{line},"byte":{byte}}}"#)
                };
            }
            text += ["\n", "\r\n"][random.below(2)];
        }
        std::fs::write(&path, &text).unwrap();
        let line_start = text[..200_000].rfind('\n').unwrap() + 1;
        for ends in [0, line_start, line_start + 1, 210_000, text.len()].windows(2) {
            let mut rest = Some(FileSplit { start: ends[0] as u64, end: ends[1] as u64, ..whole(&path) });
            while let Some(split) = rest {
                let batches;
                (batches, rest) = read(&of_lines(&path, format, &columns), &columns, split, 1);
                let Some(batch) = batches.first() else { continue };
                let values = |at: usize| batch.columns()[at].as_primitive::<Int64Type>().values();
                found.extend_from_slice(values(0));
                let unit = usize::from(ends[0] > 0);
                for (row, value) in values(unit).iter().enumerate() {
                    let place = flott_dataflow::origins::of(row, batch.len()).unwrap();
                    assert!(place.ends_with(&format!("{} {value}", columns[unit].name)), "{place} {value}");
                }
            }
        }
        assert!(found == expected, "{format}");
    }
}

#[test]
fn the_pieces_of_a_csv_file_have_its_records() {
    let (folder, random) = (tempfile::tempdir().unwrap(), &mut Random(6));
    let (path, columns) =
        (folder.path().join("a"), [Column::new("id", Type::Int), Column::new("note", Type::String)]);
    let notes = ["a", "\"1,b\r\n2,\"\"c\"\"\n\"", "5\" nail", "\"\"", ""];
    let records = (0..2000).map(|id| format!("{},{id}\r\n", notes[random.below(notes.len())]));
    std::fs::write(&path, format!("\u{feff}\"note\",id\r\n{}", String::from_iter(records))).unwrap();
    let decoding = of_lines(&path, "csv", &columns);
    let (mut rest, mut pieces) = (Some(whole(&path)), Vec::new());
    while let Some(mut split) = rest {
        rest = cut(&decoding, &mut split, 500);
        pieces.extend(read(&decoding, &columns, split, 99).0);
    }
    let all = ChangeBatch::concat(&read(&decoding, &columns, whole(&path), 99).0).unwrap();
    assert!(pieces.len() > 20 && all.len() == 2000);
    assert_eq!(ChangeBatch::concat(&pieces).unwrap().columns(), all.columns());
}
