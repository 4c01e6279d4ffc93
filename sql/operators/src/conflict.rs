//! `ON CONFLICT DO NOTHING` and `DO ERROR`: of the live rows with one key, the first is written.

use std::sync::Arc;

use arrow_array::cast::AsArray;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::element::MAX_WATERMARK;
use flott_schema::{Error, Result};
use flott_types::Type;
use serde::{Deserialize, Serialize};

use crate::lists::{Identity, Pages, entries};
use crate::recall::Evaluate;
use crate::row::token::{NULL, put_bytes, put_int, take_bytes, take_int, take_null};
use crate::row::{Encoder, Output, is_added};
use crate::state::{Budget, Deadlines, Keys, RecordTable, RowsByKey, Ttl};
use crate::stateful::{Spec, Stateful};

/// How often lasting conflicts are looked for.
const CHECK_MS: i64 = 200;

/// Makes a conflict an error.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Refusal {
    pub table: String,
    /// Gives a key as one string. A stored plan holds it as an expression.
    #[serde(skip)]
    pub show_key: Option<Arc<dyn Evaluate>>,
    /// The halves of an update may arrive in either order, so among updates only a conflict that lasts is one.
    pub timeout_ms: i64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FirstWins {
    pub keys: usize,
    pub retracts: bool,
    pub with_before: bool,
    /// A unique key of the input, by which an updated row keeps its place.
    pub identity: Option<Vec<usize>>,
    pub refusal: Option<Refusal>,
    pub output: Vec<Type>,
}

/// The state of a key.
#[derive(Default)]
struct Candidates {
    /// Since when different rows are live, if that is refused.
    since_ms: Option<i64>,
    /// The identity of the first row, if the last change retracted it.
    vacated: Option<Vec<u8>>,
    /// The first row, unless its place is vacated. It lives as long as the key, so that time gives no candidate its place.
    first: Option<Vec<u8>>,
    /// The list of the others.
    rest: Vec<u8>,
}

impl Candidates {
    fn read(mut value: &[u8]) -> Self {
        if value.is_empty() {
            return Candidates::default();
        }
        let since_ms = (!take_null(&mut value)).then(|| take_int(&mut value));
        let vacated = (!take_null(&mut value)).then(|| take_bytes(&mut value).to_vec());
        let first = vacated.is_none().then(|| entries(value).next()).flatten();
        let rest = value[first.as_ref().map_or(0, |first| first.place.end)..].to_vec();
        Candidates { since_ms, vacated, first: first.map(|first| first.item.to_vec()), rest }
    }

    /// Removes the candidates that have expired.
    fn refresh(&mut self, pages: &mut Pages, group: u16) -> Result<bool> {
        Ok(pages.refresh(group, &self.rest)?.map(|rest| self.rest = rest).is_some())
    }

    fn write(&self, value: &mut Vec<u8>) {
        value.clear();
        if self.first.is_none() && self.rest.is_empty() {
            return;
        }
        match self.since_ms {
            Some(since_ms) => put_int(since_ms, value),
            None => value.push(NULL),
        }
        match &self.vacated {
            Some(identity) => put_bytes(identity, value),
            None => value.push(NULL),
        }
        self.first.iter().for_each(|row| put_bytes(row, value));
        value.extend_from_slice(&self.rest);
    }

    fn winner<'a>(&'a self, pages: &'a mut Pages) -> Result<Option<&'a [u8]>> {
        self.first.as_ref().map_or_else(|| pages.first(&self.rest), |row| Ok(Some(row)))
    }

    /// Gives an empty first place to the next row.
    fn promote(&mut self, pages: &mut Pages) -> Result<()> {
        pages.take_first(&mut self.rest, |entry| {
            self.first.is_none() && self.first.replace(entry.item.to_vec()).is_none()
        })
    }

    fn agree(&self, pages: &mut Pages) -> Result<bool> {
        let winner = self.winner(pages)?.map(<[u8]>::to_vec);
        winner.map_or(Ok(true), |winner| pages.has_only(&self.rest, &winner))
    }

    /// `identity` is `None` if the change cannot be told to be half of an update.
    fn change(
        &mut self,
        pages: &mut Pages,
        group: u16,
        row: &[u8],
        is_added: bool,
        identity: Option<&[u8]>,
    ) -> Result<()> {
        if self.vacated.take().is_some_and(|vacated| !is_added || Some(&vacated[..]) != identity) {
            self.promote(pages)?;
        }
        match &self.first {
            None if is_added => self.first = Some(row.to_vec()),
            Some(_) if is_added => pages.push(&mut self.rest, group, row)?,
            Some(first) if first == row => {
                (self.first, self.vacated) = (None, identity.map(<[u8]>::to_vec));
                if self.vacated.is_none() {
                    self.promote(pages)?;
                }
            }
            _ => _ = pages.take(&mut self.rest, row)?,
        }
        Ok(())
    }
}

struct Choosing {
    ctx: OperatorContext,
    spec: FirstWins,
    candidates: RecordTable,
    pages: Pages,
    expires: bool,
    /// At the start of each conflict.
    starts: Deadlines,
    check_ms: i64,
    output: Output,
}

