//! What a column is on the server.

use flott_types::Type;
use mysql_common::constants::{ColumnFlags, ColumnType};

use super::{Charset, Wire};
use crate::client::Reader;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Of 1, 2, 3, 4 or 8 bytes.
    Int(u8),
    Year,
    Float,
    Double,
    Decimal,
    Bit,
    /// `CHAR`, `VARCHAR` and `TEXT`, and what the server prints as text, such as MariaDB's `UUID`.
    Text,
    /// `BINARY(n)`.
    Binary,
    /// `VARBINARY` and `BLOB`.
    Blob,
    Json,
    Enum,
    Set,
    /// Geometries and vectors, in the server's own bytes.
    Opaque,
    Date,
    Time,
    DateTime,
    Timestamp,
    /// The literal `NULL`.
    Null,
}

impl Kind {
    /// Whether its values depend on the time zone if they are read as `ty`.
    pub fn needs_zone(self, ty: &Type) -> bool {
        *ty != Type::Null && (self == Kind::Timestamp) != matches!(ty, Type::TimestampLtz(_))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    pub name: String,
    pub kind: Kind,
    pub is_unsigned: bool,
    /// The bytes of a `BINARY`, the bits of a `BIT`, the digits of a `DECIMAL`, or the width of an integer.
    pub length: u32,
    /// The digits after the point of a decimal or a time.
    pub scale: u8,
    pub charset: Charset,
    /// Of an `ENUM` or `SET`. A result needs none.
    pub labels: Vec<String>,
}

impl Description {
    pub fn new(name: &str, kind: Kind) -> Self {
        let is_binary = matches!(kind, Kind::Binary | Kind::Blob | Kind::Opaque);
        let charset = if is_binary { Charset::Binary } else { Charset::Utf8 };
        Description {
            name: name.into(),
            kind,
            is_unsigned: false,
            length: 0,
            scale: 0,
            charset,
            labels: Vec::new(),
        }
    }

    /// From `COLUMN_TYPE` and `CHARACTER_SET_NAME` of `information_schema.COLUMNS`.
    pub fn of_catalog(name: &str, column_type: &str, charset: Option<&str>) -> Self {
        let (word, rest) = column_type.split_at(column_type.find(['(', ' ']).unwrap_or(column_type.len()));
        let kind = match word.to_ascii_lowercase().as_str() {
            "tinyint" | "boolean" | "bool" => Kind::Int(1),
            "smallint" => Kind::Int(2),
            "mediumint" => Kind::Int(3),
            "int" | "integer" => Kind::Int(4),
            "bigint" => Kind::Int(8),
            "year" => Kind::Year,
            "float" => Kind::Float,
            "double" | "real" => Kind::Double,
            "decimal" | "numeric" | "decimalv3" => Kind::Decimal,
            "bit" => Kind::Bit,
            "binary" => Kind::Binary,
            "varbinary" | "tinyblob" | "blob" | "mediumblob" | "longblob" => Kind::Blob,
            "json" => Kind::Json,
            "enum" => Kind::Enum,
            "set" => Kind::Set,
            "geometry" | "point" | "linestring" | "polygon" | "multipoint" | "multilinestring" => {
                Kind::Opaque
            }
            "multipolygon" | "geometrycollection" | "geomcollection" | "vector" => Kind::Opaque,
            "date" | "datev2" => Kind::Date,
            "time" => Kind::Time,
            "datetime" | "datetimev2" => Kind::DateTime,
            "timestamp" => Kind::Timestamp,
            _ => Kind::Text,
        };
        let mut column = Description::new(name, kind);
        column.charset = charset.map_or(column.charset, Charset::named);
        if matches!(kind, Kind::Enum | Kind::Set) {
            return Description { labels: labels(rest), ..column };
        }
        let within = rest.strip_prefix('(').and_then(|rest| rest.split(')').next()).unwrap_or_default();
        let (first, second) = within.split_once(',').unwrap_or((within, ""));
        let is_time = matches!(kind, Kind::Time | Kind::DateTime | Kind::Timestamp);
        column.length = if is_time { 0 } else { first.trim().parse().unwrap_or_default() };
        column.scale = if is_time { first } else { second }.trim().parse().unwrap_or_default();
        column.is_unsigned = rest.to_ascii_lowercase().contains("unsigned");
        column
    }

