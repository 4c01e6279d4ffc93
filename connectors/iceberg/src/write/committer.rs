//! Makes one snapshot of each checkpoint's files, exactly once.
//!
//! A commit marks the table with its writer and checkpoint. Each attempt looks at that mark first.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use flott_connector_base::retry::{Retry, Stop};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::notices;
use flott_dataflow::sink::{
    BlockingCommitter, BoxedCommitter, Commit, CommitId, CommitResult, Committed, Committer, GlobalCommitter,
    NotCommitted, OnThreads,
};
use flott_schema::stable_hash::stable_hash;
use flott_schema::{Error, ErrorKind, Result};
use serde::{Deserialize, Serialize};

use super::overwrite::replaced;
use super::settings::Writing;
use super::upsert::{SharedIndex, Upserts};
use crate::catalog::Table;
use crate::commit::Change;
use crate::spec::{DataFile, MAIN};

/// What a task has written for a checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Written {
    /// Its UUID.
    pub table: String,
    /// Random for each start of a task.
    pub run: u64,
    pub files: Vec<DataFile>,
    /// The log of changed keys, which is no part of the table.
    pub keys: Option<DataFile>,
    /// The files take the place of those in their partitions.
    pub replaces: bool,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum Prepared {
    V1(Written),
}

/// Tasks commit nothing themselves.
pub struct NoCommitter;

impl Committer for NoCommitter {
    type Committable = Prepared;

    fn commit(&mut self, prepared: Vec<Prepared>) -> Result<()> {
        if prepared.is_empty() {
            Ok(())
        } else {
            Err(Error::internal("a task is to commit to Iceberg alone"))
        }
    }
}

/// Tells the committer where it runs.
pub struct Starter {
    writing: Arc<Writing>,
    committer: Option<SnapshotCommitter>,
}

impl Starter {
    pub fn new(writing: Arc<Writing>) -> Self {
        Starter { writing, committer: None }
    }
}

impl GlobalCommitter for Starter {
    type Committable = Prepared;

    fn open(&mut self, ctx: &OperatorContext) -> Result<()> {
        self.committer = Some(SnapshotCommitter {
            writing: self.writing.clone(),
            sink: stable_hash(&&*ctx.uid),
            is_first_attempt: ctx.task.attempt == 0,
            scratch: ctx.task.settings.scratch.clone(),
            kept: Mutex::default(),
        });
        Ok(())
    }

    fn commit(&mut self, _id: CommitId, _prepared: Vec<Prepared>) -> Result<()> {
        Err(Error::internal("commits to Iceberg run on their own thread"))
    }

    fn asynchronous(&mut self) -> Option<BoxedCommitter<Vec<Prepared>>> {
        self.committer.take().map(|committer| BoxedCommitter::new(OnThreads::new(committer, 1)))
    }
}

pub struct SnapshotCommitter {
    writing: Arc<Writing>,
    /// Tells the sinks of a job apart.
    sink: u64,
    is_first_attempt: bool,
    scratch: PathBuf,
    kept: Mutex<(Option<Table>, Option<SharedIndex>)>,
}

/// How a commit is recognized in the table.
struct Mark {
    writer: String,
    text: String,
    checkpoint: Option<u64>,
}

impl Mark {
    /// Users can give two jobs the same id, whose checkpoints then have the same numbers. So the run of a task is the
    /// writer. Without checkpoints a restart writes all rows again, and only the job's id shows that they are the same.
    fn new(id: CommitId, sink: u64, written: &[Written]) -> Self {
        let run = written.iter().map(|one| one.run).min().unwrap_or_default();
        let (writer, text, checkpoint) = match id.checkpoint {
            CommitId::NO_CHECKPOINT => (sink, format!("end of {run:016x}"), None),
            checkpoint => (run, checkpoint.to_string(), Some(checkpoint)),
        };
        Mark { writer: format!("{}-{writer:016x}", id.job), text, checkpoint }
    }

    fn is_reached_by(&self, last: &str) -> bool {
        self.checkpoint.is_none_or(|checkpoint| last.parse().is_ok_and(|last: u64| checkpoint <= last))
    }
}

impl SnapshotCommitter {
    /// For a writer that commits by itself.
    pub fn new(writing: Arc<Writing>) -> Self {
        SnapshotCommitter {
            writing,
            sink: 0,
            is_first_attempt: true,
            scratch: std::env::temp_dir(),
            kept: Mutex::default(),
        }
    }

    /// A job without checkpoints has run to its end once more.
    fn repeated(&self, table: &Table, last: &str) -> Result<Option<Change>> {
        let what = format!("{table} already has the rows of a job with this id");
        if self.is_first_attempt || !last.ends_with(&self.writing.submission) {
            return Err(Error::configuration(format!("{what}; give each job its own 'pipeline.job-id'")));
        }
        notices::say(&format!("{what}, so they are not added again"));
        Ok(None)
    }

