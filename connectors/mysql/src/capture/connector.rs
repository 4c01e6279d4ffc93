//! The connector `mysql-cdc`: it reads the options and starts a session.

use std::sync::Arc;
use std::time::Duration;

use flott_cdc::{Capture, Database, Startup};
use flott_connector_base::options::{OptionSpec, Options};
use flott_jdbc::Url;
use flott_schema::{Error, ErrorKind, Result};
use flott_types::connector::TableConnector;

use super::binlog::gtid::GtidSet;
use super::dump::{RIGHT_SERVER, START_ANEW};
use super::options::{CHUNK_COLUMN, MySql, Settings, Start};
use super::progress::Progress;
use crate::values::ZeroDates;
use crate::{client, driver};

/// The connector `mysql-cdc`, for MySQL and MariaDB.
pub fn cdc() -> Arc<dyn TableConnector> {
    flott_cdc::connector::<MySql>()
}

const FILE: &str = "scan.startup.specific-offset.file";
const OFFSET: &str = "scan.startup.specific-offset.pos";
const GTIDS: &str = "scan.startup.specific-offset.gtid-set";
const SKIPS: [&str; 2] =
    ["scan.startup.specific-offset.skip-events", "scan.startup.specific-offset.skip-rows"];
const TIME: &str = "scan.startup.timestamp-millis";

/// Debezium's options, and the properties of Connector/J that they stand for.
const AS_PROPERTIES: [(&str, &str); 6] = [
    ("ssl.mode", "sslMode"),
    ("ssl.truststore", "trustCertificateKeyStoreUrl"),
    ("ssl.truststore.password", "trustCertificateKeyStorePassword"),
    ("ssl.keystore", "clientCertificateKeyStoreUrl"),
    ("ssl.keystore.password", "clientCertificateKeyStorePassword"),
    ("allowPublicKeyRetrieval", "allowPublicKeyRetrieval"),
];

impl Database for MySql {
    type Settings = Settings;
    type Progress = Progress;

