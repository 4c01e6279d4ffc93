//! The parts of a scan, and their stored form.

use flott_connector_base::options::Options;
use flott_schema::{Error, ErrorKind, Result};
use mongodb::bson::{RawBsonRef, RawDocument, RawDocumentBuf, cstr, doc};

use super::range::{Id, Range};
use crate::client::{Collection, Connection};

const VERSION: u8 = 1;
const PARTS_MAX: u64 = 1024;
const SAMPLES_MAX: u64 = 20_000;

#[derive(Clone, Debug, PartialEq)]
pub enum Part {
    Ordered(Range),
    /// A view or time series. It cannot be resumed once it has begun.
    Unordered {
        has_begun: bool,
    },
}

impl Part {
    /// The version, and a BSON document.
    pub fn encode(&self) -> Result<Vec<u8>> {
        let mut fields = RawDocumentBuf::new();
        match self {
            Part::Unordered { has_begun } => fields.append(cstr!("begun"), *has_begun),
            Part::Ordered(Range { from, skips_first, to }) => {
                for (name, id) in
                    [(if *skips_first { cstr!("after") } else { cstr!("from") }, from), (cstr!("to"), to)]
                {
                    if let Some(id) = id {
                        fields.append(name, id.value()?);
                    }
                }
            }
        }
        Ok([&[VERSION], fields.as_bytes()].concat())
    }

    pub fn decode(bytes: &[u8]) -> Result<Self> {
        let decode = || {
            let mut range = Range::default();
            for field in RawDocument::from_bytes(bytes.strip_prefix(&[VERSION])?).ok()? {
                let ((name, value), mut id) = (field.ok()?, RawDocumentBuf::new());
                id.append(cstr!("_id"), value);
                let id = Some(Id(id.into_bytes()));
                match name.as_str() {
                    "begun" => return Some(Part::Unordered { has_begun: value.as_bool()? }),
                    "from" => range.from = id,
                    "after" => (range.from, range.skips_first) = (id, true),
                    "to" => range.to = id,
                    _ => return None,
                }
            }
            Some(Part::Ordered(range))
        };
        decode().ok_or_else(|| {
            Error::configuration("the snapshot holds a scan of MongoDB that this version cannot read")
                .with_remedy("use the version that wrote it")
        })
    }
}

#[derive(Clone, Copy)]
pub struct Sampling {
    part_bytes: u64,
    samples: u64,
}

impl Sampling {
    /// `None` for one part.
    pub fn new(options: &Options<'_>) -> Result<Option<Self>> {
        let names = ["single", "sample", "split-vector", "sharded", "pagination", "default"];
        let known =
            |text: &str| names.into_iter().find(|name| name.eq_ignore_ascii_case(&text.replace('_', "-")));
        let strategy =
            options.parsed("scan.partition.strategy", &format!("'{}'", names.join("' or '")), known)?;
        let part_bytes = options.bytes("scan.partition.size")?.unwrap_or_default().max(1);
        let samples = options.number("scan.partition.samples", 1, SAMPLES_MAX)?.unwrap_or(1);
        Ok((strategy != Some("single")).then_some(Sampling { part_bytes, samples }))
    }

    /// Ranges that cover all ids, whatever the samples are.
    pub fn ranges(self, collection: &Collection, connection: &Connection) -> Result<Vec<Range>> {
        let parts = size_bytes(collection, connection)?.div_ceil(self.part_bytes).min(PARTS_MAX);
        let mut samples = Vec::new();
        if parts > 1 {
            let size = (parts * self.samples).min(SAMPLES_MAX) as i64;
            let stages = [doc! { "$project": { "_id": 1 } }, doc! { "$sort": { "_id": 1 } }];
            let pipeline = Vec::from_iter([doc! { "$sample": { "size": size } }].into_iter().chain(stages));
            let command = doc! { "aggregate": &collection.name, "pipeline": pipeline, "allowDiskUse": true, "cursor": {} };
            connection.each(&collection.database, &command, &mut |sample| {
                Id::of(sample).map(|id| samples.push(id))
            })?;
        }
        // The server refuses an empty range.
        samples.retain(|id| !matches!(id.value(), Ok(RawBsonRef::MinKey | RawBsonRef::MaxKey)));
        samples.dedup();
        let step = samples.len().div_ceil(parts.max(1) as usize).max(1);
        let bounds = samples.into_iter().step_by(step).skip(1).map(Some);
        let starts = [None].into_iter().chain(bounds.clone());
        Ok(starts
            .zip(bounds.chain([None]))
            .map(|(from, to)| Range { from, skips_first: false, to })
            .collect())
    }
}

/// 0 if the server does not tell this user.
fn size_bytes(collection: &Collection, connection: &Connection) -> Result<u64> {
    match connection.read(&collection.database, &doc! { "collStats": &collection.name }) {
        Ok(statistics) => Ok(match statistics.get("size") {
            Ok(Some(RawBsonRef::Int32(size))) => size.max(0) as u64,
            Ok(Some(RawBsonRef::Int64(size))) => size.max(0) as u64,
            Ok(Some(RawBsonRef::Double(size))) => size as u64,
            _ => 0,
        }),
        Err(fault) if fault.error.kind() == ErrorKind::Io => Err(fault.error),
        Err(_) => Ok(0),
    }
}

#[cfg(test)]
mod tests {
    use mongodb::bson::rawdoc;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn stored_parts_keep_their_bytes() {
        let (from, to) =
            (Some(Id(rawdoc! { "_id": 7 }.into_bytes())), Some(Id(rawdoc! { "_id": "k" }.into_bytes())));
        let ordered = |skips_first, to| Part::Ordered(Range { from: from.clone(), skips_first, to });
        for (part, frozen) in [
            (ordered(true, to), &b"\x01\x1a\0\0\0\x10after\0\x07\0\0\0\x02to\0\x02\0\0\0k\0\0"[..]),
            (ordered(false, None), b"\x01\x0f\0\0\0\x10from\0\x07\0\0\0\0"),
            (Part::Unordered { has_begun: true }, b"\x01\x0d\0\0\0\x08begun\0\x01\0"),
        ] {
            assert_eq!(part.encode().unwrap(), frozen);
            assert_eq!(Part::decode(frozen).unwrap(), part);
        }
    }

    proptest! {
        #![proptest_config(crate::values::seeded())]

        #[test]
        fn a_damaged_part_is_refused_or_whole(at in 0..27usize, byte: u8) {
            let mut bytes = *b"\x01\x1a\0\0\0\x10after\0\x07\0\0\0\x02to\0\x02\0\0\0k\0\0";
            bytes[at] = byte;
            prop_assert!(Part::decode(&bytes).map_or(true, |part| part.encode().is_ok()));
        }
    }
}
