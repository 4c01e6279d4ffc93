//! Gives the nodes of a plan the uids under which a snapshot holds their state, and says what becomes of each state.

use std::collections::{BTreeMap, BTreeSet};

use flott_expr::Expr;
use flott_table::stateful::Inherited;

use super::compare::compare;
use super::form::StoredPlan;
use super::structure::{calls, outer};

use crate::physical::node::Step;
use crate::physical::operator::Operator;
use crate::physical::plan::{Plan, describe};
use crate::physical::slots::Slots;

pub(super) const ACCEPT: &str = "SET 'table.exec.accept-changed-query' = 'true'";
pub(super) const START_ANEW: &str = "start without the snapshot and with empty tables";
const NEEDLESS: &str =
    "its rows have other columns now, and only deletes, which the query never gives, would need them";

/// What a snapshot tells without its files.
#[derive(Default)]
pub struct Snapshot {
    pub plan: Option<StoredPlan>,
    /// By uid.
    pub operators: BTreeMap<String, Saved>,
    /// Whether state that no operator takes may be dropped.
    pub may_drop: bool,
}

/// An operator of a snapshot.
#[derive(Default)]
pub struct Saved {
    /// The layout and the lineage of its state.
    pub signature: Option<(String, String)>,
    pub has_state: bool,
    pub had_finished: bool,
    /// Whether an unaligned checkpoint holds rows of its input.
    pub has_rows_in_flight: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreOutcome {
    Kept,
    Empty,
    Dropped,
    Refused,
}

/// What becomes of an operator's state.
#[derive(Clone, Debug)]
pub struct Verdict {
    pub uid: String,
    pub operator: String,
    pub outcome: RestoreOutcome,
    /// With the remedy, if it is refused. Empty if it goes on as if the job had never stopped.
    pub reason: String,
}

impl Verdict {
    /// For state that the job has no operator for.
    pub fn unclaimed(uid: &str, operator: String, may_drop: bool) -> Self {
        let (outcome, remedy) = match may_drop {
            true => (RestoreOutcome::Dropped, ""),
            false => (
                RestoreOutcome::Refused,
                "; to drop it, use --allow-non-restored-state, or SET 'execution.state-recovery.ignore-unclaimed-state' = 'true'",
            ),
        };
        Verdict {
            uid: uid.into(),
            operator,
            outcome,
            reason: format!("no operator takes over this state{remedy}"),
        }
    }
}

/// What a node gets of a snapshot.
#[derive(Default)]
pub struct StateMapping {
    /// That of the node which it succeeds.
    pub uid: Option<String>,
    pub has_same_input: bool,
    /// The uid of a state that it has no need of, although it takes the place of its operator.
    pub replaces: Option<String>,
    /// Why its results would be those of neither query.
    pub doubt: Option<String>,
    pub note: String,
    /// Conditions on its output, for the stored rows that its input no longer has.
    pub guard: Vec<Expr>,
    pub slots: Option<Slots>,
    /// If its aggregates have changed: from when each counts.
    pub edit: Option<String>,
}

impl StateMapping {
    pub fn start_in_a_new_statement(&mut self, subtracts_strays: bool) {
        self.note = "its statement is new, and gets only the rows that follow the snapshot".into();
        self.doubt =
            subtracts_strays.then(|| "it is new, and would subtract rows that it has never added".into());
    }
}

/// For each node, the tables that its rows reach. The result of a query has an empty name.
pub fn sinks_of(plan: &StoredPlan) -> Vec<BTreeSet<&str>> {
    let mut sinks = vec![BTreeSet::new(); plan.nodes.len()];
    for (at, (node, inputs)) in plan.nodes.iter().enumerate().rev() {
        match &node.step {
            Step::Sink(table) => _ = sinks[at].insert(&*plan.tables.sinks[*table].name),
            _ if plan.roots.contains(&at) => _ = sinks[at].insert(""),
            _ => {}
        }
        let own = sinks[at].clone();
        inputs.iter().for_each(|input| sinks[*input].extend(&own));
    }
    sinks
}

/// For each node, whether its input may retract rows from before the snapshot.
pub fn has_strays(plan: &StoredPlan, mappings: &[StateMapping]) -> Vec<bool> {
    let (mut gets, mut emits) = (Vec::new(), Vec::<bool>::new());
    for ((node, inputs), mapping) in plan.nodes.iter().zip(mappings) {
        let is_reached = *gets.push_mut(inputs.iter().any(|input| emits[*input]));
        let has_strays = match &node.step {
            // A new join pairs the retraction of a row that it never held.
            Step::Stateful { spec, .. }
                if outer(spec).is_some() || matches!(spec, Operator::DynamicFilter(_)) =>
            {
                mapping.uid.is_some() || is_reached
            }
            Step::Scan(_) | Step::Stateful { .. } => mapping.uid.is_some(),
            _ => is_reached,
        };
        emits.push(node.retracts() && has_strays);
    }
    gets
}

impl Snapshot {
    /// The operators that a node with this uid has added, such as `t/Scan-1` and `t/Scan-1/repair`.
    fn of_node<'a>(&'a self, uid: &'a str) -> impl Iterator<Item = &'a Saved> {
        let from = self
            .operators
            .range(uid.to_string()..)
            .map_while(move |(own, saved)| Some((own.strip_prefix(uid)?, saved)));
        from.filter(|(rest, _)| !rest.starts_with(|next: char| next.is_ascii_digit())).map(|(_, saved)| saved)
    }

