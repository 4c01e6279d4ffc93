//! Values that the tools write differently from plain JSON: booleans as digits, and Debezium's decimals and times.
//!
//! A `STRING` column gets a value as it is written, and a numeric column gets a time's number, as in Flink.

use std::ops::RangeInclusive;

use flott_connectors::change::untyped::{Columns, Kind, Row, Tool, Value, from_base64, nested};
use flott_connectors::json::Parser;
use flott_types::Type;

use crate::columns::{Builder, Rows};
use crate::json::{Json, parse};
use crate::quick::{General, Quick};

const DAY_SECONDS: i64 = 86_400;
/// The years 0 to 9999.
const DAYS: RangeInclusive<i64> = -719_528..=2_932_896;

/// Reads an image of a row into the open row.
pub fn read_row(json: &mut Json, tool: Tool, image: Row<'_>, row: &mut Builder) -> Result<(), String> {
    let is_debezium = tool == Tool::Debezium;
    [Some(image.whole), image.changed].into_iter().flatten().try_for_each(|fields| {
        json.fields_with(&mut Parser::new(fields), row, |json, parser, column, name| {
            if column.ty == Type::Bytes && image.kind(name) == Kind::Latin1 && parser.peek() == Some(b'"') {
                let value = Value { raw: parser.skim()?, kind: Kind::Latin1 };
                return value
                    .bytes()
                    .map(|bytes| column.bytes(&bytes))
                    .ok_or_else(|| column.misfit(value.raw));
            }
            read(json, parser, column, is_debezium.then_some((image, name)))
        })
    })
}

/// The quick way to [`read_row`], for all tools but Debezium.
#[derive(Clone, Default)]
pub struct Images {
    quick: Quick,
    /// The items of an array are plain JSON, unlike columns.
    is_array: Vec<bool>,
}

impl Images {
    pub fn read(&mut self, json: &mut Json, image: Row<'_>, rows: &mut Rows) -> bool {
        if self.is_array.is_empty() {
            self.is_array.extend(rows.row.children.iter().map(|column| matches!(column.ty, Type::Array(_))));
        }
        if !image.columns.is_empty() && rows.row.children.iter().any(|column| column.ty == Type::Bytes) {
            return false;
        }
        let general = General {
            read: &|json, parser, column, _| read(json, parser, column, None),
            is_special: &self.is_array,
        };
        self.quick.image(json, image, rows, &general)
    }
}

/// Reads a column of Debezium's, in a message with these kinds of columns.
pub fn read_column(
    json: &mut Json,
    parser: &mut Parser<'_>,
    column: &mut Builder,
    name: &str,
    columns: &Columns,
) -> Result<(), String> {
    read(json, parser, column, Some((Row { whole: "", changed: None, columns }, name)))
}

