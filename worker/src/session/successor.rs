//! Finds the successor of a leader that has frozen or is cut off, and so closes no connection.
//!
//! A worker must not leave a leader that is only slow: that one would declare it lost.

use std::time::Duration;

use flott_schema::wire::generated::raft_capnp::PeerRole;
use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::time::{sleep, timeout};

use super::connect::{Access, Connection, open};

/// How long a heartbeat may be unanswered before the others are asked, and the pause between two questions.
const SUSPICION: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(200);

/// Waits until one of `coordinators` leads in a term after `term`, and returns its address.
pub(super) async fn find(coordinators: Vec<String>, access: Access<'_>, term: u64) -> String {
    sleep(SUSPICION).await;
    let mut watches: FuturesUnordered<_> =
        coordinators.into_iter().map(|address| watch(address, access, term)).collect();
    match watches.next().await {
        Some(address) => address,
        None => std::future::pending().await,
    }
}

async fn watch(address: String, access: Access<'_>, term: u64) -> String {
    loop {
        if let Ok(connection) = open(&address, access).await {
            while let Ok(Ok(leads_in)) = timeout(access.timeout, term_as_leader(&connection)).await {
                if leads_in > Some(term) {
                    return address;
                }
                sleep(PAUSE).await;
            }
        }
        sleep(SUSPICION).await;
    }
}

async fn term_as_leader(connection: &Connection) -> capnp::Result<Option<u64>> {
    let peer = connection.cluster.raft_request().send().pipeline.get_peer();
    let answer = peer.status_request().send().promise.await?;
    let status = answer.get()?.get_status()?;
    Ok((status.get_role()? == PeerRole::Leader).then(|| status.get_term()))
}
