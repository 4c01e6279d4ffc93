//! The log may still have changes of a table that is gone. If its copy stays, the table stays in the plan until those are read.

use std::collections::{BTreeMap, BTreeSet};

use flott_cdc::follow::SourceTable;
use flott_connector_base::mirror::TableName;
use flott_schema::Result;

use super::state::{LinkState, Phase};
use super::supervisor::Session;
use crate::definition::Change;
use crate::plan::Plan;

/// For each such table, a position of the log after its last change.
#[derive(Default)]
pub(super) struct Draining {
    ends: BTreeMap<TableName, u64>,
    /// An error may come from a query of such a table.
    pub has_failed: bool,
}

impl Draining {
    pub fn has(&self, name: &TableName) -> bool {
        self.ends.contains_key(name)
    }
}

impl Session<'_> {
    fn has_passed(&self, end: u64) -> bool {
        self.may_commit() && self.log.as_ref().and_then(|log| log.position()) >= Some(end)
    }

    /// Whether such a table is to leave the plan: its changes are read, or it would need a snapshot.
    pub(super) fn has_drained(&self) -> bool {
        let is_over = |state: &LinkState| {
            let end = self.draining.ends.get(&state.source.name);
            end.is_some_and(|end| state.phase != Phase::Following || self.has_passed(*end))
        };
        !self.draining.ends.is_empty() && self.tables.links.iter().any(|link| is_over(&link.state))
    }

    /// The plan for the `sources`, and for the tables of `links` that drain. Also returns whether one has begun to.
    pub(super) fn plan(
        &mut self,
        sources: Vec<(SourceTable, u64)>,
        links: &[LinkState],
    ) -> Result<(Plan, bool)> {
        let (pipeline, before) = (&*self.task.pipeline, std::mem::take(&mut self.draining));
        let copies_stay =
            !pipeline.policy.allows(Change::DropTable) || self.tables.is_stream || self.tables.are_shared;
        let present = BTreeSet::from_iter(sources.iter().map(|(source, _)| &source.name));
        let is_due = |link: &&LinkState| {
            let name = &link.source.name;
            !present.contains(name)
                && pipeline.wants(name)
                && before.ends.get(name).is_none_or(|end| !self.has_passed(*end))
        };
        let due =
            Vec::from_iter(links.iter().filter(|_| copies_stay && pipeline.is_endless()).filter(is_due));
        if due.is_empty() {
            return Ok((Plan::new(pipeline, &*self.mirror, sources)?, false));
        }
        let plan = Plan::new(pipeline, &*self.mirror, sources.clone())?;
        let can_drain = |link: &&&LinkState| {
            link.phase == Phase::Following && !(before.has_failed && before.has(&link.source.name))
        };
        let gone =
            BTreeMap::from_iter(due.iter().filter(can_drain).map(|link| (&link.source.name, &link.source)));
        let all = gone.values().map(|source| (SourceTable::clone(source), 0)).chain(sources).collect();
        // Another table may need the target of one that is gone.
        let longer =
            Plan::new(pipeline, &*self.mirror, all).ok().filter(|it| it.skipped.len() == plan.skipped.len());
        let end = self.inspector.end()?;
        for name in gone.into_keys().filter(|_| longer.is_some()) {
            self.draining.ends.insert(name.clone(), before.ends.get(name).copied().unwrap_or(end));
        }
        for LinkState { source, target, .. } in due {
            if !self.draining.has(&source.name) {
                self.say(format!(
                    "table '{}' is gone before the job has read all its rows and changes, so '{target}' may lack some",
                    source.name
                ));
            }
        }
        let has_begun = self.draining.ends.keys().any(|name| !before.has(name));
        Ok((longer.unwrap_or(plan), has_begun))
    }
}
