//! The thread on which a source discovers splits.

use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use flott_dataflow::notices;
use flott_dataflow::source::{ErasedDiscovery, Found};
use flott_net::Backoff;
use flott_schema::{Error, ErrorKind, Result};
use tracing::warn;

use crate::panics;

/// Backoff after failed polls.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// How long polls may fail consecutively.
const RETRY_TIMEOUT: Duration = Duration::from_secs(300);
/// How long readers wait for the first successful poll. If polls keep failing, the last error is reported
/// before this expires.
pub const FIRST_LOOK_MAX: Duration = RETRY_TIMEOUT.saturating_add(PAUSE_MAX).saturating_add(PAUSE_MAX);

/// Stops the thread when dropped; a poll in progress finishes first.
pub struct Looking {
    _alive: SyncSender<()>,
    /// When discovery started.
    pub since: Instant,
}

/// Polls for splits and passes each result to `tell`, until discovery is complete. `tell` returns whether the
/// receiver still exists.
pub fn start(
    discovery: ErasedDiscovery,
    tell: impl Fn(Result<Found>) -> bool + Send + 'static,
) -> Result<Looking> {
    let (alive, ended) = sync_channel(1);
    let run = move || {
        let ErasedDiscovery { mut look, interval } = discovery;
        let mut retries = PollRetries::default();
        loop {
            let began = Instant::now();
            let wait = match panics::guard(&mut look) {
                Ok(found) => {
                    if let Some(sentence) = retries.succeeded() {
                        notices::say(&sentence);
                    }
                    match (tell(Ok(found)), interval) {
                        (true, Some(interval)) => interval,
                        _ => return,
                    }
                }
                Err(error) => match retries.failed(&error, began, Instant::now()) {
                    Next::Again(pause) => {
                        warn!(%error, "looking for splits of a source failed; retrying in {} s", pause.as_secs());
                        pause
                    }
                    Next::Told(pause, sentence) => {
                        notices::say(&sentence);
                        pause
                    }
                    Next::Never => {
                        tell(Err(error));
                        return;
                    }
                },
            };
            if ended.recv_timeout(wait) != Err(RecvTimeoutError::Timeout) {
                return;
            }
        }
    };
    let thread = std::thread::Builder::new().name("split-discovery".into());
    thread.spawn(run).map_err(|error| Error::io("starting a thread that looks for splits", error))?;
    Ok(Looking { _alive: alive, since: Instant::now() })
}

/// The action after a failed poll.
#[derive(Debug, PartialEq, Eq)]
enum Next {
    /// Retry after this delay.
    Again(Duration),
    /// Retry, and report this message to the user.
    Told(Duration, String),
    /// Fail the source.
    Never,
}

/// Tracks consecutive failed polls.
#[derive(Default)]
struct PollRetries {
    /// When the first failed poll started.
    since: Option<Instant>,
    retries: u32,
    /// The last error reported to the user.
    told: String,
}

impl PollRetries {
    /// Records the failure at `now` of a poll that started at `began`.
    fn failed(&mut self, error: &Error, began: Instant, now: Instant) -> Next {
        let left = RETRY_TIMEOUT.saturating_sub(now.duration_since(*self.since.get_or_insert(began)));
        if !may_pass(error) || left.is_zero() {
            return Next::Never;
        }
        let pause = Backoff::new(PAUSE_MIN, PAUSE_MAX).delay(self.retries);
        self.retries += 1;
        let error = error.to_string();
        if error == self.told {
            return Next::Again(pause);
        }
        let sentence = format!(
            "a source cannot discover its input: {error}; retrying for {} s, then the job fails",
            left.as_secs().max(1)
        );
        self.told = error;
        Next::Told(pause, sentence)
    }

    /// Records a successful poll. Returns a message for the user, if any.
    fn succeeded(&mut self) -> Option<String> {
        let PollRetries { told, .. } = std::mem::take(self);
        (!told.is_empty()).then(|| format!("a source has discovered its input, after: {told}"))
    }
}

/// Whether an error may be transient: external systems can recover. Client errors have no known kind, and
/// carry the original error as their source.
fn may_pass(error: &Error) -> bool {
    let is_of_client = error.kind() == ErrorKind::UserCode && error.source().is_some();
    error.kind() == ErrorKind::Io || is_of_client
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    const DEADLINE: Duration = Duration::from_secs(60);

    fn every(interval_ms: u64, mut look: impl FnMut(u32) -> Result<u32> + Send + 'static) -> ErasedDiscovery {
        let mut looks = 0;
        let look = move || {
            looks += 1;
            Ok(Box::new(look(looks)?) as Found)
        };
        ErasedDiscovery { look: Box::new(look), interval: Some(Duration::from_millis(interval_ms)) }
    }

    fn told(discovery: ErasedDiscovery) -> (Looking, mpsc::Receiver<Result<u32>>) {
        let (sender, told) = sync_channel(1);
        let tell = move |found: Result<Found>| {
            sender.send(found.map(|found| *found.downcast::<u32>().unwrap())).is_ok()
        };
        (start(discovery, tell).unwrap(), told)
    }

    #[test]
    fn it_looks_again_also_where_a_server_was_away_until_nobody_listens() {
        let away = |look| if look == 2 { Err(Error::new(ErrorKind::Io, "away")) } else { Ok(look) };
        let (looking, told) = told(every(1, away));
        let found: Vec<u32> = (0..3).map(|_| told.recv_timeout(DEADLINE).unwrap().unwrap()).collect();
        assert_eq!(found, [1, 3, 4]);
        drop(looking);
        // At most one poll in progress, and one result in the queue.
        assert!(told.iter().count() <= 2);
    }

    #[test]
    fn an_error_that_will_not_go_away_is_told_and_so_is_a_server_that_stays_away() {
        let (_looking, told) = told(every(1, |_| Err(Error::configuration("no such topic"))));
        assert!(told.recv_timeout(DEADLINE).unwrap().unwrap_err().to_string().contains("no such topic"));
        assert!(told.recv_timeout(DEADLINE).is_err());
        let of_client = Error::from(mpsc::RecvError);
        assert!(may_pass(&Error::new(ErrorKind::Io, "away")) && may_pass(&of_client));
        assert!(!may_pass(&Error::user("no such topic")));
    }

    #[test]
    fn people_hear_once_what_fails_and_until_when_it_is_tried() {
        let (mut retries, start) = (PollRetries::default(), Instant::now());
        let after = |seconds| start + Duration::from_secs(seconds);
        let away = |what: &str| Error::new(ErrorKind::Io, format!("'{what}': No such file or directory"));
        let Next::Told(pause, sentence) = retries.failed(&away("in"), start, start) else {
            panic!("it is told")
        };
        assert!(sentence.contains("'in': No such file") && sentence.contains("for 300 s"), "{sentence}");
        assert_eq!(pause, PAUSE_MIN);
        assert_eq!(retries.failed(&away("in"), after(1), after(1)), Next::Again(2 * PAUSE_MIN));
        let Next::Told(_, sentence) = retries.failed(&away("out"), after(3), after(10)) else {
            panic!("another error is told")
        };
        assert!(sentence.contains("'out'") && sentence.contains("for 290 s"), "{sentence}");
        assert_eq!(retries.failed(&away("in"), after(299), after(300)), Next::Never);
        assert!(retries.succeeded().is_some_and(|sentence| sentence.contains("'out'")));
        assert_eq!(retries.succeeded(), None);
        // The timeout counts from the first failed poll, not from the last success.
        assert!(matches!(retries.failed(&away("in"), after(900), after(901)), Next::Told(..)));
    }
}
