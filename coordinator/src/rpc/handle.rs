//! The handle through which the process controls the control port and queries workers.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use flott_schema::answer::{FilePart, ProgramRun, ResultPiece};
use flott_schema::error::{Error, ErrorKind, Result};
use flott_schema::ids::{AttemptId, JobId, WorkerId};
use flott_schema::job::ProgramRef;
use flott_schema::stats::{LogFile, SampledStack, ThreadInfo};
use flott_schema::wire::fields::{list, text, write_list};
use flott_schema::wire::generated::control_capnp::{program_result, worker};
use flott_schema::wire::{Wire, broken, read_id};
use futures_util::future::BoxFuture;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;

use super::server::Server;
use super::stats::LiveStats;
use crate::live::AskWorkers;

/// A handle to the control port. Cheap to clone; dropping the last clone closes the port.
#[derive(Clone, Debug)]
pub struct RpcHandle {
    pub(super) address: SocketAddr,
    pub(super) asks: mpsc::Sender<Ask>,
    pub(super) stop: watch::Sender<bool>,
    pub(super) ended: watch::Receiver<()>,
    pub(super) stats: LiveStats,
    pub(super) refused: Arc<AtomicU64>,
    pub(super) ask_timeout_ms: u64,
    pub(super) program_timeout_ms: u64,
}

impl RpcHandle {
    /// The address that the port is bound to.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Statistics from heartbeats.
    pub fn stats(&self) -> LiveStats {
        self.stats.clone()
    }

    /// Number of rejected callers.
    pub fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }

    /// Closes the port and all connections. Workers keep their tasks running and look for a coordinator.
    pub fn stop(&self) {
        self.stop.send_replace(true);
    }

    /// Waits until the port is closed.
    pub async fn ended(&self) {
        // Nothing is ever sent; the sender is dropped with the thread.
        let _ = self.ended.clone().changed().await;
    }

    fn ask<T: Send + 'static>(
        &self,
        worker: WorkerId,
        deadline_ms: u64,
        question: impl FnOnce(oneshot::Sender<Result<T>>) -> Question,
    ) -> BoxFuture<'static, Result<T>> {
        let (reply, answer) = oneshot::channel();
        let ask = Ask { worker, question: question(reply) };
        let asks = self.asks.clone();
        let gone = || Error::new(ErrorKind::Io, "the control port is closed");
        let work = async move {
            asks.send(ask).await.map_err(|_| gone())?;
            answer.await.map_err(|_| gone())?
        };
        let late = move |_| {
            let text = format!("worker {} has not answered within {deadline_ms} ms", worker.0);
            Err(Error::new(ErrorKind::Io, text))
        };
        Box::pin(async move { timeout(Duration::from_millis(deadline_ms), work).await.unwrap_or_else(late) })
    }
}

impl AskWorkers for RpcHandle {
    fn list_threads(&self, worker: WorkerId) -> BoxFuture<'static, Result<Vec<ThreadInfo>>> {
        self.ask(worker, self.ask_timeout_ms, Question::ListThreads)
    }

    fn sample_stacks(
        &self,
        worker: WorkerId,
        job: JobId,
        tasks: Vec<AttemptId>,
    ) -> BoxFuture<'static, Result<Vec<SampledStack>>> {
        self.ask(worker, self.program_timeout_ms, |reply| Question::SampleStacks { job, tasks, reply })
    }

    fn sample_rows(
        &self,
        worker: WorkerId,
        job: JobId,
        request: String,
    ) -> BoxFuture<'static, Result<String>> {
        self.ask(worker, self.ask_timeout_ms, |reply| Question::SampleRows { job, request, reply })
    }

    fn fetch_result(
        &self,
        worker: WorkerId,
        job: JobId,
        token: u64,
    ) -> BoxFuture<'static, Result<ResultPiece>> {
        self.ask(worker, self.ask_timeout_ms, |reply| Question::FetchResult { job, token, reply })
    }

    fn list_logs(&self, worker: WorkerId) -> BoxFuture<'static, Result<Vec<LogFile>>> {
        self.ask(worker, self.ask_timeout_ms, Question::ListLogs)
    }

    fn read_log(
        &self,
        worker: WorkerId,
        name: String,
        offset: u64,
        length_max: u32,
    ) -> BoxFuture<'static, Result<FilePart>> {
        self.ask(worker, self.ask_timeout_ms, |reply| Question::ReadLog { name, offset, length_max, reply })
    }

    fn run_program(
        &self,
        worker: WorkerId,
        program: ProgramRef,
        rest_address: String,
        plan_only: bool,
    ) -> BoxFuture<'static, Result<ProgramRun>> {
        self.ask(worker, self.program_timeout_ms, |reply| Question::RunProgram {
            program,
            rest_address,
            plan_only,
            reply,
        })
    }
}

/// A request to a worker.
pub(super) struct Ask {
    worker: WorkerId,
    question: Question,
}

enum Question {
    ListThreads(oneshot::Sender<Result<Vec<ThreadInfo>>>),
    SampleStacks {
        job: JobId,
        tasks: Vec<AttemptId>,
        reply: oneshot::Sender<Result<Vec<SampledStack>>>,
    },
    SampleRows {
        job: JobId,
        request: String,
        reply: oneshot::Sender<Result<String>>,
    },
    FetchResult {
        job: JobId,
        token: u64,
        reply: oneshot::Sender<Result<ResultPiece>>,
    },
    ListLogs(oneshot::Sender<Result<Vec<LogFile>>>),
    ReadLog {
        name: String,
        offset: u64,
        length_max: u32,
        reply: oneshot::Sender<Result<FilePart>>,
    },
    RunProgram {
        program: ProgramRef,
        rest_address: String,
        plan_only: bool,
        reply: oneshot::Sender<Result<ProgramRun>>,
    },
}

