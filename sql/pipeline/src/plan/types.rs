//! Which type holds the values of which.

use flott_connector_base::mirror::Field;
use flott_types::Type;

const DIGITS_MAX: u8 = 38;

/// The digits before and after the point.
fn digits(ty: &Type) -> Option<(u8, u8)> {
    Some(match ty {
        Type::TinyInt => (3, 0),
        Type::SmallInt => (5, 0),
        Type::Int => (10, 0),
        Type::BigInt => (19, 0),
        Type::Decimal(all, scale) => (all - scale, *scale),
        _ => return None,
    })
}

/// As [`digits`], also of the numbers that have too many for a `DECIMAL`.
fn native_digits(field: &Field) -> Option<(u32, u32)> {
    if field.ty != Type::String {
        return digits(&field.ty).map(|(whole, scale)| (whole.into(), scale.into()));
    }
    let native = field.native.strip_prefix("Nullable(").and_then(|rest| rest.strip_suffix(')'));
    let native = native.unwrap_or(&field.native);
    match ["numeric", "decimal", "Decimal"].iter().find_map(|word| native.strip_prefix(word))? {
        "" => Some((u32::MAX, u32::MAX)),
        size => {
            let (all, scale) = size.strip_prefix('(')?.strip_suffix(')')?.split_once(',')?;
            let scale = scale.trim().parse().ok()?;
            Some((all.parse::<u32>().ok()?.checked_sub(scale)?, scale))
        }
    }
}

/// Whether it is a number that passes as text.
pub fn is_long_number(field: &Field) -> bool {
    field.ty == Type::String && native_digits(field).is_some()
}

pub fn holds_digits(long: &Field, short: &Field) -> bool {
    native_digits(long)
        .zip(native_digits(short))
        .is_some_and(|(own, others)| own.0 >= others.0 && own.1 >= others.1)
}

/// Whether a column rounds or pads usual values of another, so that a key in it is not the one that was written.
pub fn alters_keys(column: &Field, of: &Field) -> bool {
    let has_scale = native_digits(of).is_some_and(|(_, scale)| scale != u32::MAX);
    pads(column) && of.ty != Type::Bytes || is_long_number(column) && has_scale && !holds_digits(column, of)
}

fn pads(field: &Field) -> bool {
    field.native.starts_with("binary(")
}

/// What a column asks of the values that it keeps as they are, beyond their type.
#[derive(Clone, Copy, Debug)]
pub enum Limit {
    Bytes(usize),
    /// At most so many digits after the point.
    Scale(u32),
}

pub fn key_limit(column: &Field) -> Option<Limit> {
    match column.native.strip_prefix("binary(") {
        Some(length) => length.strip_suffix(')')?.parse().ok().map(Limit::Bytes),
        None => {
            native_digits(column).filter(|_| is_long_number(column)).map(|(_, scale)| Limit::Scale(scale))
        }
    }
}

/// Whether it is a column of ClickHouse that holds only the years from 1900 to 2299.
pub fn has_few_years(column: &Field) -> bool {
    column.native == "Date32" || column.native.starts_with("DateTime64(")
}

/// Whether a migration of a source's column leaves the text or the bytes of its values as they were.
pub fn keeps_spelling(old: &Field, new: &Field) -> bool {
    let has_text = |field: &Field| matches!(field.ty, Type::String | Type::Bytes);
    match (native_digits(old), native_digits(new)) {
        (Some((_, before)), Some((_, after))) => before == after || after == u32::MAX,
        (None, Some(_)) => false,
        (Some(_), None) => has_text(new) && !pads(new),
        (None, None) => !pads(new) && (old.ty == new.ty || has_text(old) && has_text(new)),
    }
}

/// The narrowest type that loses no value of either; at worst text, or bytes.
pub fn wider_type(one: &Type, other: &Type) -> Type {
    match (one, other, digits(one).zip(digits(other))) {
        _ if one == other => one.clone(),
        (.., Some((own, others))) if one.is_integer() && other.is_integer() => {
            if own > others { one } else { other }.clone()
        }
        (.., Some((own, others))) => match (own.0.max(others.0), own.1.max(others.1)) {
            (whole, scale) if whole + scale <= DIGITS_MAX => Type::Decimal(whole + scale, scale),
            _ => Type::String,
        },
        (
            Type::Float | Type::Double,
            Type::Float | Type::Double | Type::TinyInt | Type::SmallInt | Type::Int,
            _,
        )
        | (Type::TinyInt | Type::SmallInt | Type::Int, Type::Float | Type::Double, _) => Type::Double,
        (Type::Timestamp(own), Type::Timestamp(others), _) => Type::Timestamp(*own.max(others)),
        (Type::TimestampLtz(own), Type::TimestampLtz(others), _) => Type::TimestampLtz(*own.max(others)),
        (Type::Date, time @ Type::Timestamp(_), _) | (time @ Type::Timestamp(_), Type::Date, _) => {
            time.clone()
        }
        (Type::Bytes, ..) | (_, Type::Bytes, _) => Type::Bytes,
        _ => Type::String,
    }
}

