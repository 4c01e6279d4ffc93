//! The decoder of one column.

use flott_connector_base::columns::Builder;
use flott_connectors::bad_record::excerpt;
use flott_types::{Type, ZoneId};

use super::kind::Context;
use super::{Kind, arrays, binary, text};
use crate::client::quote_name;

/// Appends values that are not null to a builder of the declared type. An error says why the value does not fit; the
/// caller then truncates the builder.
#[derive(Clone)]
pub struct Decoder {
    kind: Kind,
    has_binary: bool,
    context: Context,
}

impl Decoder {
    /// `None` if no value of the kind fits `ty`; all fit `STRING`. `zone` converts between instants and local times.
    pub fn new(kind: &Kind, ty: &Type, zone: ZoneId) -> Option<Self> {
        let context = Context { zone, scratch: String::new() };
        Some(Decoder { kind: kind.clone(), has_binary: has_binary(kind, ty)?, context })
    }

    /// Whether [`binary`](Self::binary) may be called. [`text`](Self::text) always may.
    pub fn has_binary(&self) -> bool {
        self.has_binary
    }

    /// The expression whose binary form [`selected`](Self::selected) reads. `table` is an alias with its dot, or empty.
    pub fn select(&self, table: &str, column: &str) -> String {
        let column = format!("{table}{}", quote_name(column));
        match self.kind {
            _ if self.has_binary => column,
            // Their cast gives the same text, and costs the server less.
            Kind::Numeric | Kind::Date | Kind::Timestamp | Kind::TimestampTz => {
                format!("{column}::pg_catalog.text")
            }
            _ => text_form(&column),
        }
    }

    #[inline]
    pub fn selected(&mut self, value: &[u8], into: &mut Builder) -> Result<(), String> {
        if self.has_binary { self.binary(value, into) } else { self.text(value, into) }
    }

    #[inline]
    pub fn binary(&mut self, value: &[u8], into: &mut Builder) -> Result<(), String> {
        match &self.kind {
            _ if matches!(into.ty, Type::Null) => {
                into.null();
                Ok(())
            }
            Kind::Array(item) => arrays::binary(item, value, into, &mut self.context),
            kind => binary::scalar(kind, value, into, &mut self.context),
        }
    }

    #[inline]
    pub fn text(&mut self, value: &[u8], into: &mut Builder) -> Result<(), String> {
        if matches!(into.ty, Type::Null) {
            into.null();
            return Ok(());
        }
        let value = std::str::from_utf8(value).map_err(|_| format!("{} is not UTF-8", excerpt(value)))?;
        match &self.kind {
            Kind::Array(item) if into.ty != Type::String => {
                arrays::text(item, value, into, &mut self.context)
            }
            kind => text::scalar(kind, value, into, &mut self.context),
        }
    }
}

/// The expression for a column's text form. A cast to `text` differs for some types, and `IS NULL` looks into composites.
pub fn text_form(column: &str) -> String {
    format!("CASE WHEN pg_catalog.num_nulls({column}) = 0 THEN pg_catalog.concat({column}) END")
}

/// The table of what may be declared: `None` if `ty` may not, else whether the binary form is read.
fn has_binary(kind: &Kind, ty: &Type) -> Option<bool> {
    use Kind::*;
    let is_number = ty.is_numeric();
    match (kind, ty) {
        (_, Type::Null) => Some(true),
        (Array(_), Type::Array(inner)) if matches!(**inner, Type::Array(_)) => has_binary(kind, inner),
        (Array(item), Type::Array(_)) if matches!(**item, Array(_)) => None,
        (Array(item), Type::Array(inner)) => has_binary(item, inner),
        (_, Type::Array(_) | Type::Map(..) | Type::Row(_)) => None,
        (Text | Char | Enum | Json | Jsonb, _) | (Bool | Int(_) | Oid | Numeric | Uuid, Type::String) => {
            Some(true)
        }
        (_, Type::String) | (Other, _) => Some(false),
        (Money, _) => is_number.then_some(false),
        (Bool | Int(_) | Oid | Numeric, Type::Boolean) => Some(true),
        (Bool | Int(_) | Oid | Numeric | Float4 | Float8, _) => is_number.then_some(true),
        (Bytea | Uuid, Type::Bytes) | (Time, Type::Time(_)) => Some(true),
        (Date | Timestamp | TimestampTz, Type::Date | Type::Timestamp(_) | Type::TimestampLtz(_)) => {
            Some(true)
        }
        _ => None,
    }
}
