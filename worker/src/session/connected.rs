//! Serves one connection: sends heartbeats, reports and program reads until it breaks.

use std::rc::Rc;
use std::time::{Duration, Instant};

use flott_schema::answer::FilePart;
use flott_schema::control::{PrefetchReport, Report, SnapshotReport, ToCoordinator};
use flott_schema::error::Result;
use flott_schema::ids::{AttemptId, JobId};
use flott_schema::stats::WorkerStats;
use flott_schema::wire::Wire;
use flott_schema::wire::broken;
use flott_schema::wire::fields::write_list;
use flott_schema::wire::generated::control_capnp::{cluster, worker_session};
use futures_util::future::LocalBoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::sync::{mpsc, watch};
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::answers::Shared;
use super::connect::{Access, Registered, call_failed, said};
use super::handle::{ReadProgram, SessionEnd};
use super::successor;

/// Requests from the rest of the worker.
pub(super) struct Queues {
    pub reports: mpsc::Receiver<Vec<ToCoordinator>>,
    pub reads: mpsc::Receiver<ReadProgram>,
    pub stopped: watch::Receiver<bool>,
}

impl Queues {
    /// Waits until a stop is requested or all handles are dropped.
    pub(super) async fn stop(stopped: &mut watch::Receiver<bool>) {
        // An error means that all handles are gone.
        let _ = stopped.wait_for(|stop| *stop).await;
    }
}

/// Maximum reports per call.
const REPORTS_MAX: usize = 1_024;

/// Approximate limit on bytes of failures and state per call.
const REPORT_BYTES_MAX: usize = 4 << 20;

/// Maximum reports buffered here; beyond that the queue fills, and then senders wait.
const REPORTS_HELD_MAX: usize = 8 * REPORTS_MAX;

/// Maximum program bytes per call.
const PROGRAM_PART_BYTES_MAX: u32 = 4 << 20;

/// Maximum heartbeat interval, whatever the leader requests: heartbeats carry the statistics that users see.
const NUMBERS_INTERVAL: Duration = Duration::from_secs(1);

/// A leader gives up a host that acknowledges no packet after this time, unless it is configured otherwise.
const LEASE_MAX: Duration = Duration::from_secs(10);

/// Maximum coordinator addresses accepted from a leader.
const COORDINATORS_MAX: usize = 16;

/// Why serving a connection ended.
pub(super) enum Served {
    /// The session is over.
    Over(SessionEnd),
    /// The connection is unusable.
    Broken(String),
    /// The coordinator at this address leads now.
    Succeeded(String),
}

/// The answer to a heartbeat.
struct Heard {
    /// Empty unless the leader lists the coordinators.
    coordinators: Vec<String>,
    /// No job needs this leaving worker any more.
    drained: bool,
}

/// A completed call.
enum CompletedCall {
    Heartbeat(std::result::Result<Heard, String>),
    Reports(std::result::Result<(), String>),
    Snapshots(std::result::Result<(), String>),
    Waiting(std::result::Result<(), String>),
    Read,
    Progress,
}

