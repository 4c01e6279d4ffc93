//! A checkpoint costs what has changed: not the job's age, its size or its number of tasks.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use flott_schema::snapshot::{SnapshotKind, early_upload_epoch};

use super::kit::*;
use crate::Backend;

fn written(taken: &Taken) -> u64 {
    taken.manifest.tasks.iter().map(|task| task.times.written_bytes).sum()
}

/// The names in the shared directory.
fn shared(cluster: &Cluster) -> BTreeSet<String> {
    let entries = std::fs::read_dir(cluster.path("shared")).unwrap();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

#[test]
fn unchanged_state_writes_nothing() {
    let mut cluster = Cluster::new(Backend::RocksDb);
    let mut tasks = cluster.tasks(3, None);
    (0..50).for_each(|key| set(&mut tasks, false, key, Some("x")));
    let first = cluster.take(&mut tasks, SnapshotKind::Checkpoint);
    let before = shared(&cluster);
    let second = cluster.take(&mut tasks, SnapshotKind::Checkpoint);
    assert_eq!((files(&second), shared(&cluster)), (files(&first), before));
    assert_eq!(std::fs::read_dir(&second.from.folder).unwrap().count(), 1, "its manifest");
}

#[test]
fn the_small_files_of_all_tasks_are_one_object_which_goes_with_an_aborted_checkpoint() {
    let mut cluster =
        Cluster::with(Backend::RocksDb, |options| options.pack_linger = Duration::from_secs(60));
    let mut tasks = cluster.tasks(8, None);
    (0..200).for_each(|key| set(&mut tasks, false, key, Some("x")));
    let (taken, expected) = (cluster.take(&mut tasks, SnapshotKind::Checkpoint), all_rows(&tasks));
    let before = shared(&cluster);
    assert_eq!((before.len(), files(&taken).len()), (1, 16));

    (0..200).for_each(|key| set(&mut tasks, false, key, Some("y")));
    let checkpoint = cluster.begin(&mut tasks, SnapshotKind::Checkpoint);
    cluster.end(&mut tasks, checkpoint, SnapshotKind::Checkpoint).unwrap();
    assert_eq!(shared(&cluster).len(), 2);
    tasks.iter().for_each(|task| task.backend.aborted(checkpoint));
    until("the pack stays", || shared(&cluster) == before);
    assert_eq!(cluster.restored(3, &taken), expected);
}

/// Rising keys never overlap, so nothing but their number has their files compacted.
#[test]
fn bytes_and_files_of_a_checkpoint_do_not_grow_with_its_number() {
    for rises in [false, true] {
        let mut cluster = Cluster::new(Backend::RocksDb);
        let mut tasks = cluster.tasks(1, None);
        let mut costs = Vec::new();
        for round in 0..600 {
            set(&mut tasks, false, if rises { round } else { round % 5 }, Some(&round.to_string()));
            if rises && round >= 5 {
                set(&mut tasks, false, round - 5, None);
            }
            let taken = cluster.take(&mut tasks, SnapshotKind::Checkpoint);
            costs.push((written(&taken), files(&taken).len()));
        }
        let bytes = |rounds: &[(u64, usize)]| rounds.iter().map(|(bytes, _)| bytes).sum::<u64>();
        let (young, old) = (bytes(&costs[50..250]), bytes(&costs[400..]));
        assert!(2 * old <= 3 * young, "{young} bytes, later {old}");
        assert!(costs.iter().all(|(_, files)| *files < 50), "{costs:?}");
    }
}

#[test]
fn the_output_of_a_compaction_is_uploaded_before_the_checkpoint_that_names_it() {
    let mut cluster = Cluster::with(Backend::RocksDb, |options| {
        (options.checkpoint_interval, options.packed_file_bytes) = (Some(Duration::from_secs(1)), 10_000);
    });
    let mut tasks = cluster.tasks(1, None);
    let early = |cluster: &Cluster| {
        Vec::from_iter(shared(cluster).into_iter().filter(|name| early_upload_epoch(name).is_some()))
    };
    let change = |cluster: &mut Cluster, tasks: &mut [Task], round: u32| {
        (0..50).for_each(|key| set(tasks, false, key, Some(&noise(round * 50 + key, 1_000))));
        cluster.take(tasks, SnapshotKind::Checkpoint)
    };
    change(&mut cluster, &mut tasks, 0);
    change(&mut cluster, &mut tasks, 1);
    tasks[0].compact();
    let uploaded = early(&cluster);
    let taken = cluster.take(&mut tasks, SnapshotKind::Checkpoint);
    let sorted = Vec::from_iter(files(&taken).into_iter().filter(|file| file.local_name().ends_with(".sst")));
    let is_early = |path: &str| uploaded.iter().any(|name| Path::new(path).ends_with(name));
    assert!(!sorted.is_empty() && sorted.iter().all(|file| is_early(&file.path)), "{sorted:?} {uploaded:?}");
    assert_eq!(cluster.restored(2, &taken), all_rows(&tasks));

    // One that no checkpoint names goes with its task.
    change(&mut cluster, &mut tasks, 2);
    let named = early(&cluster).len();
    tasks[0].compact();
    assert!(early(&cluster).len() > named);
    drop(tasks);
    until("an early upload stays", || early(&cluster).len() <= named);
}
