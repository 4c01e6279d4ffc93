//! The arguments of `TO_CHANGELOG` and `FROM_CHANGELOG`.

use flott_expr::Expr;
use flott_schema::Result;
use flott_syntax::Span;
use flott_syntax::ast::{self, FunctionArg, Spanned};
use flott_table::changelog::{KIND_NAMES, Recode};
use flott_types::Type;

use super::binder::Binder;
use super::calls::{by_parameter, inside};
use super::errors::{error, miscalled, mistyped, not_supported, unknown};
use super::names::Names;
use super::scope::Clause;
use crate::logical::Rel;

/// Each key of `op_mapping` with its value.
type Mapping = Vec<(String, String)>;

fn kind_named(name: &str, span: Span) -> Result<usize> {
    let found = KIND_NAMES.iter().position(|kind| *kind == name.trim());
    found.ok_or_else(|| unknown(span, "kind of change", name, KIND_NAMES.into_iter()))
}

fn to_changelog(rel: Rel, column: &ast::Ident, mapping: Mapping, span: Span) -> Result<Rel> {
    if rel.fields.iter().any(|field| field.name == column.value) {
        let message = format!(
            "the table already has a column '{}'; name another with op => DESCRIPTOR(name)",
            column.value
        );
        return Err(error(column.span, message));
    }
    let mut codes = [const { None }; 4];
    for (kind, code) in mapping {
        codes[kind_named(&kind, span)?] = Some(code);
    }
    let (width, drops) = (rel.width(), codes.contains(&None));
    let coded = rel.recode(Recode::ToColumn(codes)).at(span);
    let (has_code, mut project) = (Expr::call("IS NOT NULL", vec![coded.column(width)])?, coded.columns());
    project.rotate_right(1);
    Ok(coded.filter(Vec::from_iter(drops.then_some(has_code))).project(project).named([column.value.clone()]))
}

fn from_changelog(rel: Rel, column: &ast::Ident, mapping: Mapping, span: Span) -> Result<Rel> {
    let code = Names::of("", &rel).resolve(std::slice::from_ref(column))?;
    let mut codes = [const { Vec::new() }; 4];
    for (code, kind) in mapping {
        codes[kind_named(&kind, span)?].push(code);
    }
    let [_, before, after, _] = &codes;
    if code.ty != Type::String {
        return Err(mistyped(column.span, format!("the codes in '{}' are {}", column.value, code.ty))
            .with_remedy("cast them to STRING"));
    } else if rel.updates {
        return Err(error(
            span,
            "FROM_CHANGELOG needs a table of inserts, but this one updates; read it directly",
        ));
    } else if before.is_empty() && !after.is_empty() {
        let remedy = "give that a code too, or keep the last row of each key with ROW_NUMBER()";
        return Err(error(span, format!("op_mapping has UPDATE_AFTER without UPDATE_BEFORE; {remedy}")));
    }
    let project = rel.columns().into_iter().filter(|other| *other != code).chain([code.clone()]).collect();
    Ok(rel.project(project).recode(Recode::FromColumn(codes)).at(span))
}

impl Binder<'_> {
    pub(super) fn changelog(&mut self, name: &str, arguments: &[FunctionArg], span: Span) -> Result<Rel> {
        let usage = || {
            let optional = "op => DESCRIPTOR(column) and op_mapping => MAP['from', 'to', ..]";
            miscalled(span, format!("expected {name}(TABLE t), optionally with {optional}"))
        };
        let ordered = by_parameter(arguments, &["INPUT", "OP", "OP_MAPPING", "UID"]).unwrap_or_default();
        let [Some(table), column, mapping, _] = ordered[..] else { return Err(usage()) };
        let (rel, _) = self.table_argument(table)?.filter(|(_, keys)| keys.is_empty()).ok_or_else(usage)?;
        if rel.is_batch {
            let remedy = "SET 'execution.runtime-mode' = 'streaming'";
            return Err(not_supported(
                span,
                format!("{name} is not supported in batch mode, nor is it in Flink"),
            )
            .about(name)
            .with_remedy(remedy));
        }
        let column = match column.map(|column| inside(column, "DESCRIPTOR").unwrap_or_default()).as_deref() {
            None => ast::Ident::with_span(span, "op"),
            Some([ast::Expr::Identifier(column)]) => column.clone(),
            Some(_) => return Err(usage()),
        };
        let mapping = match mapping {
            Some(map) => {
                self.mapping(&inside(map, "MAP").filter(|all| all.len() % 2 == 0).ok_or_else(usage)?)?
            }
            None => KIND_NAMES.map(|kind| (kind.into(), kind.into())).into(),
        };
        let convert = if name == "TO_CHANGELOG" { to_changelog } else { from_changelog };
        convert(self.settled(rel)?, &column, mapping, span)
    }

    /// A key may list several, with commas.
    fn mapping(&mut self, entries: &[&ast::Expr]) -> Result<Mapping> {
        let mut text = |syntax: &ast::Expr| {
            let text = Clause::new(self, &Names::default()).scalar(syntax)?.as_str().map(String::from);
            text.ok_or_else(|| {
                miscalled(syntax.span(), "op_mapping takes constant strings")
                    .with_remedy("write one in quotes")
            })
        };
        let mut mapping = Mapping::new();
        for [keys, value] in entries.as_chunks().0 {
            for key in text(keys)?.split(',').map(str::trim) {
                if mapping.iter().any(|(other, _)| other == key) {
                    return Err(error(keys.span(), format!("op_mapping has '{key}' twice; remove one")));
                }
                mapping.push((key.into(), text(value)?));
            }
        }
        Ok(mapping)
    }
}
