//! A `<>` beside other conditions, as in `b.card = a.card AND b.country <> a.country`.

use flott_expr::Expr;

use super::outer::{Comparison, Lifted, Outer, is_outer_only};
use crate::exprs::is_plain_key;
use crate::logical::{Order, Rel, Role, Unequal, has_parameter};
use crate::rules::properties::may_multiply;

/// Rows that include the first `limit` of each key whose value on this `side` differs from any given one.
///
/// They are the first of each value, and twice as many of those: at most half of them equal the given value.
pub fn first_of_others(
    rows: Rel,
    keys: &[Expr],
    (unequal, side): (&Unequal, usize),
    order: &[Order],
    limit: usize,
) -> Rel {
    let first = |rows: Rel, partition: Vec<Expr>, limit: usize| {
        let width = rows.width();
        // As distinct keys do, they outlast a time to live that is set at a restore.
        let ttl_ms = [(!rows.is_batch).then_some(0), None];
        Rel { ttl_ms, ..rows.rank(partition, order.to_vec(), Some(limit)) }.truncate(width)
    };
    let mut known = rows.filter_here(unequal.known(side));
    // No row is late for a regular join.
    known.fields.iter_mut().for_each(|field| field.role = Role::Plain);
    first(first(known, [keys, &unequal.sides[side..=side]].concat(), limit), keys.to_vec(), 2 * limit)
}

impl Outer<'_> {
    /// The part without its first `<>` and without the rows that never pass that. Also returns the `<>`, with the value of
    /// the row first.
    pub fn without_unequal(&self, part: &Lifted) -> Option<(Lifted, Unequal)> {
        let of_row = |condition: &Expr| {
            let mut unequal = Unequal::of(condition)?;
            unequal.sides.sort_by_key(|value| self.is_read_by(value));
            (!has_parameter(&unequal.sides[0]) && is_outer_only(&unequal.sides[1])).then_some(unequal)
        };
        let (at, unequal) = (0..).zip(&part.conditions).find_map(|(at, one)| Some((at, of_row(one)?)))?;
        let mut known = Lifted { rel: part.rel.clone().filter(unequal.known(0)), ..part.clone() };
        known.conditions.remove(at);
        Some((known, unequal))
    }

    /// A part with two rows for each key, which has a partner for the same outer rows. It needs a `<>` and one inequality.
    pub fn two_witnesses(&self, part: &Lifted) -> Option<Lifted> {
        (self.settings.skips_equal_rows() && !self.is_nested(part)).then_some(())?;
        let (known, unequal) = self.without_unequal(part)?;
        let Comparison { keys, name, inner, .. } = self.only_comparison(&known.conditions)?;
        let keys = Vec::from_iter(keys.into_iter().map(|key| key.inner));
        let (inputs, on) = ([self.rows.clone(), part.rel.clone()], self.beside(self.rows, &part.conditions));
        // On a stream, each change of the two meets the outer values of its key. The earliest rows seldom change.
        let are_steady = part.rel.is_batch || name.starts_with('<') && part.rel.role_of(&inner).is_row_time();
        let are_plain = keys.iter().chain([&inner]).all(is_plain_key);
        (name != "<>" && are_steady && are_plain && may_multiply(&inputs, &on)).then_some(())?;
        let order = [Order { expr: inner, descending: name.starts_with('>'), nulls_first: false }];
        Some(Lifted {
            rel: first_of_others(part.rel.clone(), &keys, (&unequal, 0), &order, 1),
            ..part.clone()
        })
    }
}
