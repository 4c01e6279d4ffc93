//! What a temporal join stores for a key.

use flott_schema::{Error, Result};

use crate::row::token::{NULL, put_int, take_int, take_null};

/// The first token of every record.
const FORMAT: i64 = 1;

/// Precedes the columns of a version, which may be none. A delete has no bytes.
pub const LIVE: u8 = 1;

/// The current version of a key.
#[derive(Default)]
pub struct Record<'a> {
    /// The time of the last version that arrived, if the join needs it.
    pub newest: Option<i64>,
    /// The time and the sequence number of the version.
    pub since: Option<(i64, i64)>,
    pub version: &'a [u8],
}

fn take_format(value: &mut &[u8]) -> Result<()> {
    match take_int(value) {
        FORMAT => Ok(()),
        other => Err(Error::bad_input(format!("the state of a temporal join has format {other}"))
            .with_remedy("restore it with the release that wrote it")),
    }
}

impl<'a> Record<'a> {
    #[inline]
    pub fn read(mut value: &'a [u8]) -> Result<Self> {
        if value.is_empty() {
            return Ok(Record::default());
        }
        take_format(&mut value)?;
        let newest = (!take_null(&mut value)).then(|| take_int(&mut value));
        let since = (!take_null(&mut value)).then(|| (take_int(&mut value), take_int(&mut value)));
        Ok(Record { newest, since, version: value })
    }

    pub fn write(&self, to: &mut Vec<u8>) {
        to.clear();
        put_int(FORMAT, to);
        match self.newest {
            Some(time) => put_int(time, to),
            None => to.push(NULL),
        }
        match self.since {
            Some(since) => <[i64; 2]>::from(since).into_iter().for_each(|part| put_int(part, to)),
            None => to.push(NULL),
        }
        to.extend_from_slice(self.version);
    }

    /// The version at a time that may be late. Earlier versions are gone.
    pub fn at(&self, time: i64) -> &'a [u8] {
        if self.since.is_some_and(|(since, _)| since <= time) { self.version } else { &[] }
    }
}

/// The version that the live rows of one key and time were joined with.
pub struct Joined<'a> {
    pub rows: i64,
    pub version: &'a [u8],
}

impl<'a> Joined<'a> {
    pub fn read(mut value: &'a [u8]) -> Result<Option<Self>> {
        if value.is_empty() {
            return Ok(None);
        }
        take_format(&mut value)?;
        Ok(Some(Joined { rows: take_int(&mut value), version: value }))
    }

    pub fn write(&self, to: &mut Vec<u8>) {
        to.clear();
        put_int(FORMAT, to);
        put_int(self.rows, to);
        to.extend_from_slice(self.version);
    }
}
