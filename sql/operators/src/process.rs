//! Runs a stage of a stream job in Python, and keeps its state and timers.
//!
//! The stage caches decoded state. It fetches what a batch lacks, and hands back what has changed before a snapshot.

use std::sync::Arc;

use arrow_array::BinaryViewArray;
use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::element::MAX_WATERMARK;
use flott_dataflow::snapshot::ListMode;
use flott_schema::{Error, Result};
use flott_udf::Function;
use flott_udf::processor::{Entry, EntryKind, Processor, Request};
use serde::{Deserialize, Serialize};

use crate::row::token::{put_bytes, put_int, take_bytes, take_int};
use crate::state::{Budget, Clock, KeyList, Keys, RecordTable, TimeLog, Ttl};
use crate::stateful::{Spec, Stateful};

const UNKEYED: &str = "unkeyed";
/// Timers of one request, beyond which no further key group adds its page.
const TIMERS_MAX: usize = 8192;

/// How rows reach the tasks of a stage. Stored plans hold these names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Route {
    /// Each task sends to one task, so rows keep their order.
    Forward,
    Rebalance,
    Broadcast,
    /// By the first column, which has bytes.
    Key,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Process {
    /// Its name also names its state.
    pub function: Function,
    /// Of the first input. A second one has the same columns, and is broadcast.
    pub route: Route,
    pub tasks: Option<u32>,
}

/// What only a stage with keys has.
struct Keyed {
    values: RecordTable,
    /// By event time, and by processing time. They cannot be deleted, so the stage checks each.
    timers: [TimeLog; 2],
    clock: Clock,
}

struct Processing {
    ctx: OperatorContext,
    stage: Box<dyn Processor>,
    keyed: Option<Keyed>,
    /// Set while a request is not done: the values that it has fetched.
    answers: Option<Vec<Entry>>,
    watermark: i64,
    has_ended: bool,
}

impl Spec for Process {
    fn open(&self, ctx: &OperatorContext, _ttl: Ttl) -> Result<Box<dyn Stateful>> {
        let keyed = (self.route == Route::Key).then(|| Keyed::open(ctx)).transpose()?;
        let times = keyed.iter().flat_map(|keyed| keyed.clock.groups().map(|group| keyed.clock.of(group)));
        let watermark = times.min().unwrap_or(i64::MIN);
        let restored = ctx.state.as_ref().map_or(Ok(Vec::new()), |state| state.list(UNKEYED))?;
        let restored = Vec::from_iter(restored.into_iter().map(Entry::unkeyed));
        let mut stage = self.function.processor()?;
        stage.call(Request::Start([ctx.task.subtask, ctx.task.parallelism, ctx.task.attempt], &restored))?;
        Ok(Box::new(Processing {
            ctx: ctx.clone(),
            stage,
            keyed,
            answers: None,
            watermark,
            has_ended: false,
        }))
    }
}

impl Keyed {
    fn open(ctx: &OperatorContext) -> Result<Self> {
        let mut timers =
            [TimeLog::bundling(ctx, "event.timers")?, TimeLog::bundling(ctx, "processing.timers")?];
        timers.iter_mut().for_each(|log| log.page_bytes = 32 << 10);
        let values = RecordTable::open(ctx, "values", &Budget::default())?;
        Ok(Keyed { values, timers, clock: Clock::open(ctx)? })
    }

    /// Applies entries in their order, and returns the values that they fetch.
    fn apply(&mut self, entries: Vec<Entry>, ctx: &OperatorContext) -> Result<Vec<Entry>> {
        let column = Arc::new(BinaryViewArray::from_iter_values(entries.iter().map(|entry| &entry.key)));
        let keys = Keys::of(&ChangeBatch::new(entries.len(), vec![column])?, 1, ctx)?;
        let (mut names, mut stored) = (KeyList::default(), Vec::new());
        for (at, entry) in entries.into_iter().enumerate() {
            let put_name =
                |to: &mut Vec<u8>| [&entry.key, &entry.name].iter().for_each(|part| put_bytes(part, to));
            if matches!(entry.kind, EntryKind::Fetch | EntryKind::Value) {
                names.push(keys.group(at), put_name);
                stored.push(entry);
                continue;
            }
            self.timers[usize::from(entry.kind == EntryKind::ProcessingTimer)].push(
                keys.group(at),
                entry.time,
                |to| {
                    put_int(entry.time, to);
                    put_name(to);
                },
            )?;
        }
        self.values.begin()?;
        let slots = self.values.touch_all(&names);
        self.values.fetch()?;
        let mut answers = Vec::new();
        for (entry, slot) in stored.into_iter().zip(slots) {
            if entry.kind == EntryKind::Fetch {
                answers.push(Entry {
                    kind: EntryKind::Value,
                    value: self.values.get(slot).2.to_vec(),
                    ..entry
                });
            } else if self.values.get(slot).2 != entry.value {
                *self.values.value_mut(slot) = entry.value;
            }
        }
        Ok(answers)
    }

