//! An executor's lifecycle, from hello to exit.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use flott_dataflow::program::Program;
use flott_schema::Result;
use flott_schema::config::options::ExchangeCompression;
use flott_schema::control::{Report, SnapshotReport, ToCoordinator};
use flott_schema::ids::{AttemptId, JobId};
use flott_schema::snapshot::TaskSnapshot;
use flott_security::Tls;
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::executor::environment::Environment;
use crate::executor::incoming::incoming;
use crate::executor::session::{Session, Speaker};
use flott_runtime::exchange::{self, Compression, Exchange};
use flott_runtime::metrics::JobMetrics;
use flott_runtime::open_files;
use flott_runtime::service::{Worker, WorkerOptions};

/// Capacity of the task report queue.
const REPORTS_MAX: usize = 1024;
/// Maximum reports sent together.
const REPORTS_AT_ONCE: usize = 256;
/// Maximum bytes of inline state, not stored in files, in a snapshot part.
const STATE_BYTES_MAX: usize = 32 << 20;
/// The same limit for a final snapshot, which goes into the coordinators' log.
const LAST_STATE_BYTES_MAX: usize = 2 << 20;
/// How often task statistics are sent to the worker.
const STATS_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for sending the final statistics.
const LAST_STATS_DEADLINE: Duration = Duration::from_millis(500);
/// The exit status of an executor whose worker is gone.
const ORPHANED: i32 = 3;

/// Becomes the executor that `environment` describes and runs the tasks of `program` on the worker's orders.
/// The process exits when the job is released or the worker is gone, or on error with status 1 and the reason
/// on stderr.
pub fn run(environment: Environment, program: Program) -> ! {
    run_with(environment, program, async {})
}

/// Like [`run`], and polls `beside` on the executor's own thread.
pub fn run_with(
    environment: Environment,
    program: Program,
    beside: impl Future<Output = ()> + Send + 'static,
) -> ! {
    // The worker has normally raised the inherited limit, unless it was started another way.
    if let Some(complaint) = open_files::complaint(&open_files::raise_limit()) {
        eprintln!("{complaint}");
    }
    // A thread of its own: the caller may be inside another runtime.
    let thread = std::thread::Builder::new().name("flott-executor".into()).spawn(move || {
        actix::System::new().block_on(async {
            actix::spawn(beside);
            serve(environment, Arc::new(program)).await
        })
    });
    let ended = match thread {
        Ok(thread) => thread.join(),
        Err(error) => {
            eprintln!("the executor cannot start a thread: {error}");
            std::process::exit(1)
        }
    };
    match ended {
        Ok(Ok(())) => std::process::exit(0),
        Ok(Err(error)) => {
            eprintln!("{error}");
            std::process::exit(1)
        }
        // The panic message is already on stderr.
        Err(_) => std::process::exit(101),
    }
}

async fn serve(environment: Environment, program: Arc<Program>) -> Result<()> {
    let job = environment.job()?;
    flott_storage::configure(&environment.storage.0)?;
    let Session { worker, token, orders, closed, speaker, sampled } =
        Session::open(&environment.control, job).await?;
    actix::spawn(async move {
        let _ = closed.await;
        // Tasks must not outlive the worker, so exit without waiting or cleaning up.
        eprintln!("the worker is gone; its executor is exiting");
        // SAFETY: _exit takes an integer and does not return.
        unsafe { libc::_exit(ORPHANED) }
    });
    let exchange_options = exchange::ExchangeOptions {
        token,
        tls: environment.tls.clone().map(Tls::internal).transpose()?,
        window_bytes: environment.window_bytes,
        compression: match environment.compression {
            ExchangeCompression::None => Compression::None,
            ExchangeCompression::Lz4 => Compression::Lz4,
            ExchangeCompression::Zstd => Compression::Zstd,
        },
        connect_deadline: Duration::from_millis(environment.connect_timeout_ms),
        ..exchange::ExchangeOptions::new(job, worker)
    };
    let exchange = Exchange::start(exchange_options, incoming(&environment.data)?)?;
    let usual = WorkerOptions::new(worker, environment.slots);
    let options = WorkerOptions {
        snapshot_cache_bytes: environment.snapshot_cache_bytes.unwrap_or(usual.snapshot_cache_bytes),
        // A worker that knows no cache would not delete it.
        leaves_snapshot_cache: environment.snapshot_cache_bytes.is_some(),
        channel_capacity: environment.channel_capacity,
        spool_memory_bytes: environment.spool_memory_bytes,
        scratch: environment.scratch.clone(),
        // The worker eventually deletes that folder, even if an executor was killed.
        state_folder: environment.control.parent().map(PathBuf::from),
        ..usual
    };
    let (reports, outbox) = mpsc::channel(REPORTS_MAX);
    let (runtime, handle) = Worker::start(options, reports);
    let metrics = handle.add_program(job, program);
    sampled.get_or_init(|| metrics.clone());
    actix::spawn(forward_reports(outbox, speaker.clone(), metrics.clone(), job));
    actix::spawn(send_stats(speaker.clone(), metrics.clone(), job));
    runtime.with_exchange(exchange).run_job(orders, job).await;
    // Final statistics of short-lived tasks; not worth waiting for an unresponsive worker.
    let _ = timeout(LAST_STATS_DEADLINE, speaker.stats(&metrics.stats(job))).await;
    Ok(())
}

