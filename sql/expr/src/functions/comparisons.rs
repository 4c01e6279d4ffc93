//! Comparisons, IN, GREATEST and LEAST.

use std::cmp::Ordering::{self, Equal, Greater, Less};
use std::collections::HashSet;
use std::sync::Arc;

use arrow_array::builder::make_view;
use arrow_array::cast::AsArray;
use arrow_array::types::Int32Type;
use arrow_array::{Array, ArrayRef, Datum};
use arrow_buffer::BooleanBuffer;
use arrow_ord::cmp;
use arrow_ord::ord::make_comparator;
use arrow_schema::{ArrowError, DataType};
use flott_schema::Result;
use flott_types::Type;
use flott_types::text::POWERS_OF_TEN;

use super::{Function, form, function};
use crate::branches::merge;
use crate::columns::{Number, booleans, broadcast, valid_rows, with_nulls};
use crate::expr::check_size;
use crate::kernel::{Call, Output, Prepared, pack};
use crate::typing::{DIGITS_MAX, coerce, digits, has_map, is_float, is_time_point, scale, unify};
use crate::views::{INLINE_BYTES, is_inline};
use crate::{Expr, ExprKind};

/// Up to this many values, comparing with each is faster than a search.
const SHORT_LIST: usize = 8;

pub(super) const FUNCTIONS: &[Function] = &[
    function("=", "T, T", |call| compare(call, Equal, false)).rule(comparable),
    function("<>", "T, T", |call| compare(call, Equal, true)).rule(comparable),
    function("<", "T, T", |call| compare(call, Less, false)).rule(ordered),
    function(">=", "T, T", |call| compare(call, Less, true)).rule(ordered),
    function(">", "T, T", |call| compare(call, Greater, false)).rule(ordered),
    function("<=", "T, T", |call| compare(call, Greater, true)).rule(ordered),
    function("IS NOT DISTINCT FROM", "T, T", not_distinct).rule(comparable).strict_args(0),
    form("BETWEEN", "T, T, T -> BOOLEAN").rewrite(|args| {
        let bound = |name, at: usize| Expr::call(name, vec![args[0].clone(), args[at].clone()]);
        Expr::call("AND", vec![bound(">=", 1)?, bound("<=", 2)?]).map(Some)
    }),
    function("IN", "T, T... -> BOOLEAN", search).rewrite(expand_list).prepare(prepare_list).strict_args(1),
    function("GREATEST", "T...", |call| extreme(call, Greater))
        .rule(|args| unify(args).filter(|ty| !ty.is_nested())),
    function("LEAST", "T...", |call| extreme(call, Less))
        .rule(|args| unify(args).filter(|ty| !ty.is_nested())),
    // A value too large for the scale becomes one beyond every decimal, so that it still compares correctly.
    function("$RESCALE", "NUMERIC", |call| {
        let (factor, limit) =
            (POWERS_OF_TEN[usize::from(scale(call.ty) - scale(&call.args[0].ty))], POWERS_OF_TEN[38]);
        call.map(|value: i128| value.saturating_mul(factor).clamp(-limit, limit))
    }),
];

/// Casts a string to the type of the other operand. As in Flink, a column's text that is no time compares as NULL.
fn parse_operand(args: &mut [Expr], is_parsed: fn(&Type) -> bool) -> Option<()> {
    match args {
        [text, other] | [other, text] if text.ty == Type::String && is_parsed(&other.ty) => {
            if is_time_point(&other.ty) && text.value().is_none() {
                *text = text.clone().cast_by("TRY_CAST", &other.ty).ok()?;
            }
            coerce(text, &other.ty)
        }
        _ => Some(()),
    }
}

