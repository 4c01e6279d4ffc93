//! Keeps rows and signals in order while calls are in flight. It never blocks its thread.

use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Context;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::element::Signal;
use flott_dataflow::notices;
use flott_dataflow::stage::Flow;
use flott_schema::Result;

use super::cache::Cache;
use super::calls::Calls;
use super::loader::Loader;
use super::memory::Memory;
use super::round::Round;
use super::spec::{CacheLimits, Lookups, Origin};
use super::worker::Link;
use crate::row::BATCH_ROWS;
use crate::state::Ttl;

/// Limits of the rounds and signals that have been started.
const STARTED_MAX: usize = 8;
const STARTED_BYTES_MAX: usize = 64 << 20;
/// The input is blocked at so many waiting batches and signals, or at a batch's worth of rows.
const WAITING_MAX: usize = 256;
/// Until the size of a key's rows is known.
const FIRST_ROUND_ROWS: usize = 256;
/// Steps before other tasks get the thread.
const STEPS_MAX: usize = 16;
const REPORT_MS: i64 = 60_000;

enum Item<T> {
    Rows(T),
    Signal(Signal),
}

enum Server {
    Fetched(Calls),
    Loaded(Loader),
}

pub struct LookingUp {
    ctx: OperatorContext,
    spec: Lookups,
    link: Link,
    server: Server,
    cache: Cache,
    memory: Option<Memory>,
    ttl: Ttl,
    waiting: VecDeque<Item<ChangeBatch>>,
    waiting_rows: usize,
    started: VecDeque<Item<Box<Round>>>,
    /// The number of the first of `started`.
    first: u64,
    round_rows: usize,
    wants_poll: bool,
    is_blocked: bool,
    /// The last checkpoint that has the memory.
    frozen: Option<u64>,
    counts: Counts,
    reported: Counts,
    report_ms: i64,
}

#[derive(Clone, Copy, Default, PartialEq)]
struct Counts {
    lookups: u64,
    /// Keys that the server was asked for. Every other lookup is a hit.
    misses: u64,
}

impl LookingUp {
    /// Lets the remembered rows expire.
    pub fn expiring(mut self, ttl: Ttl) -> Self {
        self.ttl = ttl;
        self
    }

    pub fn new(ctx: &OperatorContext, spec: Lookups) -> Self {
        let link = Link::default();
        let (server, limits) = match spec.origin.clone() {
            Origin::Fetched(fetching) => {
                (Server::Fetched(Calls::new(fetching.clone(), link.clone())), fetching.cache)
            }
            Origin::Loaded(loading) => {
                (Server::Loaded(Loader::new(loading, spec.shape.keys(), link.clone())), None)
            }
        };
        LookingUp {
            ctx: ctx.clone(),
            spec,
            link,
            server,
            cache: Cache::new(limits.unwrap_or(CacheLimits::NONE)),
            memory: None,
            ttl: Ttl::default(),
            waiting: VecDeque::new(),
            waiting_rows: 0,
            started: VecDeque::new(),
            first: 0,
            round_rows: FIRST_ROUND_ROWS,
            wants_poll: false,
            is_blocked: false,
            frozen: None,
            counts: Counts::default(),
            reported: Counts::default(),
            report_ms: i64::MAX,
        }
    }

    /// Takes what the threads have finished, and gives them new work.
    fn exchange(&mut self, now_ms: i64) -> Result<()> {
        let calls = match &mut self.server {
            Server::Fetched(calls) => calls,
            Server::Loaded(loader) => {
                return loader
                    .poll(now_ms)
                    .map(|table| table.into_iter().for_each(|table| self.cache = table));
            }
        };
        while let Some((call, answer)) = calls.answered(now_ms)? {
            calls.accept(call, &answer, &mut self.cache, now_ms, |(round, slot), rows| {
                if let Item::Rows(round) = &mut self.started[(round - self.first) as usize] {
                    round.set(slot, rows);
                    round.unanswered -= 1;
                }
            })?;
        }
        calls.send(now_ms)
    }

    /// Starts the next round, which takes rows of several batches. Returns false if it cannot.
    fn start(&mut self, now_ms: i64) -> Result<bool> {
        let bytes = |item: &Item<Box<Round>>| if let Item::Rows(round) = item { round.bytes } else { 0 };
        if self.started.len() >= STARTED_MAX
            || self.started.iter().map(bytes).sum::<usize>() > STARTED_BYTES_MAX
            || matches!(&self.server, Server::Loaded(loader) if loader.loads == 0)
        {
            return Ok(false);
        }
        if let Some(&Item::Signal(signal)) = self.waiting.front() {
            self.waiting.pop_front();
            self.started.push_back(Item::Signal(signal));
            return Ok(true);
        }
        let (mut parts, mut room) = (Vec::new(), self.round_rows);
        while let Some(Item::Rows(batch)) = self.waiting.front_mut().filter(|_| room > 0) {
            let rows = batch.len().min(room);
            parts.push(batch.slice(0, rows));
            (room, self.waiting_rows) = (room - rows, self.waiting_rows - rows);
            match batch.len() - rows {
                0 => drop(self.waiting.pop_front()),
                rest => *batch = batch.slice(rows, rest),
            }
        }
        let batch = match parts.len() {
            0 => return Ok(false),
            1 => parts.remove(0),
            _ => ChangeBatch::concat(&parts)?,
        };
        let (mut round, unknown) = Round::start(&self.spec.shape, batch, &mut self.cache, now_ms);
        self.counts.lookups += round.lookups() as u64;
        self.report_ms = self.report_ms.min(now_ms + REPORT_MS);
        if let Server::Fetched(calls) = &mut self.server
            && !unknown.slots.is_empty()
        {
            let (number, keys) =
                (self.first + self.started.len() as u64, round.keys(&self.spec.shape, unknown.rows)?);
            round.unanswered = keys.len();
            self.counts.misses += calls.ask(number, &keys, &unknown.slots)? as u64;
            calls.send(now_ms)?;
        }
        let Counts { lookups, misses } = self.counts;
        self.ctx.counter("cache.hitCount").store(lookups - misses, Relaxed);
        self.ctx.counter("cache.missCount").store(misses, Relaxed);
        self.ctx.counter("cache.hitPercent").store((lookups - misses) * 100 / lookups.max(1), Relaxed);
        self.started.push_back(Item::Rows(Box::new(round)));
        Ok(true)
    }

