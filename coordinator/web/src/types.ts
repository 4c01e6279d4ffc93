/** What the API answers, as far as the page reads it. */

export type JobState =
  | 'INITIALIZING' | 'CREATED' | 'RUNNING' | 'FAILING' | 'FAILED' | 'CANCELLING' | 'CANCELED' | 'FINISHED' | 'RESTARTING'
  | 'SUSPENDED' | 'RECONCILING';

export interface Config {
  'refresh-interval': number;
  'flott-version'?: string;
  features: { 'web-cancel': boolean; 'web-rescale': boolean; 'web-history'?: boolean };
}

export interface JobSummary {
  jid: string;
  name: string;
  jobType: string;
  'start-time': number;
  'end-time': number;
  duration: number;
  state: JobState;
  'last-modification': number;
  tasks: { total: number; running: number; finished: number };
}

export interface SlotWait {
  since: number;
  'slots-needed': number;
}

export interface JobHealth {
  jid: string;
  restarts: number;
  'slot-wait': SlotWait | null;
  failure: { timestamp: number; task: string | null; message: string } | null;
  checkpoints: {
    interval: number | null;
    completed: number;
    'last-completed': number | null;
    'failed-in-a-row': number;
    'last-failure': string | null;
  };
  'scheduled-savepoints'?: { 'failed-in-a-row': number; 'last-failure': string };
  bottleneck: { id: string; name: string; 'held-up': number } | null;
  'tasks-heard': number;
  /** Workers that have stopped reporting on running tasks. */
  'silent-workers'?: { id: string; tasks: number; 'last-heard': number | null }[];
  'records-per-second': number;
  'pending-records': number | null;
}

export interface Health {
  now: number;
  jobs: JobHealth[];
}

export interface Vertex {
  id: string;
  name: string;
  parallelism: number;
  maxParallelism: number;
  status: string;
  tasks: Record<string, number>;
  metrics: { 'read-records': number; 'write-records': number };
}

export interface PlanNode {
  id: string;
  inputs?: { id: string; ship_strategy: string }[];
}

export interface Job {
  owner?: string;
  jid: string;
  name: string;
  state: JobState;
  'job-type': string;
  'start-time': number;
  'end-time': number;
  duration: number;
  now: number;
  timestamps: Record<string, number>;
  vertices: Vertex[];
  plan: { nodes: PlanNode[] };
  'slot-wait'?: SlotWait;
}

/** A number over the tasks of a vertex: its sum, and that of the task with the highest. */
export interface Spread {
  sum: number;
  most: number;
}

export interface VertexFigures {
  id: string;
  tasks: number;
  'records-in-per-second': Spread;
  'records-out-per-second': Spread;
  'bytes-out-per-second': Spread;
  /** From and to external systems. These three are missing in old archives. */
  'source-records-per-second'?: Spread;
  'sink-records-per-second'?: Spread;
  busiest?: { subtask: number; busy: number; backpressured: number } | null;
  busy: Spread;
  idle: Spread;
  backpressured: Spread;
  watermark: number | null;
  'pending-records': number | null;
  'late-records-dropped': number;
  'undecodable-records': number;
  'batch-ms'?: number | null;
}

/** The queues of an edge, over the tasks that read it. */
export interface EdgeFigures {
  source: string;
  target: string;
  tasks: number;
  'wait-ms': Spread;
  fill: Spread;
}

export interface Figures {
  now: number;
  restarts: number;
  bottleneck: string | null;
  vertices: VertexFigures[];
  edges?: EdgeFigures[];
  'watermark-holder'?: { vertex: string; name: string; subtask: number; watermark: number | null; highest: number | null };
  /** Missing for those who may only see. */
  'frequent-keys'?: { vertex: string; key: string; percent: number }[];
}

export interface RowSample {
  operator: string;
  operators: string[];
  columns: string[];
  rows: { kind: string; values: (string | null)[] }[];
  emitted: number;
  skipped: number;
}

/** A function, the number of samples that were in it, and the functions it called. */
export interface Frame {
  name: string;
  value: number;
  children: Frame[];
}

export interface FlameGraph {
  /** Without `data`: -1 nothing runs, -2 disabled, -3 being sampled. */
  endTimestamp: number;
  data?: Frame;
}

export interface CheckpointOfVertex {
  end_to_end_duration: number;
  state_size: number;
  checkpointed_size: number;
  num_subtasks: number;
  num_acknowledged_subtasks: number;
}

