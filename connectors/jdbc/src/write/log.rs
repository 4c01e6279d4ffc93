//! Flott's own table, beside the one that a sink appends to. Its key is a writer and a number.
//!
//! From 0 up, a row is a staged chunk. Below 0 it is a marker: of the last transaction of a writer that does not stage,
//! or of the chunks that a job without checkpoints has chosen as its result.

use arrow_array::cast::AsArray;
use flott_connector_base::columns::Builder;
use flott_dataflow::batch::Batch;
use flott_dataflow::codec::{decode_rows, encode_rows, encode_value, take_value};
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::{Error, ErrorKind, Result};
use flott_types::{Column, Type};
use serde::{Deserialize, Serialize};

use super::target::Target;
use crate::table::quoted;
use crate::{Connection, Field};

pub const NAME: &str = "flott_sink_log";
const COLUMNS: &str = "writer CHAR(32) NOT NULL, seq BIGINT NOT NULL, sink CHAR(32) NOT NULL, \
    subtask INT NOT NULL, started_ms BIGINT NOT NULL, expires_ms BIGINT";

/// The number of the marker with a job's result. Its writer is the sink.
pub const RESULT: i64 = -1;

/// Of rows that no snapshot refers to.
const LIFETIME_MS: i64 = 30 * 86_400_000;
const CHUNK_VERSION: u8 = 1;

/// One run of a sink's task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Author {
    pub id: u128,
    /// Stands for the job and the sink.
    pub sink: u128,
    pub subtask: u32,
    /// By the server's clock.
    pub started_ms: i64,
}

pub struct Log {
    /// Quoted.
    name: String,
    payload: Field,
}

impl Log {
    /// `None` if there is none beside the table.
    pub fn find(target: &mut Target) -> Result<Option<Self>> {
        let Some(log) = target.connection.table(Some(&target.relation.schema), NAME)? else {
            return Ok(None);
        };
        let name = quoted(&*target.connection, &log.schema, &log.name);
        let column = log.columns.into_iter().find(|column| column.name == "payload");
        let foreign =
            || Error::configuration(format!("the table {name} is not Flott's")).with_remedy("rename it");
        Ok(Some(Log { payload: Field { column: column.ok_or_else(foreign)?, ty: Type::Bytes }, name }))
    }

    /// Creates the table if need be, tries the rights, and removes what has expired.
    pub fn open(target: &mut Target, author: &Author) -> Result<Self> {
        if !target.relation.has_transactions {
            return Err(Error::configuration("the table has no transactions"));
        }
        let log = match Log::find(target)? {
            Some(log) => log,
            None => {
                let name = quoted(&*target.connection, &target.relation.schema, NAME);
                let statements = target.connection.create_log(&name, COLUMNS);
                // Another task may create it at the same time.
                let created = statements.iter().try_for_each(|sql| target.connection.execute(sql).map(drop));
                let unseen = Error::configuration(format!("the user has no right to see {name}"));
                Log::find(target)?.ok_or_else(|| created.err().unwrap_or(unseen))?
            }
        };
        let now_ms = target.transaction(|Target { connection, .. }| {
            log.insert(&mut **connection, author, i64::MIN, None, &[])?;
            log.remove(&mut **connection, author.id, i64::MIN)?;
            connection.now_ms()
        })?;
        log.remove_where(&mut *target.connection, &format!("expires_ms < {now_ms}"))?;
        Ok(log)
    }

    /// `false` if the row exists. It waits for a transaction that is inserting it. With `now_ms` the row expires.
    pub fn insert(
        &self,
        connection: &mut dyn Connection,
        author: &Author,
        seq: i64,
        now_ms: Option<i64>,
        payload: &[u8],
    ) -> Result<bool> {
        let Author { id, sink, subtask, started_ms } = author;
        let expires = now_ms.map_or("NULL".into(), |now_ms| (now_ms + LIFETIME_MS).to_string());
        let values = format!("'{id:032x}', {seq}, '{sink:032x}', {subtask}, {started_ms}, {expires}");
        connection.insert_log(&self.name, &values, payload)
    }

    pub fn payload(
        &self,
        connection: &mut dyn Connection,
        writer: u128,
        seq: i64,
    ) -> Result<Option<Vec<u8>>> {
        let (from, mut builder) =
            (format!("{} t WHERE {}", self.name, key(writer, seq)), [Builder::new(&Type::Bytes)]);
        connection.select(std::slice::from_ref(&self.payload), &from, &mut |row| {
            row.decode(&mut builder).map_err(|misfit| Error::internal(misfit.why))
        })?;
        let values = builder[0].finish()?;
        Ok(values.as_binary_view().iter().flatten().next().map(Vec::from))
    }

