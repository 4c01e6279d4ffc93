//! The result that a job keeps in its executor until a client has fetched it.
//!
//! A result is a stream of bytes, and a token is an offset in it. Fetching a token acknowledges everything
//! before it. The end takes one offset, so that it is acknowledged too.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use flott_schema::answer::ResultPiece;
use flott_schema::sync::lock;
use flott_schema::{Error, ErrorKind, Result};

/// The writer waits once this much is unacknowledged. Its last write may exceed the bound.
const BUFFER_BYTES: usize = 4 << 20;
const PIECE_BYTES: usize = 1 << 20;
/// Longer than a client waits for coordinators.
const CLIENT_SILENCE_MAX: Duration = Duration::from_secs(300);

/// An executor runs one job, which has at most one result.
static SERVED: Mutex<Weak<Mutex<State>>> = Mutex::new(Weak::new());

/// The piece at `token` of this process's result; empty if there is no result now.
pub fn fetch(token: u64) -> ResultPiece {
    let served = lock(&SERVED).upgrade();
    served.map_or_else(|| ResultPiece::empty(token), |state| lock(&state).fetch(token, Instant::now()))
}

struct State {
    bytes: VecDeque<u8>,
    /// The token of the first byte.
    start: u64,
    /// The token after the last byte, once that is written.
    end: Option<u64>,
    fetched: Instant,
    writer: Option<Waker>,
}

impl State {
    fn written(&self) -> u64 {
        self.start + self.bytes.len() as u64
    }

    fn fetch(&mut self, token: u64, now: Instant) -> ResultPiece {
        self.fetched = now;
        if !(self.start..=self.end.map_or(self.written(), |end| end + 1)).contains(&token) {
            return ResultPiece::empty(self.start);
        }
        self.bytes.drain(..self.bytes.len().min((token - self.start) as usize));
        self.start = token;
        if let Some(writer) = self.writer.take() {
            writer.wake();
        }
        let bytes: Vec<u8> = self.bytes.iter().take(PIECE_BYTES).copied().collect();
        let after = token + bytes.len() as u64;
        let is_last = self.end == Some(after);
        ResultPiece { bytes, next: after + u64::from(is_last), is_last }
    }

    fn ready_if(&mut self, is_ready: bool, cx: &Context<'_>) -> Poll<()> {
        self.writer = (!is_ready).then(|| cx.waker().clone());
        if is_ready { Poll::Ready(()) } else { Poll::Pending }
    }
}

/// The writing side of a result. No call waits for the client.
pub struct ResultBuffer(Arc<Mutex<State>>);

impl ResultBuffer {
    /// An empty result, which this process serves until it is dropped.
    pub fn open() -> Self {
        let state =
            State { bytes: VecDeque::new(), start: 0, end: None, fetched: Instant::now(), writer: None };
        let state = Arc::new(Mutex::new(state));
        *lock(&SERVED) = Arc::downgrade(&state);
        ResultBuffer(state)
    }

    /// Appends bytes. Wait for [`Self::poll_room`] between writes.
    pub fn write(&self, bytes: &[u8]) {
        lock(&self.0).bytes.extend(bytes);
    }

    /// Ready while the buffer is not full.
    pub fn poll_room(&self, cx: &Context<'_>) -> Poll<()> {
        let state = &mut *lock(&self.0);
        state.ready_if(state.bytes.len() < BUFFER_BYTES, cx)
    }

    /// Ends the result. Ready once the client has acknowledged the end.
    pub fn poll_end(&self, cx: &Context<'_>) -> Poll<()> {
        let state = &mut *lock(&self.0);
        let end = *state.end.get_or_insert(state.written());
        state.ready_if(state.start > end, cx)
    }

    /// Fails if the client is gone. A fetch of any token shows that it is not.
    pub fn check_client(&self, now: Instant) -> Result<()> {
        if now.saturating_duration_since(lock(&self.0).fetched) <= CLIENT_SILENCE_MAX {
            return Ok(());
        }
        let seconds = CLIENT_SILENCE_MAX.as_secs();
        let message = format!(
            "no client has asked for the result for {seconds} s: run the query again, and keep its client running"
        );
        Err(Error::new(ErrorKind::Io, message))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::task::Wake;

    use super::*;

    fn piece(buffer: &ResultBuffer, token: u64) -> ResultPiece {
        lock(&buffer.0).fetch(token, Instant::now())
    }

    #[test]
    fn a_token_can_be_read_again_until_a_later_one_is_read() {
        let buffer = ResultBuffer::open();
        buffer.write(b"abc");
        for _ in 0..2 {
            assert_eq!(piece(&buffer, 0), ResultPiece { bytes: b"abc".into(), next: 3, is_last: false });
        }
        buffer.write(b"de");
        for wrong in [0, 6, u64::MAX] {
            assert_eq!(piece(&buffer, 3).bytes, b"de");
            assert!(!piece(&buffer, wrong).starts_at(wrong));
        }
    }

    #[test]
    fn a_full_buffer_holds_the_writer_until_a_piece_is_acknowledged() {
        struct Woken(AtomicBool);
        impl Wake for Woken {
            fn wake(self: Arc<Self>) {
                self.0.store(true, Ordering::Relaxed);
            }
        }
        let woken = Arc::new(Woken(false.into()));
        let waker = Waker::from(woken.clone());
        let (buffer, cx) = (ResultBuffer::open(), Context::from_waker(&waker));
        buffer.write(&vec![0; BUFFER_BYTES]);
        let first = piece(&buffer, 0);
        assert_eq!(first.bytes.len(), PIECE_BYTES);
        assert!(buffer.poll_room(&cx).is_pending());
        piece(&buffer, first.next);
        assert!(woken.0.load(Ordering::Relaxed) && buffer.poll_room(&cx).is_ready());
    }

    #[test]
    fn the_end_must_be_acknowledged_even_without_bytes() {
        for bytes in ["", "abc"] {
            let (buffer, cx) = (ResultBuffer::open(), Context::from_waker(Waker::noop()));
            buffer.write(bytes.as_bytes());
            assert!(buffer.poll_end(&cx).is_pending());
            let last = piece(&buffer, 0);
            assert!(last.is_last && last.starts_at(0) && buffer.poll_end(&cx).is_pending());
            for _ in 0..2 {
                assert_eq!(piece(&buffer, last.next), ResultPiece::empty(last.next));
                assert!(buffer.poll_end(&cx).is_ready());
            }
        }
    }

    #[test]
    fn a_silent_client_fails_the_job_and_a_slow_one_does_not() {
        let (buffer, later) = (ResultBuffer::open(), Instant::now() + 2 * CLIENT_SILENCE_MAX);
        buffer.write(b"abc");
        piece(&buffer, 1);
        assert!(buffer.check_client(later).unwrap_err().to_string().contains("300 s"));
        lock(&buffer.0).fetch(0, later);
        buffer.check_client(later + CLIENT_SILENCE_MAX).unwrap();
    }
}
