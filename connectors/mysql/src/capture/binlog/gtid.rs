//! Global transaction identifiers, and sets of them, of MySQL and of MariaDB.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::bits::varlen;
use crate::client::Reader;

/// A server's UUID, and a tag or nothing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Origin(pub [u8; 16], pub String);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Gtid {
    MySql(Origin, u64),
    MariaDb { domain: u32, server: u32, sequence: u64 },
}

impl Gtid {
    /// Whether MariaDB has logged it. `gtid_binlog_state` has the last GTID of each server in each domain. A promoted
    /// replica uses the numbers of lost transactions again, so only the same server's count.
    pub fn is_in_state(&self, state: &str) -> bool {
        let Gtid::MariaDb { domain, server, sequence } = self else { return false };
        let mut lasts = state.split(',').filter_map(|last| GtidSet::parse(last)?.domains.remove(domain));
        lasts.any(|last| last.0 == *server && last.1 >= *sequence)
    }
}

/// The transactions up to some place in a log. Only one of the two maps has entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GtidSet {
    /// Ascending ranges that do not touch, each without its end.
    origins: BTreeMap<Origin, Vec<(u64, u64)>>,
    /// The server and sequence number of each domain's last transaction.
    domains: BTreeMap<u32, (u32, u64)>,
}

impl GtidSet {
    /// Reads `uuid:1-5:7:tag:1,uuid:3` or `0-1-5,1-2-7`.
    pub fn parse(text: &str) -> Option<Self> {
        let mut set = GtidSet::default();
        for entry in text.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
            let Some((uuid, parts)) = entry.split_once(':') else {
                let [domain, server, sequence] = entry.split('-').collect::<Vec<_>>()[..] else {
                    return None;
                };
                set.domains.insert(domain.parse().ok()?, (server.parse().ok()?, sequence.parse().ok()?));
                continue;
            };
            let digits = Some(uuid.replace('-', "")).filter(|digits| digits.len() == 32)?;
            let mut origin = Origin(u128::from_str_radix(&digits, 16).ok()?.to_be_bytes(), String::new());
            for part in parts.split(':').map(str::trim) {
                if part.starts_with(|first: char| first.is_ascii_digit()) {
                    let (first, last) = part.split_once('-').unwrap_or((part, part));
                    set.insert(&origin, first.parse().ok()?, last.parse::<u64>().ok()?.checked_add(1)?)?;
                } else {
                    origin.1 = Some(part.to_ascii_lowercase()).filter(|tag| (1..=32).contains(&tag.len()))?;
                }
            }
        }
        (set.origins.is_empty() || set.domains.is_empty()).then_some(set)
    }

    pub fn is_empty(&self) -> bool {
        self.origins.is_empty() && self.domains.is_empty()
    }

    pub fn add(&mut self, gtid: &Gtid) {
        match gtid {
            Gtid::MySql(origin, number) => drop(self.insert(origin, *number, number.saturating_add(1))),
            Gtid::MariaDb { domain, server, sequence } => {
                self.domains.insert(*domain, (*server, *sequence));
            }
        }
    }

    fn insert(&mut self, origin: &Origin, start: u64, end: u64) -> Option<()> {
        if start >= end {
            return None;
        }
        let Some(ranges) = self.origins.get_mut(origin) else {
            self.origins.insert(origin.clone(), vec![(start, end)]);
            return Some(());
        };
        let (first, after) =
            (ranges.partition_point(|r| r.1 < start), ranges.partition_point(|r| r.0 <= end));
        let merged =
            ranges[first..after].iter().fold((start, end), |all, r| (all.0.min(r.0), all.1.max(r.1)));
        ranges.splice(first..after, [merged]);
        Some(())
    }

    /// Those that the server with this UUID, or in MariaDB this id, has issued.
    pub fn issued_by(&self, server: &str) -> GtidSet {
        let mut own = self.clone();
        own.origins.retain(|origin, _| uuid_text(&origin.0) == server);
        own.domains.retain(|_, (id, _)| id.to_string() == server);
        own
    }

    pub fn includes(&self, other: &GtidSet) -> bool {
        let has = |origin, (start, end): (u64, u64)| {
            let ranges = self.origins.get(origin).map_or(&[][..], Vec::as_slice);
            ranges.get(ranges.partition_point(|r| r.1 < end)).is_some_and(|range| range.0 <= start)
        };
        other.origins.iter().all(|(origin, ranges)| ranges.iter().all(|range| has(origin, *range)))
            && other.domains.iter().all(|(at, last)| self.domains.get(at).is_some_and(|own| own.1 >= last.1))
    }

    /// Completes a set that a user gave as a start: it gets all before its first ranges, and what is purged of the
    /// origins that it does not name.
    pub fn completed(mut self, purged: &GtidSet) -> Self {
        self.origins.values_mut().filter_map(|ranges| ranges.first_mut()).for_each(|first| first.0 = 1);
        for (origin, ranges) in &purged.origins {
            self.origins.entry(origin.clone()).or_insert_with(|| ranges.clone());
        }
        self
    }

    /// Reads MySQL's binary form.
    pub fn decode(mut bytes: Reader<'_>) -> Option<Self> {
        let (head, mut set) = (bytes.number(8)?, GtidSet::default());
        let has_tags = head >> 56 == 1;
        for _ in 0..if has_tags { head << 8 >> 16 } else { head } {
            let mut origin = Origin(bytes.take(16)?.try_into().ok()?, String::new());
            if has_tags {
                let length = varlen(&mut bytes)?;
                origin.1 = str::from_utf8(bytes.take(length as usize)?).ok()?.into();
            }
            for _ in 0..bytes.number(8)? {
                set.insert(&origin, bytes.number(8)?, bytes.number(8)?)?;
            }
        }
        Some(set)
    }

    /// MySQL's binary form. Servers before 8.3 know only the one without tags.
    pub fn encode(&self) -> Vec<u8> {
        let (has_tags, count) =
            (self.origins.keys().any(|origin| !origin.1.is_empty()), self.origins.len() as u64);
        let mut bytes = if has_tags { 1 << 56 | count << 8 | 1 } else { count }.to_le_bytes().to_vec();
        for (Origin(uuid, tag), ranges) in &self.origins {
            bytes.extend(uuid);
            if has_tags {
                bytes.push((tag.len() << 1) as u8);
                bytes.extend(tag.bytes());
            }
            bytes.extend((ranges.len() as u64).to_le_bytes());
            bytes.extend(ranges.iter().flat_map(|range| [range.0, range.1]).flat_map(u64::to_le_bytes));
        }
        bytes
    }
}

