//! Validates membership changes. Pure: the caller supplies the members and their reachability.

use std::fmt;

use super::status::{PeerRole, PeerStatus};

/// The maximum group size: each log entry waits for a majority.
pub(super) const MEMBERS_MAX: usize = 7;

/// A member of the group, as the others see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberView {
    pub id: u64,
    /// `host:port` of its control port.
    pub address: String,
    pub is_voter: bool,
    /// The member's reported status, or why it is unavailable.
    pub status: Result<PeerStatus, String>,
}

impl MemberView {
    /// The id, formatted for display.
    pub fn name(&self) -> String {
        format!("{:x}", self.id)
    }
}

/// Why a membership change failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// Another coordinator leads.
    #[error("this coordinator is not the leader")]
    NotLeader,
    /// One change at a time.
    #[error("the group is already being changed ({0}); try again when that is done")]
    UnderWay(String),
    /// The change is invalid or unsafe.
    #[error("{0}")]
    Refused(String),
    /// No member has that name.
    #[error("'{name}' is not a coordinator of this group: {members}")]
    Unknown {
        /// The requested name.
        name: String,
        /// The current members.
        members: String,
    },
    /// A coordinator did not respond in time.
    #[error("{0}")]
    Late(String),
}

/// How to add a coordinator to the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Addition {
    /// Replicate the log, then promote to voter.
    New,
    /// Resume an earlier addition.
    GoOn,
    /// An existing member has a new address.
    Moved,
}

fn refused<T>(reason: impl Into<String>) -> Result<T, ChangeError> {
    Err(ChangeError::Refused(reason.into()))
}

/// Whether the coordinator that answers at `address` may be added.
pub(super) fn addition(
    members: &[MemberView],
    address: &str,
    found: &PeerStatus,
) -> Result<Addition, ChangeError> {
    if let Some(member) = members.iter().find(|member| member.id == found.id) {
        return match member {
            // Standalone coordinators of earlier versions all have the same id.
            member if member.address != address && member.status.is_ok() => refused(format!(
                "the coordinator at {address} belongs to another group; start it with an empty directory and --join"
            )),
            member if member.address != address => Ok(Addition::Moved),
            member if member.is_voter => refused(format!("{address} is already a coordinator of this group")),
            _ => Ok(Addition::GoOn),
        };
    }
    // An aborted addition leaves a non-voter with part of this log.
    let is_ours = |member: &MemberView| found.members.contains_key(&member.id);
    let is_free = match found.role {
        PeerRole::Waiting => true,
        PeerRole::Learner => members.iter().any(is_ours),
        _ => false,
    };
    if !is_free {
        return refused(format!(
            "the coordinator at {address} belongs to another group; start it with an empty directory and --join"
        ));
    }
    if let Some(former) = members.iter().find(|member| member.address == address) {
        return refused(format!(
            "{address} is the address of {}, whose directory the coordinator there does not have; remove that one first: \
             flott cluster remove-coordinator {}",
            former.name(),
            former.name()
        ));
    }
    if members.len() >= MEMBERS_MAX {
        return refused(format!("a group has {MEMBERS_MAX} coordinators at most, and this one is full"));
    }
    Ok(Addition::New)
}

/// Finds a member by address, id or id prefix.
pub(super) fn find<'a>(members: &'a [MemberView], name: &str) -> Result<&'a MemberView, ChangeError> {
    let wanted = name.to_lowercase();
    let exact = members.iter().find(|member| member.address == name || member.name() == wanted);
    let mut beginning =
        members.iter().filter(|member| !wanted.is_empty() && member.name().starts_with(&wanted));
    let only = match (beginning.next(), beginning.next()) {
        (Some(member), None) => Some(member),
        _ => None,
    };
    exact
        .or(only)
        .ok_or_else(|| ChangeError::Unknown { name: name.to_string(), members: Named(members).to_string() })
}

/// Checks that the group can continue without a member.
pub(super) fn removal(members: &[MemberView], id: u64) -> Result<(), ChangeError> {
    let Some(leaving) = members.iter().find(|member| member.id == id).filter(|member| member.is_voter) else {
        return Ok(());
    };
    let rest: Vec<_> = members.iter().filter(|member| member.is_voter && member.id != id).collect();
    if rest.is_empty() {
        return refused(format!(
            "{} is the only coordinator: without it there is no cluster (DELETE /cluster and scripts/stop-cluster.sh end one)",
            leaving.address
        ));
    }
    let silent: Vec<_> =
        rest.iter().filter(|member| member.status.is_err()).map(|member| member.address.as_str()).collect();
    let answering = rest.len() - silent.len();
    if answering * 2 <= rest.len() {
        return refused(format!(
            "without {} the group would have no majority: {answering} of the other {} would be available; {} does not \
             answer: start it again, or remove it first",
            leaving.address,
            rest.len(),
            silent.join(", ")
        ));
    }
    Ok(())
}

