//! State of one operator in one task.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use flott_dataflow::memory::MemoryPool;
use flott_dataflow::snapshot::{
    Background, FrozenRows, FrozenSink, ListMode, ScanPlace, ScanRange, ScannedRow, StateBackend, TableId,
    TableSpec, WantedKey,
};
use flott_schema::ids::OperatorId;
use flott_schema::snapshot::{ListSnapshot, TableSnapshot};
use flott_schema::{Context, Error, Result};

use crate::evolution::{self, Plan};
use crate::keyed::Keyed;
use crate::layer::Layer;
use crate::memory::{StateMemory, cache_bytes};
use crate::options::{Backend, TaskIdentity};
use crate::pipeline::Pipeline;
use crate::place::OperatorFiles;
use crate::pool::guarded;
use crate::restored::{Restored, RestoredOperator};
use crate::service::StateService;
use crate::snapshot::{Part, Pending};

/// State shared by a task's operators.
pub(crate) struct Shared {
    pub(crate) service: Arc<StateService>,
    pub(crate) task: TaskIdentity,
    pub(crate) restored: Option<Restored>,
    pub(crate) current: RefCell<Option<Current>>,
    pub(crate) memory: Arc<StateMemory>,
}

impl Shared {
    pub(crate) fn new(
        service: Arc<StateService>,
        task: TaskIdentity,
        restored: Option<Restored>,
        memory: Arc<StateMemory>,
    ) -> Rc<Self> {
        service.tuning.resize_cache(cache_bytes(task.memory_bytes), true);
        Rc::new(Shared { service, task, restored, current: RefCell::default(), memory })
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.service.tuning.resize_cache(cache_bytes(self.task.memory_bytes), false);
    }
}

/// An operator's fetched state to restore.
#[derive(Default)]
pub(crate) struct Fetched {
    restored: RestoredOperator,
    keyed: Option<Keyed>,
}

impl Fetched {
    /// Fetches the state to restore for `operator`; runs on any thread.
    pub(crate) fn fetch(
        service: &Arc<StateService>,
        task: &TaskIdentity,
        restored: Option<&Restored>,
        memory: &Arc<StateMemory>,
        operator: OperatorId,
    ) -> Result<Self> {
        let of_operator = choose(task, restored, operator)?;
        let keyed = match of_operator.parts.is_empty() {
            true => None,
            false => {
                let keyed = open_keyed(service, task, restored, memory, operator, &of_operator, "");
                Some(keyed.at(|| format!("operator {operator}"))?)
            }
        };
        Ok(Fetched { restored: of_operator, keyed })
    }
}

fn choose(
    task: &TaskIdentity,
    restored: Option<&Restored>,
    operator: OperatorId,
) -> Result<RestoredOperator> {
    let Some(restored) = restored else { return Ok(RestoredOperator::default()) };
    restored.operator(operator, task)
}

fn open_keyed(
    service: &Arc<StateService>,
    task: &TaskIdentity,
    restored: Option<&Restored>,
    memory: &Arc<StateMemory>,
    operator: OperatorId,
    of_operator: &RestoredOperator,
    holds: &str,
) -> Result<Keyed> {
    // SQL operators filter their lookups, and mostly write.
    let is_write_heavy =
        of_operator.tables.values().map(|table| &*table.holds).chain([holds]).any(|holds| holds == "sql");
    let place = Arc::new(OperatorFiles::new(service, task, operator, is_write_heavy)?);
    let from = restored.map(|restored| (&restored.from, of_operator.parts.clone()));
    Keyed::open(place, from, memory.add_operator(is_write_heavy))
}

/// The snapshot that operators are currently writing to.
pub(crate) struct Current {
    pub(crate) pending: Arc<Pending>,
    pub(crate) lists: BTreeMap<OperatorId, Vec<ListSnapshot>>,
    /// For each operator with tables: its layer, and the tables not yet submitted.
    pub(crate) layers: BTreeMap<OperatorId, (Arc<Layer>, BTreeSet<u16>)>,
    /// Whether the snapshot was aborted; rows submitted later are not part of it.
    pub(crate) is_abandoned: bool,
}