/// Serves a connection until it breaks or the session ends.
pub(super) async fn serve(
    shared: &Rc<Shared>,
    queues: &mut Queues,
    registered: Registered,
    access: Access<'_>,
) -> Served {
    let Registered {
        worker,
        term,
        session,
        mut connection,
        heartbeat_interval,
        heartbeat_timeout: silence_max,
    } = registered;
    let mut heartbeat_timeout = patience(silence_max, shared.coordinators.borrow().len());
    let mut heartbeats = interval(heartbeat_interval.min(NUMBERS_INTERVAL));
    heartbeats.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut calls: FuturesUnordered<LocalBoxFuture<'static, CompletedCall>> = FuturesUnordered::new();
    let (mut heartbeat_out, mut snapshots_out) = (false, false);
    let mut heartbeat_sent = Instant::now();
    let orders = shared.orders.clone();
    let mut successor: LocalBoxFuture<'_, String> = Box::pin(std::future::pending());
    loop {
        let group = shared.book.borrow_mut().take_up(REPORTS_MAX, REPORT_BYTES_MAX);
        if !group.is_empty() {
            calls.push(Box::pin(report(session.clone(), shared.clone(), group, heartbeat_timeout)));
        }
        let parts = match snapshots_out {
            true => Vec::new(),
            false => shared.book.borrow_mut().take_snapshots(REPORTS_MAX, REPORT_BYTES_MAX),
        };
        if !parts.is_empty() {
            snapshots_out = true;
            calls.push(Box::pin(hand_in(session.clone(), parts, heartbeat_timeout)));
        }
        let waiting = shared.book.borrow_mut().take_waiting();
        if !waiting.is_empty() {
            calls.push(Box::pin(want(session.clone(), waiting, heartbeat_timeout)));
        }
        let prefetches = shared.book.borrow_mut().take_prefetches();
        if !prefetches.is_empty() {
            calls.push(Box::pin(tell_progress(session.clone(), prefetches, heartbeat_timeout)));
        }
        let room = shared.book.borrow().held() < REPORTS_HELD_MAX;
        tokio::select! {
            biased;
            () = Queues::stop(&mut queues.stopped) => return Served::Over(SessionEnd::Stopped),
            () = orders.closed() => return Served::Over(SessionEnd::Deserted),
            reason = connection.line.closed() => return Served::Broken(reason),
            _ = heartbeats.tick(), if !heartbeat_out => {
                (heartbeat_out, heartbeat_sent) = (true, Instant::now());
                let group = Some(shared.coordinators.borrow().clone()).filter(|group| group.len() > 1);
                successor = Box::pin(successor::find(group.unwrap_or_default(), access, term));
                let told = tell(session.clone(), shared.side.stats(), shared.side.is_leaving(), heartbeat_timeout);
                calls.push(Box::pin(async move { CompletedCall::Heartbeat(told.await) }));
            }
            Some(done) = calls.next(), if !calls.is_empty() => match done {
                CompletedCall::Heartbeat(Ok(Heard { drained: true, .. })) => return Served::Over(SessionEnd::Stopped),
                CompletedCall::Heartbeat(Ok(Heard { coordinators, .. })) => {
                    heartbeat_out = false;
                    shared.side.confirmed(worker, heartbeat_sent + silence_max.min(LEASE_MAX));
                    successor = Box::pin(std::future::pending());
                    if !coordinators.is_empty() {
                        heartbeat_timeout = patience(silence_max, coordinators.len());
                        shared.coordinators.replace(coordinators);
                    }
                }
                CompletedCall::Reports(Ok(())) => shared.book.borrow_mut().acknowledge(),
                CompletedCall::Snapshots(Ok(())) => snapshots_out = false,
                CompletedCall::Heartbeat(Err(reason))
                | CompletedCall::Reports(Err(reason))
                | CompletedCall::Snapshots(Err(reason))
                | CompletedCall::Waiting(Err(reason)) => return Served::Broken(reason),
                CompletedCall::Waiting(Ok(())) | CompletedCall::Read | CompletedCall::Progress => {}
            },
            leader = &mut successor => return Served::Succeeded(leader),
            Some(reports) = queues.reports.recv(), if room => shared.book.borrow_mut().add(reports),
            Some(read) = queues.reads.recv() => {
                calls.push(Box::pin(answer_read(connection.cluster.clone(), read)));
            }
        }
    }
}

/// Timeout for calls to a coordinator. In a group, the worker must find the next leader before that one
/// declares it lost, one heartbeat timeout after the election. A sole coordinator may stall for longer: there
/// is no other.
fn patience(heartbeat_timeout: Duration, coordinators: usize) -> Duration {
    if coordinators > 1 { heartbeat_timeout / 3 } else { heartbeat_timeout * 3 }
}

/// Sends statistics, which double as a heartbeat.
async fn tell(
    session: worker_session::Client,
    stats: WorkerStats,
    leaving: bool,
    deadline: Duration,
) -> std::result::Result<Heard, String> {
    let mut request = session.heartbeat_request();
    if let Err(error) = stats.write(request.get().init_stats()) {
        // Statistics are informational: a heartbeat without them is better than none.
        tracing::warn!(%error, "the statistics do not fit a heartbeat");
        request = session.heartbeat_request();
        request.get().init_stats().init_usage();
    }
    request.get().set_leaving(leaving);
    let answer = in_time("a heartbeat", deadline, request.send().promise).await?;
    let read = || {
        let named = answer.get()?.get_coordinators()?;
        let addresses = named.iter().take(COORDINATORS_MAX).map(|address| Ok(address?.to_string()?));
        Ok(Heard {
            coordinators: addresses.collect::<capnp::Result<_>>()?,
            drained: answer.get()?.get_drained(),
        })
    };
    read().map_err(|error| said(&error))
}

