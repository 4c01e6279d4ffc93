//! The choice between upserts and appends.

use std::sync::Arc;

use flott_connector_base::write::{Destination, UpsertSink};
use flott_dataflow::api::ChangeStream;
use flott_schema::Result;
use flott_types::connector::{Changelog, Delivery, KeyCheck, Write};
use flott_types::held::JointWrite;

use super::append::AppendSink;
use super::options::{Guarantee, TableWrite};
use super::upsert::Upserts;

impl TableWrite {
    pub(super) fn sink(&self, destination: impl Destination) -> UpsertSink {
        UpsertSink {
            buffering: self.buffering,
            retry: self.table.retry,
            on_bad_row: self.on_bad_row.clone(),
            ..UpsertSink::new(Arc::new(destination), self.table.columns.clone(), self.key.clone())
        }
    }

    fn attach(&self, input: &ChangeStream, uid: &str, is_bounded: bool) -> Result<()> {
        let sink = match self.key.is_empty() {
            true => input.sink_to(AppendSink { write: self.clone(), is_bounded }, &self.node.name),
            false => {
                let upserts = Upserts::new(self.clone(), is_bounded);
                self.sink(upserts).fenced(self.delivery()).attach(input, &self.node.name)
            }
        };
        self.node.sink(sink, uid);
        Ok(())
    }
}

impl Write for TableWrite {
    fn changelog(&self) -> Changelog {
        if self.key.is_empty() { Changelog::Append } else { Changelog::Upsert }
    }

    fn delivery(&self) -> Delivery {
        match self.guarantee {
            _ if self.key.is_empty() => Delivery::Unstated,
            Guarantee::ExactlyOnce => Delivery::AfterCheckpoint,
            Guarantee::ExactlyOnceIfPossible => Delivery::AfterCheckpointIfPossible,
            Guarantee::AtLeastOnce => Delivery::Immediate,
        }
    }

    /// Key by key, the marker reaches only the task with the same number in the same job.
    fn needs_repair(&self) -> bool {
        true
    }

    fn joint(&self) -> Option<JointWrite> {
        let (group, member) = (self.table.login.clone(), Arc::new(self.clone()));
        Some(JointWrite { group, member, build: super::atomic::build })
    }

    fn keeping_keys_apart(&self, check: KeyCheck) -> Option<Box<dyn Write>> {
        Some(Box::new(TableWrite { collisions: self.collisions.armed(check), ..self.clone() }))
    }

    fn build(&self, input: ChangeStream, uid: &str) -> Result<()> {
        self.attach(&input, uid, false)
    }

    fn build_bounded(&self, input: ChangeStream, uid: &str) -> Result<()> {
        self.attach(&input, uid, true)
    }
}
