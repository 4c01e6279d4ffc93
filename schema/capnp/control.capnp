# Control between processes: capnp-rpc over TCP between workers and coordinators and among coordinators, over a Unix socket
# between a worker and its executors. Records never pass here.
@0xc1c49b9e24374ab2;

using Common = import "common.capnp";
using Job = import "job.capnp";
using Raft = import "raft.capnp";
using Snapshot = import "snapshot.capnp";

struct Hello {
  protocol @0 :UInt32;
  # 1; another is refused with the reason.
  version @1 :Text;
  # Of the caller's Flott, for people.
  token @2 :Text;
  # The shared secret, empty where none is configured.
}

interface Coordinator {
  # The bootstrap capability of a coordinator's control port.
  connect @0 (hello :Hello) -> (cluster :Cluster);
}

interface Cluster {
  # What a caller that belongs to the cluster may ask of a coordinator.
  register @0 (profile :WorkerProfile, previous :UInt64, tasks :List(RunningTask), worker :Worker, replaces :List(Text))
    -> (registration :Registration);
  # Offers the slots of a worker. A worker that had a session before names its id (0: none) and the tasks it still runs, and keeps
  # both if the cluster has not given it up. `replaces` names workers that this one knows to have ended.
  raft @1 () -> (peer :Raft.RaftPeer);
  readProgram @2 (digest :Data, offset :UInt64, length :UInt32) -> (part :Data, size :UInt64);
}

struct WorkerProfile {
  name @0 :Text;
  host @1 :Text;
  dataAddress @2 :Text;
  slots @3 :UInt32;
  cores @4 :UInt32;
  memoryBytes @5 :UInt64;
  slotMemoryBytes @6 :UInt64;
  metricsPort @7 :UInt16;
  version @8 :Text;
}

struct RunningTask {
  job @0 :Common.Id;
  attempt @1 :Common.AttemptId;
  state @2 :Common.TaskState;
}

struct Registration {
  union {
    accepted :group {
      worker @0 :UInt64;
      term @1 :UInt64;
      heartbeatIntervalMs @2 :UInt64;
      heartbeatTimeoutMs @3 :UInt64;
      session @4 :WorkerSession;
    }
    notLeader :group {
      leader @5 :Text;
      # host:port of the leader's control port; empty while there is none.
    }
    refused @6 :Text;
  }
}

interface WorkerSession {
  # A coordinator's side of a registered worker. It ends with the connection.
  heartbeat @0 (stats :WorkerStats, leaving :Bool) -> (coordinators :List(Text), drained :Bool);
  # host:port of the control ports of all coordinators; empty: those that the worker knows. A worker that is leaving wants its tasks
  # moved; it is drained when no job needs it any more.
  report @1 (reports :List(TaskReport), mixed :List(Report)) -> ();
  # Answers when the reports are committed. `mixed` stands in place of `reports` where last snapshots are among them.
  snapshots @2 (reports :List(SnapshotReport)) -> ();
  # Parts of snapshots that are pending; never a last one. Answers when they are taken in.
  snapshotsWanted @3 (tasks :List(WaitingTask)) -> ();
  # Tasks that have ended but for what their sinks have to commit.
  prefetched @4 (reports :List(PrefetchReport)) -> ();
  # Older coordinators lack it.
}

struct TaskReport {
  job @0 :Common.Id;
  attempt @1 :Common.AttemptId;
  state @2 :Common.TaskState;
  failure @3 :Common.TaskFailure;
  # With failed; else null.
}

struct SnapshotReport {
  job @0 :Common.Id;
  attempt @1 :Common.AttemptId;
  checkpoint @2 :UInt64;
  # Its id; all bits set: the task has finished, and this is its part of all that follow.
  union {
    taken @3 :Snapshot.TaskSnapshot;
    failed @4 :Text;
  }
  handedIn @5 :UInt64;
  # Of the last one: of snapshots up to this one the task hands in parts of their own.
  hasMarker @6 :Bool;
  isOutage @7 :Bool;
}

