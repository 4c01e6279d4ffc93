//! The pipeline's task. It stores the state that its thread hands it, and passes on the messages for a stream.

use std::path::PathBuf;
use std::sync::mpsc::{Receiver, sync_channel};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use flott_cdc::OneSplit;
use flott_cdc::follow;
use flott_connector_base::feed::Feed;
use flott_connectors::SinkConnectors;
use flott_dataflow::api::StreamEnv;
use flott_dataflow::batch::Batch;
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::{OperatorContext, count};
use flott_dataflow::source::{Boundedness, ReadBatch, Source, SourceReader};
use flott_dataflow::table_status;
use flott_schema::Result;
use flott_schema::sync::lock;

use super::Board;
use super::state::{Head, State};
use super::supervisor::{self, Item, Task};
use crate::definition::Pipeline;

const ITEMS_AHEAD: usize = 4;
/// How long a closing task waits for its thread to release what it holds on the servers.
const CLOSING: Duration = Duration::from_secs(3);
/// Snapshots hold it.
const UID: &str = "pipeline";

/// What a job adds to its file.
#[derive(Clone, Default)]
pub struct Settings {
    pub board: Arc<Board>,
    /// Where `flott resync` leaves its requests.
    pub requests: Option<PathBuf>,
    /// Set if no later job can resume this one. It then leaves no replication slot behind.
    pub transient_id: Option<String>,
}

/// Adds the pipeline to a job.
pub fn add_to(env: &StreamEnv, pipeline: Arc<Pipeline>, settings: Settings) -> Result<()> {
    let (name, topics) = (format!("Pipeline: {}", pipeline.summary()), pipeline.sink.topics.clone());
    let messages = env.add_source(PipelineSource { pipeline, settings }, &name).parallelism(1).uid(UID);
    let Some(topics) = topics else {
        let _ = messages.discard().name("Targets").parallelism(1).uid(&format!("{UID} end"));
        return Ok(());
    };
    let joined = messages
        .to_changes(|batches| ChangeBatch::concat(&batches.records))
        .parallelism(1)
        .uid(&format!("{UID} messages"));
    topics.write()?.build(joined.global(), &format!("{UID} kafka"))
}

#[derive(Clone)]
struct PipelineSource {
    pipeline: Arc<Pipeline>,
    settings: Settings,
}

impl Source for PipelineSource {
    type Record = ChangeBatch;
    type Split = Vec<u8>;
    type Enumerator = OneSplit;
    type Reader = Reader;

    fn boundedness(&self) -> Boundedness {
        if self.pipeline.is_endless() { Boundedness::Unbounded } else { Boundedness::Bounded }
    }

    fn enumerator(&self, _readers: u32) -> Result<OneSplit> {
        Ok(OneSplit::default())
    }

    fn reader(&self, ctx: &OperatorContext) -> Result<Reader> {
        Ok(Reader { source: self.clone(), ctx: ctx.clone(), running: None })
    }
}

struct Reader {
    source: PipelineSource,
    ctx: OperatorContext,
    running: Option<Running>,
}

struct Running {
    feed: Feed<Item>,
    state: Arc<State>,
    completed: Arc<Mutex<Option<Head>>>,
    /// Disconnects when the thread has returned.
    alive: Receiver<()>,
}

impl SourceReader for Reader {
    type Record = ChangeBatch;
    type Split = Vec<u8>;

    fn add_split(&mut self, split: Vec<u8>) -> Result<()> {
        let (PipelineSource { pipeline, settings }, state) =
            (self.source.clone(), Arc::new(State::decode(&split)?));
        let (feed, (lives, alive), completed) =
            (Feed::new(ITEMS_AHEAD), sync_channel(0), Arc::<Mutex<_>>::default());
        table_status::register(&(settings.board.clone() as _));
        let reader = follow::Reader {
            job: self.ctx.task.job.0,
            attempt: self.ctx.task.attempt,
            implied_for: settings.transient_id.clone(),
        };
        let takes_checkpoints = self.ctx.task.snapshots.last_commit_waits();
        let running =
            self.running.insert(Running { feed, state: state.clone(), completed: completed.clone(), alive });
        running.feed.spawn("flott-pipeline", move |feeder| {
            let _lives = lives;
            supervisor::run(
                &Task { pipeline, settings, reader, feeder: feeder.clone(), completed, takes_checkpoints },
                state,
            )
        })
    }

    fn read(&mut self, _max_records: usize, cx: &mut Context<'_>) -> Result<ReadBatch<ChangeBatch>> {
        while let Some(running) = &mut self.running {
            match running.feed.poll(cx)? {
                Poll::Pending => return Ok(Poll::Pending),
                Poll::Ready(Item::Messages(messages)) => {
                    return Ok(Poll::Ready(Some(Batch::of(vec![messages]))));
                }
                Poll::Ready(Item::State(state, rows)) => {
                    running.state = state;
                    count(&self.ctx.metrics.records_out, rows as usize);
                }
                Poll::Ready(Item::Ended) => self.running = None,
            }
        }
        Ok(Poll::Ready(None))
    }

    fn snapshot(&self) -> Vec<Vec<u8>> {
        self.running.iter().map(|running| running.state.encode()).collect()
    }

    fn checkpoint_completed(&mut self, _checkpoint: u64, splits: &[Vec<u8>]) -> Result<()> {
        if let (Some(running), [split]) = (&self.running, splits) {
            *lock(&running.completed) = Some(Head::decode(split)?);
        }
        Ok(())
    }

    fn close(&mut self) -> Result<()> {
        if let Some(Running { feed, alive, .. }) = self.running.take() {
            drop(feed);
            let _ = alive.recv_timeout(CLOSING);
        }
        Ok(())
    }
}
