//! Shared by both APIs: paths, response parsing and following schema references.

use flott_schema::{Error, Result};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;

use super::answers::Answer;
use super::http::{Http, Question};
use crate::schema::Referenced;

/// Maximum transitive references of a schema.
const REFERENCES_MAX: usize = 200;

/// The location of a referenced schema.
pub(crate) struct Pointer {
    pub name: String,
    /// The API path.
    pub path: String,
}

/// Parses the body of a successful response.
pub(crate) fn read<T: DeserializeOwned>(http: &Http, what: &str, answer: &Answer) -> Result<T> {
    if !answer.is_good() {
        return Err(answer.error(http.url(), what));
    }
    serde_json::from_str(&answer.text).map_err(|error| {
        Error::configuration(format!(
            "schema registry {}: {what}: the response is not from a schema registry ({error}); does the address end with the path of its \
             API, as in /apis/ccompat/v7?",
            http.url()
        ))
    })
}

/// Percent-encodes a path segment.
pub(crate) fn in_path(name: &str) -> String {
    const PLAIN: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
    utf8_percent_encode(name, PLAIN).to_string()
}

/// Fetches a schema's transitive references, dependencies first.
pub(crate) fn follow(
    http: &mut Http,
    pointers: Vec<Pointer>,
    fetch: fn(&mut Http, &Pointer) -> Result<(String, Vec<Pointer>)>,
) -> Result<Vec<Referenced>> {
    /// A schema whose own references are being followed.
    struct Open {
        schema: Option<Referenced>,
        left: std::vec::IntoIter<Pointer>,
    }
    let mut seen = std::collections::HashSet::new();
    let mut found = Vec::new();
    let mut open = vec![Open { schema: None, left: pointers.into_iter() }];
    while let Some(top) = open.last_mut() {
        let Some(pointer) = top.left.next() else {
            found.extend(open.pop().and_then(|top| top.schema));
            continue;
        };
        if !seen.insert(pointer.name.clone()) {
            continue;
        }
        if seen.len() > REFERENCES_MAX {
            return Err(Error::configuration(format!(
                "schema registry {}: a schema refers to more than {REFERENCES_MAX} others",
                http.url()
            )));
        }
        let (text, pointers) = fetch(http, &pointer)?;
        let schema = Some(Referenced { name: pointer.name, text });
        open.push(Open { schema, left: pointers.into_iter() });
    }
    Ok(found)
}

/// Sends a GET request.
pub(crate) fn get(http: &mut Http, what: &str, path: String) -> Result<Answer> {
    http.ask(what, &Question::get(path))
}