/// State of one operator.
pub(crate) struct OperatorState {
    operator: OperatorId,
    uid: RefCell<String>,
    shared: Rc<Shared>,
    restored: RestoredOperator,
    /// A restore error that has not been reported yet.
    refused: Option<Error>,
    tables: RefCell<BTreeMap<String, TableSnapshot>>,
    keyed: OnceCell<Keyed>,
}

impl OperatorState {
    /// Opens `operator` with its fetched state.
    pub(crate) fn open(shared: Rc<Shared>, operator: OperatorId, fetched: Fetched) -> Self {
        let mut state = Self::new(shared, operator);
        state.restored = fetched.restored;
        state.keyed = fetched.keyed.map_or_else(OnceCell::new, OnceCell::from);
        state
    }

    /// Opens an operator that was not listed when its task opened. Its state is fetched when it registers its
    /// first table.
    pub(crate) fn open_late(shared: Rc<Shared>, operator: OperatorId) -> Self {
        let mut state = Self::new(shared, operator);
        match state.choose() {
            Ok(restored) => state.restored = restored,
            Err(error) => state.refused = Some(error),
        }
        state
    }

    fn new(shared: Rc<Shared>, operator: OperatorId) -> Self {
        OperatorState {
            operator,
            uid: RefCell::default(),
            shared,
            restored: RestoredOperator::default(),
            refused: None,
            tables: RefCell::default(),
            keyed: OnceCell::new(),
        }
    }

    /// Selects the operator's state from the snapshot.
    fn choose(&self) -> Result<RestoredOperator> {
        let Shared { task, restored, .. } = &*self.shared;
        choose(task, restored.as_ref(), self.operator)
    }

    fn check(&self) -> Result<()> {
        match &self.refused {
            Some(error) => Err(error.duplicate().at(self.place())),
            None => Ok(()),
        }
    }

    /// Sets the uid shown in messages.
    pub(crate) fn name(&self, uid: &str) {
        uid.clone_into(&mut self.uid.borrow_mut());
    }

    fn place(&self) -> String {
        match &**self.uid.borrow() {
            "" => format!("operator {}", self.operator),
            uid => format!("operator '{uid}'"),
        }
    }

    fn keyed(&self) -> Result<&Keyed> {
        self.keyed_for("")
    }

    /// Opens the store at the first call, tuned for what the first table holds.
    fn keyed_for(&self, holds: &str) -> Result<&Keyed> {
        if let Some(keyed) = self.keyed.get() {
            return Ok(keyed);
        }
        self.check()?;
        let Shared { service, task, restored, memory, .. } = &*self.shared;
        let keyed =
            open_keyed(service, task, restored.as_ref(), memory, self.operator, &self.restored, holds);
        let keyed = keyed.at(|| self.place())?;
        Ok(self.keyed.get_or_init(|| keyed))
    }

    /// The tables that the operator has registered.
    fn registered(&self) -> Vec<TableSnapshot> {
        let mut tables: Vec<TableSnapshot> = self.tables.borrow().values().cloned().collect();
        tables.sort_unstable_by_key(|table| table.number);
        tables
    }

    /// Called when a snapshot begins; no more tables will be loaded.
    pub(crate) fn all_loaded(&self) {
        if let Some(keyed) = self.keyed.get() {
            keyed.all_loaded();
        }
    }

    /// Begins the operator's part of a snapshot.
    pub(crate) fn begin(&self, pending: &Arc<Pending>) -> Result<Option<(Arc<Layer>, BTreeSet<u16>)>> {
        let Some(keyed) = self.keyed.get() else { return Ok(None) };
        let tables = self.registered();
        if tables.is_empty() {
            return Ok(None);
        }
        let numbers = tables.iter().map(|table| table.number).collect();
        Ok(Some((keyed.begin(pending, tables)?, numbers)))
    }

    /// Called when a snapshot's layer closes, because the barrier passed or the snapshot was aborted.
    pub(crate) fn layer_closed(&self) {
        if let Some(keyed) = self.keyed.get() {
            keyed.pipeline.poke();
        }
    }