    /// Without a plan, signatures tell whose state an operator has.
    fn mappings(&self, plan: &StoredPlan, signatures: &[(String, String)]) -> Vec<StateMapping> {
        let is_stateful = |at: &usize| matches!(plan.nodes[*at].0.step, Step::Stateful { .. });
        let own = |at: usize| {
            let uid = Some(plan.uids[at].clone())
                .filter(|uid| !is_stateful(&at) && self.of_node(uid).next().is_some());
            StateMapping { uid, has_same_input: true, ..StateMapping::default() }
        };
        let mut mappings: Vec<StateMapping> = (0..plan.nodes.len()).map(own).collect();
        let (sinks, mut taken) = (sinks_of(plan), BTreeSet::new());
        let is_new =
            |sink: &&str| !sink.is_empty() && self.of_node(&format!("{sink}/Sink-1")).next().is_none();
        for round in 0..4 {
            for at in (0..plan.nodes.len()).filter(is_stateful) {
                let (own, signature) = (&plan.uids[at], &signatures[at]);
                let fits = |(uid, saved): &(&String, &Saved)| match (round, &saved.signature) {
                    (0, Some(stored)) => *uid == own && stored == signature,
                    (0, None) => *uid == own && saved.had_finished,
                    (1, Some(stored)) => stored == signature && !sinks[at].iter().all(is_new),
                    (2, Some((layout, _))) => *uid == own && *layout == signature.0,
                    (3, Some(stored)) => stored == signature,
                    _ => false,
                };
                let mut free = self
                    .operators
                    .iter()
                    .filter(|(uid, _)| mappings[at].uid.is_none() && !taken.contains(uid));
                let Some((uid, saved)) = free.find(fits) else { continue };
                taken.insert(uid);
                mappings[at].uid = Some(uid.clone());
                mappings[at].doubt = saved.signature.as_ref().filter(|_| round == 2).map(|(_, lineage)| {
                    format!(
                        "its input was {lineage} and is now {}, so its results would mix two queries",
                        signature.1
                    )
                });
            }
        }
        let strays = has_strays(plan, &mappings);
        for (at, mapping) in mappings.iter_mut().enumerate().filter(|(_, mapping)| mapping.uid.is_none()) {
            let Step::Stateful { spec, .. } = &plan.nodes[at].0.step else { continue };
            let stored = self.operators.get(&plan.uids[at]).filter(|_| !taken.contains(&plan.uids[at]));
            match stored.and_then(|saved| saved.signature.as_ref()) {
                Some((layout, _)) => {
                    mapping.doubt =
                        Some(format!("its state is of {layout}, but the query needs {}", signatures[at].0))
                }
                None if sinks[at].iter().all(is_new) => {
                    mapping.start_in_a_new_statement(calls(spec).is_some() && strays[at])
                }
                None => {
                    mapping.doubt =
                        Some("the snapshot has no state for it, so it lacks the earlier rows".into())
                }
            }
        }
        mappings
    }

    /// Whether a node without a predecessor can have a uid, and so get no state that is not meant for it.
    fn is_free(&self, uid: &str, is_stateless: bool) -> bool {
        self.of_node(uid).all(|saved| is_stateless && !saved.has_state && !saved.has_rows_in_flight)
    }
}

impl Plan {
    /// Takes the state of a snapshot that holds this very plan.
    pub fn resume(&mut self, snapshot: &Snapshot) -> Vec<Verdict> {
        let mapping = |(at, uid): (usize, &String)| StateMapping {
            uid: Some(uid.clone()),
            has_same_input: true,
            slots: self.slots.get(&at).cloned(),
            guard: self.guards.get(&at).cloned().unwrap_or_default(),
            ..StateMapping::default()
        };
        self.inherit(self.uids.iter().enumerate().map(mapping).collect(), snapshot)
    }

