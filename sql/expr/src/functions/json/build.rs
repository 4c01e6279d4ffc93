//! The functions that make JSON of values.

use std::fmt::Write;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BinaryViewArray, StringViewArray};
use arrow_buffer::{BooleanBuffer, NullBuffer, ScalarBuffer};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flott_schema::{Error, ErrorCode, Result};
use flott_types::text::{
    write_date, write_decimal, write_double, write_integer, write_time, write_timestamp,
};
use flott_types::{Column, Type};

use super::document::{Index, java_order, sort_positions, unquote};
use super::spelling::{Speller, close, short_escape, write_number, write_string};
use crate::columns::Number;
use crate::functions::collections::{Items, wrap};
use crate::functions::{Depends, Function, function};
use crate::kernel::{Call, Output};
use crate::typing::{is_interval, is_time_point, scale};
use crate::{Expr, ExprKind};

/// The one field of a row that holds JSON text, which is embedded without quotes.
const TEXT: &str = "$json";

// The constructors are never folded, since an enclosing call must see that their result is JSON.
pub(in crate::functions) const FUNCTIONS: &[Function] = &[
    function("JSON_OBJECT", "ANY... -> STRING", object)
        .rewrite(|args| embed(args, 2))
        .fails_if(|args, _| args.as_chunks::<2>().0.iter().any(|[key, _]| key.value().is_none()))
        .strict_args(0)
        .depends(Depends::Zone)
        .costly(),
    function("JSON_ARRAY", "ANY... -> STRING", array)
        .rewrite(|args| embed(args, 1))
        .strict_args(0)
        .depends(Depends::Zone)
        .costly(),
    function("JSON", "STRING -> STRING", normalise).fallible().depends(Depends::Zone).costly(),
    function("JSON_STRING", "ANY -> STRING", |call| {
        let (writer, mut scratch) = (Writer::new(&call.columns[0], &call.args[0].ty), Scratch::default());
        call.texts(|row, out| {
            writer.write(row, &mut scratch, out);
            Ok(Some(()))
        })
    })
    .rewrite(|args| embed_one(&mut args[0]).map(|()| None))
    .costly(),
    function("$JSON_TEXT", "STRING", |call| wrap(call, call.columns[0].clone()))
        .rule(|_| Some(Type::Row(vec![Column::new(TEXT, Type::String)]))),
    function("JSON_QUOTE", "STRING -> STRING", quote),
    function("JSON_UNQUOTE", "STRING -> STRING", unquote_all),
];

fn is_convertible(ty: &Type) -> bool {
    match ty {
        Type::Array(item) => is_convertible(item),
        Type::Map(key, value) => **key == Type::String && is_convertible(value),
        Type::Row(fields) => !ty.is_bitmap() && fields.iter().all(|field| is_convertible(&field.ty)),
        _ => !is_interval(ty),
    }
}

fn embed_one(value: &mut Expr) -> Result<()> {
    if matches!(value.kind, ExprKind::Call("JSON_OBJECT" | "JSON_ARRAY" | "JSON", _)) {
        *value = Expr::call("$JSON_TEXT", vec![value.clone()])?;
    }
    match is_convertible(&value.ty) {
        true => Ok(()),
        false => Err(ErrorCode::TypeMismatch
            .error(format!("{} has no JSON form", value.ty))
            .with_remedy("CAST it, and give maps STRING keys")),
    }
}

/// Checks groups of `width` arguments that each end with a value, and then whether NULLs are absent.
fn embed(args: &mut [Expr], width: usize) -> Result<Option<Expr>> {
    let (parts, last) = args.split_at_mut(args.len() - 1);
    if last[0].as_bool().is_none() || !parts.len().is_multiple_of(width) {
        return Err(Error::user("write JSON_OBJECT('key' VALUE value, ..) or JSON_ARRAY(value, ..)"));
    }
    for part in parts.chunks_mut(width) {
        if width == 2 && part[0].ty != Type::String {
            return Err(Error::user(format!("a key of JSON_OBJECT must be a STRING, not {}", part[0].ty)));
        }
        embed_one(&mut part[width - 1])?;
    }
    Ok(None)
}

/// A column with its layout looked up.
struct Writer<'a> {
    values: Values<'a>,
    nulls: Option<NullBuffer>,
    mask: usize,
}

