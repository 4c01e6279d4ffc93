//! `FOR SYSTEM_TIME AS OF`: a lookup by processing time, or a join with versions by event time.

use flott_schema::Result;
use flott_syntax::ast::{self, Spanned, TableFactor};
use flott_types::Type;

use crate::bind::binder::Binder;
use crate::bind::calls::as_path;
use crate::bind::errors::{error, unsupported};
use crate::bind::names::Names;
use crate::bind::scope::Clause;
use crate::exprs::{ExprExt, is_constant};
use crate::logical::{Rel, Versions};

/// The right side of a join with `FOR SYSTEM_TIME`.
pub struct AsOf {
    pub table: (Rel, Names),
    /// Unless it is looked up: its versions, and the time column of the left side.
    pub versions: Option<(Versions, usize)>,
}

impl Binder<'_> {
    pub(super) fn as_of(
        &mut self,
        (left, names): (&mut Rel, &Names),
        factor: &TableFactor,
        syntax: &ast::Expr,
    ) -> Result<AsOf> {
        let span = syntax.span();
        *left = self.settled(left.take())?;
        let time = match (Clause::new(self, names).scalar(syntax), as_path(syntax)) {
            (Ok(time), _) => time,
            // Flink also takes the processing time of the table that is looked up.
            (Err(unknown), Some(path)) => {
                let is_own = |(rel, names): &(Rel, Names)| {
                    names.resolve(path).is_ok_and(|time| rel.was_processing_time(&time))
                };
                let table = self.table_factor(factor, true).ok().filter(is_own).ok_or(unknown)?;
                return Ok(AsOf { table, versions: None });
            }
            (Err(other), None) => return Err(other),
        };
        if left.was_processing_time(&time) {
            return Ok(AsOf { table: self.table_factor(factor, true)?, versions: None });
        } else if is_constant(&time) {
            return Err(unsupported(span, "time travel (FOR SYSTEM_TIME AS OF a constant)"));
        }
        let column = time.as_column().filter(|at| left.was_row_time(*at)).ok_or_else(|| {
            error(span, "FOR SYSTEM_TIME AS OF needs a time attribute of the left table: a column with a WATERMARK, or PROCTIME()")
        })?;
        if !left.is_batch {
            *left = left.with_event_time(column).ok_or_else(|| {
                error(
                    span,
                    "this is no longer a time attribute after a join without time bounds, an aggregate or a Top-N; \
                     join the versioned table first",
                )
            })?;
        }
        let (right, others) = self.table_factor(factor, false)?;
        let right = self.settled(right)?;
        let versions = Versions::of(&right).map_err(|why| {
            error(factor.span(), format!("a join by event time needs a versioned table, but {why}"))
        })?;
        if matches!(time.ty, Type::Timestamp(_)) != matches!(versions.time.ty, Type::Timestamp(_)) {
            let message = format!(
                "this time is {}, and that of the versions {}; declare both with one type",
                time.ty, versions.time.ty
            );
            return Err(error(span, message));
        }
        Ok(AsOf { table: (right, others), versions: Some((versions, column)) })
    }
}
