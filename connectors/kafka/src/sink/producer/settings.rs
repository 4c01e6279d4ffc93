//! Producer settings from a client configuration.

use std::time::Duration;

use flott_schema::{Error, Result};

use super::partitioner::Partitioner;
use super::state::PARCEL_BYTES;
use crate::client::{ClientConfig, number};
use crate::records::Compression;

/// How long a leader may wait for its followers.
const FOLLOWERS_MS: u64 = 30_000;
/// Minimum request timeout.
const ANSWER_MIN: Duration = Duration::from_secs(5);
/// Maximum request size, unless `max.request.size` is lower. Each request is copied into one buffer.
const REQUEST_MAX_BYTES: usize = 4 << 20;
/// Maximum message size without `max.request.size`; as in Java.
const MESSAGE_BYTES: usize = 1 << 20;
/// What a request takes besides its batches, client id and transactional id.
const REQUEST_HEAD_BYTES: usize = 64;
/// Room for the longest name of a topic, and for the framing of the record that fills a batch.
const NAME_AND_FRAME_BYTES: usize = 249 + 64;

#[derive(Clone, Debug)]
pub struct Settings {
    pub brokers: String,
    /// Required replica acknowledgements: -1 for all, 0 for no response.
    pub acks: i16,
    pub followers_ms: i32,
    pub timeout: Duration,
    pub compression: Compression,
    pub limits: Limits,
}

#[derive(Clone, Debug)]
pub struct Limits {
    /// Buffer limits across all partitions.
    pub waiting_bytes: usize,
    pub waiting_messages: u64,
    pub message_bytes: usize,
    /// Per-batch limits.
    pub pack_bytes: usize,
    pub pack_messages: u32,
    /// What a request's batches and their names may take.
    pub request_bytes: usize,
    /// How long a batch waits for more records.
    pub linger: Duration,
    /// How long a record may wait for its acknowledgement.
    pub delivery: Duration,
    /// Metadata refresh interval: topics may gain partitions.
    pub refresh: Duration,
    /// How long a topic may be unknown before it counts as missing.
    pub propagation: Duration,
    pub tries: u32,
    pub pause: Duration,
    pub partitioner: Partitioner,
    pub is_idempotent: bool,
    pub is_transactional: bool,
}