    pub fn commit_all(&self, id: CommitId, is_restored: bool, written: &[Written]) -> Result<Committed> {
        let (writing, stop) = (&*self.writing, Stop::default());
        let (table, index) = &mut *self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        let table = match table {
            Some(table) => table,
            none => none.insert(Retry::default().run(&stop, || writing.address.load())?),
        };
        if written.iter().any(|one| !one.table.is_empty() && one.table != table.metadata.uuid) {
            return Err(Error::configuration(format!("the files are for another table than {table}"))
                .with_remedy("start the job anew"));
        }
        let mut mark = Mark::new(id, self.sink, written);
        if mark.checkpoint.is_none() && !writing.submission.is_empty() {
            mark.text += &format!(" for {}", writing.submission);
        }
        let logs = || written.iter().filter_map(|one| one.keys.as_ref());
        let added: Vec<DataFile> = written.iter().flat_map(|one| one.files.clone()).collect();
        let mut upserts = logs().next().map(|log| {
            let shared = SharedIndex::of(table, &writing.branch, &log.equality_ids, &self.scratch);
            Upserts::new(index.insert(shared).clone(), written)
        });
        let snapshot = table.commit(&writing.branch, &stop, &mut |table| {
            match table.metadata.mark(&mark.writer).filter(|last| mark.is_reached_by(last)) {
                Some(last) if mark.checkpoint.is_none() && last != mark.text => {
                    return self.repeated(table, last);
                }
                Some(_) => return Ok(None),
                None => {}
            }
            // The first files of an overwrite may be from an earlier run.
            let replaces = written.iter().any(|one| one.replaces);
            if (is_restored || replaces) && !is_pending(table, &mark, added.iter().chain(logs()))? {
                return Ok(None);
            }
            let head = table.metadata.head(&writing.branch).or(table.metadata.head(MAIN));
            let (summary, mark) = (writing.summary.clone(), Some((mark.writer.clone(), mark.text.clone())));
            let mut change = Change { added: added.clone(), summary, mark, ..Change::default() };
            if let Some(upserts) = &mut upserts {
                change.added.extend(upserts.deletes(table, head)?);
            }
            if let Some(head) = head.filter(|_| replaces) {
                change.removed = replaced(table, head, writing, &added)?;
            }
            Ok(Some(change))
        })?;
        if let Some((upserts, snapshot)) = upserts.zip(snapshot.as_ref()) {
            upserts.discard_unused(table, snapshot);
        }
        table.io.discard(logs().map(|log| &log.path));
        Ok(if snapshot.is_some() { Committed::Done } else { Committed::AlreadyDone })
    }
}

/// A snapshot that lists a missing file would make the table unreadable.
fn is_pending<'a>(table: &Table, mark: &Mark, files: impl Iterator<Item = &'a DataFile>) -> Result<bool> {
    for file in files {
        if table.io.exists(&file.path)? {
            continue;
        }
        // An abandoned attempt may just have committed, and removed its logs.
        let mut now = table.clone();
        now.refresh()?;
        if now.metadata.mark(&mark.writer).is_some_and(|last| mark.is_reached_by(last)) {
            return Ok(false);
        }
        return Err(Error::configuration(format!(
            "{} was removed before its commit, perhaps as an orphan",
            file.path
        ))
        .with_remedy("restore it, or write its rows again with a new job"));
    }
    Ok(true)
}

impl BlockingCommitter for SnapshotCommitter {
    type Committable = Vec<Prepared>;

    fn commit(&self, commit: Commit<Vec<Prepared>>) -> CommitResult {
        let written: Vec<Written> =
            commit.committable.into_iter().map(|Prepared::V1(written)| written).collect();
        self.commit_all(commit.id, commit.restored, &written).map_err(|error| match error.kind() {
            ErrorKind::Io => NotCommitted::AgainLater(error),
            _ => NotCommitted::ForGood(error),
        })
    }

    fn describe(&self, prepared: &Vec<Prepared>) -> Option<String> {
        let files: usize = prepared.iter().map(|Prepared::V1(written)| written.files.len()).sum();
        Some(format!("{files} files for {}", self.writing.address))
    }
}

#[cfg(test)]
mod tests {
    use flott_dataflow::codec::decode_value;

    use super::*;

    #[test]
    fn a_mark_covers_the_earlier_checkpoints_of_its_own_run() {
        let mark = |checkpoint, run| {
            Mark::new(
                CommitId { job: flott_schema::ids::JobId(1), checkpoint },
                7,
                &[Written { run, ..Written::default() }],
            )
        };
        assert_eq!(
            [9, 10, 11].map(|checkpoint| mark(checkpoint, 1).is_reached_by(&mark(10, 1).text)),
            [true, true, false]
        );
        assert_ne!(mark(9, 1).writer, mark(9, 2).writer);
        assert_eq!(mark(CommitId::NO_CHECKPOINT, 1).writer, mark(CommitId::NO_CHECKPOINT, 2).writer);
    }

    #[test]
    fn a_missing_log_is_no_loss_if_another_attempt_has_just_committed() {
        use crate::commit::tests::{commit, file, table};
        let (_folder, stale) = table(&[]);
        let (mark, log) =
            (Mark { writer: "w".into(), text: "3".into(), checkpoint: Some(3) }, file(&stale, "log"));
        let error = is_pending(&stale, &mark, [&log].into_iter()).unwrap_err();
        assert!(error.message().contains("removed before its commit"), "{error}");
        commit(
            &mut stale.clone(),
            MAIN,
            &Change { mark: Some(("w".into(), "3".into())), ..Change::default() },
        );
        assert!(!is_pending(&stale, &mark, [&log].into_iter()).unwrap());
    }

    #[test]
    fn a_stored_commit_stays_readable() {
        let file = DataFile { path: "f".into(), record_count: 2, ..DataFile::default() };
        let sample = [&[0, 1, b't', 9, 1, 0, 1, b'f', 0, 0, 0, 4][..], &[0; 14], &[0, 1]].concat();
        let written = Written { table: "t".into(), run: 9, files: vec![file], keys: None, replaces: true };
        assert_eq!(decode_value::<Prepared>(&sample).unwrap(), Prepared::V1(written));
    }
}