/// Forwards task reports to the worker in order, batching all that are queued.
async fn forward_reports(
    mut outbox: mpsc::Receiver<ToCoordinator>,
    speaker: Speaker,
    metrics: Arc<JobMetrics>,
    job: JobId,
) {
    let mut waiting = Vec::new();
    while outbox.recv_many(&mut waiting, REPORTS_AT_ONCE).await > 0 {
        let (mut reports, mut parts, mut wanted) = (Vec::new(), Vec::new(), Vec::new());
        let mut prefetched = None;
        for message in waiting.drain(..) {
            match message {
                ToCoordinator::TaskState(report) => reports.push(Report::Task(report)),
                ToCoordinator::Snapshot(snapshot) => {
                    let snapshot = sendable(snapshot);
                    match snapshot.is_last() {
                        true => reports.push(Report::LastSnapshot(snapshot)),
                        false => parts.push(*snapshot),
                    }
                }
                ToCoordinator::SnapshotWanted { job, attempt } => wanted.push((job, attempt)),
                ToCoordinator::Prefetch(report) => prefetched = Some(report),
                // The worker offers the slots, not the executor.
                ToCoordinator::Register { .. } => {}
            }
        }
        if let Err(error) = tell(&speaker, &metrics, job, &reports, &parts, &wanted).await {
            // Either the worker is gone and this process is about to exit, or the worker has lost track of
            // the tasks' states.
            eprintln!("a report did not reach the worker: {error}");
            // SAFETY: as above.
            unsafe { libc::_exit(ORPHANED) }
        }
        if let Some(report) = prefetched {
            // Older workers lack the call.
            let _ = speaker.prefetched(&report).await;
        }
    }
}

async fn tell(
    speaker: &Speaker,
    metrics: &JobMetrics,
    job: JobId,
    reports: &[Report],
    parts: &[SnapshotReport],
    wanted: &[(JobId, AttemptId)],
) -> Result<()> {
    // A message can hold only a few large parts.
    for part in parts {
        speaker.snapshots(std::slice::from_ref(part)).await?;
    }
    let has_ended = |report: &&Report| matches!(report, Report::Task(report) if report.state.is_terminal());
    let ended: Vec<AttemptId> = reports.iter().filter(has_ended).map(|report| report.task().1).collect();
    if !ended.is_empty() {
        // A task's final statistics precede its terminal report. If they cannot be sent, neither can the
        // report.
        let _ = speaker.stats(&metrics.stats_of(job, &ended)).await;
    }
    if !reports.is_empty() {
        speaker.report(reports).await?;
    }
    if !wanted.is_empty() {
        speaker.snapshots_wanted(wanted).await?;
    }
    Ok(())
}

/// Replaces a snapshot part with an error if it is too large for messages or the log.
fn sendable(mut report: Box<SnapshotReport>) -> Box<SnapshotReport> {
    let bytes_max = if report.is_last() { LAST_STATE_BYTES_MAX } else { STATE_BYTES_MAX };
    let bytes = report.result.as_ref().map_or(0, TaskSnapshot::inline_bytes);
    if bytes > bytes_max {
        let text = "bytes in its list states and its enumerator, which go into the manifest";
        report.result = Err(format!("the task has {bytes} {text}; the limit is {bytes_max}"));
    }
    report
}

async fn send_stats(speaker: Speaker, metrics: Arc<JobMetrics>, job: JobId) {
    let mut tick = interval(STATS_INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tick.tick().await;
        // Sent even without tasks, as a heartbeat.
        if speaker.stats(&metrics.stats(job)).await.is_err() {
            return;
        }
    }
}
