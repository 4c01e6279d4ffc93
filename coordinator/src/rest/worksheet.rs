//! Proxies `/sql-gateway/..` to the SQL gateway, since the dashboard may call only its own coordinator.

use std::time::Duration;

use actix_web::web::Payload;
use actix_web::{HttpRequest, HttpResponse};
use flott_schema::config::AnyOption;
use flott_schema::config::options::{SQL_GATEWAY_ADDRESS, SQL_GATEWAY_PORT};
use flott_security::{Person, Role};
use tokio::time::timeout;

use super::api::Api;
use super::error::ApiError;
use super::forward::proxy;
use super::gate::require_role;
use super::origin::check_origin;

/// The gateway's path and query, if the request is for it.
pub(super) fn path<'a>(request: &'a HttpRequest, api: &Api) -> Option<&'a str> {
    let below = request.uri().path_and_query()?.as_str().strip_prefix(&api.options.url_prefix)?;
    below.strip_prefix("sql-gateway").filter(|path| path.starts_with('/') && !api.options.is_history)
}

pub(super) async fn pass(
    request: &HttpRequest,
    payload: Payload,
    path: &str,
    person: &Person,
    api: &Api,
) -> Result<HttpResponse, ApiError> {
    let options = &api.options;
    require_role(person, Role::Sql)?;
    check_origin(request.headers(), options)?;
    let host = options.setting(&SQL_GATEWAY_ADDRESS).ok_or_else(|| {
        ApiError::not_found(format!(
            "This cluster has no SQL gateway. Start it with: scripts/start-cluster.sh -D {}=localhost",
            SQL_GATEWAY_ADDRESS.key()
        ))
    })?;
    let port = options.setting(&SQL_GATEWAY_PORT).or(SQL_GATEWAY_PORT.default_text()).unwrap_or_default();
    let address = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    let answered = timeout(
        Duration::from_millis(options.request_deadline_ms),
        proxy(request, payload, ("SQL gateway", &address), path, api),
    );
    answered.await.unwrap_or_else(|_| {
        Err(ApiError::unavailable(format!("The SQL gateway at {address} does not answer")))
    })
}
