//! The sending side of an edge with columnar batches: splits them by target, and merges small pieces.

use std::rc::Rc;

use flott_schema::Result;
use flott_schema::graph::Partitioning;
use flott_schema::key_group::{key_group_of, owner_of};

use super::batch::{ChangeBatch, ROWS_MAX};
use super::key::{KeyColumn, key_hashes, key_text};
use crate::batch::DataBatch;
use crate::context::TaskContext;
use crate::cut::Cut;
use crate::element::{Barrier, Element, Signal};
use crate::exchange::{ChannelWriter, EdgeBuffers, EdgeStage, OutputFactory};
use crate::stage::StageBox;

/// Larger batches are split. In-process credit counts batches, so this bounds the bytes referenced by a
/// channel's rows.
const BYTES_MAX: usize = 1 << 20;
/// Maximum pieces buffered per channel: each has overhead and may keep a larger buffer alive.
const PIECES_MAX: usize = 64;
/// Rows wait for only a few batches. Behind a selective filter they would otherwise fall far behind the other input
/// of a join, which would have spilled their partners by then.
const PIECES_PER_TARGET: usize = 3;

/// Builds the outputs of one edge.
pub struct ChangeOutput {
    pub partitioning: Partitioning,
    /// For partitioning by key group.
    pub key: Vec<KeyColumn>,
}

impl OutputFactory for ChangeOutput {
    fn build(
        &self,
        task: Rc<TaskContext>,
        writers: Vec<Box<dyn ChannelWriter>>,
        max_parallelism: u32,
        timeout: Option<i64>,
    ) -> Result<StageBox> {
        let (targets, rows_max) = (writers.len() as u32, task.settings.batch_size.min(ROWS_MAX));
        let route = match self.partitioning {
            Partitioning::KeyGroup => {
                let owners =
                    (0..max_parallelism).map(|group| owner_of(group, max_parallelism, targets) as u16);
                Route::ByKey { key: self.key.clone(), owners: owners.collect(), hashes: Vec::new() }
            }
            Partitioning::Global => Route::ToOne(0),
            Partitioning::Forward => Route::ToOne(task.subtask as usize),
            Partitioning::Broadcast => Route::ToAll,
            _ => Route::RoundRobin(task.subtask as usize),
        };
        let channels = writers.into_iter().map(|writer| Channel {
            writer,
            pieces: Vec::new(),
            rows: 0,
            bytes: 0,
            rows_max,
            pieces_max: PIECES_MAX.min(PIECES_PER_TARGET * targets as usize),
        });
        let buffers = ChangeBuffers { route, channels: channels.collect() };
        Ok(StageBox::new::<ChangeBatch>(Box::new(EdgeStage::over(buffers, task, timeout))))
    }
}

enum Route {
    /// Always to this channel, modulo their number.
    ToOne(usize),
    ToAll,
    /// Sends whole batches; holds the last channel used.
    RoundRobin(usize),
    ByKey {
        key: Vec<KeyColumn>,
        owners: Vec<u16>,
        hashes: Vec<u64>,
    },
}

struct ChangeBuffers {
    route: Route,
    channels: Vec<Channel>,
}

impl EdgeBuffers for ChangeBuffers {
    type Batch = ChangeBatch;

    fn spread(&mut self, batch: ChangeBatch) -> Result<()> {
        let count = self.channels.len();
        match &mut self.route {
            Route::ToOne(channel) => self.channels[*channel % count].push(batch),
            Route::ToAll => self.channels.iter_mut().try_for_each(|channel| channel.push(batch.clone())),
            Route::RoundRobin(last) => {
                *last = (*last + 1) % count;
                self.channels[*last].push(batch)
            }
            Route::ByKey { key, owners, hashes } => {
                self.channels[0].writer.sample_keys(batch.len(), &|row| key_text(&batch, key, row));
                // Check the key even for one target, so that an invalid one is not first detected after a rescale.
                if count == 1 {
                    let has_null =
                        |at: usize| batch.columns().get(at).is_some_and(|one| one.null_count() > 0);
                    let has_nulls =
                        key.iter().any(|part| matches!(part, KeyColumn::NotNull(at) if has_null(*at)));
                    key_hashes(&batch.slice(0, if has_nulls { batch.len() } else { 0 }), key, hashes)?;
                    return self.channels[0].push(batch);
                }
                key_hashes(&batch, key, hashes)?;
                let mut rows = vec![Vec::new(); count];
                for (hash, row) in hashes.iter().zip(0..) {
                    rows[usize::from(owners[key_group_of(*hash, owners.len() as u32) as usize])].push(row);
                }
                let mut targets = self.channels.iter_mut().zip(rows).filter(|(_, rows)| !rows.is_empty());
                targets.try_for_each(|(channel, rows)| channel.push(batch.take(rows)?))
            }
        }
    }

    fn is_empty(&self) -> bool {
        self.channels.iter().all(|channel| channel.pieces.is_empty())
    }

    fn flush(&mut self) -> Result<()> {
        self.channels.iter_mut().try_for_each(Channel::flush)
    }

    fn signal(&mut self, signal: Signal) -> Result<()> {
        self.channels.iter_mut().try_for_each(|channel| channel.writer.send(Element::Signal(signal)))
    }

    fn barrier(&mut self, barrier: Barrier, cut: Cut) -> Result<()> {
        self.channels.iter_mut().try_for_each(|channel| channel.writer.send_barrier(barrier, cut))
    }
}

struct Channel {
    writer: Box<dyn ChannelWriter>,
    pieces: Vec<ChangeBatch>,
    rows: usize,
    bytes: usize,
    rows_max: usize,
    pieces_max: usize,
}

impl Channel {
    fn push(&mut self, piece: ChangeBatch) -> Result<()> {
        let (rows, bytes) = (piece.len(), piece.bytes());
        let middle = piece.split_point(rows / 2);
        if bytes > BYTES_MAX && (1..rows).contains(&middle) {
            let halves = [piece.slice(0, middle), piece.slice(middle, rows - middle)];
            // Do not split if both halves reference most of the data, e.g. a dictionary.
            if halves[0].bytes() + halves[1].bytes() < bytes + bytes / 2 {
                return halves.into_iter().try_for_each(|half| self.push(half));
            }
        }
        let rows_max = self.rows_max.min(self.writer.batch_limit());
        if self.rows + rows > rows_max || self.bytes + bytes > BYTES_MAX {
            self.flush()?;
        }
        self.pieces.push(piece);
        (self.rows, self.bytes) = (self.rows + rows, self.bytes + bytes);
        let is_full =
            self.rows * 2 > rows_max || self.bytes * 2 > BYTES_MAX || self.pieces.len() == self.pieces_max;
        if is_full { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<()> {
        // Pieces that cannot be merged are sent individually.
        if self.pieces.len() > 1
            && let Ok(merged) = ChangeBatch::concat(&self.pieces)
        {
            self.pieces.clear();
            self.pieces.push(merged);
        }
        (self.rows, self.bytes) = (0, 0);
        self.pieces.drain(..).try_for_each(|batch| self.writer.send(Element::Batch(Box::new(batch))))
    }
}
