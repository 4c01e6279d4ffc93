//! `SHOW JOBS` and `STOP JOB`.

use flott::client::{Client, ClientError};
use flott_schema::calendar::date_text;
use flott_schema::config::options;
use flott_schema::{Error, Result};

use crate::output::SharedOutput;
use crate::settings::Resolved;
use crate::show;

fn client(settings: &Resolved) -> Result<Client> {
    crate::cluster::client(&settings.engine, "SHOW JOBS and STOP JOB need")
}

pub fn show_jobs(settings: &Resolved, output: &SharedOutput) -> Result<()> {
    let rows = client(settings)?.jobs().map_err(ClientError::into_error)?.into_iter().map(|job| {
        let (day, second) = (date_text(job.start_time / 86_400_000), job.start_time / 1000 % 86_400);
        let start = format!("{day}T{:02}:{:02}:{:02}Z", second / 3600, second / 60 % 60, second % 60);
        [job.jid, job.name, job.state, start].map(Some).into()
    });
    show::send(&["job id", "job name", "status", "start time"], &Vec::from_iter(rows), false, output)
}

pub fn stop_job(
    id: &str,
    (with_savepoint, with_drain): (bool, bool),
    only_of: Option<&str>,
    settings: &Resolved,
    output: &SharedOutput,
) -> Result<()> {
    let client = client(settings)?;
    let job = client.find_live_job(id)?.jid;
    if let Some(user) = only_of
        && client.get::<serde_json::Value>(&format!("/jobs/{job}")).map_err(ClientError::into_error)?["owner"]
            != user
    {
        return Err(Error::user(format!(
            "job {job} is not {user}'s, and the role 'sql' may stop only its own jobs"
        )));
    }
    if !with_savepoint {
        return client.cancel(&job).map_err(ClientError::into_error);
    }
    let folder = settings.engine.get(&options::SAVEPOINT_DIR)?;
    let stop = client
        .start_stop(&job, folder.as_deref(), with_drain, Default::default())
        .map_err(ClientError::into_error)?;
    let timeout = settings.engine.get(&options::CHECKPOINTING_TIMEOUT)?;
    let path =
        flott::commands::result_of(&client, Some(&job), &stop, &format!("the stop of job {job}"), timeout)?;
    show::names("savepoint path", [path], output)
}