async fn report(
    session: worker_session::Client,
    shared: Rc<Shared>,
    reports: Vec<Report>,
    deadline: Duration,
) -> CompletedCall {
    let has_ended = |report: &&Report| matches!(report, Report::Task(report) if report.state.is_terminal());
    let ended: Vec<_> = reports.iter().filter(has_ended).map(Report::task).collect();
    if !ended.is_empty() {
        // Send a task's final statistics before its terminal report: clients read them once it arrives.
        let told = tell(session.clone(), shared.side.last_stats(&ended), false, deadline).await;
        if let Err(reason) = told {
            return CompletedCall::Reports(Err(reason));
        }
    }
    let mut request = session.report_request();
    if let Err(error) = write_reports(&reports, request.get()) {
        return CompletedCall::Reports(Err(error.to_string()));
    }
    CompletedCall::Reports(in_time("reports", deadline, request.send().promise).await.map(drop))
}

/// Writes a list of only task reports, or else all reports in order.
fn write_reports(reports: &[Report], form: worker_session::report_params::Builder<'_>) -> Result<()> {
    match Report::of_tasks_alone(reports) {
        Some(tasks) => write_list("reports", &tasks, |length| form.init_reports(length)),
        None => write_list("mixed", reports, |length| form.init_mixed(length)),
    }
}

async fn hand_in(
    session: worker_session::Client,
    parts: Vec<SnapshotReport>,
    deadline: Duration,
) -> CompletedCall {
    let mut request = session.snapshots_request();
    let form = request.get();
    if let Err(error) = write_list("reports", &parts, |length| form.init_reports(length)) {
        return CompletedCall::Snapshots(Err(error.to_string()));
    }
    drop(parts);
    CompletedCall::Snapshots(in_time("parts of snapshots", deadline, request.send().promise).await.map(drop))
}

async fn tell_progress(
    session: worker_session::Client,
    reports: Vec<PrefetchReport>,
    deadline: Duration,
) -> CompletedCall {
    let mut request = session.prefetched_request();
    let form = request.get();
    if write_list("reports", &reports, |length| form.init_reports(length)).is_ok() {
        // Older coordinators lack the call.
        let _ = in_time("the progress of a prefetch", deadline, request.send().promise).await;
    }
    CompletedCall::Progress
}

async fn want(
    session: worker_session::Client,
    tasks: Vec<(JobId, AttemptId)>,
    deadline: Duration,
) -> CompletedCall {
    let mut request = session.snapshots_wanted_request();
    let form = request.get();
    if let Err(error) = write_list("tasks", &tasks, |length| form.init_tasks(length)) {
        return CompletedCall::Waiting(Err(error.to_string()));
    }
    CompletedCall::Waiting(
        in_time("tasks that wait for a snapshot", deadline, request.send().promise).await.map(drop),
    )
}

/// Waits for the answer to a call.
async fn in_time<T>(
    what: &str,
    deadline: Duration,
    answer: impl Future<Output = capnp::Result<T>>,
) -> std::result::Result<T, String> {
    match timeout(deadline, answer).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(error)) => Err(said(&error)),
        Err(_) => Err(format!("{what} had no answer within {} ms", deadline.as_millis())),
    }
}

async fn answer_read(cluster: cluster::Client, read: ReadProgram) -> CompletedCall {
    let ReadProgram { digest, offset, length_max, mut reply } = read;
    let work = async {
        let mut request = cluster.read_program_request();
        let mut form = request.get();
        form.set_digest(&digest.0);
        form.set_offset(offset);
        form.set_length(length_max.min(PROGRAM_PART_BYTES_MAX));
        let response = request.send().promise.await.map_err(call_failed)?;
        let results = response.get().map_err(broken)?;
        let bytes = results.get_part().map_err(broken)?.to_vec();
        Ok(FilePart { bytes, size: results.get_size() })
    };
    let answer: Option<Result<FilePart>> = tokio::select! {
        answer = work => Some(answer),
        // The caller has stopped waiting.
        () = reply.closed() => None,
    };
    if let Some(answer) = answer {
        let _ = reply.send(answer);
    }
    CompletedCall::Read
}
