//! The functions from a column's value to a partition's.

use flott_schema::calendar::date_of;
use flott_schema::{Error, Result};
use serde::{Deserialize, Serialize};

use super::datum::spare_bytes;
use super::{Datum, Kind};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum Transform {
    Identity,
    Bucket(u32),
    Truncate(u32),
    Year,
    Month,
    Day,
    Hour,
    Void,
    /// Readers cannot prune by it, and writers refuse it.
    Unknown(String),
}

impl Transform {
    /// Whether it is defined for a column of this type.
    pub fn accepts(&self, source: &Kind) -> bool {
        let is_timestamp = units_per_hour(source).is_some();
        match self {
            _ if source.is_nested() || matches!(source, Kind::Other(_)) => false,
            Transform::Identity | Transform::Void => true,
            Transform::Bucket(_) => !matches!(source, Kind::Boolean | Kind::Float | Kind::Double),
            Transform::Truncate(_) => {
                matches!(source, Kind::Int | Kind::Long | Kind::Decimal(..) | Kind::String | Kind::Binary)
            }
            Transform::Year | Transform::Month | Transform::Day => is_timestamp || *source == Kind::Date,
            Transform::Hour => is_timestamp,
            Transform::Unknown(_) => false,
        }
    }

    /// The type of its values.
    pub fn result(&self, source: &Kind) -> Kind {
        match self {
            Transform::Identity | Transform::Truncate(_) | Transform::Void => source.clone(),
            Transform::Bucket(_) | Transform::Year | Transform::Month | Transform::Hour => Kind::Int,
            Transform::Day => Kind::Date,
            Transform::Unknown(name) => Kind::Other(name.clone()),
        }
    }

    /// The partition value for `value`, which is of the type `source`. Null stays null under every transform.
    pub fn apply(&self, source: &Kind, value: &Datum) -> Result<Option<Datum>> {
        let hours = || match value {
            Datum::Long(time) => Some(time.div_euclid(units_per_hour(source)?)),
            Datum::Int(days) if *source == Kind::Date => Some(i64::from(*days) * 24),
            _ => None,
        };
        let date = || hours().map(|hours| date_of(hours.div_euclid(24)));
        let int = |number: i64| Datum::Int(number as i32);
        let result = match self {
            Transform::Void => return Ok(None),
            Transform::Identity => Some(value.clone()),
            Transform::Bucket(count) => {
                hash(source, value).map(|hash| int(((hash & 0x7fff_ffff) % count).into()))
            }
            Transform::Truncate(width) => truncate(value, *width),
            Transform::Year => date().map(|(year, ..)| int(year - 1970)),
            Transform::Month => date().map(|(year, month, _)| int((year - 1970) * 12 + month - 1)),
            Transform::Day => hours().map(|hours| int(hours.div_euclid(24))),
            Transform::Hour => hours().map(int),
            Transform::Unknown(_) => None,
        };
        let unknown =
            || Error::unsupported(format!("the partition transform {self} of {source} is not supported"));
        result.map(Some).ok_or_else(unknown)
    }
}

fn units_per_hour(kind: &Kind) -> Option<i64> {
    match kind {
        Kind::Timestamp | Kind::TimestampTz => Some(3_600_000_000),
        Kind::TimestampNs | Kind::TimestampTzNs => Some(3_600_000_000_000),
        _ => None,
    }
}

/// The lowest numbers wrap around, as in Java.
fn truncate(value: &Datum, width: u32) -> Option<Datum> {
    Some(match value {
        Datum::Int(number) => Datum::Int(number.wrapping_sub(number.rem_euclid(width as i32))),
        Datum::Long(number) => Datum::Long(number.wrapping_sub(number.rem_euclid(width.into()))),
        Datum::Decimal(number) => Datum::Decimal(number.wrapping_sub(number.rem_euclid(width.into()))),
        Datum::String(text) => Datum::String(text.chars().take(width as usize).collect()),
        Datum::Bytes(bytes) => Datum::Bytes(bytes[..bytes.len().min(width as usize)].into()),
        _ => return None,
    })
}

pub(super) fn hash(kind: &Kind, value: &Datum) -> Option<u32> {
    Some(match value {
        Datum::Int(number) => murmur3(&i64::from(*number).to_le_bytes()),
        Datum::Long(nanos) if matches!(kind, Kind::TimestampNs | Kind::TimestampTzNs) => {
            murmur3(&nanos.div_euclid(1000).to_le_bytes())
        }
        Datum::Long(number) => murmur3(&number.to_le_bytes()),
        Datum::Decimal(number) => murmur3(&number.to_be_bytes()[spare_bytes(*number)..]),
        Datum::String(text) => murmur3(text.as_bytes()),
        Datum::Bytes(bytes) => murmur3(bytes),
        _ => return None,
    })
}

/// MurmurHash3 for x86, with 32 bits and the seed 0.
fn murmur3(bytes: &[u8]) -> u32 {
    let mix = |word: u32| word.wrapping_mul(0xcc9e_2d51).rotate_left(15).wrapping_mul(0x1b87_3593);
    let (words, rest) = bytes.as_chunks::<4>();
    let mut hash = words.iter().fold(0u32, |hash, word| {
        (hash ^ mix(u32::from_le_bytes(*word))).rotate_left(13).wrapping_mul(5).wrapping_add(0xe654_6b64)
    });
    hash ^= mix(rest.iter().rev().fold(0, |word, byte| word << 8 | u32::from(*byte))) ^ bytes.len() as u32;
    hash = (hash ^ hash >> 16).wrapping_mul(0x85eb_ca6b);
    hash = (hash ^ hash >> 13).wrapping_mul(0xc2b2_ae35);
    hash ^ hash >> 16
}

impl From<String> for Transform {
    fn from(name: String) -> Self {
        let lower = name.to_ascii_lowercase();
        let number = |open: &str| {
            let number: i32 = lower.strip_prefix(open)?.strip_suffix(']')?.parse().ok()?;
            (number > 0).then_some(number as u32)
        };
        match lower.as_str() {
            "identity" => Transform::Identity,
            "year" => Transform::Year,
            "month" => Transform::Month,
            "day" => Transform::Day,
            "hour" => Transform::Hour,
            "void" => Transform::Void,
            _ => (number("bucket[").map(Transform::Bucket))
                .or_else(|| number("truncate[").map(Transform::Truncate))
                .unwrap_or(Transform::Unknown(name)),
        }
    }
}

impl std::fmt::Display for Transform {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Transform::Bucket(count) => write!(f, "bucket[{count}]"),
            Transform::Truncate(width) => write!(f, "truncate[{width}]"),
            Transform::Unknown(name) => f.write_str(name),
            plain => f.write_str(&format!("{plain:?}").to_lowercase()),
        }
    }
}

impl From<Transform> for String {
    fn from(transform: Transform) -> String {
        transform.to_string()
    }
}
