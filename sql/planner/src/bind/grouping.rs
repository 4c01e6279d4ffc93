//! `GROUP BY`, with `ROLLUP`, `CUBE` and `GROUPING SETS`.

mod checked;
mod finest;
mod windowed;

use flott_expr::Expr;
use flott_schema::Result;
use flott_syntax::Span;
use flott_syntax::ast::{self, Spanned};
use flott_types::Type;

pub use self::checked::Checks;
use super::binder::Binder;
use super::calls::{as_function, members, positional};
use super::errors::{error, miscalled, unsupported_aggregate};
use super::former::refusal;
use super::scope::{Clause, Grouping, set_number};
use crate::exprs::intern;
use crate::logical::{Aggregate, Field, Op, Rel};

/// Each row is aggregated once for each set.
const SETS_MAX: usize = 1024;
/// The bits of a positive BIGINT.
const ARGUMENTS_MAX: usize = 63;

type Sets<'a> = Vec<Vec<&'a ast::Expr>>;

fn rollup<'a>(parts: &[&'a [ast::Expr]]) -> Sets<'a> {
    (0..=parts.len()).rev().map(|end| parts[..end].iter().copied().flatten().collect()).collect()
}

fn cube<'a>(parts: &[&'a [ast::Expr]], element: &ast::Expr) -> Result<Sets<'a>> {
    if parts.len() > SETS_MAX.ilog2() as usize {
        return Err(too_many(element.span()));
    }
    let chosen = |bits: usize| parts.iter().enumerate().filter(move |(at, _)| bits >> at & 1 == 0);
    Ok((0..1 << parts.len()).map(|bits| chosen(bits).flat_map(|(_, keys)| *keys).collect()).collect())
}

/// The sets that one element of `GROUP BY` stands for.
fn sets_of(element: &ast::Expr) -> Result<Sets<'_>> {
    Ok(match element {
        ast::Expr::Rollup(all) => rollup(&Vec::from_iter(all.iter().map(Vec::as_slice))),
        ast::Expr::Cube(all) => cube(&Vec::from_iter(all.iter().map(Vec::as_slice)), element)?,
        ast::Expr::GroupingSets(all) => {
            let mut sets = Vec::new();
            for set in all {
                match &set[..] {
                    // Here the parser takes them for calls.
                    [only]
                        if let Some((name, call)) = as_function(only)
                            && matches!(&*name, "ROLLUP" | "CUBE") =>
                    {
                        let parts = Vec::from_iter(positional(call)?.into_iter().map(members));
                        sets.extend(if name == "CUBE" { cube(&parts, only)? } else { rollup(&parts) });
                    }
                    [inner @ ast::Expr::GroupingSets(_)] => sets.extend(sets_of(inner)?),
                    keys => sets.push(keys.iter().collect()),
                }
                if sets.len() > SETS_MAX {
                    return Err(too_many(element.span()));
                }
            }
            sets
        }
        keys => vec![members(keys).iter().collect()],
    })
}

fn too_many(span: Span) -> flott_schema::Error {
    error(span, format!("GROUP BY has more than {SETS_MAX} grouping sets; name those that you need"))
}