impl Ask {
    /// Calls the worker and replies, on the port's thread. The call is cancelled if the requester stops
    /// waiting.
    pub(super) async fn answer(self, server: &Server) {
        let client = server.sessions.borrow().get(&self.worker).map(|session| session.client.clone());
        let client = client.ok_or_else(|| not_connected(self.worker));
        match self.question {
            Question::ListThreads(reply) => until_closed(reply, async { list_threads(client?).await }).await,
            Question::SampleStacks { job, tasks, reply } => {
                until_closed(reply, async { sample_stacks(client?, job, &tasks).await }).await;
            }
            Question::SampleRows { job, request, reply } => {
                until_closed(reply, async { sample_rows(client?, job, &request).await }).await;
            }
            Question::FetchResult { job, token, reply } => {
                until_closed(reply, async { fetch_result(client?, job, token).await }).await;
            }
            Question::ListLogs(reply) => until_closed(reply, async { list_logs(client?).await }).await,
            Question::ReadLog { name, offset, length_max, reply } => {
                until_closed(reply, async { read_log(client?, &name, offset, length_max).await }).await;
            }
            Question::RunProgram { program, rest_address, plan_only, reply } => {
                let call = async { run_program(client?, &program, &rest_address, plan_only).await };
                until_closed(reply, call).await;
            }
        }
    }
}

async fn until_closed<T>(mut reply: oneshot::Sender<Result<T>>, call: impl Future<Output = Result<T>>) {
    let answer = tokio::select! {
        answer = call => answer,
        () = reply.closed() => return,
    };
    let _ = reply.send(answer);
}

async fn list_logs(worker: worker::Client) -> Result<Vec<LogFile>> {
    let response = worker.list_logs_request().send().promise.await.map_err(call_failed)?;
    list("files", response.get().map_err(broken)?.get_files())
}

async fn list_threads(worker: worker::Client) -> Result<Vec<ThreadInfo>> {
    let response = worker.list_threads_request().send().promise.await.map_err(call_failed)?;
    list("threads", response.get().map_err(broken)?.get_threads())
}

async fn sample_stacks(worker: worker::Client, job: JobId, tasks: &[AttemptId]) -> Result<Vec<SampledStack>> {
    let mut request = worker.sample_stacks_request();
    job.write(request.get().init_job())?;
    write_list("tasks", tasks, |length| request.get().init_tasks(length))?;
    let response = request.send().promise.await.map_err(call_failed)?;
    list("stacks", response.get().map_err(broken)?.get_stacks())
}

async fn sample_rows(worker: worker::Client, job: JobId, wanted: &str) -> Result<String> {
    let mut request = worker.sample_rows_request();
    job.write(request.get().init_job())?;
    request.get().set_request(wanted);
    let response = request.send().promise.await.map_err(call_failed)?;
    flott_schema::wire::fields::text("sample", response.get().map_err(broken)?.get_sample())
}

async fn fetch_result(worker: worker::Client, job: JobId, token: u64) -> Result<ResultPiece> {
    let mut request = worker.fetch_result_request();
    job.write(request.get().init_job())?;
    request.get().set_token(token);
    let response = request.send().promise.await.map_err(call_failed)?;
    ResultPiece::read(response.get().and_then(|results| results.get_piece()).map_err(broken)?)
}

async fn read_log(worker: worker::Client, name: &str, offset: u64, length_max: u32) -> Result<FilePart> {
    let mut request = worker.read_log_request();
    let mut form = request.get();
    form.set_name(name);
    form.set_offset(offset);
    form.set_length(length_max);
    let response = request.send().promise.await.map_err(call_failed)?;
    let form = response.get().map_err(broken)?;
    Ok(FilePart { bytes: form.get_part().map_err(broken)?.to_vec(), size: form.get_size() })
}

async fn run_program(
    worker: worker::Client,
    program: &ProgramRef,
    rest_address: &str,
    plan_only: bool,
) -> Result<ProgramRun> {
    let mut request = worker.run_program_request();
    let mut form = request.get();
    program.write(form.reborrow().init_program())?;
    form.set_rest_address(rest_address);
    form.set_plan_only(plan_only);
    let response = request.send().promise.await.map_err(call_failed)?;
    let form = response.get().and_then(|results| results.get_result()).map_err(broken)?;
    match form.which().map_err(|error| broken(error.into()))? {
        program_result::Submitted(jobs) => {
            let jobs = jobs.map_err(broken)?;
            Ok(ProgramRun::Submitted(jobs.iter().map(|job| JobId(read_id(job))).collect()))
        }
        program_result::Plan(plan) => Ok(ProgramRun::Plan(text("plan", plan)?)),
        program_result::Failed(reason) => Err(Error::user(text("failed", reason)?)),
    }
}

/// Converts an RPC error to a local one: the worker's message without the library's prefix.
fn call_failed(error: capnp::Error) -> Error {
    let said = if error.extra.is_empty() { error.to_string() } else { error.extra };
    let said = said.strip_prefix("remote exception: ").map(str::to_string).unwrap_or(said);
    Error::new(ErrorKind::Io, said)
}

/// The error for a worker that is not registered here.
fn not_connected(worker: WorkerId) -> Error {
    Error::new(ErrorKind::Io, format!("worker {} is not connected to this coordinator", worker.0))
}
