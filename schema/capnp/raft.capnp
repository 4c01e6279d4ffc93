# The group of coordinators: its log, votes, snapshots, and the calls between members.
@0xe249df4c891a8efd;

struct LogId {
  # Place in the log, and the leader that put the entry there.
  term @0 :UInt64;
  member @1 :UInt64;
  index @2 :UInt64;
}

struct Vote {
  term @0 :UInt64;
  member @1 :UInt64;
  committed @2 :Bool;
  # Whether a majority has given it.
}

struct Member {
  id @0 :UInt64;
  address @1 :Text;
  # host:port of its control port.
}

struct Membership {
  voters @0 :List(List(UInt64));
  # Two sets while one replaces the other.
  members @1 :List(Member);
}

struct StoredMembership {
  logId @0 :LogId;
  # Null: not from the log.
  membership @1 :Membership;
}

struct Proposal {
  # Events that are committed together.
  proposer @0 :UInt64;
  # Chosen anew by each process.
  number @1 :UInt64;
  # Of the proposer; 0: the mark by which a new leader knows that it has applied everything before it.
  events @2 :List(Data);
  # Each as in machine.capnp.
}

struct Entry {
  logId @0 :LogId;
  union {
    blank @1 :Void;
    proposal @2 :Proposal;
    membership @3 :Membership;
  }
}

struct SnapshotMeta {
  lastLogId @0 :LogId;
  # Null: nothing is in it.
  membership @1 :StoredMembership;
  id @2 :Text;
}

struct AppendRequest {
  vote @0 :Vote;
  previous @1 :LogId;
  entries @2 :List(Entry);
  committed @3 :LogId;
  restAddress @4 :Text;
  # host:port of the leader's REST API.
  to @5 :UInt64;
  # The member that is meant; another one refuses. 0: whoever is called.
}

struct AppendReply {
  union {
    success @0 :Void;
    partial @1 :LogId;
    # Null: nothing matches.
    conflict @2 :Void;
    higherVote @3 :Vote;
    failed @4 :Text;
  }
}

struct VoteReply {
  union {
    answer :group {
      vote @0 :Vote;
      granted @1 :Bool;
      lastLogId @2 :LogId;
    }
    failed @3 :Text;
    removed @4 :Void;
    # The candidate is no member of the group any more.
  }
}

struct SnapshotPart {
  vote @0 :Vote;
  meta @1 :SnapshotMeta;
  offset @2 :UInt64;
  data @3 :Data;
  done @4 :Bool;
  to @5 :UInt64;
  # As in AppendRequest.
}

struct SnapshotReply {
  union {
    vote @0 :Vote;
    startAgain @1 :Void;
    # The part does not follow what came before it.
    failed @2 :Text;
  }
}

struct ProgramReply {
  union {
    stored @0 :Bool;
    # Whether the program is complete there.
    part :group {
      data @1 :Data;
      size @2 :UInt64;
    }
    failed @3 :Text;
  }
}

enum PeerRole {
  waiting @0;
  # For a group that adds it.
  learner @1;
  # It gets the log, and has no vote.
  follower @2;
  candidate @3;
  leader @4;
}

struct PeerStatus {
  # What a coordinator says of itself.
  id @0 :UInt64;
  role @1 :PeerRole;
  term @2 :UInt64;
  entries @3 :UInt64;
  # Of its log since the group was formed.
  applied @4 :UInt64;
  # So many of them.
  members @5 :List(Member);
  # Of its group, as far as it knows; empty while it waits for one.
  restAddress @6 :Text;
  version @7 :Text;
  acknowledged @8 :List(Acknowledged);
  # Only of a leader.
}

struct Acknowledged {
  # How much of the log a member has reported to be on its disk.
  member @0 :UInt64;
  entries @1 :UInt64;
}

interface RaftPeer {
  # A member as the others see it.
  append @0 (request :AppendRequest) -> (reply :AppendReply);
  vote @1 (vote :Vote, lastLogId :LogId, to :UInt64) -> (reply :VoteReply);
  installSnapshot @2 (part :SnapshotPart) -> (reply :SnapshotReply);
  storeProgram @3 (from :UInt64, digest :Data, offset :UInt64, data :Data, done :Bool) -> (reply :ProgramReply);
  readProgram @4 (digest :Data, offset :UInt64, length :UInt32) -> (reply :ProgramReply);
  status @5 () -> (status :PeerStatus);
  dismiss @6 (member :UInt64) -> ();
  # The group has removed that member: it ends, if it is this one.
  campaign @7 (member :UInt64) -> ();
  # The leader is stopping: that member starts an election, if it is this one.
}
