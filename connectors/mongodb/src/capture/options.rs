//! The options of `mongodb-cdc`.

use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

use flott_connector_base::options::{OptionSpec, Options};
use flott_schema::{Error, Result};

use super::names::Selection;
use crate::client::Server;

pub const OPTIONS: &[OptionSpec] = &[
    OptionSpec::new("hosts", "Such as `a:27017,b:27017`. Required."),
    OptionSpec::new("scheme", "`mongodb` or `mongodb+srv`.").default("mongodb"),
    OptionSpec::new("username", "The user."),
    OptionSpec::new("password", "Its password, not encoded.").secret(),
    OptionSpec::new("connection.options", "The part of a connection string after `?`.").secret(),
    OptionSpec::new("database", "A name or a regular expression. By default all."),
    OptionSpec::new("collection", "Likewise. An expression may also match `database.collection`."),
    OptionSpec::new("scan.startup.mode", "`initial`, `snapshot`, `latest-offset` or `timestamp`.")
        .default("initial"),
    OptionSpec::new("scan.startup.timestamp-millis", "Where `timestamp` starts, rounded down to a second."),
    OptionSpec::new("copy.existing", "`false` makes `latest-offset` the default startup mode.")
        .default("true"),
    OptionSpec::new(
        "scan.startup.checkpoint-wait",
        "How long the first rows wait for a checkpoint to begin. They then wait until one completes.",
    )
    .default("12 s"),
    OptionSpec::new("scan.full-changelog", "Reads the document before and after each change.")
        .default("false"),
    OptionSpec::new(
        "scan.read-changelog-as-append-only.enabled",
        "Emits all rows as inserts. The metadata `row_kind` tells what they were.",
    )
    .default("false"),
    OptionSpec::new(
        "scan.on-drop",
        "For a dropped or renamed collection: `fail`, or `skip`, which keeps its rows.",
    )
    .default("fail"),
    OptionSpec::new("scan.incremental.snapshot.chunk.size", "Documents in a chunk, up to 16 MB.")
        .default("8096"),
    OptionSpec::new("batch.size", "Changes in an answer.").default("4096").formerly(&["poll.max.batch.size"]),
    OptionSpec::new("poll.await.time.ms", "How often an idle stream notes its position.").default("1000"),
    OptionSpec::new("initial.snapshotting.pipeline", "Refused.").formerly(&["copy.existing.pipeline"]),
    OptionSpec::ignored("heartbeat.interval.ms"),
    OptionSpec::ignored("scan.incremental.*"),
    OptionSpec::ignored("scan.cursor.no-timeout"),
    OptionSpec::ignored("scan.newly-added-table.enabled"),
    OptionSpec::ignored("scan.parallelism"),
    OptionSpec::ignored("chunk-meta.group.size"),
    OptionSpec::ignored("initial.snapshotting.*"),
    OptionSpec::ignored("copy.existing.*"),
    OptionSpec::ignored("errors.*"),
];

pub struct MongoDb;

#[derive(Clone)]
pub struct Settings {
    pub server: Arc<Server>,
    pub selection: Selection,
    pub is_full: bool,
    pub skips_drops: bool,
    /// For the startup mode `timestamp`.
    pub start_seconds: Option<u32>,
    pub batch: u32,
    pub poll_wait: Duration,
    pub checkpoint_wait: Duration,
}

impl Settings {
    pub fn new(options: &Options<'_>) -> Result<Self> {
        if options.given("initial.snapshotting.pipeline").is_some_and(|stages| !stages.trim().is_empty()) {
            return Err(Error::unsupported("a pipeline for the snapshot is not supported")
                .with_remedy("filter the rows with WHERE"));
        }
        let start = "scan.startup.timestamp-millis";
        let start_ms = match options.required("scan.startup.mode")?.eq_ignore_ascii_case("timestamp") {
            true => Some(
                options
                    .number(start, 0, i64::from(u32::MAX) * 1000)?
                    .ok_or_else(|| options.missing(start))?,
            ),
            false => None,
        };
        let positive = |key, usual| {
            Ok::<_, Error>(options.number(key, 0, i32::MAX as u32)?.filter(|n| *n > 0).unwrap_or(usual))
        };
        Ok(Settings {
            server: Server::new(&uri(options)?, "what 'hosts' and 'connection.options' make")?,
            selection: Selection::new(options)?,
            is_full: options.flag("scan.full-changelog")?,
            skips_drops: options.choice("scan.on-drop", &[("fail", false), ("skip", true)])? == Some(true),
            start_seconds: start_ms.map(|ms| (ms / 1000) as u32),
            batch: positive("batch.size", 4096)?,
            poll_wait: Duration::from_millis(positive("poll.await.time.ms", 1000)?.min(60_000).into()),
            checkpoint_wait: options.duration("scan.startup.checkpoint-wait")?.unwrap_or_default(),
        })
    }
}

fn uri(options: &Options<'_>) -> Result<String> {
    let scheme = options.choice("scheme", &[("mongodb", "mongodb"), ("mongodb+srv", "mongodb+srv")])?;
    let (hosts, given) =
        (options.required("hosts")?.replace(' ', ""), |key| options.text(key).filter(|it| !it.is_empty()));
    if hosts.contains(['@', '?']) || hosts.contains("://") {
        return Err(Error::configuration("the option 'hosts' must be like 'a:27017,b:27017'")
            .with_remedy("put the rest into 'username', 'password' and 'connection.options'"));
    }
    let login = match (given("username"), given("password")) {
        (None, None) => String::new(),
        (None, Some(_)) => return Err(options.missing("username")),
        (Some(user), None) => format!("{}@", encoded(user)),
        (Some(user), Some(password)) => format!("{}:{}@", encoded(user), encoded(password)),
    };
    let query = options.text("connection.options").unwrap_or_default().trim_start_matches('?');
    Ok(format!("{}://{login}{hosts}?{query}", scheme.unwrap_or_default()))
}

fn encoded(text: &str) -> String {
    text.bytes().fold(String::new(), |mut encoded, byte| {
        _ = write!(encoded, "%{byte:02X}");
        encoded
    })
}
