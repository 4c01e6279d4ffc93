//! Tells a writer's users of a restart that may have lost rows.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Instant;

use flott_dataflow::notices;
use flott_schema::Result;
use flott_schema::sync::lock;
use redis::{InfoDict, Value, cmd};

use super::connection::{Connection, exchange};
use super::errors::lost;
use super::server::Address;

/// The servers of a cluster in Kubernetes get ever new addresses.
const SERVERS_MAX: usize = 4096;

/// By address. They outlive a task, since a long outage fails it.
static RUNS: Mutex<BTreeMap<String, Run>> = Mutex::new(BTreeMap::new());

/// One process of a server.
struct Run {
    id: String,
    has_log: bool,
    seen_at: Instant,
}

/// Fails only if the connection does. A user may lack `INFO`.
pub fn check(connection: &mut Connection, address: &Address) -> Result<()> {
    let answer = exchange(connection, &cmd("INFO")).map_err(|error| lost(address, &error))?;
    let Value::BulkString(text) = answer else { return Ok(()) };
    let info = InfoDict::new(&String::from_utf8_lossy(&text));
    let (Some(id), Some(has_log), Some(uptime)) =
        (info.get::<String>("run_id"), info.get("aof_enabled"), info.get::<u64>("uptime_in_seconds"))
    else {
        return Ok(());
    };
    let mut runs = lock(&RUNS);
    if runs.len() == SERVERS_MAX {
        runs.clear();
    }
    let former = runs.insert(address.to_string(), Run { id: id.clone(), has_log, seen_at: Instant::now() });
    // An older server is another one behind the same address.
    let has_ended = |former: &Run| former.id != id && uptime <= former.seen_at.elapsed().as_secs() + 1;
    if former.filter(has_ended).is_some_and(|former| !(former.has_log && has_log)) {
        notices::say(&format!(
            "Redis at {address} has restarted without an append-only file, and lacks any rows that it had not saved; \
             the job does not write them again, so start it anew with empty keys, and set 'appendonly yes'"
        ));
    }
    Ok(())
}
