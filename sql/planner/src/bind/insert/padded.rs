//! An outer join of streams pads a row until its partner comes. In a bounded job, only a NULL that stays violates `NOT NULL`.

use flott_expr::Expr;
use flott_schema::Result;

use crate::exprs::columns;
use crate::logical::{Op, Rel};
use crate::not_null::null_error;

/// For each column, whether it may be computed from the NULLs of a row that is retracted later.
fn padded(rel: &Rel) -> Vec<bool> {
    if !rel.updates {
        return vec![false; rel.width()];
    }
    let inputs = Vec::from_iter(rel.inputs.iter().map(padded));
    let reads = |expr: &Expr| columns([expr]).iter().any(|at| inputs[0].get(*at) == Some(&true));
    let mut own = match &rel.op {
        Op::Calc { project, .. } => project.iter().map(reads).collect(),
        Op::Group { keys, calls } => {
            keys.iter().map(reads).chain(calls.iter().map(|call| call.exprs().any(reads))).collect()
        }
        Op::Join { outer, .. } => {
            (0..2).flat_map(|side| inputs[side].iter().map(move |is| *is || outer[1 - side])).collect()
        }
        Op::Union => (0..rel.width()).map(|at| inputs.iter().any(|input| input[at])).collect(),
        _ => inputs.first().cloned().unwrap_or_default(),
    };
    own.resize(rel.width(), false);
    own
}

/// Tests those of the `required` columns in a calc, which waits for the end of the input. Each has its position and name.
pub fn checked<'a>(rel: Rel, table: &str, required: impl Iterator<Item = (usize, &'a str)>) -> Result<Rel> {
    let is_padded = padded(&rel);
    let check = |(at, name)| {
        let message = null_error(table, name).to_string();
        Expr::call("$REQUIRE", vec![Expr::call("IS NOT NULL", vec![rel.column(at)])?, Expr::string(&message)])
    };
    let conditions = required.filter(|(at, _)| is_padded[*at]).map(check).collect::<Result<Vec<_>>>()?;
    Ok(if conditions.is_empty() { rel } else { rel.filter_here(conditions) })
}
