//! The write path from an operator's tables to its store, off the task thread.
//!
//! Rows travel in layers, each holding either a snapshot's rows or rows that tables evicted. A layer accepts
//! rows in any order. Complete layers go to the store one at a time; a large layer is flushed early, in
//! parts. So rows written after a barrier never enter its snapshot, and an old row never shadows a new one. A
//! row stays readable in memory until its layer is flushed.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use flott_dataflow::snapshot::{FrozenRows, FrozenSink, RowSink};
use flott_schema::snapshot::TableSnapshot;
use flott_schema::sync::lock;
use flott_schema::{Error, ErrorKind, Result};

use crate::layer::{Layer, Spares};
use crate::memory::StateMemory;
use crate::pool::{Pool, guarded};
use crate::rows::Run;
use crate::snapshot::{Part, Pending};
use crate::sync::wait_until;

/// When a buffer reaches this fraction of the budget it is sorted, and a layer of evicted rows is flushed.
/// The next one fills in the meantime.
const RUNS_A_BUFFER: usize = 2;
/// Maximum number of snapshot pieces queued for encoding.
const PIECES_MAX: usize = 1_024;
/// How long the task thread waits for background work.
const DEADLINE: Duration = Duration::from_secs(120);

/// The destination of layers.
pub(crate) trait Store: Send + Sync {
    /// Stores part of an incomplete layer: non-empty sorted runs, oldest first.
    fn part(&self, layer: &Layer, runs: &[Arc<Run>]) -> Result<()>;

    /// Stores a layer's remaining rows, and starts writing the snapshot that it completes, if any. The store
    /// reports that part's outcome to the snapshot, except for a returned error, which the caller reports.
    fn apply(&self, layer: &Layer) -> Result<()>;

    /// Whether losing one layer's rows makes the state unusable.
    fn needs_all_layers(&self) -> bool;
}

/// The write path of one operator.
pub(crate) struct Pipeline {
    /// Names the operator in errors.
    name: String,
    store: Arc<dyn Store>,
    pool: Arc<Pool>,
    memory: Arc<StateMemory>,
    /// Bytes of rows to buffer before flushing, if the memory budget allows.
    buffer_bytes_max: usize,
    spares: Arc<Spares>,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// Oldest first.
    layers: VecDeque<Arc<Layer>>,
    pieces: VecDeque<Piece>,
    /// Whether a thread is processing the pipeline.
    is_running: bool,
    /// Why the state is no longer usable.
    broken: Option<String>,
    /// The kind of that error, unless it is a bug.
    broken_kind: Option<ErrorKind>,
    is_closed: bool,
}

struct Piece {
    layer: Arc<Layer>,
    table: u16,
    /// Memory used by the rows.
    bytes: usize,
    rows: Box<dyn FrozenRows>,
}

impl Pipeline {
    pub(crate) fn new(
        name: String,
        store: Arc<dyn Store>,
        pool: Arc<Pool>,
        memory: Arc<StateMemory>,
        buffer_bytes_max: usize,
    ) -> Arc<Self> {
        let (spares, state, changed) = Default::default();
        Arc::new(Pipeline { name, store, pool, memory, buffer_bytes_max, spares, state, changed })
    }

    fn buffer_bytes(&self) -> usize {
        self.memory.waiting_bytes(self.buffer_bytes_max)
    }

    fn run_bytes(&self) -> usize {
        self.buffer_bytes() / RUNS_A_BUFFER
    }

    /// Recycles the buffers of flushed runs.
    fn keep_spares(&self, runs: Vec<Arc<Run>>) {
        // Grown vectors reserve up to twice what they touch.
        self.spares.keep(runs, 2 * self.buffer_bytes());
    }

    fn layer(&self, snapshot: Option<Arc<Pending>>, tables: Vec<TableSnapshot>) -> Arc<Layer> {
        Layer::new(snapshot, tables, self.run_bytes(), &self.spares)
    }

    /// Opens a layer for a snapshot's rows. Only its sinks add to it.
    pub(crate) fn begin(&self, snapshot: Arc<Pending>, tables: Vec<TableSnapshot>) -> Result<Arc<Layer>> {
        let mut state = lock(&self.state);
        self.check(&state)?;
        state.close_written();
        snapshot.add_part();
        let layer = self.layer(Some(snapshot), tables);
        state.layers.push_back(layer.clone());
        Ok(layer)
    }

    /// A sink for a table's rows in a snapshot.
    pub(crate) fn sink(self: &Arc<Self>, layer: Arc<Layer>, table: u16) -> Box<dyn FrozenSink> {
        layer.sinks_open.fetch_add(1, Ordering::AcqRel);
        Box::new(Sink { pipeline: self.clone(), layer, table, is_done: false })
    }

