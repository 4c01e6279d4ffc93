//! Layers: groups of buffered rows.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use flott_dataflow::snapshot::{FrozenRows, RowSink};
use flott_schema::Result;
use flott_schema::snapshot::TableSnapshot;
use flott_schema::sync::lock;

use crate::pool::guarded;
use crate::rows::{RowBuffer, RowRef, Run, merge};
use crate::snapshot::Pending;

/// Buffered rows that are stored as a group.
pub(crate) struct Layer {
    /// The snapshot that this layer completes; `None` for rows written outside a snapshot.
    pub(crate) snapshot: Option<Arc<Pending>>,
    /// The tables of the operator at that time.
    pub(crate) tables: Vec<TableSnapshot>,
    rows: Mutex<Rows>,
    /// Whether the task thread may add rows or sinks. Only that thread changes the flag.
    is_open: AtomicBool,
    pub(crate) sinks_open: AtomicUsize,
    /// Whether any rows were lost.
    pub(crate) is_lost: AtomicBool,
    /// Size at which a buffer is sorted into a run.
    run_bytes: usize,
    spares: Arc<Spares>,
}

/// Buffers recycled from stored runs: allocating this much memory each time costs more than using it.
#[derive(Debug, Default)]
pub(crate) struct Spares(Mutex<Vec<RowBuffer>>);

impl Spares {
    fn take(&self) -> RowBuffer {
        lock(&self.0).pop().unwrap_or_default()
    }

    /// Recycles a layer's runs that have no readers left, up to `most_bytes`.
    pub(crate) fn keep(&self, runs: Vec<Arc<Run>>, most_bytes: usize) {
        let mut spares = lock(&self.0);
        let mut bytes: usize = spares.iter().map(RowBuffer::held_bytes).sum();
        for spare in runs.into_iter().filter_map(Arc::into_inner).map(RowBuffer::reusing) {
            bytes += spare.held_bytes();
            if bytes > most_bytes {
                return;
            }
            spares.push(spare);
        }
    }
}

#[derive(Default)]
struct Rows {
    open: RowBuffer,
    /// Oldest first.
    runs: Vec<Arc<Run>>,
    /// Runs being flushed, older than `runs`.
    storing: Vec<Arc<Run>>,
}

impl Layer {
    pub(crate) fn new(
        snapshot: Option<Arc<Pending>>,
        tables: Vec<TableSnapshot>,
        run_bytes: usize,
        spares: &Arc<Spares>,
    ) -> Arc<Self> {
        Arc::new(Layer {
            is_open: AtomicBool::new(true),
            snapshot,
            tables,
            rows: Mutex::default(),
            sinks_open: AtomicUsize::new(0),
            is_lost: AtomicBool::new(false),
            run_bytes,
            spares: spares.clone(),
        })
    }

    /// Accepts no more rows, except through open sinks.
    pub(crate) fn close(&self) {
        self.is_open.store(false, Ordering::Release);
    }

    pub(crate) fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Acquire)
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        let rows = lock(&self.rows);
        rows.open.memory_bytes() + rows.sorted_bytes()
    }

    /// All unflushed rows, as sorted runs, oldest first.
    pub(crate) fn runs(&self) -> Vec<Arc<Run>> {
        let mut rows = lock(&self.rows);
        rows.seal(self.run_bytes);
        rows.storing.iter().chain(&rows.runs).cloned().collect()
    }

    /// Returns a part to flush, if large enough. It stays readable until flushed.
    pub(crate) fn begin_part(&self, part_bytes: usize) -> Option<Vec<Arc<Run>>> {
        let mut rows = lock(&self.rows);
        if rows.sorted_bytes() < part_bytes {
            return None;
        }
        rows.storing = std::mem::take(&mut rows.runs);
        Some(rows.storing.clone())
    }

    /// Called once the part is flushed; returns its runs.
    pub(crate) fn end_part(&self) -> Vec<Arc<Run>> {
        std::mem::take(&mut lock(&self.rows).storing)
    }

    /// Takes the runs, once all are flushed and no writers remain.
    pub(crate) fn take_runs(&self) -> Vec<Arc<Run>> {
        std::mem::take(&mut lock(&self.rows).runs)
    }

    /// Visits the rows in order.
    pub(crate) fn each(&self, row: &mut dyn FnMut(RowRef<'_>) -> Result<()>) -> Result<()> {
        let runs = self.runs();
        merge(runs.iter().map(|run| &**run), row)
    }

    pub(crate) fn is_empty(&self) -> bool {
        let rows = lock(&self.rows);
        rows.open.is_empty() && rows.runs.is_empty()
    }

    pub(crate) fn encode(&self, table: u16, piece: Box<dyn FrozenRows>) -> Result<()> {
        let mut rows = lock(&self.rows);
        if rows.open.is_empty() && rows.open.held_bytes() == 0 {
            rows.open = self.spares.take();
        }
        let result = guarded(|| piece.encode(&mut TableRows { table, rows: &mut rows.open }));
        if rows.open.memory_bytes() >= self.run_bytes {
            rows.seal(self.run_bytes);
        }
        result
    }
}

impl Rows {
    fn sorted_bytes(&self) -> usize {
        self.runs.iter().chain(&self.storing).map(|run| run.memory_bytes()).sum()
    }

    fn seal(&mut self, run_bytes: usize) {
        if self.open.is_empty() {
            return;
        }
        self.runs.push(Arc::new(std::mem::take(&mut self.open).sort()));
        // Lookups also seal, and must not leave many small runs. A row is copied each time its run doubles in
        // size.
        while let [.., older, younger] = &self.runs[..]
            && older.len() <= 2 * younger.len()
            && older.memory_bytes() + younger.memory_bytes() <= run_bytes
        {
            let mut both = RowBuffer::default();
            let mut push = |row: RowRef<'_>| both.push(row.key_group, row.table, row.key, row.value);
            merge([&**older, &**younger], &mut push).expect("rows that were in a buffer fit into one");
            self.runs.truncate(self.runs.len() - 2);
            self.runs.push(Arc::new(both.sort()));
        }
    }
}

struct TableRows<'a> {
    table: u16,
    rows: &'a mut RowBuffer,
}

impl RowSink for TableRows<'_> {
    fn row(&mut self, key_group: u16, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        self.rows.push(key_group, self.table, key, value)
    }
}
