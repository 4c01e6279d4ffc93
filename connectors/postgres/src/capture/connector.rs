//! The connector `postgres-cdc`: it reads the options and starts a session.

use std::sync::Arc;
use std::time::Duration;

use flott_cdc::{Database, Startup};
use flott_connector_base::net::{Tls, TlsMode};
use flott_connector_base::options::{OptionSpec, Options};
use flott_schema::config::parse_duration;
use flott_schema::{Error, Result};
use flott_types::connector::TableConnector;

use super::options::{Capture, Postgres, Settings};
use super::progress::Progress;
use super::slot::{self, START_ANEW};
use super::{follow, session};
use crate::client;

/// The connector `postgres-cdc`.
pub fn cdc() -> Arc<dyn TableConnector> {
    flott_cdc::connector::<Postgres>()
}

const TLS_MODES: &[(&str, TlsMode)] = &[
    ("disable", TlsMode::Disable),
    ("allow", TlsMode::Prefer),
    ("prefer", TlsMode::Prefer),
    ("require", TlsMode::Require),
    ("verify-ca", TlsMode::VerifyCa),
    ("verify-full", TlsMode::VerifyFull),
];

impl Database for Postgres {
    type Settings = Settings;
    type Progress = Progress;

    const NAME: &'static str = "postgres-cdc";
    const OPTIONS: &'static [OptionSpec] = &[
        OptionSpec::new(
            "hostname",
            "The primary server, or a list such as `a,b:5433` in which it is looked for.",
        ),
        OptionSpec::new("port", "Its port.").default("5432"),
        OptionSpec::new("username", "A role with `REPLICATION`."),
        OptionSpec::new("password", "Its password.").secret(),
        OptionSpec::new("database-name", "The database."),
        OptionSpec::new("schema-name", "The schema, or a regular expression.").default("public"),
        OptionSpec::new("slot.name", "The replication slot. Each job needs its own.")
            .default("flink")
            .formerly(&["debezium.slot.name"]),
        OptionSpec::new("debezium.slot.failover", "Lets standbys copy a new slot, from PostgreSQL 17.")
            .default("true"),
        OptionSpec::new(
            "debezium.publication.name",
            "The publication. By default `flott_` and the slot's name.",
        ),
        OptionSpec::new(
            "debezium.publication.autocreate.mode",
            "With `disabled`, the job changes no publication.",
        )
        .default("filtered"),
        OptionSpec::new(
            "heartbeat.interval.ms",
            "How often the job looks for changes of tables that the log does not show.",
        )
        .default("30 s"),
        OptionSpec::new(
            "scan.on-widening",
            "`fail` or `continue`, if a column gets a wider type or a new label, or the publication is altered, and the job cannot compare its rows.",
        )
        .default("fail"),
        OptionSpec::new("connect.timeout", "For each step of a login.").default("30 s"),
        OptionSpec::new(
            "debezium.database.sslmode",
            "`disable`, `prefer`, `require`, `verify-ca` or `verify-full`.",
        )
        .default("prefer"),
        OptionSpec::new("debezium.database.sslrootcert", "A file with the authorities to trust."),
        OptionSpec::new("debezium.database.sslcert", "A file with the client's certificate."),
        OptionSpec::new("debezium.database.sslkey", "A file with its key."),
        OptionSpec::new("debezium.database.sslpassword", "The key's password.").secret(),
        OptionSpec::ignored("decoding.plugin.name"),
        OptionSpec::ignored("connect.max-retries"),
        OptionSpec::ignored("server-time-zone"),
        OptionSpec::ignored("scan.lsn-commit.checkpoints-num-delay"),
        OptionSpec::ignored("scan.include-partitioned-tables.enabled"),
        OptionSpec::ignored("table-id.include-database"),
        OptionSpec::ignored("scan.incremental.snapshot.chunk.key-column"),
    ];
    const NAMESPACE: &'static str = "schema-name";
    const STARTUPS: &'static [Startup] =
        &[Startup::Initial, Startup::Snapshot, Startup::Latest, Startup::Committed];
    const WITHOUT_SNAPSHOT: Startup = Startup::Committed;

    fn settings(options: &Options<'_>) -> Result<Settings> {
        let is_allowed = |c: char| matches!(c, 'a'..='z' | '0'..='9' | '_');
        let is_slot = |name: &&str| (1..64).contains(&name.len()) && name.chars().all(is_allowed);
        let wanted = "up to 63 lower-case letters, digits and underscores";
        options.parsed("slot.name", wanted, |name| Some(name).filter(is_slot))?;
        let is_name = |name: &&str| (1..64).contains(&name.len()) && !name.contains('\0');
        let publication = options
            .parsed("debezium.publication.name", "up to 63 bytes", |name| Some(name).filter(is_name))?;
        let modes = [("filtered", true), ("all_tables", true), ("no_tables", true), ("disabled", false)];
        let interval = options.parsed("heartbeat.interval.ms", "a duration such as '30 s'", |text| {
            text.parse().map(Duration::from_millis).ok().or_else(|| parse_duration(text).ok())
        })?;
        let login = login(options)?;
        let host = |text: &str| match text.trim().split_once(':').filter(|(_, port)| !port.contains(':')) {
            Some((host, port)) => Some((host.to_string(), port.parse().ok()?)),
            None => Some((text.trim().to_string(), login.port)),
        };
        let hosts = options.parsed("hostname", "a host, or a list such as 'a,b:5433'", |text| {
            text.split(',').map(host).collect()
        })?;
        Ok(Settings {
            hosts: hosts.unwrap_or_default(),
            login,
            slot: options.given("slot.name").map(Into::into),
            has_failover: options.flag("debezium.slot.failover")?,
            wants_slot_dropped: options.flag("debezium.slot.drop.on.stop")?,
            publication: publication.map(Into::into),
            may_publish: options.choice("debezium.publication.autocreate.mode", &modes)? != Some(false),
            trusts_widening: options.choice("scan.on-widening", &[("fail", false), ("continue", true)])?
                == Some(true),
            watch_interval: interval.filter(|time| !time.is_zero()).unwrap_or(Duration::from_secs(30)),
        })
    }

    fn group(settings: &Settings) -> String {
        let client::Settings { host, port, database, user, tls, .. } = &settings.login;
        format!("{host:?} {port} {database:?} {user:?} {:?}", tls.mode)
    }

    fn label(settings: &Settings) -> String {
        settings.login.database.clone()
    }

    fn capture(capture: Capture) -> Result<()> {
        session::run(&capture)
    }

    fn needs_new_snapshot(error: &Error) -> bool {
        let text = error.to_string();
        text.contains(START_ANEW) && !slot::BETTER_REMEDIES.iter().any(|remedy| text.contains(remedy))
    }

    fn release(settings: &Settings, progress: &Progress) -> Result<()> {
        let Some(own) = &progress.slot else { return Ok(()) };
        let mut connection = follow::primary(settings)?;
        match slot::find(&mut connection, &own.name)? {
            Some(found) if found.is_lost => connection.query(&slot::dropping(&own.name)).map(drop),
            _ => Ok(()),
        }
    }
}

fn login(options: &Options<'_>) -> Result<client::Settings> {
    let file = |key: &str| options.text(key).map(Into::into);
    let tls = Tls {
        mode: options.choice("debezium.database.sslmode", TLS_MODES)?.unwrap_or_default(),
        authorities: file("debezium.database.sslrootcert"),
        certificate: file("debezium.database.sslcert"),
        key: file("debezium.database.sslkey"),
        key_password: options.text("debezium.database.sslpassword").map(Into::into),
        ..Tls::default()
    };
    Ok(client::Settings {
        host: options.required("hostname")?.into(),
        port: options.number("port", 1, u16::MAX)?.unwrap_or_default(),
        database: options.required("database-name")?.into(),
        user: options.required("username")?.into(),
        password: options.text("password").map(Into::into),
        tls,
        connect_timeout: options.duration("connect.timeout")?.unwrap_or_default().max(Duration::from_secs(1)),
        ..client::Settings::default()
    })
}
