//! An entry of the route table, and a request's path parameters.

use flott_schema::ids::{JobId, VertexId};
use flott_schema::job::ProgramDigest;

use super::error::ApiError;
use super::route::{JobPart, ProcessPart, Route, SnapshotPart, VertexPart, hex};
use crate::machine::OperationId;

type Read = fn(&Filled<'_>) -> Result<Route, ApiError>;

/// A path of the API.
#[derive(Clone, Copy)]
pub(super) struct Entry {
    pub(super) method: &'static str,
    /// Path parameters start with a colon.
    pub(super) path: &'static str,
    /// Human-readable description.
    pub(super) what: &'static str,
    /// Query parameters.
    pub(super) parameters: &'static [&'static str],
    /// Fields of the body.
    pub(super) fields: &'static [&'static str],
    /// Whether the response is text rather than JSON.
    pub(super) is_text: bool,
    /// Whether only Flink supports this path.
    pub(super) is_absent: bool,
    /// Whether the response is archived when the job ends.
    pub(super) is_kept: bool,
    read: Read,
}

const fn entry(method: &'static str, path: &'static str, read: Read, what: &'static str) -> Entry {
    Entry {
        method,
        path,
        what,
        parameters: &[],
        fields: &[],
        is_text: false,
        is_absent: false,
        is_kept: false,
        read,
    }
}

pub(super) const fn get(path: &'static str, read: Read, what: &'static str) -> Entry {
    entry("GET", path, read, what)
}

/// A GET with a text response.
pub(super) const fn text(path: &'static str, read: Read, what: &'static str) -> Entry {
    Entry { is_text: true, ..entry("GET", path, read, what) }
}

pub(super) const fn post(path: &'static str, read: Read, what: &'static str) -> Entry {
    entry("POST", path, read, what)
}

pub(super) const fn patch(path: &'static str, read: Read, what: &'static str) -> Entry {
    entry("PATCH", path, read, what)
}

pub(super) const fn put(path: &'static str, read: Read, what: &'static str) -> Entry {
    entry("PUT", path, read, what)
}

pub(super) const fn delete(path: &'static str, read: Read, what: &'static str) -> Entry {
    entry("DELETE", path, read, what)
}

/// A part of Flink's API that Flott does not have, and why.
pub(super) const fn absent(method: &'static str, path: &'static str, why: &'static str) -> Entry {
    Entry { is_absent: true, ..entry(method, path, |it| Err(ApiError::not_found(it.entry.what)), why) }
}

impl Entry {
    /// Declares query parameters.
    pub(super) const fn asks(self, parameters: &'static [&'static str]) -> Self {
        Entry { parameters, ..self }
    }

    /// Declares body fields.
    pub(super) const fn takes(self, fields: &'static [&'static str]) -> Self {
        Entry { fields, ..self }
    }

    /// Archives the response when the job ends.
    pub(super) const fn kept(self) -> Self {
        Entry { is_kept: true, ..self }
    }

    /// Whether a path matches this entry.
    pub(super) fn fits(&self, parts: &[&str]) -> bool {
        let mut own = self.path.split('/').skip(1);
        let fits = |part: &&str| own.next().is_some_and(|own| own.starts_with(':') || own == *part);
        parts.iter().all(fits) && own.next().is_none()
    }

    /// Resolves a matching path to its route.
    pub(super) fn read(&self, parts: &[&str]) -> Result<Route, ApiError> {
        (self.read)(&Filled { entry: self, parts })
    }
}

/// A path that matches an entry.
pub(super) struct Filled<'a> {
    entry: &'a Entry,
    parts: &'a [&'a str],
}

impl Filled<'_> {
    /// The value of a path parameter.
    pub(super) fn text(&self, name: &str) -> &str {
        let place = self.entry.path.split('/').skip(1).position(|own| own.strip_prefix(':') == Some(name));
        place.and_then(|place| self.parts.get(place)).copied().unwrap_or_default()
    }

    fn unresolved(&self, name: &str) -> ApiError {
        let text = self.text(name);
        ApiError::parameters(format!("Cannot resolve path parameter ({name}) from value \"{text}\"."))
    }

    fn id(&self, name: &str) -> Result<u128, ApiError> {
        hex(self.text(name)).ok_or_else(|| self.unresolved(name))
    }

    pub(super) fn number<T: std::str::FromStr>(&self, name: &str) -> Result<T, ApiError> {
        self.text(name).parse().map_err(|_| self.unresolved(name))
    }

    pub(super) fn job_id(&self) -> Result<JobId, ApiError> {
        self.id("jobid").map(JobId)
    }

    pub(super) fn vertex_id(&self) -> Result<VertexId, ApiError> {
        self.id("vertexid").map(VertexId)
    }

    /// The trigger id.
    pub(super) fn operation(&self) -> Result<OperationId, ApiError> {
        self.id("triggerid").map(OperationId)
    }

    pub(super) fn checkpoint(&self) -> Result<u64, ApiError> {
        self.number("checkpointid")
    }

    /// The digest at the front of `<sha256>_<filename>`, the id of a stored program.
    pub(super) fn program(&self) -> Result<ProgramDigest, ApiError> {
        let text = self.text("jarid");
        let (digits, _) = text.split_once('_').unwrap_or((text, ""));
        digits.parse().map_err(|_| {
            ApiError::not_found(format!(
                "File {text} does not exist: the id of a program is '<sha256>_<filename>', see /jars"
            ))
        })
    }

    /// A log file by its name.
    pub(super) fn log(&self) -> ProcessPart {
        ProcessPart::Log(Some(self.text("filename").to_owned()))
    }

    pub(super) fn job(&self, part: JobPart) -> Result<Route, ApiError> {
        Ok(Route::Job(self.job_id()?, part))
    }

    /// A job addressed by its application id.
    pub(super) fn application(&self, part: JobPart) -> Result<Route, ApiError> {
        Ok(Route::Job(self.id("applicationid").map(JobId)?, part))
    }

    pub(super) fn cancel(&self, name: &str) -> Result<Route, ApiError> {
        self.id(name).map(JobId).map(Route::CancelJob)
    }

    pub(super) fn cancel_by_get(&self) -> Result<Route, ApiError> {
        self.job_id().map(Route::CancelJobByGet)
    }

    pub(super) fn snapshots(&self, part: SnapshotPart) -> Result<Route, ApiError> {
        Ok(Route::Snapshots(self.job_id()?, part))
    }

    pub(super) fn vertex(&self, part: VertexPart) -> Result<Route, ApiError> {
        Ok(Route::Vertex(self.job_id()?, self.vertex_id()?, part))
    }

    pub(super) fn worker(&self, part: ProcessPart) -> Result<Route, ApiError> {
        Ok(Route::Worker(self.text("taskmanagerid").to_owned(), part))
    }
}
