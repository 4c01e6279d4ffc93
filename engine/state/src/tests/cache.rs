//! The cache of snapshot files and its prefetch. Trouble with either costs only time.

use std::fs;
use std::sync::mpsc;
use std::time::Duration;

use flott_schema::control::PrefetchProgress;
use flott_schema::key_group::KeyGroupRange;
use flott_schema::snapshot::SnapshotKind;

use super::kit::*;
use crate::{Backend, FOLDER_PREFIX, Prefetch};

/// A checkpoint of two tasks with large and packed files, and an executor elsewhere that has this budget.
fn moved(cache_bytes: u64) -> (Cluster, Taken, (Rows, Rows)) {
    let mut cluster = Cluster::with(Backend::RocksDb, |options| options.packed_file_bytes = 10_000);
    let mut tasks = cluster.tasks(2, None);
    (0..100).for_each(|key| set(&mut tasks, false, key, Some(&noise(key, 1_000))));
    cluster.take(&mut tasks, SnapshotKind::Checkpoint);
    (0..10).for_each(|key| set(&mut tasks, true, key, Some("small")));
    let (taken, expected) = (cluster.take(&mut tasks, SnapshotKind::Checkpoint), all_rows(&tasks));
    cluster.switch_with(Backend::RocksDb, |options| {
        cached(options);
        options.cache_bytes = cache_bytes;
    });
    (cluster, taken, expected)
}

fn prefetch(cluster: &Cluster, taken: &Taken, key_groups: Option<KeyGroupRange>) -> PrefetchProgress {
    let (tell, told) = mpsc::sync_channel(1_000);
    let plan = Prefetch { from: taken.from.clone(), parts: vec![(keyed_operator(), key_groups)] };
    cluster.service.prefetch(plan, Box::new(move |progress| _ = tell.try_send(progress)));
    let mut reports = std::iter::repeat_with(|| told.recv_timeout(Duration::from_secs(60)).unwrap());
    reports.find(|progress| progress.is_over).unwrap()
}

fn cached_bytes(cluster: &Cluster) -> u64 {
    let entries = fs::read_dir(cluster.service.cache.folder()).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.metadata().ok()).map(|file| file.len()).sum()
}

#[test]
fn a_restore_after_a_prefetch_reads_no_file_from_the_storage() {
    let (mut cluster, taken, expected) = moved(1 << 30);
    let half = prefetch(&cluster, &taken, Some(KeyGroupRange::of_subtask(0, KEY_GROUPS, 2)));
    let all = prefetch(&cluster, &taken, None);
    assert_eq!((all.total_bytes, all.missing_bytes), (files(&taken).iter().map(|file| file.size).sum(), 0));
    assert!(half.total_bytes > 0 && half.total_bytes < all.total_bytes * 3 / 4, "{half:?} {all:?}");
    delete_files(&taken);
    assert_eq!(cluster.restored(4, &taken), expected);
}

#[test]
fn a_full_cache_keeps_its_budget_and_the_rest_comes_from_the_storage() {
    for budget in [0, 1, 30_000] {
        let (mut cluster, taken, expected) = moved(budget);
        let progress = prefetch(&cluster, &taken, None);
        assert!(!progress.has_failed && (budget == 0 || progress.missing_bytes > 0), "{progress:?}");
        assert!(cached_bytes(&cluster) <= budget);
        assert_eq!(cluster.restored(3, &taken), expected);
    }
}

/// As after a kill during a download.
#[test]
fn copies_that_are_cut_short_are_fetched_again() {
    let (mut cluster, taken, expected) = moved(1 << 30);
    prefetch(&cluster, &taken, None);
    for entry in fs::read_dir(cluster.service.cache.folder()).unwrap() {
        let path = entry.unwrap().path();
        let bytes = fs::read(&path).unwrap();
        fs::remove_file(&path).unwrap();
        fs::write(&path, &bytes[..bytes.len() / 2]).unwrap();
    }
    assert_eq!(cluster.restored(2, &taken), expected);
    delete_files(&taken);
    assert_eq!(cluster.restored(2, &taken), expected, "the cache has whole copies again");
}

#[test]
fn the_prefetch_of_a_snapshot_that_is_gone_says_so() {
    let (cluster, taken, _) = moved(1 << 30);
    fs::remove_dir_all(&taken.from.folder).unwrap();
    assert!(prefetch(&cluster, &taken, None).has_failed);
}

#[test]
fn the_cache_holds_only_what_the_last_checkpoint_names() {
    let mut cluster = Cluster::with(Backend::RocksDb, cached);
    let mut tasks = cluster.tasks(1, None);
    for round in 0..30 {
        set(&mut tasks, false, 1, Some(&round.to_string()));
        cluster.take(&mut tasks, SnapshotKind::Checkpoint);
    }
    let taken = cluster.take(&mut tasks, SnapshotKind::Checkpoint);
    let named = std::collections::BTreeSet::from_iter(files(&taken).into_iter().map(|file| file.path)).len();
    until("older files stay", || fs::read_dir(cluster.service.cache.folder()).unwrap().count() == named);
}

/// A job that has left its cache, and the job that replaces it.
fn replaced() -> (Cluster, Taken, (Rows, Rows)) {
    let mut cluster = Cluster::with(Backend::RocksDb, cached);
    let jobs = std::path::PathBuf::from(cluster.path("jobs"));
    let of_job = |job: &str, options: &mut crate::StateOptions| {
        cached(options);
        (options.directory, options.leaves_cache) = (jobs.join(format!("{FOLDER_PREFIX}{job}")), true);
        options.packed_file_bytes = 10_000;
    };
    cluster.switch_with(Backend::RocksDb, |options| of_job("old", options));
    let mut tasks = cluster.tasks(2, None);
    (0..100).for_each(|key| set(&mut tasks, false, key, Some(&noise(key, 1_000))));
    let (taken, expected) = (cluster.take(&mut tasks, SnapshotKind::Checkpoint), all_rows(&tasks));
    drop(tasks);
    cluster.switch_with(Backend::RocksDb, |options| of_job("new", options));
    until("the old job's working files stay", || !jobs.join(format!("{FOLDER_PREFIX}old/work")).exists());
    (cluster, taken, expected)
}

#[test]
fn a_successor_restores_from_the_cache_of_the_job_that_it_replaces() {
    let (mut cluster, taken, expected) = replaced();
    delete_files(&taken);
    assert_eq!(cluster.restored(3, &taken), expected);
}

#[test]
fn copies_of_another_job_that_are_cut_short_are_linked_only_once() {
    let (mut cluster, taken, expected) = replaced();
    for entry in fs::read_dir(format!("{}/{FOLDER_PREFIX}old/cache", cluster.path("jobs"))).unwrap() {
        let path = entry.unwrap().path();
        fs::remove_file(&path).unwrap();
        fs::write(&path, "cut").unwrap();
    }
    assert_eq!(cluster.restored(2, &taken), expected);
    delete_files(&taken);
    assert_eq!(cluster.restored(2, &taken), expected, "the cache has whole copies");
}
