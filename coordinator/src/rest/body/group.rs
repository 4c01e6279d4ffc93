//! The group of coordinators.

use serde::Serialize;

use crate::journal::raft::{MemberView, PeerRole, PeerStatus};

/// `/coordinators`: the group, as one of its members sees it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(in crate::rest) struct Coordinators {
    /// The leader's id; null if unknown.
    leader: Option<String>,
    /// The highest term that any member has seen.
    term: u64,
    /// The membership change in progress, if the leader is responding; otherwise null.
    change: Option<String>,
    coordinators: Vec<Coordinator>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
struct Coordinator {
    id: String,
    address: String,
    rest_address: String,
    role: &'static str,
    term: u64,
    /// Log entries that the member has stored, and has applied.
    entries: u64,
    applied: u64,
    /// Leader entries that the member has not applied; null if unknown.
    lag: Option<u64>,
    version: String,
    /// Why the member does not respond; null if it does.
    failure: Option<String>,
}

impl Coordinators {
    /// `own` is the responding coordinator, which may not belong to a group yet.
    pub(in crate::rest) fn of(own: &PeerStatus, members: &[MemberView], change: Option<String>) -> Self {
        let known = || members.iter().filter_map(|member| member.status.as_ref().ok());
        // A partitioned member may still consider itself leader of an older term.
        let leader =
            known().filter(|status| status.role == PeerRole::Leader).max_by_key(|status| status.term);
        let coordinator = |member: &MemberView| {
            let status = member.status.as_ref().ok();
            Coordinator {
                id: member.name(),
                address: member.address.clone(),
                rest_address: status.map(|it| it.rest_address.clone()).unwrap_or_default(),
                role: status.map_or("SILENT", |status| name(status.role, member.is_voter)),
                term: status.map_or(0, |status| status.term),
                entries: status.map_or(0, |status| status.entries),
                applied: status.map_or(0, |status| status.applied),
                lag: leader.zip(status).map(|(leader, status)| leader.entries.saturating_sub(status.applied)),
                version: status.map(|it| it.version.clone()).unwrap_or_default(),
                failure: member.status.as_ref().err().cloned(),
            }
        };
        let mut coordinators: Vec<_> = members.iter().map(coordinator).collect();
        if members.is_empty() {
            let own =
                MemberView { id: own.id, address: String::new(), is_voter: false, status: Ok(own.clone()) };
            coordinators.push(coordinator(&own));
        }
        coordinators.sort_by(|one, other| one.address.cmp(&other.address));
        Coordinators {
            leader: leader.map(|leader| format!("{:x}", leader.id)),
            term: known().map(|status| status.term).max().unwrap_or(own.term),
            change,
            coordinators,
        }
    }
}

fn name(role: PeerRole, is_voter: bool) -> &'static str {
    match role {
        PeerRole::Waiting => "WAITING",
        // A promotion commits with a majority, possibly before the promoted member has heard of it.
        PeerRole::Learner if is_voter => "FOLLOWER",
        PeerRole::Learner => "LEARNER",
        PeerRole::Follower => "FOLLOWER",
        PeerRole::Candidate => "CANDIDATE",
        PeerRole::Leader => "LEADER",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_voter_that_has_not_heard_of_its_promotion_is_a_follower() {
        let status = PeerStatus {
            acknowledged: Default::default(),
            id: 3,
            role: PeerRole::Learner,
            term: 1,
            entries: 53,
            applied: 53,
            members: Default::default(),
            rest_address: String::new(),
            version: String::new(),
        };
        for (is_voter, role) in [(true, "FOLLOWER"), (false, "LEARNER")] {
            let member = MemberView { id: 3, address: String::new(), is_voter, status: Ok(status.clone()) };
            assert_eq!(Coordinators::of(&status, &[member], None).coordinators[0].role, role);
        }
    }
}
