//! Health probes for process supervisors such as Kubernetes. They reveal no cluster data, and need neither a
//! token nor a leader.

use actix_web::http::Method;
use actix_web::{HttpRequest, HttpResponse};

use super::error::ApiError;
use super::services::Services;
use crate::journal::Role;

/// Liveness: the event loop responds.
const LIVE: &str = "livez";
/// Readiness: this coordinator is the leader or knows it.
const READY: &str = "readyz";

/// The response, if `request` is a probe. `parts` is its path.
pub(super) async fn probe(
    request: &HttpRequest,
    parts: &[String],
    services: &Services,
) -> Option<Result<HttpResponse, ApiError>> {
    let [name] = parts else { return None };
    if ![Method::GET, Method::HEAD].contains(request.method()) {
        return None;
    }
    let is_well = match name.as_str() {
        LIVE => services.handle.read("liveness", |_| ()).await.map_err(ApiError::from),
        READY => match services.handle.role() {
            Role::Leader { .. } => Ok(()),
            Role::Follower { leader: Some(leader) } if !leader.rest.is_empty() => Ok(()),
            Role::Follower { .. } => Err(ApiError::unavailable("there is currently no leader")),
        },
        _ => return None,
    };
    Some(is_well.map(|()| HttpResponse::Ok().json(serde_json::json!({ "status": "ok" }))))
}
