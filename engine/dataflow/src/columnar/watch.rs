//! Lets a user watch the rows that an operator emits. While nobody does, a batch costs one atomic load.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Once, Weak};
use std::task::Context;
use std::time::Instant;

use flott_schema::row_samples::{ROWS_MAX, RowSample, SampleRequest, SampledRow};
use flott_schema::sync::lock;
use flott_schema::{Error, Result};

use super::batch::ChangeBatch;
use crate::batch::BatchDecoder;
use crate::context::OperatorContext;
use crate::element::Signal;
use crate::program::{Built, Node, NodeFactory, NodeOutputs};
use crate::source::{Boundedness, ErasedEnumerator};
use crate::stage::{Flow, Stage, StageBox, delegate_to_stage};
use crate::task::Task;

const VALUE_BYTES_MAX: usize = 1 << 10;
const SAMPLE_BYTES_MAX: usize = 1 << 20;
const WATCHERS_MAX: usize = 4;
/// A filter may take this part of the time, beyond a first allowance.
const TIME_SHARE: u128 = 20;
const FREE_MICROS: u128 = 20_000;
/// Rows between two looks at the clock.
const STEP_ROWS: usize = 64;

/// The value at a column and a row as text; `None` for NULL.
pub type Spell = Box<dyn Fn(&ChangeBatch, usize, usize) -> Option<String> + Send + Sync>;

/// The output of an operator, for all its tasks in this process.
pub struct Watchable {
    /// The first is its own.
    names: Mutex<Vec<String>>,
    columns: Vec<String>,
    spell: Spell,
    is_watched: AtomicBool,
    watchers: Mutex<Vec<Weak<Mutex<Watching>>>>,
    listed: Once,
}

static ALL: Mutex<Vec<Weak<Watchable>>> = Mutex::new(Vec::new());

struct Watching {
    sample: RowSample,
    limit: usize,
    bytes: usize,
    column: Option<usize>,
    text: String,
    since: Instant,
    spent_micros: u128,
}

/// Collects rows until it is dropped.
pub struct Watch(Arc<Mutex<Watching>>);

impl Watch {
    pub fn begin(request: &SampleRequest) -> Result<Self> {
        let all = Vec::from_iter(lock(&ALL).iter().filter_map(Weak::upgrade));
        let named = |name: &String| all.iter().find(|one| lock(&one.names).contains(name));
        let (found, own) =
            (request.names.iter().find_map(named), |one: &Arc<Watchable>| lock(&one.names)[0].clone());
        let columns = found.map(|found| found.columns.clone()).unwrap_or_default();
        let equality = request.filter.match_indices('=').find_map(|(at, _)| {
            let column = columns.iter().position(|name| name == request.filter[..at].trim())?;
            Some((column, request.filter[at + 1..].trim()))
        });
        let watch = Arc::new(Mutex::new(Watching {
            limit: if found.is_some() { request.limit.min(ROWS_MAX) } else { 0 },
            bytes: 0,
            column: equality.map(|(column, _)| column),
            text: equality.map_or(&*request.filter, |(_, value)| value).into(),
            since: Instant::now(),
            spent_micros: 0,
            sample: RowSample {
                operator: found.map(own).unwrap_or_default(),
                columns,
                operators: all.iter().map(own).collect(),
                ..RowSample::default()
            },
        }));
        if let Some(found) = found {
            let mut watchers = lock(&found.watchers);
            watchers.retain(|other| other.strong_count() > 0);
            if watchers.len() == WATCHERS_MAX {
                return Err(Error::user(format!("{WATCHERS_MAX} others watch this operator already")));
            }
            watchers.push(Arc::downgrade(&watch));
            found.is_watched.store(true, Ordering::Relaxed);
        }
        Ok(Watch(watch))
    }

    pub fn is_full(&self) -> bool {
        lock(&self.0).is_full()
    }

    pub fn end(self) -> RowSample {
        std::mem::take(&mut lock(&self.0).sample)
    }
}

impl Watching {
    fn is_full(&self) -> bool {
        self.sample.rows.len() >= self.limit || self.bytes >= SAMPLE_BYTES_MAX
    }