/** A task's part of a checkpoint; one that has not acknowledged has only its index. */
export interface CheckpointOfTask {
  index: number;
  end_to_end_duration?: number;
  start_delay?: number;
  alignment?: { duration: number; persisted: number };
  checkpoint?: { sync: number; async: number };
  state_size?: number;
  unaligned_checkpoint?: boolean;
}

export interface CheckpointDetails {
  id: number;
  tasks?: Record<string, CheckpointOfVertex>;
  operators?: { id: string; name: string; state_size: number }[];
}

/** Means of pieces of time, the latest last; null where nothing was known. */
export interface Trends {
  end: number;
  step: number;
  series: Record<string, (number | null)[]>;
}

export interface SubtaskFigures {
  now: number;
  columns: string[];
  subtasks: (string | number | null)[][];
  operators?: OperatorFigures[];
}

/** An operator's metrics, summed over its tasks. Rates are null while no task reports. */
export interface OperatorFigures {
  id: string;
  name: string;
  'records-in': number;
  'records-out': number;
  'records-in-per-second': number | null;
  'records-out-per-second': number | null;
  'late-records-dropped': number;
  'undecodable-records': number;
  'pending-records': number | null;
}

/** What a SQL job computes. */
export interface Sql {
  statement: string;
  definitions: string[];
  operators: { name: string; detail: string }[];
}

export interface JobConfig {
  'execution-config': { 'restart-strategy': string; 'job-parallelism': number; 'user-config': Record<string, string> };
  sql?: Sql;
}

export interface Checkpoint {
  id: number;
  status: 'COMPLETED' | 'FAILED' | 'IN_PROGRESS';
  is_savepoint: boolean;
  is_rescale?: boolean;
  checkpoint_type: string;
  trigger_timestamp: number;
  end_to_end_duration: number;
  state_size: number;
  checkpointed_size: number;
  num_subtasks: number;
  num_acknowledged_subtasks: number;
  external_path?: string;
  discarded?: boolean;
  failure_message?: string;
}

export interface Checkpoints {
  counts: { restored: number; total: number; in_progress: number; completed: number; failed: number };
  latest: { restored: { id: number; restore_timestamp: number; external_path: string } | null };
  history: Checkpoint[];
}

export interface Exception {
  exceptionName: string;
  stacktrace: string;
  timestamp: number;
  taskName?: string;
  endpoint?: string;
  taskManagerId?: string;
  concurrentExceptions?: Exception[];
}

export interface Exceptions {
  exceptionHistory: { entries: Exception[]; truncated: boolean };
}

export interface Worker {
  id: string;
  timeSinceLastHeartbeat: number;
  slotsNumber: number;
  freeSlots: number;
  assignedTasks: number;
  hardware: { cpuCores: number; physicalMemory: number; freeMemory: number };
  silent: boolean;
  draining?: boolean;
  /** The CPU time is that of the worker and its live executors. */
  usage: { executors: number; executorsResidentBytes: number; residentBytes: number; cpuMs: number } | null;
}

export interface Coordinator {
  id: string;
  address: string;
  'rest-address': string;
  role: string;
  term: number;
  lag: number | null;
  version: string;
  failure: string | null;
}

export interface Coordinators {
  leader: string | null;
  term: number;
  change: string | null;
  coordinators: Coordinator[];
}

export interface LogFile {
  name: string;
  size: number;
  mtime: number;
}

/** What came of a request that takes its time. */
export interface Operation {
  status: { id: 'IN_PROGRESS' | 'COMPLETED' };
  operation: { location?: string; checkpointId?: number; 'failure-cause'?: Cause; failureCause?: Cause } | null;
}

export interface Cause {
  class: string;
  'stack-trace': string;
}

export interface ScalingDecision {
  timestamp: number;
  cause: 'SLOTS' | 'LOAD' | 'ADVICE' | 'HOT_KEY' | 'SLOW_SINK' | 'LIMIT';
  reason: string;
  changes: { vertex: string; name: string; from: number; to: number }[];
}

export interface Scaling {
  scheduler: 'DEFAULT' | 'ADAPTIVE' | 'REACTIVE';
  autoscaler: 'OFF' | 'ADVISES' | 'SCALES';
  /** The latest first. */
  decisions: ScalingDecision[];
}
