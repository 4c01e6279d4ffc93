//! Registry operations, independent of the API.

use std::sync::Arc;

use flott_schema::Result;

use super::cache::Cache;
use super::http::{Http, Sleep};
use super::settings::{Api, Settings};
use super::{apicurio, confluent};
use crate::schema::{Draft, Registered};

/// Schema cache capacity.
const SCHEMAS_MAX: usize = 1000;

/// The result of looking up a schema id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lookup {
    /// The schema was found.
    Found(Arc<Registered>),
    /// Not found, with the reason.
    Unknown(String),
}

/// Requests to one registry, with cached responses.
pub(crate) struct Requests {
    http: Http,
    api: Api,
    schemas: Cache<u64, Arc<Registered>>,
    registered: Cache<(String, Draft), u64>,
}

impl Requests {
    pub fn new(settings: Settings, sleep: Sleep) -> Self {
        Requests {
            api: settings.api,
            http: Http::new(settings, sleep),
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
