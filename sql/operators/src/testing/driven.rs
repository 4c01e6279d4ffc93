//! Runs a stateful operator with several inputs through restores, for tests against a model.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput};
use flott_dataflow::context::{OperatorContext, Settings};
use flott_dataflow::element::{Barrier, Signal};
use flott_dataflow::harness::memory::{MemoryKind, MemorySnapshot, MemoryState};
use flott_dataflow::stage::Flow;
use flott_schema::Result;

use super::Rig;
use crate::state::Ttl;
use crate::stateful::{Runner, Signature, Spec, Stateful};

pub const BACKENDS: [MemoryKind; 3] = [
    MemoryKind::AllRows,
    MemoryKind::Fetching { budget_bytes: 4 << 10 },
    MemoryKind::Fetching { budget_bytes: 1 << 20 },
];

pub struct Random(pub u64);

impl Random {
    pub fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % end
    }
}

/// The rows that a changelog leaves, each with its number of copies.
#[derive(Debug, Default, PartialEq)]
pub struct Table(pub BTreeMap<String, usize>);

impl Table {
    pub fn add(&mut self, row: String) {
        *self.0.entry(row).or_default() += 1;
    }

    /// Fails for the retraction of a row that is not there.
    pub fn apply(&mut self, changes: &[String]) {
        for (kind, row) in changes.iter().map(|line| line.split_at(3)) {
            match self.0.get_mut(row) {
                _ if kind.starts_with('+') => self.add(row.into()),
                Some(1) => _ = self.0.remove(row),
                Some(copies) => *copies -= 1,
                None => panic!("{kind}{row} retracts no row"),
            }
        }
    }
}

/// Gives each batch to the input that the test chose.
#[derive(Debug)]
struct Switch<T>(T, Arc<AtomicUsize>);

impl Spec for Switch<Arc<dyn Spec>> {
    fn open(&self, ctx: &OperatorContext, ttl: Ttl) -> Result<Box<dyn Stateful>> {
        Ok(Box::new(Switch(self.0.open(ctx, ttl)?, self.1.clone())))
    }
}

impl Stateful for Switch<Box<dyn Stateful>> {
    fn process(&mut self, _input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        self.0.process(self.1.load(Ordering::Relaxed), batch, out)
    }

    fn resume(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        self.0.resume(out)
    }

    fn release(&mut self) -> Result<bool> {
        self.0.release()
    }

    fn next_deadline_ms(&self) -> i64 {
        self.0.next_deadline_ms()
    }

    fn fire(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        self.0.fire(watermark, out)
    }

    fn freeze(&mut self) -> Result<()> {
        self.0.freeze()
    }
}

pub struct Driven {
    pub rig: Rig,
    /// These apply from the next restore on.
    pub spec: Arc<dyn Spec>,
    pub ttl: Ttl,
    kind: MemoryKind,
    input: Arc<AtomicUsize>,
    checkpoint: u64,
}

impl Driven {
    pub fn new(spec: impl Spec + 'static, kind: MemoryKind, ttl: Ttl) -> Self {
        Self::start(Arc::new(spec), kind, ttl, None, 1000)
    }

    fn start(
        spec: Arc<dyn Spec>,
        kind: MemoryKind,
        ttl: Ttl,
        from: Option<MemorySnapshot>,
        now_ms: i64,
    ) -> Self {
        let state = match from {
            Some(snapshot) => MemoryState::restored_from(&[snapshot], kind, 0, 1, 128),
            None => MemoryState::new(kind, 0, 1, 128),
        };
        let input = Arc::new(AtomicUsize::new(0));
        let switch: Arc<dyn Spec> = Arc::new(Switch(spec.clone(), input.clone()));
        let mut settings = Settings::default();
        // These backends have no pool for leases.
        if let MemoryKind::Fetching { budget_bytes } = kind {
            settings.operator_memory_bytes = budget_bytes;
        }
        let rig = Rig::with_settings(state, settings, move |ctx| {
            ctx.task.set_now_ms(now_ms);
            let signature =
                Signature { layout: String::new(), lineage: String::new(), accepts_change: false };
            Runner::new(ctx, switch.clone(), signature).expiring(ttl)
        });
        Driven { rig, spec, ttl, kind, input, checkpoint: 0 }
    }

    /// Returns the output.
    pub fn push(&mut self, input: usize, rows: &[impl AsRef<str>]) -> Vec<String> {
        self.input.store(input, Ordering::Relaxed);
        self.rig.push(rows);
        while self.rig.poll().unwrap() == Flow::Again {}
        self.rig.take()
    }

    /// Returns the output before the signal.
    pub fn signal(&mut self, signal: Signal) -> Vec<String> {
        while self.rig.task.signal(signal).unwrap() == Flow::Again {}
        let mut lines = self.rig.take();
        lines.pop();
        lines
    }

    pub fn wait(&mut self, ms: i64) {
        self.rig.ctx.set_now_ms(self.rig.ctx.now_ms() + ms);
    }

    pub fn snapshot(&mut self) -> MemorySnapshot {
        self.checkpoint += 1;
        self.rig.state.begin(self.checkpoint);
        assert!(self.signal(Signal::Barrier(Barrier::of_checkpoint(self.checkpoint))).is_empty());
        self.rig.state.snapshot(self.checkpoint).unwrap()
    }

    /// The keys and values in a snapshot.
    pub fn stored_bytes(&mut self) -> usize {
        let tables =
            self.snapshot().operators.into_values().flat_map(|operator| operator.tables.into_values());
        tables.flat_map(|table| table.rows).map(|((_, key), value)| key.len() + value.len()).sum()
    }

    pub fn has_table(&mut self, name: &str) -> bool {
        self.snapshot().operators.values().any(|operator| operator.tables.contains_key(name))
    }

    pub fn restore(&mut self) {
        let snapshot = self.snapshot();
        self.restore_from(snapshot);
    }

    pub fn restore_from(&mut self, snapshot: MemorySnapshot) {
        *self = Self::start(self.spec.clone(), self.kind, self.ttl, Some(snapshot), self.rig.ctx.now_ms());
    }
}
