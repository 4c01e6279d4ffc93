//! The text form of values, as Flott's sessions have it.

use flott_connector_base::columns::Builder;
use flott_types::{Type, text};

use super::Kind;
use super::fit::{self, DAY_SECONDS};
use super::kind::Context;

#[inline]
pub(super) fn scalar(
    kind: &Kind,
    value: &str,
    into: &mut Builder,
    context: &mut Context,
) -> Result<(), String> {
    decode(kind, value, into, context).ok_or_else(|| into.misfit(value))
}

#[inline]
fn decode(kind: &Kind, value: &str, into: &mut Builder, context: &mut Context) -> Option<()> {
    let scratch = &mut context.scratch;
    match kind {
        Kind::Bool => fit::boolean(value == "t", into),
        Kind::Char => fit::text(value.trim_end_matches(' '), into),
        _ if matches!(into.ty, Type::String) => fit::text(value, into),
        Kind::Int(_) | Kind::Oid => fit::integer(value.parse().ok()?, into),
        Kind::Float4 => fit::float(value.parse::<f32>().ok()?.into(), true, into, scratch),
        Kind::Float8 => fit::float(value.parse().ok()?, false, into, scratch),
        Kind::Numeric => fit::number(value, into),
        // Other locales swap point and comma.
        Kind::Money
            if value.trim_start_matches('-').starts_with('$') && value.rfind('.') > value.rfind(',') =>
        {
            scratch.clear();
            scratch.extend(value.chars().filter(|c| !"$,".contains(*c)));
            fit::number(scratch, into)
        }
        Kind::Money | Kind::Array(_) => None,
        Kind::Bytea => from_hex(value.strip_prefix("\\x")?, into),
        Kind::Uuid => from_hex(&value.replace('-', ""), into),
        Kind::Time => fit::time(i64::from(text::parse_time(value, 3)?) * 1000, into),
        Kind::Date => {
            fit::moment(i64::from(text::parse_date(value)?) * DAY_SECONDS, 0, false, context.zone, into)
        }
        Kind::Timestamp | Kind::TimestampTz => {
            let is_instant = matches!(kind, Kind::TimestampTz);
            let local = if is_instant { value.strip_suffix("+00")? } else { value };
            let (seconds, nanos) = text::split_timestamp(text::parse_timestamp(local, 6)?, 6);
            fit::moment(seconds, nanos, is_instant, context.zone, into)
        }
        Kind::Text | Kind::Enum | Kind::Json | Kind::Jsonb | Kind::Other => fit::text(value, into),
    }
}

fn from_hex(digits: &str, into: &mut Builder) -> Option<()> {
    let bytes = flott_schema::encoding::unhex(digits)?;
    (into.ty == Type::Bytes).then(|| into.bytes(&bytes))
}
