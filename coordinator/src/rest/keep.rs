//! Archiving of ended jobs: responses are rendered once, when the job ends, and served after the coordinators
//! have evicted it.

use std::collections::BTreeSet;
use std::time::Duration;

use actix_web::web::Data;
use flott_schema::error::Result;
use flott_schema::ids::JobId;
use tokio::time::{Instant, sleep, timeout};

use super::answer::kept_answer;
use super::api::Api;
use super::archived::at_the_shelf;
use super::body::{self, Body};
use super::error::ApiError;
use super::table::ENTRIES;
use crate::archive::{Part, Shelf};
use crate::machine::{ClusterState, JobRecord};

/// Poll interval for ended jobs.
const LOOK: Duration = Duration::from_secs(1);

/// Timeout for the final poll.
const LAST_LOOK: Duration = Duration::from_secs(5);

/// Jobs archived per round; requests are served in between.
const JOBS_AT_ONCE: usize = 16;

/// Limit on one job's archived responses; the rest are omitted.
const JOB_BYTES_MAX: usize = 64 << 20;

/// Maintains the archive while the server runs.
pub(super) async fn run(api: Data<Api>, shelf: Shelf) {
    let (mut done, mut due, mut last) = (BTreeSet::new(), Instant::now(), String::new());
    loop {
        let now = Instant::now();
        let mut outcome = Ok(());
        // A history server only reads.
        let keeps = !api.options.is_history && api.services.handle.role().term().is_some();
        if now >= due {
            due = now + shelf.refresh_interval();
            outcome = refresh(&api, &shelf, keeps).await;
        }
        if keeps && outcome.is_ok() {
            outcome = keep_ended(&api, &shelf, &mut done).await;
        }
        match outcome {
            Ok(()) => last.clear(),
            Err(error) => {
                let text = error.to_string();
                if text != last {
                    tracing::warn!(%error, "completed jobs are not kept or listed as they should be");
                    last = text;
                }
                // Back off: failures tend to persist.
                sleep(shelf.refresh_interval()).await;
            }
        }
        sleep(LOOK).await;
    }
}

/// On shutdown, archives jobs that ended since the last poll.
pub(super) async fn finish(api: &Api) {
    let Some(shelf) = api.options.shelf.as_ref().filter(|_| !api.options.is_history) else { return };
    if api.services.handle.role().term().is_none() {
        return;
    }
    match timeout(LAST_LOOK, keep_ended(api, shelf, &mut BTreeSet::new())).await {
        Ok(Err(error)) => tracing::warn!(%error, "completed jobs are not kept"),
        Err(_) => tracing::warn!("completed jobs are not kept: the storage does not answer"),
        Ok(Ok(())) => {}
    }
}

async fn refresh(api: &Api, shelf: &Shelf, tidies: bool) -> Result<()> {
    let now_ms = (api.options.now_ms)();
    at_the_shelf(shelf, move |shelf| {
        shelf.refresh(now_ms)?;
        if tidies {
            shelf.tidy(now_ms)?;
        }
        Ok(())
    })
    .await
}

/// Archives jobs that ended since the last poll. `done` holds those already archived here, which may since
/// have been deleted.
async fn keep_ended(api: &Api, shelf: &Shelf, done: &mut BTreeSet<JobId>) -> Result<()> {
    let ended = |state: &ClusterState| {
        let ended = state.jobs().filter(|job| job.state().is_terminal());
        ended.filter_map(|job| Some((job.entered_ms(job.state())?, job.id()))).collect::<Vec<_>>()
    };
    // A stopping coordinator no longer answers.
    let Ok(ended) = api.services.handle.read("ended jobs", ended).await else { return Ok(()) };
    let known: BTreeSet<JobId> = ended.iter().map(|(_, job)| *job).collect();
    done.retain(|job| known.contains(job));
    let missing = shelf.missing(ended, (api.options.now_ms)());
    let missing: Vec<JobId> =
        missing.into_iter().filter(|job| !done.contains(job)).take(JOBS_AT_ONCE).collect();
    for job in missing {
        if let Ok(parts) = parts(api, job).await {
            at_the_shelf(shelf, move |shelf| shelf.put(job, &parts)).await?;
        }
        done.insert(job);
    }
    Ok(())
}

/// All responses to archive for a job.
async fn parts(api: &Api, job: JobId) -> std::result::Result<Vec<Part>, ApiError> {
    let now_ms = (api.options.now_ms)();
    let known = move |state: &ClusterState| {
        let record: &JobRecord = state.job(job)?;
        let vertices: Vec<String> =
            record.graph().vertices.iter().map(|vertex| vertex.id.to_string()).collect();
        let checkpoints: Vec<String> = record.checkpoints().history().map(|one| one.id.to_string()).collect();
        Some((body::overview_of(record, now_ms), vertices, checkpoints))
    };
    let known = api.services.handle.read("ended job", known).await?;
    let (overview, vertices, checkpoints) = known.ok_or_else(|| ApiError::no_job(job))?;
    let part = |path: &str, Body(json): Body| {
        Some(Part { path: path.to_owned(), json: String::from_utf8(json).ok()? })
    };
    let mut parts: Vec<Part> = part("/jobs/overview", overview).into_iter().collect();
    let mut bytes = 0;
    for entry in ENTRIES.iter().filter(|entry| entry.is_kept) {
        for path in filled(entry.path, job, &vertices, &checkpoints) {
            let segments: Vec<&str> = path.split('/').skip(1).collect();
            // Skip what this job lacks, such as checkpoints.
            let Ok(answer) = kept_answer(api, &entry.read(&segments)?).await else { continue };
            bytes += answer.0.len();
            if bytes > JOB_BYTES_MAX {
                tracing::warn!(%job, path, "the job is so large that not all of it is kept");
                return Ok(parts);
            }
            parts.extend(part(&path, answer));
        }
    }
    Ok(parts)
}

/// Expands a path template for every vertex and checkpoint.
fn filled(path: &str, job: JobId, vertices: &[String], checkpoints: &[String]) -> Vec<String> {
    let mut paths = vec![path.replace(":jobid", &job.to_string())];
    for (name, values) in [(":vertexid", vertices), (":checkpointid", checkpoints)] {
        if path.contains(name) {
            let fill = |path: String| values.iter().map(move |value| path.replace(name, value));
            paths = paths.into_iter().flat_map(fill).collect();
        }
    }
    paths
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_filled_for_each_vertex_and_checkpoint() {
        let [a, b, one] = ["a", "b", "1"].map(str::to_owned);
        let of = |path| filled(path, JobId(1), &[a.clone(), b.clone()], std::slice::from_ref(&one));
        let job = JobId(1).to_string();
        assert_eq!(of("/jobs/:jobid/config"), [format!("/jobs/{job}/config")]);
        assert_eq!(
            of("/jobs/:jobid/details/:checkpointid/subtasks/:vertexid"),
            [format!("/jobs/{job}/details/1/subtasks/a"), format!("/jobs/{job}/details/1/subtasks/b")]
        );
        assert!(filled("/jobs/:jobid/vertices/:vertexid", JobId(1), &[], &[]).is_empty());
    }
}
