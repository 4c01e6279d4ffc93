//! Calls of aggregate functions.

use flott_expr::{Expr, bind};
use flott_schema::Result;
use flott_syntax::ast::{self, FunctionArg, FunctionArgExpr, FunctionArguments, Spanned};
use flott_syntax::{Span, located};
use flott_table::aggregate::{Empty, Function, Packed, UserAggregate, Written};
use flott_types::Type;

use super::calls::{OF_OVER, arguments, positional};
use super::errors::{error, miscalled, mistyped, unsupported_aggregate};
use super::scope::{AGGREGATE, Clause, DEFERRED, boolean};
use crate::exprs::{columns, intern};
use crate::former::Feature;
use crate::logical::{Aggregate, has_parameter};

/// The one argument that a function has for the operators.
fn computed(packed: &Packed, values: &[Expr]) -> Result<Expr> {
    match packed {
        Packed::Argument(at) => Ok(values[*at].clone()),
        Packed::Cast(at, ty) => values[*at].clone().cast(ty),
        Packed::Text(text) => Ok(Expr::string(text)),
        Packed::BigInt(number) => Ok(Expr::bigint(*number)),
        Packed::Scalar(name, operands) => {
            Expr::call(name, operands.iter().map(|one| computed(one, values)).collect::<Result<_>>()?)
        }
        Packed::UnlessNull(at, value) => {
            let value = computed(value, values)?;
            let null = Expr::null(value.ty.clone());
            Expr::call("CASE", vec![Expr::call("IS NOT NULL", vec![values[*at].clone()])?, value, null])
        }
    }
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
    if !call.within_group.is_empty() || nulls.is_some() && !function.definition().has_null_treatment {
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
    let written = values.iter().map(|value| Written {
        ty: value.ty.clone(),
        is_string_literal: value.as_str().is_some(),
        is_true: value.as_bool() == Some(true),
    });
    let packed = (function.definition().pack)(&Vec::from_iter(written), ignores_nulls);
    let argument =
        packed.map(|packed| computed(&packed, values)).transpose().map_err(|error| located(span, error))?;
    let typed = argument.and_then(|argument| function.result(&argument.ty).map(|ty| (argument, ty)));
    typed.ok_or_else(|| match (function.definition().usage, values) {
        ("", [one]) => mistyped(span, format!("{name} does not accept {}", one.ty))
            .about(name)
            .with_remedy("cast the argument to a number"),
        ("", _) => miscalled(span, format!("{name} takes one argument, as in {name}(column)")),
        (usage, _) => miscalled(span, format!("{name} does not accept these arguments"))
            .with_remedy(format!("write {name}{usage}")),
    })
}

impl Clause<'_, '_> {
    /// An argument of an aggregate, or its filter.
    fn argument(&mut self, syntax: &ast::Expr) -> Result<Expr> {
        if !self.binder.planner.settings.has(Feature::DependentJoins) {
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
                return Err(miscalled(span, format!("{name} takes one argument, as in {name}(column)")));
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
            _ => Err(miscalled(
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
            Function::Other(definition) if definition.empty == Empty::Zero => {
                Expr::call("COALESCE", vec![result, Expr::bigint(0).cast(&ty)?])
            }
            _ => Ok(result),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn plans_store_the_functions_as_release_0_1_2_did() {
        let stored = json!({
            "COUNT": "Count", "SUM": "Sum", "AVG": "Avg", "MIN": "Min", "MAX": "Max", "$SUM0": "Sum0",
            "FIRST_VALUE": "FirstValue", "LAST_VALUE": "LastValue", "SINGLE_VALUE": "SingleValue",
            "LISTAGG": "ListAgg", "ARRAY_AGG": "ArrayAgg", "COLLECT": "Collect",
            "VAR_POP": "VarPop", "VAR_SAMP": "VarSamp", "VARIANCE": "VarSamp",
            "STDDEV_POP": "StddevPop", "STDDEV_SAMP": "StddevSamp", "STDDEV": "StddevSamp",
            "PERCENTILE": "Percentile", "APPROX_COUNT_DISTINCT": "ApproxCountDistinct",
            "JSON_ARRAYAGG": "JsonArrayAgg", "JSON_OBJECTAGG": "JsonObjectAgg",
        });
        let check = |name: &str, form: Value| {
            assert_eq!(json!(Function::named(name)), form, "{name}");
            assert_eq!(from_value(form).ok(), Function::named(name), "{name}");
        };
        stored.as_object().unwrap().iter().for_each(|(name, form)| check(name, form.clone()));
        for bits in ["Build", "And", "Or", "Xor"] {
            let name = format!("BITMAP_{}", bits.to_uppercase());
            check(&format!("{name}_AGG"), json!({ "Bitmap": bits }));
            check(&format!("{name}_CARDINALITY_AGG"), json!({ "BitmapCardinality": bits }));
        }
        assert_eq!(
            from_value::<Function>(json!("Mode")).unwrap_err().to_string(),
            "unknown aggregate `Mode`"
        );
    }

    #[test]
    fn no_two_functions_share_a_name_or_an_id() {
        for function in Function::built_in() {
            assert_eq!(from_value::<Function>(json!(function)).unwrap().name(), function.name());
            assert!(function.definition().names.iter().all(|name| Function::named(name) == Some(function)));
        }
    }
}
