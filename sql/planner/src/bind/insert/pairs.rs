//! For a sink whose rows name their fields: a row for each pair of a name and a value, with NULL in the other pairs.
//!
//! Two rows may share a field. As rows of its own, it stays until the last of them is deleted.

use flott_expr::Expr;
use flott_schema::Result;
use flott_table::unnest::Collection;

use crate::exprs::{ExprExt, is_constant};
use crate::logical::{Op, Rel, Unnest};
use crate::table::Sink;

pub fn split(mut sink: Sink, mut rel: Rel) -> Result<(Sink, Rel)> {
    let pairs = sink.write.named_values();
    if !rel.updates || sink.on_conflict.is_some() || pairs.iter().all(|[name, _]| is_fixed(&rel, *name)) {
        return Ok((sink, rel));
    }
    let require = |at: usize| {
        let why = format!(
            "column '{}' of table '{}' is NOT NULL, but a row has NULL",
            sink.info.columns[at].name, sink.info.name
        );
        Expr::call("$REQUIRE", vec![Expr::call("IS NOT NULL", vec![rel.column(at)])?, Expr::string(&why)])
    };
    let required = sink.not_null.extract_if(.., |at| pairs.as_flattened().contains(at)).map(require);
    let (required, mut columns) = (required.collect::<Result<_>>()?, rel.columns());
    let numbers = Vec::from_iter((0..pairs.len() as i64).map(Expr::bigint));
    rel = rel.filter(required).unnest(Unnest::new(Expr::call("ARRAY", numbers.clone())?, Collection::Array));
    for (pair, number) in pairs.into_iter().zip(numbers) {
        let is_own = Expr::call("=", vec![rel.column(columns.len()), number])?;
        for at in pair {
            let null = Expr::null(columns[at].ty.clone());
            columns[at] = Expr::call("CASE", vec![is_own.clone(), rel.column(at), null])?;
        }
    }
    Ok((Sink { is_key_implied: true, ..sink }, rel.project(columns)))
}

/// Whether all rows have the same value in a column.
fn is_fixed(rel: &Rel, at: usize) -> bool {
    let Op::Calc { project, .. } = &rel.op else { return false };
    project[at].as_column().map_or_else(|| is_constant(&project[at]), |at| is_fixed(&rel.inputs[0], at))
}
