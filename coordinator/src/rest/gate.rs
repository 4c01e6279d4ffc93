//! Middleware for every request: token, origin, forwarding to the leader, deadline.

use std::time::Duration;

use actix_web::http::header::{self, HeaderName, HeaderValue};
use actix_web::http::{Method, StatusCode};
use actix_web::web::{Data, Payload};
use actix_web::{HttpMessage, HttpRequest, HttpResponse};
use flott_security::{Person, Role};
use futures_util::StreamExt;
use tokio::time::timeout;

use super::answer::answer;
use super::api::Api;
use super::audit::{ANYONE, CLUSTER, is_audit_log, nobody_special};
use super::error::ApiError;
use super::forward::forward;
use super::headers::FORWARDED;
use super::options::RestOptions;
use super::origin::{changes, check_host, check_origin};
use super::page::page;
use super::path::segments;
use super::probe::probe;
use super::redact::{may_hold_data, without_data};
use super::route::{ProcessPart, Route, SnapshotPart};
use super::router::route;
use super::worksheet;
use crate::journal;

/// Sent with `/config`, so that the dashboard offers only what the caller may do.
const ROLE: HeaderName = HeaderName::from_static("x-flott-role");

/// How long an authenticated caller's body is drained before a refusal.
const DISCARD_MAX: Duration = Duration::from_secs(30);

/// Entry point for every request.
pub(super) async fn serve(request: HttpRequest, payload: Payload, api: Data<Api>) -> HttpResponse {
    let mut response = match respond(&request, payload, &api).await {
        Ok(response) => response,
        Err(error) => {
            tracing::debug!(
                path = request.path(),
                status = error.status.as_u16(),
                error = error.message,
                "request refused"
            );
            error.response()
        }
    };
    let headers = response.headers_mut();
    if let Ok(origin) = HeaderValue::from_str(&api.options.allow_origin)
        && !origin.is_empty()
    {
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    }
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    if response.status() == StatusCode::UNAUTHORIZED {
        let scheme = HeaderValue::from_static("Bearer realm=\"flott\"");
        response.headers_mut().insert(header::WWW_AUTHENTICATE, scheme);
    }
    response
}

async fn respond(request: &HttpRequest, payload: Payload, api: &Api) -> Result<HttpResponse, ApiError> {
    if request.method() == Method::OPTIONS {
        return preflight(request, api);
    }
    let parts = segments(request.path(), &api.options.url_prefix);
    if let Ok(Some(parts)) = &parts
        && let Some(file) = page(request, parts, &api.options)
    {
        return Ok(file);
    }
    if let Ok(Some(parts)) = &parts
        && let Some(answered) = probe(request, parts, &api.services).await
    {
        return answered;
    }
    let person = recognise(request, &api.options)?;
    if let Some(path) = worksheet::path(request, api) {
        return worksheet::pass(request, payload, path, &person, api).await;
    }
    let Some(parts) = parts? else {
        return Err(ApiError::not_found(format!("Not found: {}", request.path())));
    };
    let route = route(request.method(), &parts)?;
    request.extensions_mut().insert(person.clone());
    let is_change = changes(request.method(), &route);
    let answered = check_role(request.method(), &route, &person, &api.options);
    let mut answered = match answered {
        Ok(()) => pass(request, payload, api, (&route, person.role), is_change).await,
        Err(error) => {
            discard(payload).await;
            Err(error)
        }
    };
    if let Ok(response) = &mut answered
        && route == Route::Config
        && let Ok(role) = HeaderValue::from_str(&person.role.to_string())
    {
        response.headers_mut().insert(ROLE, role);
    }
    let is_worth_it = match route {
        Route::Job(..) => false,
        // A client fetches many times a second.
        Route::ResultPiece(..) => answered.as_ref().is_err_and(|error| error.status == StatusCode::FORBIDDEN),
        _ => is_change,
    };
    if is_worth_it && !request.extensions().contains::<HandedOn>() {
        let (status, reason) = match &answered {
            Ok(response) => (response.status(), None),
            Err(error) => (error.status, Some(error.message.as_str())),
        };
        api.options.audit.note(request, &person, (api.options.now_ms)(), status, reason);
    }
    answered
}