/// `ID at ADDRESS, ...`
struct Named<'a>(&'a [MemberView]);

impl fmt::Display for Named<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, member) in self.0.iter().enumerate() {
            let between = if index == 0 { "" } else { ", " };
            write!(f, "{between}{} at {}", member.name(), member.address)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(id: u64, role: PeerRole) -> PeerStatus {
        PeerStatus {
            id,
            role,
            term: 3,
            entries: 10,
            applied: 10,
            members: Default::default(),
            rest_address: String::new(),
            version: String::new(),
            acknowledged: Default::default(),
        }
    }

    /// Members with these ids, of which the negative ones do not answer.
    fn group(ids: &[i64]) -> Vec<MemberView> {
        let member = |id: &i64| MemberView {
            id: id.unsigned_abs(),
            address: format!("host{}:6123", id.unsigned_abs()),
            is_voter: true,
            status: match *id {
                1.. => Ok(status(*id as u64, PeerRole::Follower)),
                _ => Err("no answer".into()),
            },
        };
        ids.iter().map(member).collect()
    }

    #[test]
    fn a_removal_leaves_a_majority_that_answers() {
        for (ids, leaving, is_allowed) in [
            (&[1][..], 1, false),
            (&[1, 2], 2, true),
            (&[1, 2], 1, true),
            // The dead member must be removed first.
            (&[1, 2, -3], 3, true),
            (&[1, 2, -3], 2, false),
            (&[1, 2, 3, -4, -5], 4, true),
            (&[1, 2, 3, -4, -5], 3, false),
        ] {
            let outcome = removal(&group(ids), leaving);
            assert_eq!(outcome.is_ok(), is_allowed, "{ids:?} without {leaving}: {outcome:?}");
        }
        let reason = removal(&group(&[1, 2, -3]), 2).unwrap_err().to_string();
        assert!(reason.contains("host3:6123 does not answer"), "{reason}");
    }

    #[test]
    fn only_a_coordinator_without_a_group_is_added_and_only_once() {
        let members = group(&[1, 2, -3]);
        let add = |address: &str, id, role| addition(&members, address, &status(id, role));
        assert_eq!(add("host4:6123", 4, PeerRole::Waiting), Ok(Addition::New));
        assert_eq!(add("other:6123", 3, PeerRole::Follower), Ok(Addition::Moved));
        let reason = |outcome: Result<Addition, ChangeError>| outcome.unwrap_err().to_string();
        assert!(reason(add("other:6123", 2, PeerRole::Follower)).contains("another group"));
        assert!(reason(add("host2:6123", 2, PeerRole::Follower)).contains("already"));
        assert!(reason(add("host4:6123", 4, PeerRole::Leader)).contains("another group"));
        // The member lost its disk: it must be removed before it is replaced.
        assert!(reason(add("host3:6123", 4, PeerRole::Waiting)).contains("remove-coordinator 3"));
        let full = group(&[1, 2, 3, 4, 5, 6, 7]);
        assert!(reason(addition(&full, "host8:6123", &status(8, PeerRole::Waiting))).contains("at most"));
        let mut half_way = members.clone();
        half_way[1].is_voter = false;
        let again = addition(&half_way, "host2:6123", &status(2, PeerRole::Learner));
        assert_eq!(again, Ok(Addition::GoOn));
    }

    #[test]
    fn members_are_found_by_address_and_by_the_beginning_of_their_id() {
        let members = group(&[0x1a2b, 0x1a3c, 0x5]);
        assert_eq!(find(&members, "1a2").unwrap().id, 0x1a2b);
        assert_eq!(find(&members, "1A3C").unwrap().id, 0x1a3c);
        assert_eq!(find(&members, &members[2].address).unwrap().id, 5);
        for name in ["1a", "", "7", "host9:1"] {
            let reason = find(&members, name).unwrap_err().to_string();
            assert!(reason.contains("1a2b at host6699:6123"), "{name}: {reason}");
        }
    }
}
