//! Joins with versioned tables by event time.
//!
//! The right input is not the table but the stream of its versions, so no rule may filter it.

use flott_expr::{Expr, ExprKind};
use flott_syntax::Span;
use flott_types::connector::Changelog;

use super::op::{Op, Origin, Temporal};
use super::rel::{Field, Rel, Role};
use crate::exprs::{ExprExt, all_of, conjuncts, intern};

/// A table or a view as a stream of versions. Its expressions are over that stream.
pub struct Versions {
    rows: Rel,
    columns: Vec<Expr>,
    /// A version that fails these still replaces the one before it.
    filter: Vec<Expr>,
    key: Vec<Expr>,
    pub time: Expr,
    origin: Origin,
}

/// In batch mode no row is late, so an event time stays one behind any operator.
fn time_role(rows: &Rel, time: &Expr) -> Role {
    let was_row_time = rows.is_batch && time.as_column().is_some_and(|at| rows.was_row_time(at));
    if was_row_time { Role::RowTime } else { rows.role_of(time) }
}

impl Versions {
    /// Fails with what the table lacks.
    pub fn of(rel: &Rel) -> Result<Versions, &'static str> {
        let whole = |rows: &Rel, key, time, origin| Versions {
            columns: rows.columns(),
            rows: rows.clone(),
            filter: Vec::new(),
            key,
            time,
            origin,
        };
        let event_time = |rel: &Rel| {
            let found = rel.fields.iter().position(|field| field.role.is_row_time());
            found.map(|at| rel.column(at)).ok_or("it has no event time; declare a WATERMARK")
        };
        match &rel.op {
            Op::Calc { project, .. } if let Op::Scan(source) = &rel.inputs[0].op => {
                let declared = |at: &usize| project.iter().position(|one| one.as_column() == Some(*at));
                let key = source.info.primary_key.iter().filter_map(declared).map(|at| rel.column(at));
                let key = Some(Vec::from_iter(key)).filter(|key| !key.is_empty());
                let origin = if source.scan.changelog() == Changelog::Append {
                    Origin::Inserts
                } else {
                    Origin::Changes
                };
                Ok(whole(rel, key.ok_or("it has no key; declare a PRIMARY KEY")?, event_time(rel)?, origin))
            }
            Op::Calc { filter, project } => {
                let mut below = Versions::of(&rel.inputs[0])?;
                below.filter.extend(filter.iter().map(|one| one.inline(&below.columns)));
                Ok(Versions {
                    columns: project.iter().map(|one| one.inline(&below.columns)).collect(),
                    ..below
                })
            }
            Op::Rank { partition, order, limit: Some(1) }
                if let [by] = &order[..]
                    && let Some(rows) = rel.inputs[0].as_inserts()
                    && let role @ (Role::RowTime | Role::WindowTime | Role::ProcessingTime) =
                        time_role(&rows, &by.expr) =>
            {
                let time = if role.is_row_time() { by.expr.clone() } else { event_time(&rows)? };
                let origin = Origin::Deduplication { only_newer: by.descending && role.is_row_time() };
                if !by.descending {
                    let firsts = rel.as_inserts().ok_or("its rows change")?;
                    return Ok(whole(&firsts, partition.clone(), time, origin));
                }
                let mut versions = whole(&rows, partition.clone(), time, origin);
                versions.columns.push(Expr::bigint(1));
                Ok(versions)
            }
            _ => Err(
                "it is neither a table with a PRIMARY KEY nor the latest row of each key; keep the rows with \
                      ROW_NUMBER() OVER (PARTITION BY key ORDER BY event_time DESC) = 1",
            ),
        }
    }

    /// Joins `left` as of its column `time`. The condition and the result have its columns, then the table's.
    pub fn join(
        self,
        left: Rel,
        time: usize,
        is_outer: bool,
        mut on: Vec<Expr>,
        (span, ttl_ms): (Span, [Option<i64>; 2]),
    ) -> Rel {
        let (width, visible) = (left.width() + self.columns.len(), all_of(&self.filter));
        let guarded = |column: Expr| match &visible {
            Some(visible) if column.can_fail() => {
                let (null, ty) = (Expr::null(column.ty.clone()), column.ty.clone());
                Expr { kind: ExprKind::Call("CASE", vec![visible.clone(), column, null]), ty }
            }
            _ => column,
        };
        let mut project: Vec<Expr> = self.columns.into_iter().map(guarded).collect();
        let key = self.key.into_iter().map(|part| intern(&mut project, part)).collect();
        let times = [time, intern(&mut project, self.time)];
        if let Some(visible) = visible {
            let column = Expr::column(left.width() + intern(&mut project, visible.clone()), visible.ty);
            on.splice(..0, conjuncts(&column));
        }
        let join = Temporal { is_outer, on, times, key, origin: self.origin };
        Rel { span, ttl_ms, ..Rel::temporal_join([left, self.rows.project(project)], join) }.truncate(width)
    }
}

impl Rel {
    pub fn temporal_join(inputs: [Rel; 2], join: Temporal) -> Rel {
        let mut fields = inputs[0].fields.clone();
        // The watermark passes no waiting row by the join's time, but it may by another.
        for (at, field) in fields.iter_mut().enumerate() {
            field.role = match field.role {
                Role::Plain if at == join.times[0] => Role::RowTime,
                Role::RowTime if at != join.times[0] => Role::Plain,
                role => role,
            };
        }
        fields.extend(inputs[1].fields.iter().map(|field| Field { role: Role::Plain, ..field.clone() }));
        Rel { updates: inputs[0].updates, ..Rel::over(Op::Temporal(join), inputs.into(), fields) }
    }
}