    pub(crate) fn completed(&self, checkpoint: u64) {
        if let Some(keyed) = self.keyed.get() {
            keyed.completed(checkpoint);
        }
    }

    pub(crate) fn aborted(&self, checkpoint: u64) {
        if let Some(keyed) = self.keyed.get() {
            keyed.aborted(checkpoint);
        }
    }

    pub(crate) fn superseded(&self, checkpoint: u64) {
        if let Some(keyed) = self.keyed.get() {
            keyed.superseded(checkpoint);
        }
    }

    /// Fails if the state is no longer usable.
    pub(crate) fn check_usable(&self) -> Result<()> {
        self.keyed.get().map_or(Ok(()), |keyed| keyed.pipeline.check_usable())
    }

    /// Rejects restored tables that were not registered, or drops them if allowed.
    pub(crate) fn check_claimed(&self) -> Result<()> {
        let Some(restored) = &self.shared.restored else { return Ok(()) };
        let registered = self.tables.borrow();
        for table in self.restored.tables.values().filter(|table| !registered.contains_key(&table.name)) {
            if !restored.from.ignore_unclaimed {
                let known =
                    flott_schema::nearest::nearest(&table.name, registered.keys().map(String::as_str));
                let hint = known.map_or(String::new(), |name| format!(" (it has a '{name}')"));
                return Err(Error::configuration(format!(
                    "{} has a table '{}' of this operator, which does not register one of that name{hint}",
                    restored.from, table.name
                ))
                .with_remedy("register it, or allow its rows to be dropped (--allow-non-restored-state)")
                .at(self.place()));
            }
            if let Some(keyed) = self.keyed.get() {
                keyed.drop_table(table.number)?;
            }
        }
        Ok(())
    }

    /// Called when the task ends.
    pub(crate) fn close(&self) {
        if let Some(keyed) = self.keyed.get() {
            keyed.close();
        }
    }

    /// Plans the migration of a table's stored values, if needed. Keys cannot change, since they determine
    /// where a row belongs.
    fn evolution(&self, spec: &TableSpec, stored: &TableSnapshot) -> Result<Option<Plan>> {
        let plan = |of: &str, stored: &str, now: &str| {
            if stored.is_empty() || now.is_empty() {
                return Ok(None);
            }
            evolution::plan(stored, now).map_err(|error| {
                let restored = self.shared.restored.as_ref();
                let from = restored.map_or(String::new(), |restored| restored.from.to_string());
                Error::configuration(format!(
                    "table '{}' has {of} of type {stored} in {from}, and is registered with {now}: {error}",
                    spec.name
                ))
                .with_remedy("keep the type, or give the table another name")
                .at(self.place())
            })
        };
        if plan("keys", &stored.key_type, &spec.key_type)?.is_some() {
            return Err(Error::configuration(format!(
                "table '{}' has keys of type {}, and is registered with {}; the type of keys cannot change: \
                 give the table another name",
                spec.name, stored.key_type, spec.key_type
            ))
            .at(self.place()));
        }
        plan("values", &stored.value_type, &spec.value_type)
    }

    #[cfg(test)]
    pub(crate) fn database(&self) -> Option<&crate::rocks::RocksStore> {
        self.keyed.get()?.database()
    }

    #[cfg(test)]
    pub(crate) fn wait_checked(&self) -> Result<()> {
        self.keyed.get().map_or(Ok(()), Keyed::wait_checked)
    }

    #[cfg(test)]
    pub(crate) fn drain(&self) {
        if let Some(keyed) = self.keyed.get() {
            keyed.pipeline.drain();
        }
    }

    /// The number of layers left after flushing all that can be flushed.
    #[cfg(test)]
    pub(crate) fn layers_left(&self) -> usize {
        self.drain();
        self.keyed.get().map_or(0, |keyed| keyed.pipeline.layers())
    }
}

