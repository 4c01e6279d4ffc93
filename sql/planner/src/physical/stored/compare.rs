//! Finds for each node of an edited statement's plan the node of the stored plan whose state it takes.
//!
//! State can be read by a node of the same layout. It holds what that node would have computed if the same rows
//! reach both. A filter that was added applies to the rows that arrive from now on.

use std::collections::BTreeSet;

use flott_expr::Expr;
use flott_table::convert::Conversion;
use flott_types::Type;
use flott_types::connector::Changelog;

use super::aggregates::{Aggregates, Edit, edit};
use super::form::{StoredNode, StoredPlan};
use super::structure::frame;
use super::structure::{Branch, Shape, Term, Terms, calls, outer};
use super::takeover::{START_ANEW, StateMapping, has_strays, sinks_of};
use crate::physical::node::Step;
use crate::physical::operator::Operator;
use crate::physical::plan::describe;

struct Side<'a> {
    plan: &'a StoredPlan,
    shapes: Vec<Shape>,
    rows: Vec<Vec<Branch>>,
    sinks: Vec<BTreeSet<&'a str>>,
}

impl<'a> Side<'a> {
    fn new(plan: &'a StoredPlan, sources: &[Term], terms: &mut Terms) -> Self {
        let shapes = terms.shapes(plan, sources);
        let mut side = Side { plan, shapes, rows: Vec::new(), sinks: sinks_of(plan) };
        for at in 0..plan.nodes.len() {
            side.rows.push(side.rows_of(at, terms));
        }
        side
    }

    fn node(&self, at: usize) -> &'a StoredNode {
        &self.plan.nodes[at].0
    }

    fn inputs(&self, at: usize) -> &'a [usize] {
        &self.plan.nodes[at].1
    }

    fn rows_of(&self, at: usize, terms: &mut Terms) -> Vec<Branch> {
        let inputs: Vec<&[Branch]> = self.inputs(at).iter().map(|input| &self.rows[*input][..]).collect();
        terms.rows(self.node(at), &self.shapes[at], &inputs)
    }

    fn inflow(&self, at: usize) -> Vec<Vec<(Term, BTreeSet<Term>)>> {
        self.inputs(at).iter().map(|input| self.rows[*input].iter().map(Branch::key).collect()).collect()
    }

    /// The [`frame`] and the aggregates of a node that has any.
    fn aggregates(&self, at: usize) -> Option<(String, Aggregates<'_>)> {
        let Step::Stateful { spec: operator, keys, .. } = &self.node(at).step else { return None };
        let frame = frame(operator, *keys, &self.shapes[self.inputs(at)[0]].columns)?;
        Some((frame, Aggregates { operator, terms: self.shapes[at].columns.get(*keys..)? }))
    }

    /// The nodes that rows pass on their way to this one, from the last state or scan on.
    fn way_to(&self, at: usize) -> BTreeSet<usize> {
        let (mut found, mut open) = (BTreeSet::new(), self.inputs(at).to_vec());
        while let Some(at) = open.pop() {
            if found.insert(at) && !matches!(self.node(at).step, Step::Stateful { .. }) {
                open.extend(self.inputs(at));
            }
        }
        found
    }

    fn written(&self, sink: usize) -> &[Term] {
        &self.shapes[self.inputs(sink)[0]].columns
    }

    /// What a sink gets for the columns of its primary key.
    fn sink_key(&self, at: usize) -> Vec<Term> {
        let Step::Sink(table) = self.node(at).step else { return Vec::new() };
        let written = self.written(at);
        self.plan.tables.sinks[table]
            .primary_key
            .iter()
            .filter_map(|column| written.get(*column).copied())
            .collect()
    }

    fn statements(&self, sink: &str) -> usize {
        self.plan.tables.sinks.iter().filter(|other| other.name == sink).count()
    }
}

struct Comparison<'a> {
    old: Side<'a>,
    new: Side<'a>,
    terms: Terms,
    /// For each new node, the old one that it succeeds.
    pairs: Vec<Option<usize>>,
    is_taken: Vec<bool>,
}

