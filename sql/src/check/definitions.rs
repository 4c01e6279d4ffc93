//! The dry run of statements that are no jobs. An object whose definition has an error is created as well as may be.

use std::collections::BTreeMap;

use flott_schema::sync::lock;
use flott_schema::{Error, ErrorCode, Result};
use flott_syntax::ast::{ObjectName, Spanned};
use flott_syntax::{
    Action, Command, Creation, Defined, Existing, Lifetime, Listing, Management, NewObject, ObjectKind,
    Position, TableChange, TableDefinition, Write,
};
use flott_types::options::find;

use super::catalogs::{open_up, remote_type, unknown_table};
use super::connectors::{Complaint, Lenient, UNKNOWN};
use super::dry_run::{DryRun, Origin};
use super::finding::Kind;
use crate::catalog::{Database, Definition, Entry, Path, Properties, Resolver, Space};
use crate::secrets;
use crate::settings::Resolved;

/// The table, view or function that a statement other than `CREATE` is about.
fn subject(action: &Action) -> Option<&ObjectName> {
    match action {
        Action::Drop { name, .. }
        | Action::Rename { name, .. }
        | Action::AlterTable { name, .. }
        | Action::Partitions { name, .. }
        | Action::Call(name, _)
        | Action::Analyze(name)
        | Action::DescribeFunction(name)
        | Action::ShowCreate(_, name)
        | Action::Show(Listing::Columns(name), _) => Some(name),
        _ => None,
    }
}

/// The database that a statement is about.
fn container(action: &Action) -> Option<&ObjectName> {
    match action {
        Action::Database(name, _)
        | Action::ShowIn(Listing::Functions | Listing::UserFunctions, name, _)
        | Action::UseDatabase(name)
        | Action::Show(Listing::Tables(Some(name)) | Listing::Views(Some(name)), _) => Some(name),
        _ => None,
    }
}

fn table_of(creation: &mut Creation) -> Option<&mut TableDefinition> {
    match &mut creation.object {
        NewObject::Table(table) | NewObject::TableLike(table, _) | NewObject::TableAs(table, _) => {
            Some(table)
        }
        _ => None,
    }
}

impl DryRun {
    fn path(&self, kind: ObjectKind, name: &ObjectName) -> Option<Path> {
        self.session.catalogs.current.object(Space::of(kind), name).ok()
    }

    fn is_remote(&self, database: &Database) -> bool {
        remote_type(&self.session.catalogs, &database.catalog).is_some()
    }

    fn assume_database(&self, database: &Database) {
        if let Ok(store) = self.session.catalogs.store(&database.catalog) {
            // It is in memory, which does not fail.
            let _ = store.put_database(&database.name, Properties::default());
        }
    }

    /// Makes a statement independent of this machine, of servers and of earlier files.
    pub(super) fn prepare(&mut self, command: &mut Command) {
        let current = &self.session.catalogs.current;
        if let Some(database) = container(&command.action).and_then(|name| current.other(name).ok())
            && self.is_remote(&database)
        {
            self.assume_database(&database);
        }
        let keys = || BTreeMap::from_iter(command.option_keys());
        let keys = if command.action.is_plain() { BTreeMap::new() } else { keys() };
        let creations: Vec<&mut Creation> = match &mut command.action {
            Action::Create(creation) => vec![creation],
            Action::Writes(writes) => writes
                .iter_mut()
                .filter_map(|write| if let Write::Create(one) = write { Some(&mut **one) } else { None })
                .collect(),
            Action::AlterTable { name, change: TableChange::Set(options), .. } => {
                let label = self.path(ObjectKind::Table, name).map(|path| path.label()).unwrap_or_default();
                let origin = self.origins.entry(label).or_default();
                origin.keys.extend(keys.clone());
                origin.complaints.clear();
                return self.prepare_options(options, &keys);
            }
            Action::Catalog(_, Management::Create { options, .. }) => {
                return self.prepare_options(options, &keys);
            }
            _ => Vec::new(),
        };
        for creation in creations {
            let Some(path) = self.path(creation.kind(), creation.name()) else { continue };
            if self.is_remote(&path.database) {
                self.assume_database(&path.database);
            }
            let key = (Space::of(creation.kind()), path.clone());
            if self.inherited.remove(&key) && creation.existing == Existing::Refuse {
                creation.existing = Existing::Replace;
            }
            self.created.insert(key);
            let mut origin = Origin { name: Position::at(creation.name().span()), ..Origin::default() };
            if let NewObject::TableLike(_, like) = &creation.object
                && let Some(source) = self
                    .path(ObjectKind::Table, &like.source)
                    .and_then(|path| self.origins.get(&path.label()))
            {
                origin.keys = source.keys.clone();
            }
            let is_kept = creation.existing == Existing::Keep && self.origins.contains_key(&path.label());
            if let Some(table) = table_of(creation).filter(|_| !is_kept) {
                self.prepare_options(&mut table.options, &keys);
                origin.keys.extend(keys.clone());
                lock(&self.log).used.remove(&path.label());
                self.origins.insert(path.label(), origin);
            }
        }
    }

