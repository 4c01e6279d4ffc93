//! What becomes of a target when its source is dropped, left out or replaced, and when that returns.

use std::collections::{BTreeSet, HashMap};

use flott_connector_base::mirror::{Ddl, Described, Layout, TableName};
use flott_dataflow::notices;
use flott_schema::{Error, Result};

use super::events::refusal;
use super::state::{LinkState, TargetState};
use super::supervisor::Session;
use super::tables::link_name;
use crate::definition::{Behavior, Change};
use crate::plan::evolve::Evolution;
use crate::plan::{Plan, Wanted};

pub(super) const FORMER_TARGETS_MAX: usize = 5000;

/// The links to targets whose sources were all replaced by an edit of the routes. Those would mix the rows of both.
pub(super) fn rerouted(
    plan: &Plan,
    states: &[Option<&LinkState>],
    dropped: &[&LinkState],
    known: &HashMap<&TableName, &TargetState>,
) -> Vec<usize> {
    let kept = BTreeSet::from_iter(states.iter().flatten().chain(dropped).map(|state| &state.target));
    let is_rerouted = |at: &usize| {
        let (link, name) = (&plan.links[*at], &plan.targets[plan.links[*at].target].name);
        !link.is_shard && known.contains_key(name) && !kept.contains(name)
    };
    (0..plan.links.len()).filter(is_rerouted).collect()
}

impl Session<'_> {
    /// Of the links that the plan has lost, those whose table was dropped or renamed.
    pub(super) fn dropped<'s>(
        &mut self,
        lost: impl Iterator<Item = &'s LinkState>,
    ) -> Result<Vec<&'s LinkState>> {
        let (pipeline, mut dropped) = (&*self.task.pipeline, Vec::new());
        for state in lost {
            let name = &state.source.name;
            let is_listed = pipeline.wants(name) && !self.inspector.tables(&|own| own == name)?.is_empty();
            if !pipeline.wants(name) || is_listed && !state.is_gone {
                self.say(format!(
                    "table '{name}' is no longer copied to '{}', which keeps its rows until a table is read into it again",
                    state.target
                ));
                continue;
            }
            if !is_listed && !self.inspector.is_gone(name)? {
                return Err(Error::configuration(format!("the user may no longer see the table '{name}'"))
                    .with_remedy("grant SELECT on it, or add it to 'tables.exclude'"));
            }
            if pipeline.policy.behavior == Behavior::Exception {
                return Err(refusal(name, "it was dropped"));
            }
            dropped.push(state);
        }
        Ok(dropped)
    }

    pub(super) fn drop_link(&mut self, LinkState { source, target, .. }: &LinkState) -> Result<()> {
        let (drops, name) = (self.task.pipeline.policy.allows(Change::DropTable), &source.name);
        match self.tables.targets.iter().position(|own| own.state.name == *target) {
            // Other shards remain.
            Some(at) if drops && !self.tables.is_stream && !self.tables.are_shared => {
                let own = &mut self.tables.targets[at];
                own.pause();
                own.state.must_sweep |= !own.state.keeps_rows;
                self.tables.reread_rivals(at);
            }
            Some(at) => self.keep_rows(at, name, "it was dropped")?,
            None if drops
                && !self.tables.are_shared
                && !self.former_targets.contains(&(target.clone(), true)) =>
            {
                let client = self.applier.client()?;
                client.clear(&Layout { name: target.clone(), columns: Vec::new(), key: Vec::new() })?;
                if client.describe(target)?.is_some() {
                    client
                        .alter(target, &Ddl::DropTable)
                        .map_err(|error| error.at(format!("dropping '{target}'")))?;
                }
                notices::say(&format!("table '{name}' was dropped, and so is '{target}'"));
            }
            None => notices::say(&format!(
                "table '{name}' was dropped or renamed; '{target}' keeps its rows until another table takes the name"
            )),
        }
        Ok(())
    }

    /// A table is not copied while it has no key, so no drift tells that it has got another.
    pub(super) fn returns_with_other_key(&self, wanted: &Wanted, found: &Described) -> bool {
        let (mirror, policy) = (&*self.mirror, &self.task.pipeline.policy);
        self.former_targets.contains(&(wanted.name.clone(), false))
            && !Evolution::new(mirror, policy, wanted).has_key(found)
    }

    /// A shard that was not copied for a while may have lost rows. A sweep would also remove those of shards that are still away.
    pub(super) fn mend_returned(&mut self) {
        let former = &mut self.history.former_links;
        former.drain(..former.len().saturating_sub(FORMER_TARGETS_MAX));
        let links =
            HashMap::<_, _>::from_iter(self.tables.links.iter().map(|link| link_name(&link.state)).zip(0..));
        for name in Vec::from_iter(former.extract_if(.., |name| links.contains_key(name))) {
            if self.tables.is_stream || former.iter().any(|(_, target)| *target == name.1) {
                notices::say(&format!(
                    "table '{}' is copied again, and '{}' keeps the rows that it has lost meanwhile; `flott resync` removes them",
                    name.0, name.1
                ));
            } else {
                self.tables.reread(links[&name], true);
            }
        }
    }
}