/// A term for each scanned table of the new plan: that of the old table whose place it takes, if there is one.
fn sources(old: &StoredPlan, new: &StoredPlan, terms: &mut Terms) -> [Vec<Term>; 2] {
    let [old, new] = [old, new].map(|plan| &plan.tables.sources);
    let mut pairs = vec![None; new.len()];
    for needs_variant in [true, false] {
        for (at, table) in new.iter().enumerate() {
            let fits = |other: &usize| {
                !pairs.contains(&Some(*other))
                    && old[*other].name == table.name
                    && (!needs_variant || old[*other].variant == table.variant)
            };
            pairs[at] = pairs[at].or_else(|| (0..old.len()).find(fits));
        }
    }
    let mut term = |at: usize| terms.of(format!("table {at}"));
    let of_new = pairs.iter().enumerate().map(|(at, pair)| term(pair.unwrap_or(old.len() + at))).collect();
    [(0..old.len()).map(term).collect(), of_new]
}

/// Whether a column has the same values in both types. A row may gain or lose fields.
fn keeps_values(old: &Type, new: &Type) -> bool {
    let is_integer = |ty: &Type| matches!(ty, Type::TinyInt | Type::SmallInt | Type::Int | Type::BigInt);
    match (old, new) {
        (Type::Decimal(_, old), Type::Decimal(_, new)) => old == new,
        (Type::Array(old), Type::Array(new)) | (Type::Map(_, old), Type::Map(_, new)) => {
            keeps_values(old, new)
        }
        (Type::Row(old), Type::Row(new)) => {
            new.iter().all(|new| old.iter().all(|old| old.name != new.name || keeps_values(&old.ty, &new.ty)))
        }
        // A column that no statement reads has the type NULL.
        _ => old == new || is_integer(old) && is_integer(new) || [old, new].contains(&&Type::Null),
    }
}

/// The mapping of each node of `new`.
pub fn compare(old: &StoredPlan, new: &StoredPlan) -> Vec<StateMapping> {
    let mut terms = Terms::default();
    let casts_changes = |plan: &StoredPlan| {
        let is_updating = |input: &usize| plan.nodes[*input].0.changelog != Changelog::Append;
        plan.nodes.iter().any(|(node, inputs)| match &node.step {
            Step::Calc { filter, project } => {
                inputs.iter().any(is_updating) && filter.iter().chain(project).any(Expr::can_fail)
            }
            _ => false,
        })
    };
    terms.tells_casts_apart =
        [old, new].into_iter().any(|plan| plan.settings.dead_letter_table.is_some() && casts_changes(plan));
    let [of_old, of_new] = sources(old, new, &mut terms);
    let mut all = Comparison {
        old: Side::new(old, &of_old, &mut terms),
        new: Side::new(new, &of_new, &mut terms),
        terms,
        pairs: vec![None; new.nodes.len()],
        is_taken: vec![false; old.nodes.len()],
    };
    // Unchanged nodes choose first, so that no similar new statement takes their state.
    for at in 0..new.nodes.len() {
        all.pair(at, |all, other| all.share_a_sink(at, other) && all.old.inflow(other) == all.new.inflow(at));
    }
    let mut mappings: Vec<StateMapping> = (0..new.nodes.len()).map(|at| all.mapping(at)).collect();
    let strays = has_strays(new, &mappings);
    for (at, mapping) in mappings.iter_mut().enumerate().filter(|(at, _)| all.pairs[*at].is_none()) {
        all.explain_start(at, strays[at], mapping);
    }
    mappings
}

