//! Binds on after errors, to list all that a statement has.
//!
//! An expression that fails becomes a NULL without a type, and so does each one around it. A table that fails gets the
//! column [`OPAQUE`]. Either is a *doubt*. An error that may follow from a doubt is not listed.

use flott_expr::{Expr, bind};
use flott_schema::{Error, ErrorCode, Result};
use flott_syntax::ast::{
    self, FunctionArg, FunctionArgExpr, JoinConstraint, JoinOperator, Spanned, TableFactor,
};
use flott_syntax::{ColumnKind, Insert, TableDefinition, located};
use flott_types::Type;
use flott_types::connector::TableInfo;

use super::Binder;
use crate::bind::calls::{arguments, as_path, last_name, qualifiers};
use crate::bind::names::{Names, OPAQUE};
use crate::bind::scope::Clause;
use crate::catalog::{Object, Planner};
use crate::logical::{Field, Op, Rel};

/// What is wrong with the names and types of a statement.
#[derive(Default)]
pub struct Survey {
    /// One place may come several times.
    pub errors: Vec<Error>,
    doubts: usize,
    has_opaque: bool,
    /// The expression that is being bound in earnest.
    entered: Option<*const ast::Expr>,
    /// Whether the columns around the expression are hidden.
    is_blind: bool,
    /// Whether an error has left the binder's scopes in disorder.
    is_over: bool,
}

impl Survey {
    /// Whether the statement is understood, so that it can be planned.
    pub fn is_clear(&self) -> bool {
        self.errors.is_empty() && self.doubts == 0
    }

    fn record(&mut self, error: Error, is_doubtful: bool) {
        let stands = match error.code() {
            ErrorCode::UnknownColumn | ErrorCode::UnknownAlias => !self.is_blind,
            code if code.is_unknown_name() || error.label("table").is_some() => true,
            // A missing function or keyword does not depend on the hidden columns, but a whole expression may.
            ErrorCode::Unsupported if self.is_blind => {
                error.subject().is_some_and(|what| !what.contains(' '))
            }
            _ if self.is_blind => false,
            ErrorCode::AmbiguousColumn => true,
            ErrorCode::SinkColumnCount | ErrorCode::SinkColumnType if !self.has_opaque => true,
            _ => !is_doubtful,
        };
        self.doubts += 1;
        self.errors.extend(stands.then_some(error));
    }

    /// Whether a misspelled column has probably given its name to a column that should be called `name`.
    fn has_suggested(&self, name: &str) -> bool {
        self.errors.iter().any(|error| error.suggestion() == Some(name))
    }
}

impl Planner<'_> {
    fn survey(&self, bind: impl FnOnce(&mut Binder<'_>) -> Result<()>) -> Survey {
        let mut binder = Binder { survey: Some(Survey::default()), ..Binder::new(self) };
        if let Err(error) = bind(&mut binder) {
            binder.record(error);
        }
        binder.survey.unwrap_or_default()
    }

    pub fn survey_query(&self, query: &ast::Query) -> Survey {
        self.survey(|binder| binder.result(query).map(drop))
    }

    pub fn survey_definition(&self, object: Object<'_>) -> Survey {
        self.survey(|binder| binder.fields(object).map(drop))
    }

    /// A table as its connector sees it.
    pub fn table_info(&self, table: &TableDefinition, is_written: bool) -> Result<TableInfo> {
        Binder::new(self).info(table, &Default::default(), is_written)
    }

    pub fn survey_insert(&self, insert: &Insert, overwrites: bool) -> Survey {
        self.survey(|binder| {
            let sink = self.catalog.find(&insert.table).and_then(|sink| match sink {
                Object::Table(table) => binder.info(table, &insert.options, true).map(Some),
                Object::View(_) => Ok(None),
            });
            match sink {
                Ok(Some(info)) if info.columns.iter().any(|column| column.name == OPAQUE) => {
                    binder.result(&insert.query).map(|_| binder.doubt_columns())
                }
                Ok(_) => binder.insert(insert, overwrites).map(drop),
                Err(error) => {
                    binder.record(error);
                    binder.result(&insert.query).map(drop)
                }
            }
        })
    }
}

