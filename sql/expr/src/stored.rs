//! Expressions as stored plans hold them: a flat list of their parts, operands first.
//!
//! A list needs no recursion to write or read, and JSON readers limit nesting.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{BinaryViewType, StringViewType};
use arrow_array::{
    Array, ArrayRef, BooleanArray, ListArray, MapArray, StructArray, new_empty_array, new_null_array,
};
use arrow_buffer::{Buffer, OffsetBuffer};
use arrow_schema::DataType;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flott_types::Type;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use crate::columns::{Number, native, primitive, single};
use crate::user::{USER, WATERMARK};
use crate::{Expr, ExprKind, functions};

/// Above what a program compiles, and within what a stack holds when the tree is copied or dropped.
const DEPTH_MAX: usize = 1024;

#[derive(Serialize, Deserialize)]
enum Part {
    Column(usize, Type),
    Literal(Value, Type),
    Field(usize, Type),
    /// With the number of arguments.
    Call(String, usize, Type),
}

impl Serialize for Expr {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (mut parts, mut waiting) = (Vec::new(), vec![self]);
        while let Some(expr) = waiting.pop() {
            let ty = expr.ty.clone();
            parts.push(match &expr.kind {
                ExprKind::Column(at) => Part::Column(*at, ty),
                ExprKind::Literal(literal) => Part::Literal(write(literal.array(), 0), ty),
                ExprKind::Field(_, at) => Part::Field(*at, ty),
                ExprKind::Call(name, args) => Part::Call(name.to_string(), args.len(), ty),
            });
            waiting.extend(expr.operands());
        }
        serializer.collect_seq(parts.iter().rev())
    }
}

impl<'de> Deserialize<'de> for Expr {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Expr, D::Error> {
        let damaged = || D::Error::custom("the parts of an expression do not form one");
        let (mut done, mut depths) = (Vec::<Expr>::new(), Vec::<usize>::new());
        for part in Vec::<Part>::deserialize(deserializer)? {
            let operands = match part {
                Part::Column(..) | Part::Literal(..) => 0,
                Part::Field(..) => 1,
                Part::Call(_, count, _) => count,
            };
            let first = done.len().checked_sub(operands).ok_or_else(damaged)?;
            let depth = depths.drain(first..).max().unwrap_or(0) + 1;
            if depth > DEPTH_MAX {
                return Err(D::Error::custom(format!("an expression is nested more than {DEPTH_MAX} deep")));
            }
            let expr = match part {
                Part::Column(at, ty) => Expr::column(at, ty),
                Part::Literal(value, ty) => match read(&value, &ty) {
                    Some(array) => Expr::literal(array, ty),
                    None => return Err(D::Error::custom(format!("a constant is no value of {ty}"))),
                },
                Part::Field(at, ty) => {
                    Expr { kind: ExprKind::Field(Box::new(done.pop().ok_or_else(damaged)?), at), ty }
                }
                Part::Call(name, ..) if [USER, WATERMARK].contains(&name.as_str()) => {
                    Expr::linked(&name, done.split_off(first)).ok_or_else(damaged)?
                }
                Part::Call(name, _, ty) => {
                    let function = functions::find(&name).ok_or_else(|| {
                        D::Error::custom(format!("this version of Flott has no function '{name}'"))
                    })?;
                    Expr { kind: ExprKind::Call(function.name, done.split_off(first)), ty }
                }
            };
            done.push(expr);
            depths.push(depth);
        }
        done.pop().filter(|_| done.is_empty()).ok_or_else(damaged)
    }
}

