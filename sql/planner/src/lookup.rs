//! The table of a lookup join, with its `lookup.*` options and its `LOOKUP` hint.

use std::collections::BTreeMap;
use std::sync::Arc;

use flott_schema::config::parse_duration;
use flott_schema::{Error, ErrorCode, Result};
use flott_syntax::Span;
use flott_table::lookup::{CacheLimits, MissRetry, Reload};
use flott_types::connector::{TableConnector, TableInfo};
use flott_types::lookup::LOOKUP_OPTIONS;
use flott_types::options::find;
use flott_types::retry::Retry;
use flott_types::{ZoneId, read_offset};

const THREADS: usize = 4;
const TIMEOUT_MS: i64 = 180_000;
/// Flink's default for `lookup.cache.ttl`.
const FORMER_LIFETIME_MS: i64 = 10_000;
/// A connector with this option is loaded whole, as Flink loads Hive's tables.
const HIVE_LIFETIME: &str = "lookup.join.cache.ttl";
const HIVE_LIFETIME_MS: i64 = 3_600_000;
/// A connector that declares this former name as an option of its own reads it as `flink-connector-redis` does.
const FORMER_LIFETIME: &str = "lookup.cache.ttl";

pub struct LookupTable {
    pub info: TableInfo,
    pub connector: Arc<dyn TableConnector>,
    pub hint: Hint,
    /// For errors.
    pub span: Span,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Hint {
    pub table: String,
    pub threads: usize,
    pub timeout_ms: i64,
    pub on_miss: Option<MissRetry>,
    pub shuffles: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Caching {
    None,
    Partial(CacheLimits),
    Full(Reload),
}

/// Reads the options of a table or a hint.
struct Options<'a> {
    given: &'a BTreeMap<String, String>,
    /// What an error calls them.
    noun: &'static str,
}

impl Options<'_> {
    fn read<T>(&self, key: &str, expected: &str, parse: impl Fn(&str) -> Option<T>) -> Result<Option<T>> {
        let former = find(&[LOOKUP_OPTIONS], key).map_or(&[][..], |spec| spec.former_keys);
        let found = [key].iter().chain(former).find_map(|key| self.given.get_key_value(*key));
        let wrong = |key, text| {
            ErrorCode::InvalidOption
                .error(format!("{} '{key}' is '{text}'", self.noun))
                .about(key)
                .with_remedy(format!("expected {expected}"))
        };
        found.map(|(key, text)| parse(text.trim()).ok_or_else(|| wrong(key, text))).transpose()
    }

    /// The position of the value among the words.
    fn choice(&self, key: &str, words: &[&str]) -> Result<Option<usize>> {
        self.read(key, &words.join(" or "), |text| {
            words.iter().position(|word| word.eq_ignore_ascii_case(text))
        })
    }

    fn flag(&self, key: &str) -> Result<Option<bool>> {
        Ok(self.choice(key, &["true", "false"])?.map(|at| at == 0))
    }

    fn count(&self, key: &str, min: u32) -> Result<Option<u32>> {
        self.read(key, &format!("a number from {min}"), |text| {
            text.parse().ok().filter(|count| *count >= min)
        })
    }

    fn ms(&self, key: &str, min: i64) -> Result<Option<i64>> {
        let ms =
            |text: &str| i64::try_from(parse_duration(text).ok()?.as_millis()).ok().filter(|ms| *ms >= min);
        self.read(key, "a duration such as '10 s'", ms)
    }
}

impl Default for Hint {
    fn default() -> Self {
        Hint {
            table: String::new(),
            threads: THREADS,
            timeout_ms: TIMEOUT_MS,
            on_miss: None,
            shuffles: false,
        }
    }
}

impl Hint {
    pub fn new(given: &BTreeMap<String, String>) -> Result<Self> {
        let options = Options { given, noun: "the LOOKUP hint's option" };
        let table = given
            .get("table")
            .ok_or_else(|| ErrorCode::MissingOption.error("the LOOKUP hint needs the option 'table'"))?;
        // Rows in order are also right where any order is allowed.
        options.choice("output-mode", &["ordered", "allow_unordered"])?;
        let capacity =
            options.count("capacity", 1)?.map_or(THREADS, |capacity| THREADS.min(capacity as usize));
        let on_miss = match (
            options.choice("retry-predicate", &["lookup_miss"])?,
            options.choice("retry-strategy", &["fixed_delay"])?,
            options.ms("fixed-delay", 0)?,
            options.count("max-attempts", 1)?,
        ) {
            (None, None, None, None) => None,
            (Some(_), Some(_), Some(delay_ms), Some(retries)) => Some(MissRetry { delay_ms, retries }),
            _ => {
                return Err(Error::user(
                    "retries in a LOOKUP hint need all of 'retry-predicate', 'retry-strategy', 'fixed-delay' and 'max-attempts'",
                ));
            }
        };
        Ok(Hint {
            table: table.clone(),
            threads: if options.flag("async")? == Some(false) { 1 } else { capacity },
            timeout_ms: options.ms("timeout", 1)?.unwrap_or(TIMEOUT_MS),
            on_miss,
            shuffles: options.flag("shuffle")?.unwrap_or(false),
        })
    }
}

