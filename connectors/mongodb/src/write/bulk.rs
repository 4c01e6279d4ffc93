//! Unordered write commands, and the server's verdict on each row.

use std::collections::BTreeSet;

use flott_connector_base::columns::Cells;
use flott_connector_base::write::collisions::collision;
use flott_connector_base::write::{Destination, Refused, WriteClient, is_delete};
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::{Error, ErrorKind, Result};
use mongodb::bson::spec::ElementType;
use mongodb::bson::{Bson, RawBsonRef, RawDocument, RawDocumentBuf, doc, rawdoc};

use super::fence::await_earlier_writes;
use super::id_types::IdTypes;
use super::statements::{Layout, Statement};
use crate::client::{Collection, Connection, Fault, Info, is_transient, list, malformed, set};
use crate::values::{Out, shown};

/// Of a document. A command may be 16 KiB larger.
const DOCUMENT_BYTES_MAX: usize = 16 << 20;
const STATEMENTS_MAX: usize = 100_000;
const DUPLICATE_KEY: i32 = 11000;
/// The codes for a document that is too large or deep, fails validation, or has a value that a field or index refuses.
const BAD_DOCUMENT: &[i32] = &[
    2,
    9,
    14,
    15,
    28,
    40,
    52,
    53,
    54,
    55,
    56,
    57,
    61,
    66,
    111,
    121,
    171,
    282,
    10003,
    10334,
    DUPLICATE_KEY,
    13026,
    13027,
    13068,
    16755,
    16756,
    16766,
    17261,
    17262,
    17280,
    17419,
    17420,
    31025,
];
/// How often upserts are repeated that wait for another row of their request to give up a unique value.
const CONFLICT_ROUNDS: usize = 16;

#[derive(Clone)]
pub struct Bulk {
    pub collection: Collection,
    pub layout: Layout,
    pub bypasses_validation: bool,
}

impl Destination for Bulk {
    fn describe(&self) -> String {
        self.collection.describe()
    }

    fn repair_key(&self, key: &[usize]) -> Option<Vec<usize>> {
        Some(key.to_vec())
    }

    fn connect(&self) -> Result<Box<dyn WriteClient>> {
        let connection = self.collection.connect()?;
        connection.write(&self.collection.database, rawdoc! { "ping": 1 })?;
        if !self.layout.key.is_empty() {
            await_earlier_writes(&self.collection, &connection)?;
        }
        let (mut bulk, Collection { database, name, .. }) = (self.clone(), &self.collection);
        if bulk.layout.is_as_spelled {
            let has_collation = |found: Vec<Info>| found.iter().any(|one| one.has_collation == Some(true));
            bulk.layout.is_as_spelled = match list(&connection, database, Some(name)) {
                Err(error) if error.kind() == ErrorKind::Io => return Err(error),
                listed => listed.is_ok_and(has_collation),
            };
        }
        let id_types = match bulk.layout.text_key() {
            Some(_) => IdTypes::of((&self.collection, &connection))?,
            None => IdTypes::default(),
        };
        Ok(Box::new(Client { bulk, connection, id_types, own_ids: Vec::new() }))
    }
}

struct Client {
    bulk: Bulk,
    connection: Connection,
    id_types: IdTypes,
    /// Those of the rows that are being written.
    own_ids: Vec<Option<Bson>>,
}

/// A refused row, with the server's code.
type Verdict = (u32, Fault);

impl WriteClient for Client {
    fn write(&mut self, rows: &ChangeBatch) -> Result<Vec<Refused>> {
        let layout = &self.bulk.layout;
        let (cells, all) =
            (Cells::of_columns(&layout.columns, rows.columns())?.children, 0..rows.len() as u32);
        if let Some(at) = layout.text_key() {
            self.own_ids =
                self.id_types.others((&self.bulk.collection, &self.connection), &cells[at], rows.len())?;
        }
        let refused = if layout.key.is_empty() {
            self.send(Statement::Insert, &cells, &Vec::from_iter(all))?
        } else {
            let (deletes, upserts): (Vec<u32>, _) =
                all.partition(|row| is_delete(rows.kinds().get(*row as usize)));
            // Deletes come first, since they free unique values.
            let mut refused = self.send(Statement::Delete, &cells, &deletes)?;
            refused.extend(self.upsert(&cells, upserts)?);
            refused
        };
        Ok(refused.into_iter().map(|(row, fault)| Refused { row, error: fault.error }).collect())
    }
}

impl Client {
    fn upsert(&self, cells: &[Cells], mut rows: Vec<u32>) -> Result<Vec<Verdict>> {
        let mut refused = Vec::new();
        if self.bulk.layout.may_change_shard() {
            refused = self.send(Statement::Evict, cells, &rows)?;
            let stuck = BTreeSet::from_iter(refused.iter().map(|(row, _)| *row));
            rows.retain(|row| !stuck.contains(row));
        }
        // Only the last change of each key is sent, so a row may come before the one that makes room for it.
        for round in 1..=CONFLICT_ROUNDS {
            let verdicts = self.send(Statement::Upsert, cells, &rows)?;
            let is_final = verdicts.len() == rows.len() || round == CONFLICT_ROUNDS;
            let (again, others): (Vec<Verdict>, _) =
                verdicts.into_iter().partition(|(_, fault)| fault.code == DUPLICATE_KEY && !is_final);
            refused.extend(others);
            rows = again.into_iter().map(|(row, _)| row).collect();
            if rows.is_empty() {
                break;
            }
        }
        Ok(refused)
    }

