//! The paths and bodies of Flink's SQL Gateway REST API.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::operation::Status;
use super::pages::RowFormat;
use super::runner::{Request, WAIT_MAX, busy};
use super::sessions::{OpenSession, Sessions};
use super::{Answer, Call, Endpoint, Refusal, json_reply};
use crate::{prompt, secrets};

const VERSIONS: [&str; 4] = ["v1", "v2", "v3", "v4"];
/// How long the answer to a cancellation waits for the job to end.
const CANCEL_WAIT: Duration = Duration::from_secs(10);

#[derive(Deserialize)]
struct Opening {
    properties: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
struct Completion {
    statement: String,
    /// In UTF-16 units, as Java and JavaScript count.
    position: usize,
}

fn body<T: DeserializeOwned>(call: &Call) -> Answer<T> {
    let text = if call.body.is_empty() { b"{}" } else { &call.body[..] };
    serde_json::from_slice(text)
        .map_err(|error| Refusal::new(400, format!("the request's body is not valid: {error}")))
}

fn not_found(call: &Call) -> Refusal {
    Refusal::new(
        404,
        format!(
            "the SQL gateway has no {} {}; docs/book/sql-gateway.md lists its requests",
            call.method, call.path
        ),
    )
}

impl Endpoint for Sessions {
    fn answer(&self, call: Call) -> Pin<Box<dyn Future<Output = Answer> + '_>> {
        Box::pin(async move {
            let mut parts = call.path.split('/').filter(|part| !part.is_empty()).peekable();
            let version = parts.next_if(|part| VERSIONS.contains(part)).unwrap_or("v2");
            Ok(json_reply(match (&*call.method, &Vec::from_iter(parts)[..]) {
                ("GET", ["api_versions"]) => json!({"versions": VERSIONS.map(str::to_uppercase)}),
                ("GET", ["info"]) => json!({"productName": "Flott", "version": env!("CARGO_PKG_VERSION")}),
                ("POST", ["sessions"]) => {
                    let properties = body::<Opening>(&call)?.properties.into_iter().flatten().collect();
                    json!({"sessionHandle": self.open(&call, properties).await?})
                }
                ("DELETE", ["sessions", handle]) => {
                    self.get(handle, &call)?;
                    self.close(handle);
                    json!({"status": Status::Closed})
                }
                ("GET", ["sessions", session, "operations", operation, "result", token]) => {
                    let token = token
                        .parse()
                        .map_err(|_| Refusal::new(400, format!("the token '{token}' is no number")))?;
                    let format = RowFormat::in_query(&call.query)?;
                    let query = if version == "v1" && call.query.is_empty() {
                        String::new()
                    } else {
                        format!("?rowFormat={}", format.name())
                    };
                    let uri = |token| {
                        format!("/{version}/sessions/{session}/operations/{operation}/result/{token}{query}")
                    };
                    return self.get(session, &call)?.operation(operation)?.fetch(token, format, &uri).await;
                }
                (_, ["sessions", handle, rest @ ..]) => {
                    self.in_session(&*self.get(handle, &call)?, rest, &call).await?
                }
                _ => return Err(not_found(&call)),
            }))
        })
    }
}

impl Sessions {
    async fn in_session(&self, session: &OpenSession, path: &[&str], call: &Call) -> Answer<Value> {
        Ok(match (&*call.method, path) {
            ("GET", []) => {
                let pairs = session.mailbox.ask(|session| session.settings.pairs()).await?;
                json!({"properties": BTreeMap::from_iter(pairs.iter().map(|(key, value)| (key, secrets::shown(key, value))))})
            }
            ("POST", ["heartbeat"]) => json!({}),
            ("POST", ["statements"]) => json!({"operationHandle": self.submit(session, body(call)?)?.handle}),
            ("POST", ["configure-session"]) => {
                let mut request: Request = body(call)?;
                request.refuses_jobs = true;
                let operation = self.submit(session, request)?;
                let outcome = timeout(WAIT_MAX, operation.outcome()).await;
                session.close_operation(&operation.handle)?;
                outcome.map_err(|_| busy())??;
                json!({})
            }
            // A browser cannot send a body with GET.
            ("GET" | "POST", ["complete-statement"]) => {
                let Completion { statement, position } = body(call)?;
                let typed =
                    String::from_utf16_lossy(&Vec::from_iter(statement.encode_utf16().take(position)));
                json!({"candidates": session.mailbox.ask(move |session| prompt::completions(session, &typed)).await?})
            }
            ("GET", ["operations", handle, "status"]) => {
                json!({"status": session.operation(handle)?.status()})
            }
            ("POST", ["operations", handle, "cancel"]) => {
                let operation = session.operation(handle)?;
                if operation.is_active() {
                    operation.abort(Status::Canceled, "the statement was cancelled");
                    let _ = timeout(CANCEL_WAIT, operation.outcome()).await;
                }
                json!({"status": operation.status()})
            }
            ("DELETE", ["operations", handle, "close"]) => {
                session.close_operation(handle).map(|()| json!({"status": Status::Closed}))?
            }
            _ => return Err(not_found(call)),
        })
    }
}
