//! Copies of real coordinators, in a folder.

use std::time::Duration;

use flott_schema::ids::JobId;
use flott_schema::job::{JobSpec, ProgramRef};
use flott_schema::security::Token;
use flott_schema::snapshot::{Manifest, SnapshotKind};
use flott_storage::{Storage, manifest};
use tempfile::TempDir;
use tokio::time::timeout;

use super::*;
use crate::checkpoints::Keeper;
use crate::checkpoints::action::Deletion;
use crate::checkpoints::keeper::Done;
use crate::machine::tests::graph::streaming;
use crate::process::Process;

const DEADLINE: Duration = Duration::from_secs(30);
const JOB: JobId = JobId(7);

/// A coordinator with a directory of this name, whose copies go to the folder `storage`.
async fn start(folder: &TempDir, directory: &str) -> Process {
    let process = try_start(folder, directory).await.unwrap();
    let mut roles = process.handle().watch_role();
    timeout(DEADLINE, roles.wait_for(|role| role.term().is_some())).await.unwrap().unwrap();
    process
}

async fn try_start(folder: &TempDir, directory: &str) -> Result<Process> {
    let path = |name: &str| folder.path().join(name).display().to_string();
    let pairs = [
        "coordinator.port=0".to_string(),
        format!("coordinator.data-dir={}", path(directory)),
        format!("high-availability.storageDir={}", path("storage")),
    ];
    let configuration = Configuration::from_pairs(pairs.iter().map(String::as_str)).unwrap();
    let starting = move || Process::start(&configuration, Token::none());
    tokio::task::spawn_blocking(starting).await.unwrap()
}

fn copies(folder: &TempDir) -> Copies {
    let path = folder.path().join("storage/default");
    Copies { folder: Storage::open(path.to_str().unwrap()).unwrap().uri().to_string() }
}