    /// `false` if the row is gone. It waits for a transaction that is removing it.
    pub fn remove(&self, connection: &mut dyn Connection, writer: u128, seq: i64) -> Result<bool> {
        Ok(connection.execute(&format!("DELETE FROM {} WHERE {}", self.name, key(writer, seq)))? > 0)
    }

    /// Removes a writer's markers, and its chunks from `first` on.
    pub fn discard(&self, connection: &mut dyn Connection, writer: u128, first: i64) -> Result<()> {
        let condition = format!("writer = '{writer:032x}' AND (seq < 0 OR seq >= {first})");
        connection.execute(&format!("DELETE FROM {} WHERE {condition}", self.name)).map(drop)
    }

    /// Removes the chunks of a task's earlier runs.
    pub fn remove_before(&self, connection: &mut dyn Connection, author: &Author) -> Result<()> {
        let Author { sink, subtask, started_ms, .. } = author;
        let earlier = format!("sink = '{sink:032x}' AND subtask = {subtask} AND started_ms < {started_ms}");
        self.remove_where(connection, &format!("{earlier} AND seq >= 0"))
    }

    /// One by one, since a `DELETE` that searches would lock the rows of other writers in MySQL.
    fn remove_where(&self, connection: &mut dyn Connection, condition: &str) -> Result<()> {
        for row in connection.query(&format!("SELECT writer, seq FROM {} WHERE {condition}", self.name))? {
            if let [Some(writer), Some(seq)] = &row[..]
                && let (Ok(writer), Ok(seq)) = (u128::from_str_radix(writer, 16), seq.parse())
            {
                self.remove(connection, writer, seq)?;
            }
        }
        Ok(())
    }
}

fn key(writer: u128, seq: i64) -> String {
    format!("writer = '{writer:032x}' AND seq = {seq}")
}

fn declaration(columns: &[Column]) -> String {
    columns.iter().map(|column| format!("{} {}", column.name, column.ty)).collect::<Vec<_>>().join(", ")
}

pub fn encode_chunk(columns: &[Column], rows: &ChangeBatch) -> Result<Vec<u8>> {
    let mut bytes = vec![CHUNK_VERSION];
    encode_value(&declaration(columns), &mut bytes)?;
    encode_rows(&Batch::of(vec![rows.clone()]), &mut bytes).map(|()| bytes)
}

pub fn decode_chunk(columns: &[Column], bytes: &[u8]) -> Result<Vec<ChangeBatch>> {
    let unknown = || Error::new(ErrorKind::Snapshot, format!("a later Flott wrote the rows in {NAME}"));
    let mut rest = bytes.strip_prefix(&[CHUNK_VERSION]).ok_or_else(unknown)?;
    let staged: String = take_value(&mut rest)?;
    if staged != declaration(columns) {
        return Err(Error::configuration(format!(
            "the snapshot has uncommitted rows with the columns ({staged})"
        ))
        .with_remedy(
            "restore it with that declaration, and stop the job with a savepoint before you change it",
        ));
    }
    Ok(decode_rows(rest)?.records)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow_array::{Int32Array, StringViewArray};
    use flott_dataflow::codec::decode_value;

    use super::*;
    use crate::tests::assert_frozen;
    use crate::write::append::Staged;

    #[test]
    fn a_committable_is_frozen() {
        let staged =
            Staged::V1 { author: Author { id: 1 << 100, sink: 2, subtask: 3, started_ms: 4 }, chunks: 5..7 };
        let mut bytes = Vec::new();
        encode_value(&staged, &mut bytes).unwrap();
        assert_eq!(decode_value::<Staged>(&assert_frozen("staged-1", &bytes)).unwrap(), staged);
    }

    #[test]
    fn a_stored_chunk_opens_with_its_own_columns_only() {
        let columns = [Column::new("n", Type::Int), Column::new("s", Type::String)];
        let (numbers, texts) = (Int32Array::from(vec![Some(1), None]), StringViewArray::from(vec!["中", ""]));
        let rows = ChangeBatch::new(2, vec![Arc::new(numbers), Arc::new(texts)]).unwrap();
        let written = encode_chunk(&columns, &rows).unwrap();

        assert_eq!(
            decode_chunk(&columns, &assert_frozen("chunk-1", &written)).unwrap()[0].columns(),
            rows.columns()
        );
        assert!(decode_chunk(&columns[..1], &written).unwrap_err().message().contains("n INT, s STRING"));
    }
}
