//! Rust's values as SQL's literals.

use std::time::Duration;

use flott_types::Type;

use super::expr::{Binding, Expr};
use super::step::Text;

/// A constant. Its SQL type is that of the Rust value; a [`Duration`] is an interval.
pub fn lit(value: impl Into<Expr>) -> Expr {
    value.into()
}

pub fn null_of(ty: Type) -> Expr {
    plain("NULL").cast(ty)
}

/// An exact number, such as `"-12.30"`.
pub fn decimal(digits: &str) -> Expr {
    let unsigned = digits.strip_prefix('-').unwrap_or(digits);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    match (whole.len() + fraction.len(), whole.bytes().chain(fraction.bytes()).all(|c| c.is_ascii_digit())) {
        (length @ 1..=38, true) if fraction.is_empty() => plain(digits).cast(Type::Decimal(length as u8, 0)),
        (1..=38, true) => plain(digits),
        _ => {
            Expr::atom(Text::failed(format!("'{digits}' is no decimal; write up to 38 digits, like -12.30")))
        }
    }
}

/// A `DATE`, such as `"2024-12-31"`.
pub fn date(text: &str) -> Expr {
    plain(&format!("DATE {}", string(text)))
}

/// A `TIMESTAMP`, such as `"2024-12-31 23:59:59.999"`.
pub fn timestamp(text: &str) -> Expr {
    plain(&format!("TIMESTAMP {}", string(text)))
}

/// An interval of months.
pub fn months(count: i32) -> Expr {
    plain(&format!("INTERVAL '{count}' MONTH"))
}

fn plain(sql: &str) -> Expr {
    Expr::new(Text::new(sql), if sql.starts_with('-') { Binding::Sum } else { Binding::Atom })
}

fn string(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

fn double(value: f64) -> Expr {
    match value {
        // The sign of a literal zero would be lost.
        _ if value.is_finite() && value.to_bits() != (-0.0f64).to_bits() => plain(&format!("{value:e}")),
        f64::INFINITY => lit("Infinity").cast(Type::Double),
        f64::NEG_INFINITY => lit("-Infinity").cast(Type::Double),
        _ => lit(format!("{value:?}")).cast(Type::Double),
    }
}

fn interval(length: Duration) -> Expr {
    match length.subsec_nanos() % 1_000_000 {
        0 => plain(&format!("INTERVAL '{}.{:03}' SECOND", length.as_secs(), length.subsec_millis())),
        _ => Expr::atom(Text::failed(format!("the interval {length:?} is not whole milliseconds; round it"))),
    }
}

macro_rules! literals {
    ($($from:ty: |$value:ident| $make:expr;)*) => {$(
        impl From<$from> for Expr {
            fn from($value: $from) -> Expr {
                $make
            }
        }
    )*};
}

literals! {
    bool: |value| plain(if value { "TRUE" } else { "FALSE" });
    i8: |value| lit(i32::from(value)).cast(Type::TinyInt);
    i16: |value| lit(i32::from(value)).cast(Type::SmallInt);
    i32: |value| plain(&value.to_string());
    i64: |value| plain(&value.to_string()).cast(Type::BigInt);
    u32: |value| lit(i64::from(value));
    f32: |value| double(value.into()).cast(Type::Float);
    f64: |value| double(value);
    &str: |value| plain(&string(value));
    String: |value| lit(&*value);
    &[u8]: |value| plain(&format!("x'{}'", flott_schema::encoding::hex(value)));
    Duration: |value| interval(value);
}

impl<T: Into<Expr>> From<Option<T>> for Expr {
    fn from(value: Option<T>) -> Expr {
        value.map_or_else(|| plain("NULL"), Into::into)
    }
}
