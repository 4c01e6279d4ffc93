//! The database, and openraft's storage requirements.

use std::io::Cursor;
use std::path::Path;
use std::sync::Arc;

use openraft::storage::RaftStateMachine;
use openraft::testing::{StoreBuilder, Suite};
use openraft::{CommittedLeaderId, EntryPayload};
use tempfile::TempDir;
use tokio::sync::{mpsc, oneshot};

use super::super::error::JournalError;
use super::super::flusher::Done;
use super::super::log_store::LogStore;
use super::super::record;
use super::super::state_machine::{Order, StateMachine};
use super::super::store::Store;
use super::super::types::{Entry, LogId, Proposal, SnapshotMeta, StorageError, Types, Vote};
use crate::machine::{ClusterState, Limits};

/// Simulates the service loop on a separate thread.
fn obey(mut orders: mpsc::Receiver<Order>) {
    std::thread::spawn(move || {
        let mut state = ClusterState::new(Limits::default());
        while let Some(order) = orders.blocking_recv() {
            match order {
                Order::Apply { .. } => {}
                Order::Capture(reply) => drop(reply.send(state.clone())),
                Order::Restore(restored, done) => {
                    state = *restored;
                    let _ = done.send(());
                }
            }
        }
    });
}

struct Builder;

impl StoreBuilder<Types, LogStore, StateMachine, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, LogStore, StateMachine), StorageError> {
        let directory = tempfile::tempdir().unwrap();
        let (store, _) = Store::open(directory.path()).unwrap();
        let (sender, orders) = mpsc::channel(4);
        obey(orders);
        let (machine, _) = StateMachine::open(store.clone(), sender).unwrap();
        Ok((directory, LogStore::new(store), machine))
    }
}

#[test]
fn it_is_a_store_as_openraft_wants_it() {
    Suite::test_all(Builder).unwrap();
}

fn entry(index: u64) -> Entry {
    let proposal = Proposal { proposer: 7, number: index + 1, events: vec![vec![index as u8; 100]] };
    Entry { log_id: log_id(index), payload: EntryPayload::Normal(proposal) }
}

fn log_id(index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(3, 1), index)
}

fn append(store: &Store, entries: impl IntoIterator<Item = Entry>) {
    let (done, saved) = oneshot::channel();
    store.append(entries, Done::Saved(done)).unwrap();
    saved.blocking_recv().unwrap().unwrap();
}

fn open(directory: &Path) -> Result<Arc<Store>, JournalError> {
    Store::open(directory).map(|(store, _)| store)
}

fn database(directory: &Path) -> rocksdb::DB {
    rocksdb::DB::open_cf(&rocksdb::Options::default(), directory, ["log", "meta", "snapshot"]).unwrap()
}

#[test]
fn what_was_written_is_there_after_the_process_has_gone() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path()).unwrap();
    append(&store, (0..10).map(entry));
    store.save_vote(&Vote::new_committed(3, 1)).unwrap().blocking_recv().unwrap().unwrap();
    store.save_committed(Some(&log_id(8))).unwrap();
    save_snapshot(&store, 3, b"state");
    store.purge(&log_id(3)).unwrap();
    store.truncate(9).unwrap();
    drop(store);
    let store = open(directory.path()).unwrap();
    assert_eq!(store.vote().unwrap(), Some(Vote::new_committed(3, 1)));
    assert_eq!(store.committed().unwrap(), Some(log_id(8)));
    assert_eq!(store.purged().unwrap(), Some(log_id(3)));
    assert_eq!(store.last().unwrap(), Some(log_id(8)));
    let entries = store.entries(0, None, usize::MAX).unwrap();
    assert_eq!(entries, (4..9).map(entry).collect::<Vec<_>>());
    // A read with a tiny limit still returns one entry; the rest come later.
    assert_eq!(store.entries(5, Some(8), 0).unwrap(), vec![entry(5)]);
}

fn save_snapshot(store: &Store, last: u64, data: &[u8]) {
    let id = format!("of {last}");
    let meta = SnapshotMeta { last_log_id: Some(log_id(last)), snapshot_id: id, ..SnapshotMeta::default() };
    store.save_snapshot(&meta, data).unwrap().blocking_recv().unwrap().unwrap();
}

#[test]
fn an_older_snapshot_does_not_take_the_place_of_a_newer_one() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path()).unwrap();
    append(&store, (0..10).map(entry));
    for (last, kept) in [(5, 5), (3, 5), (5, 5), (7, 7)] {
        save_snapshot(&store, last, last.to_string().as_bytes());
        let (meta, data) = store.snapshot().unwrap().unwrap();
        assert_eq!((meta.last_log_id, data), (Some(log_id(kept)), kept.to_string().into_bytes()));
    }
}