impl Spec for FirstWins {
    fn open(&self, ctx: &OperatorContext, ttl: Ttl) -> Result<Box<dyn Stateful>> {
        let (opened_ms, budget) = (ctx.task.now_ms(), Budget::default());
        // A restored conflict gets its whole time again.
        let first_check_ms = |refusal: &Refusal| opened_ms.saturating_add(refusal.timeout_ms);
        Ok(Box::new(Choosing {
            ctx: ctx.clone(),
            spec: self.clone(),
            candidates: RecordTable::open(ctx, "rows", &budget.expiring(ttl.of(0)))?,
            pages: Pages::open(ctx, "rows", &budget, ttl.of(0), Some(Identity::whole(0)))?,
            expires: ttl.of(0).is_some(),
            starts: Deadlines::open(ctx, "rows")?,
            check_ms: self.refusal.as_ref().filter(|_| self.retracts).map_or(i64::MAX, first_check_ms),
            output: Output::new(&self.output),
        }))
    }
}

impl Choosing {
    fn refuse(&self, slot: u32) -> Result<()> {
        let Some(Refusal { table, show_key, .. }) = &self.spec.refusal else { return Ok(()) };
        let mut key = Output::new(&self.spec.output[..self.spec.keys]);
        key.push(RowKind::Insert, &[self.candidates.get(slot).1]);
        let show_key =
            show_key.as_ref().ok_or_else(|| Error::internal("a conflict has no way to show its key"))?;
        let shown = show_key.run(&ChangeBatch::new(1, key.finish()?)?, 0)?;
        Err(Error::bad_input(format!(
            "different rows have the primary key {:.200} of table '{table}', which ON CONFLICT DO ERROR forbids",
            shown.columns()[0].as_string_view().value(0)
        ))
        .with_remedy("make the key unique in the query, or use DO NOTHING or DO DEDUPLICATE"))
    }

    /// A step of refusing the conflicts that started up to a time and still last.
    fn check(&mut self, until_ms: i64) -> Result<bool> {
        if !self.starts.load_due(&mut self.candidates, until_ms)? {
            return Ok(false);
        }
        self.pages.begin()?;
        for slot in self.candidates.slots() {
            let (group, _, value) = self.candidates.get(slot);
            let mut candidates = Candidates::read(value);
            if candidates.since_ms.is_none_or(|ms| ms > until_ms) {
                continue;
            }
            // The candidate may have expired.
            candidates.refresh(&mut self.pages, group)?;
            if !candidates.agree(&mut self.pages)? {
                self.refuse(slot)?;
            }
            candidates.since_ms = None;
            candidates.write(self.candidates.value_mut(slot));
        }
        Ok(true)
    }
}

impl Stateful for Choosing {
    fn process(&mut self, _input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let FirstWins { keys, retracts, with_before, .. } = self.spec;
        let slots = Keys::of(&batch, keys, &self.ctx)?.slots(&mut self.candidates)?;
        self.candidates.fetch()?;
        self.pages.begin()?;
        let (rows, values) = (
            RowsByKey::new(&slots, self.candidates.slots().len()),
            Encoder::of_values(&batch.columns()[keys..]),
        );
        let identities =
            Encoder::of_keys(self.spec.identity.iter().flatten().map(|at| &batch.columns()[*at]));
        let (now_ms, mut buffer, mut identity) = (self.ctx.task.now_ms(), Vec::new(), Vec::new());
        for slot in self.candidates.slots() {
            let (group, key, value) = self.candidates.get(slot);
            let mut candidates = Candidates::read(value);
            let has_changed = candidates.refresh(&mut self.pages, group)?;
            let mut old = candidates.winner(&mut self.pages)?.map(<[u8]>::to_vec);
            for (at, row) in rows.of(slot).iter().map(|row| *row as usize).enumerate() {
                let (kind, value) = (batch.kinds().get(row), values.row(row, &mut buffer));
                // The sink still has a row that has expired here.
                if self.expires && at == 0 && !is_added(kind) && old.is_none() {
                    old = Some(value.to_vec());
                }
                if retracts || candidates.first.is_none() {
                    let is_known = self.spec.identity.is_some()
                        || matches!(kind, RowKind::UpdateBefore | RowKind::UpdateAfter);
                    let identity = is_known.then_some(identities.row(row, &mut identity));
                    candidates.change(&mut self.pages, group, value, is_added(kind), identity)?;
                } else if candidates.winner(&mut self.pages)? != Some(value) {
                    self.refuse(slot)?;
                }
            }
            if self.spec.refusal.is_none() || candidates.agree(&mut self.pages)? {
                candidates.since_ms = None;
            } else if candidates.since_ms.is_none() {
                candidates.since_ms = Some(now_ms);
                self.starts.set(&self.candidates, slot, now_ms)?;
            }
            self.output.change(
                [key, &[]],
                old.as_deref(),
                candidates.winner(&mut self.pages)?,
                with_before,
                out,
            )?;
            if retracts || has_changed || old.is_none() {
                candidates.write(self.candidates.value_mut(slot));
            }
        }
        self.output.flush(out)
    }

    fn resume(&mut self, _out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let now_ms = self.ctx.task.now_ms();
        let Some(refusal) = self.spec.refusal.as_ref().filter(|_| now_ms >= self.check_ms) else {
            return Ok(false);
        };
        let has_more = self.check(now_ms - refusal.timeout_ms)?;
        if !has_more {
            self.check_ms = now_ms + CHECK_MS;
        }
        Ok(has_more)
    }

    fn next_deadline_ms(&self) -> i64 {
        self.check_ms
    }

    fn fire(&mut self, watermark: i64, _out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if watermark == MAX_WATERMARK { self.check(i64::MAX) } else { Ok(false) }
    }

    fn freeze(&mut self) -> Result<()> {
        self.candidates.freeze()?;
        self.pages.freeze()?;
        self.starts.freeze()
    }
}