fn comparable(args: &mut [Expr]) -> Option<Type> {
    narrow_beside_far_time(args);
    parse_operand(args, |ty| is_time_point(ty) || *ty == Type::Boolean)?;
    if let (Some((p1, s1)), Some((p2, s2))) = (digits(&args[0].ty), digits(&args[1].ty))
        && (p1 - s1).max(p2 - s2) + s1.max(s2) > DIGITS_MAX
    {
        // The common type would round the finer operand.
        let coarse = &mut args[usize::from(s2 < s1)];
        *coarse = Expr::folded("$RESCALE", vec![coarse.clone()], Type::Decimal(DIGITS_MAX, s1.max(s2)));
    }
    if let Type::Map(key, value) = unify(&mut *args)?
        && !has_map(&key)
        && !has_map(&value)
    {
        for map in args {
            *map = Expr::call("$SORT_MAP", vec![map.clone()]).ok()?;
        }
        return Some(Type::Boolean);
    }
    unify(args).filter(|ty| !has_map(ty)).map(|_| Type::Boolean)
}

/// Nanoseconds end in 2262. Beside a constant such as `DATE '9999-12-31'`, microseconds give the same order.
fn narrow_beside_far_time(args: &mut [Expr]) {
    for (fine, other) in [(0, 1), (1, 0)] {
        let coarse = match args[fine].ty {
            Type::Timestamp(7..) => Type::Timestamp(6),
            Type::TimestampLtz(7..) => Type::TimestampLtz(6),
            _ => continue,
        };
        let fits = |digits| {
            args[other].clone().cast(&Type::Timestamp(digits)).is_ok_and(|time| time.value().is_some())
        };
        if args[other].value().is_some()
            && !fits(9)
            && fits(6)
            && let Ok(narrowed) = args[fine].clone().cast(&coarse)
        {
            args[fine] = narrowed;
        }
    }
}

/// Flink orders a number against a string, although it refuses to test them for equality.
fn ordered(args: &mut [Expr]) -> Option<Type> {
    parse_operand(args, Type::is_numeric)?;
    comparable(args).filter(|_| !args[0].ty.is_nested())
}

struct Operand<'a>(&'a dyn Array);

impl Datum for Operand<'_> {
    fn get(&self) -> (&dyn Array, bool) {
        (self.0, self.0.len() == 1)
    }
}

/// The rows where `left` is ordered as wanted against `right`. Rows with nulls have any value.
fn rows_ordered(left: &ArrayRef, right: &ArrayRef, wanted: Ordering) -> Result<BooleanBuffer, ArrowError> {
    match left.data_type() {
        DataType::Int32 if wanted == Equal && right.len() == 1 => {
            let constant = right.as_primitive::<Int32Type>().value(0);
            Ok(pack(left.as_primitive::<Int32Type>().values(), |value| value == constant))
        }
        DataType::Utf8View
            if wanted == Equal
                && right.len() == 1
                && right.as_string_view().value(0).len() <= INLINE_BYTES =>
        {
            let constant = right.as_string_view().views()[0];
            Ok(pack(left.as_string_view().views(), |view| view == constant))
        }
        nested if nested.is_nested() => {
            let (order, ends) =
                (make_comparator(left, right, Default::default())?, (left.len() - 1, right.len() - 1));
            Ok(BooleanBuffer::collect_bool(left.len().max(right.len()), |row| {
                order(row.min(ends.0), row.min(ends.1)) == wanted
            }))
        }
        _ => {
            let kernel = match wanted {
                Less => cmp::lt,
                Equal => cmp::eq,
                Greater => cmp::gt,
            };
            Ok(kernel(&Operand(&**left), &Operand(&**right))?.into_parts().0)
        }
    }
}

fn test(call: &Call, wanted: Ordering, is_negated: bool) -> Result<BooleanBuffer, ArrowError> {
    if is_float(&call.args[0].ty) {
        // Unlike in Arrow, the two zeros are equal and NaN passes only `<>`.
        let (left, right) = (call.number::<f64>(0), call.number::<f64>(1));
        return Ok(BooleanBuffer::collect_bool(call.rows, |row| {
            left(row)
                .partial_cmp(&right(row))
                .map_or(is_negated && wanted == Equal, |order| (order == wanted) != is_negated)
        }));
    }
    let rows = rows_ordered(&call.columns[0], &call.columns[1], wanted)?;
    Ok(if is_negated { !&rows } else { rows })
}