impl Clause<'_, '_> {
    /// Binds `GROUP BY`. A window among the keys is added to `rel`, and groups by its columns.
    pub fn group_by(&mut self, mut rel: Rel, syntax: &[ast::Expr]) -> Result<(Rel, Grouping)> {
        let (mut keys, mut sets, mut window) = (Vec::new(), vec![Vec::new()], None);
        for element in syntax {
            let own = sets_of(element)?;
            if sets.len() * own.len() > SETS_MAX {
                return Err(too_many(element.span()));
            }
            let mut product = Vec::new();
            for set in &own {
                let mut positions = Vec::new();
                for key in set {
                    match as_function(key) {
                        Some(call)
                            if window.is_none() && matches!(&*call.0, "TUMBLE" | "HOP" | "SESSION") =>
                        {
                            window = Some(call)
                        }
                        _ => positions.push(intern(&mut keys, self.scalar(key)?)),
                    }
                }
                product.extend(sets.iter().map(|earlier| [&earlier[..], &positions].concat()));
            }
            sets = product;
        }
        if let Some((name, call)) = window {
            if sets.len() > 1 {
                return Err(unsupported_aggregate(
                    call.name.span(),
                    format!("GROUP BY {name}(..) with grouping sets"),
                ));
            }
            let (arguments, width) = (self.scalars(call)?, rel.width());
            let partition = if name == "SESSION" { keys.clone() } else { Vec::new() };
            rel = self.binder.window(rel, (&name, true), &arguments, partition, call.name.span())?;
            keys.extend_from_slice(&rel.columns()[width..]);
            sets = vec![(0..keys.len()).collect()];
            self.window = Some((name, arguments, rel.columns()[width..].to_vec()));
        }
        if sets.len() > 1 && self.outer.is_some() {
            return Err(refusal(syntax[0].span()));
        }
        self.grouping = Grouping { keys, sets };
        Ok((rel, self.grouping.clone()))
    }

    /// `GROUP_ID`: how many earlier sets have the keys of the row's set.
    pub fn group_id(&mut self, call: &ast::Function) -> Result<Expr> {
        let sets = &self.grouping.sets;
        if !super::calls::arguments(call).is_empty() || sets.is_empty() {
            return Err(miscalled(call.name.span(), "GROUP_ID takes no arguments, and needs GROUP BY"));
        }
        let sets = Vec::from_iter(sets.iter().map(std::collections::BTreeSet::from_iter));
        let mut branches = Vec::new();
        for (number, set) in sets.iter().enumerate() {
            let repeats = sets[..number].iter().filter(|earlier| *earlier == set).count();
            if repeats > 0 {
                let is_this = Expr::call("=", vec![set_number(), Expr::bigint(number as i64)])?;
                branches.extend([is_this, Expr::bigint(repeats as i64)]);
            }
        }
        branches.push(Expr::bigint(0));
        if branches.len() == 1 { Ok(Expr::bigint(0)) } else { Expr::call("CASE", branches) }
    }

    /// `GROUPING`: a bit for each argument, which is set if the row's set lacks that key.
    pub fn grouping(&mut self, call: &ast::Function) -> Result<Expr> {
        let arguments = self.scalars(call)?;
        let position = |argument: &Expr| self.grouping.keys.iter().position(|key| key == argument);
        let positions: Option<Vec<usize>> = arguments.iter().map(position).collect();
        let positions =
            positions.filter(|all| (1..=ARGUMENTS_MAX).contains(&all.len())).ok_or_else(|| {
                miscalled(
                    call.name.span(),
                    format!("{} takes 1 to {ARGUMENTS_MAX} of the keys of GROUP BY", call.name),
                )
            })?;
        let mut branches = Vec::new();
        for (number, set) in self.grouping.sets.iter().enumerate() {
            let bits = positions.iter().fold(0, |bits, at| bits << 1 | i64::from(!set.contains(at)));
            if bits != 0 {
                let is_this = Expr::call("=", vec![set_number(), Expr::bigint(number as i64)])?;
                branches.extend([is_this, Expr::bigint(bits)]);
            }
        }
        branches.push(Expr::bigint(0));
        if branches.len() == 1 { Ok(Expr::bigint(0)) } else { Expr::call("CASE", branches) }
    }
}