    /// Sends as many commands as the rows need.
    fn send(&self, statement: Statement, cells: &[Cells], mut rows: &[u32]) -> Result<Vec<Verdict>> {
        let (mut refused, (name, field)) = (Vec::new(), statement.command());
        let Bulk { collection, layout, bypasses_validation } = &self.bulk;
        let mut head = doc! { name: &collection.name, "ordered": false, "writeConcern": collection.server.write_concern() };
        set(
            &mut head,
            "bypassDocumentValidation",
            (*bypasses_validation && name != "delete").then_some(true),
        );
        while !rows.is_empty() {
            let (mut out, mut sent, mut digits) = (Out(vec![0; 4]), Vec::new(), itoa::Buffer::new());
            out.extend(&head).map_err(Error::internal)?;
            let array = out.begin(ElementType::Array, field);
            while let Some((&row, rest)) = rows.split_first().filter(|_| sent.len() < STATEMENTS_MAX) {
                let (before, start) = (out.0.len(), out.document(digits.format(sent.len())));
                let own_id = self.own_ids.get(row as usize).and_then(Option::as_ref);
                let written =
                    layout.write(statement, cells, (row as usize, own_id), &mut out).map(|()| out.end(start));
                match written.and_then(|()| fits(out.0.len() - start)) {
                    Ok(()) if out.0.len() > DOCUMENT_BYTES_MAX && !sent.is_empty() => {
                        out.0.truncate(before);
                        break;
                    }
                    Ok(()) => sent.push(row),
                    Err(why) => {
                        out.0.truncate(before);
                        refused.push((row, Error::bad_input(why).into()));
                    }
                }
                rows = rest;
            }
            if !sent.is_empty() {
                out.end(array);
                out.end(0);
                let command = RawDocumentBuf::from_bytes(out.0).map_err(malformed)?;
                self.judge(
                    statement,
                    &self.connection.write(&collection.database, command)?,
                    &sent,
                    &mut refused,
                )?;
            }
        }
        Ok(refused)
    }

    fn judge(
        &self,
        statement: Statement,
        answer: &RawDocument,
        sent: &[u32],
        refused: &mut Vec<Verdict>,
    ) -> Result<()> {
        let place = &self.connection.place;
        if let Ok(error) = answer.get_document("writeConcernError") {
            let message =
                format!("the write is not confirmed: {}", error.get_str("errmsg").unwrap_or_default());
            return Err(Fault::of_code(error.get_i32("code").unwrap_or_default(), &message, place).into());
        }
        for error in answer.get_array("writeErrors").into_iter().flatten() {
            let error = error.map_err(malformed)?.as_document();
            let row = error.and_then(|error| sent.get(error.get_i32("index").ok()? as usize));
            let Some((error, row)) = error.zip(row) else {
                return Err(Error::internal(format!("{place}: the server refuses a row that was not sent")));
            };
            let (code, message) =
                (error.get_i32("code").map_err(malformed)?, error.get_str("errmsg").unwrap_or_default());
            let fault = match code {
                // An earlier attempt of this request has inserted it.
                DUPLICATE_KEY if statement == Statement::Insert && is_about_id(error, message) => continue,
                DUPLICATE_KEY if self.bulk.layout.is_as_spelled && is_about_id(error, message) => {
                    let remedy = "use a collection without one, or set 'sink.on-key-collision' = 'overwrite'";
                    Fault { code, error: collision("the collection has a collation", remedy) }
                }
                _ if is_transient(code) || !BAD_DOCUMENT.contains(&code) => {
                    Fault::of_code(code, message, place)
                }
                _ => {
                    let details = error.get_document("errInfo").and_then(|info| info.get_document("details"));
                    let details = details
                        .map(|it| format!(": {}", shown(RawBsonRef::Document(it))))
                        .unwrap_or_default();
                    let hint = if code == 61 { "; declare the shard key with PARTITIONED BY" } else { "" };
                    Fault {
                        code,
                        error: Error::bad_input(format!("{message:.500}{details} (code {code}){hint}")),
                    }
                }
            };
            refused.push((*row, fault));
        }
        Ok(())
    }
}

fn fits(bytes: usize) -> Result<(), String> {
    match bytes {
        ..=DOCUMENT_BYTES_MAX => Ok(()),
        _ => Err(format!("its document has {bytes} bytes, and MongoDB stores at most 16 MB")),
    }
}

fn is_about_id(error: &RawDocument, message: &str) -> bool {
    match error.get_document("keyPattern") {
        Ok(pattern) => pattern.iter().all(|field| field.is_ok_and(|(name, _)| name.as_str() == "_id")),
        Err(_) => message.split(" dup key").next().is_some_and(|start| start.ends_with(" index: _id_")),
    }
}
