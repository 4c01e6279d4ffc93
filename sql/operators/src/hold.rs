//! Passes on the changes that snapshots of 0.1.3 hold for a sink with `'sink.delivery-guarantee' = 'exactly-once'`, and
//! then all others. Today's changes wait in `flott_types::held`.
//!
//! An item of the log is a row's kind, then the row as bytes.

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_schema::{Error, Result};
use flott_types::Type;

use crate::row::Output;
use crate::row::token::take_bytes;
use crate::state::{TimeLog, Ttl};
use crate::stateful::{Spec, Stateful};

const KINDS: [RowKind; 4] = [RowKind::Insert, RowKind::UpdateBefore, RowKind::UpdateAfter, RowKind::Delete];

/// Has the types of the sink's columns.
#[derive(Clone, Debug)]
pub struct FormerHold(pub Vec<Type>);

struct Draining {
    log: TimeLog,
    output: Output,
    is_drained: bool,
}

impl Spec for FormerHold {
    fn open(&self, ctx: &OperatorContext, _ttl: Ttl) -> Result<Box<dyn Stateful>> {
        Ok(Box::new(Draining {
            log: TimeLog::open(ctx, "held")?,
            output: Output::new(&self.0),
            is_drained: false,
        }))
    }

    fn may_start_empty(&self) -> bool {
        true
    }
}

impl Stateful for Draining {
    fn process(&mut self, _input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        out.push(batch)
    }

    fn resume(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let Some(group) = (!self.is_drained).then(|| self.log.due_group(i64::MAX)).flatten() else {
            self.is_drained = true;
            return Ok(false);
        };
        let page = self.log.take(group, i64::MAX)?;
        let mut items = &page[..];
        while let Some((kind, rest)) = items.split_first() {
            items = rest;
            let kind =
                KINDS.get(usize::from(*kind)).ok_or_else(|| Error::internal("a held row has no kind"))?;
            self.output.emit(*kind, &[take_bytes(&mut items)], out)?;
        }
        self.output.flush(out).map(|()| true)
    }

    fn next_deadline_ms(&self) -> i64 {
        if self.is_drained { i64::MAX } else { i64::MIN }
    }

    fn freeze(&mut self) -> Result<()> {
        self.log.freeze()
    }
}
