//! What the task and the thread of its connection share. The task has the rows, and the thread asks for them.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::Duration;

use flott_connector_base::retry::{Stop, cancelled};
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::sync::lock;
use flott_schema::{Error, Result};

use crate::write::marker::Committed;

/// A waiting thread looks this often whether its task has ended.
const LOOK: Duration = Duration::from_secs(60);

/// The changes of one table up to a cut.
#[derive(Default)]
pub struct Share {
    pub has_rows: bool,
    pub has_deletes: bool,
    /// `None` if they must be asked for, batch by batch.
    pub batches: Option<Vec<ChangeBatch>>,
}

/// One transaction.
pub struct Work {
    pub checkpoint: u64,
    /// For each table.
    pub shares: Vec<Share>,
}

/// What the thread tells the task.
pub enum Report {
    /// For each table, whether its constraints need the whole snapshot at once.
    Connected(Vec<bool>),
    /// Asks for the next batch of a table, or for its first.
    Read {
        table: usize,
        is_first: bool,
    },
    /// `None` without a marker.
    Committed(Option<Committed>),
    Failed(Error),
}

#[derive(Default)]
struct Mail {
    work: Option<Work>,
    rows: Option<Option<ChangeBatch>>,
    /// At most two: the thread waits after each, unless it fails.
    reports: Vec<Report>,
    waker: Option<Waker>,
    is_closed: bool,
}

#[derive(Default)]
pub struct Link {
    mail: Mutex<Mail>,
    changed: Condvar,
    pub stop: Stop,
}

impl Link {
    fn give(&self, change: impl FnOnce(&mut Mail)) {
        change(&mut lock(&self.mail));
        self.changed.notify_all();
    }

    pub fn start(&self, work: Work) {
        self.give(|mail| mail.work = Some(work));
    }

    pub fn answer(&self, rows: Option<ChangeBatch>) {
        self.give(|mail| mail.rows = Some(rows));
    }

    pub fn close(&self) {
        self.stop.set();
        self.give(|mail| mail.is_closed = true);
    }

    /// The next report wakes `waker`.
    pub fn take_reports(&self, waker: &Waker) -> Vec<Report> {
        let mut mail = lock(&self.mail);
        if !mail.waker.as_ref().is_some_and(|known| known.will_wake(waker)) {
            mail.waker = Some(waker.clone());
        }
        std::mem::take(&mut mail.reports)
    }

    pub fn report(&self, report: Report) {
        let mut mail = lock(&self.mail);
        mail.reports.push(report);
        mail.waker.take().into_iter().for_each(Waker::wake);
    }

    fn wait<T>(&self, take: impl Fn(&mut Mail) -> Option<T>) -> Result<T> {
        let mut mail: MutexGuard<'_, Mail> = lock(&self.mail);
        while !mail.is_closed {
            if let Some(value) = take(&mut mail) {
                return Ok(value);
            }
            mail = self.changed.wait_timeout(mail, LOOK).unwrap_or_else(PoisonError::into_inner).0;
        }
        Err(cancelled())
    }

    pub fn next_work(&self) -> Result<Work> {
        self.wait(|mail| mail.work.take())
    }

    /// Visits the batches of a table's share, each with its number.
    pub fn each(
        &self,
        table: usize,
        share: &Share,
        mut visit: impl FnMut(usize, &ChangeBatch) -> Result<()>,
    ) -> Result<()> {
        for number in 0.. {
            self.stop.check()?;
            let rows = match &share.batches {
                Some(batches) => batches.get(number).cloned(),
                None => {
                    self.report(Report::Read { table, is_first: number == 0 });
                    self.wait(|mail| mail.rows.take())?
                }
            };
            match rows {
                None => break,
                Some(rows) if rows.is_empty() => {}
                Some(rows) => visit(number, &rows)?,
            }
        }
        Ok(())
    }
}