    /// A sink for a table's rows in an aborted snapshot. They are stored with the table's earlier writes, and
    /// shadowed by later ones.
    pub(crate) fn late_sink(self: &Arc<Self>, table: u16) -> Box<dyn FrozenSink> {
        if !self.store.needs_all_layers() {
            return Box::new(Unwanted);
        }
        let layer = self.layer(None, Vec::new());
        layer.close();
        let sink = self.sink(layer.clone(), table);
        let mut state = lock(&self.state);
        state.close_written();
        state.layers.push_back(layer);
        sink
    }

    /// Checks for work after layers have closed.
    pub(crate) fn poke(self: &Arc<Self>) {
        self.schedule(&mut lock(&self.state));
    }

    /// Writes rows outside of a snapshot. They can be looked up when this returns.
    pub(crate) fn write(self: &Arc<Self>, table: u16, rows: Box<dyn FrozenRows>) -> Result<()> {
        let mut state = lock(&self.state);
        self.check(&state)?;
        // Do not wait for a snapshot that is itself waiting for the task thread.
        let deadline = Instant::now() + DEADLINE;
        while state.front_is_ready() && state.written_bytes() > self.buffer_bytes() {
            self.schedule(&mut state);
            let (guard, is_early) = wait_until(&self.changed, state, deadline);
            state = guard;
            self.check(&state)?;
            if !is_early {
                return Err(self.too_slow("rows that were written before are not stored"));
            }
        }
        let last = state.layers.back().filter(|layer| layer.snapshot.is_none() && layer.is_open());
        let layer = match last {
            Some(layer) => layer.clone(),
            None => {
                let layer = self.layer(None, Vec::new());
                state.layers.push_back(layer.clone());
                layer
            }
        };
        drop(state);
        let encoded = layer.encode(table, rows);
        if layer.memory_bytes() >= self.run_bytes() {
            layer.close();
        }
        let mut state = lock(&self.state);
        if let Err(error) = &encoded {
            state.broken.get_or_insert(error.to_string());
        }
        self.schedule(&mut state);
        encoded.map_err(|error| error.at(self.name.clone()))
    }

    /// The sorted runs of unflushed rows, newest first. Waits until all submitted rows are encoded.
    pub(crate) fn waiting(self: &Arc<Self>) -> Result<Vec<Arc<Run>>> {
        let deadline = Instant::now() + DEADLINE;
        let mut state = lock(&self.state);
        self.check(&state)?;
        while state.is_encoding() {
            self.schedule(&mut state);
            let (guard, is_early) = wait_until(&self.changed, state, deadline);
            state = guard;
            self.check(&state)?;
            if !is_early {
                return Err(self.too_slow("rows of a snapshot are not encoded"));
            }
        }
        let layers: Vec<Arc<Layer>> = state.layers.iter().cloned().collect();
        drop(state);
        let mut runs: Vec<Arc<Run>> = layers.iter().flat_map(|layer| layer.runs()).collect();
        runs.reverse();
        Ok(runs)
    }

    /// Waits until all complete layers are flushed.
    #[cfg(test)]
    pub(crate) fn drain(self: &Arc<Self>) {
        let mut state = lock(&self.state);
        while state.is_running || !state.pieces.is_empty() || state.front_is_ready() {
            self.schedule(&mut state);
            state = wait_until(&self.changed, state, Instant::now() + DEADLINE).0;
        }
    }

    /// The number of unflushed layers.
    #[cfg(test)]
    pub(crate) fn layers(&self) -> usize {
        lock(&self.state).layers.len()
    }

    /// Fails if the state is no longer usable.
    pub(crate) fn check_usable(&self) -> Result<()> {
        self.check(&lock(&self.state))
    }

    /// Records a loss of rows, which makes the state unusable if the store needs them.
    pub(crate) fn refuse(&self, error: &Error) {
        if self.store.needs_all_layers() {
            let mut state = lock(&self.state);
            if state.broken.is_none() {
                (state.broken, state.broken_kind) = (Some(error.to_string()), Some(error.kind()));
            }
        }
    }

    /// Called when the task ends; drops work that has not started.
    pub(crate) fn close(&self) {
        let mut state = lock(&self.state);
        state.is_closed = true;
        state.pieces.clear();
        let layers = std::mem::take(&mut state.layers);
        drop(state);
        for snapshot in layers.iter().filter_map(|layer| layer.snapshot.as_ref()) {
            snapshot.give_up();
        }
    }

    fn check(&self, state: &MutexGuard<'_, State>) -> Result<()> {
        match &state.broken {
            Some(why) => Err(Error::internal(format!("its state is unusable after an error: {why}"))
                .with_kind(state.broken_kind.unwrap_or(ErrorKind::Internal))
                .at(self.name.clone())),
            None => Ok(()),
        }
    }