enum Values<'a> {
    Null,
    Booleans(&'a BooleanBuffer),
    Integers(ScalarBuffer<i64>),
    Floats(ScalarBuffer<f64>),
    Decimals(ScalarBuffer<i128>, u8),
    Times(ScalarBuffer<i64>, &'a Type),
    Strings(&'a StringViewArray),
    Bytes(&'a BinaryViewArray),
    Json(&'a StringViewArray),
    Arrays(Items<'a>, Box<Writer<'a>>),
    Maps(Items<'a>, Box<Writer<'a>>),
    /// Sorted, and each with its key and colon.
    Rows(Vec<(String, Writer<'a>)>),
}

#[derive(Default)]
struct Scratch {
    number: String,
    entries: Vec<u32>,
}

impl<'a> Writer<'a> {
    fn new(column: &'a ArrayRef, ty: &'a Type) -> Self {
        let inner = |at: usize, ty| Box::new(Writer::new(&Items::of(column).columns[at], ty));
        let text = || column.as_struct().column(0).as_string_view_opt();
        let values = match ty {
            _ if column.data_type().is_null() => Values::Null,
            Type::Boolean => Values::Booleans(column.as_boolean().values()),
            Type::Float | Type::Double => Values::Floats(f64::read(column)),
            Type::Decimal(_, scale) => Values::Decimals(i128::read(column), *scale),
            Type::String => Values::Strings(column.as_string_view()),
            Type::Bytes => Values::Bytes(column.as_binary_view()),
            Type::Array(item) => Values::Arrays(Items::of(column), inner(0, item)),
            Type::Map(_, value) => Values::Maps(Items::of(column), inner(1, value)),
            Type::Row(fields) if ty.is_variant() || matches!(&fields[..], [only] if only.name == TEXT) => {
                text().map_or(Values::Null, Values::Json)
            }
            Type::Row(fields) => {
                let mut order: Vec<u32> = (0..fields.len() as u32).collect();
                sort_positions(&mut order, &|a, b| {
                    java_order(&fields[a as usize].name, &fields[b as usize].name)
                });
                let field = |at: &u32| {
                    let (field, mut key) = (&fields[*at as usize], String::new());
                    write_string(&field.name, &mut key);
                    (key + ":", Writer::new(column.as_struct().column(*at as usize), &field.ty))
                };
                Values::Rows(order.iter().map(field).collect())
            }
            _ if is_time_point(ty) => Values::Times(i64::read(column), ty),
            _ => Values::Integers(i64::read(column)),
        };
        Writer { values, nulls: column.logical_nulls(), mask: if column.len() == 1 { 0 } else { usize::MAX } }
    }

    fn is_null(&self, row: usize) -> bool {
        self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row & self.mask))
    }

    fn write(&self, row: usize, scratch: &mut Scratch, out: &mut String) {
        let row = row & self.mask;
        scratch.number.clear();
        match if self.is_null(row) { &Values::Null } else { &self.values } {
            Values::Null => out.push_str("null"),
            Values::Booleans(values) => out.push_str(if values.value(row) { "true" } else { "false" }),
            Values::Integers(values) => write_integer(values[row], out),
            Values::Floats(values) => {
                write_double(values[row], &mut scratch.number);
                if values[row].is_finite() {
                    write_number(&scratch.number, out)
                } else {
                    write_string(&scratch.number, out)
                }
            }
            Values::Decimals(values, scale) => {
                write_decimal(values[row], *scale, &mut scratch.number);
                write_number(&scratch.number, out);
            }
            Values::Times(values, ty) => write_time_point(values[row], ty, out),
            Values::Strings(values) => write_string(values.value(row), out),
            Values::Bytes(values) => {
                out.push('"');
                STANDARD.encode_string(values.value(row), out);
                out.push('"');
            }
            Values::Json(values) => out.push_str(values.value(row)),
            Values::Arrays(items, item) => {
                out.push('[');
                for at in items.range(row) {
                    item.write(at, scratch, out);
                    out.push(',');
                }
                close(']', out);
            }
            Values::Maps(items, value) => {
                let (keys, start) = (items.columns[0].as_string_view(), scratch.entries.len());
                let key = |at: u32| keys.value(at as usize);
                scratch.entries.extend(items.range(row).map(|at| at as u32));
                sort_positions(&mut scratch.entries[start..], &|a, b| {
                    java_order(key(a), key(b)).then(a.cmp(&b))
                });
                out.push('{');
                for at in start..scratch.entries.len() {
                    let entry = scratch.entries[at];
                    if scratch.entries.get(at + 1).is_none_or(|next| key(*next) != key(entry)) {
                        write_string(key(entry), out);
                        out.push(':');
                        value.write(entry as usize, scratch, out);
                        out.push(',');
                    }
                }
                close('}', out);
                scratch.entries.truncate(start);
            }
            Values::Rows(fields) => {
                out.push('{');
                for (key, field) in fields {
                    out.push_str(key);
                    field.write(row, scratch, out);
                    out.push(',');
                }
                close('}', out);
            }
        }
    }
}

/// ISO 8601 without trailing zeros. An instant is in UTC.
fn write_time_point(value: i64, ty: &Type, out: &mut String) {
    out.push('"');
    match ty {
        Type::Date => write_date(value as i32, out),
        Type::Time(precision) => write_time(value as i32, *precision, out),
        _ => write_timestamp(value, scale(ty), 'T', out),
    }
    if scale(ty) > 0 {
        out.truncate(out.trim_end_matches('0').trim_end_matches('.').len());
    }
    out.push_str(if matches!(ty, Type::TimestampLtz(_)) { "Z\"" } else { "\"" });
}

/// Every `width`th argument but the last, and what the last says.
fn writers<'a>(call: &Call<'a>, width: usize) -> (Vec<Writer<'a>>, bool) {
    let last = call.args.len() - 1;
    let writers =
        (width - 1..last).step_by(width).map(|at| Writer::new(&call.columns[at], &call.args[at].ty));
    (writers.collect(), call.args[last].as_bool() == Some(true))
}

fn array(call: &Call) -> Output {
    let ((items, omits_nulls), mut scratch) = (writers(call, 1), Scratch::default());
    call.texts(|row, out| {
        out.push('[');
        for item in items.iter().filter(|item| !(omits_nulls && item.is_null(row))) {
            item.write(row, &mut scratch, out);
            out.push(',');
        }
        close(']', out);
        Ok(Some(()))
    })
}

/// The last of equal keys wins.
fn object(call: &Call) -> Output {
    let ((values, omits_nulls), mut scratch) = (writers(call, 2), Scratch::default());
    let keys: Vec<_> = (0..values.len()).map(|at| (call.is_valid(2 * at), call.text(2 * at))).collect();
    let is_constant = (0..values.len()).all(|at| call.mask(2 * at) == 0);
    // For each member in order: its position, its key and colon, and whether the one before has that key too.
    let mut members: Vec<(usize, String, bool)> = Vec::new();
    let mut order: Vec<u32> = (0..values.len() as u32).collect();
    call.texts(|row, out| {
        if !is_constant || members.is_empty() {
            if keys.iter().any(|(is_valid, _)| !is_valid(row)) {
                return Err("a key of an object cannot be NULL; use COALESCE");
            }
            let key = |at: u32| keys[at as usize].1(row);
            sort_positions(&mut order, &|a, b| java_order(key(a), key(b)).then(b.cmp(&a)));
            members.resize_with(order.len(), Default::default);
            for (place, (at, text, is_repeat)) in members.iter_mut().enumerate() {
                (*at, *is_repeat) =
                    (order[place] as usize, place > 0 && key(order[place - 1]) == key(order[place]));
                text.clear();
                write_string(key(order[place]), text);
                text.push(':');
            }
        }
        out.push('{');
        let mut is_written = false;
        for (at, key, is_repeat) in &members {
            is_written &= *is_repeat;
            if !(is_written || omits_nulls && values[*at].is_null(row)) {
                out.push_str(key);
                values[*at].write(row, &mut scratch, out);
                out.push(',');
                is_written = true;
            }
        }
        close('}', out);
        Ok(Some(()))
    })
}

fn normalise(call: &Call) -> Output {
    let (text, mut index, mut speller) = (call.text(0), Index::default(), Speller::default());
    call.texts(|row, out| {
        if text(row).trim_ascii().is_empty() {
            return Ok(None);
        }
        speller.write(index.read(text(row)).ok_or("the text is not valid JSON; test it with IS JSON")?, out);
        Ok(Some(()))
    })
}

fn quote(call: &Call) -> Output {
    let text = call.text(0);
    call.texts(|row, out| {
        out.push('"');
        for one in text(row).chars() {
            match short_escape(one).or((one == '/').then_some(one)) {
                Some(letter) => out.extend(['\\', letter]),
                None if one.is_ascii() => out.push(one),
                None => {
                    one.encode_utf16(&mut [0; 2]).iter().for_each(|unit| _ = write!(out, "\\u{unit:04x}"))
                }
            }
        }
        out.push('"');
        Ok(Some(()))
    })
}

/// Like Flink, takes any text between two quotes that begins with a valid string.
fn unquote_all(call: &Call) -> Output {
    let (text, mut index, mut quoted) = (call.text(0), Index::default(), String::new());
    call.texts(|row, out| {
        let text = text(row);
        let inner = text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        let Some(inner) = inner.filter(|_| index.read(text).is_some()) else {
            out.push_str(text);
            return Ok(Some(()));
        };
        quoted.clear();
        quoted.push('"');
        let mut is_escaped = false;
        for one in inner.chars() {
            quoted.extend((one == '"' && !is_escaped).then_some('\\').into_iter().chain([one]));
            is_escaped = one == '\\' && !is_escaped;
        }
        quoted.push('"');
        match index.read(&quoted) {
            Some(_) => out.push_str(&unquote(&quoted)),
            None => out.push_str(text),
        }
        Ok(Some(()))
    })
}
