//! Moves what reads parameters up through each operator of a subquery.

use arrow_array::{make_array, new_null_array};
use flott_expr::Expr;
use flott_schema::{Error, ErrorCode, Result};
use flott_syntax::located;
use flott_table::aggregate::{Empty, Function};

use super::outer::{Key, Lifted, Outer, Parameters, computed, equal, shifted};
use super::running::Probes;
use crate::exprs::{ExprExt, intern};
use crate::logical::{Aggregate, NULL_SAFE, Op, Order, Over, Rel, Semi, Unnest, Window, Windowing};

/// A larger expression with parameters is computed where it stands, since each reader would repeat it.
const LIFTED_NODES_MAX: usize = 100;

/// Gives a rebuilt operator the position and hints of the original.
fn like(original: &Rel, rel: Rel) -> Rel {
    Rel { span: original.span, ttl_ms: original.ttl_ms, ..rel }
}

/// Aggregates after an outer join with their groups: without a group, each has its result for no rows.
pub fn or_of_no_rows(results: Vec<Expr>, calls: &[Aggregate]) -> Result<Vec<Expr>> {
    let one = |(result, call): (Expr, &Aggregate)| {
        let of_no_rows = match call.function.definition().empty {
            Empty::Zero => Expr::bigint(0).cast(&call.ty)?,
            Empty::Text(text) => Expr::string(text),
            Empty::Map => {
                let empty = new_null_array(&call.ty.arrow(), 1).to_data().into_builder().nulls(None).build();
                Expr::literal(
                    make_array(empty.map_err(|error| Error::internal(error.to_string()))?),
                    call.ty.clone(),
                )
            }
            // Only its code knows that result.
            Empty::Null if matches!(call.function, Function::User(_)) => {
                return Err(ErrorCode::Unsupported
                    .error(format!(
                        "the user's aggregate '{}' in a correlated subquery is not supported",
                        call.function.name()
                    ))
                    .with_remedy("join a GROUP BY instead"));
            }
            Empty::Null => return Ok(result),
        };
        Expr::call("COALESCE", vec![result, of_no_rows])
    };
    results.into_iter().zip(calls).map(one).collect()
}

