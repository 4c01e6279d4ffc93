//! A keeper and its API server.

mod server;

use std::path::Path;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

use flott_kubernetes::access::Access;
use flott_kubernetes::keeper::{Former, Keeper, KeeperOptions, Report};
use flott_kubernetes::pod_template::{PodTemplate, Wanted};
use server::Server;
use tempfile::TempDir;

const DEADLINE: Duration = Duration::from_secs(30);

struct Kept {
    server: Server,
    folder: TempDir,
    keeper: Keeper,
    reports: Receiver<Report>,
}

fn write(folder: &Path, token: &str) {
    std::fs::write(folder.join("token"), token).unwrap();
}

fn keep() -> Kept {
    let (server, folder) = (Server::start("first"), tempfile::tempdir().unwrap());
    write(folder.path(), "first\n");
    std::fs::write(folder.path().join("ca.crt"), "").unwrap();
    let options = KeeperOptions {
        access: Access {
            server: server.address.clone(),
            namespace: "ns".into(),
            folder: folder.path().into(),
        },
        pod_template: PodTemplate {
            cluster: "etl".into(),
            part: "worker".into(),
            cpu_limit_factor: 1.0,
            memory_limit_factor: 1.0,
        },
        template: "etl-worker".into(),
        own_pod: "etl-0".into(),
    };
    let (sender, reports) = sync_channel(100);
    let keeper = Keeper::start(options, move |report| drop(sender.send(report))).unwrap();
    Kept { server, folder, keeper, reports }
}

fn wanted(name: &str) -> Wanted {
    Wanted { name: name.into(), cpu_milli: 1_000, memory_bytes: 0, arguments: Vec::new() }
}

impl Kept {
    fn next(&self) -> Report {
        self.reports.recv_timeout(DEADLINE).expect("it says something")
    }

    fn until(&self, what: &str, is_so: impl Fn(&server::State) -> bool) {
        let begun = std::time::Instant::now();
        while !is_so(&self.server.state()) {
            assert!(begun.elapsed() < DEADLINE, "{what}");
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Requests a pod and marks it as running.
    fn start(&self, name: &str) {
        self.keeper.want(vec![wanted(name)]);
        let pod = format!("etl-{name}");
        self.until("no pod is made", |state| state.pods.contains_key(&pod));
        self.server.state().set_phase(&pod, "Running");
        assert_eq!(self.next(), Report::Started { name: name.into() });
    }
}

#[test]
fn pods_are_made_watched_and_removed() {
    let kept = keep();
    kept.keeper.lead(Vec::new());
    kept.start("a");
    kept.start("b");
    assert_eq!(kept.server.state().pods["etl-a"]["metadata"]["ownerReferences"][0]["name"], "etl");
    kept.keeper.drop_pod("a");
    assert_eq!(kept.next(), Report::Lost { name: "a".into(), reason: "it was told to end".into() });

    // The next leader finds the existing pods, and removes unknown ones.
    kept.keeper.follow();
    kept.keeper.want(vec![wanted("c")]);
    kept.keeper.lead(vec![Former { wanted: wanted("d"), has_started: false }]);
    kept.until("the pods are not those that are known", |state| {
        state.pods.keys().map(String::as_str).collect::<Vec<_>>() == ["etl-d"]
    });
    kept.keeper.finish();
    assert!(kept.server.state().pods.is_empty());
}

#[test]
fn what_was_missed_is_found_out() {
    let kept = keep();
    kept.keeper.lead(Vec::new());
    kept.start("a");
    {
        let mut state = kept.server.state();
        state.pods.remove("etl-a");
        state.forget();
    }
    assert_eq!(kept.next(), Report::Lost { name: "a".into(), reason: "its pod was deleted".into() });
    // The keeper is watching again.
    kept.start("b");
}

#[test]
fn who_waits_hears_why_once_and_goes_on_when_it_has_passed() {
    let kept = keep();
    kept.keeper.lead(Vec::new());
    kept.server.state().refusal =
        Some((403, "pods \"a\" is forbidden: exceeded quota: small, limited: pods=1"));
    kept.keeper.want(vec![wanted("a")]);
    let Report::Waiting { reason, .. } = kept.next() else { panic!("room may come") };
    assert!(reason.contains("limited: pods=1"), "{reason}");
    kept.server.state().refusal = None;
    kept.until("no pod is made", |state| state.pods.contains_key("etl-a"));
    kept.server.state().set_phase("etl-a", "Failed");
    assert_eq!(kept.next(), Report::Lost { name: "a".into(), reason: "it has ended".into() });
    kept.until("what is left of it stays", |state| state.pods.is_empty());

    kept.server.state().refusal = Some((422, "spec.containers[0].image: Required value"));
    kept.keeper.want(vec![wanted("b")]);
    let Report::Refused { reason, .. } = kept.next() else { panic!("it will not pass") };
    assert!(reason.contains("PodTemplate"), "{reason}");
}

#[test]
fn a_token_that_was_exchanged_is_read_again() {
    let kept = keep();
    kept.keeper.lead(Vec::new());
    kept.start("a");
    kept.server.state().token = "second".into();
    write(kept.folder.path(), "second");
    kept.start("b");
}
