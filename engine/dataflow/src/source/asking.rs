//! Tracks when a running reader requests splits, and which splits it has yet to return.

use super::SplitQuestion;

/// Minimum and maximum delay between requests, in milliseconds; it doubles after each empty response.
const PAUSE_MS: (i64, i64) = (1, 100);

/// A reader's side of the protocol with an enumerator that assigns splits or reports its backlog.
///
/// A restored split belongs to the reader, and goes into its snapshots, until the enumerator responds. No
/// barrier is emitted while a request is in flight.
pub(super) struct Asking {
    returned: Vec<Vec<u8>>,
    /// Whether all assigned splits are read, and whether the last request reported that.
    is_idle: bool,
    said_idle: bool,
    next: Next,
    pause_ms: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    Due,
    UnderWay,
    At(i64),
    /// There are no more splits.
    Never,
}

impl Asking {
    /// For a reader that starts with these splits to return.
    pub fn new(returned: Vec<Vec<u8>>) -> Self {
        Asking { returned, is_idle: true, said_idle: false, next: Next::Due, pause_ms: PAUSE_MS.0 }
    }

    /// For a reader that goes on with its restored splits.
    pub fn reading() -> Self {
        Asking { is_idle: false, ..Asking::new(Vec::new()) }
    }

    /// Splits that the reader must not read and the enumerator has not yet taken back.
    pub fn returned(&self) -> &[Vec<u8>] {
        &self.returned
    }

    /// Whether to send a request now; if so, marks it as in flight.
    #[inline]
    pub fn begin(&mut self) -> bool {
        let is_due = self.next == Next::Due;
        if is_due {
            self.next = Next::UnderWay;
        }
        is_due
    }

    pub fn question(&mut self) -> SplitQuestion {
        self.said_idle = self.is_idle;
        SplitQuestion { is_idle: self.is_idle, returned: self.returned.clone(), watermark: None }
    }

    /// Records that all splits are read, to report it to the enumerator.
    pub fn all_read(&mut self) {
        if !std::mem::replace(&mut self.is_idle, true) && matches!(self.next, Next::At(_)) {
            self.next = Next::Due;
        }
    }

    /// The enumerator rejected the request, which must be resent.
    pub fn refused(&mut self) {
        if self.next == Next::UnderWay {
            self.next = Next::Due;
        }
    }

    /// Handles the response; the enumerator now owns the returned splits.
    pub fn answered(&mut self, given: usize, no_more: bool, now_ms: i64) {
        self.returned.clear();
        self.is_idle &= given == 0;
        self.pause_ms = if given > 0 { PAUSE_MS.0 } else { (self.pause_ms * 2).min(PAUSE_MS.1) };
        self.next = match no_more {
            true => Next::Never,
            // The reader finished its splits after sending the request.
            false if self.is_idle && !self.said_idle => Next::Due,
            false => Next::At(now_ms.saturating_add(self.pause_ms)),
        };
    }

    /// Handles the response of an enumerator that gives splits on demand. Only an idle reader asks again, at `next_ms`.
    pub fn answered_on_demand(&mut self, has_split: bool, next_ms: i64) {
        self.is_idle &= !has_split;
        self.next = Next::At(if self.is_idle { next_ms } else { i64::MAX });
    }

    /// Whether the reader has nothing to read, and the enumerator knew it when it answered.
    pub fn is_idle(&self) -> bool {
        self.is_idle && self.said_idle
    }

    pub fn poll(&mut self, now_ms: i64) {
        if matches!(self.next, Next::At(at_ms) if at_ms <= now_ms) {
            self.next = Next::Due;
        }
    }

    /// When [`Asking::poll`] next has something to do.
    pub fn deadline_ms(&self) -> i64 {
        if let Next::At(at_ms) = self.next { at_ms } else { i64::MAX }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn questions_come_at_growing_pauses_and_at_once_when_all_is_read() {
        let mut asking = Asking::new(vec![vec![7]]);
        assert!(asking.begin() && !asking.begin(), "one at a time");
        assert_eq!(
            asking.question(),
            SplitQuestion { is_idle: true, returned: vec![vec![7]], watermark: None }
        );
        asking.refused();
        assert_eq!(asking.returned(), [[7]], "they are the reader's until they are taken");
        assert!(asking.begin());
        asking.question();
        asking.answered(2, false, 1000);
        assert!(asking.returned().is_empty() && !asking.begin());
        assert_eq!(asking.deadline_ms(), 1001);
        let mut now_ms = 1001;
        for pause_ms in [2, 4, 8, 16, 32, 64, 100, 100] {
            asking.poll(now_ms);
            assert!(asking.begin());
            assert!(!asking.question().is_idle);
            asking.answered(0, false, now_ms);
            assert_eq!(asking.deadline_ms(), now_ms + pause_ms);
            now_ms += pause_ms;
        }
        asking.all_read();
        assert!(asking.begin() && asking.question().is_idle);
        asking.answered(1, true, now_ms);
        asking.all_read();
        assert!(!asking.begin());
        assert_eq!(asking.deadline_ms(), i64::MAX);
    }

    #[test]
    fn a_reader_that_has_read_all_while_it_asked_says_so() {
        let mut asking = Asking::new(Vec::new());
        assert!(asking.begin());
        asking.question();
        asking.answered(1, false, 0);
        asking.poll(1);
        assert!(asking.begin() && !asking.question().is_idle);
        asking.all_read();
        asking.answered(0, false, 1);
        assert!(asking.begin() && asking.question().is_idle);
    }
}