    /// Emits and starts what it can. `Again` means that it waits for its output.
    fn work(&mut self, now_ms: i64, out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        self.wants_poll = false;
        self.exchange(now_ms).map_err(|error| error.at(format!("lookup in table '{}'", self.spec.table)))?;
        for _ in 0..STEPS_MAX {
            let is_done = match self.started.front_mut() {
                Some(Item::Signal(signal)) => match out.signal(*signal)? {
                    Flow::Again => return Ok(Flow::Again),
                    Flow::Done => true,
                },
                Some(Item::Rows(round)) if round.unanswered == 0 => {
                    if out.is_congested() {
                        return Ok(Flow::Again);
                    }
                    self.round_rows = round.advised_rows();
                    !round.step(&self.spec.shape, self.memory.as_mut(), now_ms, out)?
                }
                _ => match self.start(now_ms)? {
                    true => false,
                    false => return Ok(Flow::Done),
                },
            };
            if is_done {
                self.started.pop_front();
                self.first += 1;
            }
        }
        self.wants_poll = true;
        Ok(Flow::Done)
    }

    fn set_blocked(&mut self, is_blocked: bool) {
        match (std::mem::replace(&mut self.is_blocked, is_blocked), is_blocked) {
            (false, true) => self.ctx.task.congestion.block_input(),
            (true, false) => self.ctx.task.congestion.unblock_input(),
            _ => {}
        }
    }

    fn update_blocked(&mut self) {
        self.set_blocked(self.waiting_rows >= BATCH_ROWS || self.waiting.len() >= WAITING_MAX);
    }

    fn report(&mut self) {
        let Counts { lookups, misses } = self.counts;
        if std::mem::replace(&mut self.reported, self.counts) == self.counts {
            return;
        }
        let (hits, task) = (lookups - misses, &self.ctx.task);
        let requests = match &self.server {
            Server::Fetched(calls) => format!("{} calls", calls.sent),
            Server::Loaded(loader) => format!("{} loads", loader.loads),
        };
        notices::say(&format!(
            "lookups in table '{}' by task {} of {}: {hits} hits ({:.1} %), {misses} misses, {requests}",
            self.spec.table,
            task.subtask + 1,
            task.parallelism,
            hits as f64 * 100.0 / lookups as f64,
        ));
    }
}

impl ColumnarOperator for LookingUp {
    fn open(&mut self, ctx: &OperatorContext) -> Result<()> {
        let open = |spec| Memory::open(ctx, spec, &self.spec.shape, self.ttl.of(0));
        self.memory = self.spec.remembering.clone().map(open).transpose()?;
        Ok(())
    }

    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        self.waiting_rows += batch.len();
        self.waiting.push_back(Item::Rows(batch));
        let flow = self.work(self.ctx.task.now_ms(), out)?;
        // Only a poll can tell the task to wait for credit.
        self.wants_poll |= flow == Flow::Again;
        self.update_blocked();
        Ok(())
    }

    fn poll(&mut self, now_ms: i64, cx: &mut Context<'_>, out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        self.link.watch(cx.waker());
        if now_ms >= self.report_ms {
            self.report_ms = i64::MAX;
            self.report();
            self.cache.expire(now_ms);
        }
        let flow = self.work(now_ms, out)?;
        self.update_blocked();
        Ok(flow)
    }

    fn next_deadline_ms(&self) -> i64 {
        self.report_ms.min(match &self.server {
            _ if self.wants_poll => i64::MIN,
            Server::Fetched(calls) => calls.next_deadline_ms(),
            Server::Loaded(loader) => loader.next_deadline_ms(),
        })
    }

    fn signal(&mut self, signal: Signal, out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        if !self.waiting.is_empty() || !self.started.is_empty() {
            if matches!(signal, Signal::Barrier(_) | Signal::EndOfInput) {
                return Ok(Flow::Again);
            }
            // Later rows are looked up meanwhile.
            self.waiting.push_back(Item::Signal(signal));
            self.update_blocked();
            return Ok(Flow::Done);
        }
        // Not in `snapshot`, which is called before the rounds have ended.
        if let (Signal::Barrier(barrier), Some(memory)) = (signal, &mut self.memory)
            && self.frozen.replace(barrier.checkpoint) != Some(barrier.checkpoint)
        {
            memory.freeze()?;
        }
        out.signal(signal)
    }

    fn is_blocked(&self) -> bool {
        self.is_blocked
    }

    fn close(&mut self) -> Result<()> {
        self.link.stop.set();
        self.set_blocked(false);
        self.report();
        Ok(())
    }
}