    /// Takes what it can of the state that another plan wrote. The verdicts leave out the state of connectors, and
    /// that of the operators which serve a node.
    pub fn take_over(&mut self, snapshot: &Snapshot) -> Vec<Verdict> {
        let own = self.stored().0;
        let mappings = match &snapshot.plan {
            Some(stored) => compare(stored, &own),
            None => snapshot.mappings(&own, &self.signatures()),
        };
        let needless: Vec<String> = mappings.iter().filter_map(|mapping| mapping.replaces.clone()).collect();
        let mut verdicts = self.inherit(mappings, snapshot);
        self.is_edited = true;
        if let Some(stored) = &snapshot.plan {
            let endless = stored.uids.iter().zip(&stored.nodes).filter(|(_, (node, _))| !node.is_bounded);
            self.keep_routes(&endless.map(|(uid, _)| uid).collect());
            self.writers = stored.writers.clone();
            self.writers = self.all_writers(&stored.uids);
        }
        for (uid, (node, _)) in snapshot.plan.iter().flat_map(|stored| stored.uids.iter().zip(&stored.nodes))
        {
            let has_state = snapshot.operators.get(uid).is_some_and(|saved| saved.has_state);
            if matches!(node.step, Step::Scan(_)) && node.is_bounded {
                verdicts.extend(self.ended_early(uid, snapshot));
            }
            if matches!(node.step, Step::Stateful { .. }) && has_state && !self.uids.contains(uid) {
                let verdict = Verdict::unclaimed(uid, describe(node), snapshot.may_drop);
                verdicts.push(match needless.contains(uid) {
                    true => Verdict { outcome: RestoreOutcome::Dropped, reason: NEEDLESS.into(), ..verdict },
                    false => verdict,
                });
            }
        }
        verdicts
    }

    /// For a scan that had an end. A source that has finished is not started again.
    fn ended_early(&self, uid: &str, snapshot: &Snapshot) -> Option<Verdict> {
        let node = &self.nodes[self.uids.iter().position(|own| own == uid)?].0;
        (!node.is_bounded && snapshot.operators.get(uid)?.had_finished).then(|| Verdict {
            uid: uid.into(),
            operator: describe(node),
            outcome: RestoreOutcome::Refused,
            reason: format!(
                "it had reached its end, and would read no new rows; keep its end, or {START_ANEW}"
            ),
        })
    }

    fn inherit(&mut self, mappings: Vec<StateMapping>, snapshot: &Snapshot) -> Vec<Verdict> {
        let mut taken: BTreeSet<String> = mappings.iter().filter_map(|mapping| mapping.uid.clone()).collect();
        let mut verdicts = Vec::new();
        for (at, mapping) in mappings.into_iter().enumerate() {
            let node = &self.nodes[at].0;
            let is_stateful = matches!(node.step, Step::Stateful { .. });
            let is_stateless = !is_stateful && !self.nodes[at].1.is_empty();
            let named = matches!(&node.step, Step::Stream(step) if step.name().is_some())
                .then(|| self.uids[at].clone());
            let uid = named.or_else(|| mapping.uid.clone()).unwrap_or_else(|| {
                let stem = self.uids[at].trim_end_matches(|last: char| last.is_ascii_digit());
                let mut uids =
                    std::iter::once(self.uids[at].clone()).chain((1..).map(|n| format!("{stem}{n}")));
                uids.find(|uid| snapshot.is_free(uid, is_stateless) && taken.insert(uid.clone()))
                    .unwrap_or_default()
            });
            let mut verdict = |outcome, reason| {
                verdicts.push(Verdict { uid: uid.clone(), operator: describe(node), outcome, reason });
            };
            if !mapping.has_same_input && snapshot.of_node(&uid).any(|saved| saved.has_rows_in_flight) {
                let reason = "an unaligned checkpoint holds rows of its input, whose columns have changed; start from a savepoint";
                verdict(RestoreOutcome::Refused, reason.into());
            } else if is_stateful {
                let signature = snapshot.operators.get(&uid).and_then(|saved| saved.signature.clone());
                self.inherited.insert(
                    at,
                    signature
                        .map_or(Inherited::Nothing, |(layout, lineage)| Inherited::State { layout, lineage }),
                );
                let (outcome, how) = if mapping.uid.is_some() {
                    (RestoreOutcome::Kept, "keep it")
                } else {
                    (RestoreOutcome::Empty, "start it empty")
                };
                let edit = mapping.edit.map(|edit| format!("its aggregates have changed: {edit}"));
                match mapping.doubt {
                    None if let Some(edit) =
                        edit.as_ref().filter(|_| !self.settings.accepts_changed_query) =>
                    {
                        verdict(RestoreOutcome::Refused, format!("{edit}; to accept that, {ACCEPT}"))
                    }
                    Some(doubt) if !self.settings.accepts_changed_query => verdict(
                        RestoreOutcome::Refused,
                        format!(
                            "{doubt}; run the original query, or for right results {START_ANEW}; if wrong ones will do, {ACCEPT} to {how}"
                        ),
                    ),
                    doubt => {
                        let reasons = edit
                            .into_iter()
                            .chain([doubt.unwrap_or(mapping.note)])
                            .filter(|one| !one.is_empty());
                        verdict(outcome, Vec::from_iter(reasons).join("; "))
                    }
                }
            } else if !mapping.note.is_empty() {
                verdict(RestoreOutcome::Kept, mapping.note);
            }
            if !mapping.guard.is_empty() {
                self.guards.insert(at, mapping.guard);
            }
            self.slots.extend(mapping.slots.map(|slots| (at, slots)));
            self.uids[at] = uid;
        }
        verdicts.extend(self.moved_tables(snapshot));
        verdicts
    }
}
