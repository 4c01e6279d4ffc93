//! Splits assigned by, and returned to, an enumerator in another executor.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use flott_dataflow::api::StreamEnv;
use flott_dataflow::batch::Batch;
use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::program::Program;
use flott_dataflow::source::{
    Assigned, Boundedness, ReaderInfo, Source, SourceReader, SplitEnumerator, SplitRead,
};
use flott_schema::Result;
use flott_schema::control::Placement;
use flott_schema::snapshot::Barrier;

use super::harness::Cluster;
use super::programs::Sunk;

const PARTS: u64 = 8;
const LENGTH: u64 = 100;

/// A part and its next number.
type Part = (u64, u64);

/// Numbers in parts, of which the second halves are read when `all` is set.
#[derive(Clone)]
struct Halves {
    all: Arc<AtomicBool>,
}

impl Source for Halves {
    type Record = u64;
    type Split = Part;
    type Enumerator = Parts;
    type Reader = HalvesReader;

    fn boundedness(&self) -> Boundedness {
        Boundedness::Bounded
    }

    fn assigns_splits(&self) -> bool {
        true
    }

    fn enumerator(&self, _parallelism: u32) -> Result<Parts> {
        Ok(Parts((0..PARTS).map(|part| (part, 0)).collect()))
    }

    fn reader(&self, _ctx: &OperatorContext) -> Result<HalvesReader> {
        Ok(HalvesReader { source: self.clone(), parts: Vec::new() })
    }
}

struct Parts(Vec<Part>);

impl SplitEnumerator for Parts {
    type Split = Part;

    fn assign(&mut self, reader: &ReaderInfo<'_>) -> Result<Assigned<Part>> {
        let own = self.0.extract_if(.., |(part, _)| reader.owns(*part)).collect();
        Ok(Assigned::splits(own).and_no_more())
    }

    fn take_back(&mut self, parts: Vec<Part>) -> Result<()> {
        self.0.extend(parts);
        Ok(())
    }

    fn snapshot(&self) -> Result<Vec<u8>> {
        let mut state = Vec::new();
        encode_value(&self.0, &mut state)?;
        Ok(state)
    }

    fn restore(&mut self, state: &[u8]) -> Result<()> {
        self.0 = decode_value(state)?;
        Ok(())
    }
}

struct HalvesReader {
    source: Halves,
    parts: Vec<Part>,
}

impl SourceReader for HalvesReader {
    type Record = u64;
    type Split = Part;

    fn add_split(&mut self, part: Part) -> Result<()> {
        self.parts.push(part);
        Ok(())
    }

    fn read_split(&mut self, _max_records: usize, cx: &mut Context<'_>) -> Result<Poll<SplitRead<u64>>> {
        self.parts.retain(|(_, next)| *next < LENGTH);
        if self.parts.is_empty() {
            return Ok(Poll::Ready(SplitRead::AllRead));
        }
        let end = if self.source.all.load(Ordering::Relaxed) { LENGTH } else { LENGTH / 2 };
        let Some((part, next)) = self.parts.iter_mut().find(|(_, next)| *next < end) else {
            cx.waker().wake_by_ref();
            return Ok(Poll::Pending);
        };
        let numbers = (*next..end).map(|number| *part * LENGTH + number).collect();
        *next = end;
        Ok(Poll::Ready(SplitRead::Batch(None, Batch::of(numbers))))
    }

    fn snapshot(&self) -> Vec<Part> {
        self.parts.clone()
    }
}

fn program(source: &Halves, parallelism: u32, sunk: &Sunk<u64>) -> Program {
    let env = StreamEnv::new();
    env.set_parallelism(parallelism).set_max_parallelism(8);
    env.add_source(source.clone(), "halves").uid("halves").sink_to(sunk.clone(), "sunk");
    env.compile("test").unwrap()
}

fn deploy_all(cluster: &mut Cluster, epoch: u32) -> Vec<Placement> {
    cluster.checkpoints.interval_ms = Some(1000);
    let all: Vec<_> = cluster.program.graph.vertices.iter().map(|vertex| vertex.id).collect();
    let tasks = cluster.place(&all, epoch, |_| None);
    cluster.deploy(&tasks);
    tasks
}

#[test]
fn readers_in_other_executors_hand_back_their_splits_and_others_go_on_with_them() {
    let source = Halves { all: Arc::default() };
    let folder = tempfile::tempdir().unwrap();
    let halves = |second: bool| -> Vec<u64> {
        (0..PARTS * LENGTH).filter(|number| (number % LENGTH >= LENGTH / 2) == second).collect()
    };
    let sunk = Sunk::new();
    let mut cluster = Cluster::start(2, program(&source, 4, &sunk), |_| ());
    let tasks = deploy_all(&mut cluster, 0);
    cluster.wait_for_running(&tasks);
    let began = std::time::Instant::now();
    while sunk.sorted() != halves(false) {
        assert!(began.elapsed() < super::harness::DEADLINE, "{:?}", sunk.sorted());
        std::thread::yield_now();
    }
    let barrier = Barrier::of_checkpoint(1);
    cluster.order_snapshot(&tasks, barrier, folder.path());
    let from = cluster.complete_snapshot(&tasks, barrier, folder.path());
    cluster.cancel(&tasks);
    drop(cluster);

    source.all.store(true, Ordering::Relaxed);
    let sunk = Sunk::new();
    let mut cluster = Cluster::start(2, program(&source, 3, &sunk), |_| ());
    cluster.restore = Some(from.into());
    let tasks = deploy_all(&mut cluster, 1);
    cluster.wait_for_end(&tasks);
    assert_eq!(cluster.failures(&tasks), Vec::<String>::new());
    assert_eq!(sunk.sorted(), halves(true));
    assert!((0..3).all(|subtask| sunk.of(subtask).len() as u64 >= 2 * LENGTH / 2), "dealt evenly");
}
