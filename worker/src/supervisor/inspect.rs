//! Diagnostics of the worker and its executors: thread dumps and stack samples.

use std::rc::Rc;

use flott_schema::ids::{AttemptId, JobId};
use flott_schema::stats::{SampledStack, ThreadInfo};
use flott_schema::wire::{broken, fields};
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

/// A request for the stacks of some tasks.
pub(super) struct Sampling {
    pub job: JobId,
    pub tasks: Vec<AttemptId>,
    pub answer: oneshot::Sender<Result<Vec<SampledStack>>>,
}

/// Forwards requests to executors while their callers wait.
pub(super) async fn serve(links: Rc<Links>, mut requests: mpsc::Receiver<Sampling>) {
    while let Some(Sampling { job, tasks, mut answer }) = requests.recv().await {
        let links = links.clone();
        spawn_local(async move {
            tokio::select! {
                stacks = sample(&links, job, &tasks) => drop(answer.send(stacks)),
                () = answer.closed() => {}
            }
        });
    }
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
