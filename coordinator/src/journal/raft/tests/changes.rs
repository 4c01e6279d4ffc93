//! Membership changes in a running group.

use std::path::PathBuf;

use tempfile::TempDir;
use tokio::time::timeout;

use super::super::{ChangeError, JournalError, PeerRole, RaftOptions};
use super::cluster::*;
use crate::service::CoordinatorOptions;

struct Hosts {
    directory: TempDir,
    addresses: Vec<String>,
}

impl Hosts {
    fn new(count: usize) -> Self {
        Hosts { directory: tempfile::tempdir().unwrap(), addresses: free_addresses(count) }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Starts a coordinator in the named directory. The first host's forms a group; others wait to join.
    fn try_start(&self, host: usize, directory: &str) -> Result<Node, JournalError> {
        let options = RaftOptions {
            is_joining: host > 0,
            heartbeat_interval_ms: 100,
            election_timeout_ms: 600,
            snapshot_log_entries: 10,
            ..RaftOptions::new(self.path(directory), self.addresses[host].clone())
        };
        Node::start(options, CoordinatorOptions::default())
    }

    fn start(&self, host: usize) -> Node {
        self.try_start(host, &host.to_string()).unwrap()
    }
}

async fn add(leader: &Node, address: &str) -> Result<(), ChangeError> {
    let joining = leader.group.admit(address).await?;
    leader.group.promote(joining).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_of_one_grows_to_three_and_goes_back_to_another_one() {
    let hosts = Hosts::new(3);
    let first = hosts.start(0);
    leads(&first).await;
    // More than the log holds: the others need a snapshot.
    for job in 0..600 {
        submit(&first, job).await;
    }
    let (second, third) = (hosts.start(1), hosts.start(2));
    assert_eq!(second.group.own().role, PeerRole::Waiting);
    for address in &hosts.addresses[1..] {
        add(&first, address).await.unwrap();
    }
    for other in [&second, &third] {
        eventually("the jobs", async || has_job(other, 0).await && has_job(other, 599).await).await;
    }
    let members = second.group.members().await;
    assert!(members.len() == 3 && members.iter().all(|member| member.is_voter && member.status.is_ok()));
    let twice = add(&first, &hosts.addresses[1]).await.unwrap_err().to_string();
    assert!(twice.contains("already"), "{twice}");
    assert_eq!(add(&second, &hosts.addresses[2]).await.unwrap_err(), ChangeError::NotLeader);

    // The leader is removed and another takes over. The removed one stops and cannot restart.
    assert_eq!(first.group.remove(&hosts.addresses[0]).await.unwrap(), hosts.addresses[0]);
    first.ended().await;
    let refused = hosts.try_start(0, "0").err().unwrap().to_string();
    assert!(refused.contains("has removed this coordinator"), "{refused}");
    submit_to(&[&second, &third], 1_000).await;
    let (leader, _) = leader_of(&[&second, &third]).await;
    let (leader, other) = if leader == 0 { (second, third) } else { (third, second) };
    leader.group.remove(&format!("{:x}", other.group.own().id)).await.unwrap();
    other.ended().await;
    submit(&leader, 1_001).await;
    let alone = leader.group.remove(&format!("{:x}", leader.group.own().id)).await.unwrap_err().to_string();
    assert!(alone.contains("the only coordinator"), "{alone}");

    // A member rejoins by itself, regardless of its initial configuration.
    let own = leader.group.own().id;
    let host = hosts
        .addresses
        .iter()
        .position(|address| leader.group.own().members.values().any(|it| it == address));
    let host = host.unwrap();
    leader.stop().await;
    let back = hosts.start(host);
    leads(&back).await;
    assert_eq!(back.group.own().id, own);
    assert!(has_job(&back, 1_001).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_member_is_replaced_and_one_without_its_directory_does_not_vote_for_it() {
    let hosts = Hosts::new(4);
    let first = hosts.start(0);
    leads(&first).await;
    submit(&first, 7).await;
    let nobody = add(&first, &hosts.addresses[1]).await.unwrap_err();
    assert!(
        matches!(&nobody, ChangeError::Late(reason) if reason.contains("nothing was changed")),
        "{nobody}"
    );
    let (second, third) = (hosts.start(1), hosts.start(2));
    add(&first, &hosts.addresses[1]).await.unwrap();
    add(&first, &hosts.addresses[2]).await.unwrap();

    let dead = third.group.own().id;
    third.kill().await;
    let needed = first.group.remove(&hosts.addresses[1]).await.unwrap_err().to_string();
    assert!(needed.contains("no majority") && needed.contains(&hosts.addresses[2]), "{needed}");
    // A new coordinator at the dead member's address, with an empty directory.
    let other = hosts.try_start(2, "new").unwrap();
    let former = add(&first, &hosts.addresses[2]).await.unwrap_err().to_string();
    assert!(former.contains(&format!("remove-coordinator {dead:x}")), "{former}");
    submit(&first, 8).await;
    assert!(other.group.own().role == PeerRole::Waiting && !has_job(&other, 7).await);
    first.group.remove(&format!("{dead:x}")).await.unwrap();
    add(&first, &hosts.addresses[2]).await.unwrap();
    eventually("the jobs", async || has_job(&other, 7).await && has_job(&other, 8).await).await;
    let replaced = other.group.own().id;
    assert_ne!(replaced, dead);

    // The dead member returns with its old log at another address: it is dismissed, and the leader stays.
    let term = leads(&first).await;
    let options = RaftOptions {
        heartbeat_interval_ms: 100,
        election_timeout_ms: 600,
        ..RaftOptions::new(hosts.path("2"), hosts.addresses[3].clone())
    };
    let ghost = Node::start(options, CoordinatorOptions::default()).unwrap();
    timeout(DEADLINE, ghost.ended()).await.unwrap();
    assert_eq!(leads(&first).await, term);
    drop(second);
}
