//! Tells a pipeline what a statement may have done to the rows of its tables.

use flott_cdc::Event;
use flott_connectors::change::untyped::is_copy_of_tool;

use super::super::check::logs_cascades;
use super::super::schema::{Alteration, Layout, Statement, TableName, same_name};
use super::Log;

impl Log<'_> {
    pub(super) fn is_followed(&self) -> bool {
        self.outbox.capture.tables[0].follower.is_some()
    }

    pub(super) fn report(&self, name: &TableName, event: Event) {
        for scan in self.scans_of(name) {
            self.outbox.capture.tables[scan].report(|| event.clone());
        }
    }

    pub(super) fn doubt(&self, name: &TableName, cause: &str) {
        self.report(name, Event::Doubt(cause.into()));
    }

    /// Call it before the statement changes any layout.
    pub(super) fn report_statement(&self, statement: &Statement, is_lenient: bool) {
        self.outbox.capture.tables[0].report(|| Event::Ddl);
        let replaced = |name: &TableName| self.doubt(name, "another table has taken its name");
        // It may be the same table, whose deletes under its other name were not read.
        let renamed = |from: &TableName, to: &TableName| match is_copy_of_tool(&from.table) {
            true => replaced(to),
            false => {
                self.report(to, Event::Unreadable("the table that has its name now had another name".into()))
            }
        };
        match statement {
            Statement::Truncate(name) => self.report(name, Event::Emptied("it was truncated".into())),
            Statement::Create { table, if_missing, .. }
                if !if_missing || !self.outbox.progress.layouts.contains_key(table) =>
            {
                replaced(table)
            }
            Statement::Rename(pairs) => pairs.iter().for_each(|(from, to)| renamed(from, to)),
            Statement::Alter(name, alterations) => {
                self.report(name, Event::Altered);
                let layout = self.outbox.progress.layout(name).map(|layout| &**layout);
                let is_lenient = is_lenient || alterations.contains(&Alteration::IgnoresErrors);
                for alteration in alterations {
                    match alteration {
                        Alteration::RenameTable(to) => renamed(name, to),
                        Alteration::Drop(column) => self.report(name, Event::ColumnDropped(column.clone())),
                        Alteration::DropIndex(index) => self.report(name, Event::IndexDropped(index.clone())),
                        // It may be gone by the time that the catalog is read.
                        Alteration::AddsCascade if !logs_cascades(&self.server) => {
                            self.doubt(name, "a foreign key of it has cascaded without events")
                        }
                        Alteration::ReorganizesLists => {
                            self.doubt(name, "its partitions have other lists of values")
                        }
                        Alteration::MovesRows(None) => {
                            self.report(name, Event::Emptied("ALTER TABLE has removed rows".into()))
                        }
                        Alteration::MovesRows(Some(other)) => [name, other]
                            .into_iter()
                            .for_each(|name| self.doubt(name, "it has exchanged a partition")),
                        // A key may have changed too.
                        Alteration::Change { .. }
                        | Alteration::Charset { .. }
                        | Alteration::AddsPrimaryKey(_)
                        | Alteration::Unknown => rewrite(alteration, layout, is_lenient)
                            .iter()
                            .for_each(|cause| self.doubt(name, cause)),
                        _ => rewrite(alteration, layout, is_lenient)
                            .into_iter()
                            .for_each(|cause| self.report(name, Event::Rewritten(cause))),
                    }
                }
            }
            _ => {}
        }
    }
}

/// How an alteration may have changed values.
fn rewrite(alteration: &Alteration, layout: Option<&Layout>, is_lenient: bool) -> Option<String> {
    match alteration {
        Alteration::Add { column, is_filled: true, .. } => {
            Some(format!("its new column '{}' has a default", column.name))
        }
        Alteration::RenameColumn(old, _) => Some(format!("its column '{old}' was renamed")),
        Alteration::Change { old, column, is_generated, .. } => {
            let after = layout.and_then(|layout| layout.altered(std::slice::from_ref(alteration)));
            let versions = layout
                .and_then(|layout| layout.column(old))
                .zip(after.as_ref().and_then(|new| new.column(old)));
            let keeps_values = versions.is_some_and(|(old, new)| {
                // A target may hold the text of a value, or something that is computed from it.
                let keeps_text = old.widens_to(new) && !old.pads_to(new);
                keeps_text
                    && old.strict_loss(new, true).is_none()
                    && !(is_lenient && (old.lenient_loss(new).is_some() || old.may_outgrow(new)))
                    && !alteration.pads(layout)
            });
            (*is_generated || !same_name(old, &column.name) || !keeps_values)
                .then(|| format!("ALTER TABLE has rewritten its column '{old}'"))
        }
        Alteration::AddsPrimaryKey(key) => {
            let had_nulls =
                |name: &&String| layout.and_then(|old| old.column(name)).is_none_or(|old| old.may_be_null);
            let name = key.iter().find(had_nulls).filter(|_| is_lenient)?;
            Some(format!("its new primary key has replaced NULL in the column '{name}'"))
        }
        Alteration::Charset { converts: true, .. } => Some("its text has another character set now".into()),
        Alteration::Unknown => Some("it was altered in a way that Flott does not know".into()),
        _ => None,
    }
}