async fn until(what: &str, mut is_so: impl AsyncFnMut() -> bool) {
    let asking = async {
        while !is_so().await {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(DEADLINE, asking).await.unwrap_or_else(|_| panic!("{what}: not in time"));
}

/// Stores a checkpoint that completed after the last copy could be written.
fn store_checkpoint(folder: &str, id: u64) {
    let storage = Storage::open(&format!("{folder}/{JOB}/chk-{id}")).unwrap();
    storage.create().unwrap();
    manifest::write(&storage, &manifest_of(id)).unwrap();
}

fn manifest_of(checkpoint: u64) -> Manifest {
    Manifest {
        job: JOB,
        job_name: "job".into(),
        checkpoint,
        kind: SnapshotKind::Checkpoint,
        timestamp_ms: 5,
        vertices: Vec::new(),
        tasks: Vec::new(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_without_its_disks_goes_on_from_the_copy_and_the_old_one_ends() {
    let folder = tempfile::tempdir().unwrap();
    let checkpoints = folder.path().join("checkpoints").display().to_string();
    let first = start(&folder, "first").await;
    let term = first.handle().role().term().unwrap();
    let mut upload = first.library().upload().unwrap();
    upload.write(b"a program").unwrap();
    let digest = first.library().add(upload, "job".into(), None).await.unwrap().digest;
    let program = ProgramRef {
        digest,
        name: "job".into(),
        arguments: Vec::new(),
        execution: 0,
        configuration: Vec::new(),
    };
    let graph = streaming("job", &[("source", 1)], &[]);
    let mut spec = JobSpec { program: Some(program), ..JobSpec::embedded(graph) };
    spec.settings.checkpoints.directory = Some(checkpoints.clone());
    first.handle().submit(JOB, spec).await.unwrap();
    let applied = first.group().own().applied;
    until("a copy", async || copies(&folder).list().unwrap().last().is_some_and(|it| it.entries >= applied))
        .await;
    store_checkpoint(&checkpoints, 4);
    store_checkpoint(&checkpoints, 12);
    std::fs::create_dir(folder.path().join(format!("checkpoints/{JOB}/chk-13"))).unwrap();

    // The first coordinator is still running, but unreachable.
    std::fs::remove_file(folder.path().join("storage/default/leader")).unwrap();
    let second = start(&folder, "second").await;
    assert!(second.handle().role().term().unwrap() > term + 1_000);
    let record = second.handle().status(JOB).await.unwrap();
    let retained: Vec<_> = record.checkpoints().retained().map(|one| (one.id, one.folder.clone())).collect();
    assert_eq!(retained, [(12, format!("{checkpoints}/{JOB}/chk-12"))]);
    assert!(record.checkpoints().last_id() > 1_000, "{record:?}");
    until("the program", async || second.library().files().contains(digest)).await;
    // On its next write, the first coordinator detects its successor.
    first.handle().cancel(JOB).await.unwrap();
    timeout(DEADLINE, first.ended()).await.expect("the old one ends");
    first.stop().await;
    let error = try_start(&folder, "first").await.unwrap_err().to_string();
    assert!(error.contains("another coordinator has taken over"), "{error}");

    // The successor has its own log on disk now.
    second.handle().cancel(JOB).await.unwrap();
    second.stop().await;
    let second = start(&folder, "second").await;
    assert!(second.handle().status(JOB).await.unwrap().state().is_terminal());

    let error = try_start(&folder, "third").await.unwrap_err().to_string();
    assert!(error.contains("leads the cluster"), "{error}");
    second.stop_cluster().await;
    assert_eq!(copies(&folder).list().unwrap(), []);
}

#[tokio::test]
async fn who_has_a_successor_completes_no_checkpoint_and_deletes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let copies = copies(&folder);
    let storage = Storage::open(&copies.folder).unwrap();
    storage.create().unwrap();
    let fence = Fence::of(Some(copies));
    fence.lead(3);
    let (keeper, mut done) = Keeper::start(fence);
    let path = folder.path().display().to_string();
    for (id, successor) in [(1, None), (2, Some(CopyId { term: TERMS_OF_GENERATION, entries: 0 }))] {
        if let Some(successor) = successor {
            storage.put_atomic(&successor.to_string(), b"").unwrap();
        }
        let checkpoint = format!("{path}/chk-{id}");
        keeper.store(JOB, id, checkpoint.clone(), Box::new(manifest_of(id)), None).unwrap();
        let stored = timeout(DEADLINE, done.recv()).await.unwrap().unwrap();
        let Done::Stored { result, .. } = stored else { panic!("{stored:?}") };
        assert_eq!(result.is_ok(), successor.is_none(), "{result:?}");
        keeper.delete(Deletion { trees: vec![checkpoint.clone()], ..Deletion::default() }).unwrap();
        until("an end", async || keeper.is_idle()).await;
        assert_eq!(std::fs::exists(&checkpoint).unwrap(), successor.is_some());
    }
}

#[test]
fn a_damaged_copy_gives_way_to_the_one_before_and_nothing_readable_is_an_error() {
    let folder = tempfile::tempdir().unwrap();
    let copies = copies(&folder);
    assert!(copies.recover(1).unwrap().is_none());
    let storage = Storage::open(&copies.folder).unwrap();
    storage.create().unwrap();
    // Written by the first version that had copies.
    let frozen = include_bytes!("../../samples/metadata-copy.bin");
    let mut damaged = frozen.to_vec();
    damaged[9] ^= 1;
    storage.put_atomic(&CopyId { term: 3, entries: 110 }.to_string(), &damaged).unwrap();
    let error = copies.recover(1).unwrap_err().to_string();
    assert!(error.contains("damaged"), "{error}");
    storage.put_atomic(&CopyId { term: 3, entries: 40 }.to_string(), frozen).unwrap();
    let first = copies.recover(1).unwrap().unwrap();
    assert!(first.term > 3 && first.state.jobs().count() > 0);
    // The first successor was lost before writing its own copy.
    let second = copies.recover(1).unwrap().unwrap();
    assert!(second.term > first.term && second.state.jobs().count() == first.state.jobs().count());
}

#[test]
fn the_newest_copy_has_the_last_name() {
    let place = |term, entries| CopyId { term, entries };
    let mut names = [place(2, 9), place(1, 100), place(10, 1), place(2, 10)].map(|place| place.to_string());
    names.sort();
    let sorted: Vec<_> = names.iter().filter_map(|name| CopyId::parse(name)).collect();
    assert_eq!(sorted, [place(1, 100), place(2, 9), place(2, 10), place(10, 1)]);
    assert_eq!(CopyId::parse("metadata-x-1"), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_that_has_lost_all_its_disks_comes_back_whole() {
    let folder = tempfile::tempdir().unwrap();
    let ports = [(); 3].map(|()| flott_ports::port());
    let members: Vec<String> = ports.iter().map(|port| format!("localhost:{port}")).collect();
    let start_all = async |life: &str| {
        let mut processes = Vec::new();
        for port in &ports {
            let pairs = [
                format!("coordinator.port={port}"),
                format!("coordinator.members=[{}]", members.join(", ")),
                format!("coordinator.data-dir={}", folder.path().join(format!("{life}-{port}")).display()),
                format!("high-availability.storageDir={}", folder.path().join("storage").display()),
            ];
            let configuration = Configuration::from_pairs(pairs.iter().map(String::as_str)).unwrap();
            processes
                .push(tokio::task::spawn_blocking(move || Process::start(&configuration, Token::none())));
        }
        let mut started = Vec::new();
        for process in processes {
            started.push(process.await.unwrap().unwrap());
        }
        started
    };
    let leader = async |all: &[Process]| {
        let mut found = None;
        until("a leader", async || {
            found = all.iter().position(|process| process.handle().role().term().is_some());
            found.is_some()
        })
        .await;
        found.unwrap()
    };
    let first = start_all("first").await;
    let leading = leader(&first).await;
    first[leading]
        .handle()
        .submit(JOB, JobSpec::embedded(streaming("job", &[("source", 1)], &[])))
        .await
        .unwrap();
    let applied = first[leading].group().own().applied;
    until("a copy", async || copies(&folder).list().unwrap().last().is_some_and(|it| it.entries >= applied))
        .await;
    for process in first {
        process.stop().await;
    }

    let second = start_all("second").await;
    leader(&second).await;
    for process in &second {
        until("the job", async || process.handle().status(JOB).await.is_ok()).await;
        until("all members", async || process.group().own().members.len() == 3).await;
    }
    for process in second {
        process.stop().await;
    }
}
