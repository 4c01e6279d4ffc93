//! Reading messages.

use std::any::{Any, TypeId};
use std::marker::PhantomData;
use std::task::{Context, Poll};

use derive_where::derive_where;
use flott_connectors::bad_record::Undecodable;
use flott_connectors::message::{MessageDecoder, MessageFormat, Taken};
use flott_dataflow::batch::Record;
use flott_registry::value::Projection;
use flott_registry::{Body, Registered, Registry, RegistryDecoder, Value};
use flott_schema::{Error, Result};

use crate::binary::{Fault, Input};
use crate::plan::Plan;
use crate::schema::Schema;
use crate::typed::{Take, short_name};
use crate::value;

/// The single-object marker; the schema fingerprint follows it.
pub(crate) const SINGLE_OBJECT: [u8; 2] = [0xc3, 0x01];

/// Avro messages, each a record of type `T`. With [`Value`] as `T`, the schema determines the fields.
///
/// ```
/// use flott_avro::{AvroMessages, Value};
/// use flott_registry::Registry;
/// # #[derive(Clone, serde::Serialize, serde::Deserialize)] struct Order {}
/// let registry = Registry::new("http://localhost:8081");
/// let orders = AvroMessages::<Order>::from_registry(&registry);
/// let anything = AvroMessages::<Value>::from_registry(&registry);
/// # let _ = (orders, anything);
/// ```
#[derive_where(Clone)]
#[must_use]
pub struct AvroMessages<T> {
    schemas: Schemas,
    reader: Reader,
    record: PhantomData<fn() -> T>,
}

/// How records are read, whichever schema they were written with.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reader {
    pub schema: Option<Schema>,
    /// With a projection: whether the schema gives only its aliases and defaults.
    pub only_amends: bool,
    pub projection: Option<Projection>,
    pub ignores_trailing_bytes: bool,
}

/// The source of writer schemas.
#[derive(Clone)]
enum Schemas {
    Given(Schema),
    Registry(Box<Registry>),
    SingleObject(Vec<Schema>),
}

impl<T: Record> AvroMessages<T> {
    fn with(schemas: Schemas) -> Self {
        AvroMessages { schemas, reader: Reader::default(), record: PhantomData }
    }

    /// Messages that are the bare record, written with this schema.
    pub fn with_schema(schema: Schema) -> Self {
        AvroMessages::with(Schemas::Given(schema))
    }

    /// Messages prefixed with their schema's registry id.
    pub fn from_registry(registry: &Registry) -> Self {
        AvroMessages::with(Schemas::Registry(Box::new(registry.clone())))
    }

    /// Messages in Avro's own single-object encoding, written with one of these schemas.
    pub fn single_object(schemas: impl IntoIterator<Item = Schema>) -> Self {
        AvroMessages::with(Schemas::SingleObject(schemas.into_iter().collect()))
    }

    /// Sets the reader schema: records get its fields, whichever version they were written with. Missing
    /// fields get their default, and renamed ones are matched by alias. Without it, the record type decides:
    /// `#[serde(default)]`, `#[serde(alias = "...")]`.
    pub fn read_as(mut self, schema: Schema) -> Self {
        self.reader.schema = Some(schema);
        self
    }

    /// Accepts messages that go on after the record, as those of a writer that has appended fields do. A message
    /// of an unrelated schema is then more likely to be misread than refused.
    pub fn ignore_trailing_bytes(mut self) -> Self {
        self.reader.ignores_trailing_bytes = true;
        self
    }
}

impl AvroMessages<Value> {
    /// Decodes only the fields of the projection. Types that Kafka Connect or Debezium has named get their meaning.
    pub fn project(mut self, projection: Projection) -> Self {
        self.reader.projection = Some(projection);
        self
    }
}

impl<T: Record> MessageFormat for AvroMessages<T> {
    type Record = T;
    type Decoder = AvroDecoder<T>;

    fn check(&self) -> Result<()> {
        match &self.schemas {
            Schemas::Given(_) => Ok(()),
            Schemas::Registry(registry) => registry.check(),
            Schemas::SingleObject(schemas) if schemas.is_empty() => {
                Err(Error::configuration("Avro: reading single objects requires their possible schemas")
                    .with_remedy("provide at least one"))
            }
            Schemas::SingleObject(_) => Ok(()),
        }
    }

    fn decoder(&self) -> Result<AvroDecoder<T>> {
        let prepare = |schema: &Schema| Prepared::new(schema, &self.reader);
        let state = match &self.schemas {
            Schemas::Given(schema) => DecoderMode::One(prepare(schema)),
            Schemas::Registry(registry) => {
                let body = AvroBody { reader: self.reader.clone(), record: PhantomData };
                DecoderMode::Registry(Box::new(RegistryDecoder::new(Registry::clone(registry), body)))
            }
            Schemas::SingleObject(schemas) => DecoderMode::Several(
                schemas.iter().map(|schema| (schema.fingerprint(), prepare(schema))).collect(),
            ),
        };
        Ok(AvroDecoder { state })
    }
}

/// A schema prepared for decoding.
pub(crate) struct Prepared<T> {
    pub plan: Plan,
    written_as: String,
    ignores_trailing_bytes: bool,
    record: PhantomData<fn() -> T>,
}

