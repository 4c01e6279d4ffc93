//! For a sink whose rows name their fields: a row for each pair of a name and a value, with NULL in the other pairs.
//!
//! Two rows may share a field. As rows of its own, it stays until the last of them is deleted.

use flott_expr::Expr;
use flott_schema::Result;
use flott_table::unnest::Collection;

use crate::exprs::{ExprExt, all_of, is_constant};
use crate::logical::{Op, Rel, Unnest};
use crate::table::Sink;

/// In place of the number of the pair that a row keeps.
const ALL: i64 = -1;
const NONE: i64 = -2;

/// The statements of one table are all split or none is, since their rows must be comparable.
pub fn split_pairs(statements: Vec<(Sink, Rel)>) -> Result<Vec<(Sink, Rel)>> {
    let is_split = |(sink, _): &(Sink, Rel)| {
        let (pairs, all) =
            (sink.write.named_values(), statements.iter().filter(|(other, _)| other.place == sink.place));
        let varies = |[name, _]: &[usize; 2]| {
            let mut names = all.clone().map(|(_, rel)| constant(rel, *name));
            names.next().flatten().is_none_or(|first| names.any(|other| other != Some(first)))
        };
        pairs.iter().any(varies)
            && all.clone().any(|(_, rel)| rel.updates)
            && all.clone().all(|(sink, _)| sink.on_conflict.is_none())
    };
    let chosen = Vec::from_iter(statements.iter().map(is_split));
    statements
        .into_iter()
        .zip(chosen)
        .map(|(one, is_split)| if is_split { split(one) } else { Ok(one) })
        .collect()
}

/// The value that all rows have in a column.
fn constant(rel: &Rel, at: usize) -> Option<&Expr> {
    let Op::Calc { project, .. } = &rel.op else { return None };
    let value = project.get(at)?;
    value.as_column().map_or_else(|| is_constant(value).then_some(value), |at| constant(&rel.inputs[0], at))
}

fn split((mut sink, rel): (Sink, Rel)) -> Result<(Sink, Rel)> {
    let (pairs, mut columns) = (sink.write.named_values(), rel.columns());
    let is_paired = |at: &usize| pairs.as_flattened().contains(at);
    let call = |name, operands: &[&Expr]| Expr::call(name, operands.iter().copied().cloned().collect());
    let require = |at: usize| {
        let (column, table) = (&sink.info.columns[at].name, &sink.info.name);
        let why =
            Expr::string(&format!("column '{column}' of table '{table}' is NOT NULL, but a row has NULL"));
        call("$REQUIRE", &[&call("IS NOT NULL", &[&columns[at]])?, &why])
    };
    let required = sink.not_null.extract_if(.., |at| is_paired(at)).map(require).collect::<Result<_>>()?;

    // A row that the sink refuses stays whole, so that none of it is written and its dead letter has all of it.
    let key = sink
        .info
        .primary_key
        .iter()
        .filter(|at| !is_paired(at))
        .map(|at| call("IS NOT NULL", &[&columns[*at]]));
    let has_name = |[name, value]: &[usize; 2]| {
        call("OR", &[&call("IS NOT NULL", &[&columns[*name]])?, &call("IS NULL", &[&columns[*value]])?])
    };
    let is_good = all_of(&key.chain(pairs.iter().map(has_name)).collect::<Result<Vec<_>>>()?);
    let is_good = is_good.unwrap_or_else(|| Expr::boolean(true));

    // Of two pairs with one name, the later counts.
    let mut numbers = Vec::new();
    for ([name, _], number) in pairs.iter().zip(0..) {
        let later = pairs[number + 1..].iter().filter(|[other, _]| columns[*other].ty == columns[*name].ty);
        let differs = later.map(|[other, _]| {
            call("NOT", &[&call("IS NOT DISTINCT FROM", &[&columns[*name], &columns[*other]])?])
        });
        let counts = all_of(&differs.collect::<Result<Vec<_>>>()?).unwrap_or_else(|| Expr::boolean(true));
        let own = call("CASE", &[&counts, &Expr::bigint(number as i64), &Expr::bigint(NONE)])?;
        numbers.push(call("CASE", &[&is_good, &own, &Expr::bigint(if number == 0 { ALL } else { NONE })])?);
    }
    let rel = rel.filter(required).unnest(Unnest::new(Expr::call("ARRAY", numbers)?, Collection::Array));
    let number = rel.column(columns.len());
    let is = |wanted| call("=", &[&number, &Expr::bigint(wanted)]);
    for (pair, own) in pairs.iter().zip(0..) {
        let is_kept = call("OR", &[&is(own)?, &is(ALL)?])?;
        for at in *pair {
            columns[at] = call("CASE", &[&is_kept, &rel.column(at), &Expr::null(columns[at].ty.clone())])?;
        }
    }
    let rel = rel.filter(vec![call("<>", &[&number, &Expr::bigint(NONE)])?]);
    Ok((Sink { is_key_implied: true, ..sink }, rel.project(columns)))
}
