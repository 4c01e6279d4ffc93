//! Statements in the log. Those that change a captured table without events for its rows are errors.

use std::sync::Arc;

use flott_cdc::Event;
use flott_cdc::{Origin, Startup};
use flott_connectors::change::untyped::is_copy_of_tool;
use flott_dataflow::notices;
use flott_schema::{Error, Result};
use flott_types::{Column, Type};

use super::super::catalog;
use super::super::dump::START_ANEW;
use super::super::progress::{Copied, Progress};
use super::super::schema::{Alteration, Body, Definition, Layout, Statement, TableName, same_name};
use super::Log;

const BY_DROP: &str = "by DROP TABLE";

impl Log<'_> {
    pub(super) fn statement(&mut self, statement: Statement, is_lenient: bool) -> Result<()> {
        let open = self.open.get_or_insert_default();
        match statement {
            Statement::Begin => open.has_begun = true,
            Statement::XaStart => {
                open.has_begun = true;
                self.prepared.collect(true);
            }
            Statement::Commit => open.has_begun = false,
            Statement::Savepoint(name) => {
                open.savepoints.insert(name.clone(), open.all_rows);
                self.prepared.mark(name);
            }
            // The server logs these only if the transaction has also changed what it cannot roll back.
            Statement::RollbackTo(name)
                if open.savepoints.get(&name).copied().unwrap_or_default() == open.all_rows =>
            {
                self.prepared.roll_back_to(&name);
            }
            Statement::Rollback if open.all_rows == 0 => {
                open.has_begun = false;
                self.prepared.collect(false);
            }
            Statement::Rollback | Statement::RollbackTo(_) => {
                return Err(self.taken_back("was rolled back after more than 128 MiB of changes"));
            }
            Statement::XaCommit(xid) => {
                open.has_begun = false;
                self.replay(&xid)?;
            }
            Statement::XaRollback(xid) => {
                open.has_begun = false;
                self.prepared.take(&xid);
            }
            Statement::Write(tables) => self.refuse_write(&tables)?,
            Statement::Other => {}
            definition => {
                // The rows before it must reach the job even if this fails it.
                self.send()?;
                if self.is_followed() {
                    self.report_statement(&definition, is_lenient);
                }
                self.define(definition, is_lenient)?;
                self.tables.tidy(true);
            }
        }
        if self.open.as_ref().is_some_and(|open| open.has_begun) { Ok(()) } else { self.commit() }
    }

    /// The scans that may have sent rows of a table, or are about to. Those of a pipeline get reports instead.
    fn readers(&self, name: &TableName) -> Vec<usize> {
        let is_exempt = self.outbox.progress.skips_before_ms.is_some() || self.is_followed();
        if is_exempt { Vec::new() } else { self.scans_of(name) }
    }

    fn refuse_write(&mut self, tables: &[TableName]) -> Result<()> {
        if self.is_followed() {
            tables.iter().for_each(|name| {
                self.report(
                    name,
                    Event::Unreadable("a change was logged as a statement, without its rows".into()),
                )
            });
        }
        let Some(name) = tables.iter().find(|name| !self.readers(name).is_empty()) else { return Ok(()) };
        Err(Error::configuration(format!(
            "a change of '{name}' after {} was logged as a statement, without its rows; every session that writes it needs binlog_format = ROW; then {START_ANEW}",
            self.position()
        )))
    }

    fn define(&mut self, statement: Statement, is_lenient: bool) -> Result<()> {
        let before = self.outbox.progress.clone();
        match statement {
            Statement::Truncate(name) => self.empty(&name, "")?,
            Statement::Drop(names) => names.iter().try_for_each(|name| self.drop_table(name))?,
            Statement::DropDatabase(database) => {
                let met =
                    before.tables.values().flat_map(|tables| tables.keys()).chain(before.layouts.keys());
                met.filter(|name| name.database == database).try_for_each(|name| self.drop_table(name))?
            }
            Statement::Create { table, if_missing: true, .. } if before.layouts.contains_key(&table) => {}
            Statement::Create { table, body, if_missing, replaces } => {
                if replaces {
                    self.drop_table(&table)?;
                } else if !if_missing || self.server.is_mariadb {
                    // The table of this name may have been renamed.
                    self.empty(&table, "by RENAME TABLE and CREATE TABLE")?;
                }
                let layout = match body {
                    // MySQL also logs it if the table exists.
                    _ if if_missing
                        && !self.server.is_mariadb
                        && before.tables.values().any(|met| met.contains_key(&table)) =>
                    {
                        None
                    }
                    Body::Columns(layout) => Some(Arc::new(layout)),
                    Body::Like(other) => before.layout(&other).cloned(),
                    Body::Unknown => None,
                };
                // Tools for online changes build their copy under such a name.
                if table.table.starts_with('_')
                    || is_copy_of_tool(&table.table)
                    || !self.scans_of(&table).is_empty()
                {
                    self.outbox.progress.set_layout(&table, layout);
                }
                for scan in self.scans_of(&table) {
                    let id = &self.outbox.capture.tables[scan].id;
                    self.outbox.progress.tables_of(id).entry(table.clone()).or_insert(Copied::All);
                }
            }
            Statement::Rename(pairs) => self.rename(&pairs, &before)?,
            Statement::Alter(name, alterations) => {
                self.alter(&name, &alterations, &before)?;
                let is_lenient = is_lenient || alterations.contains(&Alteration::IgnoresErrors);
                if is_lenient {
                    self.compare_lenient(&name, &alterations, &before)?;
                }
                self.doubt_generated(&name, &alterations, &before)?;
                self.compare_generated(&name, &alterations, &before, is_lenient)?;
                for alteration in alterations {
                    if let Alteration::RenameTable(to) = alteration {
                        self.rename(&[(name.clone(), to)], &before)?;
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// A table loses rows without events.
    fn empty(&mut self, name: &TableName, by: &str) -> Result<()> {
        let (progress, origin) = (&self.outbox.progress, Origin::new(&name.database, None, &name.table, 0));
        for scan in self.readers(name).into_iter().map(|at| &self.outbox.capture.tables[at]) {
            let has_rows = match progress.copied(&scan.id, name) {
                None | Some(Copied::Nothing) => false,
                // From an earlier position, a table may be emptied before its first row.
                Some(_) => scan.startup == Startup::Initial || progress.layouts.contains_key(name),
            };
            let is_shard = !(scan.namespace.is_name() && scan.pattern.is_name());
            if has_rows && by == BY_DROP && is_shard && progress.copied(&scan.id, name) == Some(&Copied::All)
            {
                notices::say(&format!("the table '{name}' was dropped; the job keeps its rows"));
            } else if has_rows {
                scan.truncated(&origin).map_err(|error| if by.is_empty() { error } else { error.at(by) })?;
            }
        }
        self.must_replan |= self.copies.has(name);
        Ok(())
    }

    fn drop_table(&mut self, name: &TableName) -> Result<()> {
        self.empty(name, BY_DROP)?;
        self.forget(name);
        Ok(())
    }

    fn forget(&mut self, name: &TableName) {
        let progress = &mut self.outbox.progress;
        if progress.layouts.contains_key(name) {
            Arc::make_mut(&mut progress.layouts).remove(name);
        }
        if progress.tables.values().any(|tables| tables.contains_key(name)) {
            Arc::make_mut(&mut progress.tables).values_mut().for_each(|tables| drop(tables.remove(name)));
        }
    }

    fn alter(&mut self, name: &TableName, alterations: &[Alteration], before: &Progress) -> Result<()> {
        if let Some(layout) = before.layout(name) {
            self.outbox.progress.set_layout(name, layout.altered(alterations).map(Arc::new));
        }
        for alteration in alterations {
            let lost = match alteration {
                Alteration::MovesRows(other) => {
                    [name]
                        .into_iter()
                        .chain(other)
                        .try_for_each(|name| self.empty(name, "by ALTER TABLE"))?;
                    continue;
                }
                Alteration::ReorganizesLists if !self.readers(name).is_empty() => {
                    notices::say(&format!(
                        "the partitions of '{name}' have other lists of values; if a value was left out, the server has deleted its \
                         rows without events, and the job keeps them"
                    ));
                    continue;
                }
                Alteration::Drop(old) | Alteration::RenameColumn(old, _) => old,
                Alteration::Change { old, column, .. } if !same_name(old, &column.name) => old,
                Alteration::Change { old, is_generated: true, .. }
                    if self.columns_read(name).iter().any(|read| same_name(read, old)) =>
                {
                    return Err(Error::configuration(format!(
                        "the generated column '{old}' of '{name}' was defined anew, which changes its values without events"
                    ))
                    .with_remedy(format!("remove it from the query, or {START_ANEW}")));
                }
                Alteration::Change { old, .. }
                    if alteration.pads(before.layout(name).map(|layout| &**layout))
                        && self.columns_read(name).iter().any(|read| same_name(read, old)) =>
                {
                    return Err(Error::configuration(format!(
                        "the column '{old}' of '{name}' was converted with PAD_CHAR_TO_FULL_LENGTH, which adds spaces without events"
                    ))
                    .with_remedy(format!("remove it from the query, or {START_ANEW}")));
                }
                _ => continue,
            };
            if self.columns_read(name).iter().any(|read| same_name(read, lost)) {
                return Err(lost_column(name, lost));
            }
        }
        self.must_replan |= self.copies.has(name);
        self.compare(name, before.layout(name).map(|layout| &**layout), self.may_copy(alterations))
    }

    /// MySQL works in place unless it is told otherwise, or another change needs a copy.
    fn may_copy(&self, alterations: &[Alteration]) -> bool {
        self.server.is_mariadb || alterations.len() > 1
    }

    fn declared(&self, name: &TableName) -> impl Iterator<Item = &Column> {
        self.readers(name).into_iter().flat_map(|at| &self.outbox.capture.tables[at].columns)
    }

    fn columns_read(&self, name: &TableName) -> Vec<String> {
        self.declared(name)
            .filter(|column| column.ty != Type::Null)
            .map(|column| column.name.clone())
            .collect()
    }

    /// Fails if the values that a query has read may have changed with the layout.
    fn compare(&self, name: &TableName, old: Option<&Layout>, copies: bool) -> Result<()> {
        let (Some(old), Some(new)) = (old, self.outbox.progress.layout(name)) else { return Ok(()) };
        for read in self.columns_read(name) {
            // The text of a time or a decimal shows all digits of its type.
            let is_text = self.declared(name).any(|own| own.name == read && own.ty == Type::String);
            match (old.column(&read), new.column(&read)) {
                (Some(_), None) => return Err(lost_column(name, &read)),
                (Some(old), Some(new)) if let Some(loss) = old.strict_loss(new, copies) => {
                    return Err(Error::configuration(format!(
                        "the column '{read}' of '{name}' was made {loss} without events"
                    ))
                    .with_remedy(format!("remove it from the query, or {START_ANEW}")));
                }
                // There, it is another name for LONGTEXT.
                (Some(old), Some(new)) if self.server.is_mariadb && old.is_text() && new.ty == "json" => {}
                (Some(old), Some(new))
                    if !old.widens_to(new) || is_text && old.ty != "bit" && old.pads_to(new) =>
                {
                    return Err(Error::configuration(format!(
                        "the column '{read}' of '{name}' was changed from {} to {}, which may change its values without events",
                        old.type_text(),
                        new.type_text()
                    ))
                    .with_remedy(format!("remove it from the query, or {START_ANEW}")));
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn compare_lenient(&self, name: &TableName, alterations: &[Alteration], before: &Progress) -> Result<()> {
        let (Some(old), Some(new)) = (before.layout(name), self.outbox.progress.layout(name)) else {
            return Ok(());
        };
        let scans = self.readers(name).into_iter().map(|at| &self.outbox.capture.tables[at]);
        // The server refuses a change that would make two keys equal.
        let keys =
            Vec::from_iter(scans.flat_map(|scan| scan.primary_key.iter().map(|at| &scan.columns[*at].name)));
        for read in self.columns_read(name).into_iter().filter(|read| !keys.contains(&read)) {
            // `CONVERT TO` chooses a larger type by itself.
            let is_changed =
                |one: &Alteration| matches!(one, Alteration::Change { old, .. } if same_name(old, &read));
            let loss = |(old, new): (&Definition, &Definition)| {
                let may_cut = alterations.iter().any(is_changed) && old.may_outgrow(new);
                old.lenient_loss(new).or(may_cut.then_some("more bytes for each character"))
            };
            if let Some(loss) = old.column(&read).zip(new.column(&read)).and_then(loss) {
                return Err(Error::configuration(format!(
                    "the column '{read}' of '{name}' was given {loss} without strict mode, which may change its values without events"
                ))
                .with_remedy(format!("remove it from the query, or {START_ANEW}")));
            }
        }
        Ok(())
    }

    /// A copy of a table computes its generated columns anew, in the time zone of its own session. A text that is redefined may
    /// have another collation, which no layout has.
    fn doubt_generated(
        &mut self,
        name: &TableName,
        alterations: &[Alteration],
        before: &Progress,
    ) -> Result<()> {
        let copies = |one: &Alteration| {
            matches!(
                one,
                Alteration::Change { .. } | Alteration::Copies | Alteration::Charset { converts: true, .. }
            )
        };
        let copied = before.layout(name).filter(|_| alterations.iter().any(copies));
        let instants =
            copied.iter().flat_map(|layout| &layout.columns).filter(|column| column.ty == "timestamp");
        let texts = alterations.iter().filter_map(|one| match one {
            Alteration::Change { column, .. } if column.is_text() => {
                Some((&column.name, "with another collation"))
            }
            _ => None,
        });
        let doubts =
            Vec::from_iter(instants.map(|column| (&column.name, "in another time zone")).chain(texts));
        if doubts.is_empty() || self.scans_of(name).is_empty() {
            return Ok(());
        }
        self.server.revive()?;
        let (generated, read) = (catalog::generated(&mut self.server, name)?, self.columns_read(name));
        for column in generated {
            let is_input = |(input, _): &&(&String, _)| column.inputs.iter().any(|own| same_name(own, input));
            let Some((_, how)) = doubts.iter().find(is_input) else { continue };
            let cause = format!("ALTER TABLE may have computed its column '{}' {how}", column.name);
            if self.is_followed() {
                self.doubt(name, &cause);
            } else if read.iter().any(|read| same_name(read, &column.name)) {
                notices::say(&format!("table '{name}': {cause}; if so, {START_ANEW}"));
            }
        }
        Ok(())
    }

    /// Fails if the query reads a generated column whose inputs may have changed. Only the catalog names those.
    fn compare_generated(
        &mut self,
        name: &TableName,
        alterations: &[Alteration],
        before: &Progress,
        is_lenient: bool,
    ) -> Result<()> {
        let (Some(old), Some(new)) = (before.layout(name), self.outbox.progress.layout(name)) else {
            return Ok(());
        };
        // Each with whether only its text changes.
        let change = |alteration: &Alteration| {
            let Alteration::Change { old: former, column, is_generated, .. } = alteration else {
                return None;
            };
            let (old, new) = old.column(former).zip(new.column(&column.name))?;
            let loss = old
                .strict_loss(new, self.may_copy(alterations))
                .or(old.lenient_loss(new).filter(|_| is_lenient));
            let keeps_values = !is_generated
                && (old.widens_to(new) || !is_lenient && old.never_rounds_to(new))
                && loss.is_none();
            (!keeps_values || old.pads_to(new)).then(|| (new.name.clone(), keeps_values))
        };
        let (mut changed, read) =
            (Vec::from_iter(alterations.iter().filter_map(change)), self.columns_read(name));
        if changed.is_empty() || read.is_empty() {
            return Ok(());
        }
        self.server.revive()?;
        // A generated column can name only the generated columns before it.
        for column in catalog::generated(&mut self.server, name)? {
            let is_input = |(input, keeps_values): &&(String, bool)| {
                (column.is_text || !keeps_values) && column.inputs.iter().any(|own| same_name(own, input))
            };
            let Some((input, _)) = changed.iter().find(is_input) else { continue };
            if read.iter().any(|read| same_name(read, &column.name)) {
                return Err(Error::configuration(format!(
                    "the generated column '{}' of '{name}' is computed from '{input}', whose values may have changed without events",
                    column.name
                ))
                .with_remedy(format!("remove it from the query, or {START_ANEW}")));
            }
            changed.push((column.name, false));
        }
        Ok(())
    }

    /// Tables are followed by name. One that takes the name of another has its rows only if a tool has copied them.
    fn rename(&mut self, pairs: &[(TableName, TableName)], before: &Progress) -> Result<()> {
        let scans = &self.outbox.capture.tables;
        for (from, to) in pairs {
            let layout = self.outbox.progress.layout(from).cloned();
            if self.outbox.progress.layouts.contains_key(from) {
                Arc::make_mut(&mut self.outbox.progress.layouts).remove(from);
            }
            if to.table.starts_with('_') || !self.scans_of(to).is_empty() {
                self.outbox.progress.set_layout(to, layout);
            }
            for scan in self.scans_of(to).into_iter().map(|at| &scans[at]) {
                // A restored job finds the new name in the catalog before it reads this statement.
                let has_rows =
                    |name| before.copied(&scan.id, name).is_some_and(|copied| *copied != Copied::Nothing);
                let is_kept =
                    pairs.iter().any(|(old, new)| old == to && catalog::captures(scan, before, new));
                if has_rows(to) && !is_kept && scan.follower.is_none() {
                    if is_copy_of_tool(&from.table) || has_rows(from) {
                        notices::say(&format!(
                            "'{from}' has taken the name of '{to}', and is taken to have the same rows"
                        ));
                    } else if scan.skips_truncations() || !scan.holds_table() {
                        notices::say(&format!(
                            "'{from}' has taken the name of '{to}'; the job keeps the old rows, and lacks the new"
                        ));
                    } else {
                        return Err(Error::configuration(format!("'{from}' has taken the name of '{to}', and the log does not show how their rows differ"))
                            .with_remedy(format!("{START_ANEW}, or if they are equal, set 'scan.on-truncate' = 'skip'")));
                    }
                    continue;
                }
                let unread = if scan.startup == Startup::Initial { Copied::Nothing } else { Copied::All };
                let copied = before.copied(&scan.id, from).cloned().unwrap_or(unread);
                self.must_replan |= copied != Copied::All;
                let met = self.outbox.progress.tables_of(&scan.id);
                met.insert(to.clone(), copied);
                // Its rows live on under the new name, so another table may take the old one.
                if !pairs.iter().any(|pair| pair.1 == *from) {
                    met.remove(from);
                }
            }
            if !self.readers(from).is_empty()
                && !pairs.iter().any(|pair| pair.1 == *from)
                && self.scans_of(to).is_empty()
            {
                notices::say(&format!(
                    "'{from}' was renamed to '{to}', which is not captured; the job keeps its rows"
                ));
            }
            self.must_replan |= self.copies.has(from) || self.copies.has(to);
        }
        pairs.iter().try_for_each(|(_, to)| self.compare(to, before.layout(to).map(|layout| &**layout), true))
    }
}

fn lost_column(table: &TableName, column: &str) -> Error {
    Error::configuration(format!(
        "the column '{column}' of '{table}' was dropped or renamed, but the query reads it"
    ))
    .with_remedy(format!("remove it from the query, or {START_ANEW}"))
}