/// A client that is still sending would see a broken connection instead of a refusal.
pub(super) async fn discard(payload: Payload) {
    let _ = timeout(DISCARD_MAX, payload.all(|chunk| std::future::ready(chunk.is_ok()))).await;
}

/// Marks a response from the leader, which writes the audit line itself.
struct HandedOn;

async fn pass(
    request: &HttpRequest,
    payload: Payload,
    api: &Api,
    (route, role): (&Route, Role),
    is_change: bool,
) -> Result<HttpResponse, ApiError> {
    if is_change {
        check_origin(request.headers(), &api.options)?;
    } else {
        check_host(request.headers(), &api.options)?;
    }
    if is_change && api.options.is_history {
        return Err(ApiError::not_found("A history server shows jobs that have ended, and changes nothing."));
    }
    let deadline = Duration::from_millis(match route {
        // A program may be large and the link slow; stalls have their own timeout.
        Route::UploadProgram | Route::RunProgram(_) | Route::PlanProgram(_) => UPLOAD_DEADLINE_MS,
        // A new coordinator gets the state and all programs first.
        Route::AddCoordinator | Route::RemoveCoordinator(_) => UPLOAD_DEADLINE_MS,
        _ => api.options.request_deadline_ms,
    });
    let work = async {
        // Process metrics are local, and group status must be available without a leader.
        let is_own = matches!(route, Route::Prometheus | Route::Coordinators | Route::OpenApi);
        let leader = if is_own { None } else { leader(request, api).await? };
        match leader {
            None if role < Role::Operate && may_hold_data(route) => {
                without_data(answer(route, request, payload, api).await?).await
            }
            None => answer(route, request, payload, api).await,
            Some(leader) => {
                let mut roles = api.services.handle.watch_role();
                roles.mark_unchanged();
                let answered = tokio::select! {
                    answered = forward(request, payload, &leader, api) => answered?,
                    // A frozen leader never answers. A change is not given up, since it may have been made.
                    Ok(()) = roles.changed(), if !is_change => return Err(ApiError::unavailable("The leader is changing")),
                };
                request.extensions_mut().insert(HandedOn);
                Ok(answered)
            }
        }
    };
    timeout(deadline, work).await.unwrap_or_else(|_| {
        let waited = deadline.as_millis();
        Err(ApiError::unavailable(format!(
            "No answer to {} {} within {waited} ms",
            request.method(),
            request.path()
        )))
    })
}

/// Deadline for uploading or running a program.
const UPLOAD_DEADLINE_MS: u64 = 600_000;

/// The leader to forward to; `None` if this coordinator responds itself. Waits while there is no leader.
async fn leader(request: &HttpRequest, api: &Api) -> Result<Option<String>, ApiError> {
    let mut role = api.services.handle.watch_role();
    let wait = Duration::from_millis(api.options.request_deadline_ms / 2);
    let known = |role: &journal::Role| match role {
        journal::Role::Leader { .. } => true,
        journal::Role::Follower { leader } => leader.as_ref().is_some_and(|leader| !leader.rest.is_empty()),
    };
    let found = timeout(wait, role.wait_for(known)).await;
    match found.map(|role| role.map(|role| role.clone())) {
        Ok(Ok(journal::Role::Leader { .. })) => Ok(None),
        // Avoid a forwarding loop between two members that each think the other leads.
        Ok(Ok(journal::Role::Follower { leader: Some(leader) }))
            if !request.headers().contains_key(FORWARDED) =>
        {
            Ok(Some(leader.rest))
        }
        Ok(Err(_)) => Err(ApiError::unavailable("The coordinator has stopped.")),
        _ => Err(ApiError::unavailable(
            "Service temporarily unavailable due to an ongoing leader election. Please refresh.",
        )),
    }
}

