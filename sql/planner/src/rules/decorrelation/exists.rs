//! `EXISTS`, `IN` and `ANY`.
//!
//! Without batch operators, a semi join is a join with the distinct keys of the subquery. So a change of the subquery
//! reaches the outer rows only if it adds or removes a key, and inserts cause only inserts.
//! A filter that compares a row with inserts is a real semi join, if it has a time to live or no extreme decides it.

use flott_expr::Expr;
use flott_schema::Result;
use flott_syntax::Span;
use flott_table::aggregate::Function;
use flott_types::Type;

use super::branches::{any_of, not};
use super::outer::{Comparison, Lifted, Outer, Parameters, equal, is_outer_only, shifted};
use super::ties::without_nearer;
use super::value::has_one_row;
use crate::exprs::{ExprExt, implied_inequalities, intern, is_exact, is_plain_key};
use crate::logical::{Aggregate, JOINED_KEYS, Joining, Op, Rel, Semi, Test, has_parameter, of_one_side};
use crate::settings::Revision;

fn is_null(value: &Expr) -> Result<Expr> {
    Expr::call("IS NULL", vec![value.clone()])
}

/// A relation that has a row whenever this one does.
pub fn for_existence(mut rel: Rel, outer: &Outer) -> Rel {
    match &rel.op {
        // Below this projection it would seem to need its counts.
        Op::Calc { .. } if outer.set_as_join(&rel).is_some() => rel,
        Op::Calc { filter, .. } if filter.is_empty() => for_existence(rel.inputs.remove(0), outer),
        Op::Group { keys, .. } if !keys.is_empty() && rel.ttl_ms[0].is_none() && rel.updates => {
            for_existence(rel.inputs.remove(0), outer)
        }
        Op::Rank { limit, .. } if *limit != Some(0) => for_existence(rel.inputs.remove(0), outer),
        _ => rel,
    }
}

/// The ways in which NULLs keep a row of the subquery from passing the comparisons, each as conditions.
fn unknowns(comparisons: &[Expr]) -> Result<[Vec<Expr>; 2]> {
    let (mut nulls, mut may_pass) = ([Vec::new(), Vec::new()], Vec::new());
    for comparison in comparisons {
        let both = comparison.children().iter().map(is_null).collect::<Result<Vec<_>>>()?;
        nulls.iter_mut().zip(&both).for_each(|(nulls, is_null)| nulls.push(is_null.clone()));
        if comparisons.len() > 1 {
            may_pass.push(Expr::call("OR", [both, vec![comparison.clone()]].concat())?);
        }
    }
    let [outer, inner] = nulls.map(|nulls| Expr::call("OR", nulls));
    Ok([inner?, outer?].map(|has_null| [may_pass.clone(), vec![has_null]].concat()))
}

pub fn are_equalities(comparisons: &[Expr]) -> bool {
    comparisons.iter().all(|one| matches!(one.as_call(), Some(("=", _))))
}

/// Whether order alone tells if a row has a partner, or nearly: by one `<>` or prefix, or by at most two inequalities.
fn is_ordered(conditions: &[Expr], left_width: usize) -> bool {
    let side = |value: &Expr| Some(of_one_side(value, left_width)?.0);
    let are_opposed = |one: &Expr, other: &Expr| {
        side(one).zip(side(other)).is_some_and(|(one, other)| one != other)
            && one.ty == other.ty
            && !one.ty.is_nested()
    };
    let inequalities = |one: &Expr| match one.as_call()? {
        ("<>", [first, second]) => (are_opposed(first, second) && is_exact(&first.ty)).then_some(2),
        ("LIKE" | "STARTSWITH", [text, prefix]) => (side(text)? < side(prefix)?).then_some(2),
        _ => implied_inequalities(one).iter().any(|(small, large, _)| are_opposed(small, large)).then_some(1),
    };
    let count: Option<usize> = conditions.iter().filter(|one| side(one).is_none()).map(inequalities).sum();
    count.is_some_and(|count| count <= 2)
}

