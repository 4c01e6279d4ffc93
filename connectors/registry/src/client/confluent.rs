//! Confluent's API.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use flott_schema::{Error, Result};

use super::fetch::{Pointer, follow, get, in_path, read};
use super::http::{Http, Question};
use crate::schema::{Draft, Kind, Reference, Registered};

const JSON: &str = "application/vnd.schemaregistry.v1+json";

#[derive(Deserialize)]
struct Stored {
    id: Option<u64>,
    schema: String,
    #[serde(rename = "schemaType")]
    kind: Option<String>,
    references: Option<Vec<Reference>>,
}

#[derive(Serialize)]
struct New<'a> {
    schema: &'a str,
    // Old Avro-only registries require the type to be omitted.
    #[serde(rename = "schemaType", skip_serializing_if = "Option::is_none")]
    kind: Option<&'a str>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    references: &'a [Reference],
}

#[derive(Deserialize)]
struct Id {
    id: u64,
}

/// The schema, or why there is none.
pub fn schema(http: &mut Http, id: u64) -> Result<Result<Registered, String>> {
    let what = format!("schema id {id}");
    let answer = get(http, &what, format!("/schemas/ids/{id}"))?;
    if answer.is_missing() {
        return Ok(Err(answer.reason()));
    }
    let stored = read(http, &what, &answer)?;
    complete(http, &what, Some(id), stored).map(Ok)
}

pub fn latest(http: &mut Http, subject: &str) -> Result<Registered> {
    let what = format!("latest version of subject '{subject}'");
    let answer = get(http, &what, format!("/subjects/{}/versions/latest", in_path(subject)))?;
    let stored = read(http, &what, &answer)?;
    complete(http, &what, None, stored)
}

pub fn register(http: &mut Http, subject: &str, draft: &Draft) -> Result<u64> {
    let references = references(http, draft, true)?;
    let what = format!("registering under subject '{subject}'");
    post::<Id>(http, &what, format!("/subjects/{}/versions", in_path(subject)), draft, &references)
        .map(|found| found.id)
}

pub fn find(http: &mut Http, subject: &str, draft: &Draft) -> Result<u64> {
    let references = references(http, draft, false)?;
    version(http, subject, draft, &references).map(|found| found.id)
}

/// The registry id and version of a job's schema.
#[derive(Deserialize)]
struct Version {
    id: u64,
    version: i32,
}

fn version(http: &mut Http, subject: &str, draft: &Draft, references: &[Reference]) -> Result<Version> {
    let what = format!("the schema of this job under subject '{subject}'");
    post(http, &what, format!("/subjects/{}", in_path(subject)), draft, references)
}

/// A schema's references, with their registry versions.
fn references(http: &mut Http, draft: &Draft, registers: bool) -> Result<Vec<Reference>> {
    let mut all = draft.references.clone();
    for import in &draft.imports {
        if registers {
            register(http, &import.subject, &import.draft)?;
        }
        let within = references(http, &import.draft, false)?;
        let Version { version, .. } = version(http, &import.subject, &import.draft, &within)?;
        all.push(Reference { name: import.name.clone(), subject: import.subject.clone(), version });
    }
    Ok(all)
}

fn post<T: DeserializeOwned>(
    http: &mut Http,
    what: &str,
    path: String,
    draft: &Draft,
    references: &[Reference],
) -> Result<T> {
    let kind = (draft.kind != Kind::Avro).then(|| draft.kind.word());
    let new = New { schema: &draft.text, kind, references };
    let body = serde_json::to_string(&new)
        .map_err(|error| Error::internal(format!("a schema cannot be written as JSON: {error}")))?;
    let answer = http.ask(what, &Question::post(path, JSON, body))?;
    read(http, what, &answer)
}

fn complete(http: &mut Http, what: &str, id: Option<u64>, stored: Stored) -> Result<Registered> {
    let Some(kind) = Kind::from_word(stored.kind.as_deref()) else {
        let kind = stored.kind.unwrap_or_default();
        return Err(Error::unsupported(format!(
            "schema registry {}: {what}: it is of the type {kind}, which is not supported",
            http.url()
        )));
    };
    let Some(id) = id.or(stored.id) else {
        return Err(Error::configuration(format!(
            "schema registry {}: {what}: the answer has no id",
            http.url()
        )));
    };
    let references = follow(http, pointers(stored.references), fetch)?;
    Ok(Registered { id, kind, text: stored.schema, references })
}

fn fetch(http: &mut Http, pointer: &Pointer) -> Result<(String, Vec<Pointer>)> {
    let what = format!("referenced schema '{}'", pointer.name);
    let answer = get(http, &what, pointer.path.clone())?;
    let stored: Stored = read(http, &what, &answer)?;
    Ok((stored.schema, pointers(stored.references)))
}

fn pointers(references: Option<Vec<Reference>>) -> Vec<Pointer> {
    let path = |to: &Reference| format!("/subjects/{}/versions/{}", in_path(&to.subject), to.version);
    references.into_iter().flatten().map(|to| Pointer { path: path(&to), name: to.name }).collect()
}
