//! When written keys expire.

use flott_connector_base::options::Options;
use flott_schema::{Error, Result};
use flott_types::{ZoneId, text};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    After { ms: i64, keeps_first: bool },
    Daily { ms_of_day: i64, zone: ZoneId },
}

/// The words for an expiry, at some moment.
pub struct Words {
    /// For `SET`, which drops the key's former expiry.
    pub option: &'static str,
    pub command: &'static str,
    pub ms: String,
    pub keeps_first: bool,
}

impl Expiry {
    pub fn new(options: &Options<'_>, zone: ZoneId) -> Result<Option<Self>> {
        let lifetime =
            |key: &str, unit_ms: i64| match options.text(key).map(|text| text.trim().parse::<i64>()) {
                Some(Ok(..=0)) => Ok(None),
                Some(Ok(_)) => {
                    Ok(options.number(key, 1, 3_200_000_000_000 / unit_ms)?.map(|count| count * unit_ms))
                }
                _ => options.millis(key).map(|ms| ms.filter(|ms| *ms > 0)),
            };
        let time = options.parsed("ttl.on.time", "a time of day such as '03:00' or '23:59:59'", |time| {
            let parts: Vec<u8> =
                time.trim().split(':').map(|part| part.parse().ok()).collect::<Option<_>>()?;
            let ([hour @ ..24, minute @ ..60] | [hour @ ..24, minute @ ..60, ..60]) = parts[..] else {
                return None;
            };
            Some(
                ((i64::from(hour) * 60 + i64::from(minute)) * 60 + i64::from(*parts.get(2).unwrap_or(&0)))
                    * 1000,
            )
        })?;
        let keeps_first = options.flag("ttl.key.not.absent")?;
        match (lifetime("ttl", 1000)?, lifetime("expiration", 1)?, time) {
            (None, None, None) => Ok(None),
            (Some(ms), None, None) | (None, Some(ms), None) => Ok(Some(Expiry::After { ms, keeps_first })),
            (None, None, Some(ms_of_day)) => Ok(Some(Expiry::Daily { ms_of_day, zone })),
            _ => Err(Error::configuration("keys have one expiry")
                .with_remedy("set only one of 'ttl', 'expiration' and 'ttl.on.time'")),
        }
    }

    pub fn words(self, now_ms: i64) -> Words {
        match self {
            Expiry::After { ms, keeps_first } => {
                Words { option: "PX", command: "PEXPIRE", ms: ms.to_string(), keeps_first }
            }
            Expiry::Daily { ms_of_day, zone } => {
                let midnight = text::to_local(now_ms, 3, zone).div_euclid(text::DAY_MS) * text::DAY_MS;
                let on = |day: i64| text::to_instant(midnight + day * text::DAY_MS + ms_of_day, 3, zone);
                let ms = if on(0) > now_ms { on(0) } else { on(1) };
                // If the server's clock is behind, a write could otherwise keep yesterday's key for another day.
                Words { option: "PXAT", command: "PEXPIREAT", ms: ms.to_string(), keeps_first: true }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_daily_expiry_is_the_next_such_time_in_the_zone() {
        const HOUR: i64 = 3_600_000;
        let at_three = Expiry::Daily { ms_of_day: 3 * HOUR, zone: "Asia/Shanghai".parse().unwrap() };
        let day = text::join_date(2026, 1, 1) * text::DAY_MS;
        let next = |now: i64| at_three.words(day + now).ms.parse::<i64>().unwrap() - day;
        assert_eq!([next(0), next(19 * HOUR - 1), next(19 * HOUR)], [19 * HOUR, 19 * HOUR, 43 * HOUR]);
    }
}
