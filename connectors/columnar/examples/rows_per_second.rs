//! Rows read per CPU-second, compared with the bare Parquet reader, which keeps them columnar: `cargo run
//! --release -p flott-columnar --example rows_per_second [MILLIONS_OF_ROWS]`

use std::fs::File;
use std::path::Path;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use serde::{Deserialize, Serialize};

use flott_columnar::{ParquetColumns, ParquetEncoder, ParquetFiles};
use flott_connectors::file_sink::SingleFile;
use flott_dataflow::batch::Batch;
use flott_dataflow::context::{OperatorContext, Settings, TaskContext};
use flott_dataflow::sink::{Committer, Sink, SinkWriter};
use flott_dataflow::source::{Assignment, Source, SourceReader, SplitEnumerator};
use flott_schema::Result;

/// Six fields, as in the benchmarks of other formats.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Event {
    id: u64,
    user: String,
    page: String,
    price: f64,
    count: Option<u32>,
    at: i64,
}

#[derive(Clone, Serialize, Deserialize)]
struct TwoFields {
    id: u64,
    price: f64,
}

fn context() -> OperatorContext {
    let task = TaskContext::new("rows", "rows", 0, 1, 128, Settings::default());
    OperatorContext::new(Rc::new(task), "rows", "rows")
}

fn write(path: &Path, rows: u64) -> Result<()> {
    let sink = SingleFile::new(path, ParquetEncoder::default().timestamp("at"));
    let mut writer = Sink::<Event>::writer(&sink, &context())?;
    for first in (0..rows).step_by(1024) {
        let event = |id: u64| Event {
            id,
            user: format!("user-{}", id * 7919 % 100_000),
            page: format!("/page/{}", id % 500),
            price: (id % 10_000) as f64 / 100.0,
            count: (!id.is_multiple_of(10)).then_some(id as u32),
            at: 1_700_000_000_000 + id as i64,
        };
        writer.write(Batch::of((first..rows.min(first + 1024)).map(event).collect()))?;
    }
    let committables = SinkWriter::<Event>::prepare_commit(&mut writer, true)?;
    Sink::<Event>::committer(&sink, &context())?.commit(committables)
}

/// Reads the whole source as a task does; `rows` counts the rows of a record.
fn read<S: Source>(source: S, rows: impl Fn(&S::Record) -> usize) -> Result<usize> {
    let mut enumerator = source.enumerator(1)?;
    let mut reader = source.reader(&context())?;
    let mut cx = Context::from_waker(Waker::noop());
    let mut count = 0;
    loop {
        match reader.read(1024, &mut cx)? {
            Poll::Ready(Some(batch)) => count += batch.records.iter().map(&rows).sum::<usize>(),
            Poll::Pending => {}
            Poll::Ready(None) => match enumerator.next_split(0)? {
                Assignment::Split(split) => reader.add_split(split)?,
                _ => return Ok(count),
            },
        }
    }
}

/// CPU time of this thread in nanoseconds.
fn cpu_ns() -> u64 {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    text.split(' ').next().and_then(|nanos| nanos.parse().ok()).unwrap_or(0)
}

fn measure(name: &str, read: impl Fn() -> Result<usize>) -> Result<()> {
    let best = (0..3).map(|_| {
        let start = cpu_ns();
        read().map(|rows| rows as f64 * 1e3 / (cpu_ns() - start).max(1) as f64)
    });
    let best = best.collect::<Result<Vec<f64>>>()?.into_iter().fold(0.0, f64::max);
    println!("{name:<44} {best:>6.1} million rows per CPU-second");
    Ok(())
}

fn main() -> Result<()> {
    let millions: u64 = std::env::args().nth(1).and_then(|count| count.parse().ok()).unwrap_or(2);
    let folder = tempfile::tempdir()?;
    let path = folder.path().join("events.parquet");
    write(&path, millions * 1_000_000)?;
    println!("{millions} million rows of six fields, {} MB", std::fs::metadata(&path)?.len() / 1_000_000);
    measure("the Parquet reader alone, in columns", || {
        let reader =
            ParquetRecordBatchReaderBuilder::try_new(File::open(&path)?)?.with_batch_size(4096).build()?;
        reader.map(|batch| Ok(batch?.num_rows())).sum()
    })?;
    measure("ParquetColumns, in columns", || read(ParquetColumns::new(&path), |rows| rows.0.num_rows()))?;
    measure("ParquetFiles, structs of six fields", || read(ParquetFiles::<Event>::new(&path), |_| 1))?;
    measure("ParquetFiles, structs of two fields", || read(ParquetFiles::<TwoFields>::new(&path), |_| 1))
}