/// Floats are written as their bits, since JSON has no NaN and no infinity.
fn write(column: &dyn Array, row: usize) -> Value {
    let all = |items: &dyn Array| (0..items.len()).map(|row| write(items, row)).collect();
    match column.data_type() {
        _ if column.is_null(row) => Value::Null,
        DataType::Null => Value::Null,
        DataType::Boolean => column.as_boolean().value(row).into(),
        DataType::Float32 => native::<u32>(column)[row].into(),
        DataType::Float64 => native::<u64>(column)[row].into(),
        DataType::Decimal128(..) => native::<i128>(column)[row].to_string().into(),
        DataType::Utf8View => column.as_string_view().value(row).into(),
        DataType::BinaryView => STANDARD.encode(column.as_binary_view().value(row)).into(),
        DataType::List(_) => all(&column.as_list::<i32>().value(row)),
        DataType::Map(..) => all(&column.as_map().value(row)),
        DataType::Struct(_) => column.as_struct().columns().iter().map(|field| write(field, row)).collect(),
        _ => i64::read(&column.slice(row, 1))[0].into(),
    }
}

/// An array of one row.
fn read(value: &Value, ty: &Type) -> Option<ArrayRef> {
    if value.is_null() {
        return Some(new_null_array(&ty.arrow(), 1));
    }
    let offsets = |items: &[Value]| OffsetBuffer::from_lengths([items.len()]);
    Some(match (ty, ty.arrow()) {
        (Type::Null, _) => return None,
        (Type::Boolean, _) => Arc::new(BooleanArray::from(vec![value.as_bool()?])),
        (Type::Float, _) => primitive(ty, Buffer::from_vec(vec![u32::try_from(value.as_u64()?).ok()?]), None),
        (Type::Double, _) => primitive(ty, Buffer::from_vec(vec![value.as_u64()?]), None),
        (Type::Decimal(..), _) => i128::build(ty, vec![value.as_str()?.parse().ok()?], None),
        (Type::String, _) => single::<StringViewType>(value.as_str()?),
        (Type::Bytes, _) => single::<BinaryViewType>(&STANDARD.decode(value.as_str()?).ok()?),
        (Type::Array(item), DataType::List(field)) => {
            let items = value.as_array()?;
            Arc::new(ListArray::try_new(field, offsets(items), read_all(items.iter(), item)?, None).ok()?)
        }
        (Type::Map(key, item), DataType::Map(field, is_sorted)) => {
            let (entries, DataType::Struct(pair)) = (value.as_array()?, field.data_type().clone()) else {
                return None;
            };
            let keys = read_all(entries.iter().map(|entry| &entry[0]), key)?;
            let items = read_all(entries.iter().map(|entry| &entry[1]), item)?;
            let pairs = StructArray::try_new(pair, vec![keys, items], None).ok()?;
            Arc::new(MapArray::try_new(field, offsets(entries), pairs, None, is_sorted).ok()?)
        }
        (Type::Row(columns), DataType::Struct(fields)) => {
            let values = value.as_array().filter(|values| values.len() == columns.len())?;
            let values = values.iter().zip(columns).map(|(value, column)| read(value, &column.ty));
            Arc::new(StructArray::try_new_with_length(fields, values.collect::<Option<_>>()?, None, 1).ok()?)
        }
        _ => {
            let number = value.as_i64()?;
            Some(i64::build(ty, vec![number], None)).filter(|array| i64::read(array)[0] == number)?
        }
    })
}

fn read_all<'a>(values: impl Iterator<Item = &'a Value>, ty: &Type) -> Option<ArrayRef> {
    let rows = values.map(|value| read(value, ty)).collect::<Option<Vec<_>>>()?;
    match rows.is_empty() {
        true => Some(new_empty_array(&ty.arrow())),
        false => arrow_select::concat::concat(&rows.iter().map(|row| &**row).collect::<Vec<_>>()).ok(),
    }
}

#[cfg(test)]
mod tests {
    use flott_types::Column;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::json;

    use super::*;

    fn again(expr: &Expr) -> Expr {
        serde_json::from_str(&serde_json::to_string(expr).unwrap()).unwrap()
    }

    fn refusal(parts: Value) -> String {
        serde_json::from_value::<Expr>(parts).unwrap_err().to_string()
    }