/// `10:15`, `10:15:30Z` or `10:15+08:00`, in milliseconds of the day. With an offset the time is converted to UTC.
fn time_of_day(text: &str, local: ZoneId) -> Option<(i64, ZoneId)> {
    let (time, mut offset) = text.split_at(text.find(['Z', '+', '-']).unwrap_or(text.len()));
    let parts: Vec<u8> = time.split(':').map(|part| part.parse().ok()).collect::<Option<_>>()?;
    let seconds = match parts[..] {
        [hour @ ..24, minute @ ..60] => i64::from(hour) * 3600 + i64::from(minute) * 60,
        [hour @ ..24, minute @ ..60, second @ ..60] => {
            i64::from(hour) * 3600 + i64::from(minute) * 60 + i64::from(second)
        }
        _ => return None,
    };
    match offset {
        "" => Some((seconds * 1000, local)),
        "Z" => Some((seconds * 1000, ZoneId::UTC)),
        _ => {
            let ahead = read_offset(&mut offset).filter(|_| offset.is_empty())?;
            Some(((seconds - i64::from(ahead)) * 1000, ZoneId::UTC))
        }
    }
}

/// What options mean to `flink-connector-redis`. A plain lifetime is seconds, and -1 turns the cache off.
/// In a script that is written for it, the cache needs both limits, and keeps no missing keys.
fn as_for_redis(given: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let (mut meant, lifetime) = (given.clone(), given.get(FORMER_LIFETIME));
    let seconds = lifetime.and_then(|text| text.trim().parse::<i64>().ok());
    meant.extend(seconds.map(|seconds| (FORMER_LIFETIME.into(), format!("{} s", seconds.max(0)))));
    let is_newer = |key: &String| key == "lookup.cache" || key.starts_with("lookup.partial-cache.");
    if lifetime.is_some() == seconds.is_some() && !given.keys().any(is_newer) {
        let is_on = seconds.is_some() && given.contains_key("lookup.cache.max-rows");
        let (key, value) =
            if is_on { ("lookup.cache.caching-missing-key", "false") } else { ("lookup.cache", "NONE") };
        meant.entry(key.into()).or_insert_with(|| value.into());
    }
    meant
}

impl LookupTable {
    fn options(&self) -> Options<'_> {
        Options { given: &self.info.options, noun: "option" }
    }

    /// Whether the connector leaves the `lookup.*` options to the planner.
    pub fn has_options(&self) -> bool {
        find(&self.connector.options(), "lookup.cache").is_some()
    }

    pub fn retry(&self) -> Result<Retry> {
        Ok(Retry { max_retries: self.options().count("lookup.max-retries", 0)?, ..Retry::default() })
    }

    pub fn caching(&self) -> Result<Caching> {
        let options = self.options();
        if find(&self.connector.options(), HIVE_LIFETIME).is_some() {
            let is_streaming = options.flag("streaming-source.enable")? == Some(true);
            let ms = options
                .ms(if is_streaming { "streaming-source.monitor-interval" } else { HIVE_LIFETIME }, 1)?;
            return Ok(Caching::Full(Reload::Delay { ms: ms.unwrap_or(HIVE_LIFETIME_MS) }));
        }
        if !self.has_options() {
            return Ok(Caching::None);
        }
        let is_redis = self.connector.options().into_iter().flatten().any(|spec| spec.key == FORMER_LIFETIME);
        let meant = is_redis.then(|| as_for_redis(options.given));
        let options = Options { given: meant.as_ref().unwrap_or(options.given), ..options };
        let rows =
            options.read("lookup.partial-cache.max-rows", "a number", |text| text.parse::<i64>().ok())?;
        let after_write = options.ms("lookup.partial-cache.expire-after-write", 0)?;
        let after_access = options.ms("lookup.partial-cache.expire-after-access", 0)?;
        let limits = [rows, after_write, after_access];
        let kind = options.choice("lookup.cache", &["NONE", "PARTIAL", "FULL"])?;
        match kind {
            Some(2) => self.reload().map(Caching::Full),
            Some(1) if limits == [None; 3] => Err(Error::user("a PARTIAL cache needs a limit").with_remedy(
                "set 'lookup.partial-cache.max-rows', '.expire-after-write' or '.expire-after-access'",
            )),
            // Older scripts turn the cache off with -1 rows.
            _ if kind == Some(0)
                || limits == [None; 3]
                || limits.iter().flatten().any(|limit| *limit <= 0) =>
            {
                Ok(Caching::None)
            }
            _ => {
                let has_old_key = self.info.options.contains_key("lookup.cache.max-rows");
                Ok(Caching::Partial(CacheLimits {
                    rows: rows.map_or(usize::MAX, |rows| rows as usize),
                    after_write_ms: after_write.unwrap_or(if has_old_key {
                        FORMER_LIFETIME_MS
                    } else {
                        i64::MAX
                    }),
                    after_access_ms: after_access.unwrap_or(i64::MAX),
                    keeps_missing: options.flag("lookup.partial-cache.cache-missing-key")?.unwrap_or(true),
                }))
            }
        }
    }

    fn reload(&self) -> Result<Reload> {
        let options = self.options();
        if options.choice("lookup.full-cache.reload-strategy", &["PERIODIC", "TIMED"])? == Some(1) {
            let key = "lookup.full-cache.timed-reload.iso-time";
            let time = options
                .read(key, "a time such as '03:00Z'", |text| time_of_day(text, self.info.zone_id()))?;
            let (ms_of_day, zone) = time.ok_or_else(|| {
                ErrorCode::MissingOption.error(format!("a TIMED reload needs the option '{key}'"))
            })?;
            let days = options.count("lookup.full-cache.timed-reload.interval-in-days", 1)?.unwrap_or(1);
            return Ok(Reload::Timed { ms_of_day, zone, days: days.into() });
        }
        let mode = options
            .choice("lookup.full-cache.periodic-reload.schedule-mode", &["FIXED_DELAY", "FIXED_RATE"])?;
        Ok(match options.ms("lookup.full-cache.periodic-reload.interval", 1)? {
            None => Reload::Never,
            Some(ms) if mode == Some(1) => Reload::Rate { ms },
            Some(ms) => Reload::Delay { ms },
        })
    }
}

