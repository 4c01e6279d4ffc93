//! Rows that an operator cannot process, on their way to the job's dead-letter table.
//!
//! Any thread of an operator may [`send`] a letter. The operator's task emits it to a side output before the next barrier, so
//! a checkpoint that covers a row also covers its letter.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock, Mutex};
use std::task::Context;

use flott_schema::sync::lock;
use flott_schema::{Error, ErrorKind, Result};
use serde::{Deserialize, Serialize};

use crate::batch::Batch;
use crate::context::{OperatorContext, OperatorMetrics};
use crate::element::Signal;
use crate::stage::{Flow, Stage};

/// The name of the side output.
pub const TAG: &str = "$dead-letters";
/// As the path of a dead-letter file, it stands for the job's table.
pub const TABLE_PATH: &str = "<dead-letter table>";
/// A longer row is cut, so that its letter fits a message of Kafka.
const DATA_BYTES_MAX: usize = 512 << 10;
/// Of the letters that wait in one task.
const WAITING_BYTES_MAX: usize = 256 << 20;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Letter {
    /// The task sets these two.
    pub time_ms: i64,
    pub operator: String,
    pub place: String,
    pub reason: String,
    /// The row or message, as text.
    pub data: String,
}

#[derive(Default)]
struct Outbox {
    letters: Vec<Letter>,
    bytes: usize,
}

/// By the address of an operator's metrics, which is all that a connector's threads have of it.
static OUTBOXES: LazyLock<Mutex<HashMap<usize, Arc<Mutex<Outbox>>>>> = LazyLock::new(Mutex::default);

/// Adds a letter to those of the operator with these metrics. Fails where it would be lost.
pub fn send(operator: &Arc<OperatorMetrics>, mut letter: Letter) -> Result<()> {
    let outbox = lock(&OUTBOXES).get(&Arc::as_ptr(operator).addr()).cloned();
    let Some(outbox) = outbox else {
        let Letter { place, reason, .. } = letter;
        return Err(Error::bad_input(format!(
            "{reason}; this row cannot reach the dead-letter table any more"
        ))
        .at(place));
    };
    if letter.data.len() > DATA_BYTES_MAX {
        letter.reason += &format!(" (the data is cut from {} bytes)", letter.data.len());
        letter.data.truncate(letter.data.floor_char_boundary(DATA_BYTES_MAX));
    }
    let mut outbox = lock(&outbox);
    outbox.bytes += size_of::<Letter>() + letter.place.len() + letter.reason.len() + letter.data.len();
    if outbox.bytes > WAITING_BYTES_MAX {
        let message =
            format!("more than {} MiB of bad rows wait for the dead-letter table", WAITING_BYTES_MAX >> 20);
        return Err(Error::new(ErrorKind::Resources, format!("{message}; the last: {}", letter.reason)));
    }
    outbox.letters.push(letter);
    Ok(())
}

/// The side output of an operator, with its outbox.
pub(crate) struct Tap {
    ctx: OperatorContext,
    outbox: Arc<Mutex<Outbox>>,
    side: Box<dyn Stage<Batch<Letter>>>,
    /// Whether the main output has passed the current signal.
    is_signalling: bool,
    has_ended: bool,
}

impl Tap {
    pub fn new(ctx: &OperatorContext, side: Box<dyn Stage<Batch<Letter>>>) -> Self {
        let outbox = Arc::<Mutex<Outbox>>::default();
        lock(&OUTBOXES).insert(Arc::as_ptr(&ctx.metrics).addr(), outbox.clone());
        Tap { ctx: ctx.clone(), outbox, side, is_signalling: false, has_ended: false }
    }

    /// `stage`, followed by the letters that have come up meanwhile.
    pub fn around<B: 'static>(tap: Option<Self>, stage: Box<dyn Stage<B>>) -> Box<dyn Stage<B>> {
        match tap {
            Some(tap) => Box::new(Tapped { stage, tap }),
            None => stage,
        }
    }

    fn close_outbox(&self) {
        lock(&OUTBOXES).remove(&Arc::as_ptr(&self.ctx.metrics).addr());
    }

    fn emit(&mut self) -> Result<()> {
        if self.is_signalling || self.has_ended {
            return Ok(());
        }
        let mut letters = std::mem::take(&mut *lock(&self.outbox)).letters;
        for letter in &mut letters {
            (letter.time_ms, letter.operator) = (self.ctx.task.now_ms(), self.ctx.name.to_string());
        }
        if letters.is_empty() { Ok(()) } else { self.side.push(Batch::of(letters)) }
    }
}

impl Drop for Tap {
    fn drop(&mut self) {
        self.close_outbox();
    }
}

struct Tapped<B> {
    stage: Box<dyn Stage<B>>,
    tap: Tap,
}

impl<B> Stage<B> for Tapped<B> {
    fn open(&mut self) -> Result<()> {
        self.tap.side.open()?;
        self.stage.open()
    }

    fn push(&mut self, batch: B) -> Result<()> {
        self.stage.push(batch)?;
        self.tap.emit()
    }

    fn signal(&mut self, signal: Signal) -> Result<Flow> {
        if !self.tap.is_signalling {
            // A sink finds bad rows while it flushes for the signal.
            let flow = self.stage.signal(signal)?;
            if flow == Flow::Again || matches!(signal, Signal::Watermark(_) | Signal::Idle(_)) {
                return Ok(flow);
            }
            if signal == Signal::EndOfInput {
                self.tap.close_outbox();
            }
            self.tap.emit()?;
        }
        let flow = self.tap.side.signal(signal)?;
        self.tap.is_signalling = flow == Flow::Again;
        self.tap.has_ended |= signal == Signal::EndOfInput;
        Ok(flow)
    }

    fn flush(&mut self) -> Result<()> {
        self.stage.flush()?;
        self.tap.emit()?;
        self.tap.side.flush()
    }

    fn poll(&mut self, now_ms: i64, cx: &mut Context<'_>) -> Result<Flow> {
        let flow = self.stage.poll(now_ms, cx)?;
        self.tap.emit()?;
        Ok(flow.and(self.tap.side.poll(now_ms, cx)?))
    }

    fn next_deadline_ms(&self) -> i64 {
        self.stage.next_deadline_ms().min(self.tap.side.next_deadline_ms())
    }

    fn is_blocked(&self) -> bool {
        self.stage.is_blocked() || self.tap.side.is_blocked()
    }

    fn close(&mut self) -> Result<()> {
        let closed = self.stage.close();
        closed.and(self.tap.side.close())
    }
}