    #[test]
    fn constants_of_every_type_come_back_exactly() {
        let mut all =
            vec![Expr::null(Type::Null), Expr::boolean(true), Expr::string("a \"long\" text \u{0} é")];
        all.push(Expr::literal(single::<BinaryViewType>(&[0, 255]), Type::Bytes));
        all.push(Expr::number(1 - 10_i128.pow(38), Type::Decimal(38, 9)));
        for ty in [Type::Float, Type::Double] {
            all.extend([f64::NAN, -0.0, f64::NEG_INFINITY, 0.1].map(|one| Expr::number(one, ty.clone())));
        }
        let narrow =
            [Type::TinyInt, Type::SmallInt, Type::Int, Type::Date, Type::Time(3), Type::IntervalYearMonth];
        all.extend(narrow.map(|ty| Expr::number(-128_i64, ty)));
        let wide = [Type::BigInt, Type::Timestamp(9), Type::TimestampLtz(6), Type::IntervalDayTime];
        all.extend(wide.map(|ty| Expr::number(i64::MIN, ty)));
        for expr in all {
            let (ty, value) =
                (expr.ty.clone(), serde_json::to_value(&expr).unwrap()[0]["Literal"][0].clone());
            assert_eq!(again(&expr), expr);
            assert_eq!(again(&Expr::null(ty.clone())), Expr::null(ty.clone()));
            let map = Type::Map(Box::new(Type::String), Box::new(Type::Array(Box::new(ty))));
            let row = Type::Row(vec![Column::new("m", map), Column::new("n", Type::Int)]);
            let parts = json!([{ "Literal": [[[["k", [value, null]], ["l", []], ["m", null]], null], row] }]);
            let nested: Expr = serde_json::from_value(parts.clone()).unwrap();
            assert_eq!(nested.value().unwrap().data_type(), &row.arrow());
            assert_eq!(serde_json::to_value(&nested).unwrap(), parts);
        }
    }

    #[test]
    fn the_deepest_expression_comes_back_with_its_operands_in_order() {
        let row = Expr::column(0, Type::Row(vec![Column::new("a", Type::BigInt)]));
        let mut expr = Expr { kind: ExprKind::Field(Box::new(row), 0), ty: Type::BigInt };
        for step in 0..511 {
            expr = Expr { kind: ExprKind::Call("-", vec![expr, Expr::bigint(step)]), ty: Type::BigInt };
        }
        assert_eq!(again(&expr), expr);
    }

    #[test]
    fn what_is_no_expression_is_refused() {
        let column = json!({ "Column": [0, "Int"] });
        assert!(refusal(json!([{ "Call": ["FUTURE", 0, "Int"] }])).contains("no function 'FUTURE'"));
        assert!(refusal(json!([column, { "Call": ["+", 2, "Int"] }])).contains("do not form one"));
        assert!(refusal(json!([column, column])).contains("do not form one"));
        assert!(refusal(json!([{ "Literal": [128, "TinyInt"] }])).contains("no value of TINYINT"));
        let chain = [column].into_iter().chain(vec![json!({ "Field": [0, "Int"] }); 50_000]);
        assert!(refusal(chain.collect()).contains("nested more than"));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(26), ..Default::default() })]
        #[test]
        fn damaged_text_never_panics(at in 0..150_usize, byte in prop::sample::select(&b"0129-,[]\"n "[..])) {
            let mut text = br#"[{"Literal":[[["k",[1,"12"]]],{"Map":["String",{"Row":[{"name":"a","ty":"Int"},{"name":"b","ty":{"Decimal":[5,2]}}]}]}]},{"Call":["CARDINALITY",1,"Int"]}]"#.to_vec();
            serde_json::from_slice::<Expr>(&text).unwrap();
            text[at] = byte;
            if let Ok(expr) = serde_json::from_slice::<Expr>(&text) {
                prop_assert_eq!(again(&expr), expr);
            }
        }
    }
}
