//! The executor's side of the connection to its worker: hello, orders, reports, statistics.

use std::cell::OnceCell;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use capnp_rpc::rpc_twoparty_capnp::Side;
use capnp_rpc::twoparty::VatNetwork;
use capnp_rpc::{RpcSystem, new_client};
use flott_schema::control::{Order, PrefetchReport, Report, SnapshotReport, ToWorker};
use flott_schema::error::ErrorKind;
use flott_schema::ids::{AttemptId, JobId, WorkerId};
use flott_schema::stats::TaskStats;
use flott_schema::wire::generated::control_capnp::{executor, executor_session, supervisor};
use flott_schema::wire::{Wire, fields, write_id};
use flott_schema::{Error, Result};
use tokio::io::{BufReader, BufWriter};
use tokio::net::UnixStream;
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, spawn_blocking, spawn_local};
use tokio_util::compat::{TokioAsyncReadCompatExt, TokioAsyncWriteCompatExt};

use crate::supervisor::control_socket::{PROTOCOL, reader_options};
use flott_runtime::metrics::JobMetrics;
use flott_runtime::stacks::profiler;

/// Capacity of the task runtime's order queue.
const ORDERS_MAX: usize = 256;

/// A connection on which the hello has been answered.
pub struct Session {
    /// The worker's id in the cluster.
    pub worker: WorkerId,
    /// The shared secret.
    pub token: String,
    /// Orders from the worker.
    pub orders: mpsc::Receiver<ToWorker>,
    /// Completes when the connection closes: the worker is gone.
    pub closed: JoinHandle<()>,
    /// Sends messages to the worker.
    pub speaker: Speaker,
    /// Set this to the tasks whose stacks the worker may sample.
    pub sampled: Rc<OnceCell<Arc<JobMetrics>>>,
}

/// Sends messages to the worker.
#[derive(Clone)]
pub struct Speaker(executor_session::Client);

impl Session {
    /// Connects to the worker and says hello. Must be called inside a `LocalSet`.
    pub async fn open(socket: &Path, job: JobId) -> Result<Self> {
        let stream = UnixStream::connect(socket).await;
        let stream = stream.map_err(|error| Error::io(format!("socket {}", socket.display()), error))?;
        let (read, write) = stream.into_split();
        let (read, write) = (BufReader::new(read), BufWriter::new(write));
        let network = VatNetwork::new(read.compat(), write.compat_write(), Side::Client, reader_options());
        let mut system = RpcSystem::new(Box::new(network), None);
        let worker: supervisor::Client = system.bootstrap(Side::Server);
        let closed = spawn_local(async move {
            if let Err(error) = system.await {
                tracing::warn!("connection to the worker: {error}");
            }
        });
        let (sender, orders) = mpsc::channel(ORDERS_MAX);
        let mut request = worker.register_request();
        let mut params = request.get();
        let sampled = Rc::new(OnceCell::new());
        params.set_executor(new_client(Orders { sender, sampled: sampled.clone() }));
        let mut hello = params.init_hello();
        hello.set_protocol(PROTOCOL);
        hello.set_version(env!("CARGO_PKG_VERSION"));
        write_id(job.0, hello.reborrow().init_job());
        hello.set_pid(std::process::id());
        let answer = request.send().promise.await.map_err(refused)?;
        let answer = answer.get().map_err(refused)?;
        Ok(Session {
            worker: WorkerId(answer.get_worker()),
            token: fields::text("token", answer.get_token())?,
            orders,
            closed,
            sampled,
            speaker: Speaker(answer.get_session().map_err(refused)?),
        })
    }
}

impl Speaker {
    /// Reports task state changes and final snapshots; returns once the worker has accepted them.
    pub async fn report(&self, reports: &[Report]) -> Result<()> {
        let mut request = self.0.report_request();
        match Report::of_tasks_alone(reports) {
            Some(tasks) => {
                fields::write_list("reports", &tasks, |length| request.get().init_reports(length))?;
            }
            None => fields::write_list("mixed", reports, |length| request.get().init_mixed(length))?,
        }
        request.send().promise.await.map(drop).map_err(refused)
    }