struct PrefetchReport {
  job @0 :Common.Id;
  worker @1 :UInt64;
  checkpoint @2 :UInt64;
  totalBytes @3 :UInt64;
  missingBytes @4 :UInt64;
  isOver @5 :Bool;
  hasFailed @6 :Bool;
}

struct Report {
  union {
    task @0 :TaskReport;
    lastSnapshot @1 :SnapshotReport;
  }
}

struct WaitingTask {
  job @0 :Common.Id;
  attempt @1 :Common.AttemptId;
}

struct CheckpointOrder {
  job @0 :Common.Id;
  barrier @1 :Snapshot.Barrier;
  folder @2 :Text;
  sharedFolder @3 :Text;
  # Null: none.
  attempts @4 :List(Common.AttemptId);
  wantsMarker @5 :Bool;
  keepsEarlyUploads @6 :Bool;
}

struct PrepareOrder {
  job @0 :Common.Id;
  spec @1 :Job.JobSpec;
  tasks @2 :List(Common.Placement);
  hosts @3 :List(WorkerHost);
  restore @4 :Snapshot.RestoreFrom;
  # Null: none.
  leaseMs @5 :UInt64;
}

interface Worker {
  # A worker's side of its session.
  order @0 (order :Order) -> ();
  listLogs @1 () -> (files :List(LogFile));
  readLog @2 (name :Text, offset :UInt64, length :UInt32) -> (part :Data, size :UInt64);
  runProgram @3 (program :Job.ProgramRef, restAddress :Text, planOnly :Bool) -> (result :ProgramResult);
  # Runs a program's main on the worker's host, as a client would, so that no user code runs in a coordinator.

  listThreads @4 () -> (threads :List(ThreadInfo));
  sampleStacks @5 (job :Common.Id, tasks :List(Common.AttemptId)) -> (stacks :List(SampledStack));
  fetchResult @6 (job :Common.Id, token :UInt64) -> (piece :ResultPiece);
  sampleRows @7 (job :Common.Id, request :Text) -> (sample :Text);
  # Both are JSON, which the worker passes on. Older workers lack it.
}

struct ResultPiece {
  bytes @0 :Data;
  next @1 :UInt64;
  isLast @2 :Bool;
}

struct ThreadInfo {
  process @0 :UInt32;
  job @1 :Common.Id;
  # Null: a thread of the worker itself.
  id @2 :UInt32;
  name @3 :Text;
  state @4 :Text;
  cpuMs @5 :UInt64;
  waitsIn @6 :Text;
}

struct SampledStack {
  frames @0 :Text;
  # One function a line, the outermost first.
  onCpu @1 :Bool;
  count @2 :UInt32;
}

struct ProgramResult {
  union {
    submitted @0 :List(Common.Id);
    plan @1 :Text;
    # JSON.
    failed @2 :Text;
  }
}

struct WorkerHost {
  worker @0 :UInt64;
  dataAddress @1 :Text;
}

struct Order {
  term @0 :UInt64;
  # Of the leader that gives it; a worker refuses older ones.
  union {
    deploy :group {
      job @1 :Common.Id;
      spec @2 :Job.JobSpec;
      tasks @3 :List(Common.Placement);
      peers @4 :List(Common.Placement);
      hosts @5 :List(WorkerHost);
      restore @9 :Snapshot.RestoreFrom;
      # Null: none.
    }
    cancel :group {
      cancelJob @6 :Common.Id;
      attempts @7 :List(Common.AttemptId);
    }
    release :group {
      releaseJob @8 :Common.Id;
    }
    checkpoint @10 :CheckpointOrder;
    checkpointEnded :group {
      endedJob @11 :Common.Id;
      endedCheckpoint @12 :UInt64;
      completed @13 :Bool;
      endedAttempts @14 :List(Common.AttemptId);
    }
    prepare @15 :PrepareOrder;
  }
}

