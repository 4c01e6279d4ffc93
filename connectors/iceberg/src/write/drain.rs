//! Keeps `flott stop --drain` from committing a part of an overwrite. To a sink, draining looks like the end of its input.

use flott_dataflow::columnar::{ChangeBatch, ColumnarOperator, ColumnarOutput};
use flott_dataflow::element::Signal;
use flott_dataflow::stage::Flow;
use flott_schema::snapshot::{AfterBarrier, Barrier};
use flott_schema::{Error, Result};

pub struct NoDrain {
    pub table: String,
    pub has_ended: bool,
}

impl ColumnarOperator for NoDrain {
    fn process(&mut self, _input: u16, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        out.push(batch)
    }

    fn snapshot(&mut self, barrier: &Barrier) -> Result<()> {
        if barrier.after != AfterBarrier::Drain || self.has_ended {
            return Ok(());
        }
        Err(Error::user(format!("table '{}' is not overwritten by a part of its input", self.table))
            .with_remedy("stop the job without draining, or cancel it"))
    }

    fn signal(&mut self, signal: Signal, out: &mut ColumnarOutput<'_>) -> Result<Flow> {
        self.has_ended |= signal == Signal::EndOfInput;
        out.signal(signal)
    }
}