impl StateBackend for OperatorState {
    fn table(&self, spec: TableSpec) -> Result<TableId> {
        let keyed = self.keyed_for(spec.holds)?;
        let mut tables = self.tables.borrow_mut();
        if tables.contains_key(&spec.name) {
            return Err(Error::user(format!("table '{}' is registered twice", spec.name)).at(self.place()));
        }
        let number = match self.restored.tables.get(&spec.name) {
            Some(stored) => {
                if let Some(plan) = self.evolution(&spec, stored)? {
                    keyed.evolve(stored.number, plan).at(|| self.place())?;
                }
                stored.number
            }
            None => {
                // Use a number above all earlier ones, so that the new table does not inherit a dropped
                // table's rows.
                let stored = self.restored.tables.values().map(|table| table.number);
                let last = stored.chain(tables.values().map(|table| table.number)).max();
                last.map_or(Some(0), |last| last.checked_add(1))
                    .ok_or_else(|| Error::user("an operator has run out of table numbers").at(self.place()))?
            }
        };
        let TableSpec { name, holds, key_type, value_type } = spec;
        let table = TableSnapshot { name: name.clone(), number, holds: holds.into(), key_type, value_type };
        tables.insert(name, table);
        Ok(TableId(number))
    }

    fn rows_expire(&self, table: TableId, life_ms: i64) {
        if let Some(keyed) = self.keyed.get() {
            keyed.rows_expire(table.0, life_ms);
        }
    }

    fn set_time(&self, now_ms: i64) {
        if let Some(keyed) = self.keyed.get() {
            keyed.set_time(now_ms);
        }
    }

    fn load(&self, table: TableId, row: &mut dyn FnMut(&[u8], &[u8]) -> Result<()>) -> Result<()> {
        self.keyed()?.load(table.0, row).at(|| self.place())
    }

    fn wants_changes(&self) -> bool {
        self.shared.service.options.backend == Backend::RocksDb
    }

    fn freeze(&self, table: TableId) -> Box<dyn FrozenSink> {
        let mut current = self.shared.current.borrow_mut();
        let is_abandoned = current.as_ref().is_some_and(|current| current.is_abandoned);
        let layer = current.as_mut().and_then(|current| current.layers.get_mut(&self.operator));
        match (layer, self.keyed.get()) {
            (_, Some(keyed)) if is_abandoned => keyed.pipeline.late_sink(table.0),
            (Some((layer, open)), Some(keyed)) => {
                open.remove(&table.0);
                keyed.pipeline.sink(layer.clone(), table.0)
            }
            (_, keyed) => {
                Box::new(Nowhere { place: self.place(), pipeline: keyed.map(|keyed| keyed.pipeline.clone()) })
            }
        }
    }

    fn can_fetch(&self) -> bool {
        self.wants_changes()
    }

    fn budget_bytes(&self) -> usize {
        self.keyed.get().filter(|_| self.can_fetch()).map_or(usize::MAX, |keyed| keyed.memory.share())
    }

    fn hold_bytes(&self, bytes: usize) -> usize {
        self.keyed.get().filter(|_| self.can_fetch()).map_or(usize::MAX, |keyed| keyed.memory.hold(bytes))
    }

    fn memory_pool(&self) -> Option<Arc<MemoryPool>> {
        Some(self.shared.memory.pool.clone())
    }

    fn working_directory(&self) -> Option<PathBuf> {
        Some(self.shared.service.options.directory.clone())
    }