    /// From a column's packet in a result. Outside UTC, a `TIMESTAMP` arrives as a `DATETIME`.
    pub fn of_result(packet: &[u8], is_utc: bool) -> Option<(Self, Wire)> {
        use ColumnType::*;
        let mut reader = Reader(packet);
        let mut names = [&[][..]; 6];
        for name in &mut names {
            *name = reader.string()?;
        }
        reader.length()?;
        let (charset, length) = (Charset::of_collation(reader.number(2)? as u16), reader.number(4)? as u32);
        let (code, flags) = (reader.byte()?, ColumnFlags::from_bits_truncate(reader.number(2)? as u16));
        let (scale, is_unsigned) = (reader.byte()?, flags.contains(ColumnFlags::UNSIGNED_FLAG));
        let integer = |bytes| if is_unsigned { Wire::Unsigned(bytes) } else { Wire::Int(bytes) };
        let (kind, wire) = match ColumnType::try_from(code).unwrap_or(MYSQL_TYPE_VAR_STRING) {
            MYSQL_TYPE_TINY => (Kind::Int(1), integer(1)),
            MYSQL_TYPE_SHORT => (Kind::Int(2), integer(2)),
            MYSQL_TYPE_INT24 => (Kind::Int(3), integer(4)),
            MYSQL_TYPE_LONG => (Kind::Int(4), integer(4)),
            MYSQL_TYPE_LONGLONG => (Kind::Int(8), integer(8)),
            MYSQL_TYPE_YEAR => (Kind::Year, Wire::Int(2)),
            MYSQL_TYPE_FLOAT => (Kind::Float, Wire::Float),
            MYSQL_TYPE_DOUBLE => (Kind::Double, Wire::Double),
            MYSQL_TYPE_DECIMAL | MYSQL_TYPE_NEWDECIMAL => (Kind::Decimal, Wire::Decimal),
            MYSQL_TYPE_BIT => (Kind::Bit, Wire::Bits),
            MYSQL_TYPE_DATE | MYSQL_TYPE_NEWDATE => (Kind::Date, Wire::Date),
            MYSQL_TYPE_TIME => (Kind::Time, Wire::Time),
            MYSQL_TYPE_DATETIME => (Kind::DateTime, Wire::DateTime),
            MYSQL_TYPE_TIMESTAMP => (Kind::Timestamp, if is_utc { Wire::Instant } else { Wire::DateTime }),
            MYSQL_TYPE_NULL => (Kind::Null, Wire::Bytes),
            MYSQL_TYPE_JSON => (Kind::Json, Wire::Bytes),
            MYSQL_TYPE_GEOMETRY | MYSQL_TYPE_VECTOR => (Kind::Opaque, Wire::Bytes),
            _ if flags.contains(ColumnFlags::ENUM_FLAG) => (Kind::Enum, Wire::Bytes),
            _ if flags.contains(ColumnFlags::SET_FLAG) => (Kind::Set, Wire::Bytes),
            // A result has the trailing zeros of a `BINARY`.
            _ if charset == Charset::Binary => (Kind::Blob, Wire::Bytes),
            _ => (Kind::Text, Wire::Bytes),
        };
        let mut column = Description::new(&String::from_utf8_lossy(names[4]), kind);
        if matches!(kind, Kind::Text | Kind::Enum | Kind::Set) {
            column.charset = charset;
        }
        // The length of a decimal counts its sign and its point.
        let marks = if kind == Kind::Decimal { u32::from(!is_unsigned) + u32::from(scale > 0) } else { 0 };
        Some((Description { is_unsigned, length: length.saturating_sub(marks), scale, ..column }, wire))
    }

    /// The type that holds all its values. `has_booleans` says whether `TINYINT(1)` is one.
    pub fn natural_type(&self, has_booleans: bool) -> Type {
        match (self.kind, self.is_unsigned) {
            (Kind::Int(1), false) if self.length == 1 && has_booleans => Type::Boolean,
            (Kind::Bit, _) if self.length == 1 => Type::Boolean,
            (Kind::Int(1), false) => Type::TinyInt,
            (Kind::Int(1), true) | (Kind::Int(2), false) => Type::SmallInt,
            (Kind::Int(2 | 3) | Kind::Year, _) | (Kind::Int(4), false) => Type::Int,
            (Kind::Int(4), true) | (Kind::Int(_), false) => Type::BigInt,
            (Kind::Int(_), true) => Type::Decimal(20, 0),
            (Kind::Float, _) => Type::Float,
            (Kind::Double, _) => Type::Double,
            (Kind::Decimal, _) if (1..=38).contains(&self.length) && u32::from(self.scale) <= self.length => {
                Type::Decimal(self.length as u8, self.scale)
            }
            (Kind::Bit | Kind::Binary | Kind::Blob | Kind::Opaque, _) => Type::Bytes,
            (Kind::Date, _) => Type::Date,
            (Kind::Time, _) => Type::Time(self.scale.min(3)),
            (Kind::DateTime | Kind::Timestamp, _) => Type::Timestamp(self.scale.min(6)),
            (Kind::Decimal | Kind::Text | Kind::Json | Kind::Enum | Kind::Set | Kind::Null, _) => {
                Type::String
            }
        }
    }

    /// For messages.
    pub fn type_name(&self) -> String {
        let name = match self.kind {
            Kind::Int(1) => "TINYINT",
            Kind::Int(2) => "SMALLINT",
            Kind::Int(3) => "MEDIUMINT",
            Kind::Int(4) => "INT",
            Kind::Int(_) => "BIGINT",
            Kind::Opaque => "GEOMETRY",
            other => &format!("{other:?}").to_uppercase(),
        };
        let is_unsigned = self.is_unsigned && matches!(self.kind, Kind::Int(_));
        format!("{name}{}", if is_unsigned { " UNSIGNED" } else { "" })
    }
}

/// The labels in `('a','it''s')`.
fn labels(list: &str) -> Vec<String> {
    let (mut labels, mut letters) = (Vec::new(), list.chars().peekable());
    while letters.any(|letter| letter == '\'') {
        let mut label = String::new();
        while let Some(letter) = letters.next() {
            label.push(match letter {
                '\'' if letters.next_if_eq(&'\'').is_none() => break,
                '\\' => match letters.next() {
                    Some('0') => '\0',
                    Some('n') => '\n',
                    Some('r') => '\r',
                    other => other.unwrap_or('\\'),
                },
                _ => letter,
            });
        }
        labels.push(label);
    }
    labels
}