/// `debezium`: the row and the column's name, if that is the tool.
#[inline]
fn read(
    json: &mut Json,
    parser: &mut Parser<'_>,
    column: &mut Builder,
    debezium: Option<(Row<'_>, &str)>,
) -> Result<(), String> {
    let is_special = match (parser.peek(), &column.ty) {
        (_, Type::String) | (Some(b'n'), _) => false,
        (first, Type::Boolean) => matches!(first, Some(b'0' | b'1' | b'"')),
        _ if debezium.is_none() => false,
        (Some(b'"'), Type::Bytes) => debezium.is_some_and(|(image, name)| image.kind(name) == Kind::Hex),
        (Some(b'['), Type::Array(_)) => return read_items(json, parser, column, debezium),
        (Some(b'{'), Type::Row(_) | Type::Map(..)) => match debezium {
            Some((image, name)) if !image.columns.is_empty() => {
                return read_members(json, parser, column, image, name);
            }
            _ => false,
        },
        (
            _,
            Type::Date | Type::Time(_) | Type::Timestamp(_) | Type::TimestampLtz(_) | Type::IntervalDayTime,
        ) => true,
        (first, ty) => matches!(first, Some(b'"' | b'{')) && ty.is_numeric(),
    };
    if !is_special {
        return json.value(parser, column);
    }
    let (mut ahead, kind) = (*parser, debezium.map_or(Kind::Plain, |(row, name)| row.kind(name)));
    let value = Value { raw: ahead.skim()?, kind };
    match convert(value, column) {
        Some(Ok(())) => {}
        Some(Err(_)) if json.settings.is_lenient => column.null(),
        Some(Err(why)) => return Err(why),
        None => return json.value(parser, column).map_err(|why| why + remedy(value, &column.ty)),
    }
    *parser = ahead;
    Ok(())
}

fn read_items(
    json: &mut Json,
    parser: &mut Parser<'_>,
    column: &mut Builder,
    debezium: Option<(Row<'_>, &str)>,
) -> Result<(), String> {
    parser.each(*b"[]", |parser| read(json, parser, &mut column.children[0], debezium))?;
    column.close();
    Ok(())
}

fn read_members(
    json: &mut Json,
    parser: &mut Parser<'_>,
    column: &mut Builder,
    image: Row<'_>,
    outer: &str,
) -> Result<(), String> {
    if let Type::Row(_) = column.ty {
        json.fields_with(parser, column, |json, parser, field, name| {
            read(json, parser, field, Some((image, &nested(outer, name))))
        })?;
    } else {
        let (values, mut scratch) = (nested(outer, ""), String::new());
        parser.each(*b"{}", |parser| {
            let key = parser.name(&mut scratch)?;
            column.children[0].parse(key).ok_or_else(|| column.children[0].misfit(key))?;
            read(json, parser, &mut column.children[1], Some((image, &values)))
        })?;
    }
    column.close();
    Ok(())
}

/// `None` if the value is plain JSON after all.
fn convert(value: Value<'_>, column: &mut Builder) -> Option<Result<(), String>> {
    let Value { raw, kind } = value;
    if column.ty == Type::Boolean {
        column.word(value.boolean()?.into());
        return Some(Ok(()));
    }
    if column.ty == Type::Bytes {
        let not_hex =
            || format!("{raw:.40} is not in hexadecimal, as 'debezium-json.binary.handling.mode' says");
        return Some(value.bytes().map(|bytes| column.bytes(&bytes)).ok_or_else(not_hex));
    }
    if column.ty.is_numeric() {
        (matches!(kind, Kind::Decimal(_)) || raw.starts_with('{')).then_some(())?;
        return Some(match value.number_text() {
            Ok(text) => parse(&text, column).ok_or_else(|| column.misfit(&text)),
            Err(_) if raw.starts_with('{') => Err(column.misfit(raw)),
            Err(why) => Err(why.to_string()),
        });
    }
    if let Some(text) = raw.strip_prefix('"') {
        // These types have no zone, so the `Z` says nothing.
        (matches!(column.ty, Type::Date | Type::Time(_)) || kind == Kind::IsoTimestamp).then_some(())?;
        return column.parse(text.strip_suffix("Z\"")?).map(Ok);
    }
    let count = raw.parse().ok()?;
    // Only a date has the same unit in all of Debezium's modes.
    let kind = if kind == Kind::Plain && column.ty == Type::Date { Kind::Date } else { kind };
    let (Kind::Date | Kind::Time(_) | Kind::Timestamp(_) | Kind::Duration(_)) = kind else { return None };
    Some(time(count, kind, column).ok_or_else(|| {
        let written = value.text().unwrap_or(raw.into());
        format!(
            "{written} is not a valid {}; declare the column's type as in the database, or as BIGINT",
            column.ty
        )
    }))
}

fn time(count: i64, kind: Kind, column: &mut Builder) -> Option<()> {
    let (seconds, nanos) = match kind {
        Kind::Time(digits) | Kind::Timestamp(digits) | Kind::Duration(digits) => {
            let unit = 10i64.pow(digits);
            (count.div_euclid(unit), (count.rem_euclid(unit) * (1_000_000_000 / unit)) as u32)
        }
        _ => (count.checked_mul(DAY_SECONDS)?, 0),
    };
    let ms = || seconds.checked_mul(1000)?.checked_add((nanos / 1_000_000).into());
    match (kind, &column.ty) {
        (Kind::Date | Kind::Timestamp(_), Type::Timestamp(_) | Type::TimestampLtz(_)) => {
            column.timestamp(seconds, nanos)?
        }
        // Oracle's dates arrive as timestamps.
        (Kind::Date | Kind::Timestamp(_), Type::Date) if (seconds % DAY_SECONDS, nanos) == (0, 0) => {
            column.word(Some(seconds / DAY_SECONDS).filter(|days| DAYS.contains(days))?)
        }
        (Kind::Time(_), Type::Time(_)) if (0..DAY_SECONDS).contains(&seconds) => column.time(ms()?),
        (Kind::Time(_) | Kind::Duration(_), Type::IntervalDayTime) => column.word(ms()?),
        _ => return None,
    }
    Some(())
}

#[cold]
fn remedy(value: Value<'_>, ty: &Type) -> &'static str {
    match ty {
        Type::Decimal(..) if from_base64(value.raw.trim_matches('"')).is_some() => {
            "; if it is a decimal in Base64 with the column's scale, set 'debezium-json.decimal.handling.mode' = 'precise'"
        }
        Type::Time(_) | Type::Timestamp(_) | Type::TimestampLtz(_) if value.raw.parse::<i64>().is_ok() => {
            "; only the message's schema tells the unit, which Kafka Connect adds with 'value.converter.schemas.enable'"
        }
        _ => "",
    }
}
