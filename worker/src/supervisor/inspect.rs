//! Queries of the worker and its executors: thread dumps, samples of stacks and rows, and pieces of results.

use std::rc::Rc;

use flott_schema::answer::ResultPiece;
use flott_schema::ids::{AttemptId, JobId};
use flott_schema::stats::{SampledStack, ThreadInfo};
use flott_schema::wire::{Wire, broken, fields};
use flott_schema::{Error, ErrorKind, Result};
use tokio::sync::{mpsc, oneshot};
use tokio::task::spawn_local;

use crate::supervisor::links::Links;
use crate::supervisor::statistics::Statistics;

/// The threads of this process and of its executors.
pub(super) fn threads(statistics: &Statistics) -> Vec<ThreadInfo> {
    let executors = statistics.snapshot().executors.into_iter().map(|it| (it.process, Some(it.job)));
    let of_process = |(process, job)| {
        flott_host::thread_states(process)
            .filter_map(move |(stat, wchan)| ThreadInfo::parse(process, job, &stat, &wchan))
    };
    [(std::process::id(), None)].into_iter().chain(executors).flat_map(of_process).collect()
}

/// A request to the executor of a job.
pub(super) enum Question {
    Stacks(JobId, Vec<AttemptId>, oneshot::Sender<Result<Vec<SampledStack>>>),
    Rows(JobId, String, oneshot::Sender<Result<String>>),
    Piece(JobId, u64, oneshot::Sender<Result<ResultPiece>>),
}

/// Forwards requests to executors while their callers wait.
pub(super) async fn serve(links: Rc<Links>, mut questions: mpsc::Receiver<Question>) {
    while let Some(question) = questions.recv().await {
        let links = links.clone();
        spawn_local(async move {
            match question {
                Question::Stacks(job, tasks, answer) => reply(answer, sample(&links, job, &tasks)).await,
                Question::Rows(job, request, answer) => reply(answer, rows(&links, job, &request)).await,
                Question::Piece(job, token, answer) => reply(answer, fetch(&links, job, token)).await,
            }
        });
    }
}

async fn reply<T>(mut answer: oneshot::Sender<T>, call: impl Future<Output = T>) {
    tokio::select! {
        value = call => drop(answer.send(value)),
        () = answer.closed() => {}
    }
}

async fn fetch(links: &Links, job: JobId, token: u64) -> Result<ResultPiece> {
    let Some(executor) = links.client_of(job) else { return Ok(ResultPiece::empty(token)) };
    let mut request = executor.fetch_result_request();
    request.get().set_token(token);
    let answer = request.send().promise.await.map_err(|error| Error::new(ErrorKind::Io, error.extra))?;
    ResultPiece::read(answer.get().and_then(|results| results.get_piece()).map_err(broken)?)
}

async fn sample(links: &Links, job: JobId, tasks: &[AttemptId]) -> Result<Vec<SampledStack>> {
    let Some(executor) = links.client_of(job) else { return Ok(Vec::new()) };
    let mut request = executor.sample_stacks_request();
    fields::write_list("tasks", tasks, |length| request.get().init_tasks(length))?;
    let answer = request.send().promise.await.map_err(|error| match error.kind {
        capnp::ErrorKind::Unimplemented => {
            Error::user("the program is built with a Flott that has no flame graphs; rebuild it")
        }
        _ => Error::new(ErrorKind::Io, error.extra),
    })?;
    fields::list("stacks", answer.get().map_err(broken)?.get_stacks())
}

async fn rows(links: &Links, job: JobId, wanted: &str) -> Result<String> {
    let Some(executor) = links.client_of(job) else { return Ok("{}".into()) };
    let mut request = executor.sample_rows_request();
    request.get().set_request(wanted);
    let answer = request.send().promise.await.map_err(|error| match error.kind {
        capnp::ErrorKind::Unimplemented => {
            Error::user("the job runs on a Flott that cannot show rows; upgrade it")
        }
        _ => Error::new(ErrorKind::Io, error.extra),
    })?;
    fields::text("sample", answer.get().map_err(broken)?.get_sample())
}
