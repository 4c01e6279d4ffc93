//! The plan that a snapshot holds. Its steps refer to tables by position.

use std::collections::BTreeMap;

use flott_expr::Expr;
use flott_schema::Result;
use flott_types::Column;
use serde::{Deserialize, Serialize};

use super::bytes::{damaged, decode};
use super::tables::{AllFacts, Tables};
use crate::physical::node::{Node, Step};
use crate::physical::plan::Plan;
use crate::physical::slots::Slots;
use crate::settings::PlannerSettings;
use crate::table::Sink;

pub type StoredNode = Node<Step<usize, usize, usize>>;

#[derive(Clone, Serialize, Deserialize)]
pub struct StoredPlan {
    /// See [`Plan::of_statement`].
    pub(super) statement: String,
    pub(super) settings: PlannerSettings,
    pub(super) tables: AllFacts,
    pub(super) nodes: Vec<(StoredNode, Vec<usize>)>,
    pub(super) roots: Vec<usize>,
    pub(super) columns: Vec<Column>,
    pub(super) uids: Vec<String>,
    pub(super) guards: BTreeMap<usize, Vec<Expr>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) writers: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) slots: BTreeMap<usize, Slots>,
    /// See [`Plan::places`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) places: BTreeMap<String, u16>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_edited: bool,
}

impl StoredPlan {
    pub fn read(bytes: &[u8]) -> Result<Self> {
        decode::<Self>(bytes).and_then(|plan| plan.check().map(|()| plan))
    }

    /// Whether it is the plan of the statement with this digest.
    pub fn is_of(&self, digest: &str) -> bool {
        self.statement == digest
    }

    /// The settings with which it was planned.
    pub fn settings(&self) -> &PlannerSettings {
        &self.settings
    }

    /// Whether it is a graph of the tables that it lists. The checksum guards the rest.
    pub(super) fn check(&self) -> Result<()> {
        let (tables, mut sinks) = (&self.tables, 0..self.tables.sinks.len());
        for (at, (node, inputs)) in self.nodes.iter().enumerate() {
            let fits = match &node.step {
                Step::Scan(table) => *table < tables.sources.len() && inputs.is_empty(),
                Step::Values(_) => inputs.is_empty(),
                Step::Lookup(_) => false,
                Step::LoadedLookup(table, _) | Step::KeyLookup(table, _) => {
                    *table < tables.lookups.len() && inputs.len() == 1
                }
                Step::Sink(table) => sinks.next() == Some(*table) && inputs.len() == 1,
                _ => !inputs.is_empty(),
            };
            if !fits || inputs.iter().any(|input| *input >= at) || node.names.len() != node.types.len() {
                return Err(damaged(format!("its step {at} does not fit the others")));
            }
        }
        let is_whole = self.uids.len() == self.nodes.len()
            && sinks.is_empty()
            && self.roots.is_sorted()
            && self.roots.last().is_some_and(|last| Some(*last) == self.nodes.len().checked_sub(1));
        if is_whole { Ok(()) } else { Err(damaged("it lacks steps")) }
    }

    /// The plan over these tables, which have the stored facts.
    pub(super) fn connect(&self, tables: Tables, sinks: Vec<Sink>, settings: PlannerSettings) -> Plan {
        let mut sinks = sinks.into_iter();
        let mut connected = |node: &StoredNode| {
            node.with_step(node.step.with_tables(
                |at| tables.sources[*at].clone(),
                |at| tables.lookups[*at].clone(),
                |_| sinks.next().expect("a checked plan has a step for each sink"),
            ))
        };
        let mut plan = Plan {
            nodes: self.nodes.iter().map(|(node, inputs)| (connected(node), inputs.clone())).collect(),
            roots: self.roots.clone(),
            settings,
            columns: self.columns.clone(),
            uids: self.uids.clone(),
            guards: self.guards.clone(),
            slots: self.slots.clone(),
            writers: self.writers.clone(),
            is_edited: self.is_edited,
            statement: self.statement.clone(),
            tables,
            ..Plan::default()
        };
        plan.push_down();
        plan
    }

    /// The plan over the tables of this run, if nothing has changed that decides the result.
    pub(crate) fn reuse(
        &self,
        statement: &str,
        (tables, sinks): (Tables, Vec<Sink>),
        now: &PlannerSettings,
    ) -> Option<Plan> {
        let mut facts = tables.facts(sinks.iter());
        facts.uses = facts.uses.filter(|_| self.tables.uses.is_some());
        let is_same = self.statement == statement
            && self.settings.gives_same_rows(now)
            && !self.settings.uses_batch_operators()
            && self.tables == facts;
        is_same.then(|| self.connect(tables, sinks, now.planning_as(&self.settings)))
    }
}

impl Plan {
    pub(in crate::physical) fn sinks(&self) -> impl Iterator<Item = &Sink> {
        self.nodes
            .iter()
            .filter_map(|(node, _)| if let Step::Sink(sink) = &node.step { Some(sink) } else { None })
    }

    /// Also returns the tables that it refers to.
    pub(super) fn stored(&self) -> (StoredPlan, Tables) {
        let (tables, mut sinks) = (std::cell::RefCell::new(self.tables.clone()), 0..);
        let mut stored = |node: &Node| {
            node.with_step(node.step.with_tables(
                |source| tables.borrow_mut().source(source),
                |table| tables.borrow_mut().lookup(table),
                |_| sinks.next().unwrap_or_default(),
            ))
        };
        let nodes = self.nodes.iter().map(|(node, inputs)| (stored(node), inputs.clone())).collect();
        let tables = tables.into_inner();
        let plan = StoredPlan {
            statement: self.statement.clone(),
            settings: self.settings.clone(),
            tables: tables.facts(self.sinks()),
            nodes,
            roots: self.roots.clone(),
            columns: self.columns.clone(),
            uids: self.uids.clone(),
            guards: self.guards.clone(),
            slots: self.slots.clone(),
            writers: self.all_writers(&[]),
            places: self.places(),
            is_edited: self.is_edited,
        };
        (plan, tables)
    }
}