impl Settings {
    /// Uses librdkafka's names and defaults.
    pub fn of(config: &ClientConfig) -> Result<Self> {
        let millis = |key: &str, default: u64| number(config, key, default).map(Duration::from_millis);
        let text = |key: &str, default: &str| config.get(key).unwrap_or(default).trim().to_ascii_lowercase();
        let acks = match text("request.required.acks", "all").as_str() {
            "all" => -1,
            _ => number(config, "request.required.acks", -1)?,
        };
        let (codec, level) = (text("compression.codec", "none"), number(config, "compression.level", -1)?);
        let compression = Compression::of(&codec, level).ok_or_else(|| {
            Error::configuration(format!("`compression.type` is '{codec}', which is unknown"))
        })?;
        let timeout = millis("socket.timeout.ms", 60_000)?;
        // May be a fraction of a millisecond.
        let linger: f64 = number(config, "queue.buffering.max.ms", 5.0)?;
        let message_bytes = number(config, "message.max.bytes", MESSAGE_BYTES)?;
        let room = match config.get("message.max.bytes") {
            Some(_) => room_in_request(config, message_bytes),
            None => REQUEST_MAX_BYTES,
        };
        let pack_max = message_bytes.min(room.saturating_sub(PARCEL_BYTES + NAME_AND_FRAME_BYTES));
        let is_transactional = config.get("transactional.id").is_some();
        let is_idempotent =
            is_transactional || ["true", "t", "1"].contains(&text("enable.idempotence", "false").as_str());
        if is_idempotent && acks != -1 {
            return Err(Error::configuration("`enable.idempotence` needs `acks=all`"));
        }
        let max_age_ms = number(config, "metadata.max.age.ms", 300_000)?;
        let unlimited = |limit: u64| if limit == 0 { u64::MAX } else { limit };
        let limits = Limits {
            waiting_bytes: number::<usize>(config, "queue.buffering.max.kbytes", 32 << 10)?.max(1) << 10,
            waiting_messages: unlimited(number(config, "queue.buffering.max.messages", 0)?),
            message_bytes,
            pack_bytes: number(config, "batch.size", 1_000_000)?.min(pack_max),
            pack_messages: number(config, "batch.num.messages", u32::MAX)?,
            request_bytes: room.min(REQUEST_MAX_BYTES),
            linger: Duration::from_secs_f64(linger.clamp(0.0, 900_000.0) / 1000.0),
            delivery: Duration::from_millis(unlimited(number(config, "message.timeout.ms", 300_000)?)),
            refresh: Duration::from_millis(
                // -1: never.
                u64::try_from(number::<i64>(config, "topic.metadata.refresh.interval.ms", max_age_ms)?)
                    .unwrap_or(u64::MAX),
            ),
            propagation: millis("topic.metadata.propagation.max.ms", 30_000)?,
            tries: number(config, "message.send.max.retries", u32::MAX)?,
            pause: millis("retry.backoff.ms", 100)?,
            partitioner: Partitioner::of(&text("partitioner", "consistent_random"))?,
            is_idempotent,
            is_transactional,
        };
        // Leave time to retry with another leader.
        let timeout = timeout.min((limits.delivery / 2).max(ANSWER_MIN));
        Ok(Settings {
            brokers: config.get("bootstrap.servers").unwrap_or_default().into(),
            acks,
            followers_ms: timeout.as_millis().min(FOLLOWERS_MS.into()) as i32,
            timeout,
            compression,
            limits,
        })
    }
}

/// What uncompressed batches may take of a request of `request_bytes`.
fn room_in_request(config: &ClientConfig, request_bytes: usize) -> usize {
    let ids = ["client.id", "transactional.id"].into_iter().filter_map(|key| config.get(key));
    // Compression makes random bytes a little longer.
    let growth = request_bytes / 128;
    request_bytes.saturating_sub(REQUEST_HEAD_BYTES + ids.map(str::len).sum::<usize>() + growth)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::Properties;

    #[test]
    fn the_request_size_limits_whole_requests() {
        let mut properties = Properties::new();
        let limits = Settings::of(&properties.with_defaults(&[])).unwrap().limits;
        assert_eq!((limits.message_bytes, limits.request_bytes), (1_048_576, REQUEST_MAX_BYTES));
        properties.set("max.request.size", "1000000");
        let limits = Settings::of(&properties.with_defaults(&[])).unwrap().limits;
        assert!((990_000..limits.request_bytes).contains(&limits.pack_bytes), "{limits:?}");
        assert!(limits.request_bytes < 1_000_000 - REQUEST_HEAD_BYTES, "{limits:?}");
    }

    #[test]
    fn settings_are_taken_under_the_names_that_people_know() {
        let mut properties = Properties::new();
        for (key, value) in
            [("acks", "1"), ("compression.type", "lz4"), ("linger.ms", "0.5"), ("max.request.size", "500")]
        {
            properties.set(key, value);
        }
        let settings = Settings::of(&properties.with_defaults(&[])).unwrap();
        assert_eq!((settings.acks, settings.compression), (1, Compression::Lz4));
        let limits = &settings.limits;
        assert_eq!((limits.linger, limits.message_bytes), (Duration::from_micros(500), 500));
        assert!(limits.pack_bytes <= limits.message_bytes);
        let mut wrong = Properties::new();
        wrong.set("acks", "two");
        let error = Settings::of(&wrong.with_defaults(&[])).unwrap_err().to_string();
        assert!(error.contains("'two'"), "{error}");
    }
}
