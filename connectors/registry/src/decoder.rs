//! A decoder of messages whose schemas are in a registry, for any format.

use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use flott_connectors::bad_record::Undecodable;
use flott_connectors::message::{MessageDecoder, Taken};
use flott_dataflow::batch::Record;
use flott_schema::Result;

use crate::client::{Call, Lookup, Registry};
use crate::frame::split_frame;
use crate::schema::Registered;

/// Maximum prepared schemas that a task caches.
const SCHEMAS_MAX: usize = 1000;
/// How long an id is cached as unknown: a schema may reach a registry instance after its first messages reach
/// the job.
const UNKNOWN_FOR: Duration = Duration::from_secs(1);

/// Decodes the payload after the schema id.
pub trait Body: 'static {
    /// The decoded record type.
    type Record: Record;
    /// A schema prepared for decoding.
    type Schema: 'static;

    /// Prepares a schema for decoding. An error applies to every message with that schema.
    fn prepare(&self, schema: &Registered) -> Result<Self::Schema, String>;

    /// Appends a message's records, or nothing on error.
    fn decode(
        &mut self,
        schema: &Self::Schema,
        message: &[u8],
        records: &mut Vec<Self::Record>,
    ) -> Result<(), Undecodable>;
}

/// Why messages with an id cannot be decoded.
struct Unusable {
    why: String,
    /// When this entry expires, if the registry may get the schema later.
    until: Option<Instant>,
}

type Prepared<B> = Rc<Result<<B as Body>::Schema, Unusable>>;

/// Reads each message's id prefix, fetches the schema once, and lets [`Body`] decode the rest.
pub struct RegistryDecoder<B: Body> {
    registry: Registry,
    body: B,
    /// The previous message's schema, which the next one usually shares.
    last: Option<(u64, Prepared<B>)>,
    schemas: std::collections::HashMap<u64, Prepared<B>>,
    wanted: Option<(u64, Call<Lookup>)>,
}

impl<B: Body> RegistryDecoder<B> {
    /// For messages whose schemas are in `registry`.
    pub fn new(registry: Registry, body: B) -> Self {
        RegistryDecoder { registry, body, last: None, schemas: Default::default(), wanted: None }
    }

    /// Decodes a message whose id is carried elsewhere, such as in a header.
    #[inline]
    pub fn decode_with_id(
        &mut self,
        id: u64,
        message: &[u8],
        records: &mut Vec<B::Record>,
    ) -> Result<Taken, Undecodable> {
        if self.last.as_ref().is_none_or(|(last, _)| *last != id) && !self.turn_to(id) {
            return Ok(Taken::NotYet);
        }
        match self.last.as_ref().map(|(_, schema)| &**schema) {
            Some(Ok(schema)) => self.body.decode(schema, message, records).map(|()| Taken::Yes),
            Some(Err(Unusable { why, until })) if until.is_none_or(|until| Instant::now() < until) => {
                Err(Undecodable(why.clone()))
            }
            _ => {
                self.last = None;
                self.schemas.remove(&id);
                self.turn_to(id);
                Ok(Taken::NotYet)
            }
        }
    }

    /// Returns whether the schema is cached, and requests it if not.
    #[cold]
    fn turn_to(&mut self, id: u64) -> bool {
        if let Some(schema) = self.schemas.get(&id) {
            self.last = Some((id, schema.clone()));
            return true;
        }
        if self.wanted.as_ref().is_none_or(|(wanted, _)| *wanted != id) {
            self.wanted = Some((id, self.registry.schema(id)));
        }
        false
    }
}

impl<B: Body> MessageDecoder for RegistryDecoder<B> {
    type Record = B::Record;

    #[inline]
    fn decode(&mut self, message: &[u8], records: &mut Vec<B::Record>) -> Result<Taken, Undecodable> {
        let (id, body) = split_frame(self.registry.frame_of_messages(), message)?;
        self.decode_with_id(id, body, records)
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<()>> {
        let Some((id, call)) = &mut self.wanted else { return Poll::Ready(Ok(())) };
        let (id, Poll::Ready(found)) = (*id, Pin::new(call).poll(cx)) else { return Poll::Pending };
        self.wanted = None;
        let schema = match found? {
            Lookup::Found(schema) => self.body.prepare(&schema).map_err(|why| Unusable {
                why: format!("schema id {id} of the registry {}: {why}", self.registry.url()),
                until: None,
            }),
            // This is a bad record, not a job failure: the user's policy applies.
            Lookup::Unknown(why) => Err(Unusable { why, until: Some(Instant::now() + UNKNOWN_FOR) }),
        };
        if self.schemas.len() >= SCHEMAS_MAX {
            self.schemas.clear();
        }
        self.schemas.insert(id, Rc::new(schema));
        Poll::Ready(Ok(()))
    }
}