    fn look(&mut self, batch: &ChangeBatch, spell: &Spell) {
        let (mut start, columns) = (0, 0..self.sample.columns.len().min(batch.columns().len()));
        while start < batch.len()
            && !self.is_full()
            && self.spent_micros <= FREE_MICROS + self.since.elapsed().as_micros() / TIME_SHARE
        {
            let began = Instant::now();
            let step = start..batch.len().min(start + STEP_ROWS);
            for row in step {
                let has_text = |at| spell(batch, at, row).is_some_and(|value| value.contains(&self.text));
                let fits = match self.column {
                    Some(at) => {
                        at < columns.end && spell(batch, at, row).as_deref().unwrap_or("NULL") == self.text
                    }
                    None => self.text.is_empty() || columns.clone().any(has_text),
                };
                start += 1;
                if fits {
                    let values =
                        Vec::from_iter(columns.clone().map(|at| spell(batch, at, row).map(shortened)));
                    self.bytes += values.iter().flatten().map(String::len).sum::<usize>() + 8 * values.len();
                    let kind = ["+I", "-U", "+U", "-D"][batch.kinds().get(row) as usize].into();
                    self.sample.rows.push(SampledRow { kind, values });
                }
                if self.is_full() {
                    break;
                }
            }
            self.spent_micros += began.elapsed().as_micros();
        }
        self.sample.emitted += batch.len() as u64;
        self.sample.skipped += (batch.len() - start) as u64;
    }
}

fn shortened(value: String) -> String {
    match value.len() > VALUE_BYTES_MAX {
        true => format!("{}…", &value[..value.floor_char_boundary(VALUE_BYTES_MAX)]),
        false => value,
    }
}

impl Watchable {
    pub fn new(names: Vec<String>, columns: Vec<String>, spell: Spell) -> Self {
        let (is_watched, watchers) = Default::default();
        Watchable { names: names.into(), columns, spell, is_watched, watchers, listed: Once::new() }
    }

    /// Puts it behind a node whose main output is of [`ChangeBatch`]es.
    pub fn attach(self, node: &mut Node) {
        node.factory = Arc::new(Watched { inner: node.factory.clone(), output: Arc::new(self) });
    }

    #[cold]
    fn show(&self, batch: &ChangeBatch) {
        let mut watchers = lock(&self.watchers);
        watchers.retain(|watcher| {
            watcher.upgrade().inspect(|watcher| lock(watcher).look(batch, &self.spell)).is_some()
        });
        self.is_watched.store(!watchers.is_empty(), Ordering::Relaxed);
    }
}

struct Watched {
    inner: Arc<dyn NodeFactory>,
    output: Arc<Watchable>,
}

#[warn(clippy::missing_trait_methods)]
impl NodeFactory for Watched {
    fn build(&self, ctx: &OperatorContext, outputs: NodeOutputs) -> Result<Built> {
        // The next task shows these rows.
        if ctx.task.splits.unchained.get() == Some(crate::time::Unchained::Watermarks) {
            return self.inner.build(ctx, outputs);
        }
        self.output.listed.call_once(|| {
            lock(&self.output.names).push(ctx.name.to_string());
            let mut all = lock(&ALL);
            all.retain(|other| other.strong_count() > 0);
            all.push(Arc::downgrade(&self.output));
        });
        let output = self.output.clone();
        self.inner.build(ctx, outputs.behind(|next| StageBox::new(Box::new(Showing { output, next })))?)
    }

    fn head(&self, stage: StageBox) -> Result<Box<dyn Task>> {
        self.inner.head(stage)
    }

    fn decoder(&self, input: u16) -> BatchDecoder {
        self.inner.decoder(input)
    }

    fn boundedness(&self) -> Option<Boundedness> {
        self.inner.boundedness()
    }

    fn enumerator(&self, parallelism: u32) -> Result<Box<dyn ErasedEnumerator>> {
        self.inner.enumerator(parallelism)
    }

    fn check(&self) -> Result<()> {
        self.inner.check()
    }

    fn sends_dead_letters(&self) -> bool {
        self.inner.sends_dead_letters()
    }

    fn is_in_memory(&self) -> bool {
        self.inner.is_in_memory()
    }

    fn declare(&self, ctx: &OperatorContext) -> Result<()> {
        self.inner.declare(ctx)
    }
}

struct Showing {
    output: Arc<Watchable>,
    next: Box<dyn Stage<ChangeBatch>>,
}

impl Stage<ChangeBatch> for Showing {
    fn push(&mut self, batch: ChangeBatch) -> Result<()> {
        if self.output.is_watched.load(Ordering::Relaxed) {
            self.output.show(&batch);
        }
        self.next.push(batch)
    }

    fn is_blocked(&self) -> bool {
        self.next.is_blocked()
    }

    delegate_to_stage!(next);
}
