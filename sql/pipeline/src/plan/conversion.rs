//! Turns rows of a source's table into those of its target. The log, snapshots and `verify` all pass through here.

use std::sync::Arc;
use std::time::SystemTime;

use arrow_array::cast::AsArray;
use arrow_array::{Array, BooleanArray};
use flott_cdc::follow::SourceTable;
use flott_connector_base::columns::Cells;
use flott_connector_base::mirror::Layout;
use flott_connector_base::write::is_delete;
use flott_dataflow::columnar::{ChangeBatch, Kinds, RowKind};
use flott_expr::{Expr, ExprKind, Program};
use flott_schema::{Error, ErrorKind, Result};
use flott_types::{Column, Type, ZoneId};

use super::hashing::{Hasher, is_in_far_year};
use super::{Link, Wanted};

pub struct Conversion {
    pub source: Arc<SourceTable>,
    /// An estimate.
    pub rows: u64,
    /// What is read of the source. The others have the type `NULL`.
    pub columns: Vec<Column>,
    pub source_key: Vec<usize>,
    pub layout: Arc<Layout>,
    pub hasher: Hasher,
    /// The layout's columns whose values differ each time that they are computed.
    pub volatile: Vec<usize>,
    /// The parts of the key that are constant, such as `_shard`. Shards in which they are equal may have the same key.
    pub key_constants: Vec<Expr>,
    /// The other parts: where the layout has each, and its name in the source.
    pub key_columns: Vec<(usize, String)>,
    /// Gives the layout's columns, and then whether the row passes the filter.
    program: Program,
    /// If that can fail: the same with NULL outside the key of a delete, which a further column marks.
    sparing_deletes: Option<Program>,
    pub has_filter: bool,
}

/// What becomes of a row that the filter refuses.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Filtered {
    Dropped,
    /// An earlier version of it may have passed.
    Deleted,
}

/// The rows for which `keeps` is true.
pub fn retained(rows: ChangeBatch, mut keeps: impl FnMut(usize) -> bool) -> Result<ChangeBatch> {
    let kept = Vec::from_iter((0..rows.len() as u32).filter(|row| keeps(*row as usize)));
    if kept.len() == rows.len() { Ok(rows) } else { rows.take(kept) }
}

/// A column of bytes holds any other value as its text.
fn cast(expr: Expr, ty: &Type) -> Result<Expr> {
    if *ty == Type::Bytes && expr.ty != *ty { expr.cast(&Type::String)?.cast(ty) } else { expr.cast(ty) }
}

impl Conversion {
    pub fn new(
        Link { source, rows, shape, .. }: &Link,
        wanted: &Wanted,
        layout: Arc<Layout>,
        hasher: Hasher,
        zone: ZoneId,
    ) -> Result<Self> {
        let read = |(at, column): (usize, &flott_cdc::follow::SourceColumn)| {
            Column::new(
                &column.field.name,
                if shape.read.contains(&at) { column.field.ty.clone() } else { Type::Null },
            )
        };
        let (mut columns, mut outputs) =
            (Vec::from_iter(source.columns.iter().enumerate().map(read)), Vec::new());
        for (at, Column { name, ty }) in layout.columns.iter().enumerate() {
            let expr = match shape.columns.iter().find(|(field, _)| field.name == *name).map(|(_, expr)| expr)
            {
                // Another shard has it.
                None => Expr::null(ty.clone()),
                Some(&Expr { kind: ExprKind::Column(own), .. })
                    if *ty == Type::String && shape.is_plain && wanted.verbatim.contains(name) =>
                {
                    columns[own].ty = Type::String;
                    Expr::column(own, Type::String)
                }
                Some(expr) => cast(expr.clone(), ty)
                    .map_err(|error| error.at(format!("column '{name}' of '{}'", source.name)))?,
            };
            outputs.push(
                match shape.filter.clone().filter(|_| expr.can_fail() && !layout.key.contains(&at)) {
                    Some(filter) => Expr::call("IF", vec![filter, expr, Expr::null(ty.clone())])?,
                    None => expr,
                },
            );
        }
        let volatile = (0..outputs.len()).filter(|at| !outputs[*at].is_deterministic()).collect();
        let (mut key_constants, mut key_columns) = (Vec::new(), Vec::new());
        for at in &layout.key {
            match shape
                .columns
                .iter()
                .find(|(field, _)| field.name == layout.columns[*at].name)
                .map(|(_, expr)| expr)
            {
                Some(&Expr { kind: ExprKind::Column(own), .. }) => {
                    key_columns.push((*at, columns[own].name.clone()))
                }
                constant => key_constants.extend(constant.cloned()),
            }
        }
        outputs.extend(shape.filter.clone());
        let names = Vec::from_iter(columns.iter().map(|one| one.name.clone()).chain(["is_delete".into()]));
        let program = |outputs: &[Expr]| Program::new(None, outputs, zone).map(|it| it.with_names(&names));
        let spared = |(at, expr): (usize, &Expr)| match expr.can_fail() && !layout.key.contains(&at) {
            true => Expr::call(
                "IF",
                vec![Expr::column(columns.len(), Type::Boolean), Expr::null(expr.ty.clone()), expr.clone()],
            ),
            false => Ok(expr.clone()),
        };
        let sparing = || program(&outputs.iter().enumerate().map(spared).collect::<Result<Vec<_>>>()?);
        Ok(Conversion {
            program: program(&outputs)?,
            sparing_deletes: outputs.iter().any(Expr::can_fail).then(sparing).transpose()?,
            source: source.clone(),
            rows: *rows,
            columns,
            source_key: shape.source_key.clone(),
            layout,
            hasher,
            volatile,
            key_constants,
            key_columns,
            has_filter: shape.filter.is_some(),
        })
    }