    fn first(&self, kind: EntryKind) -> Option<i64> {
        let log = &self.timers[usize::from(kind == EntryKind::ProcessingTimer)];
        self.clock.groups().filter_map(|group| log.first(group)).min()
    }

    /// Removes the earliest due timers of some key groups.
    fn take_due(&mut self, kind: EntryKind, until: i64) -> Result<Vec<Entry>> {
        let (log, mut due) = (&mut self.timers[usize::from(kind == EntryKind::ProcessingTimer)], Vec::new());
        let first = |group| Some((log.first(group).filter(|first| *first <= until)?, group));
        let mut groups = Vec::from_iter(self.clock.groups().filter_map(first));
        groups.sort_unstable();
        for (_, group) in groups {
            let page = log.take(group, until)?;
            let mut rest = &page[..];
            while !rest.is_empty() {
                let (time, key, name) =
                    (take_int(&mut rest), take_bytes(&mut rest).into(), take_bytes(&mut rest).into());
                due.push(Entry { kind, time, key, name, value: Vec::new() });
            }
            if due.len() >= TIMERS_MAX {
                break;
            }
        }
        due.sort_by_key(|timer| timer.time);
        Ok(due)
    }
}

impl Processing {
    /// Makes one call. Without an output, the stage must emit nothing.
    fn step(&mut self, request: Request<'_>, out: Option<&mut ColumnarOutput<'_>>) -> Result<()> {
        let reply = self.stage.call(request)?;
        let (unkeyed, entries): (Vec<_>, Vec<_>) =
            reply.entries.into_iter().partition(|entry| entry.kind == EntryKind::Unkeyed);
        if let Some(state) = self.ctx.state.as_ref().filter(|_| !unkeyed.is_empty()) {
            state.set_list(
                UNKEYED,
                ListMode::Broadcast,
                "",
                unkeyed.into_iter().map(|entry| entry.value).collect(),
            )?;
        }
        let answers = match &mut self.keyed {
            _ if entries.is_empty() => Vec::new(),
            Some(keyed) => keyed.apply(entries, &self.ctx)?,
            None => return Err(Error::user("a stage without keys has asked for keyed state")),
        };
        self.answers = (!reply.is_done).then_some(answers);
        match out {
            _ if reply.rows == 0 => Ok(()),
            Some(out) => out.push(ChangeBatch::new(reply.rows, reply.columns)?),
            None => Err(Error::user("a stage has emitted rows during a snapshot")),
        }
    }

    /// Returns whether a request was waiting.
    fn go_on(&mut self, out: Option<&mut ColumnarOutput<'_>>) -> Result<bool> {
        let Some(answers) = self.answers.take() else { return Ok(false) };
        self.step(Request::Resume(&answers), out).map(|()| true)
    }

    /// Returns whether a timer was due.
    fn fire_due(&mut self, kind: EntryKind, until: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let Some(keyed) = &mut self.keyed else { return Ok(false) };
        let due = keyed.take_due(kind, until)?;
        if due.is_empty() {
            return Ok(false);
        }
        let until = keyed.first(kind).map_or(until, |first| until.min(first.saturating_sub(1)));
        self.step(Request::Fire(&due, self.watermark, until), Some(out)).map(|()| true)
    }
}

impl Stateful for Processing {
    fn process(&mut self, _input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        self.step(Request::Rows(batch.columns(), batch.len(), self.watermark), Some(out))
    }

    fn resume(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let now_ms = self.ctx.task.now_ms();
        Ok(self.go_on(Some(&mut *out))?
            || !self.has_ended && self.fire_due(EntryKind::ProcessingTimer, now_ms, out)?)
    }

    fn next_deadline_ms(&self) -> i64 {
        match (&self.answers, &self.keyed) {
            (Some(_), _) => i64::MIN,
            (None, Some(keyed)) if !self.has_ended => {
                keyed.first(EntryKind::ProcessingTimer).unwrap_or(i64::MAX)
            }
            _ => i64::MAX,
        }
    }

    fn fire(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if self.go_on(Some(&mut *out))? {
            return Ok(true);
        }
        self.watermark = self.watermark.max(watermark);
        if self.fire_due(EntryKind::EventTimer, self.watermark, out)? {
            return Ok(true);
        }
        if watermark == MAX_WATERMARK && !std::mem::replace(&mut self.has_ended, true) {
            return self.step(Request::End, Some(out)).map(|()| true);
        }
        Ok(false)
    }

    fn freeze(&mut self) -> Result<()> {
        if self.answers.is_some() {
            return Err(Error::internal("a stage is in the middle of a batch at a snapshot"));
        }
        self.step(Request::Snapshot, None)?;
        while self.go_on(None)? {}
        let Some(Keyed { values, timers, clock }) = &mut self.keyed else { return Ok(()) };
        clock.advance(self.watermark);
        timers.iter_mut().try_for_each(TimeLog::freeze)?;
        values.freeze().and_then(|()| clock.freeze())
    }
}
