//! A migration may give rows other keys without events, as `ALTER id TYPE bigint USING id + 1000` does. A target that is
//! not swept would then have each row twice. The catalog does not tell that from a plain widening, so the snapshot waits
//! for a check that the target has all keys of the table.

use std::collections::BTreeMap;

use flott_cdc::Event;
use flott_dataflow::notices;

use super::state::{KeyDoubt, LinkState};
use super::supervisor::Session;
use super::tables::Link;
use crate::plan::drift::Drift;

impl KeyDoubt {
    /// Of a table that its target has not got yet.
    pub(super) fn unread() -> Self {
        KeyDoubt { may_lack_rows: true, ..KeyDoubt::default() }
    }
}

impl Link {
    fn is_in_key(&self, column: &str) -> bool {
        self.conversion.key_columns.iter().any(|(_, own)| own == column)
    }

    fn note_new_keys(&mut self) {
        let doubt = &mut self.state.key_doubt;
        doubt.may_have_new_values = true;
        // The log's rows with a former name may have no key, and are then dropped.
        doubt.may_lack_rows |= !doubt.former_names.is_empty();
    }

    /// Other rows may pass its filter now.
    fn note_new_values(&mut self) {
        self.state.key_doubt.may_lack_rows |= self.conversion.has_filter;
    }

    /// Notes what the catalog tells.
    pub(super) fn doubt_key(&mut self, drift: &Drift) {
        for (old, new) in &drift.renamed {
            let has_taken_name =
                drift.dropped.contains(new) || drift.renamed.iter().any(|(other, _)| other == new);
            if self.is_in_key(new) && !has_taken_name {
                self.state.key_doubt.former_names.push(old.clone());
            }
        }
        for name in &drift.rewritten {
            if self.is_in_key(name) { self.note_new_keys() } else { self.note_new_values() }
        }
        if self.is_fresh {
            self.state.key_doubt = KeyDoubt::unread();
        }
    }

    /// Notes what the capture tells, which also knows of partitions and of the labels of enums.
    pub(super) fn doubt_key_after(&mut self, event: &Event, is_skipped: bool) {
        match event {
            Event::Rekeyed(_) => self.note_new_keys(),
            Event::Rewritten(_) => self.note_new_values(),
            Event::ColumnDropped(name) => self.state.key_doubt.may_have_new_values |= self.had_in_key(name),
            Event::Emptied(_) => self.state.key_doubt.may_lack_rows |= is_skipped,
            _ => {}
        }
    }

    /// Whether a column that the log names is one of its key, or has seemed to become one.
    pub(super) fn had_in_key(&self, column: &str) -> bool {
        let names = self.conversion.key_columns.iter().map(|(_, name)| name);
        names.chain(&self.state.key_doubt.former_names).any(|name| name.eq_ignore_ascii_case(column))
    }
}

impl Session<'_> {
    fn may_double(&self, link: &Link) -> bool {
        let tables = &self.tables;
        link.state.key_doubt.may_have_new_values
            && !tables.is_stream
            && (tables.are_shared || tables.targets[link.target].state.keeps_rows)
    }

    pub(super) fn awaits_key_check(&self, link: &Link) -> bool {
        let pipeline = &self.task.pipeline;
        let has_all_rows =
            pipeline.is_endless() && pipeline.copies_old_rows() && !link.state.key_doubt.may_lack_rows;
        has_all_rows && self.may_double(link)
    }

    /// For a link whose snapshot begins.
    pub(super) fn end_key_doubt(&mut self, at: usize) {
        if self.may_double(&self.tables.links[at]) {
            let LinkState { source, target, .. } = &self.tables.links[at].state;
            notices::say(&format!(
                "table '{}': a migration has rewritten its key while '{target}' may have lacked rows; \
                 if the key's values have changed, its rows now stand twice there",
                source.name
            ));
        }
        let doubt = &mut self.tables.links[at].state.key_doubt;
        *doubt = KeyDoubt { may_lack_rows: doubt.may_lack_rows, ..KeyDoubt::default() };
    }

    /// The targets whose migrations the log has passed.
    pub(super) fn due_key_checks(&self, position: Option<u64>) -> Vec<usize> {
        let mut is_due = BTreeMap::new();
        for link in self.tables.links.iter().filter(|link| self.awaits_key_check(link)) {
            *is_due.entry(link.target).or_insert(self.tables.targets[link.target].sweep.is_none()) &=
                link.after <= position;
        }
        is_due.into_iter().filter_map(|(at, is_due)| is_due.then_some(at)).collect()
    }
}
