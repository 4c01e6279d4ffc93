//! Inspects and rewrites bound expressions.

use std::collections::BTreeSet;

use flott_expr::{Expr, ExprKind};
use flott_types::Type;

/// Inlining may double an expression at each step, so it stops at this many nodes.
pub const INLINED_NODES_MAX: usize = 500;

pub trait ExprExt {
    fn children(&self) -> &[Expr];
    fn as_column(&self) -> Option<usize>;
    fn as_call(&self) -> Option<(&'static str, &[Expr])>;
    /// The size, if each column stands for `of_column` nodes.
    fn nodes(&self, of_column: &dyn Fn(usize) -> usize) -> usize;
    /// Replaces the outermost subtrees for which `with` has a replacement.
    fn replace(&self, with: &mut dyn FnMut(&Expr) -> Option<Expr>) -> Expr;

    fn remap(&self, to: impl Fn(usize) -> usize) -> Expr {
        self.replace(&mut |expr| expr.as_column().map(|at| Expr::column(to(at), expr.ty.clone())))
    }

    fn inline(&self, columns: &[Expr]) -> Expr {
        self.replace(&mut |expr| expr.as_column().map(|at| columns[at].clone()))
    }

    /// Whether inlining keeps the meaning and a reasonable size.
    fn can_inline(&self, columns: &[Expr]) -> bool {
        let nodes = |at: usize| {
            if columns[at].is_deterministic() { columns[at].nodes(&|_| 1) } else { INLINED_NODES_MAX }
        };
        self.nodes(&nodes) < INLINED_NODES_MAX
    }
}

impl ExprExt for Expr {
    fn children(&self) -> &[Expr] {
        match &self.kind {
            ExprKind::Field(row, _) => std::slice::from_ref(row),
            ExprKind::Call(_, arguments) => arguments,
            _ => &[],
        }
    }

    fn as_column(&self) -> Option<usize> {
        if let ExprKind::Column(at) = self.kind { Some(at) } else { None }
    }

    fn as_call(&self) -> Option<(&'static str, &[Expr])> {
        if let ExprKind::Call(name, arguments) = &self.kind { Some((name, arguments)) } else { None }
    }

    fn nodes(&self, of_column: &dyn Fn(usize) -> usize) -> usize {
        self.as_column().map_or(1, of_column)
            + self.children().iter().map(|child| child.nodes(of_column)).sum::<usize>()
    }

    fn replace(&self, with: &mut dyn FnMut(&Expr) -> Option<Expr>) -> Expr {
        with(self).unwrap_or_else(|| {
            let kind = match &self.kind {
                ExprKind::Field(row, at) => ExprKind::Field(Box::new(row.replace(with)), *at),
                ExprKind::Call(name, arguments) => {
                    ExprKind::Call(name, arguments.iter().map(|one| one.replace(with)).collect())
                }
                leaf => leaf.clone(),
            };
            Expr { kind, ty: self.ty.clone() }
        })
    }
}

/// The columns and row fields that expressions read.
pub fn paths<'a>(exprs: impl IntoIterator<Item = &'a Expr>) -> BTreeSet<Vec<usize>> {
    fn path(expr: &Expr) -> Option<Vec<usize>> {
        match &expr.kind {
            ExprKind::Field(row, at) => Some([path(row)?, vec![*at]].concat()),
            _ => expr.as_column().map(|at| vec![at]),
        }
    }
    let (mut found, mut open) = (BTreeSet::new(), Vec::from_iter(exprs));
    while let Some(expr) = open.pop() {
        match path(expr) {
            Some(path) => _ = found.insert(path),
            None => open.extend(expr.children()),
        }
    }
    found
}

/// The columns that expressions read, ascending.
pub fn columns<'a>(exprs: impl IntoIterator<Item = &'a Expr>) -> Vec<usize> {
    let mut columns: Vec<usize> = paths(exprs).iter().map(|path| path[0]).collect();
    columns.dedup();
    columns
}

pub fn conjuncts(expr: &Expr) -> Vec<Expr> {
    match expr.as_call() {
        Some(("AND", parts)) => parts.iter().flat_map(conjuncts).collect(),
        _ if *expr == Expr::boolean(true) => Vec::new(),
        _ => vec![expr.clone()],
    }
}

pub fn disjuncts(expr: &Expr) -> Vec<Expr> {
    match expr.as_call() {
        Some(("OR", parts)) => parts.iter().flat_map(disjuncts).collect(),
        _ => vec![expr.clone()],
    }
}

pub fn all_of(conditions: &[Expr]) -> Option<Expr> {
    match conditions {
        [] | [_] => conditions.first().cloned(),
        _ => Some(Expr { kind: ExprKind::Call("AND", conditions.to_vec()), ty: Type::Boolean }),
    }
}

