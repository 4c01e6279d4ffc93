//! Apicurio's own API, version 2. A subject is an artifact: `orders-value` in the group `default`, or `group/artifact`.

use serde::{Deserialize, Serialize};

use flott_schema::{Error, Result};

use super::answers::Answer;
use super::fetch::{Pointer, follow, get, in_path, read};
use super::http::{Http, Question};
use crate::schema::{Draft, Kind, Registered};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Meta {
    global_id: u64,
    version: String,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Reference {
    #[serde(default)]
    group_id: Option<String>,
    artifact_id: String,
    #[serde(default)]
    version: Option<String>,
    name: String,
}

/// A schema with its references.
#[derive(Serialize)]
struct Extended<'a> {
    content: &'a str,
    references: Vec<Reference>,
}

/// The schema, or why there is none.
pub fn schema(http: &mut Http, id: u64) -> Result<Result<Registered, String>> {
    let what = format!("schema with global id {id}");
    let answer = get(http, &what, format!("/ids/globalIds/{id}"))?;
    if answer.is_missing() {
        return Ok(Err(answer.reason()));
    }
    let text = content(http, &what, answer)?;
    let pointers = references(http, &what, &format!("/ids/globalIds/{id}"))?;
    let references = follow(http, pointers, fetch)?;
    Ok(Ok(Registered { id, kind: guess(&text), text, references }))
}

pub fn latest(http: &mut Http, subject: &str) -> Result<Registered> {
    let what = format!("latest version of subject '{subject}'");
    let answer = get(http, &what, format!("{}/meta", artifact(subject)))?;
    let meta: Meta = read(http, &what, &answer)?;
    schema(http, meta.global_id)?.map_err(|reason| Error::configuration(format!("{what}: {reason}")))
}

pub fn register(http: &mut Http, subject: &str, draft: &Draft) -> Result<u64> {
    put(http, subject, draft).map(|meta| meta.global_id)
}

fn put(http: &mut Http, subject: &str, draft: &Draft) -> Result<Meta> {
    let references = references_of(http, draft, put)?;
    let what = format!("registering under subject '{subject}'");
    let (group, name) = split(subject);
    let path = format!("/groups/{}/artifacts?ifExists=RETURN_OR_UPDATE", in_path(group));
    let mut question = question(path, draft, references)?;
    question.headers.push(("X-Registry-ArtifactId", name.to_string()));
    question.headers.push(("X-Registry-ArtifactType", draft.kind.word().to_string()));
    let answer = http.ask(&what, &question)?;
    read(http, &what, &answer)
}

pub fn find(http: &mut Http, subject: &str, draft: &Draft) -> Result<u64> {
    look_up(http, subject, draft).map(|meta| meta.global_id)
}

fn look_up(http: &mut Http, subject: &str, draft: &Draft) -> Result<Meta> {
    let references = references_of(http, draft, look_up)?;
    let what = format!("the schema of this job under subject '{subject}'");
    let answer =
        http.ask(&what, &question(format!("{}/meta?canonical=true", artifact(subject)), draft, references)?)?;
    read(http, &what, &answer)
}

/// A schema's references, with their registry versions.
fn references_of(
    http: &mut Http,
    draft: &Draft,
    place: fn(&mut Http, &str, &Draft) -> Result<Meta>,
) -> Result<Vec<Reference>> {
    let reference = |name: &str, subject: &str, version: String| {
        let (group, artifact) = split(subject);
        Reference {
            // References leave the default group unnamed.
            group_id: (group != "default").then(|| group.into()),
            artifact_id: artifact.into(),
            version: Some(version),
            name: name.into(),
        }
    };
    let known = draft.references.iter().map(|to| reference(&to.name, &to.subject, to.version.to_string()));
    let mut all: Vec<Reference> = known.collect();
    for import in &draft.imports {
        let meta = place(http, &import.subject, &import.draft)?;
        all.push(reference(&import.name, &import.subject, meta.version));
    }
    Ok(all)
}

fn question(path: String, draft: &Draft, references: Vec<Reference>) -> Result<Question> {
    if references.is_empty() {
        let content_type =
            if draft.kind == Kind::Protobuf { "application/x-protobuf" } else { "application/json" };
        return Ok(Question::post(path, content_type, draft.text.clone()));
    }
    let body = serde_json::to_string(&Extended { content: &draft.text, references })
        .map_err(|error| Error::internal(format!("a schema cannot be written as JSON: {error}")))?;
    Ok(Question::post(path, "application/create.extended+json", body))
}

fn content(http: &Http, what: &str, answer: Answer) -> Result<String> {
    if answer.is_good() { Ok(answer.text) } else { Err(answer.error(http.url(), what)) }
}

fn references(http: &mut Http, what: &str, path: &str) -> Result<Vec<Pointer>> {
    let answer = get(http, what, format!("{path}/references"))?;
    // Releases that predate references lack this endpoint.
    if answer.is_missing() {
        return Ok(Vec::new());
    }
    let references: Vec<Reference> = read(http, what, &answer)?;
    let path = |to: &Reference| {
        let group = to.group_id.as_deref().unwrap_or("default");
        let version = to.version.as_deref().map(|version| format!("/versions/{}", in_path(version)));
        format!(
            "/groups/{}/artifacts/{}{}",
            in_path(group),
            in_path(&to.artifact_id),
            version.unwrap_or_default()
        )
    };
    Ok(references.into_iter().map(|to| Pointer { path: path(&to), name: to.name }).collect())
}

fn fetch(http: &mut Http, pointer: &Pointer) -> Result<(String, Vec<Pointer>)> {
    let what = format!("referenced schema '{}'", pointer.name);
    let answer = get(http, &what, pointer.path.clone())?;
    let text = content(http, &what, answer)?;
    let pointers = references(http, &what, &pointer.path)?;
    Ok((text, pointers))
}

fn split(subject: &str) -> (&str, &str) {
    subject.split_once('/').unwrap_or(("default", subject))
}

fn artifact(subject: &str) -> String {
    let (group, name) = split(subject);
    format!("/groups/{}/artifacts/{}", in_path(group), in_path(name))
}

/// The API returns the schema without its type; only Protobuf schemas are not JSON.
fn guess(text: &str) -> Kind {
    let begins_as_json = text.trim_start().starts_with(['{', '[', '"']);
    match begins_as_json {
        false => Kind::Protobuf,
        true if text.contains("\"$schema\"") => Kind::Json,
        true => Kind::Avro,
    }
}
