//! The syntax of the calls that the planner binds itself.

use std::sync::LazyLock;

use flott_schema::Result;
use flott_syntax::ast::{self, FunctionArg, FunctionArgExpr, FunctionArguments, Spanned};
use flott_table::aggregate::Function;

use super::errors::unsupported;

/// The functions that need `OVER`.
pub const OF_OVER: [&str; 8] =
    ["ROW_NUMBER", "RANK", "DENSE_RANK", "PERCENT_RANK", "CUME_DIST", "NTILE", "LAG", "LEAD"];

/// The functions that the planner binds in any clause.
pub static RELATIONAL: LazyLock<Vec<&str>> = LazyLock::new(|| {
    let aggregates = Function::built_in().flat_map(|function| function.definition().names);
    aggregates.copied().chain(OF_OVER).chain(OF_GROUPS).collect()
});

const OF_GROUPS: [&str; 19] = [
    "GROUP_ID",
    "TUMBLE_PROCTIME",
    "HOP_PROCTIME",
    "SESSION_PROCTIME",
    "GROUPING",
    "GROUPING_ID",
    "TUMBLE",
    "HOP",
    "CUMULATE",
    "SESSION",
    "TUMBLE_START",
    "TUMBLE_END",
    "TUMBLE_ROWTIME",
    "HOP_START",
    "HOP_END",
    "HOP_ROWTIME",
    "SESSION_START",
    "SESSION_END",
    "SESSION_ROWTIME",
];

/// The names of all functions, sorted.
pub fn function_names() -> Vec<&'static str> {
    let mut names = [&flott_expr::function_names()[..], &RELATIONAL[..]].concat();
    names.sort_unstable();
    names.dedup();
    names
}

/// The last part of a name.
pub fn last_name(name: &ast::ObjectName) -> &str {
    name.0.last().and_then(|part| part.as_ident()).map_or("", |ident| &ident.value)
}

/// The parts of a name before its last.
pub fn qualifiers(name: &ast::ObjectName) -> Vec<String> {
    let parts = name.0.split_last().map_or(&[][..], |(_, before)| before);
    parts.iter().filter_map(|part| Some(part.as_ident()?.value.clone())).collect()
}

/// A call with its name in upper case.
pub fn as_function(expr: &ast::Expr) -> Option<(String, &ast::Function)> {
    let ast::Expr::Function(function) = expr else { return None };
    Some((last_name(&function.name).to_uppercase(), function))
}

pub fn arguments(function: &ast::Function) -> &[FunctionArg] {
    if let FunctionArguments::List(list) = &function.args { &list.args } else { &[] }
}

pub fn positional(function: &ast::Function) -> Result<Vec<&ast::Expr>> {
    let plain = |argument| match argument {
        &FunctionArg::Unnamed(FunctionArgExpr::Expr(ref expr)) => Ok(expr),
        other => Err(unsupported(function.name.span(), format!("the argument {other} of {}", function.name))),
    };
    arguments(function).iter().map(plain).collect()
}

pub fn as_path(expr: &ast::Expr) -> Option<&[ast::Ident]> {
    match expr {
        ast::Expr::Identifier(name) => Some(std::slice::from_ref(name)),
        ast::Expr::CompoundIdentifier(path) => Some(path),
        _ => None,
    }
}

/// The items of `(a, b)`, or else the expression alone.
pub fn members(expr: &ast::Expr) -> &[ast::Expr] {
    if let ast::Expr::Tuple(all) = expr { all } else { std::slice::from_ref(expr) }
}

/// The argument for each parameter. `None` if one is surplus, unknown or repeated.
pub fn by_parameter<'a>(
    arguments: &'a [FunctionArg],
    parameters: &[&str],
) -> Option<Vec<Option<&'a ast::Expr>>> {
    let mut ordered = vec![None; parameters.len()];
    for (position, argument) in arguments.iter().enumerate() {
        let (at, value) = match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => (position, value),
            FunctionArg::Named { name, arg: FunctionArgExpr::Expr(value), .. }
            | FunctionArg::ExprNamed {
                name: ast::Expr::Identifier(name),
                arg: FunctionArgExpr::Expr(value),
                ..
            } => (parameters.iter().position(|one| one.eq_ignore_ascii_case(&name.value))?, value),
            _ => return None,
        };
        if ordered.get_mut(at)?.replace(value).is_some() {
            return None;
        }
    }
    Some(ordered)
}

/// The arguments, if this is a call of `wanted`, such as `DESCRIPTOR`.
pub fn inside<'a>(expr: &'a ast::Expr, wanted: &str) -> Option<Vec<&'a ast::Expr>> {
    positional(as_function(expr).filter(|(name, _)| name == wanted)?.1).ok()
}