    const NAME: &'static str = "mysql-cdc";
    const OPTIONS: &'static [OptionSpec] = &[
        OptionSpec::new("hostname", "The server."),
        OptionSpec::new("port", "Its port.").default("3306"),
        OptionSpec::new("username", "A user with `SELECT`, `REPLICATION SLAVE` and `REPLICATION CLIENT`."),
        OptionSpec::new("password", "The user's password.").secret(),
        OptionSpec::new("database-name", "The database, or a regular expression for several."),
        OptionSpec::new(
            "server-time-zone",
            "The zone between instants and wall-clock times. Without it, the server's.",
        )
        .formerly(&["debezium.database.serverTimezone", "debezium.database.connectionTimeZone"]),
        OptionSpec::new("jdbc.properties.*", "Parameters as in a URL of `jdbc`, such as `sslMode`.").secret(),
        OptionSpec::new("debezium.database.ssl.*", "Debezium's names for the parameters of TLS.").secret(),
        OptionSpec::new("connect.timeout", "The time for one attempt to connect.").default("30 s"),
        OptionSpec::new(FILE, "For `specific-offset`: a file of the log."),
        OptionSpec::new(OFFSET, "The offset of a transaction in that file."),
        OptionSpec::new(
            GTIDS,
            "For `specific-offset`: the transactions to leave out. It counts before the file.",
        ),
        OptionSpec::new(SKIPS[0], "Must be 0."),
        OptionSpec::new(SKIPS[1], "Must be 0."),
        OptionSpec::new(TIME, "For `timestamp`: milliseconds since 1970. The log has whole seconds."),
        OptionSpec::new(
            "scan.startup.checkpoint-wait",
            "How long the first rows wait for a checkpoint to begin. They then wait until one completes.",
        )
        .default("12 s"),
        OptionSpec::new("scan.accept-restored-server", "Goes on after the restore of a backup, since all lost transactions were replayed with their GTIDs. Remove it after a checkpoint.").default("false"),
        OptionSpec::new(CHUNK_COLUMN, "A `NOT NULL` column that divides a table without a key into chunks."),
        OptionSpec::ignored("server-id"),
        OptionSpec::ignored("heartbeat.interval"),
        OptionSpec::ignored("connect.max-retries"),
        OptionSpec::ignored("scan.parse.online.schema.changes.enabled"),
        OptionSpec::ignored("scan.binlog.newly-added-table.enabled"),
        OptionSpec::ignored("use.legacy.json.format"),
        OptionSpec::ignored("treat-tinyint1-as-boolean.enabled"),
    ];
    const NAMESPACE: &'static str = "database-name";
    const STARTUPS: &'static [Startup] = &[
        Startup::Initial,
        Startup::Snapshot,
        Startup::Earliest,
        Startup::Latest,
        Startup::Specific,
        Startup::Timestamp,
    ];
    const WITHOUT_SNAPSHOT: Startup = Startup::Earliest;

    fn settings(options: &Options<'_>) -> Result<Settings> {
        let mut url = Url::default();
        url.scheme = "mysql".into();
        url.hosts = vec![(options.required("hostname")?.trim().into(), options.number("port", 1, u16::MAX)?)];
        url.user = Some(options.required("username")?.into());
        url.password = options.text("password").map(String::from);
        for (key, property) in AS_PROPERTIES {
            let value = options.given(&format!("debezium.database.{key}"));
            url.parameters.extend(value.map(|value| (property.into(), value.into())));
        }
        url.parameters.extend(options.under("jdbc.properties."));
        let mut login = client::Settings { is_utc: true, ..driver::settings(&url)? };
        let timeout = options.duration("connect.timeout")?.unwrap_or_default();
        login.connect_timeout = timeout.max(Duration::from_millis(250));
        let wanted = "a time zone such as 'Asia/Shanghai' or '+08:00'";
        Ok(Settings {
            login,
            zone: options.parsed("server-time-zone", wanted, |zone| zone.trim().parse().ok())?,
            zero_dates: driver::zero_dates(&url)?.unwrap_or(ZeroDates::Null),
            chunk_column: options.text(CHUNK_COLUMN).map(|name| name.trim_matches(['`', ' ']).into()),
            checkpoint_wait: options.duration("scan.startup.checkpoint-wait")?.unwrap_or_default(),
            accepts_restored_server: options.flag("scan.accept-restored-server")?,
            start: start(options)?,
            url,
        })
    }

    fn group(Settings { login, start, .. }: &Settings) -> String {
        format!("{:?} {:?} {:?} {start:?}", login.hosts, login.user, login.tls.mode)
    }

    fn label(_: &Settings) -> String {
        String::new()
    }

    fn capture(capture: Capture<Self>) -> Result<()> {
        super::session::run(&capture)
    }

    fn needs_new_snapshot(error: &Error) -> bool {
        // A replica that lags gives a transient error.
        let text = error.to_string();
        error.kind() != ErrorKind::Io && text.contains(START_ANEW) && !text.contains(RIGHT_SERVER)
    }
}

fn start(options: &Options<'_>) -> Result<Start> {
    let mut start = Start::default();
    match options.text("scan.startup.mode").map(str::to_ascii_lowercase).as_deref() {
        Some("timestamp") => {
            start.time_ms = Some(options.number(TIME, 0, i64::MAX)?.ok_or_else(|| options.missing(TIME))?)
        }
        Some("specific-offset") => {
            if let Some(key) =
                SKIPS.into_iter().find(|key| options.text(key).is_some_and(|count| count.trim() != "0"))
            {
                return Err(options.invalid(key, "0, since reading starts with a whole transaction"));
            }
            start.gtids =
                options.parsed(GTIDS, "a set of GTIDs such as 'uuid:1-5' or '0-1-5'", GtidSet::parse)?;
            start.file =
                options.text(FILE).map(String::from).zip(options.number(OFFSET, 0, u32::MAX.into())?);
            if start.gtids.is_none() && start.file.is_none() {
                return Err(Error::configuration(format!(
                    "'specific-offset' needs '{FILE}' and '{OFFSET}', or '{GTIDS}'"
                )));
            }
        }
        _ => {}
    }
    Ok(start)
}
