//! Upserts and deletes that are written at once, one transaction for each request.

use flott_connector_base::write::{Destination, Refused, WriteClient};
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;

use super::keyed::Keyed;
use super::options::TableWrite;
use super::target::in_transaction;
use crate::driver::Connection;

pub struct Upserts(pub TableWrite);

impl Destination for Upserts {
    fn describe(&self) -> String {
        self.0.table.describe()
    }

    fn connect(&self) -> Result<Box<dyn WriteClient>> {
        let mut connection = self.0.table.server.connect(true)?;
        Ok(Box::new(Client { table: Keyed::find(&mut *connection, &self.0)?, connection }))
    }
}

struct Client {
    connection: Box<dyn Connection>,
    table: Keyed,
}

impl WriteClient for Client {
    fn write(&mut self, rows: &ChangeBatch) -> Result<Vec<Refused>> {
        let (deletes, upserts) = self.table.in_order(rows)?;
        in_transaction(
            &mut self.connection,
            |connection| &mut **connection,
            |connection| {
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
