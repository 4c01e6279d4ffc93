//! Runs one operator over columns of BIGINT, with a clock that the test sets.

use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::task::{Context, Wake, Waker};
use std::thread::Thread;
use std::time::{Duration, Instant};

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{Array, ArrayRef, Int64Array};

use flott_dataflow::api::{DataStream, StreamEnv};
use flott_dataflow::batch::BatchDecoder;
use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput, Kinds, RowKind};
use flott_dataflow::context::{OperatorContext, Settings, TaskContext};
use flott_dataflow::element::Signal;
use flott_dataflow::harness::memory::{MemoryKind, MemoryState};
use flott_dataflow::program::{Built, NodeFactory, NodeOutputs};
use flott_dataflow::snapshot::Snapshots;
use flott_dataflow::stage::{Flow, StageBox};
use flott_dataflow::task::Task;
use flott_schema::Result;

mod driven;

pub use driven::{BACKENDS, Driven, Random, Table};

const KINDS: [&str; 4] = ["+I", "-U", "+U", "-D"];

/// From rows such as `+I 1 null`.
pub fn batch(rows: &[impl AsRef<str>]) -> ChangeBatch {
    let rows: Vec<Vec<&str>> = rows.iter().map(|row| row.as_ref().split(' ').collect()).collect();
    let column =
        |at: usize| Arc::new(rows.iter().map(|row| row[at].parse().ok()).collect::<Int64Array>()) as ArrayRef;
    let all = [RowKind::Insert, RowKind::UpdateBefore, RowKind::UpdateAfter, RowKind::Delete];
    let kinds = rows.iter().map(|row| all[KINDS.iter().position(|kind| *kind == row[0]).unwrap()]);
    let batch = ChangeBatch::new(rows.len(), (1..rows[0].len()).map(column).collect()).unwrap();
    batch.with_kinds(Kinds::Each(kinds.collect())).unwrap()
}

/// The input. Only the vertex after it is built.
pub struct Unbuilt;

impl NodeFactory for Unbuilt {
    fn build(&self, _ctx: &OperatorContext, _outputs: NodeOutputs) -> Result<Built> {
        unreachable!()
    }

    fn head(&self, _stage: StageBox) -> Result<Box<dyn Task>> {
        unreachable!()
    }

    fn decoder(&self, _input: u16) -> BatchDecoder {
        unreachable!()
    }
}

struct Capture(Arc<Mutex<Vec<String>>>);

impl ColumnarOperator for Capture {
    fn process(&mut self, _input: u16, batch: ChangeBatch, _out: &mut ColumnarOutput<'_>) -> Result<()> {
        self.0.lock().unwrap().extend((0..batch.len()).map(|row| {
            batch.columns().iter().fold(KINDS[batch.kinds().get(row) as usize].to_string(), |line, column| {
                match column.is_null(row) {
                    true => line + " null",
                    false => format!("{line} {}", column.as_primitive::<Int64Type>().value(row)),
                }
            })
        }));
        Ok(())
    }

    fn signal(&mut self, signal: Signal, _out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        self.0.lock().unwrap().push(match signal {
            Signal::Watermark(watermark) => format!("watermark {watermark}"),
            Signal::Barrier(_) => "barrier".into(),
            other => format!("{other:?}"),
        });
        Ok(Flow::Done)
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

pub struct Rig {
    pub ctx: Rc<TaskContext>,
    pub task: Box<dyn Task>,
    pub state: Rc<MemoryState>,
    output: Arc<Mutex<Vec<String>>>,
}

impl Rig {
    pub fn new<Op: ColumnarOperator>(make: impl Fn(&OperatorContext) -> Op + Send + Sync + 'static) -> Self {
        Rig::with_state(MemoryState::new(MemoryKind::AllRows, 0, 1, 128), make)
    }

    pub fn with_state<Op: ColumnarOperator>(
        state: Rc<MemoryState>,
        make: impl Fn(&OperatorContext) -> Op + Send + Sync + 'static,
    ) -> Self {
        Rig::with_settings(state, Settings::default(), make)
    }

    fn with_settings<Op: ColumnarOperator>(
        state: Rc<MemoryState>,
        settings: Settings,
        make: impl Fn(&OperatorContext) -> Op + Send + Sync + 'static,
    ) -> Self {
        let (env, output) = (StreamEnv::new(), Arc::new(Mutex::new(Vec::new())));
        let input = DataStream::<u8>::of(env.clone(), env.add_node("input", Vec::new(), Arc::new(Unbuilt)));
        let input = input.to_changes(|_| ChangeBatch::new(0, Vec::new())).global();
        let (tested, lines) =
            (input.transform("tested", move |ctx| Ok(make(ctx))).uid("tested"), output.clone());
        tested.transform("capture", move |_| Ok(Capture(lines.clone())));
        let program = env.compile("test").unwrap();
        let mut ctx = TaskContext::new("test", "tested", 0, 1, 128, settings);
        ctx.snapshots = Snapshots::new(state.clone(), false);
        let (ctx, vertex) = (Rc::new(ctx), program.graph.vertices.last().unwrap().id);
        let mut task = program.build_task(vertex, &ctx, &mut |_| Vec::new()).unwrap().task;
        task.open().unwrap();
        Rig { ctx, task, state, output }
    }

    pub fn push(&mut self, rows: &[impl AsRef<str>]) {
        self.task.push(0, Box::new(batch(rows))).unwrap();
    }

    pub fn poll(&mut self) -> Result<Flow> {
        let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
        self.task.poll(self.ctx.now_ms(), &mut Context::from_waker(&waker))
    }

    pub fn set_time(&mut self, now_ms: i64) {
        self.ctx.set_now_ms(now_ms);
        assert_eq!(self.poll().unwrap(), Flow::Done);
    }

    /// Polls only when the runtime would, so a missing wake-up fails the test.
    pub fn run_until(&mut self, is_done: impl Fn(&mut Rig) -> bool) -> Result<()> {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            _ = self.poll()?;
            if is_done(self) {
                return Ok(());
            }
            if self.task.next_deadline_ms() > self.ctx.now_ms() {
                std::thread::park_timeout(deadline.saturating_duration_since(Instant::now()));
            }
            assert!(Instant::now() < deadline, "the operator hangs");
        }
    }

    /// The output up to the end of what was pushed.
    pub fn drain(&mut self) -> Result<Vec<String>> {
        self.run_until(|rig| rig.task.signal(Signal::EndOfInput).unwrap() == Flow::Done)?;
        let mut lines = self.take();
        lines.pop();
        Ok(lines)
    }

    pub fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.output.lock().unwrap())
    }
}

impl Drop for Rig {
    fn drop(&mut self) {
        _ = self.task.close();
    }
}
