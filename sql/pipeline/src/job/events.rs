//! Decides what follows from the events that the capture reports.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use flott_cdc::Event;
use flott_connector_base::mirror::TableName;
use flott_dataflow::notices;
use flott_schema::{Error, Result};

use super::state::LinkState;
use super::supervisor::Session;
use super::tables::{link_name, now_ms};
use crate::definition::{Behavior, Change};
use crate::plan::drift;

const LOOK_AFTER_DDL: Duration = Duration::from_millis(100);
const FOLLOW_ALL: &str = "to follow it, set the sink's 'exclude.schema.changes' to [drop.table]";

impl Session<'_> {
    /// Handles what the capture has reported. Returns whether that has started it anew.
    pub(super) fn hear(&mut self) -> Result<bool> {
        let events = self.log.as_ref().map(|log| log.take_events()).unwrap_or_default();
        let is_news = |(_, event): &(usize, Event)| !matches!(event, Event::Emptied(_) | Event::Ddl);
        let named = Vec::from_iter(
            events.iter().map(|(at, event)| (link_name(&self.tables.links[*at].state), event)),
        );
        // What a new capture would not report again, since the progress passes it, is handled all the same.
        let is_restarted = events.iter().any(is_news) && self.look(true)?;
        let positions = (!events.is_empty())
            .then(|| self.tables.links.iter().map(|link| link_name(&link.state)).zip(0..));
        let positions = HashMap::<_, usize>::from_iter(positions.into_iter().flatten());
        for (name, event) in named {
            match (positions.get(&name), event) {
                (_, Event::Ddl) => self.next_look = self.next_look.min(Instant::now() + LOOK_AFTER_DDL),
                (Some(at), event) => self.judge(*at, event)?,
                (None, _) => {}
            }
        }
        Ok(is_restarted)
    }

    fn judge(&mut self, at: usize, event: &Event) -> Result<()> {
        let is_skipped = self.tables.skips(&self.tables.links[at]);
        self.tables.links[at].doubt_key_after(event, is_skipped);
        let (policy, LinkState { source, tolerated, .. }) =
            (&self.task.pipeline.policy, &self.tables.links[at].state);
        let has_ids = source.id != 0;
        let (cause, may_lack_rows) = match event {
            Event::Columns(logged) if !drift::fits(source, logged, tolerated) => {
                ("the log has rows with other columns".into(), false)
            }
            Event::ColumnDropped(name) if self.tables.links[at].had_in_key(name) => {
                (format!("its key's column '{name}' was replaced"), true)
            }
            Event::ColumnDropped(name)
                if source.columns.iter().any(|own| own.field.name.eq_ignore_ascii_case(name)) =>
            {
                (format!("its column '{name}' was dropped and added again"), false)
            }
            Event::IndexDropped(name)
                if source
                    .key_index
                    .as_ref()
                    .is_some_and(|own| own.name.to_lowercase() == name.to_lowercase()) =>
            {
                ("the index of its key was replaced or renamed".into(), true)
            }
            Event::Emptied(cause) if policy.behavior == Behavior::Exception => {
                return Err(refusal(&source.name, cause));
            }
            Event::Emptied(cause) if !policy.allows(Change::TruncateTable) => {
                let target = self.tables.links[at].target;
                let had_to_sweep = self.tables.targets[target].state.must_sweep;
                self.keep_rows(target, &source.name.clone(), cause)?;
                let link = &mut self.tables.links[at];
                link.state.last_change = Some((now_ms(), cause.clone()));
                if link.is_waiting() || had_to_sweep {
                    // Only its snapshot and a sweep would have had all that the log delivers meanwhile.
                    let name = link.state.source.name.clone();
                    self.say(format!(
                        "table '{name}' has lost rows before the job could read it again, so the kept rows may lack their last changes"
                    ));
                }
                return Ok(());
            }
            Event::Emptied(cause) => {
                // The rows that the target had before go with the table's.
                let target = self.tables.links[at].target;
                if self.tables.links.iter().filter(|link| link.target == target).count() > 1 {
                    self.reread(at, cause.clone(), true);
                    self.tables.reread_rivals(target);
                } else {
                    self.tables.targets[target].state.keeps_rows = false;
                }
                (cause.clone(), true)
            }
            Event::Doubt(cause) | Event::Rekeyed(cause) => (cause.clone(), true),
            Event::Unreadable(cause) => {
                self.warn_of_lost_deletes(at, cause);
                (cause.clone(), true)
            }
            Event::Rewritten(cause) => (cause.clone(), false),
            _ => return Ok(()),
        };
        // Without ids, the catalog does not tell whether a new column has values.
        self.tables.links[at].state.may_lack_columns = !has_ids;
        self.reread(at, cause, may_lack_rows);
        Ok(())
    }

    pub(super) fn reread(&mut self, at: usize, cause: String, may_lack_rows: bool) {
        let link = &mut self.tables.links[at];
        if !link.is_waiting() {
            notices::say(&format!("table '{}': {cause}; the job reads it again", link.state.source.name));
            link.state.last_change = Some((now_ms(), cause));
        }
        self.tables.reread(at, may_lack_rows);
    }

    pub(super) fn keep_rows(&mut self, at: usize, source: &TableName, cause: &str) -> Result<()> {
        let can_check =
            !self.tables.is_stream && !self.tables.are_shared && self.task.pipeline.copies_old_rows();
        let target = &mut self.tables.targets[at];
        target.pause();
        // The table or partition may have been empty, or only rewritten.
        if can_check && (!target.state.keeps_rows || target.may_keep_none.is_some()) {
            target.may_keep_none = Some(self.inspector.end()?);
        }
        (target.state.keeps_rows, target.state.must_sweep) = (true, false);
        let own = &target.state.name;
        notices::say(&format!(
            "table '{source}': {cause}, and '{own}' keeps those rows; `flott resync` removes them; {FOLLOW_ALL}"
        ));
        Ok(())
    }
}

pub(super) fn refusal(table: &TableName, cause: &str) -> Error {
    Error::configuration(format!("table '{table}': {cause}, and 'schema.change.behavior' is 'exception'"))
        .with_remedy("go on with 'evolve' or 'lenient'; nothing is lost meanwhile")
}
