//! The sink's place in a job.

use flott_dataflow::api::ChangeStream;
use flott_dataflow::columnar::{ChangeBatch, KeyColumn};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::sink::Sink;
use flott_schema::Result;
use flott_types::connector::{Changelog, Delivery, KeyCheck, Write};

use super::block::Staged;
use super::commit::Commits;
use super::options::{Guarantee, Strategy, TableWrite};
use super::writer::Writer;

impl Write for TableWrite {
    fn changelog(&self) -> Changelog {
        match self.strategy {
            Strategy::Collapse => Changelog::Retract,
            _ if self.key.is_empty() => Changelog::Append,
            _ => Changelog::Upsert,
        }
    }

    fn last_change_suffices(&self) -> bool {
        false
    }

    fn delivery(&self) -> Delivery {
        match self.guarantee {
            _ if self.key.is_empty() => Delivery::Unstated,
            Guarantee::ExactlyOnce => Delivery::AfterCheckpoint,
            Guarantee::ExactlyOnceIfPossible => Delivery::AfterCheckpointIfPossible,
            Guarantee::AtLeastOnce => Delivery::Immediate,
        }
    }

    fn keeping_keys_apart(&self, check: KeyCheck) -> Option<Box<dyn Write>> {
        Some(Box::new(TableWrite { collisions: self.collisions.armed(check), ..self.clone() }))
    }

    fn build(&self, input: ChangeStream, uid: &str) -> Result<()> {
        let key = Vec::from_iter(self.key.iter().map(|at| KeyColumn::Nullable(*at)));
        let sink = match key.is_empty() {
            true => input.sink_to(self.clone(), &self.node.name),
            false => input.key_by(&key).sink_to(self.clone(), &self.node.name),
        };
        self.node.sink(sink, uid);
        Ok(())
    }
}

impl Sink<ChangeBatch> for TableWrite {
    type Committable = Staged;
    type Writer = Writer;
    type Committer = Commits;

    fn check(&self) -> Result<()> {
        self.on_bad_row.check()
    }

    fn writer(&self, ctx: &OperatorContext) -> Result<Writer> {
        Writer::new(self, ctx)
    }

    fn committer(&self, ctx: &OperatorContext) -> Result<Commits> {
        Ok(Commits::new(self, ctx))
    }
}
