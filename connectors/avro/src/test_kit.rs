//! Runs file sources and sinks without a runtime, for the tests of this crate and of another that includes it
//! via `#[path]`.

use std::path::Path;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use flott_connectors::file_sink::{Encoder, FileSink};
use flott_dataflow::batch::{Batch, Record};
use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::context::{OperatorContext, Settings, TaskContext};
use flott_dataflow::sink::{Committer, Sink, SinkWriter};
use flott_dataflow::source::{Assignment, Source, SourceReader, SplitEnumerator};
use flott_schema::Result;

/// The context of one task.
pub fn context(subtask: u32, parallelism: u32) -> OperatorContext {
    let task = TaskContext::new("job", "vertex", subtask, parallelism, 128, Settings::default());
    OperatorContext::new(Rc::new(task), "operator", "uid")
}

/// How a source is read.
#[derive(Clone, Copy, Debug)]
pub struct Way {
    /// Number of readers, polled round-robin.
    pub readers: u32,
    /// Records requested per poll.
    pub max: usize,
    /// Polls after which a reader is replaced by one restored from its snapshot.
    pub turns: usize,
}

/// One reader that is never replaced.
pub const PLAIN: Way = Way { readers: 1, max: 1000, turns: usize::MAX };

/// All records of a source.
pub fn read<S: Source>(source: &S, way: Way) -> Result<Vec<S::Record>> {
    source.check()?;
    let mut enumerator = source.enumerator(way.readers)?;
    let contexts: Vec<_> = (0..way.readers).map(|subtask| context(subtask, way.readers)).collect();
    let mut readers = contexts.iter().map(|ctx| source.reader(ctx).map(Some)).collect::<Result<Vec<_>>>()?;
    let mut records = Vec::new();
    let mut cx = Context::from_waker(Waker::noop());
    let mut turn = 0;
    while readers.iter().any(Option::is_some) {
        for (index, place) in readers.iter_mut().enumerate() {
            let Some(reader) = place else { continue };
            turn += 1;
            if turn % way.turns == 0 {
                let splits = reader.snapshot();
                *reader = source.reader(&contexts[index])?;
                for split in splits {
                    let mut bytes = Vec::new();
                    encode_value(&split, &mut bytes)?;
                    reader.add_split(decode_value(&bytes)?)?;
                }
            }
            match reader.read(way.max, &mut cx)? {
                Poll::Ready(Some(batch)) => {
                    assert!(
                        batch.len() <= way.max,
                        "a batch of {} where {} were asked for",
                        batch.len(),
                        way.max
                    );
                    records.extend(batch.records);
                }
                Poll::Pending => {}
                Poll::Ready(None) => match enumerator.next_split(index as u32)? {
                    Assignment::Split(split) => reader.add_split(split)?,
                    Assignment::NoMore => *place = None,
                    Assignment::Later(_) => panic!("a bounded source asks to wait"),
                },
            }
        }
    }
    Ok(records)
}

/// Writes records to files in `folder`, in batches as tasks do.
pub fn write<T: Record, E: Encoder<T>>(folder: &Path, encoder: E, suffix: &str, records: &[T]) -> Result<()> {
    let sink = FileSink::new(folder, encoder, suffix);
    sink.check()?;
    let mut writer = sink.writer(&context(0, 1))?;
    for records in records.chunks(1024) {
        writer.write(Batch::of(records.to_vec()))?;
    }
    let committables = writer.prepare_commit(true)?;
    sink.committer(&context(0, 1))?.commit(committables)
}
