//! Handles the session's requests to the worker process.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use flott_schema::answer::{FilePart, ProgramRun, ResultPiece};
use flott_schema::ids::{AttemptId, JobId, WorkerId};
use flott_schema::job::ProgramRef;
use flott_schema::stats::{LogFile, SampledStack, ThreadInfo, WorkerStats};
use flott_schema::{Error, ErrorKind, Result};
use futures_util::future::BoxFuture;
use tokio::sync::{mpsc, oneshot};

use crate::session::WorkerSide;
use crate::supervisor::clients::ClientRun;
use crate::supervisor::inspect::{self, Question};
use crate::supervisor::logs::LogFolder;
use crate::supervisor::statistics::Statistics;

/// Answers coordinator requests.
pub(super) struct Side {
    pub logs: LogFolder,
    pub statistics: Statistics,
    pub clients: mpsc::Sender<ClientRun>,
    pub questions: mpsc::Sender<Question>,
    pub is_leaving: AtomicBool,
}

impl Side {
    fn ask<T: Send + 'static>(
        &self,
        question: impl FnOnce(oneshot::Sender<Result<T>>) -> Question,
    ) -> BoxFuture<'static, Result<T>> {
        let (answer, answered) = oneshot::channel();
        let (questions, question) = (self.questions.clone(), question(answer));
        Box::pin(async move {
            questions.send(question).await.map_err(|_| stopping())?;
            answered.await.map_err(|_| stopping())?
        })
    }
}

impl WorkerSide for Side {
    fn stats(&self) -> WorkerStats {
        self.statistics.take()
    }

    fn last_stats(&self, tasks: &[(JobId, AttemptId)]) -> WorkerStats {
        self.statistics.of(tasks)
    }

    fn confirmed(&self, worker: WorkerId, until: Instant) {
        self.statistics.note_lease(worker, until);
    }

    fn is_leaving(&self) -> bool {
        self.is_leaving.load(Ordering::Relaxed)
    }

    fn list_threads(&self) -> Vec<ThreadInfo> {
        inspect::threads(&self.statistics)
    }

    fn sample_stacks(
        &self,
        job: JobId,
        tasks: Vec<AttemptId>,
    ) -> BoxFuture<'static, Result<Vec<SampledStack>>> {
        self.ask(|answer| Question::Stacks(job, tasks, answer))
    }

    fn sample_rows(&self, job: JobId, request: String) -> BoxFuture<'static, Result<String>> {
        self.ask(|answer| Question::Rows(job, request, answer))
    }

    fn fetch_result(&self, job: JobId, token: u64) -> BoxFuture<'static, Result<ResultPiece>> {
        self.ask(|answer| Question::Piece(job, token, answer))
    }

    fn list_logs(&self) -> Result<Vec<LogFile>> {
        self.logs.list()
    }

    fn read_log(&self, name: &str, offset: u64, length_max: u32) -> Result<FilePart> {
        let (bytes, size) = self.logs.read(name, offset, length_max)?;
        Ok(FilePart { bytes, size })
    }

    fn run_program(
        &self,
        program: ProgramRef,
        rest_address: String,
        plan_only: bool,
    ) -> BoxFuture<'static, Result<ProgramRun>> {
        let clients = self.clients.clone();
        Box::pin(async move {
            let (answer, answered) = oneshot::channel();
            let wish = ClientRun { program, rest_address, plan_only, answer };
            clients.send(wish).await.map_err(|_| stopping())?;
            answered.await.map_err(|_| stopping())?
        })
    }
}

fn stopping() -> Error {
    Error::new(ErrorKind::Cancelled, "the worker is stopping")
}
