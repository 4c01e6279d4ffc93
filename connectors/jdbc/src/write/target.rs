//! A connection to the table that a sink writes.

use flott_connector_base::columns::Cells;
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::{ErrorKind, Result};

use crate::table::Table;
use crate::{Connection, Field, Relation, Values};

pub struct Target {
    pub connection: Box<dyn Connection>,
    pub relation: Relation,
    /// One for each declared column.
    pub fields: Vec<Field>,
}

impl Target {
    pub fn connect(table: &Table) -> Result<Self> {
        let mut connection = table.server.connect(true)?;
        let relation = table.relation(&mut *connection)?;
        let fields =
            table.columns.iter().map(|column| table.field(&relation, column)).collect::<Result<_>>()?;
        Ok(Target { connection, relation, fields })
    }

    pub fn cells(&self, rows: &ChangeBatch) -> Result<Vec<Cells>> {
        self.fields.iter().zip(rows.columns()).map(|(field, values)| Cells::new(&field.ty, values)).collect()
    }

    pub fn append(&mut self, rows: &ChangeBatch) -> Result<()> {
        let (columns, rows) = (&mut self.cells(rows)?, &Vec::from_iter(0..rows.len() as u32));
        self.connection.append(&self.relation, &self.fields, Values { columns, rows })
    }

    pub fn transaction<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        in_transaction(self, |target| &mut *target.connection, work)
    }
}

/// Runs `work` in a transaction of the owner's connection.
pub fn in_transaction<O, T>(
    owner: &mut O,
    connection: fn(&mut O) -> &mut dyn Connection,
    work: impl FnOnce(&mut O) -> Result<T>,
) -> Result<T> {
    connection(owner).execute("BEGIN")?;
    let result = work(owner).and_then(|value| connection(owner).execute("COMMIT").map(|_| value));
    if result.as_ref().is_err_and(|error| error.kind() != ErrorKind::Io) {
        connection(owner).execute("ROLLBACK")?;
    }
    result
}