#[test]
fn the_log_stays_until_a_snapshot_covers_it() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path()).unwrap();
    append(&store, (0..10).map(entry));
    // As openraft does when a leader sends a snapshot up to 20, which is not on the disk yet.
    store.purge(&log_id(20)).unwrap();
    assert_eq!(store.purged().unwrap(), Some(log_id(20)));
    drop(store);
    // The process was killed before the snapshot reached the disk.
    let store = open(directory.path()).unwrap();
    assert_eq!((store.purged().unwrap(), store.last().unwrap()), (None, Some(log_id(9))));
    store.purge(&log_id(20)).unwrap();
    save_snapshot(&store, 20, b"state");
    append(&store, [entry(21)]);
    drop(store);
    let store = open(directory.path()).unwrap();
    assert_eq!(store.purged().unwrap(), Some(log_id(20)));
    assert_eq!(store.entries(0, None, usize::MAX).unwrap(), [entry(21)]);
}

#[test]
fn entries_behind_a_snapshot_count_when_that_is_on_the_disk() {
    for is_saved in [true, false] {
        let directory = tempfile::tempdir().unwrap();
        let store = open(directory.path()).unwrap();
        append(&store, (0..10).map(entry));
        store.purge(&log_id(20)).unwrap();
        let (done, mut saved) = oneshot::channel();
        store.append([entry(21)], Done::Saved(done)).unwrap();
        assert_eq!(store.entries(21, None, usize::MAX).unwrap(), [entry(21)]);
        // The vote queues behind the append for the sync.
        store.save_vote(&Vote::new_committed(3, 1)).unwrap().blocking_recv().unwrap().unwrap();
        assert!(saved.try_recv().is_err());
        if is_saved {
            save_snapshot(&store, 20, b"state");
            saved.blocking_recv().unwrap().unwrap();
        } else {
            store.save_committed(Some(&log_id(21))).unwrap();
        }
        drop(store);
        // Open twice: the first cleanup must not look like corruption.
        for _ in 0..2 {
            let store = open(directory.path()).unwrap();
            let entries = store.entries(0, None, usize::MAX).unwrap();
            let kept: Vec<_> = if is_saved { vec![entry(21)] } else { (0..10).map(entry).collect() };
            assert_eq!(entries, kept);
            assert_eq!(store.committed().unwrap(), None);
        }
    }
}

#[test]
fn a_log_that_was_not_cut_when_the_process_ended_is_cut_when_it_is_opened() {
    let [directory, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let store = open(directory.path()).unwrap();
    append(&store, (0..10).map(entry));
    store.purge(&log_id(20)).unwrap();
    let (done, _saved) = oneshot::channel();
    store.append([entry(21)], Done::Saved(done)).unwrap();
    drop(store);
    save_snapshot(&open(other.path()).unwrap(), 20, b"state");
    {
        // The snapshot reached the disk, but nothing after it did.
        let [into, from] = [&directory, &other].map(|directory| database(directory.path()));
        for record in from.iterator_cf(from.cf_handle("snapshot").unwrap(), rocksdb::IteratorMode::Start) {
            let (key, value) = record.unwrap();
            into.put_cf(into.cf_handle("snapshot").unwrap(), key, value).unwrap();
        }
    }
    let store = open(directory.path()).unwrap();
    assert_eq!(store.purged().unwrap(), Some(log_id(20)));
    assert_eq!(store.entries(0, None, usize::MAX).unwrap(), [entry(21)]);
}

#[tokio::test]
async fn who_waits_for_a_snapshot_that_cannot_be_installed_is_told() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path()).unwrap();
    let (sender, orders) = mpsc::channel(4);
    obey(orders);
    let (mut machine, _) = StateMachine::open(store.clone(), sender).unwrap();
    store.purge(&log_id(20)).unwrap();
    let append = |index| {
        let (done, saved) = oneshot::channel();
        store.append([entry(index)], Done::Saved(done)).map(|()| saved)
    };
    let saved = append(21).unwrap();
    let id = "without a state".to_string();
    let meta = SnapshotMeta { last_log_id: Some(log_id(20)), snapshot_id: id, ..SnapshotMeta::default() };
    let snapshot = Box::new(Cursor::new(b"no state".to_vec()));
    assert!(machine.install_snapshot(&meta, snapshot).await.is_err());
    let error = saved.await.unwrap().unwrap_err().to_string();
    assert!(error.contains("without a state"), "{error}");
    // New appends do not wait for the snapshot either.
    assert!(append(22).is_err());
}