pub fn is_json(field: &Field) -> bool {
    matches!(&*field.native, "json" | "jsonb")
}

/// Whether times only gain or lose their zone. A server converts them, but maybe by another zone than the source's.
pub fn is_rezoned(old: &Field, new: &Field) -> bool {
    match (&old.ty, &new.ty) {
        // MySQL's `TIMESTAMP` ends in 2038.
        (_, Type::TimestampLtz(_))
            if new.native.starts_with("timestamp") && !new.native.ends_with("zone") =>
        {
            false
        }
        (Type::Timestamp(before), Type::TimestampLtz(after))
        | (Type::TimestampLtz(before), Type::Timestamp(after)) => before <= after,
        (Type::Date, Type::TimestampLtz(_)) => true,
        _ => false,
    }
}

/// Whether its native type is one for any text, unlike `uuid`, `json` or `text[]`.
pub fn is_text(field: &Field) -> bool {
    field.ty == Type::String
        && !field.native.ends_with("[]")
        && ["char", "text", "String"].iter().any(|word| field.native.contains(word))
}

/// Whether it holds any value by its spelling.
pub fn is_untyped(field: &Field) -> bool {
    is_text(field) || field.ty == Type::Bytes
}

pub fn holds(wide: &Type, narrow: &Type) -> bool {
    wider_type(wide, narrow) == *wide
}

/// Whether the values of a source's column keep their text too, which a target or a transform may depend on.
pub fn keeps_text(from: &Type, to: &Type) -> bool {
    from == to || holds(to, from) && digits(from).zip(digits(to)).is_some_and(|(old, new)| old.1 == new.1)
}

/// Whether every server converts the values of a target's column as Flott does.
pub fn grows_exactly(from: &Field, to: &Type) -> bool {
    match to {
        // The cast of an `inet` to text adds its mask.
        Type::String => is_text(from),
        Type::Timestamp(_) | Type::TimestampLtz(_) => holds(to, &from.ty) && from.ty != Type::Date,
        _ => from.ty == *to || holds(to, &from.ty) && digits(to).is_some(),
    }
}

/// The name of a native type, and its size: `time(3) with time zone` has 3. A type without one has the largest.
fn sized(native: &str) -> (String, u32) {
    let parts = || {
        let (start, rest) = native.split_once('(')?;
        let (size, end) = rest.split_once(')')?;
        Some((format!("{start}{end}"), size.parse().ok()?))
    };
    parts().unwrap_or_else(|| (native.into(), u32::MAX))
}

/// Whether a native type holds all values of another, and spells them alike.
fn holds_native(long: &str, short: &str) -> bool {
    const GROWING: [&[&str]; 4] = [
        &["smallint[]", "integer[]", "bigint[]", "numeric[]"],
        &["character varying", "text"],
        &["character varying[]", "text[]"],
        &["bit", "bit varying"],
    ];
    let ((long, room), (short, size)) = (sized(long), sized(short));
    // PostgreSQL's times lose their trailing zeros, and MySQL's do not.
    let has_sizes = long.contains("var") || long.contains("time zone") || long.starts_with("interval");
    let follows =
        |names: &&[&str]| names.iter().skip_while(|name| **name != short).skip(1).any(|name| *name == long);
    room >= size && (long == short && has_sizes || GROWING.iter().any(follows))
}

/// A column for the values of both, with the name of the first. It has no native type unless one of theirs serves.
pub fn wider(one: &Field, other: &Field) -> Field {
    let ty = wider_type(&one.ty, &other.ty);
    // Text and bytes are bounded by their native types, and an unsigned number holds no other.
    let serves = |field: &&Field| {
        field.ty == ty
            && one.ty != other.ty
            && !matches!(ty, Type::String | Type::Bytes)
            && !field.native.contains("unsigned")
    };
    let is_long_enough = |(long, short): &(&Field, &Field)| is_long_number(long) && holds_digits(long, short);
    let number = [(one, other), (other, one)].into_iter().find(is_long_enough).map(|(long, _)| long);
    let native = match ty {
        _ if one.native == other.native && one.ty == other.ty => one.native.clone(),
        Type::String | Type::Bytes if holds_native(&one.native, &other.native) => one.native.clone(),
        Type::String | Type::Bytes if holds_native(&other.native, &one.native) => other.native.clone(),
        _ => [one, other]
            .into_iter()
            .find(serves)
            .or(number)
            .map(|field| field.native.clone())
            .unwrap_or_default(),
    };
    Field::new(&one.name, ty, native)
}
