//! The tables whose snapshot runs, and the changes of their rows that are not sent yet.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

use flott_cdc::Capture;
use flott_schema::{Error, Result};

use super::super::binlog::image::Image;
use super::super::dump::START_ANEW;
use super::super::log::{Decoder, Outbox};
use super::super::options::MySql;
use super::super::progress::{Copied, Key, Progress};
use super::super::schema::TableName;
use super::super::server::Server;
use super::chunk::Chunk;
use super::plan::Plan;

/// Above this, the windows are given up, and with them the chunks that are being read.
const WINDOW_BYTES_MAX: usize = 32 << 20;
const UNSORTED_BYTES_MAX: usize = 1 << 20;
/// What a change takes besides its key and its values.
const CHANGE_BYTES: usize = 192;

#[derive(Default)]
pub struct Copies {
    pub all: Vec<TableCopy>,
    /// Set when the windows have overflowed. They stay empty until it is reset.
    pub has_lost_windows: bool,
    window_bytes: usize,
    unsorted_bytes: usize,
}

pub struct TableCopy {
    pub plan: Arc<Plan>,
    /// The last key of the chunks that were sent.
    pub last: Option<Key>,
    pub is_done: bool,
    /// Whether a failed attempt may have written rows beyond `last`.
    has_ghosts: bool,
    /// Changes that are not yet compared with `last`. The server may have to do that, so it is done in batches.
    unsorted: Vec<Change>,
    /// What became of keys beyond `last`, in order.
    window: VecDeque<Outcome>,
}

struct Change {
    transaction: u64,
    time_ms: i64,
    decoder: Rc<Decoder>,
    old: Option<(Key, Image)>,
    new: Option<(Key, Image)>,
}

struct Outcome {
    transaction: u64,
    key: Key,
    row: Option<(Rc<Decoder>, Image)>,
}

impl Outcome {
    fn size_bytes(&self) -> usize {
        CHANGE_BYTES + self.key.len() + self.row.as_ref().map_or(0, |(_, image)| image.size_bytes())
    }
}

impl Copies {
    pub fn plan(capture: &Capture<MySql>, server: &mut Server, progress: &mut Progress) -> Result<Self> {
        let (mut all, tables) = (Vec::new(), progress.tables.clone());
        for (at, scan) in capture.tables.iter().enumerate() {
            for (name, copied) in
                tables.get(&scan.id).into_iter().flatten().filter(|(_, copied)| **copied != Copied::All)
            {
                let (plan, last) = match (Plan::new(capture, at, name, server, progress)?, copied) {
                    (Some(plan), Copied::UpTo { order, last }) if plan.shape.order() == *order => {
                        (plan, Some(last.clone()))
                    }
                    (Some(plan), Copied::Nothing) => (plan, None),
                    (None, Copied::Nothing) => {
                        progress.tables_of(&scan.id).remove(name);
                        continue;
                    }
                    _ => {
                        return Err(Error::configuration(format!(
                            "the table '{name}' is gone, or its key has changed, in the middle of its snapshot; {START_ANEW}"
                        )));
                    }
                };
                let has_ghosts = (capture.is_restored || capture.attempt > 0) && scan.takes_ghosts();
                let (unsorted, window) = Default::default();
                all.push(TableCopy {
                    plan: Arc::new(plan),
                    last,
                    is_done: false,
                    has_ghosts,
                    unsorted,
                    window,
                });
            }
        }
        Ok(Copies { all, ..Copies::default() })
    }

    pub fn position(&self, scan: usize, name: &TableName) -> Option<usize> {
        self.all.iter().position(|copy| !copy.is_done && copy.plan.scan == scan && copy.plan.name == *name)
    }

    pub fn has(&self, name: &TableName) -> bool {
        self.all.iter().any(|copy| !copy.is_done && copy.plan.name == *name)
    }

    /// Takes a change of the table at this position, from the transaction with this number.
    pub fn note(
        &mut self,
        at: usize,
        transaction: u64,
        decoder: &Rc<Decoder>,
        old: Option<&Image>,
        new: Option<&Image>,
        time_ms: i64,
    ) -> Result<()> {
        let copy = &mut self.all[at];
        let mut keyed = |image: &Image| {
            self.unsorted_bytes += CHANGE_BYTES + image.size_bytes();
            decoder.key(&copy.plan.shape, image).map(|key| (key, image.clone()))
        };
        let (old, new) = (old.map(&mut keyed).transpose()?, new.map(&mut keyed).transpose()?);
        copy.unsorted.push(Change { transaction, time_ms, decoder: decoder.clone(), old, new });
        Ok(())
    }