#[test]
fn nobody_waits_for_a_snapshot_when_the_state_is_gone() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path()).unwrap();
    let (machine, _) = StateMachine::open(store.clone(), mpsc::channel(4).0).unwrap();
    store.purge(&log_id(20)).unwrap();
    let (done, saved) = oneshot::channel();
    store.append([entry(21)], Done::Saved(done)).unwrap();
    drop(machine);
    assert!(saved.blocking_recv().unwrap().is_err());
}

#[tokio::test]
async fn a_snapshot_older_than_the_state_is_not_installed() {
    let directory = tempfile::tempdir().unwrap();
    let (sender, orders) = mpsc::channel(4);
    obey(orders);
    let (mut machine, _) = StateMachine::open(open(directory.path()).unwrap(), sender).unwrap();
    machine.apply([Entry { log_id: log_id(30), payload: EntryPayload::Blank }]).await.unwrap();
    let meta = SnapshotMeta { last_log_id: Some(log_id(20)), ..SnapshotMeta::default() };
    machine.install_snapshot(&meta, Box::default()).await.unwrap();
    assert_eq!(machine.applied_state().await.unwrap().0, Some(log_id(30)));
}

#[test]
fn a_hole_in_the_log_is_noticed() {
    let opened = |write: &dyn Fn(&Store)| {
        let directory = tempfile::tempdir().unwrap();
        write(&open(directory.path()).unwrap());
        open(directory.path()).map(drop).map_err(|error| error.to_string())
    };
    let refused = |missing: &str, write: &dyn Fn(&Store)| {
        let error = opened(write).unwrap_err();
        assert!(error.contains(missing) && error.contains("Restore the directory"), "{error}");
    };
    refused("entries 4 to 6 are missing", &|store| append(store, (0..4).chain(7..9).map(entry)));
    refused("entries 0 to 1 are missing", &|store| append(store, (2..4).map(entry)));
    refused("entries 4 to 6 are missing", &|store| {
        save_snapshot(store, 3, b"state");
        append(store, (7..9).map(entry));
    });
    refused("entries 4 to 8 are missing", &|store| {
        append(store, (0..4).map(entry));
        store.save_committed(Some(&log_id(8))).unwrap();
    });
    // Entries that a snapshot covers may be partly present.
    opened(&|store| {
        append(store, (2..4).chain(5..9).map(entry));
        save_snapshot(store, 6, b"state");
    })
    .unwrap();
}

#[test]
fn a_damaged_record_is_named_and_the_log_is_not_used() {
    for (family, key, name) in [
        ("log", 4u64.to_be_bytes().to_vec(), "entry 4 of the coordinator's log"),
        ("meta", b"vote".to_vec(), "record 'meta/vote'"),
        ("meta", b"committed".to_vec(), "record 'meta/committed'"),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let store = open(directory.path()).unwrap();
        append(&store, (0..10).map(entry));
        store.save_vote(&Vote::new(3, 1)).unwrap().blocking_recv().unwrap().unwrap();
        store.save_committed(Some(&log_id(8))).unwrap();
        drop(store);
        {
            let database = database(directory.path());
            let handle = database.cf_handle(family).unwrap();
            let mut value = database.get_cf(handle, &key).unwrap().unwrap();
            let middle = value.len() / 2;
            value[middle] ^= 1;
            database.put_cf(handle, &key, value).unwrap();
        }
        let error = open(directory.path()).unwrap_err().to_string();
        assert!(error.contains(name), "{error}");
        assert!(
            error.contains("checksum") && error.contains(&*directory.path().to_string_lossy()),
            "{error}"
        );
    }
}

#[test]
fn a_log_of_another_version_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    drop(open(directory.path()).unwrap());
    {
        let database = database(directory.path());
        let newer = record::seal(b"format", &9u32.to_le_bytes());
        database.put_cf(database.cf_handle("meta").unwrap(), b"format", newer).unwrap();
    }
    let error = open(directory.path()).unwrap_err().to_string();
    assert!(error.contains("format 9, this one reads 1"), "{error}");
}

#[test]
fn a_record_in_the_wrong_place_is_damaged() {
    let sealed = record::seal(b"a", b"text");
    assert_eq!(record::open(b"a", &sealed, String::new).unwrap(), b"text");
    assert!(record::open(b"b", &sealed, String::new).is_err());
    assert!(record::open(b"a", &sealed[..3], String::new).is_err());
    assert!(record::open(b"a", b"", String::new).is_err());
}