struct OperatorStats {
  operator @0 :Common.Id;
  # Null: not known.
  recordsIn @1 :UInt64;
  recordsOut @2 :UInt64;
  lateRecordsDropped @3 :UInt64;
  undecodableRecords @4 :UInt64;
  commits @5 :CommitStats;
  # Null: it has had nothing to commit.
  hasPendingRecords @6 :Bool;
  pendingRecords @7 :UInt64;
  counters @8 :List(NamedCounter);
}

struct NamedCounter {
  name @0 :Text;
  value @1 :UInt64;
}

struct CommitStats {
  total @0 :UInt64;
  successful @1 :UInt64;
  alreadyCommitted @2 :UInt64;
  retried @3 :UInt64;
  failed @4 :UInt64;
  pending @5 :UInt64;
}

struct TaskStats {
  job @0 :Common.Id;
  attempt @1 :Common.AttemptId;
  recordsIn @2 :UInt64;
  recordsOut @3 :UInt64;
  bytesIn @4 :UInt64;
  bytesOut @5 :UInt64;
  batchesIn @6 :UInt64;
  batchesOut @7 :UInt64;
  busyMs @8 :UInt64;
  idleMs @9 :UInt64;
  backpressuredMs @10 :UInt64;
  hasInputWatermark @11 :Bool;
  inputWatermarkMs @12 :Int64;
  operators @13 :List(OperatorStats);
  inputs @14 :List(InputStats);
  load @15 :LoadStats;
}

struct LoadStats {
  blockedMs @0 :UInt64;
  slowestSink @1 :Common.Id;
  # Null: no sink has waited.
  sinkWaitedMs @2 :UInt64;
  frequentKeys @3 :List(FrequentKey);
  ageMs @4 :UInt64;
}

struct FrequentKey {
  edge @0 :UInt32;
  key @1 :Text;
  percent @2 :UInt8;
}

struct InputStats {
  edge @0 :UInt32;
  waitUs @1 :UInt64;
  fillPercent @2 :UInt8;
}

struct WorkerUsage {
  residentBytes @0 :UInt64;
  executorsResidentBytes @1 :UInt64;
  hostFreeBytes @2 :UInt64;
  cpuMs @3 :UInt64;
  executors @4 :UInt32;
}

struct WorkerStats {
  usage @0 :WorkerUsage;
  tasks @1 :List(TaskStats);
}

struct LogFile {
  name @0 :Text;
  size @1 :UInt64;
  modifiedMs @2 :UInt64;
}

struct ExecutorHello {
  protocol @0 :UInt32;
  version @1 :Text;
  job @2 :Common.Id;
  pid @3 :UInt32;
  metricsPort @4 :UInt16;
}

interface Supervisor {
  # The bootstrap capability of a worker's Unix socket for its executors.
  register @0 (hello :ExecutorHello, executor :Executor) -> (session :ExecutorSession, worker :UInt64, token :Text);
}

interface Executor {
  order @0 (order :Order) -> ();
  sampleStacks @1 (tasks :List(Common.AttemptId)) -> (stacks :List(SampledStack));
  fetchResult @2 (token :UInt64) -> (piece :ResultPiece);
  sampleRows @3 (request :Text) -> (sample :Text);
}

interface ExecutorSession {
  report @0 (reports :List(TaskReport), mixed :List(Report)) -> ();
  # As that of a worker's session.
  stats @1 (tasks :List(TaskStats)) -> (leaseMs :Int64 = -1);
  # For so long the leader will not take the worker for lost. An older worker does not say.
  refuse @2 (reason :Text) -> ();
  # The program cannot run the job: it builds another graph, or never came to the execution meant.
  snapshots @3 (reports :List(SnapshotReport)) -> ();
  snapshotsWanted @4 (tasks :List(WaitingTask)) -> ();
  prefetched @5 (report :PrefetchReport) -> ();
  # Older workers lack it.
}