impl fmt::Display for GtidSet {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let origins = self.origins.iter().map(|(Origin(uuid, tag), ranges)| {
            let ranges = ranges.iter().map(|(start, end)| match end - start {
                1 => start.to_string(),
                _ => format!("{start}-{}", end - 1),
            });
            let parts = [uuid_text(uuid), tag.clone()].into_iter().filter(|part| !part.is_empty());
            parts.chain(ranges).collect::<Vec<_>>().join(":")
        });
        let domains = self.domains.iter().map(|(domain, (server, last))| format!("{domain}-{server}-{last}"));
        out.write_str(&origins.chain(domains).collect::<Vec<_>>().join(","))
    }
}

pub fn uuid_text(uuid: &[u8; 16]) -> String {
    let hex = format!("{:032x}", u128::from_be_bytes(*uuid));
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: &str = "3e11fa47-71ca-11e1-9e33-c80aa9429562";
    const B: &str = "4e11fa47-71ca-11e1-9e33-c80aa9429562";

    fn set(text: &str) -> GtidSet {
        GtidSet::parse(&text.replace('A', A).replace('B', B)).unwrap()
    }

    #[test]
    fn a_replica_has_issued_none_of_its_sources_transactions() {
        let (own, other) = ("3e11fa47-71ca-11e1-9e33-c80aa9429562", "4e11fa47-71ca-11e1-9e33-c80aa9429562");
        let set = |text: &str| GtidSet::parse(text).unwrap();
        assert_eq!(set(&format!("{own}:1-5,{other}:1-9")).issued_by(own), set(&format!("{own}:1-5")));
        assert_eq!(set("0-1-5,1-2-7").issued_by("2"), set("1-2-7"));
    }

    #[test]
    fn sets_keep_gaps_origins_and_tags() {
        let mut all = set("B:7,\nA:1-3:5:9-10:blue:2");
        assert_eq!(all.to_string(), format!("{A}:1-3:5:9-10,{A}:blue:2,{B}:7"));
        assert_eq!(GtidSet::decode(Reader(&all.encode())), Some(all.clone()));
        assert!(all.includes(&set("A:2-3:10,B:7")));
        assert!(["A:3-5", "A:blue:1", "B:8", "B:blue:7"].iter().all(|other| !all.includes(&set(other))));
        let origin = all.origins.keys().next().unwrap().clone();
        all.add(&Gtid::MySql(origin, 4));
        assert_eq!(all, set("A:1-5:9-10:blue:2,B:7"));
        assert_eq!(set("A:5-9").completed(&set("A:1-20,B:1-3")), set("A:1-9,B:1-3"));
    }

    #[test]
    fn mariadb_has_one_position_for_each_domain() {
        let mut all = set("0-1-5,2-1-9");
        all.add(&Gtid::MariaDb { domain: 0, server: 2, sequence: 6 });
        assert_eq!(all.to_string(), "0-2-6,2-1-9");
        assert!(all.includes(&set("0-1-5")) && !all.includes(&set("1-1-1")));
        assert!(["0-1", "x:1", &format!("{A}:5-2")].iter().all(|text| GtidSet::parse(text).is_none()));
    }
}
