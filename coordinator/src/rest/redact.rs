//! Takes users' data out of answers for those who may only see. The text of a failure often quotes a row.

use actix_web::HttpResponse;
use actix_web::body::to_bytes;
use actix_web::http::StatusCode;
use serde_json::Value;

use super::answer::body;
use super::body::Body;
use super::error::ApiError;
use super::route::{JobPart, Route};

const HIDDEN: &str = "(the text may hold data, and needs the role 'operate')";
const TEXTS: [&str; 6] =
    ["stacktrace", "stack-trace", "message", "failure_message", "last-failure", "reason"];

pub(super) fn may_hold_data(route: &Route) -> bool {
    match route {
        Route::Job(_, part) => {
            matches!(
                part,
                JobPart::Exceptions | JobPart::ApplicationExceptions | JobPart::Result | JobPart::Figures
            )
        }
        _ => matches!(route, Route::JobsHealth | Route::Upgrade(_) | Route::Snapshots(..)),
    }
}

pub(super) async fn without_data(response: HttpResponse) -> Result<HttpResponse, ApiError> {
    if response.status() != StatusCode::OK {
        return Ok(response);
    }
    let bytes = to_bytes(response.into_body()).await.ok();
    let mut answer: Value = bytes
        .and_then(|bytes| serde_json::from_slice(&bytes).ok())
        .ok_or_else(|| ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, "The answer cannot be redacted"))?;
    redact(&mut answer);
    Ok(body(Body::of(&answer)))
}

fn redact(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(redact),
        Value::Object(members) => {
            members.remove("frequent-keys");
            // Of the reasons of scaling, only this one quotes data.
            if members.get("cause").is_some_and(|cause| cause != "HOT_KEY") {
                return;
            }
            for (name, member) in members {
                match (&**name, member) {
                    ("failureLabels", Value::Object(labels)) => labels.retain(|label, _| label == "code"),
                    ("failure-cause" | "failureCause", cause @ Value::Object(_)) => {
                        *cause = super::body::throwable(cause["class"].as_str().unwrap_or_default(), HIDDEN)
                    }
                    (name, Value::String(text)) if TEXTS.contains(&name) && !text.is_empty() => {
                        *text = HIDDEN.into()
                    }
                    (_, member) => redact(member),
                }
            }
        }
        _ => {}
    }
}
