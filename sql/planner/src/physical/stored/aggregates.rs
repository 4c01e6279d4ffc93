//! Finds for each aggregate of an edited operator the stored one whose accumulators it takes.

use flott_table::aggregate::{Call, Function};

use super::structure::{Term, calls};
use crate::physical::operator::Operator;
use crate::physical::slots::{Slot, Slots, counts_rows};

/// Past any input's columns.
const PADDING_FROM: usize = 1 << 20;

/// One of the two operators.
pub struct Aggregates<'a> {
    pub operator: &'a Operator,
    /// For each call, what it computes.
    pub terms: &'a [Term],
}

/// What an edit does to an operator's aggregates.
pub struct Edit {
    /// `None` if its state has them in the order of the statement, and no others.
    pub slots: Option<Slots>,
    /// From when each counts.
    pub text: String,
}

/// Whether one call can go on from the accumulator of another.
fn is_alike(old: &Call, new: &Call) -> bool {
    let is_plain = !new.is_distinct && new.function.is_basic();
    let (before, now) = (&old.argument_type, &new.argument_type);
    // A narrower type might not hold the stored result.
    let widens = before.is_integer() && *now == flott_types::Type::BigInt;
    (old.function, old.is_distinct, counts_rows(old)) == (new.function, new.is_distinct, counts_rows(new))
        && (before == now || is_plain && (widens || new.function == Function::Count))
}

/// An error says why the stored state cannot serve.
pub fn edit(old: &Aggregates<'_>, slots: Option<&Slots>, new: &Aggregates<'_>) -> Result<Edit, String> {
    let (before, now) = (calls(old.operator).unwrap_or_default(), calls(new.operator).unwrap_or_default());
    let plain = Slots { all: (0..before.len()).map(Slot::Live).collect(), first: before.len() };
    let slots = slots.unwrap_or(&plain);
    let stored = slots.calls(before, PADDING_FROM).0;
    let live = |slot: usize| if let Slot::Live(at) = slots.all[slot] { Some(at) } else { None };
    // For each slot, the new call that takes it. Unchanged calls choose first.
    let mut heirs: Vec<Option<usize>> = vec![None; stored.len()];
    let is_same = |slot: usize, at: usize| live(slot).is_some_and(|own| old.terms[own] == new.terms[at]);
    for needs_same in [true, false] {
        for (at, call) in now.iter().enumerate() {
            let fits = |slot: &usize| {
                heirs[*slot].is_none()
                    && live(*slot).is_some()
                    && is_alike(&stored[*slot], call)
                    && (!needs_same || is_same(*slot, at))
            };
            if let Some(slot) = (0..stored.len()).find(fits).filter(|_| !heirs.contains(&Some(at))) {
                heirs[slot] = Some(at);
            }
        }
    }
    let retracts = matches!(new.operator, Operator::Group { spec, .. } if spec.retracts);
    let can_extend = matches!(new.operator, Operator::Group { .. } | Operator::Sliced(_));
    let (mut parts, mut added) = (Vec::new(), Vec::new());
    for (at, call @ Call { text, .. }) in now.iter().enumerate() {
        let slot = heirs.iter().position(|heir| *heir == Some(at));
        added.extend(slot.is_none().then_some(Slot::Live(at)));
        parts.push(match slot {
            Some(slot) if is_same(slot, at) => format!("{text} counts all rows"),
            None if counts_rows(call) => format!("{text} counts all rows"),
            _ if retracts => {
                return Err(format!(
                    "{text} is new over updating input, and would subtract rows that it has never added"
                ));
            }
            Some(slot) => format!(
                "{text} goes on from {}, which has counted the rows before the snapshot",
                stored[slot].text
            ),
            None if can_extend => format!("{text} counts only the rows after the snapshot"),
            None => return Err(format!("the stored windows have no room for {text}")),
        });
    }
    let shares =
        |one: &Call, other: &Call| one.is_distinct && other.is_distinct && one.argument == other.argument;
    let slot = |(slot, call): (usize, &Call)| match heirs[slot] {
        Some(at) => Slot::Live(at),
        None => {
            parts.extend(live(slot).map(|_| format!("{} is removed", call.text)));
            let beside =
                (0..stored.len()).find(|other| heirs[*other].is_some() && shares(call, &stored[*other]));
            Slot::Removed { call: call.clone(), beside }
        }
    };
    let mut all = Vec::from_iter(stored.iter().enumerate().map(slot));
    all.extend(added);
    let edited = Slots { all, first: slots.first };
    let kept = edited.calls(now, PADDING_FROM).0;
    let pairs = (0..stored.len()).flat_map(|one| (0..one).map(move |other| (one, other)));
    if let Some((one, _)) =
        pairs.into_iter().find(|&(a, b)| shares(&stored[a], &stored[b]) != shares(&kept[a], &kept[b]))
    {
        return Err(format!(
            "{} would share its distinct values with other aggregates than before",
            stored[one].text
        ));
    }
    let is_plain = edited.first == now.len() && edited.all.iter().cloned().eq((0..now.len()).map(Slot::Live));
    Ok(Edit { slots: (!is_plain).then_some(edited), text: parts.join(", ") })
}