impl Grouping {
    /// A copy of each row for each set: the keys of that set, its number, and `values`.
    fn expanded(&self, rel: Rel, values: &[Expr], binder: &mut Binder, span: Span) -> Result<Rel> {
        let numbers = || (0..self.sets.len() as i64).map(Expr::bigint);
        if !binder.planner.settings.uses_batch_operators() {
            // A streaming join would store every row.
            binder.count(rel.nodes() * (self.sets.len() - 1), span)?;
            let copy = |(set, number): (&Vec<usize>, _)| {
                rel.clone().project([self.masked(set), vec![number], values.to_vec()].concat())
            };
            return Ok(Rel::union(self.sets.iter().zip(numbers()).map(copy).collect()));
        }
        let rows = Op::Values(numbers().map(|number| vec![number]).collect());
        let sets = Rel::leaf(rows, vec![Field::plain("grouping set", Type::BigInt)], rel.is_batch);
        // An outer join stays after the joins of `FROM`.
        let copies = Rel::join([rel.project([&self.keys, values].concat()), sets], [true, false], Vec::new());
        let mut project = copies.columns();
        project[self.keys.len()..].rotate_right(1);
        let number = project[self.keys.len()].clone();
        for (at, key) in project[..self.keys.len()].iter_mut().enumerate() {
            let lacking = self.sets.iter().zip(numbers()).filter(|(set, _)| !set.contains(&at));
            let operands: Vec<Expr> = [number.clone()].into_iter().chain(lacking.map(|it| it.1)).collect();
            if operands.len() > 1 {
                *key = Expr::call(
                    "CASE",
                    vec![Expr::call("IN", operands)?, Expr::null(key.ty.clone()), key.clone()],
                )?;
            }
        }
        Ok(copies.project(project))
    }

    fn masked(&self, set: &[usize]) -> Vec<Expr> {
        let masked = |(at, key): (usize, &Expr)| {
            if set.contains(&at) { key.clone() } else { Expr::null(key.ty.clone()) }
        };
        self.keys.iter().enumerate().map(masked).collect()
    }

    /// Aggregates. Afterwards, `keys` are what the first columns stand for.
    pub fn group(&mut self, rel: Rel, calls: Vec<Aggregate>, binder: &mut Binder, span: Span) -> Result<Rel> {
        if let Some(grouped) = self.over_slices(&rel, calls.clone(), binder, span)? {
            self.keys.extend((self.sets.len() > 1).then(set_number));
            return Ok(grouped);
        } else if self.sets.len() == 1 {
            return Ok(rel.group(self.keys.clone(), calls));
        }
        match self.over_finest(&rel, &calls, binder, span)? {
            Some(grouped) => Ok(grouped),
            None => self.over_copies(rel, calls, binder, span),
        }
    }

    fn over_copies(
        &mut self,
        rel: Rel,
        mut calls: Vec<Aggregate>,
        binder: &mut Binder,
        span: Span,
    ) -> Result<Rel> {
        let (mut values, first) = (Vec::new(), self.keys.len() + 1);
        for call in &mut calls {
            // `COUNT(*)` must not count the rows that are added below.
            let mut argument = call.argument.take().unwrap_or_else(|| Expr::boolean(true));
            if let Some(filter) = call.filter.take() {
                argument = Expr::call("CASE", vec![filter, argument.clone(), Expr::null(argument.ty)])?;
            }
            call.argument = Some(Expr::column(first + intern(&mut values, argument.clone()), argument.ty));
        }
        let mut copies = self.expanded(rel, &values, binder, span)?;
        // The empty set has its group even without rows.
        let of_nulls = |(number, _): (usize, _)| {
            let nulls = values.iter().map(|value| Expr::null(value.ty.clone()));
            self.masked(&[]).into_iter().chain([Expr::bigint(number as i64)]).chain(nulls).collect()
        };
        let rows: Vec<Vec<Expr>> =
            self.sets.iter().enumerate().filter(|it| it.1.is_empty()).map(of_nulls).collect();
        if !rows.is_empty() {
            let fields =
                copies.fields.iter().map(|field| Field::plain(&field.name, field.ty.clone())).collect();
            let nulls = Rel::leaf(Op::Values(rows), fields, copies.is_batch);
            copies = Rel::union(vec![copies, nulls]);
        }
        self.keys.push(set_number());
        let keys = copies.columns()[..first].to_vec();
        Ok(copies.group(keys, calls))
    }
}