impl Clause<'_, '_> {
    /// In a survey, binds an expression whatever is wrong with it.
    pub(in crate::bind) fn tolerated(&mut self, syntax: &ast::Expr) -> Option<Expr> {
        let survey = self.binder.survey.as_mut()?;
        if survey.entered.take() == Some(syntax) {
            return None;
        }
        let (doubts, depth) = (survey.doubts, self.binder.depth());
        self.binder.survey.as_mut()?.entered = Some(syntax);
        let bound = bind(syntax, self);
        let (path, is_whole) = (as_path(syntax), self.binder.unwind(depth));
        let survey = self.binder.survey.as_mut()?;
        survey.entered = None;
        let has_untyped = || self.names.iter().any(|name| name.expr.ty == Type::Null);
        match bound {
            Ok(column) if path.is_some() && column.ty == Type::Null && (doubts > 0 || has_untyped()) => {
                survey.doubts += usize::from(doubts > 0 || self.names.is_opaque());
            }
            Ok(expr) if survey.doubts == doubts => return Some(expr),
            Ok(_) => {}
            Err(_)
                if path.and_then(<[_]>::last).is_some_and(|it| survey.has_suggested(&it.value))
                    && has_untyped() =>
            {
                survey.doubts += 1;
            }
            Err(error) => {
                let is_doubtful = survey.doubts > doubts;
                survey.record(error, is_doubtful);
                if let (ast::Expr::Function(call), false, true) = (syntax, is_doubtful, is_whole) {
                    self.survey_arguments(call);
                }
            }
        }
        Some(Expr::null(Type::Null))
    }

    /// Those of a call that has failed. A bare word may be a unit, as in other engines' `DATEDIFF(DAY, ..)`.
    fn survey_arguments(&mut self, call: &ast::Function) {
        const UNITS: &str = "YEAR QUARTER MONTH WEEK DAY HOUR MINUTE SECOND MILLISECOND MICROSECOND";
        let is_unit = |word: &str| UNITS.split(' ').any(|unit| unit.eq_ignore_ascii_case(word));
        for argument in arguments(call) {
            match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(ast::Expr::Identifier(word)))
                    if is_unit(&word.value) => {}
                FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => _ = self.tolerated(expr),
                _ => {}
            }
        }
    }
}

fn condition(operator: &JoinOperator) -> Option<&ast::Expr> {
    use JoinOperator::{FullOuter, Inner, Join, Left, LeftOuter, Right, RightOuter};
    let (Join(on) | Inner(on) | Left(on) | LeftOuter(on) | Right(on) | RightOuter(on) | FullOuter(on)) =
        operator
    else {
        return None;
    };
    if let JoinConstraint::On(condition) = on { Some(condition) } else { None }
}

fn alias_of(factor: &TableFactor) -> Option<&ast::TableAlias> {
    match factor {
        TableFactor::Table { alias, .. }
        | TableFactor::Derived { alias, .. }
        | TableFactor::TableFunction { alias, .. }
        | TableFactor::Function { alias, .. }
        | TableFactor::UNNEST { alias, .. }
        | TableFactor::NestedJoin { alias, .. }
        | TableFactor::MatchRecognize { alias, .. } => alias.as_ref(),
        _ => None,
    }
}