impl<T: Record> Prepared<T> {
    pub fn new(schema: &Schema, reader: &Reader) -> Self {
        let plan = match &reader.projection {
            Some(projection) => {
                Plan::projected(schema, reader.schema.as_ref(), reader.only_amends, projection)
            }
            None => Plan::new(schema, reader.schema.as_ref()),
        };
        let ignores_trailing_bytes = reader.ignores_trailing_bytes;
        Prepared { plan, written_as: schema.name().into(), ignores_trailing_bytes, record: PhantomData }
    }

    /// Decodes a message of exactly one record.
    #[inline]
    pub fn read(&self, message: &[u8]) -> Result<T, Undecodable> {
        let mut input = Input::new(message);
        let record = self.take(&mut input).and_then(|record| match self.ignores_trailing_bytes {
            true => Ok(record),
            false => input.end().map(|()| record),
        });
        record.map_err(|fault| self.undecodable(&fault))
    }

    /// Decodes the next record and advances `bytes`.
    #[inline]
    pub fn read_next(&self, bytes: &mut &[u8]) -> Result<T, Undecodable> {
        let mut input = Input::new(bytes);
        let record = self.take(&mut input).map_err(|fault| self.undecodable(&fault))?;
        let read = input.at();
        *bytes = &bytes[read..];
        Ok(record)
    }

    /// Skips a record.
    pub fn skip(&self, input: &mut Input<'_>) -> Result<(), Fault> {
        self.plan.skip(self.plan.root, input)
    }

    #[inline]
    fn take<'a>(&'a self, input: &mut Input<'a>) -> Result<T, Fault> {
        let (plan, root) = (&self.plan, self.plan.root);
        let record = match TypeId::of::<T>() == TypeId::of::<Value>() {
            true => value::read(plan, root, input).and_then(as_record),
            false => T::deserialize(Take::new(plan, root, input)),
        };
        record.map_err(|fault| fault.at(input.at()))
    }

    #[cold]
    fn undecodable(&self, fault: &Fault) -> Undecodable {
        Undecodable(format!("{fault} (a {}, read as {})", self.written_as, short_name::<T>()))
    }
}

/// Downcasts `value` when `T` is `Value`.
#[inline]
fn as_record<T: 'static>(value: Value) -> Result<T, Fault> {
    let mut value = Some(value);
    let record = (&mut value as &mut dyn Any).downcast_mut::<Option<T>>().and_then(Option::take);
    record.ok_or_else(|| Fault::new("a value is requested as another type"))
}

/// Decodes Avro messages in one task.
pub struct AvroDecoder<T: Record> {
    state: DecoderMode<T>,
}

enum DecoderMode<T: Record> {
    One(Prepared<T>),
    /// By fingerprint; there are few.
    Several(Vec<([u8; 8], Prepared<T>)>),
    Registry(Box<RegistryDecoder<AvroBody<T>>>),
}

impl<T: Record> AvroDecoder<T> {
    /// Decodes a message whose schema id is in a message header instead of a prefix.
    pub fn decode_with_id(
        &mut self,
        id: u64,
        message: &[u8],
        records: &mut Vec<T>,
    ) -> Result<Taken, Undecodable> {
        match &mut self.state {
            DecoderMode::Registry(decoder) => decoder.decode_with_id(id, message, records),
            _ => Err(Undecodable(format!("it has schema id {id}, but no registry is configured"))),
        }
    }
}

impl<T: Record> MessageDecoder for AvroDecoder<T> {
    type Record = T;

    #[inline]
    fn decode(&mut self, message: &[u8], records: &mut Vec<T>) -> Result<Taken, Undecodable> {
        let record = match &mut self.state {
            DecoderMode::Registry(decoder) => return decoder.decode(message, records),
            DecoderMode::One(schema) => schema.read(message)?,
            DecoderMode::Several(schemas) => {
                let (schema, body) = find(schemas, message)?;
                schema.read(body)?
            }
        };
        records.push(record);
        Ok(Taken::Yes)
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<()>> {
        match &mut self.state {
            DecoderMode::Registry(decoder) => decoder.poll_ready(cx),
            _ => Poll::Ready(Ok(())),
        }
    }
}

/// Returns a single object's schema and the record bytes after the fingerprint.
fn find<'a, T>(
    schemas: &'a [([u8; 8], Prepared<T>)],
    message: &'a [u8],
) -> Result<(&'a Prepared<T>, &'a [u8]), Undecodable> {
    let parts = message.strip_prefix(&SINGLE_OBJECT).and_then(|rest| rest.split_first_chunk::<8>());
    let Some((fingerprint, body)) = parts else {
        return Err(Undecodable(
            "byte 0: not an Avro single object, which begins with 0xc3 0x01 and a fingerprint".into(),
        ));
    };
    match schemas.iter().find(|(own, _)| own == fingerprint) {
        Some((_, schema)) => Ok((schema, body)),
        None => Err(Undecodable(format!(
            "byte 2: no schema with the fingerprint {:016x} is given",
            u64::from_le_bytes(*fingerprint)
        ))),
    }
}

struct AvroBody<T> {
    reader: Reader,
    record: PhantomData<fn() -> T>,
}

impl<T: Record> Body for AvroBody<T> {
    type Record = T;
    type Schema = Prepared<T>;

    fn prepare(&self, schema: &Registered) -> Result<Prepared<T>, String> {
        Schema::registered(schema).map(|schema| Prepared::new(&schema, &self.reader))
    }

    #[inline]
    fn decode(
        &mut self,
        schema: &Prepared<T>,
        message: &[u8],
        records: &mut Vec<T>,
    ) -> Result<(), Undecodable> {
        records.push(schema.read(message)?);
        Ok(())
    }
}
