//! Expressions as SQL text, for plans and errors.

use arrow_array::Array;
use arrow_array::cast::AsArray;
use flott_schema::encoding::write_hex;
use flott_types::text::{write_decimal, write_value};
use flott_types::{Type, ZoneId};

use crate::columns::Number;
use crate::{Expr, ExprKind};

/// The precedence of what needs no parentheses.
const ATOM: u8 = 7;

impl Expr {
    /// SQL text with these column names. A column without one is `$` and its position.
    pub fn show(&self, names: &[String]) -> String {
        if let Some((function, args)) = self.as_user_call() {
            let args: Vec<String> = args.iter().map(|arg| arg.show(names)).collect();
            return format!("{}({})", function.definition().name, args.join(", "));
        }
        let (name, args) = match &self.kind {
            ExprKind::Column(at) => return names.get(*at).cloned().unwrap_or_else(|| format!("${at}")),
            ExprKind::Literal(value) => return show_value(value.array(), &self.ty, 0, ZoneId::UTC),
            ExprKind::Field(row, at) => {
                return match &row.ty {
                    Type::Row(fields) if *at < fields.len() => {
                        format!("{}.{}", row.show(names), fields[*at].name)
                    }
                    _ => format!("{}.${at}", row.show(names)),
                };
            }
            ExprKind::Call(name, args) => (*name, args),
        };
        let level = self.precedence();
        let operand = |arg: &Expr| match level < ATOM && arg.precedence() <= level {
            true => format!("({})", arg.show(names)),
            false => arg.show(names),
        };
        let args: Vec<String> = args.iter().map(operand).collect();
        match (name, &args[..]) {
            ("CAST" | "TRY_CAST" | "$SATURATING_CAST", [value]) => format!("{name}({value} AS {})", self.ty),
            ("CASE", [branches @ .., other]) => {
                let branches: Vec<String> = branches.chunks(2).map(|pair| pair.join(" THEN ")).collect();
                format!("CASE WHEN {} ELSE {other} END", branches.join(" WHEN "))
            }
            ("NOT", [value]) => format!("NOT {value}"),
            ("-", [value]) => format!("-{value}"),
            ("$ITEM", [value, index]) => format!("{value}[{index}]"),
            ("ARRAY" | "MAP", _) => format!("{name}[{}]", args.join(", ")),
            ("IN", [value, list @ ..]) => format!("{value} IN ({})", list.join(", ")),
            ("LIKE" | "SIMILAR TO", [value, pattern, escape]) => {
                format!("{value} {name} {pattern} ESCAPE {escape}")
            }
            ("EXTRACT", [unit, value]) => format!("EXTRACT({} FROM {value})", unit.trim_matches('\'')),
            (_, [value]) if name.starts_with("IS ") => format!("{value} {name}"),
            _ if level < ATOM => args.join(&format!(" {name} ")),
            _ => format!("{}({})", name.trim_start_matches('$'), args.join(", ")),
        }
    }

    fn precedence(&self) -> u8 {
        let ExprKind::Call(name, _) = self.kind else { return ATOM };
        match name {
            "OR" => 1,
            "AND" => 2,
            "NOT" => 3,
            "=" | "<>" | "<" | "<=" | ">" | ">=" | "IN" | "LIKE" | "SIMILAR TO" => 4,
            _ if name.starts_with("IS ") => 4,
            "+" | "-" => 5,
            "*" | "/" | "||" => 6,
            _ => ATOM,
        }
    }
}

/// A value as a literal.
pub(crate) fn show_value(column: &dyn Array, ty: &Type, row: usize, zone: ZoneId) -> String {
    let mut text = String::new();
    if column.is_null(row) || column.data_type().is_null() {
        return "NULL".into();
    }
    match ty {
        Type::Bytes => write_hex(column.as_binary_view().value(row), &mut text),
        Type::IntervalDayTime => write_decimal(i128::read(column)[row], 3, &mut text),
        _ => write_value(column, ty, row, zone, &mut text),
    }
    match ty {
        Type::String => format!("'{}'", text.replace('\'', "''")),
        Type::Bytes => format!("x'{text}'"),
        Type::Date => format!("DATE '{text}'"),
        Type::Time(_) => format!("TIME '{text}'"),
        Type::Timestamp(_) | Type::TimestampLtz(_) => format!("TIMESTAMP '{text}'"),
        Type::IntervalDayTime => format!("INTERVAL '{}' SECOND", text.trim_end_matches(".000")),
        Type::IntervalYearMonth => format!("INTERVAL '{text}' YEAR TO MONTH"),
        _ => text,
    }
}