/// The position of an item, which is appended if it is new.
pub fn intern<T: PartialEq>(list: &mut Vec<T>, item: T) -> usize {
    list.iter().position(|other| *other == item).unwrap_or_else(|| {
        list.push(item);
        list.len() - 1
    })
}

/// A comparison as `(small, large, is_strict)`; an equality gives both directions.
pub fn inequalities(expr: &Expr) -> Vec<(&Expr, &Expr, bool)> {
    match expr.as_call() {
        Some((name @ ("<" | "<="), [left, right])) => vec![(left, right, name == "<")],
        Some((name @ (">" | ">="), [left, right])) => vec![(right, left, name == ">")],
        Some(("=", [left, right])) => vec![(left, right, false), (right, left, false)],
        _ => Vec::new(),
    }
}

/// The same for what a condition implies: `a < b OR a = b AND c < d` implies `a <= b`.
pub fn implied_inequalities(expr: &Expr) -> Vec<(&Expr, &Expr, bool)> {
    match expr.as_call() {
        Some(("AND", parts)) => parts.iter().flat_map(implied_inequalities).collect(),
        Some(("OR", [first, others @ ..])) => {
            let mut all = implied_inequalities(first);
            for branch in others.iter().map(implied_inequalities) {
                all.retain_mut(|(small, large, is_strict)| {
                    let same = branch.iter().find(|one| (one.0, one.1) == (*small, *large));
                    same.inspect(|one| *is_strict &= one.2).is_some()
                });
            }
            all
        }
        _ => inequalities(expr),
    }
}

/// Numbers a repeated column name, as Flink does.
pub fn unique_name(name: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let numbered = (0..).map(|number| format!("{name}{number}"));
    [name.into()].into_iter().chain(numbered).find(|name| !is_taken(name)).unwrap_or_default()
}

/// Whether a cast keeps values apart and in order, so that the cast back restores them.
pub fn widens(from: &Type, to: &Type) -> bool {
    let digits = |ty: &Type| match *ty {
        Type::TinyInt => Some((3, 0)),
        Type::SmallInt => Some((5, 0)),
        Type::Int => Some((10, 0)),
        Type::BigInt => Some((19, 0)),
        Type::Decimal(precision, scale) => Some((precision - scale, scale)),
        _ => None,
    };
    match (from, to, digits(from).zip(digits(to))) {
        (Type::Decimal(..), _, _) if to.is_integer() => false,
        (.., Some((from, to))) => from.0 <= to.0 && from.1 <= to.1,
        (Type::TinyInt | Type::SmallInt | Type::Int | Type::Float, Type::Double, _) => true,
        (Type::Date, Type::Timestamp(_), _) => true,
        (Type::Time(from), Type::Time(to), _)
        | (Type::Timestamp(from), Type::Timestamp(to), _)
        | (Type::TimestampLtz(from), Type::TimestampLtz(to), _) => from <= to,
        _ => false,
    }
}

/// The value under the casts, from one type to another, that pass a test.
pub fn without_casts(expr: &Expr, test: fn(&Type, &Type) -> bool) -> &Expr {
    match expr.as_call() {
        Some(("CAST", [value])) if test(&value.ty, &expr.ty) => without_casts(value, test),
        _ => expr,
    }
}

/// The column under casts that keep its values apart and in order.
pub fn widened_column(expr: &Expr) -> Option<&Expr> {
    Some(without_casts(expr, widens)).filter(|value| value.as_column().is_some())
}

/// Undoes a cast. A value that no cast gives becomes null, or another value.
pub fn cast_back(value: &Expr, to: &Type) -> Expr {
    if value.ty == *to {
        value.clone()
    } else {
        Expr { kind: ExprKind::Call("TRY_CAST", vec![value.clone()]), ty: to.clone() }
    }
}

pub fn is_constant(expr: &Expr) -> bool {
    expr.is_deterministic() && columns([expr]).is_empty()
}

/// Whether it may be computed for more rows than the query asks, or twice.
pub fn is_safe(expr: &Expr) -> bool {
    expr.is_deterministic() && !expr.can_fail()
}

/// Whether a value that a row has only for a moment can make an expression fail.
pub fn may_fail_in_passing(expr: &Expr) -> bool {
    expr.as_call().is_some_and(|(name, operands)| {
        let divides =
            ["/", "MOD"].contains(&name) && operands.get(1).is_some_and(|by| !columns([by]).is_empty());
        (divides || name == "$SINGLE") && expr.can_fail() || operands.iter().any(may_fail_in_passing)
    })
}

/// Whether it fails for some values of ordinary size, such as the NULL of a padded row or a list that is too long for a moment.
pub fn refuses_values(expr: &Expr) -> bool {
    const PICKY: [&str; 6] = ["ELEMENT", "JSON_OBJECT", "MAP", "MAP_FROM_ARRAYS", "PARSE_JSON", "$REQUIRE"];
    // Those with an `ON ERROR`.
    const PATHS: [&str; 3] = ["$JSON_EXISTS", "$JSON_QUERY", "$JSON_VALUE"];
    let is_picky = |(name, operands): (&str, &[Expr])| match operands {
        [value] if name == "CAST" => {
            value.ty == Type::String || value.ty.is_nested() || has_floats(&value.ty)
        }
        _ => PICKY.contains(&name) || PATHS.contains(&name),
    };
    expr.as_call().is_some_and(is_picky) && expr.can_fail() || expr.children().iter().any(refuses_values)
}