    /// Whether the server sees to it that no two rows have the same key.
    pub fn is_unique(&self) -> bool {
        !self.source.key.is_empty() && self.source.key.iter().all(|at| self.source_key.contains(at))
    }

    /// Whether the target's key has no other columns than the source's.
    pub fn has_source_key(&self) -> bool {
        self.is_unique() && self.source_key.len() == self.source.key.len()
    }

    /// For rows of the layout.
    pub fn hashes(&self, rows: &ChangeBatch, picked: &[usize]) -> Result<Vec<u64>> {
        self.hasher.hashes(&self.layout.columns, rows, picked)
    }

    pub fn apply(&self, rows: &ChangeBatch, filtered: Filtered) -> Result<ChangeBatch> {
        let now_ms = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as i64;
        let of_row = |error: Error| {
            error.with_kind(ErrorKind::BadInput).at(format!("the transform of '{}'", self.source.name))
        };
        let computed = match (self.program.run(rows, now_ms), &self.sparing_deletes) {
            // A delete may have NULLs for its other columns, or a value that was refused when it came.
            (Err(_), Some(program)) if filtered == Filtered::Deleted => {
                let marks = BooleanArray::from_iter(
                    (0..rows.len()).map(|row| Some(rows.kinds().get(row) == RowKind::Delete)),
                );
                let marked = ChangeBatch::new(rows.len(), [rows.columns(), &[Arc::new(marks)]].concat())?;
                program.run(&marked.with_kinds(rows.kinds().clone())?, now_ms)
            }
            (computed, _) => computed,
        };
        let computed = computed.map_err(of_row)?;
        let Some((passed, columns)) = computed.columns().split_last().filter(|_| self.has_filter) else {
            return Ok(computed);
        };
        let passes =
            |row: usize| passed.as_boolean_opt().is_some_and(|all| all.is_valid(row) && all.value(row));
        let (own, last) = (|row: usize| rows.kinds().get(row), rows.len().saturating_sub(1));
        let kind = |row: usize| match own(row) {
            _ if !passes(row) => RowKind::Delete,
            RowKind::UpdateBefore if row < last && !passes(row + 1) => RowKind::Delete,
            RowKind::UpdateAfter if row > 0 && own(row - 1) == RowKind::UpdateBefore && !passes(row - 1) => {
                RowKind::Insert
            }
            kind => kind,
        };
        let converted = ChangeBatch::new(rows.len(), columns.into())?
            .with_kinds(Kinds::Each((0..rows.len()).map(kind).collect()))?;
        // Where keys may repeat, each delete costs a lookup, and a new row has no earlier version.
        let is_deleted =
            |row: usize| filtered == Filtered::Deleted && (self.is_unique() || own(row) != RowKind::Insert);
        retained(converted, |row| passes(row) || is_deleted(row))
    }

    /// Fails at a row whose key has a null or would be altered by the target. With `drops`, it leaves that row out.
    pub fn keyed(&self, rows: ChangeBatch, drops: bool) -> Result<ChangeBatch> {
        let Some(at) = self.layout.key.iter().find(|at| rows.columns()[**at].logical_null_count() > 0) else {
            return self.within_limits(rows, drops);
        };
        let nulls = rows.columns()[*at].logical_nulls();
        let is_keyed = |row: usize| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row));
        // A key that the user has chosen may be null in a row that the filter refuses.
        if !drops
            && (0..rows.len())
                .any(|row| !is_keyed(row) && (self.is_unique() || !is_delete(rows.kinds().get(row))))
        {
            return Err(Error::bad_input(format!(
                "a row of '{}' has NULL in its key '{}'",
                self.source.name, self.layout.columns[*at].name
            ))
            .with_remedy("filter such rows out, or choose other 'primary-keys'"));
        }
        self.keyed(retained(rows, is_keyed)?, drops)
    }

    fn within_limits(&self, mut rows: ChangeBatch, drops: bool) -> Result<ChangeBatch> {
        for (field, limit) in &self.hasher.limits {
            let Some(at) = self.layout.columns.iter().position(|own| own.name == field.name) else {
                continue;
            };
            let values = rows.columns()[at].clone();
            let is_refused = |row: usize| !limit.keeps(&values, row) && !is_delete(rows.kinds().get(row));
            if !drops && (0..rows.len()).any(is_refused) {
                return Err(Error::bad_input(format!(
                    "a row of '{}' has a key that the target's '{}' would round or pad, as {}",
                    self.source.name, field.name, field.native
                ))
                .with_remedy("give that column the source's type"));
            }
            rows = retained(rows, |row| limit.keeps(&values, row))?;
        }
        // The target has no such key. If the source still has it, the snapshot fails there.
        for name in self.hasher.with_few_years.iter().filter(|_| drops) {
            let Some(at) = self.layout.columns.iter().position(|own| own.name == *name) else { continue };
            let values = Cells::new(&self.layout.columns[at].ty, &rows.columns()[at])?;
            rows = retained(rows, |row| !is_in_far_year(&values, row))?;
        }
        Ok(rows)
    }
}
