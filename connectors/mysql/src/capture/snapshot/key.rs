//! The key that divides a table into chunks. Its order is known here for numbers, times and bytes; else the server is asked.

use flott_schema::{Error, Result};

use super::super::catalog::Current;
use crate::capture::progress::Key;
use crate::client::{Connection, Reader, quote};
use crate::values::{DateTime, Kind, Value, write_time};

/// How many keys one query compares, and about how long it may be.
const QUESTIONS_MAX: usize = 1000;
const QUESTION_BYTES_MAX: usize = 512 << 10;

#[derive(Debug)]
enum Part {
    /// With its sign flipped, so that bytes have the order of numbers.
    Integer,
    /// Sorts by the label's number.
    Enum,
    Time,
    Moment,
    /// Padded with zeros to this length.
    Bytes(usize),
    Decimal,
    Text {
        charset: String,
        collation: String,
    },
    /// Text that is cast to this type.
    Printed(String),
}

#[derive(Debug, Default)]
pub struct Shape {
    /// Without any, the table is one chunk.
    parts: Vec<(String, Part)>,
    pub is_unique: bool,
}

impl Shape {
    /// `None` if a column cannot be part of a key.
    pub fn new<'a>(columns: impl Iterator<Item = Option<&'a Current>>, is_unique: bool) -> Option<Shape> {
        let part = |column: Option<&Current>| {
            let Current { definition, collation, .. } = column.filter(|column| !column.may_be_null)?;
            let description = definition.description();
            let is_word =
                |name: &String| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
            let part = match description.kind {
                Kind::Int(_) | Kind::Year | Kind::Bit => Part::Integer,
                Kind::Enum => Part::Enum,
                Kind::Time => Part::Time,
                Kind::Date | Kind::DateTime | Kind::Timestamp => Part::Moment,
                Kind::Binary => Part::Bytes(description.length as usize),
                Kind::Blob => Part::Bytes(0),
                Kind::Decimal => Part::Decimal,
                _ if matches!(&*definition.ty, "uuid" | "inet4" | "inet6") => {
                    Part::Printed(definition.ty.clone())
                }
                Kind::Text => Part::Text {
                    charset: definition.charset.clone().filter(is_word)?,
                    collation: collation.clone().filter(is_word)?,
                },
                _ => return None,
            };
            Some((definition.name.clone(), part))
        };
        let parts: Vec<_> = columns.map(part).collect::<Option<_>>()?;
        (!parts.is_empty()).then_some(Shape { parts, is_unique })
    }

    pub fn names(&self) -> impl ExactSizeIterator<Item = &str> {
        self.parts.iter().map(|(name, _)| &**name)
    }

    /// For `ORDER BY`.
    pub fn columns(&self) -> String {
        self.names().map(quote::name).collect::<Vec<_>>().join(", ")
    }

    /// What a query selects to get the parts.
    pub fn expressions(&self) -> impl Iterator<Item = String> {
        self.parts.iter().map(|(name, part)| match part {
            Part::Enum => format!("CAST({} AS UNSIGNED)", quote::name(name)),
            _ => quote::name(name),
        })
    }

    /// Changes with the order of the keys, and with their bytes. Snapshots hold it.
    pub fn order(&self) -> String {
        let part = |(name, part): &(String, Part)| {
            let how = match part {
                Part::Integer => "integer",
                Part::Enum => "enum",
                Part::Time => "time",
                Part::Moment => "moment",
                Part::Bytes(_) => "bytes",
                Part::Decimal => "decimal",
                Part::Text { collation: how, .. } | Part::Printed(how) => how,
            };
            format!("{} {how}", quote::name(name))
        };
        self.parts.iter().map(part).collect::<Vec<_>>().join(", ")
    }

    /// Appends the part with this number.
    #[inline]
    pub fn push(&self, number: usize, value: Value<'_>, key: &mut Key) -> Result<()> {
        let (name, part) = &self.parts[number];
        let mut put = |bytes: &[u8], length: usize| {
            let length = length.max(bytes.len());
            key.extend((length as u32).to_be_bytes());
            key.extend_from_slice(bytes);
            key.resize(key.len() + length - bytes.len(), 0);
        };
        let integer = |number: i128| (number ^ i128::MIN).to_be_bytes();
        let moment = |moment: DateTime| {
            let ([high, low], [_, a, b, c]) = (moment.year.to_be_bytes(), moment.micros.to_be_bytes());
            [high, low, moment.month, moment.day, moment.hour, moment.minute, moment.second, a, b, c]
        };
        match (part, value) {
            (Part::Integer | Part::Enum, Value::Int(number)) | (Part::Time, Value::Time(number)) => {
                put(&integer(number.into()), 0)
            }
            (Part::Integer | Part::Enum, Value::Unsigned(number) | Value::Bits(number)) => {
                put(&integer(number.into()), 0)
            }
            (Part::Enum, Value::Enum(number)) => put(&integer(number.into()), 0),
            (Part::Moment, Value::Date(parts) | Value::DateTime(parts)) => put(&moment(parts), 0),
            (Part::Moment, Value::Instant(0, 0)) => put(&moment(DateTime::default()), 0),
            (Part::Moment, Value::Instant(seconds, micros)) => {
                put(&moment(DateTime::of_seconds(seconds, micros)), 0)
            }
            (Part::Bytes(length), Value::Bytes(bytes)) => put(bytes, *length),
            (Part::Decimal, Value::Decimal(digits))
                if digits.bytes().all(|byte| b"-.0123456789".contains(&byte)) =>
            {
                put(digits.trim_start_matches('0').as_bytes(), 0)
            }
            (Part::Text { .. } | Part::Printed(_), Value::Bytes(bytes)) => put(bytes, 0),
            (Part::Printed(_), Value::Text(text)) => put(text.as_bytes(), 0),
            _ => {
                return Err(Error::configuration(format!(
                    "the key column '{name}' has changed its type during the snapshot"
                ))
                .with_remedy("start the job without its state"));
            }
        }
        Ok(())
    }

    fn literals(&self, key: &[u8]) -> Vec<String> {
        let literal = |((_, part), bytes): (&(String, Part), &[u8])| {
            let integer = || i128::from_be_bytes(bytes.try_into().unwrap_or_default()) ^ i128::MIN;
            let mut text = String::new();
            match part {
                Part::Integer | Part::Enum => integer().to_string(),
                Part::Time => {
                    write_time(integer() as i64, 6, &mut text);
                    format!("CAST('{text}' AS TIME(6))")
                }
                Part::Moment => {
                    let [high, low, month, day, hour, minute, second, a, b, c] =
                        bytes.try_into().unwrap_or_default();
                    let (year, micros) = (u16::from_be_bytes([high, low]), u32::from_be_bytes([0, a, b, c]));
                    DateTime { year, month, day, hour, minute, second, micros }.write(6, &mut text);
                    format!("'{text}'")
                }
                Part::Bytes(_) => format!("_binary {}", quote::bytes(bytes)),
                Part::Decimal if bytes.is_empty() => "0".into(),
                Part::Decimal => String::from_utf8_lossy(bytes).into(),
                Part::Text { charset, collation } => {
                    format!("_{charset} {} COLLATE {collation}", quote::bytes(bytes))
                }
                Part::Printed(ty) => format!("CAST(_latin1 {} AS {ty})", quote::bytes(bytes)),
            }
        };
        self.parts.iter().zip(split(key)).map(literal).collect()
    }

    /// The condition for the keys after `after`, up to and with `upto`. Servers use no index for a comparison of rows.
    pub fn range(&self, after: Option<&Key>, upto: Option<&Key>) -> String {
        let bound = |key: &Key, strict: &str, last: &str| {
            let parts = self.names().map(quote::name).zip(self.literals(key)).collect::<Vec<_>>();
            parts.iter().rev().fold(String::new(), |rest, (name, value)| match rest.is_empty() {
                true => format!("{name} {last} {value}"),
                false => format!("({name} {strict} {value} OR {name} = {value} AND {rest})"),
            })
        };
        let bounds = [after.map(|key| bound(key, ">", ">")), upto.map(|key| bound(key, "<", "<="))];
        bounds
            .into_iter()
            .flatten()
            .reduce(|after, upto| format!("{after} AND {upto}"))
            .unwrap_or("TRUE".into())
    }

    /// For each key, whether it is `bound` or before it.
    pub fn are_upto(&self, keys: &[&Key], bound: &Key, connection: &mut Connection) -> Result<Vec<bool>> {
        let needs_server =
            |(_, part): &(String, Part)| matches!(part, Part::Decimal | Part::Text { .. } | Part::Printed(_));
        if !self.parts.iter().any(needs_server) {
            return Ok(keys.iter().map(|key| split(key).le(split(bound))).collect());
        }
        let (bound, mut answers) = (self.literals(bound).join(", "), Vec::new());
        while answers.len() < keys.len() {
            let (mut query, mut asked) = ("SELECT 1".to_string(), 0);
            for key in keys[answers.len()..].iter().take(QUESTIONS_MAX) {
                query += &format!(", ({}) <= ({bound}) a", self.literals(key).join(", "));
                asked += 1;
                if query.len() > QUESTION_BYTES_MAX {
                    break;
                }
            }
            let rows = connection.query(&query)?;
            let found: Option<Vec<u8>> = (1..=asked).map(|at| rows.first()?.parse(at)).collect();
            answers.extend(found.ok_or_else(|| connection.garbled())?.iter().map(|answer| *answer == 1));
        }
        Ok(answers)
    }
}

fn split(key: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = Reader(key);
    std::iter::from_fn(move || rest.array().and_then(|length| rest.take(u32::from_be_bytes(length) as usize)))
}
