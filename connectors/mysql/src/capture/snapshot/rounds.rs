//! The course of a snapshot. Each round takes the chunks that were read, reads the log to its end, and sends them.

use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use flott_dataflow::notices;
use flott_schema::{Error, Result};

use super::super::dump::Dump;
use super::super::log::Log;
use super::super::progress::Position;
use super::super::server::Mark;
use super::chunk::{Chunk, Range, Readers};

/// The longest that the log waits for a chunk.
const ROUND: Duration = Duration::from_millis(20);
/// How long a snapshot may stand still before the user is told.
const PATIENCE: Duration = Duration::from_secs(30);

/// A chunk that is being read.
struct Asked {
    copy: usize,
    range: Range,
    /// Its query sees the session's transactions up to this number.
    seen: u64,
    answer: Receiver<Result<Chunk>>,
    chunk: Option<Chunk>,
}

/// Finds the transactions that every new query sees.
#[derive(Default)]
struct Visibility {
    seen: Option<u64>,
    /// A later transaction with its position, which the next marks may prove.
    awaited: Option<(u64, Position)>,
}

impl Visibility {
    /// The log was read to `mark`, and is at `position` after so many transactions.
    fn observe(&mut self, mark: &Mark, transactions: u64, position: &Position) {
        let is_seen = |(number, at): &(u64, Position)| match (&mark.position.gtids, &at.gtids) {
            (Some(seen), Some(gtids)) => seen.includes(gtids),
            _ => at.order() <= mark.position.order() && transactions - number >= mark.unseen,
        };
        let here = (transactions, position.clone());
        let proven = [Some(&here), self.awaited.as_ref()].into_iter().flatten().find(|point| is_seen(point));
        if let Some((number, _)) = proven {
            (self.seen, self.awaited) = (Some(*number), None);
        }
        self.awaited.get_or_insert(here);
    }

    /// No query needs this transaction or an earlier one from the window.
    fn oldest(&self) -> u64 {
        self.seen.or(self.awaited.as_ref().map(|point| point.0)).unwrap_or(u64::MAX)
    }
}

struct Rounds {
    readers: Readers,
    /// In the order in which they are sent.
    asked: VecDeque<Asked>,
    visibility: Visibility,
    /// How many chunks may be asked for. Few keep the window short.
    depth: usize,
    depth_max: usize,
    /// The rows of a chunk, for each table.
    rows: Vec<u64>,
    last_chunk: Instant,
}

/// Ends when all tables are read, or the log asks for a new plan. Without a log, one transaction reads them.
pub fn run(log: &mut Log<'_>, mut dump: Option<&mut Dump>) -> Result<()> {
    let capture = log.outbox.capture;
    if log.copies.all.is_empty() {
        return Ok(());
    }
    let connections =
        capture.tables.iter().map(|scan| scan.connections).max().filter(|_| dump.is_some()).unwrap_or(1);
    let mut rounds = Rounds {
        readers: Readers::start(capture, &log.server, connections, dump.is_none())?,
        asked: VecDeque::new(),
        visibility: Visibility { seen: dump.is_none().then_some(0), awaited: None },
        depth: connections + 1,
        depth_max: connections + 1,
        rows: log.copies.all.iter().map(|copy| copy.plan.chunk_rows).collect(),
        last_chunk: Instant::now(),
    };
    while log.copies.all.iter().any(|copy| !copy.is_done) {
        if let Some(dump) = &mut dump {
            rounds.catch_up(log, dump)?;
            if log.must_replan {
                break;
            }
        }
        rounds.send(log)?;
        rounds.ask(log)?;
        rounds.collect(log)?;
    }
    Ok(())
}

impl Rounds {
    fn catch_up(&mut self, log: &mut Log<'_>, dump: &mut Dump) -> Result<()> {
        let mark = log.server.mark()?;
        log.read(dump, Some(&mark.position))?;
        if std::mem::take(&mut log.copies.has_lost_windows) {
            (self.visibility, self.depth) = (Visibility::default(), 1);
            self.asked.clear();
        }
        // The windows lack the rows that an earlier session has sent of a transaction.
        if log.outbox.progress.sent.is_empty() {
            let position = log.position().clone();
            self.visibility.observe(&mark, log.transactions, &position);
        }
        log.copies.trim(self.asked.iter().map(|asked| asked.seen).fold(self.visibility.oldest(), u64::min));
        if self.visibility.seen.is_none() && self.last_chunk.elapsed() > PATIENCE {
            self.last_chunk = Instant::now();
            notices::say(&format!(
                "the snapshot waits for transactions that {} has logged but not committed; check its semi-synchronous replicas and binlog_order_commits",
                log.server.name()
            ));
        }
        Ok(())
    }

