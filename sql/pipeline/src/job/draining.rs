//! The log may still have changes of a table that is gone. If its copy stays, the table *drains*: it stays in the plan until
//! those are read. A table that takes its name meanwhile is copied only after that.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use flott_cdc::follow::SourceTable;
use flott_connector_base::mirror::TableName;
use flott_schema::Result;

use super::state::{LinkState, Phase};
use super::supervisor::Session;
use super::tables::lost_deletes;
use crate::definition::{Behavior, Change};
use crate::plan::Plan;

#[derive(Default)]
pub(super) struct Draining {
    /// For each table, a position of the log after its last change.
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

    /// Whether a table is to leave the plan: its changes are read, or it would need a snapshot.
    pub(super) fn has_drained(&self) -> bool {
        let is_over = |state: &LinkState| {
            let end = self.draining.ends.get(&state.source.name);
            end.is_some_and(|end| state.phase != Phase::Following || self.has_passed(*end))
        };
        !self.draining.ends.is_empty() && self.tables.links.iter().any(|link| is_over(&link.state))
    }

    /// Whether it follows the log into a table that keeps rows or is shared.
    fn is_never_swept(&self, link: &LinkState) -> bool {
        let running = self.tables.targets.iter().map(|target| &target.state);
        let target = running.chain(&self.state.targets).find(|target| target.name == link.target);
        link.phase == Phase::Following
            && !self.tables.is_stream
            && (self.tables.are_shared || target.is_some_and(|target| target.keeps_rows))
    }

    /// Whether the links of one table can go on as they are. An edit may have changed its rules, or the user dropped its target.
    fn can_drain(&mut self, links: &[&LinkState]) -> Result<bool> {
        let alone =
            Plan::new(&self.task.pipeline, &*self.mirror, vec![(SourceTable::clone(&links[0].source), 0)])?;
        let planned = alone.links.iter().map(|link| (&alone.targets[link.target].name, link.shape.rule));
        let mut can_drain =
            BTreeSet::from_iter(planned) == links.iter().map(|link| (&link.target, link.rule)).collect();
        for link in links {
            can_drain = can_drain
                && link.phase == Phase::Following
                && (self.tables.is_stream || self.applier.client()?.describe(&link.target)?.is_some());
        }
        Ok(can_drain)
    }

    /// The plan for the `sources`, and for the tables of `links` that drain. Also returns whether one has begun to.
    pub(super) fn plan(
        &mut self,
        mut sources: Vec<(SourceTable, u64)>,
        links: &[LinkState],
    ) -> Result<(Plan, bool)> {
        let (pipeline, before) = (&*self.task.pipeline, std::mem::take(&mut self.draining));
        let copies_stay =
            !pipeline.policy.allows(Change::DropTable) || self.tables.is_stream || self.tables.are_shared;
        let may_drain =
            copies_stay && pipeline.is_endless() && pipeline.policy.behavior != Behavior::Exception;
        let ids = BTreeMap::from_iter(sources.iter().map(|(source, _)| (&source.name, source.id)));
        let is_gone = |link: &&LinkState| match ids.get(&link.source.name) {
            // The snapshot of a successor would not bring its last changes to the rows that stay.
            Some(id) => link.is_gone || *id != link.source.id && may_drain && self.is_never_swept(link),
            None => true,
        };
        let names = BTreeSet::from_iter(links.iter().filter(is_gone).map(|link| &link.source.name));
        let mut gone = BTreeMap::<_, Vec<_>>::new();
        for link in links.iter().filter(|link| names.contains(&link.source.name)) {
            gone.entry(&link.source.name).or_default().push(link);
        }
        gone.retain(|name, _| pipeline.wants(name));
        for link in
            gone.values().flatten().filter(|link| !link.is_gone && ids.contains_key(&link.source.name))
        {
            self.say(lost_deletes(
                link,
                "another table has taken its name, and the job misses the first deletes in it",
            ));
        }
        if sources.extract_if(.., |(source, _)| gone.contains_key(&source.name)).count() > 0 {
            (self.digest, self.next_look) = (None, Instant::now());
        }
        if gone.is_empty() || !may_drain {
            return Ok((Plan::new(pipeline, &*self.mirror, sources)?, false));
        }
        // A table that has only now gone explains an error too.
        let has_failed = before.has_failed && gone.keys().all(|name| before.has(name));
        let (plan, now) = (Plan::new(pipeline, &*self.mirror, sources.clone())?, self.inspector.end()?);
        let mut due = Vec::new();
        for (name, links) in gone {
            let end = before.ends.get(name).copied();
            if end.is_some_and(|end| self.has_passed(end))
                && links.iter().all(|link| link.phase == Phase::Following)
            {
                continue;
            }
            due.push(name);
            if !has_failed && self.can_drain(&links)? {
                self.draining.ends.insert(name.clone(), end.unwrap_or(now));
                sources.push((SourceTable::clone(&links[0].source), 0));
            }
        }
        // Another table may need the target of one that is gone.
        let longer = Plan::new(pipeline, &*self.mirror, sources)
            .ok()
            .filter(|it| it.skipped.len() == plan.skipped.len());
        self.draining.ends.retain(|_, _| longer.is_some());
        for name in due {
            if !self.draining.has(name) {
                self.say(format!("the job cannot read the last changes of table '{name}', which is gone; its copy may lack some"));
            }
        }
        let has_begun = self.draining.ends.keys().any(|name| !before.has(name));
        Ok((longer.unwrap_or(plan), has_begun))
    }
}
