//! What a client sends to executors: the plan.
//!
//! It travels in the job's configuration, since other users of a host can read a program's arguments.
//! Coordinators store it with the job, and a worker hands a large one over as a file.

use std::collections::BTreeMap;

use flott::internal::PreparedJob;
use flott::internal::coordinator::sql_description::{DESCRIPTION_KEY, SQL_KEY};
use flott_planner::Plan;
use flott_schema::config::Configuration;
use flott_schema::job::ROLLBACK_KEY;
use flott_schema::{Error, Result};
use flott_syntax::{Action, NewObject};
use serde::{Deserialize, Serialize};

use crate::catalog::{Database, Definition, Entry, Path, Resolver, Space};
use crate::remote::RemoteSink;
use crate::session::Session;
use crate::settings::{Pairs, Resolved};
use crate::statement::{Statement, job};
use crate::{ddl, describe};

/// For a job's whole configuration. Without Base64, the plan then fits the 2 MiB of a finished task's snapshot.
const MAX_BYTES: usize = 2400 << 10;
/// What workers of 0.1.2 and earlier can pass on. A description does not take a job beyond it.
const VARIABLE_BYTES: usize = 120 << 10;
/// What the key of the description, and its punctuation, take of that.
const DESCRIPTION_KEY_BYTES: usize = DESCRIPTION_KEY.len() + 8;

#[derive(Serialize, Deserialize)]
struct Shipment {
    settings: Pairs,
    name: String,
    /// See [`Plan::pack`].
    plan: String,
}

/// What coordinators of 0.1.1 stored, and those of 0.1.2 for a large plan. It is only read.
#[derive(Deserialize)]
struct TextShipment {
    settings: Pairs,
    current: Option<Database>,
    entries: Entries,
    /// Classes by name.
    #[serde(default)]
    functions: BTreeMap<String, String>,
    statement: String,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Entries {
    /// 0.1.1: each has its `CREATE` statement last, after those of the tables that it is `LIKE`.
    Named(BTreeMap<String, Vec<String>>),
    /// 0.1.2: a view also has its home.
    Qualified(Vec<(Path, String, Option<Database>)>),
}

impl TextShipment {
    fn open(self) -> Result<(Plan, String, Resolved)> {
        let mut session = Session::new();
        let current = self.current.unwrap_or_else(Database::initial);
        let (named, qualified) = match self.entries {
            Entries::Named(named) => (named, Vec::new()),
            Entries::Qualified(qualified) => (BTreeMap::new(), qualified),
        };
        for (path, text, home) in qualified {
            session.catalogs.temporary.put(Entry::parsed(path, &session.parse("job", &text)?, home)?)?;
        }
        for (name, texts) in named {
            let (path, mut entry) = (current.path(Space::Relations, &name), None);
            for text in texts {
                let commands = session.parse("job", &text)?;
                let Some(Action::Create(creation)) = commands.first().map(|command| &command.action) else {
                    return Err(damaged());
                };
                entry = Some(match (creation.object.clone(), &entry) {
                    (NewObject::TableLike(table, clause), Some(source)) => {
                        let mut notes = creation.notes.clone();
                        let table = ddl::like::resolve(table, &mut notes, &clause, source)?;
                        Entry::new(path.clone(), Definition::Table(table.into()), notes)
                    }
                    _ => Entry::parsed(path.clone(), &commands, Some(current.clone()))?,
                });
            }
            session.catalogs.temporary.put(entry.ok_or_else(damaged)?)?;
        }
        for (name, class) in self.functions {
            let path = current.path(Space::Functions, &name);
            session.catalogs.temporary.put(Entry::new(
                path,
                Definition::Function(class),
                Default::default(),
            ))?;
        }
        (session.catalogs.current, session.settings.initial) = (current.clone(), self.settings);
        session.catalogs.functions.configure(session.settings.pairs()?);
        let (settings, resolver) = (session.settings.resolve()?, &Resolver::offline(&session.catalogs));
        let command = session.parse("job", &self.statement)?.pop().ok_or_else(damaged)?;
        let statement = Statement { action: &command.action, text: &command.text, resolver };
        let plan = statement.plan(&settings.planner.former())?;
        session.catalogs.functions.used_hosts().inspect(|hosts| hosts.end_planning());
        Ok((plan, statement.name(&current), settings))
    }
}

fn damaged() -> Error {
    Error::internal("the job's configuration holds no SQL of this program")
}

/// Adds a plan to the job's configuration, and as much of its description as fits.
pub fn pack(
    statement: &Statement<'_>,
    plan: &Plan,
    current: &Database,
    settings: &mut Resolved,
) -> Result<()> {
    let shipment = Shipment {
        settings: settings.for_planning.clone(),
        name: statement.name(current),
        plan: plan.pack()?,
    };
    settings.engine.set(SQL_KEY, &serde_json::to_string(&shipment)?)?;
    if plan.has_edited_state() {
        settings.engine.set(ROLLBACK_KEY, "edited")?;
    }
    let bytes = serde_json::to_string(&settings.engine.flattened())?.len();
    if bytes > MAX_BYTES {
        return Err(Error::user(format!(
            "the job's compressed plan and settings take {} KiB, but a cluster accepts {} KiB",
            bytes.div_ceil(1 << 10),
            MAX_BYTES >> 10
        ))
        .with_remedy("move long lists into tables, or split the statement set"));
    }
    let room = VARIABLE_BYTES.checked_sub(bytes).unwrap_or(VARIABLE_BYTES);
    let description = describe::job(statement.text, statement.resolver, plan)?;
    if let Some(text) = describe::fitted(description, room.saturating_sub(DESCRIPTION_KEY_BYTES))? {
        settings.engine.set(DESCRIPTION_KEY, &text)?;
    }
    Ok(())
}

/// The plan of a shipment, the name of its job, and its settings.
fn open(text: &str) -> Result<(Plan, String, Resolved)> {
    let Ok(Shipment { settings, name, plan }) = serde_json::from_str(text) else {
        return serde_json::from_str::<TextShipment>(text).map_err(|_| damaged())?.open();
    };
    let mut session = Session::new();
    session.settings.initial = settings;
    let settings = session.settings.resolve()?;
    settings.configure_storage()?;
    session.catalogs.functions.configure(session.settings.pairs()?);
    let unpacked = || Plan::unpack(&plan, &session.catalogs.connectors);
    Ok((flott_udf::with_linker(session.catalogs.functions.linker(), unpacked)?, name, settings))
}

/// Builds the job of this executor.
pub fn unpack(configuration: &Configuration) -> Result<PreparedJob> {
    if let Some(pipeline) = crate::pipeline::unpack(configuration) {
        return pipeline;
    }
    let (mut plan, name, settings) = open(configuration.text(SQL_KEY).ok_or_else(damaged)?)?;
    if configuration.text(ROLLBACK_KEY).is_some_and(|value| value == "true") {
        plan.withdraw_consent();
    }
    job(&plan, &name, &settings, RemoteSink)
}

#[cfg(test)]
mod tests;