#[cfg(test)]
mod tests {
    use flott_types::options::OptionSpec;

    use super::*;

    struct Declaring(&'static [OptionSpec]);

    impl TableConnector for Declaring {
        fn name(&self) -> &'static str {
            "declaring"
        }

        fn options(&self) -> Vec<&'static [OptionSpec]> {
            vec![LOOKUP_OPTIONS, self.0]
        }
    }

    #[test]
    fn only_for_redis_a_plain_lifetime_is_seconds() {
        const REDIS: &[OptionSpec] = &[OptionSpec::new(FORMER_LIFETIME, "Seconds.")];
        let caching = |own, options: &str| {
            let pairs = options.split(' ').filter_map(|pair| pair.split_once('='));
            let options = pairs.map(|(key, value)| (format!("lookup.cache{key}"), value.into())).collect();
            let (info, connector) = (TableInfo { options, ..TableInfo::default() }, Arc::new(Declaring(own)));
            match (LookupTable { info, connector, hint: Hint::default(), span: Span::empty() }).caching() {
                Ok(Caching::Partial(limits)) => format!("{} {}", limits.after_write_ms, limits.keeps_missing),
                Ok(other) => format!("{other:?}"),
                Err(_) => "refused".into(),
            }
        };
        for (options, redis, others) in [
            (".max-rows=5 .ttl=10", "10000 false", "10 true"),
            (".max-rows=5 .ttl=10 .caching-missing-key=true", "10000 true", "10 true"),
            (".max-rows=5 .ttl=-1", "None", "refused"),
            (".max-rows=-1 .ttl=10", "None", "None"),
            (".max-rows=5", "None", "10000 true"),
            (".ttl=10", "None", "10 true"),
            (".ttl=10 =PARTIAL", "10000 true", "10 true"),
            (".ttl=1min", "60000 true", "60000 true"),
        ] {
            assert_eq!([caching(REDIS, options), caching(&[], options)], [redis, others], "{options}");
        }
    }

    #[test]
    fn a_time_of_day_may_have_an_offset() {
        let (berlin, hour): (ZoneId, i64) = ("Europe/Berlin".parse().unwrap(), 3_600_000);
        assert_eq!(time_of_day("03:00", berlin), Some((3 * hour, berlin)));
        assert_eq!(time_of_day("03:00:01Z", berlin), Some((3 * hour + 1000, ZoneId::UTC)));
        assert_eq!(time_of_day("03:00+08:00", berlin), Some((-5 * hour, ZoneId::UTC)));
        for wrong in ["", "3", "24:00", "03:60", "03:00+", "03:00Z1", "03:00+08:00x", "é-"] {
            assert_eq!(time_of_day(wrong, berlin), None, "{wrong}");
        }
    }
}