impl Outer<'_> {
    pub fn lift(&self, rel: &Rel) -> Result<Lifted> {
        if !self.is_correlated(rel) {
            return Ok(Lifted { columns: rel.columns(), rel: rel.clone(), conditions: Vec::new() });
        }
        let input = |at: usize| self.lift(&rel.inputs[at]);
        match &rel.op {
            Op::Calc { .. } if let Some(joined) = self.set_as_join(rel) => self.lift(&joined),
            Op::Calc { filter, project } => self.projected(self.restricted(input(0)?, filter), project),
            Op::Values(rows) => {
                let one = Rel::leaf(Op::Values(vec![Vec::new()]), Vec::new(), rel.is_batch);
                let mut rows: Vec<Rel> = rows.iter().map(|row| one.clone().project(row.clone())).collect();
                self.lift(&if rows.len() == 1 { rows.remove(0) } else { Rel::union(rows) })
            }
            Op::Union => self.union((0..rel.inputs.len()).map(input).collect::<Result<_>>()?),
            Op::Window(window) => self.window(rel, input(0)?, window),
            Op::Group { keys, calls } if keys.is_empty() => {
                self.one_group(self.groups(rel, keys, calls)?, calls)
            }
            Op::Group { keys, calls } => self.groups(rel, keys, calls),
            Op::Rank { partition, order, limit } => self.rank(rel, input(0)?, partition, order, *limit),
            Op::Join { outer: [false, false], on } => Ok(self.inner_join(rel, [input(0)?, input(1)?], on)),
            Op::Join { outer: [true, true], on } => self.full_join(rel, [input(0)?, input(1)?], on),
            Op::Join { outer, on } => {
                let (inputs, on, columns, conditions) =
                    self.one_sided([input(0)?, input(1)?], outer[1].into(), on)?;
                Ok(Lifted { rel: like(rel, Rel::join(inputs, *outer, on)), columns, conditions })
            }
            Op::SemiJoin { kind, on } => self.semi_join(rel, [input(0)?, input(1)?], *kind, on),
            Op::Over(over) => self.over(rel, input(0)?, over),
            Op::Unnest(unnest) => self.unnest(input(0)?, unnest),
            Op::Reuse { id, is_copy } => {
                let mut part = input(0)?;
                if !part.conditions.iter().all(Expr::is_deterministic) {
                    part = self.bound(part, Parameters::new())?;
                }
                Ok(Lifted { rel: part.rel.reuse(id.clone(), *is_copy), ..part })
            }
            Op::Temporal(_) | Op::Match(_) | Op::Recode(_) | Op::Stream(_) => Err(located(
                self.span,
                ErrorCode::Unsupported
                    .error(
                        "a temporal join, changelog function or MATCH_RECOGNIZE that uses \
                     columns of an outer query is not supported",
                    )
                    .with_remedy("filter after it"),
            )),
            _ => {
                let message = "a window over a deduplication cannot use columns of an outer query; filter after the window";
                Err(located(self.span, Error::user(message)))
            }
        }
    }

    fn unnest(&self, mut part: Lifted, unnest: &Unnest) -> Result<Lifted> {
        let appended = |rel: &Rel| {
            let fields = unnest.fields("").into_iter().enumerate();
            Vec::from_iter(fields.map(|(at, field)| Expr::column(rel.width() + at, field.ty)))
        };
        let all = Lifted { columns: [part.columns.clone(), appended(&part.rel)].concat(), ..part.clone() };
        let wanted = self.needs(&all, unnest.on.iter().chain([&unnest.value]));
        if !wanted.is_empty() {
            part = self.bound(part, wanted)?;
        }
        part.columns.extend(appended(&part.rel));
        let on = unnest.on.iter().map(|one| self.local(&part, one)).collect();
        let unnest = Unnest { value: self.local(&part, &unnest.value), on, ..*unnest };
        Ok(Lifted { rel: part.rel.unnest(unnest), ..part })
    }

    fn projected(&self, mut part: Lifted, project: &[Expr]) -> Result<Lifted> {
        let mut columns: Vec<Expr> = project.iter().map(|expr| expr.inline(&part.columns)).collect();
        let can_wait = |expr: &Expr| expr.is_deterministic() && expr.nodes(&|_| 1) <= LIFTED_NODES_MAX;
        if columns.iter().any(|expr| self.is_read_by(expr) && !can_wait(expr)) {
            part = self.bound(part, self.parameters(&columns))?;
            columns = project.iter().map(|expr| self.local(&part, expr)).collect();
        }
        let rel = computed(part.rel, columns.iter_mut().filter(|expr| !self.is_read_by(expr)));
        Ok(Lifted { rel, columns, ..part })
    }

    /// Binds all parts to the same parameters. Returns those, and for each part their columns.
    fn aligned(&self, parts: Vec<Lifted>, more: &[Expr]) -> Result<(Parameters, Vec<(Lifted, Vec<Expr>)>)> {
        let all = parts.iter().flat_map(|part| part.columns.iter().chain(&part.conditions));
        let wanted = self.parameters(all.chain(more));
        let bound = |part| {
            let part = self.bound(part, wanted.clone())?;
            let values = wanted.values().map(|one| self.substituted(one, &part.conditions)).collect();
            Ok((part, values))
        };
        let parts = parts.into_iter().map(bound).collect::<Result<_>>()?;
        Ok((wanted, parts))
    }

    fn union(&self, parts: Vec<Lifted>) -> Result<Lifted> {
        let (parameters, parts) = self.aligned(parts, &[])?;
        let branch = |(part, values): (Lifted, Vec<Expr>)| part.rel.project([part.columns, values].concat());
        let rel = Rel::union(parts.into_iter().map(branch).collect());
        let mut columns = rel.columns();
        let pairs =
            columns.split_off(rel.width() - parameters.len()).into_iter().zip(parameters.into_values());
        Ok(Lifted {
            rel,
            columns,
            conditions: pairs.map(|(value, of)| equal(NULL_SAFE, value, of)).collect(),
        })
    }

    /// The keys of an operator, then those that keep the rows of different parameters apart.
    fn partition(&self, part: &Lifted, own: &[Expr], keys: &[Key]) -> Vec<Expr> {
        let mut all = Vec::new();
        let own = own.iter().map(|key| self.local(part, key));
        own.chain(keys.iter().map(|key| key.inner.clone())).for_each(|key| _ = intern(&mut all, key));
        all
    }

    fn window(&self, rel: &Rel, mut part: Lifted, window: &Window) -> Result<Lifted> {
        let (mut window, mut wanted) = (window.clone(), self.needs(&part, [&window.time]));
        if let Windowing::Session { partition, .. } = &mut window.windowing {
            wanted.extend(self.needs(&part, &*partition));
            let keys;
            (part, keys, _) = self.keyed(part, wanted)?;
            *partition = self.partition(&part, partition, &keys);
        } else if !wanted.is_empty() {
            part = self.bound(part, wanted)?;
        }
        window.time = self.local(&part, &window.time);
        let rel = like(rel, part.rel.window(window));
        part.columns.extend_from_slice(&rel.columns()[rel.width() - 3..]);
        Ok(Lifted { rel, ..part })
    }

    /// Without keys, this lacks the row that aggregates no rows.
    pub fn groups(&self, rel: &Rel, own: &[Expr], calls: &[Aggregate]) -> Result<Lifted> {
        let part = self.lift(&rel.inputs[0])?;
        if let Some(running) =
            own.is_empty().then(|| self.running(rel, &part, calls, Probes::Values)).flatten()
        {
            return Ok(running);
        }
        let arguments = calls.iter().flat_map(Aggregate::exprs);
        let wanted = self.needs(&part, own.iter().chain(arguments));
        let (part, keys, mut conditions) = self.keyed(part, wanted)?;
        let mut all = self.partition(&part, own, &keys);
        let mut column = |key: Expr| Expr::column(intern(&mut all, key.clone()), key.ty);
        let mut columns: Vec<Expr> = own.iter().map(|key| column(self.local(&part, key))).collect();
        conditions.extend(keys.into_iter().map(|key| equal(key.name, column(key.inner), key.outer)));
        let mut calls = calls.to_vec();
        for expr in calls.iter_mut().flat_map(Aggregate::exprs_mut) {
            *expr = self.local(&part, expr);
        }
        let (width, rel) = (all.len(), like(rel, part.rel.group(all, calls)));
        columns.extend_from_slice(&rel.columns()[width..]);
        Ok(Lifted { rel, columns, conditions })
    }

    /// Gives every value of the parameters a group.
    fn one_group(&self, groups: Lifted, calls: &[Aggregate]) -> Result<Lifted> {
        if groups.conditions.is_empty() {
            return Ok(groups);
        }
        let domain = self.domain(&self.parameters(&groups.conditions));
        let (inputs, on, columns, conditions) = self.one_sided([domain, groups], 0, &[])?;
        let mut columns = or_of_no_rows(columns, calls)?;
        Ok(Lifted { rel: computed(Rel::join(inputs, [true, false], on), &mut columns), columns, conditions })
    }

    fn rank(
        &self,
        rel: &Rel,
        part: Lifted,
        own: &[Expr],
        order: &[Order],
        limit: Option<usize>,
    ) -> Result<Lifted> {
        let of_all = limit.filter(|_| own.is_empty());
        if let Some(nearest) =
            of_all.and_then(|limit| self.nearest(rel, &part, (order, limit), Probes::Values))
        {
            return Ok(nearest);
        }
        let wanted = self.needs(&part, own.iter().chain(order.iter().map(|key| &key.expr)));
        let (mut part, keys, _) = self.keyed(part, wanted)?;
        let order = order.iter().map(|key| Order { expr: self.local(&part, &key.expr), ..*key }).collect();
        let partition = self.partition(&part, own, &keys);
        let rel = like(rel, part.rel.rank(partition, order, limit));
        part.columns.push(rel.column(rel.width() - 1));
        Ok(Lifted { rel, ..part })
    }

    fn over(&self, rel: &Rel, part: Lifted, over: &Over) -> Result<Lifted> {
        let wanted = self.needs(&part, over.exprs());
        let (mut part, keys, _) = self.keyed(part, wanted)?;
        let (mut own, width) = (over.clone(), part.rel.width());
        own.exprs_mut().into_iter().for_each(|expr| *expr = self.local(&part, expr));
        own.partition = self.partition(&part, &over.partition, &keys);
        let rel = like(rel, part.rel.analyze(own));
        part.columns.extend_from_slice(&rel.columns()[width..]);
        Ok(Lifted { rel, ..part })
    }

    fn inner_join(&self, rel: &Rel, [left, right]: [Lifted; 2], on: &[Expr]) -> Lifted {
        let width = left.rel.width();
        let columns = [left.columns, shifted(&right.columns, width)].concat();
        let on = on.iter().map(|one| one.inline(&columns)).collect();
        let (on, conditions) = self.sorted([left.conditions, shifted(&right.conditions, width), on].concat());
        Lifted { rel: like(rel, Rel::join([left.rel, right.rel], [false; 2], on)), columns, conditions }
    }

    fn full_join(&self, rel: &Rel, parts: [Lifted; 2], on: &[Expr]) -> Result<Lifted> {
        let (parameters, mut parts) = self.aligned(parts.into(), on)?;
        let ((right, of_right), (left, of_left)) = (parts.remove(1), parts.remove(0));
        let mut columns = [left.columns, shifted(&right.columns, left.rel.width())].concat();
        let mut on: Vec<Expr> =
            on.iter().map(|one| self.substituted(&one.inline(&columns), &left.conditions)).collect();
        let mut values = Vec::new();
        for (one, other) in of_left.into_iter().zip(shifted(&of_right, left.rel.width())) {
            on.push(equal(NULL_SAFE, one.clone(), other.clone()));
            values.push(Expr::call("COALESCE", vec![one, other])?);
        }
        let joined = like(rel, Rel::join([left.rel, right.rel], [true; 2], on));
        let rel = computed(joined, columns.iter_mut().chain(&mut values));
        let pairs = values.into_iter().zip(parameters.into_values());
        Ok(Lifted {
            rel,
            columns,
            conditions: pairs.map(|(value, of)| equal(NULL_SAFE, value, of)).collect(),
        })
    }

    fn semi_join(&self, rel: &Rel, parts: [Lifted; 2], kind: Semi, on: &[Expr]) -> Result<Lifted> {
        let (inputs, on, mut columns, conditions) = self.one_sided(parts, 0, on)?;
        columns.truncate(rel.width());
        Ok(Lifted { rel: like(rel, Rel::semi_join(inputs, kind, on)), columns, conditions })
    }

    /// For a join that decides on each row of one side, which therefore supplies the parameters of the other.
    ///
    /// Returns its inputs and condition, and the columns and conditions above it.
    #[expect(clippy::type_complexity)]
    fn one_sided(
        &self,
        [left, right]: [Lifted; 2],
        side: usize,
        on: &[Expr],
    ) -> Result<([Rel; 2], Vec<Expr>, Vec<Expr>, Vec<Expr>)> {
        let mut parts = if side == 0 { [left, self.plain(right)?] } else { [self.plain(left)?, right] };
        let columns = [&parts[0].columns[..], &parts[1].columns].concat();
        let inlined: Vec<Expr> = on.iter().map(|one| one.inline(&columns)).collect();
        let wanted = self.parameters(inlined.iter().chain(&parts[1 - side].conditions));
        if !wanted.is_empty() {
            parts[side] = self.bound(parts[side].clone(), wanted)?;
        }
        let [left, right] = parts;
        let columns = [left.columns, shifted(&right.columns, left.rel.width())].concat();
        let mut conditions = [left.conditions, shifted(&right.conditions, left.rel.width())];
        let on = conditions[1 - side].iter().cloned().chain(on.iter().map(|one| one.inline(&columns)));
        let on = on.map(|one| self.substituted(&one, &conditions[side])).collect();
        Ok(([left.rel, right.rel], on, columns, std::mem::take(&mut conditions[side])))
    }
}
