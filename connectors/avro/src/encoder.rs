//! Writing messages.

use std::any::Any;
use std::task::{Context, Poll};

use serde::Serialize;

use flott_connectors::message::{MessageEncoder, Taken};
use flott_registry::{Draft, Kind, Registration, Registry, Subject, Value};
use flott_schema::{Error, Result};

use crate::format::SINGLE_OBJECT;
use crate::schema::Schema;
use crate::typed::{self, short_name};
use crate::value::put;

/// Writes Avro messages: the bare record, unless a prefix is configured. Fields are matched by name; records
/// with fields in schema order encode fastest.
///
/// ```
/// use flott_avro::{AvroEncoder, Schema};
/// use flott_registry::{Registry, Subject};
/// # #[derive(Clone, serde::Serialize, serde::Deserialize)] struct Order { item: String }
/// let schema = Schema::of::<Order>("com.acme.Order")?;
/// let encoder = AvroEncoder::new(schema).to_registry(&Registry::new("http://localhost:8081"), Subject::topic("orders"));
/// # let _ = encoder; Ok::<(), flott_schema::Error>(())
/// ```
#[derive(Clone)]
#[must_use]
pub struct AvroEncoder {
    schema: Schema,
    front: Front,
}

/// The prefix of a record.
#[derive(Clone)]
enum Front {
    Nothing,
    Fingerprint([u8; 8]),
    Id(Box<Registration>),
}

impl AvroEncoder {
    /// Creates an encoder for `schema`.
    pub fn new(schema: Schema) -> Self {
        AvroEncoder { schema, front: Front::Nothing }
    }

    /// Prefixes messages with the schema's registry id, and registers the schema before the first message.
    pub fn to_registry(mut self, registry: &Registry, subject: Subject) -> Self {
        let draft = Draft::new(Kind::Avro, self.schema.text());
        self.front =
            Front::Id(Box::new(Registration::new(registry.clone(), subject.name(self.schema.name()), draft)));
        self
    }

    /// Disables registration: the schema must already be registered.
    pub fn without_registering(mut self) -> Self {
        if let Front::Id(registration) = self.front {
            self.front = Front::Id(Box::new(registration.has_to_be_there()));
        }
        self
    }

    /// Prefixes messages with the schema's fingerprint: Avro's single-object encoding.
    pub fn single_object(mut self) -> Self {
        self.front = Front::Fingerprint(self.schema.fingerprint());
        self
    }
}

/// Appends a record. A `Value` is encoded from the schema alone.
#[inline]
pub(crate) fn append<T: Serialize + 'static>(schema: &Schema, record: &T, bytes: &mut Vec<u8>) -> Result<()> {
    let begin = bytes.len();
    let written = match (record as &dyn Any).downcast_ref::<Value>() {
        None => typed::write(schema, record, bytes),
        Some(value) => put(schema.graph(), schema.graph().root, value, bytes),
    };
    written.map_err(|fault| {
        bytes.truncate(begin);
        Error::user(format!("a {} cannot be written as Avro's {}: {fault}", short_name::<T>(), schema.name()))
    })
}

impl<T: Serialize + 'static> MessageEncoder<T> for AvroEncoder {
    fn check(&self) -> Result<()> {
        if let Front::Id(registration) = &self.front { registration.check() } else { Ok(()) }
    }

    #[inline]
    fn encode(&mut self, record: &T, message: &mut Vec<u8>) -> Result<Taken> {
        let begin = message.len();
        match &self.front {
            Front::Nothing => {}
            Front::Fingerprint(fingerprint) => {
                message.extend(SINGLE_OBJECT);
                message.extend(fingerprint);
            }
            Front::Id(registration) => match registration.frame() {
                Some(frame) => message.extend(frame),
                None => return Ok(Taken::NotYet),
            },
        }
        append(&self.schema, record, message).inspect_err(|_| message.truncate(begin))?;
        Ok(Taken::Yes)
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<()>> {
        if let Front::Id(registration) = &mut self.front {
            registration.poll_ready(cx)
        } else {
            Poll::Ready(Ok(()))
        }
    }
}