    fn prepare_options(
        &mut self,
        options: &mut BTreeMap<String, String>,
        keys: &BTreeMap<String, flott_syntax::Span>,
    ) {
        let place = |key: &String| keys.get(key).copied().and_then(Position::at);
        for (key, value) in options.iter_mut() {
            // The machine that checks a script need not have its secrets.
            if let Err(error) = secrets::expand(key, value) {
                self.say(Kind::Environment, &error, place(key));
                *value = "${unknown}".into();
            }
        }
        let Some(name) = options.get("connector") else { return };
        let connectors = &mut self.session.catalogs.connectors;
        let Some(declared) = connectors.iter().find(|one| one.name() == name).map(|one| one.options()) else {
            return connectors.push(Lenient::absent(name, &self.real_connectors, &self.log));
        };
        for key in options.keys().filter(|key| find(&declared, key).is_some_and(|spec| spec.is_ignored())) {
            self.say(
                Kind::Ignored,
                &ErrorCode::NoEffect.error(format!("the option '{key}' has no effect")).about(key),
                place(key),
            );
        }
    }

    /// A `CREATE TABLE` that has lost some columns or options to syntax errors.
    pub(super) fn partial(&mut self, mut command: Command) {
        match &mut command.action {
            Action::Create(creation) => {
                table_of(creation).into_iter().for_each(open_up);
                self.statement(command, false);
            }
            Action::Writes(writes) if let [Write::Create(creation)] = &writes[..] => {
                self.stand_in(Defined::Object(ObjectKind::Table), creation.name());
            }
            _ => {}
        }
    }

    pub(super) fn manage(&mut self, command: &Command, settings: &Resolved) {
        let (action, current) = (&command.action, self.session.catalogs.current.clone());
        let result = self.dispatch(command);
        if let Action::Create(creation) = action {
            match result {
                Ok(()) => self.probe(creation, settings),
                Err(error) => self.failed(creation, &error, settings),
            }
            return;
        }
        let Err(error) = result else { return };
        let database =
            subject(action).and_then(|name| Some(current.object(Space::Relations, name).ok()?.database));
        let database = database.or_else(|| current.other(container(action)?).ok());
        if database.is_some_and(|database| self.is_remote(&database)) {
            return self.say(
                Kind::NotChecked,
                &ErrorCode::Caution
                    .error("only the server of its catalog can tell whether this statement runs"),
                None,
            );
        }
        match action {
            Action::Catalog(name, Management::Create { .. }) if error.code() != ErrorCode::AlreadyExists => {
                self.obstacle(&error, Kind::BadOption);
                self.stand_in(Defined::Catalog, &ObjectName::from(vec![name.clone()]));
            }
            Action::Set(Some((_, value))) if value.contains("${") => {}
            Action::Set(_) | Action::Reset(_) => self.obstacle(&error, Kind::BadOption),
            // What follows would look for its tables in the wrong place.
            Action::UseCatalog(name) | Action::UseDatabase(name) => {
                self.obstacle(&error, Kind::InvalidStatement);
                let is_catalog = matches!(action, Action::UseCatalog(_));
                if error.suggestion().is_none() {
                    self.stand_in(if is_catalog { Defined::Catalog } else { Defined::Database }, name);
                    let _ = self.dispatch(command);
                }
            }
            _ => self.obstacle(&error, Kind::InvalidStatement),
        }
    }