    fn too_slow(&self, what: &str) -> Error {
        Error::new(ErrorKind::Io, format!("{what} after {DEADLINE:?}; is the disk too slow?"))
            .at(self.name.clone())
    }

    fn hand_in(self: &Arc<Self>, piece: Piece) {
        let deadline = Instant::now() + DEADLINE;
        let mut state = lock(&self.state);
        while state.pieces_are_many(self.buffer_bytes()) && state.broken.is_none() {
            let (guard, is_early) = wait_until(&self.changed, state, deadline);
            state = guard;
            if !is_early {
                let why = self.too_slow("rows of a snapshot are not encoded");
                state.broken.get_or_insert(why.to_string());
            }
        }
        if state.broken.is_some() || state.is_closed {
            piece.layer.is_lost.store(true, Ordering::Release);
            return;
        }
        state.pieces.push_back(piece);
        self.schedule(&mut state);
    }

    fn sink_closed(self: &Arc<Self>, layer: &Layer, is_done: bool) {
        let mut state = lock(&self.state);
        if !is_done {
            layer.is_lost.store(true, Ordering::Release);
        }
        layer.sinks_open.fetch_sub(1, Ordering::AcqRel);
        self.schedule(&mut state);
    }

    fn schedule(self: &Arc<Self>, state: &mut MutexGuard<'_, State>) {
        if state.is_running || (state.pieces.is_empty() && !state.front_is_ready()) {
            return;
        }
        state.is_running = true;
        let pipeline = self.clone();
        if let Err(error) = self.pool.submit(move || pipeline.run()) {
            state.is_running = false;
            state.broken.get_or_insert(error.to_string());
            self.changed.notify_all();
        }
    }

    fn run(self: Arc<Self>) {
        loop {
            let mut state = lock(&self.state);
            // The piece stays queued while it is encoded, so that lookups wait for it.
            if let Some(Piece { layer, table, rows, .. }) = state.pieces.front_mut() {
                let (layer, table) = (layer.clone(), *table);
                let rows = std::mem::replace(rows, Box::new(Nothing));
                drop(state);
                let encoded = layer.encode(table, rows);
                let mut state = lock(&self.state);
                state.pieces.pop_front();
                if let Err(error) = encoded {
                    layer.is_lost.store(true, Ordering::Release);
                    self.lose(&mut state, &layer, error);
                }
                let is_front = state.layers.front().is_some_and(|front| Arc::ptr_eq(front, &layer));
                let is_broken = state.broken.is_some();
                drop(state);
                if is_front
                    && !is_broken
                    && !layer.is_lost.load(Ordering::Acquire)
                    && self.store_part(&layer)
                    && self.gives_way()
                {
                    return;
                }
            } else if let Some(layer) = state.front_is_ready().then(|| state.layers[0].clone()) {
                let broken = state.broken.clone();
                drop(state);
                self.store(&layer, broken);
                lock(&self.state).layers.pop_front();
                self.keep_spares(layer.take_runs());
                if self.gives_way() {
                    return;
                }
            } else {
                state.is_running = false;
                drop(state);
                self.changed.notify_all();
                return;
            }
            self.changed.notify_all();
        }
    }

    /// Requeues the remaining work behind other operators, so that one that fills faster than it flushes
    /// cannot hog the thread. Returns false if the queue is full.
    fn gives_way(self: &Arc<Self>) -> bool {
        self.changed.notify_all();
        let pipeline = self.clone();
        self.pool.submit(move || pipeline.run()).is_ok()
    }

    /// Flushes a layer's buffered rows if there are enough, and returns whether it did. Earlier layers are
    /// already flushed.
    fn store_part(&self, layer: &Layer) -> bool {
        let Some(runs) = layer.begin_part(self.buffer_bytes()) else { return false };
        let stored = guarded(|| self.store.part(layer, &runs));
        if let Err(error) = stored {
            layer.is_lost.store(true, Ordering::Release);
            self.lose(&mut lock(&self.state), layer, error);
        }
        drop(runs);
        self.keep_spares(layer.end_part());
        true
    }

    fn store(&self, layer: &Layer, broken: Option<String>) {
        let result = match broken {
            Some(why) => Err(Error::internal(format!("its state is unusable after an error: {why}"))),
            None if layer.is_lost.load(Ordering::Acquire) => {
                Err(Error::internal("not all of its rows were submitted"))
            }
            None => guarded(|| self.store.apply(layer)),
        };
        if let Err(error) = result {
            let mut state = lock(&self.state);
            let told = self.lose(&mut state, layer, error);
            drop(state);
            if let Some(snapshot) = &layer.snapshot {
                snapshot.part_done(Err(told));
            }
        }
    }

