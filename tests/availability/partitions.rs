//! Exactly-once through network partitions. Each process has a network namespace, and so has the test: nothing of it
//! touches the machine's network.

use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::CHECKPOINTS;
use crate::chaos_support::runs::{Plan, Random};
use crate::chaos_support::{await_checkpoint, finish, get, judge, submit};
use crate::cluster_support::Cluster;
use crate::process::run;

const COORDINATORS: u64 = 3;

fn ip(words: &str) {
    run(Command::new("ip").args(words.split(' '))).succeeded();
}

fn address(host: u64) -> String {
    format!("192.0.2.{host}")
}

/// Runs `work` on a thread with a new network, which the processes that it starts inherit. It gets the thread's id.
fn in_namespace(work: impl FnOnce(i32) + Send) {
    let enter = || {
        // SAFETY: neither touches memory, and only this thread is affected.
        let (code, thread) = unsafe { (libc::unshare(libc::CLONE_NEWNET), libc::gettid()) };
        assert_eq!(code, 0, "{}", std::io::Error::last_os_error());
        ip("link set dev lo up");
        work(thread);
    };
    std::thread::scope(|scope| drop(scope.spawn(enter)));
}

/// The first hosts are coordinators. Each has a cable to the bridge `near` in the namespace of the thread `switch`.
fn start(hosts: u64, switch: i32, settings: &[&str]) -> Cluster {
    // Without an address of its own, a bridge has that of a cable, which may leave.
    ip("link add name near address 02:00:00:00:00:01 up type bridge");
    ip("link add name far up type bridge");
    ip(&format!("address add {}/24 dev near", address(254)));
    let all = |port: u16| {
        Vec::from_iter((1..=COORDINATORS).map(|host| format!("{}:{port}", address(host)))).join(",")
    };
    let members = format!("coordinator.members=[{}]", all(6123));
    let shared = ["coordinator.port=6123", "rest.port=8081", "rest.bind-port=8081", "worker.slots=1"];
    let mut cluster = Cluster::prepare_group(0, 0, "security.token: a-secret-of-this-test-and-no-other\n")
        .with(&shared)
        .with(&[&members])
        .with(settings);
    cluster.address = all(8081);
    for host in 1..=hosts {
        let (script, keys) = match host <= COORDINATORS {
            true => {
                ("coordinator.sh", &["coordinator.host", "coordinator.bind-host", "rest.bind-address"][..])
            }
            false => ("worker.sh", &["worker.host", "worker.bind-host"][..]),
        };
        let mut own = Vec::from_iter(keys.iter().map(|key| format!("{key}={}", address(host))));
        own.push(format!("coordinator.data-dir={}", cluster.data(host as usize).display()));
        in_namespace(|_| {
            ip(&format!("link add name eth0 type veth peer name cable{host} netns {switch}"));
            ip(&format!("address add {}/24 dev eth0", address(host)));
            ip("link set dev eth0 up");
            cluster.script_with(script, &["start", &host.to_string()], &own).succeeded();
        });
        ip(&format!("link set dev cable{host} master near up"));
    }
    run(&mut cluster.flott(&[
        "cluster",
        "status",
        "--timeout",
        "2 min",
        "--wait",
        &(hosts - COORDINATORS).to_string(),
    ]))
    .succeeded();
    cluster
}

fn has_namespaces() -> bool {
    let probe = Command::new("unshare").args("--net ip link add name near type bridge".split(' ')).output();
    let has = probe.is_ok_and(|output| output.status.success());
    if !has {
        flott_testing::skip("network namespaces need root, and `ip` of iproute2");
    }
    has
}

#[test]
fn by_default_a_dead_host_is_noticed_in_ten_seconds_and_a_frozen_worker_is_not() {
    if !has_namespaces() {
        return;
    }
    in_namespace(|switch| {
        let cluster = start(COORDINATORS + 2, switch, &[]);
        let workers = || get(&cluster, "/overview").and_then(|overview| overview["taskmanagers"].as_u64());
        let signal = |signal| {
            // SAFETY: touches no memory.
            assert_eq!(unsafe { libc::kill(cluster.process("worker-4"), signal) }, 0);
        };
        signal(libc::SIGSTOP);
        ip("link set dev cable5 master far");
        let began = Instant::now();
        cluster.until("the host is not missed", |_| workers() == Some(1));
        assert!(began.elapsed() < Duration::from_secs(20), "{:?}", began.elapsed());
        sleep(Duration::from_secs(4));
        assert_eq!(workers(), Some(1));
        signal(libc::SIGCONT);
        cluster.stop();
    });
}

#[test]
fn a_split_network_loses_nothing() {
    if !has_namespaces() {
        return;
    }
    let plan = Plan::or("2 1 3");
    let (mut hosts, mut random) = (Vec::from_iter(1..=COORDINATORS + plan.workers.max(2)), Random(plan.seed));
    in_namespace(|switch| {
        let cluster = start(hosts.len() as u64, switch, &["heartbeat.interval=1 s", "heartbeat.timeout=5 s"]);
        let (folder, started) = (tempfile::tempdir().unwrap(), Instant::now());
        let job = submit(&cluster, folder.path(), CHECKPOINTS);
        await_checkpoint(&cluster, &job);
        for number in 1..=plan.faults {
            random.shuffle(&mut hosts);
            let (apart, length) =
                (&hosts[..1 + random.below(3) as usize], Duration::from_millis(500 + random.below(9_000)));
            eprintln!("fault {number} of {}: hosts {apart:?} are apart for {length:?}", plan.faults);
            let plug = |bridge| {
                apart.iter().for_each(|host| ip(&format!("link set dev cable{host} master {bridge}")))
            };
            plug("far");
            sleep(length);
            plug("near");
            await_checkpoint(&cluster, &job);
        }
        judge(folder.path(), finish(&cluster, &job, folder.path(), started)).passes(plan.faults);
        cluster.stop();
    });
}
