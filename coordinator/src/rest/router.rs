//! Maps paths to routes.

use actix_web::http::Method;

use super::error::ApiError;
use super::route::Route;
use super::table::ENTRIES;

/// Resolves method and segments to a route. An unsupported method yields 404, as in Flink.
pub(super) fn route(method: &Method, segments: &[String]) -> Result<Route, ApiError> {
    let parts: Vec<&str> = segments.iter().map(String::as_str).collect();
    // HEAD is routed like GET.
    let asked = if *method == Method::HEAD { "GET" } else { method.as_str() };
    if let Some(route) = find(asked, &parts) {
        return route;
    }
    let others = ["GET", "POST", "PATCH", "DELETE", "PUT"];
    let known = others.into_iter().filter(|other| matches!(find(other, &parts), Some(Ok(_))));
    let known: Vec<&str> = known.collect();
    Err(ApiError::not_found(match (asked, known.as_slice()) {
        // As in Flink, which falls back to looking for a dashboard file.
        ("GET", []) => format!("Unable to load requested file /{}.", parts.join("/")),
        (_, []) => format!("Not found: /{}", parts.join("/")),
        (_, known) => format!("Not found: /{} answers {} only", parts.join("/"), known.join(" and ")),
    }))
}

fn find(method: &str, parts: &[&str]) -> Option<Result<Route, ApiError>> {
    let found = ENTRIES.iter().find(|entry| entry.method == method && entry.fits(parts));
    found.map(|entry| entry.read(parts))
}
