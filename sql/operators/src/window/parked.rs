//! Sessions that wait outside the value of their key, until the watermark nears their start.
//!
//! A batch rewrites the values of its keys. While the watermark lags, as in a backlog of files, those would grow without a bound.
//! Later rows of a parked session begin another, and the two merge when it returns.

use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use super::sliced::log;
use crate::row::token::{pairs, put_bytes, put_int, take_bytes, take_int};
use crate::state::{KeyList, RecordTable, TimeLog};

pub const TABLE: &str = "parked-sessions";
/// The last sessions of a key stay, since the next rows probably belong to them.
pub const KEPT: usize = 2;
/// The sessions that start within so many gaps return together.
const GAPS: i64 = if cfg!(test) { 2 } else { 16 };
/// The values of a page's keys are in memory together.
const PAGE_BYTES: usize = if cfg!(test) { 200 } else { 128 << 10 };

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Session<'a> {
    pub start: i64,
    pub end: i64,
    pub contents: &'a [u8],
}

impl<'a> Session<'a> {
    pub fn all(mut bytes: &'a [u8]) -> impl Iterator<Item = Self> {
        std::iter::from_fn(move || {
            (!bytes.is_empty()).then(|| Session {
                start: take_int(&mut bytes),
                end: take_int(&mut bytes),
                contents: take_bytes(&mut bytes),
            })
        })
    }

    pub fn put(self, to: &mut Vec<u8>) {
        put_int(self.start, to);
        put_int(self.end, to);
        put_bytes(self.contents, to);
    }
}

/// Some sessions that have returned.
pub struct Page {
    group: u16,
    items: Vec<u8>,
    /// Sessions that are due up to this time touch none that is still parked.
    pub until: i64,
}

impl Page {
    /// The key of each session, and the sessions.
    pub fn sessions(&self) -> (KeyList, Vec<Session<'_>>) {
        let (mut keys, mut sessions) = (KeyList::default(), Vec::new());
        for (key, session) in pairs(&self.items) {
            keys.push(self.group, |to| to.extend_from_slice(key));
            sessions.extend(Session::all(session));
        }
        (keys, sessions)
    }
}

pub struct Parked {
    log: TimeLog,
    step_ms: i64,
    item: Vec<u8>,
}

impl Parked {
    pub fn open(ctx: &OperatorContext, gap_ms: i64) -> Result<Self> {
        let mut log = TimeLog::bundling(ctx, TABLE)?;
        log.page_bytes = PAGE_BYTES;
        Ok(Parked { log, step_ms: gap_ms.saturating_mul(GAPS), item: Vec::new() })
    }

    /// Takes a session of the key in a slot, unless the watermark is too near.
    pub fn offer(
        &mut self,
        keys: &RecordTable,
        slot: u32,
        session: Session<'_>,
        watermark: i64,
    ) -> Result<bool> {
        // A session that ends at this one's start merges with it, and is due a millisecond before.
        let returns = session.start.saturating_sub(session.start.rem_euclid(self.step_ms) + 1);
        if returns <= watermark {
            return Ok(false);
        }
        self.item.clear();
        session.put(&mut self.item);
        let (group, key, _) = keys.get(slot);
        log(&mut self.log, group, returns, key, &self.item).map(|()| true)
    }

    /// Removes the earliest due sessions of one key group.
    pub fn take(&mut self, watermark: i64) -> Result<Option<Page>> {
        let Some(group) = self.log.due_group(watermark) else { return Ok(None) };
        let items = self.log.take(group, watermark)?;
        let until = self.log.first(group).map_or(watermark, |next| watermark.min(next - 1));
        Ok(Some(Page { group, items, until }))
    }

    pub fn freeze(&mut self) -> Result<()> {
        self.log.freeze()
    }
}
