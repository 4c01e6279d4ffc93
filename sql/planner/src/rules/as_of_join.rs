//! Finds the nearest rows without pairing all earlier ones, where a query numbers the pairs of a join and keeps the first.
//!
//! A partition's first n pairs are also among the first n of their own rows. So each row needs only its n nearest partners.

use super::decorrelation::nearest_join;
use super::properties::{join_below, replace_join_below};
use super::rewrite::Rewrite;
use crate::exprs::columns;
use crate::logical::{Op, Order, Rel, of_one_side};
use crate::settings::PlannerSettings;

pub const RULE: Rewrite = Rewrite::Planned(|rel, settings| _ = rewrite(rel, settings));

fn rewrite(rel: &mut Rel, settings: &PlannerSettings) -> Option<()> {
    let Op::Rank { partition, order, limit: Some(limit) } = &rel.op else { return None };
    let (mut partition, mut order) = (partition.clone(), order.clone());
    let exprs = partition.iter_mut().chain(order.iter_mut().map(|key| &mut key.expr));
    let join = join_below(rel, &mut Vec::from_iter(exprs))?;
    let width = join.inputs[0].width();
    let (side, _) = of_one_side(&order.first()?.expr, width)?;
    if columns(&partition).iter().any(|at| usize::from(*at >= width) == side) {
        return None;
    }
    let own = |key: &Order| {
        let (_, expr) = of_one_side(&key.expr, width).filter(|own| own.0 == side)?;
        Some(Order { expr, ..*key })
    };
    let order = order.iter().map(own).collect::<Option<Vec<_>>>()?;
    let joined = nearest_join(rel, join, side, (&order, *limit), settings)?;
    replace_join_below(rel, joined);
    Some(())
}

#[cfg(test)]
mod tests {
    use super::RULE;
    use crate::rules::testing::{batch, check, stream};

    #[test]
    fn only_the_first_pairs_of_one_side_s_rows_are_an_as_of_join() {
        let query = |over: &str, limit: usize| {
            format!(
                "SELECT * FROM (SELECT a1, d1, ROW_NUMBER() OVER ({over}) n FROM a JOIN d ON a2 = d2 AND dt <= `at`) WHERE n <= {limit}"
            )
        };
        for bind in [batch, stream] {
            let cases = [
                query("PARTITION BY a1 ORDER BY dt DESC", 33),
                query("PARTITION BY a1 ORDER BY dt", 1),
                query("PARTITION BY a1, d3 ORDER BY dt DESC", 1),
                query("PARTITION BY a1 ORDER BY dt DESC, a3 - d3", 1),
            ];
            check(&[RULE], bind, &cases.each_ref().map(|query| (&**query, "")));
        }
    }
}
