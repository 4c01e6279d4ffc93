//! The generator of one field.

use flott_formats::columns::Builder;
use flott_schema::{Error, Result};
use flott_types::text::{to_local, write_decimal, write_time, write_timestamp};
use flott_types::{Column, Type};

use super::expression::Expression;
use super::providers::Value;
use crate::draw::Draw;
use crate::options::Options;

const DAY_MS: i64 = 86_400_000;

pub struct Field {
    null_rate: f64,
    kind: Kind,
}

enum Kind {
    /// With its option, for errors.
    Value(String, Expression),
    /// This many items, or one value of each field.
    Nested(usize, Vec<Field>),
    /// This many draws of a key. Those that repeat a key are counted in a multiset, which has no values, and dropped in a map.
    Map(usize, (String, Expression), Option<Box<Field>>),
}

impl Field {
    pub fn all(options: &Options<'_>, path: &str, columns: &[Column]) -> Result<Vec<Field>> {
        columns.iter().map(|one| Field::new(options, &format!("{path}.{}", one.name), &one.ty)).collect()
    }

    fn new(options: &Options<'_>, path: &str, ty: &Type) -> Result<Field> {
        let null_rate = options.number(&format!("{path}.null-rate"), 0.0, 1.0)?.unwrap_or(0.0);
        Ok(Field { null_rate, kind: Kind::new(options, path, ty)? })
    }

    /// Roughly the size of the largest row.
    pub fn bytes_max(fields: &[Field]) -> usize {
        let bytes = fields.iter().map(|field| match &field.kind {
            Kind::Value(_, expression) => expression.bytes_max(),
            Kind::Nested(count, children) => Field::bytes_max(children).saturating_mul(*count),
            Kind::Map(count, (_, key), value) => {
                let value = value.as_deref().map_or(0, |value| Field::bytes_max(std::slice::from_ref(value)));
                key.bytes_max().saturating_add(value).saturating_mul(*count)
            }
        });
        bytes.fold(0, |sum, bytes| sum.saturating_add(bytes).saturating_add(16))
    }

    pub fn push(&self, draw: &mut Draw, column: &mut Builder) -> Result<()> {
        if self.null_rate > 0.0 && draw.fraction() < self.null_rate {
            column.null();
            return Ok(());
        }
        match &self.kind {
            Kind::Value(key, expression) => {
                let value = expression.draw(draw);
                return append(key, value, draw, column);
            }
            Kind::Nested(count, children) => {
                for _ in 0..*count {
                    children
                        .iter()
                        .zip(&mut column.children)
                        .try_for_each(|(field, child)| field.push(draw, child))?;
                }
            }
            Kind::Map(count, (option, key), value) => {
                let mut keys = std::collections::BTreeMap::new();
                for _ in 0..*count {
                    let value = key.draw(draw);
                    keys.entry((value, draw.text.clone())).and_modify(|times| *times += 1).or_insert(1);
                }
                for ((key, text), times) in keys {
                    draw.text = text;
                    append(option, key, draw, &mut column.children[0])?;
                    match value {
                        Some(value) => value.push(draw, &mut column.children[1])?,
                        None => column.children[1].word(times),
                    }
                }
            }
        }
        column.close();
        Ok(())
    }
}

impl Kind {
    fn new(options: &Options<'_>, path: &str, ty: &Type) -> Result<Kind> {
        let length =
            || Ok::<_, Error>(options.number(&format!("{path}.length"), 0, 1usize << 20)?.unwrap_or(1));
        let expression = |path: &str| {
            let key = format!("{path}.expression");
            let parsed = Expression::parse(options.required(&key)?)
                .map_err(|problem| Error::configuration(format!("in the option '{key}': {problem}")))?;
            Ok::<_, Error>((key, parsed))
        };
        Ok(match ty {
            // The items have the options of their array.
            Type::Array(item) => {
                let kind = match &**item {
                    Type::Row(_) => Kind::new(options, path, item)?,
                    _ => expression(path).map(|(key, parsed)| Kind::Value(key, parsed))?,
                };
                Kind::Nested(length()?, vec![Field { null_rate: 0.0, kind }])
            }
            // A MULTISET is a map to counts.
            Type::Map(_, values)
                if **values == Type::Int && options.given(&format!("{path}.expression")).is_some() =>
            {
                Kind::Map(length()?, expression(path)?, None)
            }
            Type::Map(_, values) => {
                let value = Field::new(options, &format!("{path}.value"), values)?;
                Kind::Map(length()?, expression(&format!("{path}.key"))?, Some(Box::new(value)))
            }
            Type::Row(fields) => Kind::Nested(1, Field::all(options, path, fields)?),
            _ => expression(path).map(|(key, parsed)| Kind::Value(key, parsed))?,
        })
    }
}

/// Appends a value of the expression in the option `key`.
fn append(key: &str, value: Value, draw: &mut Draw, column: &mut Builder) -> Result<()> {
    let local = |ms| to_local(ms, 3, draw.zone);
    let fits = match (value, &column.ty) {
        (Value::Instant(ms) | Value::Time(ms), Type::Timestamp(_) | Type::TimestampLtz(_)) => {
            column.instant_ms(ms, draw.zone)
        }
        (Value::Instant(ms), Type::Date) => {
            column.word(local(ms).div_euclid(DAY_MS));
            Some(())
        }
        (Value::Instant(ms) | Value::Time(ms), Type::Time(_)) => {
            column.time(local(ms).rem_euclid(DAY_MS));
            Some(())
        }
        (_, ty) => {
            write(value, draw);
            match ty {
                Type::Bytes => {
                    column.bytes(draw.text.as_bytes());
                    Some(())
                }
                _ if ty.is_nested() => None,
                _ => column.parse(&draw.text),
            }
        }
    };
    fits.ok_or_else(|| {
        Error::configuration(format!(
            "the option '{key}' gave a value that does not fit its column: {}",
            column.misfit(&draw.text)
        ))
        .with_remedy("change the expression or the type")
    })
}

/// Appends a value to the text of the draw, unless it is there already.
pub fn write(value: Value, draw: &mut Draw) {
    match value {
        Value::Text => {}
        Value::Number(unscaled, scale) => write_decimal(unscaled, scale, &mut draw.text),
        Value::Instant(ms) => write_timestamp(to_local(ms, 3, draw.zone), 3, ' ', &mut draw.text),
        Value::Time(ms) => {
            write_time(to_local(ms, 3, draw.zone).rem_euclid(DAY_MS) as i32, 3, &mut draw.text)
        }
    }
}
