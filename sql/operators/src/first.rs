//! The first row of each key by event time, emitted once the watermark has reached it.
//!
//! A key's value is the time and the row that wait, and later only a mark. With a time to live the marks expire. Rows
//! must not, so they wait in a table of their own.

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_schema::Result;
use flott_types::Type;
use serde::{Deserialize, Serialize};

use crate::row::token::{NULL, put_int, take_int};
use crate::row::{Encoder, Output, times};
use crate::state::{Budget, Deadlines, KeyList, Keys, Maxima, RecordTable, Ttl};
use crate::stateful::{Spec, Stateful};

const EMITTED: [u8; 1] = [NULL];

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FirstRow {
    pub keys: usize,
    pub time: usize,
    pub output: Vec<Type>,
}

struct Waiting {
    ctx: OperatorContext,
    spec: FirstRow,
    firsts: RecordTable,
    /// Empty unless `firsts` expires.
    lasting: RecordTable,
    expires: bool,
    saved: Maxima,
    deadlines: Deadlines,
    output: Output,
}

impl Spec for FirstRow {
    fn open(&self, ctx: &OperatorContext, ttl: Ttl) -> Result<Box<dyn Stateful>> {
        let (budget, mut expired) = (Budget::default(), [0]);
        let mut operator = Waiting {
            ctx: ctx.clone(),
            spec: self.clone(),
            firsts: RecordTable::open(ctx, "firsts", &budget.expiring(ttl.of(0)))?,
            lasting: RecordTable::open(ctx, "waiting", &budget)?,
            expires: ttl.of(0).is_some(),
            saved: Maxima::open(ctx, "waiting.used".into(), &mut expired)?,
            deadlines: Deadlines::bundling(ctx, "firsts")?,
            output: Output::new(&self.output),
        };
        if operator.expires != (expired != [0]) {
            operator.move_rows()?;
        }
        Ok(Box::new(operator))
    }
}

/// Makes these keys the batch of a table. Tables with equal batches have equal slots.
fn load(table: &mut RecordTable, keys: &KeyList) -> Result<Vec<u32>> {
    table.begin()?;
    let slots = table.touch_all(keys);
    table.fetch().map(|()| slots)
}

impl Waiting {
    /// Moves the waiting rows to the other table, because a time to live was added or removed.
    fn move_rows(&mut self) -> Result<()> {
        let (firsts, lasting, groups) = (&mut self.firsts, &mut self.lasting, self.ctx.task.key_groups());
        let (from, to) = if self.expires { (firsts, lasting) } else { (lasting, firsts) };
        (groups.start..groups.end).try_for_each(|group| {
            self.deadlines.visit(group as u16, |keys| {
                load(to, keys)?;
                for slot in load(from, keys)? {
                    if waiting(from.get(slot).2).is_some() {
                        *to.value_mut(slot) = std::mem::take(from.value_mut(slot));
                    }
                }
                Ok(())
            })
        })
    }

    fn load(&mut self, keys: &KeyList) -> Result<Vec<u32>> {
        if self.expires {
            load(&mut self.lasting, keys)?;
        }
        load(&mut self.firsts, keys)
    }
}

/// The time and the row of a value that waits.
fn waiting(mut value: &[u8]) -> Option<(i64, &[u8])> {
    (!value.is_empty() && value != EMITTED).then(|| (take_int(&mut value), value))
}

impl Stateful for Waiting {
    fn process(&mut self, _input: usize, batch: ChangeBatch, _out: &mut ColumnarOutput<'_>) -> Result<()> {
        let times = times(&batch.columns()[self.spec.time])?;
        let keys = Keys::of(&batch, self.spec.keys, &self.ctx)?;
        let slots = keys.for_rows(&self.load(&keys.list())?);
        let encoder = Encoder::of_values(&batch.columns()[self.spec.keys..]);
        for (row, slot) in slots.into_iter().enumerate() {
            if self.firsts.get(slot).2 == EMITTED {
                continue;
            }
            let table = if self.expires { &mut self.lasting } else { &mut self.firsts };
            if waiting(table.get(slot).2).is_none_or(|(time, _)| times[row] < time) {
                let value = table.value_mut(slot);
                value.clear();
                put_int(times[row], value);
                encoder.put(row, value);
                self.deadlines.set(table, slot, times[row])?;
            }
        }
        Ok(())
    }

    fn fire(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let Some(keys) = self.deadlines.take_due(watermark)? else {
            return self.output.flush(out).map(|()| false);
        };
        self.load(&keys)?;
        for slot in self.firsts.slots() {
            let table = if self.expires { &mut self.lasting } else { &mut self.firsts };
            let (_, key, value) = table.get(slot);
            // The timer of a replaced row may find a row that has come after the mark expired.
            if let Some((_, row)) = waiting(value).filter(|(time, _)| *time <= watermark) {
                self.output.emit(RowKind::Insert, &[key, row], out)?;
                table.set(slot, &[]);
                self.firsts.set(slot, &EMITTED);
            }
        }
        Ok(true)
    }

    fn freeze(&mut self) -> Result<()> {
        self.saved.save(&[self.expires.into()])?;
        self.firsts.freeze()?;
        self.lasting.freeze()?;
        self.deadlines.freeze()
    }
}
