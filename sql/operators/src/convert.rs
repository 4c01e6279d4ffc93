//! Converts between kinds of changelog, by keeping the live rows of each key.

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::element::MAX_WATERMARK;
use flott_schema::Result;
use flott_types::Type;
use serde::{Deserialize, Serialize};

use crate::lists::{Identity, Lists, Pages, is_plain};
use crate::repair::apply_by_key;
use crate::row::token::put_bytes;
use crate::row::{BATCH_ROWS, Encoder, Output, is_added};
use crate::state::{Budget, Deadlines, Keys, RecordTable, RowsByKey, Ttl};
use crate::stateful::{Repeating, Spec, Stateful};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Conversion {
    UpsertToRetract,
    /// The newest live row of a key wins, in whatever order an update's two halves arrive.
    RetractToUpsert,
    /// The same, with retractions: a key never has two live rows.
    RetractByKey,
    /// Emits the live rows at the end of the input.
    RetractToAppend,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Convert {
    pub keys: usize,
    pub conversion: Conversion,
    /// Whether the input has at most one live row per key, so that a retraction needs only the key.
    pub is_by_key: bool,
    /// The columns in which a retraction may differ from its row.
    pub varying: Vec<usize>,
    pub output: Vec<Type>,
}

struct Converting {
    ctx: OperatorContext,
    spec: Convert,
    repeats: bool,
    expires: bool,
    live: Lists,
    deadlines: Deadlines,
    output: Output,
}

impl Spec for Convert {
    fn open(&self, ctx: &OperatorContext, ttl: Ttl) -> Result<Box<dyn Stateful>> {
        self.start(ctx, ttl, false)
    }
}

impl Spec for Repeating<Convert> {
    fn open(&self, ctx: &OperatorContext, ttl: Ttl) -> Result<Box<dyn Stateful>> {
        self.0.start(ctx, ttl, true)
    }
}

impl Convert {
    /// Whether a key has one live row at most. Its time to live is then that of the key.
    fn is_single(&self) -> bool {
        self.is_by_key || self.conversion == Conversion::UpsertToRetract
    }

    fn start(&self, ctx: &OperatorContext, ttl: Ttl, repeats: bool) -> Result<Box<dyn Stateful>> {
        let ttl_ms = ttl.of(0).filter(|_| self.conversion != Conversion::RetractToAppend);
        let varying: Vec<usize> = self.varying.iter().filter_map(|at| at.checked_sub(self.keys)).collect();
        let (identity, budget) =
            (Identity::outside(0, &self.output[self.keys..], &varying), Budget::default());
        Ok(Box::new(Converting {
            ctx: ctx.clone(),
            spec: self.clone(),
            // A repeated row must renew its copies in later operators.
            repeats: repeats || ttl_ms.is_some() && self.conversion == Conversion::UpsertToRetract,
            expires: ttl_ms.is_some(),
            live: Lists {
                keys: RecordTable::open(ctx, "rows", &budget.expiring(ttl_ms))?,
                pages: Pages::open(
                    ctx,
                    "rows",
                    &budget,
                    ttl_ms.filter(|_| !self.is_single()),
                    Some(identity),
                )?,
            },
            deadlines: Deadlines::open(ctx, "rows")?,
            output: Output::new(&self.output),
        }))
    }
}

impl Converting {
    fn apply_single(&mut self, slot: u32, kind: RowKind, row: &[u8]) -> Result<()> {
        // The query was edited, and its input had no such key before.
        if !is_plain(self.live.keys.get(slot).2) {
            let mut last = Vec::new();
            while self.live.list(slot).drain_page(|row| row.clone_into(&mut last))? {}
            put_bytes(&last, self.live.keys.value_mut(slot));
        }
        let live = self.live.keys.value_mut(slot);
        // Older snapshots of varying rows hold some that were retracted, which this drops.
        if self.spec.conversion == Conversion::UpsertToRetract || !self.spec.varying.is_empty() {
            live.clear();
        }
        apply_by_key(live, kind, row);
        Ok(())
    }
}

impl Stateful for Converting {
    fn process(&mut self, _input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let Convert { keys, conversion, is_by_key, .. } = self.spec;
        let slots = self.live.load(&Keys::of(&batch, keys, &self.ctx)?)?;
        let (waits, with_before) =
            (conversion == Conversion::RetractToAppend, conversion != Conversion::RetractToUpsert);
        let normalizes = conversion == Conversion::UpsertToRetract;
        self.deadlines.set_for_new(
            &self.live.keys,
            &slots,
            waits.then(|| vec![MAX_WATERMARK; slots.len()]).as_deref(),
        )?;
        let (rows, encoder) = (
            RowsByKey::new(&slots, self.live.keys.slots().len()),
            Encoder::of_values(&batch.columns()[keys..]),
        );
        let (mut old, mut buffer) = (Vec::new(), Vec::new());
        for slot in self.live.keys.slots() {
            let mut existed = !waits && self.live.last(slot)?.map(|row| row.clone_into(&mut old)).is_some();
            let of_key = rows.of(slot).iter().map(|row| *row as usize);
            let first = of_key.clone().next().filter(|row| !is_added(batch.kinds().get(*row)));
            // The sink still has a row that has expired here.
            if let Some(row) = first.filter(|_| self.expires && !existed && !normalizes) {
                encoder.row(row, &mut old);
                existed = true;
            }
            for row in of_key.clone() {
                match (batch.kinds().get(row), encoder.row(row, &mut buffer)) {
                    (kind, row) if self.spec.is_single() => self.apply_single(slot, kind, row)?,
                    (kind, row) if is_added(kind) => self.live.list(slot).push(row)?,
                    (_, row) => _ = self.live.list(slot).take(row)?,
                }
            }
            if waits {
                continue;
            }
            let (_, key, live) = self.live.keys.get(slot);
            let (old, new) = (existed.then_some(&old[..]), self.live.pages.last(live)?);
            if self.repeats && old == new {
                // A row that came and went, or else a retraction.
                let added = of_key.clone().rfind(|row| is_added(batch.kinds().get(*row)));
                let (kinds, row) = match (old, added.or(of_key.clone().next_back().filter(|_| !with_before)))
                {
                    (Some(old), _) => ([RowKind::UpdateBefore, RowKind::UpdateAfter], old),
                    (_, Some(row)) => ([RowKind::Insert, RowKind::Delete], encoder.row(row, &mut buffer)),
                    (None, None) => continue,
                };
                if with_before {
                    self.output.push(kinds[0], &[key, row]);
                }
                self.output.emit(kinds[1], &[key, row], out)?;
            } else if let Some(first) = first
                && is_by_key
                && !normalizes
                && old.or(new).is_none()
            {
                // The sink may hold the row from before this job, or before its query got a filter.
                self.output.emit(RowKind::Delete, &[key, encoder.row(first, &mut buffer)], out)?;
            } else {
                self.output.change([key, &[]], old, new, with_before, out)?;
            }
        }
        self.output.flush(out)
    }

    fn fire(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if !self.deadlines.load_due(&mut self.live.keys, watermark)? {
            return self.output.flush(out).map(|()| false);
        }
        self.live.fetch()?;
        let mut key = Vec::new();
        for slot in self.live.keys.slots() {
            self.live.keys.get(slot).1.clone_into(&mut key);
            let (mut emitted, mut rows, mut has_more) = (Ok(()), 0, true);
            while has_more && rows < BATCH_ROWS {
                has_more = self.live.list(slot).drain_page(|row| {
                    rows += 1;
                    if emitted.is_ok() {
                        emitted = self.output.emit(RowKind::Insert, &[&key, row], out);
                    }
                })?;
            }
            emitted?;
            if has_more {
                self.deadlines.set(&self.live.keys, slot, watermark)?;
            }
        }
        Ok(true)
    }

    fn freeze(&mut self) -> Result<()> {
        self.live.freeze()?;
        self.deadlines.freeze()
    }
}
