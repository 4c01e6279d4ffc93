//! Calls of aggregate functions.

use flott_expr::{Expr, bind};
use flott_schema::Result;
use flott_syntax::ast::{self, FunctionArg, FunctionArgExpr, FunctionArguments, Spanned};
use flott_syntax::{Span, located};
use flott_table::aggregate::{Bits, Function, UserAggregate};
use flott_types::Type;

use super::binder::{error, unsupported_aggregate};
use super::calls::{OF_OVER, arguments, positional};
use super::scope::{AGGREGATE, Clause, DEFERRED, boolean};
use crate::exprs::{columns, intern};
use crate::logical::{Aggregate, has_parameter};

/// How a function is called, after its name.
fn usage(function: Function) -> &'static str {
    match function {
        Function::ListAgg => "(text) or (text, 'separator')",
        Function::Percentile => {
            "(number, percentage or ARRAY of percentages), and optionally a whole frequency"
        }
        Function::JsonArrayAgg => "(value)",
        Function::JsonObjectAgg => "(KEY text VALUE value)",
        Function::Bitmap(Bits::Build) | Function::BitmapCardinality(Bits::Build) => "(an INT)",
        Function::Bitmap(_) | Function::BitmapCardinality(_) => "(a BITMAP)",
        _ => "",
    }
}

/// `value` in the rows where `tested` is not NULL.
fn unless_null(tested: &Expr, value: Expr) -> Result<Expr> {
    let (is_there, null) = (Expr::call("IS NOT NULL", vec![tested.clone()])?, Expr::null(value.ty.clone()));
    Expr::call("CASE", vec![is_there, value, null])
}

/// The one argument that a function has for the operators, if it takes these.
fn packed(function: Function, arguments: &[Expr], ignores_nulls: bool) -> Result<Option<Expr>> {
    let row = |fields: &[&Expr]| Expr::call("ROW", fields.iter().copied().cloned().collect());
    let json = |value: &Expr| Expr::call("JSON_STRING", vec![value.clone()]);
    let or_null = |text: Expr| Expr::call("COALESCE", vec![text, Expr::string("null")]);
    Ok(Some(match (function, arguments) {
        (Function::ListAgg, [text]) => return packed(function, &[text.clone(), Expr::string(",")], true),
        (Function::ListAgg, [text, separator]) if text.ty == Type::String && separator.as_str().is_some() => {
            unless_null(text, row(&[text, separator])?)?
        }
        (Function::ArrayAgg, [item]) if ignores_nulls => unless_null(item, row(&[item])?)?,
        (Function::ArrayAgg, [item]) => row(&[item])?,
        (Function::Percentile, [value, percentages, frequency @ ..]) => {
            let wanted = match &percentages.ty {
                Type::Array(item) if item.is_numeric() => Type::Array(Type::Double.into()),
                ty if ty.is_numeric() => Type::Double,
                _ => return Ok(None),
            };
            let frequency = match frequency {
                [] => Expr::bigint(1),
                [frequency] if frequency.ty.is_integer() => frequency.clone().cast(&Type::BigInt)?,
                _ => return Ok(None),
            };
            if !value.ty.is_numeric() {
                return Ok(None);
            }
            row(&[&value.clone().cast(&Type::Double)?, &frequency, &percentages.clone().cast(&wanted)?])?
        }
        // The parser appends whether NULL values are absent.
        (Function::JsonArrayAgg, [value, is_absent]) => match is_absent.as_bool() {
            Some(true) => json(value)?,
            _ => or_null(json(value)?)?,
        },
        (Function::JsonObjectAgg, [key, value, is_absent]) if key.ty == Type::String => {
            let member = row(&[&json(key)?, &or_null(json(value)?)?])?;
            if is_absent.as_bool() == Some(true) { unless_null(value, member)? } else { member }
        }
        (Function::ListAgg | Function::Percentile | Function::JsonArrayAgg | Function::JsonObjectAgg, _) => {
            return Ok(None);
        }
        (_, [argument]) => argument.clone(),
        _ => return Ok(None),
    }))
}

/// Whether a call has DISTINCT, and whether it has IGNORE NULLS.
fn modifiers(function: Function, name: &str, call: &ast::Function) -> Result<(bool, bool)> {
    let refusal = || unsupported_aggregate(call.name.span(), format!("this form of {name}"));
    let FunctionArguments::List(list) = &call.args else { return Err(refusal()) };
    let nulls = match &list.clauses[..] {
        [] => call.null_treatment,
        [ast::FunctionArgumentClause::IgnoreOrRespectNulls(nulls)] => Some(*nulls),
        _ => return Err(refusal()),
    };
    if !call.within_group.is_empty() || nulls.is_some() && function != Function::ArrayAgg {
        return Err(refusal());
    }
    let is_distinct = list.duplicate_treatment == Some(ast::DuplicateTreatment::Distinct)
        && !matches!(function, Function::Min | Function::Max);
    Ok((is_distinct, nulls == Some(ast::NullTreatment::IgnoreNulls)))
}