impl Comparison<'_> {
    fn share_a_sink(&self, at: usize, other: usize) -> bool {
        !self.new.sinks[at].is_disjoint(&self.old.sinks[other])
    }

    fn pair(&mut self, at: usize, fits: impl Fn(&Self, usize) -> bool) {
        if self.pairs[at].is_some() {
            return;
        }
        let is_alike = |other: &usize| match (&self.old.node(*other).step, &self.new.node(at).step) {
            // A sink's state is that of its table, whatever is written to it.
            (Step::Sink(_), Step::Sink(_)) => self.share_a_sink(at, *other),
            _ => self.old.shapes[*other].layout == self.new.shapes[at].layout,
        };
        let free = (0..self.is_taken.len()).filter(|other| !self.is_taken[*other]);
        self.pairs[at] = free.filter(is_alike).find(|other| fits(self, *other));
        if let Some(other) = self.pairs[at] {
            self.is_taken[other] = true;
        }
    }

    /// Also corrects the node's rows by what becomes of the state before it.
    fn mapping(&mut self, at: usize) -> StateMapping {
        let is_same = |all: &Self, other: usize| all.old.inflow(other) == all.new.inflow(at);
        let bases =
            |inflow: Vec<Vec<(Term, _)>>| Vec::from_iter(inflow.into_iter().flatten().map(|(base, _)| base));
        self.pair(at, |all, other| all.share_a_sink(at, other) && is_same(all, other));
        self.pair(at, |all, other| {
            all.share_a_sink(at, other) && bases(all.old.inflow(other)) == bases(all.new.inflow(at))
        });
        self.pair(at, |all, other| all.share_a_sink(at, other));
        // The sink has another name, or another statement reads the table now.
        self.pair(at, |all, other| {
            let is_left = || all.old.sinks[other].iter().all(|sink| all.new.statements(sink) == 0);
            matches!(all.new.node(at).step, Step::Scan(_)) || is_same(all, other) && is_left()
        });
        let kept_slots = self.pairs[at].and_then(|other| self.old.plan.slots.get(&other).cloned());
        let edited = self.edited(at).filter(|_| self.pairs[at].is_none());
        let edited = edited.and_then(|(other, edit)| Some((other, edit.ok()?)));
        if let Some((other, _)) = edited {
            (self.pairs[at], self.is_taken[other]) = (Some(other), true);
        }
        self.new.rows[at] = self.new.rows_of(at, &mut self.terms);
        let mut mapping = StateMapping {
            uid: self.pairs[at].map(|other| self.old.plan.uids[other].clone()),
            ..StateMapping::default()
        };
        if let Some(other) = self.pairs[at] {
            let types = |side: &Side<'_>, at: usize| -> Vec<_> {
                side.inputs(at).iter().map(|input| side.node(*input).types.clone()).collect()
            };
            mapping.has_same_input = types(&self.old, other) == types(&self.new, at) && edited.is_none();
        }
        (mapping.slots, mapping.edit) =
            edited.map_or((kept_slots, None), |(_, edit)| (edit.slots, Some(edit.text)));
        if let Step::Stateful { spec, keys, .. } = &self.new.node(at).step {
            match self.pairs[at] {
                Some(other) => self.keep(at, other, (spec, *keys), &mut mapping),
                None => self.new.rows[at][0].base = self.terms.of(format!("empty {at}")),
            }
        }
        if let Some(other) = self.pairs[at]
            && self.copies_other_rows(at, other)
        {
            mapping.note = format!(
                "its filter has changed; if other rows pass now, the table lacks earlier ones, and keeps those that no longer pass; for right results then {START_ANEW}"
            );
        }
        mapping
    }

    /// Whether it is the sink of a table of changes, with no state between them, and with another filter than before.
    fn copies_other_rows(&self, at: usize, other: usize) -> bool {
        let filters = |side: &Side<'_>, at| {
            BTreeSet::from_iter(side.inflow(at).into_iter().flatten().flat_map(|(_, filters)| filters))
        };
        let way = || self.new.way_to(at).into_iter().map(|at| self.new.node(at));
        matches!(self.new.node(at).step, Step::Sink(_))
            && way().all(|node| !matches!(node.step, Step::Stateful { .. }))
            && way().any(|node| node.changelog != Changelog::Append)
            && filters(&self.new, at) != filters(&self.old, other)
    }

    /// A column of a table of changes that a state's input is computed from, and whose values differ by its new type.
    fn retyped(&self, at: usize) -> Option<String> {
        let (scans, way): (Vec<_>, Vec<_>) =
            self.new.way_to(at).into_iter().partition(|at| matches!(self.new.node(*at).step, Step::Scan(_)));
        let is_read = |column: Term| {
            let shapes = way.iter().map(|at| &self.new.shapes[*at]);
            shapes
                .flat_map(|shape| shape.columns.iter().chain(&shape.filters))
                .any(|term| self.terms.reads(*term, column))
        };
        scans.into_iter().filter(|scan| self.new.node(*scan).retracts()).find_map(|scan| {
            let (now, before) = (self.new.node(scan), self.old.node(self.pairs[scan]?));
            now.names.iter().zip(&now.types).zip(&self.new.shapes[scan].columns).find_map(|((name, new), term)| {
                let old = &before.types[before.names.iter().position(|other| other == name)?];
                (!keeps_values(old, new) && is_read(*term)).then(|| format!("`{name}` was read as {old}, so as {new} it may retract values that were never added"))
            })
        })
    }

    /// The free old node that differs from this one only in its aggregates, and what would become of those.
    fn edited(&self, at: usize) -> Option<(usize, Result<Edit, String>)> {
        let (frame, new) = self.new.aggregates(at)?;
        let free =
            (0..self.is_taken.len()).filter(|other| !self.is_taken[*other] && self.share_a_sink(at, *other));
        let alike = free
            .filter_map(|other| Some((other, self.old.aggregates(other).filter(|old| old.0 == frame)?.1)));
        let (other, old) = alike.max_by_key(|(other, old)| {
            let common = old.terms.iter().filter(|term| new.terms.contains(term)).count();
            (self.old.inflow(*other) == self.new.inflow(at), common, std::cmp::Reverse(*other))
        })?;
        Some((other, edit(&old, self.old.plan.slots.get(&other), &new)))
    }

    /// The conditions that an input has gained, if it is otherwise the same.
    fn added(&self, input: usize, before: usize) -> Option<Vec<Term>> {
        let (now, before) = (&self.new.rows[input], &self.old.rows[before]);
        let is_narrower = |(now, before): (&Branch, &Branch)| {
            now.base == before.base && before.filters.iter().all(|filter| now.filters.contains(filter))
        };
        let gained = now.iter().zip(before).flat_map(|(now, before)| {
            now.filters.iter().copied().filter(|filter| !before.filters.contains(filter))
        });
        (now.len() == before.len() && now.iter().zip(before).all(is_narrower)).then(|| gained.collect())
    }

    /// A condition of the input on `side`, over its first `width` columns, which start at `offset` in the output.
    fn moved(&self, at: usize, side: usize, filter: Term, (width, offset): (usize, usize)) -> Option<Expr> {
        let input = self.new.inputs(at)[side];
        let (columns, types) = (&self.new.shapes[input].columns, &self.new.node(input).types);
        let column = |term| columns.iter().take(width).position(|other| *other == term);
        let holds_for_all =
            self.new.rows[input].iter().all(|branch| branch.conditions().any(|one| one == filter));
        let given = |term| column(term).map(|at| Expr::column(offset + at, types[at].clone()));
        self.terms.over(filter, &given).filter(|_| holds_for_all)
    }

    /// The condition on a state's output that has the effect of one on its input.
    fn after(&self, at: usize, (spec, keys): (&Operator, usize), side: usize, filter: Term) -> Option<Expr> {
        let Some(outer) = outer(spec) else { return self.moved(at, side, filter, (keys, 0)) };
        let inputs = self.new.inputs(at);
        let offset = inputs[..side].iter().map(|input| self.new.node(*input).types.len()).sum();
        if !outer[usize::from(side == 0)] {
            return self.moved(at, side, filter, (usize::MAX, offset));
        }
        // Rows are padded for this side. It may lack the keys that the other side lacks too.
        let other = usize::from(side == 0);
        let of_keys = self.moved(at, side, filter, (keys, 0)).filter(|_| !outer[side])?;
        let mut others = self.new.rows[inputs[other]][0].conditions();
        let same = others.find(|one| self.moved(at, other, *one, (keys, 0)).as_ref() == Some(&of_keys))?;
        self.after(at, (spec, keys), other, same)
    }

    fn keep(
        &mut self,
        at: usize,
        other: usize,
        (spec, keys): (&Operator, usize),
        mapping: &mut StateMapping,
    ) {
        let (mut filters, mut guards) = (self.new.shapes[at].filters.clone(), Vec::new());
        let was_guarded = self.old.plan.guards.contains_key(&other);
        for (side, (input, before)) in self.new.inputs(at).iter().zip(self.old.inputs(other)).enumerate() {
            let Some(added) = self.added(*input, *before) else {
                mapping.doubt =
                    Some("other rows reach it than before, so its results would mix two queries".into());
                continue;
            };
            let all = self.new.rows[*input].iter().flat_map(Branch::conditions);
            for filter in all.filter(|filter| was_guarded || added.contains(filter)).collect::<Vec<_>>() {
                let (guard, is_new) = (self.after(at, (spec, keys), side, filter), added.contains(&filter));
                // With one row for each key, a later row takes the place of one whose retraction is filtered out.
                let is_harmless = !self.new.node(*input).retracts()
                    || matches!(spec, Operator::Convert { spec, .. } if spec.is_by_key);
                match guard {
                    Some(guard) => {
                        let term = self.terms.expr(&guard, &self.new.shapes[at].columns);
                        if is_new {
                            filters.push(term)
                        } else {
                            guards.push(term)
                        }
                        mapping.guard.extend(Some(guard).filter(|guard| !mapping.guard.contains(guard)));
                    }
                    None if !is_new => {}
                    None if is_harmless => {
                        mapping.note =
                            "the new filter applies to rows from now on; the state keeps the earlier ones"
                                .into()
                    }
                    None => {
                        mapping.doubt =
                            Some("the new filter would drop the retractions of rows that it holds".into())
                    }
                }
            }
        }
        if !matches!(spec, Operator::Convert { spec, .. } if spec.is_by_key)
            && let Some(doubt) = self.retyped(at)
        {
            mapping.doubt = Some(doubt);
        }
        let zones = [&self.old, &self.new].map(|side| side.plan.settings.zone);
        if zones[0] != zones[1] {
            mapping.doubt =
                Some(format!("it was computed in the time zone {}, and not in {}", zones[0], zones[1]));
        }
        self.new.rows[at] = vec![Branch { base: self.old.rows[other][0].base, filters, guards }];
    }

    /// Says why a node starts empty, and whether that changes the results of a statement that has run before.
    fn explain_start(&self, at: usize, has_strays: bool, mapping: &mut StateMapping) {
        let node = self.new.node(at);
        let Step::Stateful { spec, keys, .. } = &node.step else { return };
        let is_lost = |other: &usize| {
            !self.is_taken[*other]
                && self.share_a_sink(at, *other)
                && matches!(self.old.node(*other).step, Step::Stateful { .. })
        };
        let lost: Vec<usize> = (0..self.is_taken.len()).filter(is_lost).collect();
        let common = |other: &&usize| {
            let columns = &self.old.shapes[**other].columns;
            self.new.shapes[at].columns.iter().filter(|term| columns.contains(term)).count()
        };
        let nearest =
            lost.iter().rev().filter(|other| self.old.node(**other).kind == node.kind).max_by_key(common);
        let is_added = |sink: &&str| self.new.statements(sink) > self.old.statements(sink);
        let keys_a_sink = matches!(spec, Operator::Convert { spec, .. }
            if matches!(spec.conversion, Conversion::RetractToUpsert | Conversion::RetractByKey));
        // A sink's key with more columns than the group's would change with its row.
        let (input, key) = (self.new.node(self.new.inputs(at)[0]), Vec::from_iter(0..*keys));
        let is_by_key = input.keys.iter().any(|own| own.is_within(&key) && own.columns.len() == *keys)
            && matches!(spec, Operator::Convert { spec, .. } if spec.conversion == Conversion::RetractToUpsert);
        if let Some(other) = nearest.filter(|_| is_by_key && self.never_deletes(self.new.inputs(at)[0])) {
            mapping.replaces = Some(self.old.plan.uids[*other].clone());
        } else if let Some((_, Err(why))) = self.edited(at) {
            mapping.doubt = Some(why);
        } else if let Some(other) = nearest {
            mapping.doubt = Some(self.difference(at, *other, *keys));
        } else if lost.is_empty() && self.new.sinks[at].iter().all(is_added) {
            mapping.start_in_a_new_statement(calls(spec).is_some() && has_strays);
        } else if keys_a_sink && lost.is_empty() && self.has_other_key(at, *keys) {
            mapping.doubt = Some(
                "its key is computed otherwise, so it cannot delete the rows that were written before".into(),
            );
        } else if keys_a_sink && lost.is_empty() {
            let passes_deletes = matches!(spec, Operator::Convert { spec, .. } if spec.is_by_key);
            mapping.note = match passes_deletes {
                true => {
                    "of the rows that were written before, it deletes only those that the new query gives too"
                        .into()
                }
                false => "it deletes none of the rows that were written before".into(),
            };
        } else {
            mapping.doubt = Some("it is new in a statement that has run, and lacks the earlier rows".into());
        }
    }

    /// Whether a node before a sink may delete rows, by a key that the sink has not got before.
    fn has_other_key(&self, at: usize, keys: usize) -> bool {
        let is_sink = |side: &Side<'_>, at| matches!(side.node(at).step, Step::Sink(_));
        let sink = (at..self.new.shapes.len())
            .find(|sink| is_sink(&self.new, *sink) && self.new.way_to(*sink).contains(&at));
        let (now, key_now) =
            sink.map(|sink| (self.new.written(sink), self.new.sink_key(sink))).unwrap_or_default();
        let input = self.new.inputs(at)[0];
        let had_the_key = |other: usize| {
            let (before, key) = (self.old.written(other), self.old.sink_key(other));
            let is_declared = !key.is_empty() && !key_now.is_empty();
            // Without a primary key, only its position tells of a column. A new column moves the others.
            let was_written = |term: &Term| match !is_declared && before.len() == now.len() {
                true => before.iter().zip(now).any(|pair| pair == (term, term)),
                false => before.contains(term),
            };
            self.new.shapes[input].columns.iter().take(keys).all(was_written)
                && (!is_declared || key == key_now)
        };
        let mut sinks = (0..self.is_taken.len())
            .filter(|other| is_sink(&self.old, *other) && self.share_a_sink(at, *other));
        !self.never_deletes(input) && !sinks.any(had_the_key)
    }

    /// Whether each retraction of a node is followed by a new row of its group.
    fn never_deletes(&self, at: usize) -> bool {
        match &self.new.node(at).step {
            Step::Calc { filter, .. } => filter.is_empty() && self.never_deletes(self.new.inputs(at)[0]),
            Step::Stateful { spec: Operator::Group { spec, .. }, .. } => !spec.retracts,
            _ => false,
        }
    }

    fn difference(&self, at: usize, other: usize, keys: usize) -> String {
        let (now, before) = ((&self.new, at), (&self.old, other));
        let only = |(side, at): (&Side<'_>, usize), (rest, other): (&Side<'_>, usize)| {
            let named = side.shapes[at].columns.iter().zip(&side.node(at).names);
            let own = named.filter(|(term, _)| !rest.shapes[other].columns.contains(term));
            own.map(|(_, name)| &**name).collect::<Vec<_>>().join(", ")
        };
        let key = |(side, at): (&Side<'_>, usize)| {
            Vec::from_iter(side.shapes[at].columns.iter().take(keys).copied())
        };
        let Step::Stateful { keys: keys_before, .. } = self.old.node(other).step else {
            return String::new();
        };
        let (gained, lost, was) = (only(now, before), only(before, now), describe(self.old.node(other)));
        match () {
            _ if keys != keys_before || key(now) != key(before) => {
                format!("its keys differ from those of {was}")
            }
            _ if lost.is_empty() && !gained.is_empty() => format!(
                "the stored state lacks {gained}, which a new statement could compute from the rows that follow"
            ),
            _ if gained.is_empty() && !lost.is_empty() => {
                format!("the stored state also has {lost}, and cannot be read without selecting that")
            }
            _ => format!("it cannot read the state of {was}"),
        }
    }
}