    /// Sends snapshot parts; returns once the worker has accepted them.
    pub async fn snapshots(&self, parts: &[SnapshotReport]) -> Result<()> {
        let mut request = self.0.snapshots_request();
        fields::write_list("reports", parts, |length| request.get().init_reports(length))?;
        request.send().promise.await.map(drop).map_err(refused)
    }

    /// Reports the tasks that wait for a snapshot.
    pub async fn snapshots_wanted(&self, tasks: &[(JobId, AttemptId)]) -> Result<()> {
        let mut request = self.0.snapshots_wanted_request();
        fields::write_list("tasks", tasks, |length| request.get().init_tasks(length))?;
        request.send().promise.await.map(drop).map_err(refused)
    }

    /// Reports the progress of a prefetch.
    pub async fn prefetched(&self, report: &PrefetchReport) -> Result<()> {
        let mut request = self.0.prefetched_request();
        report.write(request.get().init_report())?;
        request.send().promise.await.map(drop).map_err(refused)
    }

    /// Sends task statistics.
    pub async fn stats(&self, tasks: &[TaskStats]) -> Result<()> {
        let (mut request, lease) = (self.0.stats_request(), flott_dataflow::lease::Request::now());
        fields::write_list("tasks", tasks, |length| request.get().init_tasks(length))?;
        let answer = request.send().promise.await.map_err(refused)?;
        if let Ok(lease_ms) = u64::try_from(answer.get().map_err(refused)?.get_lease_ms()) {
            lease.granted(std::time::Duration::from_millis(lease_ms));
        }
        Ok(())
    }
}

fn refused(error: capnp::Error) -> Error {
    Error::new(ErrorKind::Io, format!("the worker: {}", error.extra))
}

/// The RPC object that the worker calls.
struct Orders {
    sender: mpsc::Sender<ToWorker>,
    sampled: Rc<OnceCell<Arc<JobMetrics>>>,
}

impl executor::Server for Orders {
    async fn sample_stacks(
        self: Rc<Self>,
        params: executor::SampleStacksParams,
        mut results: executor::SampleStacksResults,
    ) -> capnp::Result<()> {
        let failed = |error: Error| capnp::Error::failed(error.to_string());
        let wanted: Vec<AttemptId> = fields::list("tasks", params.get()?.get_tasks()).map_err(failed)?;
        let mut tasks = self.sampled.get().map_or_else(Vec::new, |job| job.tasks());
        tasks.retain(|task| wanted.contains(&task.attempt));
        let sampled = spawn_blocking(move || profiler::sample(&tasks)).await;
        let stacks = sampled.map_err(|error| failed(error.into()))?.map_err(failed)?;
        fields::write_list("stacks", &stacks, |length| results.get().init_stacks(length)).map_err(failed)
    }

    async fn sample_rows(
        self: Rc<Self>,
        params: executor::SampleRowsParams,
        mut results: executor::SampleRowsResults,
    ) -> capnp::Result<()> {
        let sample = super::rows::sample(params.get()?.get_request()?.to_str()?).await;
        results.get().set_sample(sample.map_err(|error| capnp::Error::failed(error.to_string()))?);
        Ok(())
    }

    async fn fetch_result(
        self: Rc<Self>,
        params: executor::FetchResultParams,
        mut results: executor::FetchResultResults,
    ) -> capnp::Result<()> {
        let piece = super::result::fetch(params.get()?.get_token());
        piece.write(results.get().init_piece()).map_err(|error| capnp::Error::failed(error.to_string()))
    }

    async fn order(
        self: Rc<Self>,
        params: executor::OrderParams,
        _results: executor::OrderResults,
    ) -> capnp::Result<()> {
        let order = params.get()?.get_order()?;
        let order = Order::read(order).map_err(|error| capnp::Error::failed(error.to_string()))?;
        let sent = self.sender.send(order.message).await;
        sent.map_err(|_| capnp::Error::failed("the executor is ending".into()))
    }
}
