//! SQL types as the gateway's clients know them.

use arrow_schema::{DataType, Field, TimeUnit};
use flott_types::Type;
use serde_json::{Value, json};

/// Flink's JSON for a `LogicalType`.
pub fn logical_type(ty: &Type) -> Value {
    let (root, mut details) = match ty {
        Type::Int => ("INTEGER", json!({})),
        _ if *ty == Type::String || ty.is_variant() => ("VARCHAR", json!({"length": i32::MAX})),
        Type::Bytes => ("VARBINARY", json!({"length": i32::MAX})),
        Type::Decimal(precision, scale) => ("DECIMAL", json!({"precision": precision, "scale": scale})),
        Type::Time(digits) => ("TIME_WITHOUT_TIME_ZONE", json!({"precision": digits})),
        Type::Timestamp(digits) => ("TIMESTAMP_WITHOUT_TIME_ZONE", json!({"precision": digits})),
        Type::TimestampLtz(digits) => ("TIMESTAMP_WITH_LOCAL_TIME_ZONE", json!({"precision": digits})),
        Type::IntervalDayTime => (
            "INTERVAL_DAY_TIME",
            json!({"resolution": "DAY_TO_SECOND", "precision": 6, "fractionalPrecision": 3}),
        ),
        Type::IntervalYearMonth => {
            ("INTERVAL_YEAR_MONTH", json!({"resolution": "YEAR_TO_MONTH", "precision": 4}))
        }
        Type::Array(item) => ("ARRAY", json!({"elementType": logical_type(item)})),
        Type::Map(key, value) => {
            ("MAP", json!({"keyType": logical_type(key), "valueType": logical_type(value)}))
        }
        Type::Row(fields) => {
            let fields =
                fields.iter().map(|field| json!({"name": field.name, "fieldType": logical_type(&field.ty)}));
            ("ROW", json!({"fields": Value::from_iter(fields)}))
        }
        plain => return json!({"type": plain.to_string(), "nullable": true}),
    };
    (details["type"], details["nullable"]) = (root.into(), true.into());
    details
}

/// The Arrow type for other programs. Not all of them compute with views, and a view would bring its whole buffer along.
pub fn exported(ty: &Type) -> DataType {
    let field = |name: &str, ty: &Type| Field::new(name, exported(ty), true);
    match (ty, ty.arrow()) {
        (Type::String, _) => DataType::LargeUtf8,
        (Type::Bytes, _) => DataType::LargeBinary,
        (Type::TimestampLtz(_), DataType::Timestamp(unit, _)) => {
            DataType::Timestamp(unit, Some("+00:00".into()))
        }
        (Type::IntervalDayTime, _) => DataType::Duration(TimeUnit::Millisecond),
        (Type::Array(item), _) => DataType::new_list(exported(item), true),
        (Type::Map(key, value), _) => {
            let entry = vec![field("key", key).with_nullable(false), field("value", value)];
            DataType::Map(Field::new_struct("entries", entry, false).into(), false)
        }
        (Type::Row(fields), _) => {
            DataType::Struct(fields.iter().map(|one| field(&one.name, &one.ty)).collect())
        }
        (_, same) => same,
    }
}