fn compare(call: &Call, wanted: Ordering, is_negated: bool) -> Output {
    Ok(booleans(test(call, wanted, is_negated)?, call.nulls.clone()))
}

fn not_distinct(call: &Call) -> Output {
    let [left, right] = [0, 1].map(|at| valid_rows(&call.columns[at], call.rows));
    let equal = &test(call, Equal, false)? & &(&left & &right);
    Ok(booleans(&equal | &!&(&left | &right), None))
}

fn extreme(call: &Call, wanted: Ordering) -> Output {
    let mut best = broadcast(&call.columns[0], call.rows)?;
    for column in &call.columns[1..] {
        let better = rows_ordered(column, &best, wanted)?;
        best = merge(call.ty, call.rows, vec![(!&better, best), (better, column.clone())])?;
    }
    Ok(with_nulls(&best, call.nulls.clone()))
}

/// The constants of a long IN list.
enum List {
    Integers(Vec<i64>),
    /// The sorted views of the short strings, and the long ones.
    Strings(Vec<u128>, HashSet<String>),
}

fn prepare_list(args: &[Expr]) -> Result<Prepared> {
    let list = &args[1..];
    let list = match &args[0].ty {
        _ if list.len() <= SHORT_LIST => None,
        Type::String => list.iter().map(Expr::as_str).collect::<Option<Vec<_>>>().map(|texts| {
            let (short, long): (Vec<_>, Vec<_>) =
                texts.into_iter().partition(|text| text.len() <= INLINE_BYTES);
            let mut views: Vec<u128> = short.iter().map(|text| make_view(text.as_bytes(), 0, 0)).collect();
            views.sort_unstable();
            List::Strings(views, long.into_iter().map(String::from).collect())
        }),
        _ if args.iter().all(|arg| arg.ty.is_integer()) => {
            list.iter().map(Expr::as_i64).collect::<Option<Vec<_>>>().map(|mut values| {
                values.sort_unstable();
                List::Integers(values)
            })
        }
        _ => None,
    };
    Ok(list.map(|list| Arc::new(list) as _))
}

fn expand_list(args: &mut Vec<Expr>) -> Result<Option<Expr>> {
    if prepare_list(args)?.is_some() {
        return Ok(None);
    }
    let value = args.remove(0);
    check_size(value.size() * args.len())?;
    let field = |row: &Expr, at: usize, ty: &Type| match &row.kind {
        ExprKind::Call("ROW", fields) => fields[at].clone(),
        _ => Expr { kind: ExprKind::Field(Box::new(row.clone()), at), ty: ty.clone() },
    };
    let equals = |item: Expr| match (&value.ty, &item.ty) {
        // Field by field, so that a null field makes the answer unknown.
        (Type::Row(left), Type::Row(right)) if left.len() == right.len() => {
            let pair = |at: usize| {
                Expr::call("=", vec![field(&value, at, &left[at].ty), field(&item, at, &right[at].ty)])
            };
            Expr::call("AND", (0..left.len()).map(pair).collect::<Result<_>>()?)
        }
        (ty, Type::String) if ty.is_numeric() => Expr::call("=", vec![value.clone(), item.cast(ty)?]),
        _ => Expr::call("=", vec![value.clone(), item]),
    };
    Expr::call("OR", args.drain(..).map(equals).collect::<Result<_>>()?).map(Some)
}

fn search(call: &Call) -> Output {
    match call.prepared.as_ref().and_then(|list| list.downcast_ref()) {
        Some(List::Integers(list)) => Ok(booleans(
            pack(&i64::read(&call.columns[0]), |value| list.binary_search(&value).is_ok()),
            call.nulls.clone(),
        )),
        Some(List::Strings(short, long)) => {
            let texts = call.columns[0].as_string_view();
            call.booleans(|row| match texts.views()[row] {
                view if is_inline(view) => Ok(Some(short.binary_search(&view).is_ok())),
                _ => Ok(Some(long.contains(texts.value(row)))),
            })
        }
        None => call.booleans(|_| Err("the list is not constant")),
    }
}