    /// Sends the chunks that were read before the log was.
    fn send(&mut self, log: &mut Log<'_>) -> Result<()> {
        while let Some(mut chunk) = self.asked.front_mut().and_then(|asked| asked.chunk.take()) {
            let Some(Asked { copy, range, seen, .. }) = self.asked.pop_front() else { break };
            let cut = chunk.cut.take();
            let upto = cut.as_ref().map(|(last, _)| last.clone()).or(range.upto.clone());
            if !log.copies.finish(copy, chunk, upto, seen, &mut log.server, &mut log.outbox)? {
                if self.last_chunk.elapsed() > 2 * PATIENCE {
                    return Err(Error::configuration(format!(
                        "the table '{}' has no key, and is written too often to be read exactly",
                        range.plan.name
                    ))
                    .with_remedy("add a primary key, declare one, or pause its writers"));
                }
                self.asked.clear();
                self.depth = 1;
                break;
            }
            log.send()?;
            (self.depth, self.last_chunk) = (self.depth_max.min(self.depth + 1), Instant::now());
            if let Some((last, rows)) = cut {
                self.rows[copy] = self.rows[copy].min(rows.div_ceil(2));
                let rest = self.asked_for(copy, Range { after: Some(last), rows: self.rows[copy], ..range });
                self.asked.push_front(rest);
            }
        }
        Ok(())
    }

    fn asked_for(&self, copy: usize, range: Range) -> Asked {
        let seen = self.visibility.seen.unwrap_or_default();
        Asked { copy, answer: self.readers.read(range.clone()), range, seen, chunk: None }
    }

    fn ask(&mut self, log: &mut Log<'_>) -> Result<()> {
        while self.visibility.seen.is_some() && self.asked.len() < self.depth {
            let copies = &log.copies.all;
            let (copy, after) = match self.asked.back() {
                Some(Asked { copy, range: Range { upto: Some(upto), .. }, .. }) => {
                    (*copy, Some(upto.clone()))
                }
                last => match (last.map_or(0, |last| last.copy + 1)..copies.len())
                    .find(|at| !copies[*at].is_done)
                {
                    Some(at) => (at, copies[at].last.clone()),
                    None => break,
                },
            };
            let (plan, rows) = (copies[copy].plan.clone(), self.rows[copy]);
            let upto = plan.chunk_end(after.as_ref(), rows, &mut log.server)?;
            self.asked.push_back(self.asked_for(copy, Range { plan, after, upto, rows }));
        }
        Ok(())
    }

    /// Waits a little for the next chunk, and takes those after it that are there.
    fn collect(&mut self, log: &Log<'_>) -> Result<()> {
        let (stop, mut wait) = (log.outbox.capture.output.stop(), ROUND);
        for asked in self.asked.iter_mut().filter(|asked| asked.chunk.is_none()) {
            match asked.answer.recv_timeout(std::mem::take(&mut wait)) {
                Ok(chunk) => asked.chunk = Some(chunk?),
                Err(RecvTimeoutError::Timeout) => break,
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(Error::internal("a reader of chunks has panicked"));
                }
            }
        }
        stop.sleep(if self.visibility.seen.is_none() { ROUND } else { Duration::ZERO })
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::binlog::gtid::GtidSet;
    use super::*;

    fn at(offset: u64, gtids: Option<u64>) -> Position {
        let gtids = gtids.and_then(|last| GtidSet::parse(&format!("{:032}:1-{last}", 1)));
        Position { file: "log.1".into(), offset, gtids, ..Position::default() }
    }

    #[test]
    fn without_gtids_the_last_transactions_before_a_mark_may_be_unseen() {
        let mut visibility = Visibility::default();
        let seen = [(0, 1), (2, 3), (3, 3), (4, 2), (5, 2), (6, 0)].map(|(transactions, unseen)| {
            let position = at(100 * transactions, None);
            visibility.observe(&Mark { position: position.clone(), unseen }, transactions, &position);
            visibility.seen
        });
        assert_eq!(seen, [None, None, Some(0), Some(0), Some(3), Some(6)]);
    }

    #[test]
    fn with_gtids_a_transaction_is_seen_once_the_executed_set_has_it() {
        let mut visibility = Visibility::default();
        let seen = [(2, 1), (3, 1), (4, 3), (5, 5)].map(|(logged, executed)| {
            let mark = Mark { position: at(logged, Some(executed)), unseen: u64::MAX };
            visibility.observe(&mark, logged, &at(logged, Some(logged)));
            visibility.seen
        });
        assert_eq!(seen, [None, None, Some(2), Some(5)]);
    }
}