    /// Notes what the connector has against a new table both as a source and as a sink.
    fn probe(&mut self, creation: &Creation, settings: &Resolved) {
        let catalogs = &self.session.catalogs;
        let Ok(entry) = catalogs.named_of_kind(ObjectKind::Table, creation.name()) else { return };
        let (Ok(Entry { definition: Definition::Table(table), path, .. }), ObjectKind::Table) =
            (entry.with_values(secrets::expand), creation.kind())
        else {
            return;
        };
        let name = table.options.get("connector");
        let Some(connector) =
            catalogs.connectors.iter().find(|one| Some(one.name()) == name.map(String::as_str))
        else {
            return;
        };
        let (resolver, was_used) = (Resolver::new(catalogs), lock(&self.log).used.contains(&path.label()));
        let complaints = |is_written| -> Vec<Complaint> {
            if let Ok(info) = resolver.planner(settings).table_info(&table, is_written) {
                let _ = if is_written {
                    connector.write(&info).map(drop)
                } else {
                    connector.scan(&info).map(drop)
                };
            }
            std::mem::take(&mut lock(&self.log).complaints)
        };
        let (mut read, written) = (complaints(false), complaints(true));
        let cannot = |all: &[Complaint]| {
            all.iter()
                .any(|one| matches!(one.error.code(), ErrorCode::WrongDirection | ErrorCode::MetadataType))
        };
        if cannot(&read) && !cannot(&written) {
            read = written;
        } else if !cannot(&written) {
            read.retain(|one| {
                written
                    .iter()
                    .any(|other| other.key == one.key && other.error.to_string() == one.error.to_string())
            });
        }
        if !was_used {
            lock(&self.log).used.remove(&path.label());
        }
        self.origins.entry(path.label()).or_default().complaints = read;
    }

    fn failed(&mut self, creation: &Creation, error: &Error, settings: &Resolved) {
        let (kind, name) = (creation.kind(), creation.name());
        let definition = match creation.object.clone() {
            _ if error.code() == ErrorCode::AlreadyExists => None,
            NewObject::Table(table) => Some(Definition::Table(table.into())),
            NewObject::View(view) => Some(Definition::View(view, self.session.catalogs.current.clone())),
            _ => None,
        };
        let entry = definition
            .zip(self.path(kind, name))
            .map(|(definition, path)| Entry::new(path, definition, creation.notes.clone()));
        let resolver = Resolver::new(&self.session.catalogs);
        let survey = entry
            .as_ref()
            .and_then(|entry| Some(resolver.planner(settings).survey_definition(entry.object().ok()?)));
        if survey.is_none_or(|survey| self.surveyed(survey)) {
            self.obstacle(error, Kind::InvalidStatement);
        }
        match entry {
            // Its uses find the same errors at the same places.
            Some(entry) => {
                _ = self.put(Entry { is_temporary: creation.lifetime != Lifetime::Permanent, ..entry })
            }
            None => self.stand_in(Defined::Object(kind), name),
        }
    }

    fn put(&self, entry: Entry) -> Result<()> {
        let catalogs = &self.session.catalogs;
        match catalogs.database(&entry.path.database) {
            Ok(store) if !entry.is_temporary => store.put(entry),
            _ => catalogs.temporary.put(entry),
        }
    }

    /// Creates an object of which only the name is known, unless there is one.
    pub(super) fn stand_in(&mut self, defined: Defined, name: &ObjectName) {
        let catalogs = &self.session.catalogs;
        let last = name.0.last().and_then(|part| part.as_ident()).map_or("", |part| &part.value);
        match defined {
            Defined::Object(ObjectKind::Function) => _ = self.lost_functions.insert(last.to_lowercase()),
            Defined::Object(kind) => {
                let Some(path) = self.path(kind, name) else { return };
                if catalogs.get(Space::Relations, &path).is_ok_and(|found| found.is_some()) {
                    return;
                }
                let text = format!("CREATE VIEW v AS SELECT NULL AS `{}`", flott_planner::OPAQUE);
                let view = || {
                    Entry::parsed(path.clone(), &self.session.parse("", &text)?, Some(path.database.clone()))
                };
                let entry = if kind == ObjectKind::View { view() } else { Ok(unknown_table(path.clone())) };
                let _ = entry.and_then(|entry| self.put(entry));
            }
            Defined::Database => {
                catalogs.current.other(name).iter().for_each(|database| self.assume_database(database))
            }
            Defined::Catalog if catalogs.properties(last).is_ok() => {}
            Defined::Catalog => {
                _ = catalogs.put(
                    last,
                    Properties { comment: None, options: [("type".into(), UNKNOWN.into())].into() },
                );
            }
        }
    }
}