    /// Whether they should be [sorted](Self::sort) before the next change.
    pub fn is_full(&self) -> bool {
        self.unsorted_bytes > UNSORTED_BYTES_MAX
    }

    /// Hands on the changes of keys that were sent, and moves the others to the windows.
    pub fn sort(&mut self, server: &mut Server, outbox: &mut Outbox<'_>) -> Result<()> {
        if std::mem::take(&mut self.unsorted_bytes) == 0 {
            return Ok(());
        }
        for copy in &mut self.all {
            let keys = copy.unsorted.iter().flat_map(|change| [&change.old, &change.new]).flatten();
            let keys: Vec<&Key> = keys.map(|(key, _)| key).collect();
            let mut were_sent = match &copy.last {
                Some(last) => copy.plan.shape.are_upto(&keys, last, &mut server.connection)?.into_iter(),
                None => Vec::new().into_iter(),
            };
            for Change { transaction, time_ms, decoder, old, new } in copy.unsorted.drain(..) {
                let mut divide = |row: Option<(Key, Image)>| match row {
                    Some((_, image)) if were_sent.next() == Some(true) => (Some(image), None),
                    row => (None, row),
                };
                let ((old, unsent_old), (new, unsent_new)) = (divide(old), divide(new));
                // The failed attempt may have written this row, and nothing else would ever retract it.
                if let Some((_, ghost)) = unsent_old.as_ref().filter(|_| copy.has_ghosts) {
                    decoder.push_ghost(ghost, time_ms, &mut outbox.batches)?;
                }
                decoder.push(old.as_ref(), new.as_ref(), time_ms, &mut outbox.batches)?;
                outbox.make_room()?;
                let removed = unsent_old.map(|(key, _)| Outcome { transaction, key, row: None });
                let added =
                    unsent_new.map(|(key, image)| Outcome { transaction, key, row: Some((decoder, image)) });
                for outcome in removed.into_iter().chain(added).filter(|_| !self.has_lost_windows) {
                    self.window_bytes += outcome.size_bytes();
                    copy.window.push_back(outcome);
                }
            }
        }
        if self.window_bytes > WINDOW_BYTES_MAX {
            self.has_lost_windows = true;
            self.trim(u64::MAX);
        }
        Ok(())
    }

    /// Forgets the transactions up to this one.
    pub fn trim(&mut self, transaction: u64) {
        for copy in &mut self.all {
            let seen = copy.window.partition_point(|outcome| outcome.transaction <= transaction);
            self.window_bytes -= copy.window.drain(..seen).map(|outcome| outcome.size_bytes()).sum::<usize>();
        }
    }

    /// Applies the window to the next chunk of a table, which ends at `upto`, and hands it on. Its query has seen the
    /// transactions up to `seen`. False if it must be read again: without a unique key, no change can be applied.
    pub fn finish(
        &mut self,
        at: usize,
        mut chunk: Chunk,
        upto: Option<Key>,
        seen: u64,
        server: &mut Server,
        outbox: &mut Outbox<'_>,
    ) -> Result<bool> {
        let copy = &mut self.all[at];
        let shape = &copy.plan.shape;
        let keys: Vec<&Key> = copy.window.iter().map(|outcome| &outcome.key).collect();
        let are_inside = match &upto {
            Some(upto) => shape.are_upto(&keys, upto, &mut server.connection)?,
            None => vec![true; keys.len()],
        };
        let inside = copy
            .window
            .iter()
            .zip(&are_inside)
            .filter(|(outcome, is_inside)| **is_inside && outcome.transaction > seen);
        let latest: BTreeMap<&[u8], _> = inside.map(|(outcome, _)| (&*outcome.key, &outcome.row)).collect();
        if !latest.is_empty() {
            if !shape.is_unique {
                return Ok(false);
            }
            chunk.remove(|key| latest.contains_key(key))?;
        }
        outbox.append(chunk.batches)?;
        for (decoder, image) in latest.into_values().flatten() {
            decoder.push_read(image, &mut outbox.batches)?;
            outbox.make_room()?;
        }
        let mut are_inside = are_inside.into_iter();
        copy.window.retain(|outcome| {
            let is_applied = are_inside.next() == Some(true);
            self.window_bytes -= if is_applied { outcome.size_bytes() } else { 0 };
            !is_applied
        });
        let copied = upto.clone().map_or(Copied::All, |last| Copied::UpTo { order: shape.order(), last });
        outbox
            .progress
            .tables_of(&outbox.capture.tables[copy.plan.scan].id)
            .insert(copy.plan.name.clone(), copied);
        (copy.is_done, copy.last) = (upto.is_none(), upto);
        Ok(true)
    }
}
