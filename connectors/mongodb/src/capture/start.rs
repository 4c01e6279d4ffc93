//! What a capture does before it reads: checks, the start position, and the collections that are new to their scan.

use std::time::{Duration, Instant};

use flott_cdc::{Capture, Problems, Startup};
use flott_dataflow::notices;
use flott_schema::Result;
use mongodb::bson::doc;

use super::names::Selection;
use super::options::{MongoDb, Settings};
use super::progress::{Copying, Position, Progress, Time};
use super::stream::answered_at;
use crate::client::{Collection, Connection, Info, list, malformed};

/// That of MongoDB 7.0, which splits events above 16 MB.
const SPLITS_FROM_WIRE_VERSION: i32 = 21;
const CHECKPOINT_POLL: Duration = Duration::from_millis(20);
const SLOW_CHECKPOINT: Duration = Duration::from_secs(30);

/// The command for MongoDB's shell.
pub fn enable_images(database: &str, collection: &str) -> String {
    format!(
        "db.getSiblingDB({database:?}).runCommand({{collMod: {collection:?}, changeStreamPreAndPostImages: {{enabled: true}}}})"
    )
}

/// What a stream must know of its server.
pub struct Abilities {
    pub splits_events: bool,
    /// It merges the streams of shards, and may pause between the events of one transaction.
    pub is_router: bool,
}

/// Brings the progress in line with the job's tables.
pub fn prepare(capture: &Capture<MongoDb>, connection: &Connection) -> Result<Abilities> {
    let (known, mut problems) = (capture.output.progress(), Problems::default());
    // The time comes first: a collection that the lists below miss is newer, so the stream has all its documents.
    let hello = connection.read("admin", &doc! { "hello": 1 })?;
    let (now, follows) = (answered_at(&hello), capture.startup() != Startup::Snapshot);
    if follows && now.is_none() {
        let remedy = "start mongod with --replSet, and run rs.initiate(); one member is enough";
        problems.add("it is no replica set, so it has no change streams", remedy);
    }
    let mut next = Progress::default();
    for (table, settings) in capture.tables.iter().zip(&capture.settings) {
        let (selection, before) = (&settings.selection, known.selections.get(&table.id));
        next.selections.insert(table.id.clone(), selection.texts());
        let copies = next.scans.entry(table.id.clone()).or_default();
        copies.extend(known.scans.get(&table.id).cloned().unwrap_or_default());
        if before == Some(&selection.texts()) {
            continue;
        }
        copies.retain(|name, _| name.split_once('.').is_some_and(|name| selection.has(name.0, name.1)));
        let before = before.and_then(|(database, collection)| Selection::of(database, collection).ok());
        let collections = collections(connection, settings)?;
        if collections.is_empty() {
            notices::say(&format!("no collection matches the table '{}' yet", table.name));
        }
        for (database, Info { name, is_plain, has_collation, has_images }) in collections {
            if before.as_ref().is_some_and(|before| before.has(&database, &name)) {
                continue;
            }
            if !is_plain {
                let remedy = "capture a collection, or scan it with the connector 'mongodb'";
                problems.add(format!("'{database}.{name}' is a view or a time series"), remedy);
            } else if follows && settings.is_full && has_images == Some(false) {
                let problem =
                    format!("'scan.full-changelog' needs the images of '{database}.{name}' (MongoDB 6.0)");
                problems.add(problem, enable_images(&database, &name));
            } else if matches!(capture.startup(), Startup::Initial | Startup::Snapshot) {
                copies.insert(format!("{database}.{name}"), Copying::new(has_collation != Some(false)));
            }
        }
    }
    problems.check(&connection.place)?;
    let given =
        capture.settings[0].start_seconds.map(|seconds| (Time::from(seconds) << 32).saturating_sub(1));
    let start = given.or(now).filter(|_| follows).map(|time| Position { token: None, time });
    let is_new = known.position.is_none() && follows;
    next.is_between_transactions = is_new || known.is_between_transactions;
    next.last_change = known.last_change.filter(|_| known.selections == next.selections);
    next.position = known.position.or(start);
    capture.output.advance(move |progress| progress.clone_from(&next))?;
    if is_new && given.is_none() {
        await_checkpoint(capture)?;
    }
    Ok(Abilities {
        splits_events: hello
            .get_i32("maxWireVersion")
            .is_ok_and(|version| version >= SPLITS_FROM_WIRE_VERSION),
        is_router: hello.get_str("msg").is_ok_and(|role| role == "isdbgrid"),
    })
}

/// Each with its database.
fn collections(connection: &Connection, settings: &Settings) -> Result<Vec<(String, Info)>> {
    let (selection, mut found) = (&settings.selection, Vec::new());
    let databases = match (selection.database(), selection.collection()) {
        (Some(database), Some(name)) => {
            let collection =
                Collection { server: settings.server.clone(), database: database.into(), name: name.into() };
            return Ok(vec![(database.into(), collection.info(connection)?)]);
        }
        (Some(database), None) => vec![database.to_string()],
        (None, _) => {
            let answer = connection.read("admin", &doc! { "listDatabases": 1, "nameOnly": true })?;
            let all = answer.get_array("databases").map_err(malformed)?.into_iter().flatten();
            all.filter_map(|database| Some(database.as_document()?.get_str("name").ok()?.into())).collect()
        }
    };
    for database in databases.into_iter().filter(|database| selection.has_database(database)) {
        let all = list(connection, &database, None)?.into_iter();
        found.extend(
            all.filter(|it| it.is_plain && selection.has(&database, &it.name))
                .map(|it| (database.clone(), it)),
        );
    }
    Ok(found)
}

/// If the job failed before a checkpoint has its position, nothing would tell which of its rows were deleted meanwhile.
/// A source does not know when the first checkpoint is due, so the wait has a limit until one has begun.
fn await_checkpoint(capture: &Capture<MongoDb>) -> Result<()> {
    if capture.attempt > 0 {
        notices::say(
            "'mongodb-cdc' starts anew, since no checkpoint has its position; a sink that was written before may miss what has changed meanwhile",
        );
    }
    let (started, wait, output) = (Instant::now(), capture.settings[0].checkpoint_wait, &capture.output);
    let mut has_warned = false;
    while capture.takes_checkpoints
        && output.completed(|progress| progress.position.is_some()) != Some(true)
        && (started.elapsed() < wait || !wait.is_zero() && output.has_met_barrier())
    {
        if started.elapsed() > SLOW_CHECKPOINT && !std::mem::replace(&mut has_warned, true) {
            notices::say(
                "'mongodb-cdc' sends no rows until a checkpoint completes; see why none does, or set 'scan.startup.checkpoint-wait' = '0 s'",
            );
        }
        output.stop().sleep(CHECKPOINT_POLL)?;
    }
    Ok(())
}