/// A condition whose operands already have the right types.
pub fn predicate(name: &'static str, operands: Vec<Expr>) -> Expr {
    Expr { kind: ExprKind::Call(name, operands), ty: Type::Boolean }
}

/// The length of a unit of `TIMESTAMPDIFF`, unless it varies as that of a month does.
pub fn fixed_unit_ms(unit: &Expr) -> Option<f64> {
    Some(match unit.as_str()? {
        "MILLISECOND" => 1.0,
        "SECOND" => 1e3,
        "MINUTE" => 6e4,
        "HOUR" => 36e5,
        "DAY" => 864e5,
        "WEEK" => 6048e5,
        _ => return None,
    })
}

/// Whether nothing tells equal values apart, unlike the two zeros of a float.
pub fn is_exact(ty: &Type) -> bool {
    !matches!(ty, Type::Float | Type::Double) && !ty.is_nested()
}

/// Whether a sum or a difference rises with its last operand, or else with the one before. `None` unless it never turns.
pub fn rises_with(value: &Expr, is_last: bool) -> Option<bool> {
    match value.as_call()? {
        ("+", _) if value.ty.is_numeric() => Some(true),
        ("-", _) if value.ty.is_numeric() => Some(!is_last),
        // A count of months, or of days in a time zone, can fall as a time rises.
        ("TIMESTAMPDIFF", [unit, times @ ..]) => {
            let are_local = times.iter().all(|time| matches!(time.ty, Type::Date | Type::Timestamp(_)));
            (fixed_unit_ms(unit).is_some() && are_local).then_some(is_last)
        }
        _ => None,
    }
}

/// A date or a timestamp.
pub fn is_time(ty: &Type) -> bool {
    matches!(ty, Type::Date | Type::Timestamp(_) | Type::TimestampLtz(_))
}

pub fn has_floats(ty: &Type) -> bool {
    match ty {
        Type::Array(item) => has_floats(item),
        Type::Map(key, value) => has_floats(key) || has_floats(value),
        Type::Row(fields) => fields.iter().any(|field| has_floats(&field.ty)),
        _ => matches!(ty, Type::Float | Type::Double),
    }
}

/// Whether rows may be grouped or sorted by it, though the query does not ask for that.
pub fn is_plain_key(expr: &Expr) -> bool {
    is_safe(expr) && is_exact(&expr.ty)
}

/// The digits after the point of an exact number.
pub fn scale_of(ty: &Type) -> u8 {
    if let Type::Decimal(_, scale) = ty { *scale } else { 0 }
}

/// Whether a value is NULL in every row that has NULL in these columns.
fn is_null(expr: &Expr, is_null_column: &dyn Fn(usize) -> bool) -> bool {
    let test = |operand: &Expr| is_null(operand, is_null_column);
    match (&expr.kind, expr.as_call()) {
        (ExprKind::Column(at), _) => is_null_column(*at),
        (_, Some(("AND" | "OR" | "COALESCE", operands))) => operands.iter().all(test),
        _ => expr.is_null() || expr.strict_operands().iter().any(test),
    }
}

/// Whether no row with NULL in these columns passes a condition.
pub fn rejects_nulls(condition: &Expr, is_null_column: &dyn Fn(usize) -> bool) -> bool {
    fn never(expr: &Expr, value: bool, nulls: &dyn Fn(usize) -> bool) -> bool {
        match expr.as_call() {
            Some((name @ ("AND" | "OR"), parts)) if (name == "AND") == value => {
                parts.iter().any(|part| never(part, value, nulls))
            }
            Some(("AND" | "OR", parts)) => parts.iter().all(|part| never(part, value, nulls)),
            Some(("NOT", [operand])) => never(operand, !value, nulls),
            Some((name @ ("IS TRUE" | "IS FALSE"), [operand])) => {
                value && never(operand, name == "IS TRUE", nulls)
            }
            Some((name @ ("IS NULL" | "IS NOT NULL"), [operand])) => {
                (name == "IS NULL") != value && is_null(operand, nulls)
            }
            _ => expr.as_bool() == Some(!value) || is_null(expr, nulls),
        }
    }
    never(condition, true, is_null_column)
}

/// Whether it fails for no other reason than a result that is too large for its type.
pub fn only_overflows(expr: &Expr) -> bool {
    !expr.can_fail()
        || matches!(expr.as_call(), Some(("+" | "-" | "*", parts)) if parts.iter().all(only_overflows))
}
