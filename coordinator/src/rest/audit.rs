//! The audit log: one JSON line per mutating request.
//!
//! Written by the leader, or by the coordinator that refused the request. Requests without a token are not
//! logged: they change nothing and could fill a disk.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use actix_web::http::StatusCode;
use actix_web::{HttpMessage, HttpRequest};
use flott_schema::calendar::date_text;
use flott_schema::config::options::COORDINATOR_AUDIT_LOG;
use flott_schema::ids::JobId;
use flott_schema::job::{JobSpec, OWNER_KEY};
use flott_security::{Person, Role};
use serde_json::{Map, Value};

use super::headers::FORWARDED;
use super::options::RestOptions;
use crate::sql_description::{DESCRIPTION_KEY, SqlDescription};

/// The caller with the cluster's secret, and the caller of a cluster without one.
pub(super) const CLUSTER: &str = "cluster";
pub(super) const ANYONE: &str = "anyone";
const STATEMENT_BYTES_MAX: usize = 8 << 10;

/// A sink for audit lines, without line terminators.
#[derive(Clone)]
pub struct Audit(Arc<dyn Fn(&str) + Send + Sync>);

impl Audit {
    /// The default name of the file, in the log folder.
    pub const FILE: &str = "flott-audit.log";

    /// Passes each line to `write`.
    pub fn new(write: impl Fn(&str) + Send + Sync + 'static) -> Self {
        Audit(Arc::new(write))
    }
}

impl Default for Audit {
    /// Lines go to the log of the process.
    fn default() -> Self {
        Audit::new(|line| tracing::info!(target: "flott_audit", "{line}"))
    }
}

impl fmt::Debug for Audit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Audit")
    }
}

/// Whether a file in a log folder is the audit log, or a rotated part of it.
pub(super) fn is_audit_log(name: &str, options: &RestOptions) -> bool {
    let named =
        options.setting(&COORDINATOR_AUDIT_LOG).and_then(|path| Path::new(path).file_name()?.to_str());
    [Audit::FILE].into_iter().chain(named).any(|file| name.starts_with(file))
}

/// The subject of a request whose path does not identify it.
pub(super) struct Subject(pub String);

/// For whom a job was submitted, and its SQL, which is free of secrets.
struct Submitted([(&'static str, Option<String>); 2]);

/// Sets the owner of a job, and records the job as the subject of the current request. Only who has the cluster's secret,
/// as the SQL gateway does, may name another owner.
pub(super) fn note_submission(request: &HttpRequest, job: JobId, spec: &mut JobSpec) {
    is_about(request, format!("job {job} '{}'", spec.graph.name));
    let Some(program) = &mut spec.program else { return };
    let named =
        program.configuration.extract_if(.., |(key, _)| key == OWNER_KEY).last().map(|(_, name)| name);
    let owner = match request.extensions().get::<Person>().map(|person| &*person.name) {
        Some(CLUSTER) => named,
        name => name.map(String::from),
    };
    let owner = owner.filter(|name| ![ANYONE, CLUSTER].contains(&&**name));
    program.configuration.extend(owner.clone().map(|name| (OWNER_KEY.into(), name)));
    let description = program.configuration.iter().find(|(key, _)| key == DESCRIPTION_KEY);
    let statement = description.and_then(|(_, text)| serde_json::from_str::<SqlDescription>(text).ok());
    let statement = statement.map(|SqlDescription { statement, .. }| {
        statement[..statement.floor_char_boundary(STATEMENT_BYTES_MAX)].to_string()
    });
    request.extensions_mut().insert(Submitted([("owner", owner), ("statement", statement)]));
}

/// Records the subject of the current request.
pub(super) fn is_about(request: &HttpRequest, subject: String) {
    request.extensions_mut().insert(Subject(subject));
}

impl Audit {
    /// Logs a request that was answered with `status`, or refused for a `reason`.
    pub(super) fn note(
        &self,
        request: &HttpRequest,
        person: &Person,
        now_ms: u64,
        status: StatusCode,
        reason: Option<&str>,
    ) {
        let peer = request.peer_addr().map_or_else(String::new, |peer| peer.to_string());
        let mut line = Map::new();
        let mut put = |name: &str, value: String| line.insert(name.into(), Value::String(value));
        put("time", time(now_ms));
        put("who", person.name.clone());
        put("role", person.role.to_string());
        put("from", peer);
        // A follower names the original client. Anyone could forge this, so it does not replace the caller.
        if let Some(client) = request.headers().get(FORWARDED).and_then(|client| client.to_str().ok()) {
            put("for", client.chars().take(64).collect());
        }
        // Omit parameters: a program's may contain secrets.
        put("what", format!("{} {}", request.method(), request.path()));
        if let Some(Subject(subject)) = request.extensions().get() {
            put("subject", subject.clone());
        }
        for (name, text) in request.extensions().get().iter().flat_map(|Submitted(facts)| facts) {
            text.iter().for_each(|text| _ = put(name, text.clone()));
        }
        if let Some(reason) = reason {
            put("reason", reason.chars().take(500).collect());
        }
        line.insert("result".into(), status.as_u16().into());
        (self.0)(&Value::Object(line).to_string());
    }
}

/// The identity used when access is open or the caller has the cluster secret.
pub(super) fn nobody_special(name: &str) -> Person {
    Person { name: name.into(), role: Role::Administer }
}

/// Formats a UTC timestamp as `2026-11-22T10:20:30.123Z`.
fn time(ms: u64) -> String {
    let (secs, ms) = (ms / 1_000, ms % 1_000);
    let (hour, minute, second) = (secs / 3_600 % 24, secs / 60 % 60, secs % 60);
    format!("{}T{hour:02}:{minute:02}:{second:02}.{ms:03}Z", date_text((secs / 86_400) as i64))
}

#[cfg(test)]
mod tests {
    #[test]
    fn moments_are_written_in_utc() {
        assert_eq!(super::time(951_825_599_007), "2000-02-29T11:59:59.007Z");
    }
}
