//! Hosts another API, the SQL gateway's, in a process of its own. Its callers need the role `sql` at least.

use std::sync::Arc;
use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::http::header::{self, HeaderValue};
use actix_web::web::{Bytes, Data, Payload};
use actix_web::{HttpRequest, HttpResponse};
use flott_schema::error::{ErrorCode, Labels};
use flott_security::Role;
use futures_util::future::LocalBoxFuture;
use tokio::time::timeout;

use super::error::ApiError;
use super::gate::{discard, recognise, require_role};
use super::options::RestOptions;
use super::origin::check_origin;

/// An admitted request.
pub struct Call {
    pub method: String,
    pub path: String,
    pub query: String,
    pub body: Bytes,
    /// The name that belongs to its token.
    pub caller: String,
    /// Whether its role allows only SQL.
    pub is_confined: bool,
}

/// A successful response.
#[derive(Clone)]
pub struct Reply {
    pub content_type: &'static str,
    pub body: Bytes,
}

/// A request with this header gets a failure's code, subject and remedy too. Flink's clients accept only `errors`.
const DETAILS: &str = "flott-error-details";

/// An HTTP status, the reason, and its labels.
#[derive(Clone, Debug)]
pub struct Refusal(pub u16, pub String, pub Labels);

impl Refusal {
    /// With the code that the status implies.
    pub fn new(status: u16, why: String) -> Self {
        let code = match status {
            401 | 403 => ErrorCode::AccessDenied,
            404 => ErrorCode::NotFound,
            429 | 503 => ErrorCode::Resources,
            500.. => ErrorCode::Internal,
            _ => ErrorCode::BadInput,
        };
        Refusal(status, why, code.error("").labels())
    }
}

/// An API.
pub trait Endpoint: Send + Sync {
    /// Must not block.
    fn answer(&self, call: Call) -> LocalBoxFuture<'_, Result<Reply, Refusal>>;
}

pub(super) struct Hosted {
    pub options: RestOptions,
    pub endpoint: Arc<dyn Endpoint>,
}

pub(super) async fn serve(request: HttpRequest, payload: Payload, hosted: Data<Hosted>) -> HttpResponse {
    let answered = match admit(&request, payload, &hosted.options).await {
        Ok(call) => hosted.endpoint.answer(call).await,
        Err(error) => Err(Refusal::new(error.status.as_u16(), error.message)),
    };
    let mut response = match answered {
        Ok(reply) => HttpResponse::Ok().content_type(reply.content_type).body(reply.body),
        Err(Refusal(status, why, labels)) => {
            let mut body = serde_json::json!({ "errors": [why] });
            if request.headers().contains_key(DETAILS) {
                body["error"] = serde_json::json!(labels);
            }
            HttpResponse::build(StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_REQUEST)).json(body)
        }
    };
    response.headers_mut().insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

async fn admit(request: &HttpRequest, payload: Payload, options: &RestOptions) -> Result<Call, ApiError> {
    let person = recognise(request, options)?;
    require_role(&person, Role::Sql)?;
    check_origin(request.headers(), options)?;
    let limit = options.content_length_max_bytes as usize;
    let too_large = || {
        ApiError::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("a request may have {} MiB; move long lists into tables", limit >> 20),
        )
    };
    let length =
        request.headers().get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
    if length > Some(limit) {
        discard(payload).await;
        return Err(too_large());
    }
    let body =
        match timeout(Duration::from_millis(options.idleness_timeout_ms), payload.to_bytes_limited(limit))
            .await
        {
            Ok(Ok(Ok(body))) => body,
            Ok(Err(_)) => return Err(too_large()),
            _ => return Err(ApiError::bad_request("the request's body was interrupted")),
        };
    let (method, path, query) =
        (request.method().to_string(), request.path().into(), request.query_string().into());
    Ok(Call { method, path, query, body, caller: person.name, is_confined: person.role == Role::Sql })
}