/// The argument and the type of a built-in function.
fn typed(
    function: Function,
    name: &str,
    values: &[Expr],
    ignores_nulls: bool,
    span: Span,
) -> Result<(Expr, Type)> {
    let argument = packed(function, values, ignores_nulls).map_err(|error| located(span, error))?;
    let typed = argument.and_then(|argument| function.result(&argument.ty).map(|ty| (argument, ty)));
    typed.ok_or_else(|| match (usage(function), values) {
        ("", [one]) => {
            error(span, format!("{name} does not accept {}; cast the argument to a number", one.ty))
        }
        ("", _) => error(span, format!("{name} takes one argument, as in {name}(column)")),
        (usage, _) => error(span, format!("{name} does not accept these arguments; write {name}{usage}")),
    })
}

impl Clause<'_, '_> {
    /// An argument of an aggregate, or its filter.
    fn argument(&mut self, syntax: &ast::Expr) -> Result<Expr> {
        if self.binder.planner.settings.is_former {
            return self.scalar(syntax);
        }
        let others = std::mem::replace(&mut self.deferred, std::mem::take(&mut self.in_aggregates));
        let expr = bind(syntax, self);
        self.in_aggregates = std::mem::replace(&mut self.deferred, others);
        let expr = expr?;
        match columns([&expr]).iter().any(|at| (AGGREGATE..DEFERRED).contains(at)) {
            true => {
                Err(error(syntax.span(), "an aggregate is not allowed here; compute it in an inner SELECT"))
            }
            false => Ok(expr),
        }
    }

    fn values(&mut self, call: &ast::Function) -> Result<Vec<Expr>> {
        positional(call)?.into_iter().map(|argument| self.argument(argument)).collect()
    }

    /// The placeholder of a call, if `name` is an aggregate, or the value of a function of the grouping.
    pub(super) fn aggregate(&mut self, name: &str, call: &ast::Function) -> Result<Option<Expr>> {
        let span = call.name.span();
        if self.binder.is_user_aggregate(&call.name)? {
            let values = self.values(call)?;
            let (user, mut values) = self.binder.user_overload(&call.name, values)?;
            let (ty, function) = (user.definition().result.clone(), Function::User(UserAggregate::new(user)));
            // A ROW needs a field.
            values.extend(values.is_empty().then(|| Expr::boolean(true)));
            return self.placeholder(function, Some(Expr::call("ROW", values)?), ty, name, call).map(Some);
        }
        let Some(function) = Function::named(name) else {
            return match name {
                "GROUP_ID" => self.group_id(call).map(Some),
                _ if let Some(kind @ ("TUMBLE" | "HOP" | "SESSION")) = name.strip_suffix("_PROCTIME") => {
                    self.processing_time_of(kind, call).map(Some)
                }
                _ if OF_OVER.contains(&name) => {
                    Err(error(span, format!("{name}() needs OVER (PARTITION BY .. ORDER BY ..)")))
                }
                _ => Ok(None),
            };
        };
        let (argument, ty) = match arguments(call) {
            [FunctionArg::Unnamed(FunctionArgExpr::Wildcard)] if function == Function::Count => {
                (None, Type::BigInt)
            }
            [FunctionArg::Unnamed(FunctionArgExpr::Wildcard)] => {
                return Err(error(span, format!("{name} takes one argument, as in {name}(column)")));
            }
            _ => {
                let (ignores_nulls, values) = (modifiers(function, name, call)?.1, self.values(call)?);
                typed(function, name, &values, ignores_nulls, span).map(|(value, ty)| (Some(value), ty))?
            }
        };
        self.placeholder(function, argument, ty, name, call).map(Some)
    }

    /// `TUMBLE_PROCTIME` and its kin.
    fn processing_time_of(&mut self, kind: &str, call: &ast::Function) -> Result<Expr> {
        let own = self.scalars(call)?;
        match &self.window {
            Some((grouped, arguments, _)) if grouped == kind && *arguments == own => {
                Expr::call("PROCTIME", Vec::new())
            }
            _ => Err(error(
                call.name.span(),
                format!("{kind}_PROCTIME needs a GROUP BY {kind}(..) with the same arguments"),
            )),
        }
    }

    fn placeholder(
        &mut self,
        function: Function,
        argument: Option<Expr>,
        ty: Type,
        name: &str,
        call: &ast::Function,
    ) -> Result<Expr> {
        let (span, (is_distinct, _)) = (call.name.span(), modifiers(function, name, call)?);
        if is_distinct && argument.is_none() {
            return Err(error(span, "COUNT(DISTINCT *) is not allowed; name a column"));
        }
        let filter =
            call.filter.as_ref().map(|filter| boolean(self.argument(filter)?, filter)).transpose()?;
        // By the standard it would aggregate the rows of the outer query.
        if argument.as_ref().is_some_and(has_parameter) && columns(argument.iter().chain(&filter)).is_empty()
        {
            let message = format!(
                "this {name} reads only columns of an outer query; compute it there, in an inner SELECT"
            );
            return Err(error(span, message));
        }
        let at = intern(
            &mut self.aggregates,
            Aggregate { function, argument, is_distinct, filter, ty: ty.clone() },
        );
        let result = Expr::column(AGGREGATE + at, ty.clone());
        // A subquery's missing group is padded with NULL, and only COUNT is mended there.
        match function {
            Function::Sum0 | Function::ApproxCountDistinct => {
                Expr::call("COALESCE", vec![result, Expr::bigint(0).cast(&ty)?])
            }
            _ => Ok(result),
        }
    }
}
