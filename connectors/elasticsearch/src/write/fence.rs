//! The server finishes a `_bulk` whose client has died or given up. It could undo a later one, so a new client waits for it.

use flott_connector_base::write::fence;
use flott_dataflow::key::stable_hash;
use flott_schema::Result;
use serde_json::Value;

use crate::http::{Client, OPAQUE_ID, Request};

/// The requests, and their parts on each shard.
const RUNNING: &str =
    "/_tasks?actions=indices:data/write/bulk*&group_by=none&filter_path=tasks.node,tasks.id,tasks.headers";

/// Marks the client's requests, and waits for the marked ones that run now, also those of other tasks.
pub fn await_earlier_writes(client: &mut Client, index: &str, what: &str) -> Result<()> {
    let mark = format!("flott-{:x}", stable_hash(index));
    client.opaque_id = Some(mark.clone());
    fence::await_earlier_writes(what, "see why with GET /_tasks?detailed", || {
        // A user without the right `monitor` sees no task, and some services have no such list.
        let answer: Value =
            serde_json::from_str(&client.send(&Request::get(RUNNING))?.text).unwrap_or_default();
        let tasks = answer["tasks"].as_array().into_iter().flatten();
        let name =
            |task: &Value| format!("the task {}:{}", task["node"].as_str().unwrap_or_default(), task["id"]);
        Ok(tasks.filter(|task| task["headers"][OPAQUE_ID] == mark).map(name).collect())
    })
}