    fn fetch(
        &self,
        table: TableId,
        keys: &[WantedKey<'_>],
        found: &mut dyn FnMut(usize, &[u8]) -> Result<()>,
    ) -> Result<()> {
        self.keyed()?.fetch(table.0, keys, found).at(|| self.place())
    }

    fn scan(
        &self,
        table: TableId,
        range: &ScanRange,
        after: Option<&ScanPlace>,
        row: ScannedRow<'_>,
    ) -> Result<Option<ScanPlace>> {
        self.keyed()?.scan(table.0, range, after, row).at(|| self.place())
    }

    fn fetch_parts(
        &self,
        table: TableId,
        keys: &[WantedKey<'_>],
        found: &mut dyn FnMut(usize, &[u8]) -> Result<()>,
    ) -> Result<()> {
        self.keyed()?.fetch_parts(table.0, keys, found).at(|| self.place())
    }

    fn write(&self, table: TableId, rows: Box<dyn FrozenRows>) -> Result<()> {
        let (keyed, current) = (self.keyed()?, self.shared.current.borrow());
        let layer = current.as_ref().filter(|current| !current.is_abandoned && self.can_fetch());
        match layer.and_then(|current| current.layers.get(&self.operator)) {
            // The operator is still at work on what precedes the barrier, and its table will no longer have these rows.
            Some((layer, unfrozen)) if unfrozen.contains(&table.0) => {
                let mut sink = keyed.pipeline.sink(layer.clone(), table.0);
                sink.rows(rows);
                sink.done();
                keyed.pipeline.check_usable()
            }
            _ => keyed.write(table.0, rows),
        }
        .at(|| self.place())
    }

    fn set_list(&self, name: &str, mode: ListMode, item_type: &str, items: Vec<Vec<u8>>) -> Result<()> {
        let mut current = self.shared.current.borrow_mut();
        let Some(current) = &mut *current else {
            return Err(Error::internal(format!("list state '{name}' was set outside of a snapshot"))
                .at(self.place()));
        };
        let lists = current.lists.entry(self.operator).or_default();
        if lists.iter().any(|list| list.name == name) || self.tables.borrow().contains_key(name) {
            return Err(Error::user(format!("there is more than one state named '{name}'")).at(self.place()));
        }
        let (name, item_type) = (name.into(), item_type.into());
        lists.push(ListSnapshot { name, mode, item_type, items, file: None });
        Ok(())
    }

    fn complete_later(&self, work: Background) -> Result<()> {
        let pending = self.shared.current.borrow().as_ref().map(|current| current.pending.clone());
        let Some(pending) = pending else { return work() };
        pending.add_part();
        let part_of = pending.clone();
        let submitted = self.shared.service.transfer.submit(move || {
            part_of.part_done(guarded(work).map(|()| (Part::None, 0)));
        });
        if let Err(error) = submitted {
            pending.part_done(Err(error));
        }
        Ok(())
    }

    fn list(&self, name: &str) -> Result<Vec<Vec<u8>>> {
        self.check()?;
        Ok(self.restored.lists.get(name).cloned().unwrap_or_default())
    }

    fn list_as(&self, name: &str, item_type: &str) -> Result<Vec<Vec<u8>>> {
        let items = self.list(name)?;
        let Some(restored) = self.shared.restored.as_ref().filter(|_| !items.is_empty()) else {
            return Ok(items);
        };
        let stored = restored.item_type(self.operator, name);
        if stored.is_empty() || item_type.is_empty() {
            return Ok(items);
        }
        let plan = evolution::plan(stored, item_type).map_err(|error| {
            let from = &restored.from;
            Error::configuration(format!(
                "list state '{name}' has items of type {stored} in {from}, and is registered with {item_type}: {error}"
            ))
            .with_remedy("keep the type, or give the state another name")
            .at(self.place())
        })?;
        let Some(plan) = plan else { return Ok(items) };
        let rewrite = |item: &Vec<u8>| {
            let mut bytes = Vec::new();
            plan.rewrite(item, &mut bytes)
                .map(|()| bytes)
                .at(|| format!("{}, list state '{name}'", self.place()))
        };
        items.iter().map(rewrite).collect()
    }

    fn is_restored(&self) -> bool {
        self.shared.restored.is_some()
    }
}

impl Drop for OperatorState {
    fn drop(&mut self) {
        self.close();
        // Closing a database and deleting files is too slow for a thread shared with other tasks. If the
        // queue is full, it happens here anyway.
        if let Some(keyed) = self.keyed.take() {
            drop(self.shared.service.transfer.submit(move || drop(keyed)));
        }
    }
}

/// A sink for a table that did not exist when the snapshot began. Its rows are lost.
struct Nowhere {
    place: String,
    pipeline: Option<Arc<Pipeline>>,
}

impl FrozenSink for Nowhere {
    fn rows(&mut self, _: Box<dyn FrozenRows>) {
        let error =
            Error::internal("rows of a table were submitted outside of a snapshot").at(self.place.clone());
        tracing::error!("{error}");
        if let Some(pipeline) = &self.pipeline {
            pipeline.refuse(&error);
        }
    }

    fn done(self: Box<Self>) {}
}