    /// Handles a layer's lost rows, which invalidate its snapshot and everything after it.
    fn lose(&self, state: &mut MutexGuard<'_, State>, layer: &Layer, error: Error) -> Error {
        let error = error.at(self.name.clone());
        if self.store.needs_all_layers() {
            state.broken.get_or_insert_with(|| error.to_string());
        }
        if let Some(snapshot) = &layer.snapshot {
            snapshot.fail(error.duplicate());
        }
        error
    }
}

impl State {
    /// Directs later writes to a new layer.
    fn close_written(&self) {
        if let Some(written) = self.layers.back().filter(|layer| layer.snapshot.is_none()) {
            written.close();
        }
    }

    fn front_is_ready(&self) -> bool {
        let Some(front) = self.layers.front() else { return false };
        if front.is_open() || front.sinks_open.load(Ordering::Acquire) > 0 {
            return false;
        }
        !self.pieces.iter().any(|piece| Arc::ptr_eq(&piece.layer, front))
    }

    /// Whether the piece queue is full for this budget. One piece always fits, whatever its size.
    fn pieces_are_many(&self, buffer_bytes: usize) -> bool {
        let bytes: usize = self.pieces.iter().map(|piece| piece.bytes).sum();
        self.pieces.len() >= PIECES_MAX || bytes > buffer_bytes
    }

    fn is_encoding(&self) -> bool {
        !self.pieces.is_empty()
    }

    fn written_bytes(&self) -> usize {
        self.layers.iter().filter(|layer| layer.snapshot.is_none()).map(|layer| layer.memory_bytes()).sum()
    }
}

struct Nothing;

impl FrozenRows for Nothing {
    fn len(&self) -> usize {
        0
    }

    fn encode(self: Box<Self>, _: &mut dyn RowSink) -> Result<()> {
        Ok(())
    }
}

/// A sink that discards rows.
struct Unwanted;

impl FrozenSink for Unwanted {
    fn rows(&mut self, _: Box<dyn FrozenRows>) {}

    fn done(self: Box<Self>) {}
}

struct Sink {
    pipeline: Arc<Pipeline>,
    layer: Arc<Layer>,
    table: u16,
    is_done: bool,
}

impl FrozenSink for Sink {
    fn rows(&mut self, rows: Box<dyn FrozenRows>) {
        if !rows.is_empty() {
            let (layer, bytes) = (self.layer.clone(), rows.memory_bytes());
            self.pipeline.hand_in(Piece { layer, table: self.table, bytes, rows });
        }
    }

    fn done(mut self: Box<Self>) {
        self.is_done = true;
    }
}

impl Drop for Sink {
    fn drop(&mut self) {
        self.pipeline.sink_closed(&self.layer, self.is_done);
    }
}

/// For errors inside a store: reports an empty part to this layer's snapshot.
pub(crate) fn nothing_to_write(layer: &Layer) {
    if let Some(snapshot) = &layer.snapshot {
        snapshot.part_done(Ok((Part::None, 0)));
    }
}

#[cfg(test)]
mod tests {
    use flott_schema::ids::{TaskId, VertexId};
    use flott_schema::snapshot::Barrier;

    use super::*;
    use crate::snapshot::{SnapshotTarget, TaskExtras};

    struct FullDisk;

    impl Store for FullDisk {
        fn part(&self, layer: &Layer, _: &[Arc<Run>]) -> Result<()> {
            self.apply(layer)
        }

        fn apply(&self, _: &Layer) -> Result<()> {
            Err(Error::new(ErrorKind::Io, "no space left"))
        }

        fn needs_all_layers(&self) -> bool {
            true
        }
    }

    #[test]
    fn a_snapshot_behind_a_failed_write_names_its_cause() {
        let (pool, memory) = (Arc::new(Pool::new("state", 1)), StateMemory::new(0, usize::MAX));
        let pipeline = Pipeline::new("sum".into(), Arc::new(FullDisk), pool, memory, 1 << 20);
        pipeline.write(0, Box::new(Nothing)).unwrap();
        let task = TaskId { vertex: VertexId(1), subtask: 0 };
        let pending = Arc::new(Pending::new(task, Barrier::of_checkpoint(1)));
        pipeline.begin(pending.clone(), Vec::new()).unwrap().close();
        pipeline.drain();
        let (sender, outcome) = std::sync::mpsc::sync_channel(1);
        let target =
            SnapshotTarget { folder: String::new(), shared_folder: None, storage: Default::default() };
        let done = Box::new(move |result| sender.send(result).unwrap());
        pending.end(target, TaskExtras::default(), Default::default(), done);
        let error = outcome.recv().unwrap().unwrap_err().to_string();
        assert!(error.contains("no space left"), "{error}");
    }
}
