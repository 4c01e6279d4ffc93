//! Tells a dead host from a slow worker: the kernel of an overloaded host still answers.
//!
//! A connected worker's host is probed by TCP's keep-alive. A new leader has no connection yet, so it tries the
//! worker's data port.

use std::time::Duration;

use flott_schema::ids::WorkerId;
use futures_util::future::join_all;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::stats::LiveStats;
use crate::live::ReadStats;
use crate::machine::ClusterState;
use crate::service::Handle;

/// Keep-alive counts in seconds, and sends several probes.
const KEEP_ALIVE_MIN: Duration = Duration::from_secs(6);

/// Ends once the other host has been silent for `silence`. Drop it with the connection.
///
/// `TCP_USER_TIMEOUT` would also end the connection of a paused worker whose buffer is full.
pub(super) fn watch_connection(stream: &TcpStream, silence: Duration) -> impl Future<Output = ()> + use<> {
    // If it fails, `heartbeat.timeout` decides.
    let _ = flott_host::keep_alive(stream, silence.clamp(KEEP_ALIVE_MIN, Duration::from_secs(3_600)));
    let unanswered = unanswered_for(stream);
    async move {
        while let left = silence.saturating_sub(unanswered())
            && !left.is_zero()
        {
            sleep(left.min(silence / 10)).await;
        }
    }
}

/// Tells how long nothing has come from a host that has left probes or data unacknowledged.
#[cfg(target_os = "linux")]
fn unanswered_for(stream: &TcpStream) -> impl Fn() -> Duration + use<> {
    let socket = std::os::fd::AsRawFd::as_raw_fd(stream);
    move || {
        // SAFETY: an all-zero `tcp_info` is a valid one.
        let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
        let mut length = size_of_val(&info) as libc::socklen_t;
        // SAFETY: writes at most `length` bytes to `info`, and nothing if the socket is closed.
        unsafe {
            libc::getsockopt(socket, libc::IPPROTO_TCP, libc::TCP_INFO, (&raw mut info).cast(), &mut length)
        };
        let is_unanswered = info.tcpi_retransmits > 1 || info.tcpi_probes > 1;
        let silent_ms = info.tcpi_last_ack_recv.min(info.tcpi_last_data_recv);
        Duration::from_millis(if is_unanswered { silent_ms.into() } else { 0 })
    }
}

#[cfg(not(target_os = "linux"))]
fn unanswered_for(_: &TcpStream) -> impl Fn() -> Duration + use<> {
    Duration::default
}

/// After each takeover, declares lost the workers that neither return within `silence` nor have a host that answers.
/// Runs until the coordinator stops.
pub(crate) async fn watch_absent(handle: Handle, stats: LiveStats, silence: Duration) {
    let mut roles = handle.watch_role();
    loop {
        let leads = roles.borrow_and_update().term().is_some();
        let changed = tokio::select! {
            biased;
            changed = roles.changed() => changed,
            () = probe_absent(&handle, &stats, silence), if leads => roles.changed().await,
        };
        if changed.is_err() {
            return;
        }
    }
}

async fn probe_absent(handle: &Handle, stats: &LiveStats, silence: Duration) {
    let addresses = |state: &ClusterState| -> Vec<(WorkerId, String)> {
        state
            .workers()
            .iter()
            .map(|(worker, record)| (*worker, record.profile().data_address.clone()))
            .collect()
    };
    let Ok(workers) = handle.read("workers", addresses).await else { return };
    // Most return in this time.
    sleep(silence / 2).await;
    let probe = async |(worker, address): &(WorkerId, String)| {
        let is_absent = || stats.worker(*worker).is_none();
        let began = Instant::now();
        if !is_absent() || matches!(timeout(silence / 2, TcpStream::connect(address)).await, Ok(Ok(_))) {
            return;
        }
        sleep((silence / 2).saturating_sub(began.elapsed())).await;
        let worker = *worker;
        let is_known = handle.read("workers", move |state| state.workers().contains_key(&worker)).await;
        if is_absent() && is_known.unwrap_or(false) {
            tracing::warn!(
                worker = worker.0,
                address,
                "a worker has not returned to the new leader, and does not answer"
            );
            // Otherwise `heartbeat.timeout` decides.
            let _ = handle.worker_lost(worker).await;
        }
    };
    join_all(workers.iter().map(probe)).await;
}
