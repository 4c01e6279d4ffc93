//! Commits transactions, whichever producer began them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use flott_dataflow::sink::{BlockingCommitter, Commit, CommitResult, Committed, NotCommitted};
use flott_schema::{Error, ErrorKind};

use super::transactions::{KafkaCommittable, LONGER, Transactions};
use super::wire::Described;
use crate::client::Alive;
use crate::records::Marker;

/// Timeout per attempt; the engine retries.
const ATTEMPT: Duration = Duration::from_secs(30);

/// Commits the transactions of a task.
pub struct KafkaCommitter(pub(super) Arc<Transactions>);

/// The status of a transaction that should be committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    /// Awaiting commit.
    Open,
    Committed,
    /// Aborted: its records are lost.
    Aborted,
    /// Another producer took over the id, or the broker expired it a week after its last use.
    Unknown,
}

fn standing(committable: &KafkaCommittable, described: Option<&Described>) -> Standing {
    match described {
        None => Standing::Unknown,
        // A producer begins its next transaction only when the last one is committed.
        Some(later) if !later.is(&committable.prepared()) => match later.identity() == committable.identity()
        {
            true => Standing::Committed,
            false => Standing::Unknown,
        },
        Some(described) => match described.state.as_str() {
            "Ongoing" => Standing::Open,
            "PrepareCommit" | "CompleteCommit" => Standing::Committed,
            _ => Standing::Aborted,
        },
    }
}

impl BlockingCommitter for KafkaCommitter {
    type Committable = KafkaCommittable;

    fn commit(&self, commit: Commit<KafkaCommittable>) -> CommitResult {
        let _alive = Alive::new();
        let (transactions, committable) = (&self.0, &commit.committable);
        let deadline = Instant::now() + ATTEMPT;
        match transactions.commit_here(committable, deadline) {
            Ok(true) => return Ok(Committed::Done),
            Ok(false) => {}
            Err(error) => tracing::debug!(?committable, %error, "a commit has failed, or its answer is lost"),
        }
        let described = transactions.describe(committable, deadline)?;
        let standing = match standing(committable, described.as_ref()) {
            Standing::Unknown => match transactions.marker(committable, deadline)? {
                Some(Marker::Commit) => Standing::Committed,
                Some(Marker::Abort) => Standing::Aborted,
                None => Standing::Unknown,
            },
            known => known,
        };
        let committed = match standing {
            Standing::Open => {
                transactions.commit(committable, deadline)?;
                Committed::Done
            }
            Standing::Committed => Committed::AlreadyDone,
            Standing::Unknown => {
                let id = &committable.transactional_id;
                tracing::warn!(
                    id,
                    "neither the brokers nor the topic show how a transaction ended; assuming it was committed"
                );
                Committed::AlreadyDone
            }
            Standing::Aborted if transactions.settings().accepts_losses => {
                tracing::error!(
                    id = committable.transactional_id,
                    "the records of a transaction are lost, which is accepted"
                );
                transactions.retire(committable);
                Committed::AlreadyDone
            }
            Standing::Aborted => return Err(NotCommitted::for_good(self.lost())),
        };
        transactions.committed(committable);
        Ok(committed)
    }

    /// Writers reuse their transactional ids.
    fn restored_first(&self) -> bool {
        true
    }

    fn describe(&self, committable: &KafkaCommittable) -> Option<String> {
        Some(format!("the transaction of '{}'", committable.transactional_id))
    }
}

impl KafkaCommitter {
    fn lost(&self) -> Error {
        let timeout = self.0.settings().timeout.as_secs();
        Error::new(
            ErrorKind::Configuration,
            format!(
                "the brokers have aborted it, {timeout} s after it began or for another job with the same \
             `transactional_id_prefix`, and its records are lost: start from an earlier checkpoint, or \
             continue without them (`accept_lost_transactions`). To prevent this, {LONGER}"
            ),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_is_told_from_later_ones_of_its_id() {
        let prepared = KafkaCommittable {
            transactional_id: "a".into(),
            producer_id: 7,
            producer_epoch: 3,
            started_ms: 100,
            last_batch: None,
        };
        let stands = |state: &str, started_ms| {
            // Brokers bump the epoch when they abort.
            let described = Described { state: state.into(), producer_id: 7, producer_epoch: 4, started_ms };
            standing(&prepared, Some(&described))
        };
        assert_eq!(stands("Ongoing", 100), Standing::Open);
        assert_eq!(stands("CompleteCommit", 100), Standing::Committed);
        assert_eq!(stands("CompleteAbort", 100), Standing::Aborted);
        assert_eq!(stands("PrepareEpochFence", 100), Standing::Aborted);
        assert_eq!(stands("Ongoing", 101), Standing::Unknown);
        assert_eq!(stands("Empty", -1), Standing::Unknown);
        assert_eq!(standing(&prepared, None), Standing::Unknown);
        let next = Described { state: "Ongoing".into(), producer_id: 7, producer_epoch: 3, started_ms: 101 };
        assert_eq!(standing(&prepared, Some(&next)), Standing::Committed);
    }
}