/// Answers a CORS preflight. Only a configured origin may send requests that need one.
fn preflight(request: &HttpRequest, api: &Api) -> Result<HttpResponse, ApiError> {
    let origin = request.headers().get(header::ORIGIN);
    if ["", "*"].contains(&api.options.allow_origin.as_str())
        || origin.is_none_or(|origin| origin.as_bytes() != api.options.allow_origin.as_bytes())
    {
        return Err(ApiError::not_found(format!("Not found: {}", request.path())));
    }
    let mut response = HttpResponse::NoContent();
    let allowed: [(HeaderName, &str); 3] = [
        (header::ACCESS_CONTROL_ALLOW_METHODS, "GET, POST, PATCH, DELETE, PUT"),
        (header::ACCESS_CONTROL_ALLOW_HEADERS, "authorization, content-type"),
        (header::ACCESS_CONTROL_MAX_AGE, "600"),
    ];
    allowed.into_iter().for_each(|header| {
        response.insert_header(header);
    });
    Ok(response.finish())
}

/// Authenticates the caller. If tokens are configured, refuses a caller without one.
pub(super) fn recognise(request: &HttpRequest, options: &RestOptions) -> Result<Person, ApiError> {
    if options.token.is_none() && options.people.is_none() {
        return Ok(nobody_special(ANYONE));
    }
    let shown = request.headers().get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    let offered = match shown.and_then(|shown| shown.split_at_checked(7)) {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("bearer ") => rest.trim(),
        _ => {
            let how = "this cluster requires a token: send it as 'Authorization: Bearer <token>' (`security.token`)";
            return Err(ApiError::new(StatusCode::UNAUTHORIZED, how));
        }
    };
    if !options.token.is_none() && options.token.admits(offered) {
        return Ok(nobody_special(CLUSTER));
    }
    let known = options.people.as_ref().and_then(|people| people.who(offered));
    known.ok_or_else(|| ApiError::new(StatusCode::UNAUTHORIZED, "the token is not valid for this cluster"))
}

/// Refuses requests that the caller's role does not permit.
fn check_role(
    method: &Method,
    route: &Route,
    person: &Person,
    options: &RestOptions,
) -> Result<(), ApiError> {
    require_role(person, needed(method, route, options))
}

pub(super) fn require_role(person: &Person, needed: Role) -> Result<(), ApiError> {
    if person.role >= needed {
        return Ok(());
    }
    let Person { name, role } = person;
    let message = format!(
        "{name} has the role '{role}', and this needs '{needed}'; ask the cluster's administrator for a token with that role"
    );
    Err(ApiError::new(StatusCode::FORBIDDEN, message))
}

/// The role that a request needs. Mutating requests not listed here are cluster administration.
fn needed(method: &Method, route: &Route, options: &RestOptions) -> Role {
    match route {
        // A worker may share its log folder with a coordinator.
        Route::Coordinator(ProcessPart::Log(Some(name))) | Route::Worker(_, ProcessPart::Log(Some(name)))
            if is_audit_log(name, options) =>
        {
            Role::Administer
        }
        // These hold data.
        Route::UpgradeBasis(_) | Route::Rows(_) | Route::Rollback(_) => Role::Operate,
        Route::Coordinator(ProcessPart::Log(_) | ProcessPart::Stdout)
        | Route::Worker(_, ProcessPart::Log(_) | ProcessPart::Stdout) => Role::Operate,
        _ if !changes(method, route) => Role::See,
        Route::Submit
        | Route::Resubmit(_)
        | Route::Resync(_)
        | Route::CancelJob(_)
        | Route::CancelJobByGet(_)
        | Route::Job(..)
        | Route::ResultPiece(..)
        | Route::Snapshots(
            _,
            SnapshotPart::Checkpoint
            | SnapshotPart::Savepoint
            | SnapshotPart::Stop
            | SnapshotPart::Require
            | SnapshotPart::Rescale,
        )
        | Route::Dispose
        | Route::UploadProgram
        | Route::RunProgram(_)
        | Route::PlanProgram(_)
        | Route::DeleteProgram(_) => Role::Operate,
        _ => Role::Administer,
    }
}
