//! Reads the archived responses of evicted jobs.

use flott_schema::error::{Error, Result};
use tokio::task::spawn_blocking;

use super::api::Api;
use super::body::Body;
use super::error::ApiError;
use super::path::segments;
use super::route::Route;
use crate::archive::Shelf;
use crate::machine::ClusterState;

/// Accesses the archive on a blocking thread.
pub(super) async fn at_the_shelf<T: Send + 'static>(
    shelf: &Shelf,
    work: impl FnOnce(&Shelf) -> Result<T> + Send + 'static,
) -> Result<T> {
    let shelf = shelf.clone();
    let worked = spawn_blocking(move || work(&shelf)).await;
    worked.map_err(|error| Error::internal(format!("the archive task ended: {error}")))?
}

/// The archived response for an evicted job; `None` if the route names no job or was not archived.
pub(super) async fn again(
    api: &Api,
    route: &Route,
    path: &str,
) -> Option<std::result::Result<Body, ApiError>> {
    let shelf = api.options.shelf.as_ref()?;
    let (Route::Job(job, _) | Route::Snapshots(job, _) | Route::Vertex(job, ..)) = route else { return None };
    let job = *job;
    if !shelf.has(job) {
        return None;
    }
    // If the job is still known, the live response stands.
    let is_known = move |state: &ClusterState| state.job(job).is_some();
    if api.services.handle.read("job", is_known).await.unwrap_or(true) {
        return None;
    }
    let answers = match at_the_shelf(shelf, move |shelf| shelf.answers(job)).await {
        Ok(answers) => answers?,
        Err(error) => return Some(Err(error.into())),
    };
    let path = format!("/{}", segments(path, &api.options.url_prefix).ok()??.join("/"));
    Some(match answers.get(&path) {
        Some(json) => Ok(Body(json.clone().into_bytes())),
        None => Err(ApiError::not_found(format!("Job {job} has ended, and {path} was not archived."))),
    })
}
