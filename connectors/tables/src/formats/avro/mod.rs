//! `avro` and `avro-confluent`, with the schema that Flink derives from the columns.

use flott_avro::{AvroEncoder, AvroMessages, Registry, Schema, Subject, Value};
use flott_schema::{Context, Error, Result};
use flott_types::{Column, Type};
use serde_json::json;

use super::Declared;

#[derive(Clone)]
pub struct Avro {
    pub schema: Schema,
    /// Whether `TIMESTAMP` is Avro's local timestamp.
    pub has_local: bool,
    registry: Option<Registry>,
    subject: Option<String>,
    subject_option: String,
    is_given: bool,
}

impl Avro {
    pub fn new(format: &Declared<'_>) -> Result<Self> {
        let options = format.options;
        format.check_map_keys()?;
        options.choice(&format.key("encoding"), &[("binary", ())])?;
        let has_local = options.boolean(&format.key("timestamp_mapping.legacy"))? == Some(false);
        let given = options.text(&format.key("schema"));
        let derived = || {
            record("org.apache.flink.avro.generated.record", &format.columns, &format.not_null, has_local)
                .to_string()
        };
        let schema = Schema::with_references(&given.map_or_else(derived, String::from), &[])
            .at(|| format!("the format '{}'", format.name))?;
        let registry = (format.name == "avro-confluent").then(|| registry(format)).transpose()?;
        let subject_option = format.key("subject");
        let subject = registry.as_ref().and_then(|_| options.text(&subject_option)).map(String::from);
        Ok(Avro { schema, has_local, registry, subject, subject_option, is_given: given.is_some() })
    }

    pub fn messages(&self) -> AvroMessages<Value> {
        match &self.registry {
            Some(registry) if self.is_given => {
                AvroMessages::from_registry(registry).read_as(self.schema.clone())
            }
            Some(registry) => AvroMessages::from_registry(registry),
            None => AvroMessages::with_schema(self.schema.clone()),
        }
    }

    pub fn encoder(&self, usual_subject: Option<String>) -> Result<AvroEncoder> {
        let encoder = AvroEncoder::new(self.schema.clone());
        let Some(registry) = &self.registry else { return Ok(encoder) };
        let missing = || Error::configuration(format!("writing needs the option '{}'", self.subject_option));
        Ok(encoder.to_registry(
            registry,
            Subject::Named(self.subject.clone().or(usual_subject).ok_or_else(missing)?),
        ))
    }
}

fn registry(format: &Declared<'_>) -> Result<Registry> {
    let (options, text) = (format.options, |name| format.options.text(&format.key(name)));
    let url =
        text("url").or(text("schema-registry.url")).ok_or_else(|| options.missing(&format.key("url")))?;
    let mut registry = Registry::new(url);
    options.choice(&format.key("basic-auth.credentials-source"), &[("USER_INFO", ()), ("URL", ())])?;
    options.choice(&format.key("bearer-auth.credentials-source"), &[("STATIC_TOKEN", ())])?;
    if let Some(login) = text("basic-auth.user-info") {
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        registry = registry.basic_auth(user, password);
    }
    registry = text("bearer-auth.token").into_iter().fold(registry, Registry::bearer_token);
    registry = text("ssl.truststore.location").into_iter().fold(registry, Registry::ca_certificates);
    registry.check()?;
    Ok(registry)
}

fn record(name: &str, columns: &[Column], not_null: &[bool], has_local: bool) -> serde_json::Value {
    let fields = columns.iter().enumerate().map(|(at, column)| {
        let ty = schema(&format!("{name}_{}", column.name), &column.ty, has_local);
        match not_null.get(at) {
            Some(true) => json!({"name": column.name, "type": ty}),
            _ => json!({"name": column.name, "type": ["null", ty], "default": null}),
        }
    });
    json!({"type": "record", "name": name, "fields": fields.collect::<Vec<_>>()})
}

fn schema(name: &str, ty: &Type, has_local: bool) -> serde_json::Value {
    match ty {
        Type::Null => "null".into(),
        Type::Boolean => "boolean".into(),
        Type::TinyInt | Type::SmallInt | Type::Int | Type::IntervalYearMonth => "int".into(),
        Type::BigInt | Type::IntervalDayTime => "long".into(),
        Type::Float => "float".into(),
        Type::Double => "double".into(),
        Type::String => "string".into(),
        Type::Bytes => "bytes".into(),
        Type::Decimal(precision, scale) => {
            json!({"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale})
        }
        Type::Date => json!({"type": "int", "logicalType": "date"}),
        Type::Time(_) => json!({"type": "int", "logicalType": "time-millis"}),
        Type::Timestamp(precision) | Type::TimestampLtz(precision) => {
            let local = if has_local && matches!(ty, Type::Timestamp(_)) { "local-" } else { "" };
            let unit = ["millis", "micros", "nanos"][usize::from(precision.saturating_sub(1) / 3).min(2)];
            json!({"type": "long", "logicalType": format!("{local}timestamp-{unit}")})
        }
        Type::Array(item) => json!({"type": "array", "items": ["null", schema(name, item, has_local)]}),
        Type::Map(_, value) => json!({"type": "map", "values": ["null", schema(name, value, has_local)]}),
        Type::Row(fields) => record(name, fields, &[], has_local),
    }
}
