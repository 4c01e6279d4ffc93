//! A source's settings, for its enumerator and readers.

use std::time::Duration;

use flott_dataflow::source::Boundedness;
use flott_schema::{Error, Result};

use super::offsets::OffsetsInitializer;
use super::topics::Subscription;
use crate::client::{ClientConfig, Properties};

/// As in Flink.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(300);
/// Timeout for broker responses at job start; as in the Java client.
const API_TIMEOUT: Duration = Duration::from_secs(60);

/// As in Kafka's clients.
const AUTO_COMMIT_MS: i64 = 5000;

/// Defaults of the source's clients.
const DEFAULTS: [(&str, &str); 4] = [
    // As in the Java client, and therefore Flink.
    ("isolation.level", "read_uncommitted"),
    ("enable.auto.commit", "false"),
    // The buffer limit for a slow reader, across all partitions.
    ("queued.max.messages.kbytes", "16384"),
    ("client.id", "flott"),
];

#[derive(Clone, Debug)]
pub(super) struct Settings {
    pub properties: Properties,
    pub subscription: Option<Subscription>,
    pub starting: OffsetsInitializer,
    pub stopping: Option<OffsetsInitializer>,
    pub boundedness: Boundedness,
    /// Errors collected by the builder.
    pub problems: Vec<String>,
}

impl Settings {
    /// The configuration of one client; `role` distinguishes it from the source's other clients.
    pub fn client_config(&self, role: &str) -> ClientConfig {
        let mut config = self.properties.with_defaults(&DEFAULTS);
        let prefix = self.properties.get("client.id.prefix").or(self.group());
        if let Some(prefix) = prefix {
            config.set("client.id", format!("{prefix}-{role}"));
        }
        config
    }

    pub fn group(&self) -> Option<&str> {
        self.properties.get("group.id")
    }

    pub fn brokers(&self) -> &str {
        self.properties.get("bootstrap.servers").unwrap_or_default()
    }

    /// Whether the offsets of complete checkpoints are committed.
    pub fn commits(&self) -> Result<bool> {
        let said = self.properties.parse("commit.offsets.on.checkpoint", "true or false")?;
        Ok(self.group().is_some() && said.unwrap_or(true))
    }

    /// The interval for committing emitted offsets when checkpoints do not commit them.
    pub fn auto_commit_ms(&self) -> Result<Option<i64>> {
        let is_on = self.properties.parse("enable.auto.commit", "true or false")?.unwrap_or(false);
        let every = self.properties.parse("auto.commit.interval.ms", "a number of milliseconds")?;
        Ok(is_on.then(|| every.unwrap_or(AUTO_COMMIT_MS)))
    }

    /// The partition discovery interval; `None` discovers only once.
    pub fn discovery_interval(&self) -> Result<Option<Duration>> {
        let said: Option<i64> =
            self.properties.parse("partition.discovery.interval.ms", "a number of milliseconds")?;
        let interval = said.map_or(DISCOVERY_INTERVAL, |ms| Duration::from_millis(ms.max(0).unsigned_abs()));
        Ok((self.boundedness == Boundedness::Unbounded && !interval.is_zero()).then_some(interval))
    }

    pub fn api_timeout(&self) -> Result<Duration> {
        let said: Option<u64> =
            self.properties.parse("default.api.timeout.ms", "a number of milliseconds")?;
        Ok(said.map_or(API_TIMEOUT, Duration::from_millis))
    }

    /// Rejects invalid settings before the job runs.
    pub fn check(&self) -> Result<()> {
        if let Some(problem) = self.problems.first() {
            return Err(Error::configuration(problem.clone()));
        }
        self.properties.check()?;
        if self.subscription.as_ref().is_none_or(Subscription::is_empty) {
            return Err(Error::configuration("no topic is specified")
                .with_remedy("use topics(), topic_pattern() or partitions()"));
        }
        let initializers = || std::iter::once(&self.starting).chain(&self.stopping);
        if let Some(problem) = initializers().find_map(OffsetsInitializer::problem) {
            return Err(Error::configuration(problem));
        }
        let commits: Option<bool> = self.properties.parse("commit.offsets.on.checkpoint", "true or false")?;
        let commits_itself: Option<bool> = self.properties.parse("enable.auto.commit", "true or false")?;
        let why = match () {
            () if initializers().any(OffsetsInitializer::needs_group) => {
                "committed offsets belong to a group"
            }
            () if commits == Some(true) || commits_itself == Some(true) => "offsets are committed to a group",
            () => "",
        };
        if self.group().is_none() && !why.is_empty() {
            return Err(Error::configuration(format!("{why}; set it with group_id()")));
        }
        self.discovery_interval()?;
        self.auto_commit_ms()?;
        self.api_timeout().map(drop)
    }
}