impl Outer<'_> {
    /// The rows of `left` for which the test has the `wanted` result.
    pub fn filter(&self, left: Rel, subquery: Rel, test: &Test, wanted: bool) -> Result<Rel> {
        let width = left.width();
        let comparisons = match test {
            Test::Any(all) if are_equalities(all) && !has_one_row(&subquery) => all,
            Test::Exists if !has_one_row(&subquery) => {
                return self.semi(left, self.lift(&for_existence(subquery, self))?, wanted);
            }
            _ => {
                let (joined, result) = if wanted {
                    self.is_true(left, subquery, test)?
                } else {
                    self.mark(left, subquery, test)?
                };
                let condition = if wanted { result } else { Expr::call("NOT", vec![result])? };
                return Ok(joined.filter(vec![condition]).truncate(width));
            }
        };
        let part = self.lift(&subquery)?;
        let passing = self.restricted(part.clone(), comparisons);
        if wanted {
            return self.semi(left, passing, true);
        }
        // An enclosing subquery would have to add its parameters to the condition.
        let is_alone = !subquery.has_expr(&has_parameter) && !self.values.iter().any(has_parameter);
        if self.settings.uses_batch_operators() && comparisons.len() == 1 && is_alone {
            let (on, inputs) = (self.beside(&left, comparisons), [left.clone(), subquery.clone()]);
            if Joining::of(&inputs, &on).keys.len() == 1 {
                return Ok(Rel::semi_join(inputs, Semi::NotIn, on));
            }
        }
        let unknowns = self.unknowns(&subquery, part, comparisons)?;
        unknowns.into_iter().try_fold(self.semi(left, passing, false)?, |left, unknown| {
            self.of_nulls().semi(left, unknown, false)
        })
    }

    /// The rows of a subquery, of which `part` is the lifted form, that NULLs keep from passing the comparisons.
    fn unknowns(&self, subquery: &Rel, part: Lifted, comparisons: &[Expr]) -> Result<[Lifted; 2]> {
        let [of_inner, of_outer] = unknowns(comparisons)?;
        // A row of NULLs meets every outer row, and an outer join may give many.
        let drops_copies = comparisons.len() > 1
            && self.settings.revision >= Revision::DISTINCT_UNKNOWNS
            && self.settings.spares_more_pairs()
            && !subquery.has_expr(&has_parameter)
            && subquery.columns().iter().all(is_plain_key);
        let inner = if drops_copies { self.lift(&subquery.clone().key_set())? } else { part.clone() };
        Ok([self.restricted(inner, &of_inner), self.restricted(part, &of_outer)])
    }

    /// `left` with more columns, and the test's result over those.
    pub fn mark(&self, left: Rel, subquery: Rel, test: &Test) -> Result<(Rel, Expr)> {
        let comparisons = match test {
            Test::Exists if has_one_row(&subquery) => return Ok((left, Expr::boolean(true))),
            Test::Exists => return self.has_row(left, self.lift(&for_existence(subquery, self))?),
            Test::Any(all) if has_one_row(&subquery) => {
                return self.compared(left, subquery, Expr::call("AND", all.clone())?);
            }
            Test::Any(all) => all,
        };
        let (mut joined, found) = self.found(left, &subquery, comparisons)?;
        let mut branches = vec![found, Expr::boolean(true)];
        for unknown in self.unknowns(&subquery, self.lift(&subquery)?, comparisons)? {
            let is_unknown;
            (joined, is_unknown) = self.of_nulls().has_row(joined, unknown)?;
            branches.extend([is_unknown, Expr::null(Type::Boolean)]);
        }
        branches.push(Expr::boolean(false));
        Ok((joined, Expr::call("CASE", branches)?))
    }

    /// Like [`mark`](Self::mark), but saves the joins that tell FALSE from NULL.
    pub fn is_true(&self, left: Rel, subquery: Rel, test: &Test) -> Result<(Rel, Expr)> {
        match test {
            Test::Any(all) if !has_one_row(&subquery) => self.found(left, &subquery, all),
            _ => self.mark(left, subquery, test),
        }
    }

    /// For joins that have only rows with a NULL on one side, and so need no equality.
    fn of_nulls(&self) -> Self {
        Outer { span: Span::empty(), ..*self }
    }

    /// TRUE if a row passes the comparisons; otherwise FALSE or NULL.
    fn found(&self, left: Rel, subquery: &Rel, comparisons: &[Expr]) -> Result<(Rel, Expr)> {
        let (name, value, column) = match comparisons[0].as_call() {
            Some((name, [value, column])) if name != "=" && !column.ty.is_nested() => (name, value, column),
            _ => return self.has_row(left, self.restricted(self.lift(subquery)?, comparisons)),
        };
        // If any value passes, the smallest or the largest does.
        let extremes = match name {
            ">" | ">=" => &[Function::Min][..],
            "<" | "<=" => &[Function::Max],
            _ => &[Function::Min, Function::Max],
        };
        let calls =
            extremes.iter().map(|function| Aggregate::plain(*function, Some(column.clone()))).collect();
        // `MAX` would choose NaN, which passes only `<>`.
        let has_nan = name != "<>" && matches!(column.ty, Type::Float | Type::Double);
        let ordered = has_nan.then(|| equal("<=", column.clone(), column.clone()));
        let extremes = subquery.clone().filter_here(Vec::from_iter(ordered)).group(Vec::new(), calls);
        let passes = extremes.columns().into_iter().map(|extreme| equal(name, value.clone(), extreme));
        self.compared(left, extremes, Expr::call("OR", passes.collect())?)
    }

    /// The rows of `left` that have a row of the subquery, or that have none.
    pub(super) fn semi(&self, left: Rel, part: Lifted, wanted: bool) -> Result<Rel> {
        let (width, on) = (left.width(), self.beside(&left, &part.conditions));
        let mut inputs = [left, part.rel.clone()];
        if !wanted
            && let Some(rows) =
                without_nearer(&Rel::semi_join(inputs.clone(), Semi::Unmatched, on.clone()), self.settings)
        {
            return Ok(rows);
        }
        let part = self.thinned(part);
        inputs[1] = part.rel.clone();
        let has_residual = part.conditions.iter().any(|one| self.is_residual(one));
        // A semi join would try all partners of a row that fails a condition of its own.
        let is_cheap = match Joining::of(&inputs, &on).keys.is_empty() {
            true => has_residual && self.span != Span::empty(),
            false => has_residual || !part.conditions.iter().any(is_outer_only),
        };
        if is_cheap && self.settings.uses_batch_operators()
            || self.is_semi_join_of_streams(&inputs, &on, &part, !wanted || inputs[0].updates)?
        {
            return Ok(Rel::semi_join(inputs, if wanted { Semi::Matched } else { Semi::Unmatched }, on)
                .at(self.span));
        }
        let [left, _] = inputs;
        if let Some(branches) = self.branches_in_place_of_pairs(&part)? {
            let (joined, answers) = self.answers(left, branches)?;
            let filter = if wanted { vec![any_of(answers)] } else { answers.into_iter().map(not).collect() };
            return Ok(joined.filter(filter).truncate(width));
        }
        let (joined, marker) = self.with_keys(left, part, !wanted)?;
        Ok(if wanted { joined } else { joined.filter(vec![is_null(&marker)?]) }.truncate(width))
    }

    /// In batch mode, a part with fewer rows that gives the same answers. Streams have [their own](Self::of_inserts).
    fn thinned(&self, part: Lifted) -> Lifted {
        part.rel.is_batch.then(|| self.two_witnesses(&part)).flatten().unwrap_or(part)
    }

    /// The retraction of a partner that has expired would cancel another, so the subquery must have only inserts.
    fn suits_streams(&self, inputs: &[Rel], on: &[Expr]) -> bool {
        let (joining, is_nested) =
            (Joining::of(inputs, on), inputs.iter().any(|input| input.has_expr(&has_parameter)));
        let may_lack_keys = self.settings.has_semi_joins() && self.span != Span::empty();
        !inputs[1].updates
            && !is_nested
            && (may_lack_keys || !joining.keys.is_empty())
            && joining.suits_semi_join(inputs[0].width())
    }

    /// A comparison otherwise needs the distinct outer values, which cannot expire.
    fn is_semi_join_of_streams(
        &self,
        inputs: &[Rel],
        on: &[Expr],
        part: &Lifted,
        updates: bool,
    ) -> Result<bool> {
        let compared = Vec::from_iter(part.conditions.iter().filter(|one| self.is_residual(one)));
        if compared.is_empty() || !self.suits_streams(inputs, on) {
            return Ok(false);
        }
        if self.settings.revision < Revision::SEMI_JOINS {
            let was_excluded = |one: &&Expr| matches!(one.as_call(), Some(("OR" | "=", _)));
            return Ok(self.settings.expires_subqueries() && !compared.iter().any(was_excluded));
        }
        // Rows that share their outer values would each meet all partners, where those values meet them once. Few share a time.
        // With a time to live the price is state that grows, so numbers are not taken for few either.
        let may_be_few = |value: &Expr| match value.ty {
            Type::String | Type::Boolean => true,
            Type::Timestamp(_) | Type::TimestampLtz(_) => false,
            _ => !self.settings.expires_subqueries(),
        };
        if self.parameters(compared).values().all(may_be_few)
            && !is_ordered(&Joining::of(inputs, on).rest, inputs[0].width())
        {
            return Ok(false);
        }
        Ok(self.settings.expires_subqueries()
            || self.settings.has_semi_joins()
                && self.extremes(part, updates)?.is_none()
                && self.of_inserts(part)?.is_none())
    }

    fn has_row(&self, left: Rel, part: Lifted) -> Result<(Rel, Expr)> {
        let part = self.thinned(part);
        if let Some(branches) = self.branches_in_place_of_pairs(&part)? {
            return self.answers(left, branches).map(|(joined, answers)| (joined, any_of(answers)));
        }
        let (joined, marker) = self.with_keys(left, part, true)?;
        Ok((joined, Expr::call("IS NOT NULL", vec![marker])?))
    }

    /// If any row of a key passes one inequality, its smallest or its largest does. Returns those with a column that is TRUE,
    /// and the conditions over them. They are updated, so they serve only a result that is.
    pub(super) fn extremes(&self, part: &Lifted, updates: bool) -> Result<Option<(Rel, Vec<Expr>)>> {
        // An extreme that has expired would forget the rows that have not.
        let is_allowed = updates && self.settings.orders_inequalities() && self.settings.state_ttl.is_zero();
        let Some(comparison) =
            self.only_comparison(&part.conditions).filter(|_| is_allowed && !part.rel.is_batch)
        else {
            return Ok(None);
        };
        let Comparison { keys, name, inner, .. } = &comparison;
        let functions = match *name {
            "<>" => &[Function::Min, Function::Max][..],
            "<" | "<=" => &[Function::Min],
            _ => &[Function::Max],
        };
        let calls =
            functions.iter().map(|function| Aggregate::plain(*function, Some(inner.clone()))).collect();
        // `MAX` would choose NaN, which passes only `<>`.
        let has_nan = *name != "<>" && matches!(inner.ty, Type::Float | Type::Double);
        let rows = part
            .rel
            .clone()
            .filter_here(Vec::from_iter(has_nan.then(|| equal("<=", inner.clone(), inner.clone()))));
        let groups = rows.group(keys.iter().map(|key| key.inner.clone()).collect(), calls);
        // As distinct keys do, they outlast a time to live that is set at a restore.
        let (columns, groups) = (groups.columns(), Rel { ttl_ms: [Some(0), None], ..groups });
        let passes = |extreme: &Expr| comparison.of(extreme.clone());
        let passes = match &columns[keys.len()..] {
            [only] => passes(only),
            both => Expr::call("OR", both.iter().map(passes).collect())?,
        };
        let equalities =
            keys.iter().zip(&columns).map(|(key, column)| equal(key.name, key.outer.clone(), column.clone()));
        let on = equalities.chain([passes]).collect();
        Ok(Some((groups.project([columns, vec![Expr::boolean(true)]].concat()), on)))
    }

    /// Joins the distinct keys of the subquery. Also returns a column of these that is never NULL.
    pub(super) fn with_keys(&self, left: Rel, part: Lifted, is_outer: bool) -> Result<(Rel, Expr)> {
        let mut part = Lifted { columns: Vec::new(), ..part };
        if let Some((extremes, on)) = self.extremes(&part, is_outer || left.updates || part.rel.updates)? {
            let on = self.beside(&left, &on);
            let joined =
                Rel { ttl_ms: [None, Some(0)], ..Rel::join([left, extremes], [is_outer, false], on) };
            let marker = joined.column(joined.width() - 1);
            return Ok((joined, marker));
        }
        let thinned = self.of_inserts(&part)?;
        let may_stream = thinned.is_none() && self.settings.has_semi_joins();
        part = thinned.unwrap_or(part);
        let has_residual = part.conditions.iter().any(|one| self.is_residual(one));
        let is_batch = self.settings.uses_batch_operators() && self.span != Span::empty();
        if has_residual && (is_batch || may_stream) {
            // Each outer value needs one partner, not all.
            let domain = self.domain(&self.parameters(&part.conditions));
            let on = shifted(&part.conditions, domain.rel.width());
            let on = Vec::from_iter(on.iter().map(|one| self.substituted(one, &domain.conditions)));
            let inputs = [domain.rel, part.rel.clone()];
            if is_batch || self.suits_streams(&inputs, &on) {
                part = Lifted { rel: Rel::semi_join(inputs, Semi::Matched, on).at(self.span), ..domain };
            } else if let Some(passing) = self.passing_any_branch(&part)? {
                part = passing;
            }
        }
        let (part, keys, mut on) = self.keyed(part, Parameters::new())?;
        let mut project = Vec::new();
        for key in keys {
            let column = Expr::column(intern(&mut project, key.inner), key.outer.ty.clone());
            on.push(equal(key.name, key.outer, column));
        }
        project.push(Expr::boolean(true));
        let on = self.beside(&left, &on);
        let mut keys = part.rel.project(project).key_set();
        if self.settings.expires_subqueries() {
            keys.ttl_ms = JOINED_KEYS;
        }
        let joined = Rel::join([left, keys], [is_outer, false], on);
        let marker = joined.column(joined.width() - 1);
        Ok((joined, marker))
    }
}