impl Binder<'_> {
    fn record(&mut self, error: Error) {
        if let Some(survey) = self.survey.as_mut().filter(|survey| !survey.is_over) {
            survey.record(error, survey.doubts > 0);
        }
    }

    /// All results, or the first error. A survey lists the other errors too.
    pub(in crate::bind) fn all_or_first<T>(&mut self, results: Vec<Result<T>>) -> Result<Vec<T>> {
        let mut results = results.into_iter();
        let all = results.by_ref().collect();
        if let Some(survey) = &mut self.survey {
            let doubts = survey.doubts;
            results.filter_map(Result::err).for_each(|error| survey.record(error, doubts > 0));
            survey.doubts = doubts;
        }
        all
    }

    fn doubt_columns(&mut self) {
        if let Some(survey) = &mut self.survey {
            (survey.doubts, survey.has_opaque) = (survey.doubts + 1, true);
        }
    }

    fn depth(&self) -> [usize; 3] {
        [self.named.len(), self.views.len(), self.enclosing.len()]
    }

    /// Leaves the scopes that an error has left open. Returns false if some are lost.
    fn unwind(&mut self, depth @ [named, views, enclosing]: [usize; 3]) -> bool {
        self.named.truncate(named);
        self.views.truncate(views);
        self.enclosing.truncate(enclosing);
        let is_whole = self.depth() == depth && self.nodes <= super::NODES_MAX;
        self.survey.as_mut().is_some_and(|survey| {
            survey.is_over |= !is_whole && !survey.errors.is_empty();
            is_whole
        })
    }

    /// Binds a `FROM`. If that fails in a survey, the result has the columns that its tables have one by one.
    pub(in crate::bind) fn tolerated_from(&mut self, from: &[ast::TableWithJoins]) -> Result<(Rel, Names)> {
        let depth = self.depth();
        let error = match self.from(from) {
            Err(error) if self.unwind(depth) => error,
            Ok(bound) if bound.1.is_opaque() => {
                self.doubt_columns();
                return Ok(bound);
            }
            bound => return bound,
        };
        self.record(error);
        let joins = || from.iter().flat_map(|table| &table.joins);
        let factors: Vec<_> =
            from.iter().map(|table| &table.relation).chain(joins().map(|join| &join.relation)).collect();
        let (mut fields, mut names) = (Vec::new(), Names::default());
        for factor in &factors {
            let (rel, own) = match factors.len() > 1 {
                true => self.alone(factor)?,
                false => self.stand_in(factor),
            };
            names.edit().extend_from_slice(&own.shifted(fields.len()));
            fields.extend(rel.fields);
        }
        // Which columns USING would merge is not known.
        let is_plain = |join: &ast::Join| matches!(join.join_operator, JoinOperator::CrossJoin(_));
        if joins().any(|join| !is_plain(join) && condition(&join.join_operator).is_none()) {
            let mut seen = std::collections::BTreeSet::new();
            names.edit().iter_mut().for_each(|name| name.is_merged |= !seen.insert(name.column.clone()));
        }
        for condition in joins().filter_map(|join| condition(&join.join_operator)) {
            Clause::new(self, &names).tolerated(condition);
        }
        Ok((Rel::leaf(Op::Values(Vec::new()), fields, self.planner.settings.is_batch), names))
    }

    fn alone(&mut self, factor: &TableFactor) -> Result<(Rel, Names)> {
        let mut relation = factor.clone();
        let reads_others = match &mut relation {
            // As a scan it might fail for other reasons than as a lookup.
            TableFactor::Table { name, version: Some(_), .. } => {
                if self.named.iter().all(|(other, _)| other != last_name(name))
                    && let Err(error) =
                        self.planner.catalog.find_to_read(name, self.views.last(), &Default::default())
                {
                    self.record(located(name.span(), error));
                }
                return Ok(self.stand_in(factor));
            }
            TableFactor::Derived { lateral, .. } => std::mem::take(lateral),
            TableFactor::Function { .. } | TableFactor::UNNEST { .. } => true,
            _ => false,
        };
        let blind = |binder: &mut Self, is_blind: bool| {
            binder.survey.as_mut().is_some_and(|survey| std::mem::replace(&mut survey.is_blind, is_blind))
        };
        let (was_blind, depth) = (blind(self, true), self.depth());
        blind(self, was_blind || reads_others);
        let bound = match self.from(&[ast::TableWithJoins { relation, joins: Vec::new() }]) {
            Err(error) if self.unwind(depth) => {
                self.record(error);
                Ok(self.stand_in(factor))
            }
            bound => bound,
        };
        blind(self, was_blind);
        bound
    }

    /// The columns that a table declares or an alias lists. Otherwise any columns.
    fn stand_in(&mut self, factor: &TableFactor) -> (Rel, Names) {
        let alias = alias_of(factor);
        let untyped = |name: &str| Field::plain(name, Type::Null);
        let (mut table, mut path, mut fields) = ("", Vec::new(), Vec::new());
        if let TableFactor::Table { name, args: None, .. } = factor {
            (table, path) = (last_name(name), qualifiers(name));
            if self.named.iter().all(|(other, _)| other != table)
                && let Ok(Object::Table(found)) =
                    self.planner.catalog.find_to_read(name, self.views.last(), &Default::default())
            {
                path = qualifiers(&found.name);
                fields.extend(found.columns.iter().map(|column| match &column.kind {
                    ColumnKind::Physical { ty, .. } | ColumnKind::Metadata { ty, .. } => {
                        Field::plain(&column.name.value, ty.clone())
                    }
                    ColumnKind::Computed(_) => untyped(&column.name.value),
                }));
            }
        }
        if let Some(alias) = alias.filter(|alias| !alias.columns.is_empty()) {
            fields = alias.columns.iter().map(|column| untyped(&column.name.value)).collect();
        }
        if fields.is_empty() {
            fields.push(untyped(OPAQUE));
        }
        let rel = Rel::leaf(Op::Values(Vec::new()), fields, self.planner.settings.is_batch);
        let names = Names::qualified(path, alias.map_or(table, |alias| &alias.name.value), &rel);
        if names.is_opaque() {
            self.doubt_columns();
        }
        (rel, names)
    }
}
