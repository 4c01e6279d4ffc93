//! The type of `_id` for a key that is text. Other programs may have stored 24 hexadecimal digits as a string, or a UUID as
//! binary. A document with Flink's type would then stand beside theirs.

use std::collections::HashSet;

use flott_connector_base::columns::Cells;
use flott_schema::encoding::unhex;
use flott_schema::{Error, ErrorKind, Result};
use mongodb::bson::oid::ObjectId;
use mongodb::bson::spec::BinarySubtype;
use mongodb::bson::{Binary, Bson, Document, RawBsonRef, doc};

use crate::client::{Collection, Connection, documents, malformed};
use crate::values::object_id;

/// How many ids are read to see whether some have a shape, and how many are asked for at once.
const IDS_MAX: usize = 1000;

/// Which ids of one shape a collection has.
#[derive(Clone, Copy, Default, PartialEq)]
enum Stored {
    /// Only those of Flink's type, or none.
    #[default]
    Usual,
    Other,
    Both,
}

#[derive(Default)]
pub struct IdTypes {
    digits: Stored,
    uuids: Stored,
}

/// The 16 bytes that `mongodb-cdc` reads as this text.
fn uuid(text: &str) -> Option<Vec<u8>> {
    let has_shape = text.len() == 36
        && text.bytes().enumerate().all(|(at, letter)| match at {
            8 | 13 | 18 | 23 => letter == b'-',
            _ => matches!(letter, b'0'..=b'9' | b'a'..=b'f'),
        });
    has_shape.then(|| unhex(&text.replace('-', "")))?
}

fn binary(bytes: Vec<u8>) -> Bson {
    Bson::Binary(Binary { subtype: BinarySubtype::Uuid, bytes })
}

/// Shows the first ids that pass a filter. It asks the primary, which has all earlier writes.
fn each_id(
    (collection, connection): (&Collection, &Connection),
    filter: Document,
    mut take: impl FnMut(RawBsonRef<'_>),
) -> Result<()> {
    let limit = IDS_MAX as i64;
    let command = doc! {
        "find": &collection.name, "filter": { "_id": filter }, "projection": { "_id": 1 },
        "limit": limit, "batchSize": limit, "singleBatch": true,
    };
    let answer = connection.write(&collection.database, (&command).try_into().map_err(malformed)?)?;
    documents(&answer)?.try_for_each(|document| {
        document?.get("_id").map_err(malformed)?.into_iter().for_each(&mut take);
        Ok(())
    })
}

impl IdTypes {
    /// A user who may not read the collection gets Flink's types.
    pub fn of(place: (&Collection, &Connection)) -> Result<Self> {
        // Whether one of the first ids of a range fits, and whether there may be more.
        let search = |low: Bson, high: Bson, fits: fn(&str) -> bool| {
            let (mut is_found, mut count) = (false, 0);
            each_id(place, doc! { "$gte": low, "$lte": high }, |id| {
                (is_found, count) = (is_found || id.as_str().is_none_or(fits), count + 1)
            })?;
            Ok::<_, Error>([is_found, count == IDS_MAX])
        };
        let texts = |fits| search("0".into(), "g".into(), fits);
        let stored = |[has_other, _]: [bool; 2], usual: &dyn Fn() -> Result<[bool; 2]>| match has_other {
            true => usual().map(|found| if found == [false; 2] { Stored::Other } else { Stored::Both }),
            false => Ok(Stored::Usual),
        };
        let found = || -> Result<Self> {
            let [first, last] = [0, u8::MAX].map(|byte| Bson::from(ObjectId::from_bytes([byte; 12])));
            let object_ids = || search(first.clone(), last.clone(), |_| false);
            let uuids = search(binary(vec![0; 16]), binary(vec![u8::MAX; 16]), |_| false)?;
            Ok(IdTypes {
                digits: stored(texts(|text| object_id(text).is_some())?, &object_ids)?,
                uuids: stored(uuids, &|| texts(|text| uuid(text).is_some()))?,
            })
        };
        found().or_else(|error| if error.kind() == ErrorKind::Io { Err(error) } else { Ok(Self::default()) })
    }

    /// For each key, the `_id` that replaces Flink's. The list is empty if none does.
    pub fn others(
        &self,
        place: (&Collection, &Connection),
        keys: &Cells,
        rows: usize,
    ) -> Result<Vec<Option<Bson>>> {
        if [self.digits, self.uuids] == [Stored::Usual; 2] {
            return Ok(Vec::new());
        }
        let other = |row| match keys.text(row) {
            _ if keys.is_null(row) => None,
            text if object_id(text).is_some() => Some((self.digits, Bson::from(text))),
            text => uuid(text).map(|bytes| (self.uuids, binary(bytes))),
        };
        let others = Vec::from_iter((0..rows).map(other));
        let doubtful = others.iter().flatten().filter(|(stored, _)| *stored == Stored::Both);
        let mut present = HashSet::new();
        for ids in Vec::from_iter(doubtful.map(|(_, id)| id.clone())).chunks(IDS_MAX) {
            each_id(place, doc! { "$in": ids }, |id| {
                present.extend(Bson::try_from(id).map(|id| id.to_string()))
            })?;
        }
        let applies = |(stored, id): &(Stored, Bson)| {
            *stored == Stored::Other || *stored == Stored::Both && present.contains(&id.to_string())
        };
        Ok(others.into_iter().map(|other| other.filter(applies).map(|(_, id)| id)).collect())
    }
}
