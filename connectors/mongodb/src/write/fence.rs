//! The server finishes a write whose client has died or given up. It could undo a later one, so a new client waits for it.

use flott_connector_base::write::fence;
use flott_schema::{ErrorKind, Result};
use mongodb::bson::{Bson, Document, doc};

use crate::client::{Collection, Connection, documents, malformed};

/// Waits for the writes that run now, also those of other tasks, and not for those that begin meanwhile.
pub fn await_earlier_writes(collection: &Collection, connection: &Connection) -> Result<()> {
    let Collection { server, database, name } = collection;
    // Before and between its statements, a write may name only its database.
    let filter = doc! {
        "appName": server.app_name(),
        "ns": { "$in": [format!("{database}.{name}"), format!("{database}.$cmd")] },
        "op": { "$nin": ["query", "getmore"] },
    };
    fence::await_earlier_writes(&connection.place, "see why with db.currentOp()", || {
        Ok(running(connection, &filter)?.iter().map(|id| format!("the opid {id}")).collect())
    })
}

/// Empty if the server does not tell. Without the right `inprog`, a router shows only its own operations.
fn running(connection: &Connection, filter: &Document) -> Result<Vec<Bson>> {
    for scope in [doc! {}, doc! { "localOps": true }] {
        let pipeline =
            vec![doc! { "$currentOp": scope }, doc! { "$match": filter }, doc! { "$project": { "opid": 1 } }];
        let command = doc! { "aggregate": 1, "pipeline": pipeline, "cursor": { "batchSize": 100_000 } };
        let answer = match connection.write("admin", (&command).try_into().map_err(malformed)?) {
            Ok(answer) => answer,
            Err(fault) if fault.error.kind() == ErrorKind::Io => return Err(fault.error),
            Err(_) => continue,
        };
        let mut ids = Vec::new();
        for operation in documents(&answer)? {
            let id = operation?.get("opid").map_err(malformed)?;
            ids.extend(id.map(Bson::try_from).transpose().map_err(malformed)?);
        }
        return Ok(ids);
    }
    Ok(Vec::new())
}
