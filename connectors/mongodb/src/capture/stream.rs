//! The change stream: its command, its events and its positions.

use std::time::Duration;

use flott_schema::{Error, Result};
use mongodb::bson::{Bson, Document, RawBsonRef, RawDocument, RawDocumentBuf, Timestamp, doc};

use super::options::Settings;
use super::progress::{Position, Time};
use crate::client::{Connection, Cursor, Fault, malformed, set};

pub fn time_of(timestamp: Timestamp) -> Time {
    Time::from(timestamp.time) << 32 | Time::from(timestamp.increment)
}

pub fn timestamp(time: Time) -> Timestamp {
    Timestamp { time: (time >> 32) as u32, increment: time as u32 }
}

/// The time at which the server gave an answer.
pub fn answered_at(answer: &RawDocument) -> Option<Time> {
    let of_cluster = || answer.get_document("$clusterTime")?.get_timestamp("clusterTime");
    answer.get_timestamp("operationTime").or_else(|_| of_cluster()).ok().map(time_of)
}

/// How a stream is read.
#[derive(Clone, Copy)]
pub struct Reading {
    pub splits_events: bool,
    pub batch: u32,
    pub wait: Duration,
}

/// Opens the narrowest stream that has the changes of all tables, since a wider one needs more rights.
pub fn open(
    connection: &Connection,
    tables: &[Settings],
    position: &Position,
    Reading { splits_events, batch, wait }: Reading,
) -> Result<Cursor, Fault> {
    let Settings { selection, is_full, .. } = &tables[0];
    let is_shared = |name: &&str| tables.iter().all(|table| table.selection.collection() == Some(name));
    let collection = selection.database().and(selection.collection()).filter(is_shared);
    let mut stage = match is_full {
        true => doc! { "fullDocument": "whenAvailable", "fullDocumentBeforeChange": "whenAvailable" },
        false => doc! { "fullDocument": "updateLookup" },
    };
    set(&mut stage, "allChangesForCluster", selection.database().is_none().then_some(true));
    match &position.token {
        Some(token) => stage.insert("startAfter", Document::from_reader(&token[..]).map_err(malformed)?),
        None => stage.insert("startAtOperationTime", timestamp(position.time + 1)),
    };
    let mut pipeline = vec![doc! { "$changeStream": stage }];
    if collection.is_none() {
        let others = doc! { "operationType": { "$in": ["rename", "invalidate"] } };
        let filters = Vec::from_iter(tables.iter().map(|table| table.selection.filter()).chain([others]));
        pipeline.push(doc! { "$match": { "$or": filters } });
    }
    pipeline.push(doc! { "$project": { "updateDescription": 0 } });
    pipeline.extend(splits_events.then(|| doc! { "$changeStreamSplitLargeEvent": {} }));
    let command = doc! {
        "aggregate": collection.map_or(Bson::Int32(1), Bson::from),
        "pipeline": pipeline,
        "cursor": { "batchSize": i64::from(batch) },
    };
    connection.cursor(selection.database().unwrap_or("admin"), &command, batch, Some(wait))
}

/// The position after all events of an answer. It moves also while the collections are idle.
pub fn position_after(answer: &RawDocument, time: Time) -> Option<Position> {
    let token =
        answer.get_document("cursor").and_then(|cursor| cursor.get_document("postBatchResumeToken")).ok()?;
    // A token begins with its time. That of a new stream is one which has not come yet.
    let digits = token.get_str("_data").ok().and_then(|data| data.strip_prefix("82")?.get(..16));
    let reached = digits.and_then(|digits| Time::from_str_radix(digits, 16).ok()).min(answered_at(answer));
    Some(Position {
        token: Some(token.as_bytes().into()),
        time: reached.map_or(time, |reached| reached.max(time)),
    })
}

/// The fields of a change event.
#[derive(Default)]
pub struct Event<'a> {
    pub token: &'a [u8],
    pub operation: &'a str,
    pub time: Time,
    pub wall_ms: Option<i64>,
    /// The database and the collection.
    pub namespace: (&'a str, &'a str),
    pub renamed_to: Option<(&'a str, &'a str)>,
    pub key: Option<&'a RawDocument>,
    pub before: Option<&'a RawDocument>,
    pub after: Option<&'a RawDocument>,
    /// Not of the server: the document now, if it has only changed its shard key.
    pub moved: Option<&'a RawDocument>,
    pub is_in_transaction: bool,
    /// Set for a fragment: whether it is the last.
    pub ends_split: Option<bool>,
    pub bytes: usize,
}

impl<'a> Event<'a> {
    pub fn parse(document: &'a RawDocument) -> Result<Self> {
        let mut event = Event { bytes: document.as_bytes().len(), ..Event::default() };
        let names = |of: &'a RawDocument| {
            (of.get_str("db").unwrap_or_default(), of.get_str("coll").unwrap_or_default())
        };
        for field in document {
            let (name, value) = field.map_err(malformed)?;
            match (name.as_str(), value) {
                ("_id", RawBsonRef::Document(token)) => event.token = token.as_bytes(),
                ("operationType", RawBsonRef::String(operation)) => event.operation = operation,
                ("clusterTime", RawBsonRef::Timestamp(time)) => event.time = time_of(time),
                ("wallTime", RawBsonRef::DateTime(time)) => event.wall_ms = Some(time.timestamp_millis()),
                ("ns", RawBsonRef::Document(namespace)) => event.namespace = names(namespace),
                ("to", RawBsonRef::Document(namespace)) => event.renamed_to = Some(names(namespace)),
                ("documentKey", RawBsonRef::Document(key)) => event.key = Some(key),
                ("fullDocumentBeforeChange", RawBsonRef::Document(before)) => event.before = Some(before),
                ("fullDocument", RawBsonRef::Document(after)) => event.after = Some(after),
                ("txnNumber", _) => event.is_in_transaction = true,
                ("splitEvent", RawBsonRef::Document(split)) => {
                    event.ends_split = Some(split.get("fragment").ok() == split.get("of").ok())
                }
                _ => {}
            }
        }
        match event.token {
            [] => Err(Error::internal("a change event of MongoDB has no resume token")),
            _ => Ok(event),
        }
    }

    pub fn time_ms(&self) -> i64 {
        self.wall_ms.unwrap_or((self.time >> 32) as i64 * 1000)
    }
}

/// Adds the fields of a fragment to those before it. Of the tokens, the last counts.
pub fn join(whole: &mut RawDocumentBuf, fragment: &RawDocument) -> Result<()> {
    fragment
        .iter()
        .try_for_each(|field| field.map(|(name, value)| whole.append(name, value)))
        .map_err(malformed)
}
