//! Upserts and deletes that are written key by key, one transaction for each request.

use std::sync::{Arc, OnceLock};

use flott_connector_base::write::{Destination, Refused, WriteClient};
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use super::keyed::Keyed;
use super::marker::{Attempt, Marker};
use super::options::TableWrite;
use super::target::in_transaction;
use crate::driver::Connection;

pub struct Upserts {
    write: TableWrite,
    /// Such a job relies on the lease, and leaves no table of Flott's own behind.
    is_bounded: bool,
    /// Of a fenced task. It claims its marker once, or it would take the row back from its successor.
    fence: Option<(Attempt, OnceLock<Option<Marker>>)>,
}

impl Upserts {
    pub fn new(write: TableWrite, is_bounded: bool) -> Self {
        Upserts { write, is_bounded, fence: None }
    }

    fn marker(&self, connection: &mut dyn Connection, table: &Keyed) -> Result<Option<Marker>> {
        let Some((attempt, claimed)) = &self.fence else { return Ok(None) };
        if let Some(marker) = claimed.get() {
            return Ok(marker.clone());
        }
        let marker = Marker::claim(connection, &table.relation.schema, &self.describe(), *attempt)?;
        Ok(claimed.get_or_init(|| marker).clone())
    }
}

impl Destination for Upserts {
    fn describe(&self) -> String {
        self.write.table.describe()
    }

    fn of_task(&self, ctx: &OperatorContext) -> Option<Arc<dyn Destination>> {
        let fence = (!self.is_bounded).then(|| (Attempt::of(ctx), OnceLock::new()));
        Some(Arc::new(Upserts { fence, ..Upserts::new(self.write.clone(), self.is_bounded) }))
    }

    fn connect(&self) -> Result<Box<dyn WriteClient>> {
        let mut connection = self.write.table.server.connect(true)?;
        let table = Keyed::find(&mut *connection, &self.write)?;
        let marker = self.marker(&mut *connection, &table)?;
        Ok(Box::new(Client { connection, table, marker }))
    }
}

struct Client {
    connection: Box<dyn Connection>,
    table: Keyed,
    marker: Option<Marker>,
}

impl WriteClient for Client {
    fn write(&mut self, rows: &ChangeBatch) -> Result<Vec<Refused>> {
        let (deletes, upserts) = self.table.in_order(rows)?;
        in_transaction(
            &mut self.connection,
            |connection| &mut **connection,
            |connection| {
                self.marker.iter().try_for_each(|marker| marker.set(&mut **connection, 0))?;
                // Deletes come first: they free unique values, and the server may take two of our keys for one.
                if !deletes.is_empty() {
                    self.table.delete(&mut **connection, rows, &deletes)?;
                }
                if !upserts.is_empty() {
                    self.table.upsert(&mut **connection, rows, &upserts)?;
                }
                Ok(Vec::new())
            },
        )
    }
}
