//! Held changes as bytes. The format is frozen: the byte 1, the table's declaration as JSON after its length, a batch.

use arrow_array::{ArrayRef, new_null_array};
use serde::{Deserialize, Serialize};

use flott_dataflow::batch::DataBatch;
use flott_dataflow::codec::{encode_value, take_value};
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::{Error, ErrorCode, ErrorKind, Result};

use super::table::HeldTable;
use crate::Column;

const VERSION: u8 = 1;

#[derive(Serialize, Deserialize)]
struct Declaration {
    columns: Vec<Column>,
    key: Vec<usize>,
}

/// Writes and reads the chunks of one table.
pub struct Format {
    header: Vec<u8>,
}

impl Format {
    pub fn new(table: &HeldTable) -> Result<Self> {
        let (declaration, mut header) =
            (Declaration { columns: table.columns.clone(), key: table.key.clone() }, vec![VERSION]);
        encode_value(&serde_json::to_string(&declaration)?, &mut header)?;
        Ok(Format { header })
    }

    pub fn encode(&self, rows: &ChangeBatch) -> Result<Vec<u8>> {
        let mut bytes = self.header.clone();
        rows.encode(&mut bytes).map(|()| bytes)
    }

    /// Whether a chunk was written under this declaration.
    pub fn is_of(&self, chunk: &[u8]) -> bool {
        chunk.starts_with(&self.header)
    }

    /// Rows that were held under another declaration get today's columns, by name. A new column is null.
    pub fn decode(&self, table: &HeldTable, bytes: &[u8]) -> Result<ChangeBatch> {
        if let Some(rows) = bytes.strip_prefix(&self.header[..]) {
            return ChangeBatch::decode(rows);
        }
        let unknown =
            || Error::new(ErrorKind::Snapshot, "a later Flott wrote the changes that wait for a sink");
        let mut rest = bytes.strip_prefix(&[VERSION]).ok_or_else(unknown)?;
        let Declaration { columns, key } = serde_json::from_str(&take_value::<String>(&mut rest)?)?;
        let rows = ChangeBatch::decode(rest)?;
        if !key.iter().map(|at| columns.get(*at)).eq(table.key.iter().map(|at| table.columns.get(*at))) {
            return Err(changed(table, "its key"));
        }
        let column = |new: &Column| -> Result<ArrayRef> {
            let old = columns.iter().zip(rows.columns()).find(|(old, _)| old.name == new.name);
            match (old, &table.rules) {
                (None, _) => Ok(new_null_array(&new.ty.arrow(), rows.len())),
                (Some((old, values)), _) if old.ty == new.ty => Ok(values.clone()),
                (Some((old, values)), Some(rules)) => rules.cast(values, &old.ty, &new.ty).map_err(|error| {
                    changed(table, &format!("its column '{}' ({})", new.name, error.message()))
                }),
                (Some(_), None) => Err(changed(table, &format!("the type of its column '{}'", new.name))),
            }
        };
        ChangeBatch::new(rows.len(), table.columns.iter().map(column).collect::<Result<_>>()?)?
            .with_kinds(rows.kinds().clone())?
            .with_timestamps(rows.timestamps().clone())
    }
}

fn changed(table: &HeldTable, what: &str) -> Error {
    Error::configuration(format!("the snapshot has changes that wait for table '{}', but {what} has changed", table.name))
        .with_code(ErrorCode::IncompatibleState)
        .about(&table.name)
        .with_remedy("declare it as before; or drop them by giving the table another name, with --allow-non-restored-state")
}
