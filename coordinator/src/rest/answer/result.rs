//! Relays pieces of a job's result from its executor. The coordinator keeps nothing, so any leader can.

use actix_web::HttpResponse;
use actix_web::http::StatusCode;
use base64::prelude::{BASE64_STANDARD, Engine};
use flott_schema::answer::ResultPiece;
use flott_schema::control::TaskState;
use flott_schema::ids::JobId;
use serde_json::json;

use super::jobs::of_job;
use crate::rest::api::Api;
use crate::rest::error::ApiError;

/// The piece at `token`. It is empty unless the job's last vertex, which holds the result, is running.
pub(super) async fn piece(api: &Api, job: JobId, token: u64) -> Result<HttpResponse, ApiError> {
    let worker = of_job(api, job, |_, record| {
        let task = record.vertices().last()?.tasks().first()?;
        (task.state() == TaskState::Running).then_some(task.slot()?.worker)
    });
    let piece = match worker.await? {
        Some(worker) => api.services.workers.fetch_result(worker, job, token).await,
        None => Ok(ResultPiece::empty(token)),
    };
    // Not 503, which clients take for an election.
    let piece = piece.map_err(|error| ApiError::new(StatusCode::BAD_GATEWAY, error.to_string()))?;
    if !piece.starts_at(token) {
        let message = format!(
            "The result of job {job} is at token {}, not {token}; only one client may read it.",
            piece.next
        );
        return Err(ApiError::new(StatusCode::CONFLICT, message));
    }
    let data = BASE64_STANDARD.encode(&piece.bytes);
    Ok(super::json(&json!({ "data": data, "last": piece.is_last, "next": piece.next })))
}
