//! Arrays in both forms. Each dimension is one level of `ARRAY`, and lower bounds are dropped.

use flott_connector_base::columns::Builder;
use flott_types::Type;

use super::kind::Context;
use super::{Kind, binary, text};
use crate::client::Bytes;

/// The server's limit.
const DIMENSIONS_MAX: usize = 6;

fn is_array(builder: &Builder) -> bool {
    matches!(builder.ty, Type::Array(_))
}

fn malformed() -> String {
    "the array has other dimensions than its declared type; declare it STRING".into()
}

pub fn binary(item: &Kind, value: &[u8], into: &mut Builder, context: &mut Context) -> Result<(), String> {
    let (mut rest, mut lengths) = (Bytes(value), [0; DIMENSIONS_MAX]);
    let mut header = || {
        let (count, _flags_and_type) = (usize::try_from(rest.i32()?).ok()?, rest.take(8)?);
        for length in lengths.get_mut(..count)? {
            *length = rest.i32().filter(|length| *length > 0 && rest.i32().is_some())?;
        }
        Some(count)
    };
    match header().ok_or_else(malformed)? {
        0 if is_array(into) => into.close(),
        count => binary_level(item, &lengths[..count], &mut rest, into, context)?,
    }
    Ok(())
}

fn binary_level(
    item: &Kind,
    lengths: &[i32],
    rest: &mut Bytes<'_>,
    into: &mut Builder,
    context: &mut Context,
) -> Result<(), String> {
    match (lengths.split_first(), is_array(into)) {
        (Some((length, inner)), true) => {
            (0..*length).try_for_each(|_| binary_level(item, inner, rest, &mut into.children[0], context))?;
            into.close();
        }
        (None, false) => match rest.value().ok_or_else(malformed)? {
            Some(value) => binary::scalar(item, value, into, context)?,
            None => into.null(),
        },
        _ => return Err(malformed()),
    }
    Ok(())
}

pub fn text(item: &Kind, value: &str, into: &mut Builder, context: &mut Context) -> Result<(), String> {
    let without_bounds = value.strip_prefix('[').and_then(|rest| rest.split_once('='));
    text_level(item, &mut without_bounds.map_or(value, |parts| parts.1), into, context)
}

fn skip(rest: &mut &str, sign: char) -> bool {
    rest.strip_prefix(sign).map(|after| *rest = after).is_some()
}

fn text_level(item: &Kind, rest: &mut &str, into: &mut Builder, context: &mut Context) -> Result<(), String> {
    match (skip(rest, '{'), is_array(into)) {
        (true, true) => {
            while !skip(rest, '}') {
                text_level(item, rest, &mut into.children[0], context)?;
                skip(rest, ',');
            }
            into.close();
        }
        (false, false) if skip(rest, '"') => {
            let mut value = std::mem::take(&mut context.scratch);
            unquote(rest, &mut value).ok_or_else(malformed)?;
            text::scalar(item, &value, into, context)?;
            context.scratch = value;
        }
        (false, false) => {
            let value;
            (value, *rest) = rest.split_at(rest.find([',', '}']).ok_or_else(malformed)?);
            if value == "NULL" { into.null() } else { text::scalar(item, value, into, context)? }
        }
        _ => return Err(malformed()),
    }
    Ok(())
}

fn unquote(rest: &mut &str, value: &mut String) -> Option<()> {
    value.clear();
    let mut chars = rest.chars();
    loop {
        match chars.next()? {
            '"' => break,
            '\\' => value.push(chars.next()?),
            other => value.push(other),
        }
    }
    *rest = chars.as_str();
    Some(())
}
