//! Registry operations, independent of the API.

use std::sync::Arc;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;

use flott_schema::{Error, Result};

use super::answers::Answer;
use super::cache::Cache;
use super::http::{Http, Question};
use super::service::Line;
use super::settings::{Api, Settings};
use super::{apicurio, confluent};
use crate::schema::{Draft, Referenced, Registered};

/// Schema cache capacity.
const SCHEMAS_MAX: usize = 1000;
/// Maximum transitive references of a schema.
const REFERENCES_MAX: usize = 200;

/// The result of looking up a schema id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lookup {
    /// The schema was found.
    Found(Arc<Registered>),
    /// Not found, with the reason.
    Unknown(String),
}

/// The location of a referenced schema.
pub(crate) struct Pointer {
    pub name: String,
    /// The API path.
    pub path: String,
}

/// Requests to one registry, with cached responses.
pub(crate) struct Requests {
    http: Http,
    api: Api,
    schemas: Cache<u64, Arc<Registered>>,
    registered: Cache<(String, Draft), u64>,
}

impl Requests {
    pub fn new(settings: Settings, line: Arc<Line>) -> Self {
        Requests {
            api: settings.api,
            http: Http::new(settings, line),
            schemas: Cache::new(SCHEMAS_MAX),
            registered: Cache::new(SCHEMAS_MAX),
        }
    }

    pub fn schema(&mut self, id: u64) -> Result<Lookup> {
        if let Some(schema) = self.schemas.get(&id) {
            return Ok(Lookup::Found(schema.clone()));
        }
        let found = match self.api {
            Api::Confluent => confluent::schema(&mut self.http, id)?,
            Api::Apicurio => apicurio::schema(&mut self.http, id)?,
        };
        Ok(match found {
            Ok(schema) => {
                let schema = Arc::new(schema);
                self.schemas.insert(id, schema.clone());
                Lookup::Found(schema)
            }
            Err(reason) => Lookup::Unknown(format!(
                "schema id {id} is unknown to the registry {}: {reason}; was the message written with another registry?",
                self.http.url()
            )),
        })
    }

    /// Not cached: the latest version may change.
    pub fn latest(&mut self, subject: &str) -> Result<Arc<Registered>> {
        let schema = match self.api {
            Api::Confluent => confluent::latest(&mut self.http, subject)?,
            Api::Apicurio => apicurio::latest(&mut self.http, subject)?,
        };
        Ok(Arc::new(schema))
    }

    pub fn register(&mut self, subject: &str, draft: &Draft) -> Result<u64> {
        self.known(subject, draft, |requests| match requests.api {
            Api::Confluent => confluent::register(&mut requests.http, subject, draft),
            Api::Apicurio => apicurio::register(&mut requests.http, subject, draft),
        })
    }

    pub fn find(&mut self, subject: &str, draft: &Draft) -> Result<u64> {
        self.known(subject, draft, |requests| match requests.api {
            Api::Confluent => confluent::find(&mut requests.http, subject, draft),
            Api::Apicurio => apicurio::find(&mut requests.http, subject, draft),
        })
    }

    /// A schema's id, cached because all tasks of a sink request the same one.
    fn known(
        &mut self,
        subject: &str,
        draft: &Draft,
        ask: impl FnOnce(&mut Self) -> Result<u64>,
    ) -> Result<u64> {
        let key = (subject.to_string(), draft.clone());
        if let Some(id) = self.registered.get(&key) {
            return Ok(*id);
        }
        let id = ask(self)?;
        self.registered.insert(key, id);
        Ok(id)
    }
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
