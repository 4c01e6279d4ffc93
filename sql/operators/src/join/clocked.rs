//! An interval join by processing time. A row's time is that of its arrival here, and the clock is the watermark.

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::element::MAX_WATERMARK;
use flott_schema::Result;

use super::interval::Expiry;
use super::spec::StreamingJoin;
use crate::row::narrow;
use crate::state::Ttl;
use crate::stateful::{Spec, Stateful};

/// How often rows expire.
const TICK_MS: i64 = 50;

#[derive(Debug)]
pub struct ClockedJoin(pub StreamingJoin);

struct Clocked {
    ctx: OperatorContext,
    join: Box<dyn Stateful>,
    expiry: Option<[Expiry; 2]>,
    /// Never goes back.
    now_ms: i64,
    next_tick_ms: i64,
}

impl Spec for ClockedJoin {
    fn open(&self, ctx: &OperatorContext, _ttl: Ttl) -> Result<Box<dyn Stateful>> {
        let (join, expiry, now_ms) = (self.0.open(ctx, Ttl::default())?, self.0.expiry, ctx.task.now_ms());
        Ok(Box::new(Clocked { ctx: ctx.clone(), join, expiry, now_ms, next_tick_ms: now_ms }))
    }
}

impl Clocked {
    fn read_clock(&mut self) -> i64 {
        self.now_ms = self.now_ms.max(self.ctx.task.now_ms());
        self.now_ms
    }
}

impl Stateful for Clocked {
    fn process(&mut self, input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let (mut columns, now_ms) = (batch.columns().to_vec(), self.read_clock());
        if let Some(both) = self.expiry {
            let column = &mut columns[both[input].time];
            *column = narrow(vec![now_ms; batch.len()], None, column.data_type());
        }
        self.join.process(input, ChangeBatch::new(batch.len(), columns)?, out)
    }

    fn resume(&mut self, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        let now_ms = self.read_clock();
        if now_ms < self.next_tick_ms {
            return self.join.resume(out);
        }
        let has_more = self.join.fire(now_ms, out)?;
        if !has_more {
            self.next_tick_ms = now_ms + TICK_MS;
        }
        Ok(has_more)
    }

    fn next_deadline_ms(&self) -> i64 {
        self.join.next_deadline_ms().min(self.next_tick_ms)
    }

    fn fire(&mut self, watermark: i64, out: &mut ColumnarOutput<'_>) -> Result<bool> {
        if watermark == MAX_WATERMARK { self.join.fire(watermark, out) } else { self.join.resume(out) }
    }

    fn freeze(&mut self) -> Result<()> {
        self.join.freeze()
    }
}

#[cfg(test)]
mod tests {
    use flott_dataflow::element::Signal;
    use flott_types::Type;

    use super::*;
    use crate::join::Shape;
    use crate::state::Ttl;
    use crate::testing::{BACKENDS, Driven};

    #[test]
    fn rows_expire_by_the_clock_and_not_by_watermarks() {
        let types = [0, 1].map(|_| vec![Type::BigInt; 2]);
        let shape = Shape { null_safe: vec![false], types, outer: [true, false], condition: None };
        let expiry = [Expiry { time: 1, delay_ms: 100, is_only_time: true }; 2];
        let spec = ClockedJoin(StreamingJoin::new(shape, [false; 2], Default::default(), Some(expiry)));
        let mut driven = Driven::new(spec, BACKENDS[0], Ttl::default());
        assert!(driven.push(0, &["+I 1 0", "+I 2 0"]).is_empty());
        assert!(driven.signal(Signal::Watermark(5000)).is_empty());
        driven.wait(60);
        driven.restore();
        assert_eq!(driven.push(1, &["+I 1 0"]), ["+I 1 1000 1 1060"]);
        driven.wait(300);
        assert_eq!(driven.push(1, &["+I 2 0"]), ["+I 2 1000 null null"]);
    }
}
