//! Jobs with columnar batches: sources, sinks, edges and operators, also through restarts and rescaling.

use std::collections::BTreeMap;
use std::sync::Arc;

use flott::connectors::generator::Generator;
use flott::dataflow::api::ChangeStream;
use flott::dataflow::batch::{Batch, Timestamps};
use flott::dataflow::columnar::arrow_array::UInt64Array;
use flott::dataflow::columnar::arrow_array::cast::AsArray;
use flott::dataflow::columnar::arrow_array::types::UInt64Type;
use flott::dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput, KeyColumn};
use flott::dataflow::element::Signal;
use flott::dataflow::key::stable_hash;
use flott::dataflow::stage::Flow;
use flott::prelude::*;
use flott::schema::key_group::{key_group_of, owner_of};
use flott::{EmbeddedOptions, Result};
use flott_connector_kit::SourceCheck;

const KEY: &[KeyColumn] = &[KeyColumn::NotNull(0)];

fn column(numbers: Vec<u64>) -> Result<ChangeBatch> {
    ChangeBatch::new(numbers.len(), vec![Arc::new(UInt64Array::from(numbers))])
}

fn numbers(batch: &ChangeBatch) -> Vec<u64> {
    batch.columns()[0].as_primitive::<UInt64Type>().values().to_vec()
}

/// The numbers below `batches * rows`, which are their own event time.
fn source(env: &StreamEnv, batches: u64, rows: u64) -> ChangeStream {
    let batches =
        Generator::new(move |n| column((n * rows..(n + 1) * rows).collect()).unwrap()).count(batches);
    let latest = |batch: &ChangeBatch| numbers(batch)[batch.len() - 1] as i64;
    env.from_change_source(batches, WatermarkStrategy::monotonous().with_timestamp(latest), "Numbers")
}

/// Buffers its input as long as allowed, without state. Encodes input and subtask in the timestamp.
#[derive(Default)]
struct Hold {
    subtask: u32,
    held: Vec<ChangeBatch>,
}

impl ColumnarOperator for Hold {
    fn process(&mut self, input: u16, batch: ChangeBatch, _: &mut ColumnarOutput<'_>) -> Result<()> {
        self.held
            .push(batch.with_timestamps(Timestamps::Same(i64::from(input) * 10 + i64::from(self.subtask)))?);
        Ok(())
    }

    fn settle(&mut self, out: &mut ColumnarOutput<'_>) -> Result<()> {
        self.held.drain(..).try_for_each(|batch| out.push(batch))
    }

    fn signal(&mut self, signal: Signal, out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        assert!(self.held.is_empty(), "{signal:?} comes before `settle`");
        out.signal(signal)
    }
}

#[test]
fn rows_reach_their_tasks_and_are_counted_however_the_job_runs() {
    for (mode, chains, encode_local) in [
        (RuntimeMode::Streaming, true, false),
        (RuntimeMode::Streaming, false, true),
        (RuntimeMode::Batch, true, false),
    ] {
        let env = StreamEnv::new();
        env.set_parallelism(3)
            .set_max_parallelism(12)
            .set_runtime_mode(mode)
            .configure(|options| options.chaining = chains);
        let (all, collected) = (source(&env, 50, 100), Collected::new());
        all.key_by(KEY)
            .transform_with(&[&all.broadcast(), &all.global()], "Hold", |ctx| {
                Ok(Hold { subtask: ctx.task.subtask, ..Hold::default() })
            })
            .rebalance()
            .sink_to(collected.sink(), "Batches");
        let result = env
            .execute_with("columns", EmbeddedOptions { encode_local, ..EmbeddedOptions::default() })
            .unwrap();

        let mut places: BTreeMap<u64, Vec<i64>> = BTreeMap::new();
        for batch in collected.take() {
            for (row, number) in numbers(&batch).into_iter().enumerate() {
                places.entry(number).or_default().push(batch.timestamps().get(row));
            }
        }
        assert_eq!(places.len(), 5000);
        for (number, mut places) in places {
            places.sort_unstable();
            let owner = owner_of(key_group_of(stable_hash(&number), 12), 12, 3);
            assert_eq!(places, [i64::from(owner), 10, 11, 12, 20], "{number} in {mode:?}");
        }
        assert_eq!((result.source_records(), result.vertices.last().unwrap().records_in), (5000, 25_000));
    }
}

#[test]
fn a_heavy_batch_crosses_an_edge_in_pieces() {
    let env = StreamEnv::new();
    // On a busy machine, debloating would cut them further.
    env.set("taskmanager.network.memory.buffer-debloat.enabled", "false");
    let pieces = source(&env, 1, 1 << 20).rebalance().to_records(|batch| Ok(Batch::of(vec![batch.len()])));
    assert_eq!(pieces.execute_and_collect("heavy").unwrap(), [1 << 17; 8]);
}

#[test]
fn rows_that_are_held_back_arrive_once_through_restarts_and_rescaling() {
    let sent: Vec<u64> = (0..2000).collect();
    let check = SourceCheck::new(&sent, |env| {
        env.add_source(Generator::new(|n| n).count(2000).rate_per_second(1000.0), "Numbers")
            .to_changes(|batch| column(batch.records))
            .key_by(KEY)
            .transform("Hold", |_| Ok(Hold::default()))
            .to_records(|batch| Ok(Batch::of(numbers(&batch))))
    });
    check.reads_each_record_once();
    check.goes_on_with_other_parallelism();
}

/// Ends the job at its first watermark.
struct FirstWatermark;

impl ColumnarOperator for FirstWatermark {
    fn process(&mut self, _: u16, _: ChangeBatch, _: &mut ColumnarOutput<'_>) -> Result<()> {
        Ok(())
    }

    fn signal(&mut self, signal: Signal, out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        match signal {
            Signal::Watermark(time_ms) => Err(flott::Error::user(format!("watermark {time_ms}."))),
            _ => out.signal(signal),
        }
    }
}

#[test]
fn watermarks_follow_the_timestamps_of_rows_or_else_of_their_reader() {
    for (of_rows, expected) in
        [(Timestamps::Each(vec![700, 300]), "watermark 699."), (Timestamps::default(), "watermark 499.")]
    {
        let env = StreamEnv::new();
        let batch = column(vec![1, 2]).unwrap().with_timestamps(of_rows).unwrap();
        let source =
            Generator::new(move |_| batch.clone()).timestamps(|_, _| 500).count(3000).rate_per_second(100.0);
        env.from_change_source(source, WatermarkStrategy::monotonous(), "Numbers")
            .transform("First watermark", |_| Ok(FirstWatermark))
            .sink_to(Collected::new().sink(), "Batches");
        let error = env.execute_with("time", EmbeddedOptions::default()).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
