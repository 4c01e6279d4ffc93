//! The table of all API paths, used for routing and to generate `/openapi.json`.
//!
//! The first matching entry wins, so `/jobs/overview` precedes `/jobs/:jobid`.

use super::entry::{Entry, absent, delete, get, patch, post, put, text};
use super::route::{JobPart, ProcessPart, Route, SnapshotPart, VertexPart};

const FORMERLY: &str =
    "The termination mode \"stop\" has been removed; for a graceful end, POST to jobs/:jobid/stop instead.";
const RESCALES: &str = "The history of rescaling is at /jobs/:jobid/scaling.";
const PROFILER: &str = "There is no profiler for Java here: use `perf` on the process.";
const DATASETS: &str = "There are no cached results of jobs, so none can be deleted.";
const LOG_URL: &str = "Log files are read through /jobmanager/logs and /taskmanagers/:taskmanagerid/logs.";
const OPERATOR_COORDINATOR: &str =
    "An operator cannot be called from outside: jobs give their results through sinks.";
const APPLICATION_RUN: &str =
    "POST to /jars/:jarid/run instead: a worker runs the program, and its job is the application.";

/// Query parameters for running a program.
const RUN: &[&str] = &["programArg", "entry-class", "parallelism", "savepointPath", "allowNonRestoredState"];

/// Body fields for running a program.
const RUN_BODY: &[&str] = &[
    "entryClass",
    "programArgsList",
    "parallelism",
    "savepointPath",
    "allowNonRestoredState",
    "claimMode",
    "flinkConfiguration",
];

/// The route table.
pub(super) const ENTRIES: &[Entry] = &[
    // The cluster.
    get("/overview", |_| Ok(Route::Overview), "Workers, slots and jobs, counted"),
    get("/config", |_| Ok(Route::Config), "What a dashboard has to know first"),
    get("/openapi.json", |_| Ok(Route::OpenApi), "This description"),
    text("/metrics", |_| Ok(Route::Prometheus), "Metrics of this coordinator, for Prometheus"),
    delete("/cluster", |_| Ok(Route::StopCluster), "Ends the cluster"),
    get("/coordinators", |_| Ok(Route::Coordinators), "The group of coordinators"),
    post("/coordinators", |_| Ok(Route::AddCoordinator), "Adds a coordinator").takes(&["address"]),
    delete(
        "/coordinators/:name",
        |it| Ok(Route::RemoveCoordinator(it.text("name").to_owned())),
        "Removes a coordinator",
    ),
    get("/datasets", |_| Ok(Route::Datasets), "Cached results of jobs: none"),
    absent("GET", "/datasets/delete/:triggerid", DATASETS),
    absent("DELETE", "/datasets/:datasetid", DATASETS),
    // Applications: each job is one.
    get("/applications/overview", |_| Ok(Route::Applications), "All applications, in short"),
    get("/applications/:applicationid", |it| it.application(JobPart::Application), "An application"),
    get(
        "/applications/:applicationid/exceptions",
        |it| it.application(JobPart::ApplicationExceptions),
        "Why it has failed",
    ),
    get(
        "/applications/:applicationid/jobmanager/config",
        |it| it.application(JobPart::CoordinatorConfig),
        "The configuration of its coordinator",
    ),
    post("/applications/:applicationid/cancel", |it| it.cancel("applicationid"), "Cancels an application"),
    // Jobs.
    get("/jobs", |_| Ok(Route::Jobs), "All jobs and their states"),
    post("/jobs", |_| Ok(Route::Submit), "Submits a job, as `flott run` does"),
    get("/jobs/overview", |_| Ok(Route::JobsOverview), "All jobs, in short"),
    get("/jobs/metrics", |_| Ok(Route::JobsMetrics), "Metrics over jobs").asks(&["get", "agg", "jobs"]),
    get("/jobs/trends", |_| Ok(Route::JobsTrends), "The last seconds of all trends, which followers copy"),
    get("/jobs/health", |_| Ok(Route::JobsHealth), "What is wrong with which job").asks(&["jobs"]),
    get("/jobs/:jobid", |it| it.job(JobPart::Detail), "A job and its vertices").kept(),
    patch("/jobs/:jobid", |it| it.cancel("jobid"), "Cancels a job").asks(&["mode"]),
    get(
        "/jobs/:jobid/yarn-cancel",
        |it| it.cancel_by_get(),
        "Cancels a job through a proxy that passes GET only",
    ),
    absent("GET", "/jobs/:jobid/yarn-stop", FORMERLY),
    post(
        "/jobs/:jobid/resubmit",
        |it| it.job_id().map(Route::Resubmit),
        "Starts an ended job anew from a snapshot",
    )
    .takes(&["jobId", "savepointPath"]),
    get(
        "/jobs/:jobid/upgrade",
        |it| it.job_id().map(Route::Upgrade),
        "How far the job's replacement has come",
    ),
    get(
        "/jobs/:jobid/upgrade/basis",
        |it| it.job_id().map(Route::UpgradeBasis),
        "The settings and the snapshot that a successor would get",
    )
    .asks(&["manifest"]),
    post(
        "/jobs/:jobid/rollback",
        |it| it.job_id().map(Route::Rollback),
        "Replaces a job by the one that it has replaced",
    )
    .takes(&["jobId", "fromSavepoint", "allowNonRestoredState", "timeoutMs"]),
    get(
        "/jobs/:jobid/rows",
        |it| it.job_id().map(Route::Rows),
        "A sample of the rows that a SQL operator emits",
    )
    .asks(&["operator", "filter", "limit", "wait"]),
    get("/jobs/:jobid/tables", |it| it.job_id().map(Route::Tables), "The status of a pipeline's tables")
        .asks(&["filter"]),
    post("/jobs/:jobid/resync", |it| it.job_id().map(Route::Resync), "Has a pipeline read a table again")
        .asks(&["table"]),
    get("/jobs/:jobid/status", |it| it.job(JobPart::Status), "The state of a job").kept(),
    get("/jobs/:jobid/config", |it| it.job(JobPart::Config), "What a job was started with").kept(),
    get("/jobs/:jobid/plan", |it| it.job(JobPart::Plan), "The graph of a job").kept(),
    get(
        "/jobs/:jobid/exceptions",
        |it| it.job(JobPart::Exceptions),
        "The failures of a job, the latest first",
    )
    .asks(&["maxExceptions"])
    .kept(),
    get("/jobs/:jobid/execution-result", |it| it.job(JobPart::Result), "How a job has ended").kept(),
    get("/jobs/:jobid/accumulators", |it| it.job(JobPart::Accumulators), "Accumulators of a job: none")
        .kept(),
    get("/jobs/:jobid/metrics", |it| it.job(JobPart::Metrics), "Metrics of a job as a whole").asks(&["get"]),
    get("/jobs/:jobid/figures", |it| it.job(JobPart::Figures), "What the vertices of a job do").kept(),
    get(
        "/jobs/:jobid/trends",
        |it| it.job(JobPart::Trends),
        "How the numbers of a job, or of a vertex, went",
    )
    .asks(&["vertex", "span", "points"]),
    get(
        "/jobs/:jobid/jobmanager/config",
        |it| it.job(JobPart::CoordinatorConfig),
        "The configuration of its coordinator",
    )
    .kept(),
    get(
        "/jobs/:jobid/jobmanager/environment",
        |it| it.job(JobPart::CoordinatorEnvironment),
        "What its coordinator runs on",
    )
    .kept(),
    absent("GET", "/jobs/:jobid/jobmanager/log-url", LOG_URL),
    absent("GET", "/jobs/:jobid/taskmanagers/:taskmanagerid/log-url", LOG_URL),
    patch(
        "/jobs/:jobid/clientHeartbeat",
        |it| it.job(JobPart::Heartbeat),
        "Has no effect: jobs outlive clients",
    )
    .takes(&["expiredTimestamp"]),
    post(
        "/jobs/:jobid/result/:token",
        |it| Ok(Route::ResultPiece(it.job_id()?, it.number("token")?)),
        "A piece of the result of a SELECT; acknowledges those before it",
    ),
    absent("POST", "/jobs/:jobid/coordinators/:operatorid", OPERATOR_COORDINATOR),
    // Their checkpoints, savepoints and parallelism.
    get("/jobs/:jobid/checkpoints", |it| it.snapshots(SnapshotPart::All), "Checkpoints, counted and listed")
        .kept(),
    post("/jobs/:jobid/checkpoints", |it| it.snapshots(SnapshotPart::Checkpoint), "Takes a checkpoint")
        .takes(&["checkpointType", "triggerId"]),
    get(
        "/jobs/:jobid/checkpoints/config",
        |it| it.snapshots(SnapshotPart::Config),
        "How checkpoints are taken",
    )
    .kept(),
    get(
        "/jobs/:jobid/checkpoints/retained",
        |it| it.snapshots(SnapshotPart::Retained),
        "Snapshots from which the job can be started again",
    ),
    get(
        "/jobs/:jobid/checkpoints/details/:checkpointid",
        |it| it.snapshots(SnapshotPart::Details(it.checkpoint()?)),
        "A checkpoint, by vertex",
    )
    .kept(),
    get(
        "/jobs/:jobid/checkpoints/details/:checkpointid/subtasks/:vertexid",
        |it| it.snapshots(SnapshotPart::SubtaskDetails(it.checkpoint()?, it.vertex_id()?)),
        "A checkpoint of a vertex, by subtask",
    )
    .kept(),
    get(
        "/jobs/:jobid/checkpoints/:triggerid",
        |it| it.snapshots(SnapshotPart::CheckpointStatus(it.operation()?)),
        "What came of a request for a checkpoint",
    ),
    post("/jobs/:jobid/savepoints", |it| it.snapshots(SnapshotPart::Savepoint), "Takes a savepoint")
        .takes(&["target-directory", "cancel-job", "formatType", "triggerId"]),
    get(
        "/jobs/:jobid/savepoints/:triggerid",
        |it| it.snapshots(SnapshotPart::SavepointStatus(it.operation()?)),
        "What came of a request for a savepoint, or of a stop",
    ),
    post("/jobs/:jobid/stop", |it| it.snapshots(SnapshotPart::Stop), "Ends a job with a savepoint").takes(&[
        "targetDirectory",
        "drain",
        "formatType",
        "triggerId",
    ]),
    get(
        "/jobs/:jobid/resource-requirements",
        |it| it.snapshots(SnapshotPart::Requirements),
        "The parallelism of the vertices",
    ),
    put("/jobs/:jobid/resource-requirements", |it| it.snapshots(SnapshotPart::Require), "Changes it"),
    patch("/jobs/:jobid/rescaling", |it| it.snapshots(SnapshotPart::Rescale), "Changes it for all vertices")
        .asks(&["parallelism", "triggerId"]),
    get(
        "/jobs/:jobid/rescaling/:triggerid",
        |it| it.snapshots(SnapshotPart::RescaleStatus(it.operation()?)),
        "What came of that",
    ),
    get(
        "/jobs/:jobid/scaling",
        |it| it.snapshots(SnapshotPart::Scaling),
        "Why a job was rescaled, or was not",
    )
    .kept(),
    absent("GET", "/jobs/:jobid/rescales", RESCALES),
    absent("GET", "/jobs/:jobid/rescales/:what", RESCALES),
    absent("GET", "/jobs/:jobid/rescales/details/:rescaleid", RESCALES),
    // Vertices and their subtasks.
    get("/jobs/:jobid/vertices/:vertexid", |it| it.vertex(VertexPart::Detail), "A vertex and its subtasks")
        .kept(),
    get(
        "/jobs/:jobid/vertices/:vertexid/subtasktimes",
        |it| it.vertex(VertexPart::SubtaskTimes),
        "When its subtasks entered which state",
    )
    .kept(),
    get("/jobs/:jobid/vertices/:vertexid/taskmanagers", |it| it.vertex(VertexPart::Workers), "It, by worker")
        .kept(),
    get(
        "/jobs/:jobid/vertices/:vertexid/backpressure",
        |it| it.vertex(VertexPart::Backpressure),
        "How long its subtasks wait for those behind them",
    ),
    get(
        "/jobs/:jobid/vertices/:vertexid/watermarks",
        |it| it.vertex(VertexPart::Watermarks),
        "Its watermarks",
    ),
    get(
        "/jobs/:jobid/vertices/:vertexid/metrics",
        |it| it.vertex(VertexPart::Metrics),
        "Metrics of its subtasks",
    )
    .asks(&["get"]),
    get(
        "/jobs/:jobid/vertices/:vertexid/figures",
        |it| it.vertex(VertexPart::Figures),
        "What its subtasks do",
    )
    .kept(),
    get(
        "/jobs/:jobid/vertices/:vertexid/jm-operator-metrics",
        |it| it.vertex(VertexPart::OperatorMetrics),
        "Metrics of operators in the coordinator: none",
    )
    .asks(&["get"]),
    get("/jobs/:jobid/vertices/:vertexid/accumulators", |it| it.vertex(VertexPart::Accumulators), "None")
        .kept(),
    get(
        "/jobs/:jobid/vertices/:vertexid/flamegraph",
        |it| it.vertex(VertexPart::FlameGraph),
        "Sampled call stacks of its subtasks",
    )
    .asks(&["type", "subtaskindex"]),
    get(
        "/jobs/:jobid/vertices/:vertexid/subtasks/metrics",
        |it| it.vertex(VertexPart::SubtasksMetrics),
        "Metrics over its subtasks",
    )
    .asks(&["get", "agg", "subtasks"]),
    get(
        "/jobs/:jobid/vertices/:vertexid/subtasks/accumulators",
        |it| it.vertex(VertexPart::SubtasksAccumulators),
        "Accumulators by subtask: none",
    )
    .kept(),
    get(
        "/jobs/:jobid/vertices/:vertexid/subtasks/:subtaskindex",
        |it| it.vertex(VertexPart::Subtask { subtask: it.number("subtaskindex")?, attempt: None }),
        "A subtask",
    ),
    get(
        "/jobs/:jobid/vertices/:vertexid/subtasks/:subtaskindex/metrics",
        |it| it.vertex(VertexPart::SubtaskMetrics(it.number("subtaskindex")?)),
        "Metrics of a subtask",
    )
    .asks(&["get"]),
    get(
        "/jobs/:jobid/vertices/:vertexid/subtasks/:subtaskindex/attempts/:attempt",
        |it| {
            let (subtask, attempt) = (it.number("subtaskindex")?, Some(it.number("attempt")?));
            it.vertex(VertexPart::Subtask { subtask, attempt })
        },
        "An attempt of a subtask: the current one",
    ),
    get(
        "/jobs/:jobid/vertices/:vertexid/subtasks/:subtaskindex/attempts/:attempt/accumulators",
        |it| {
            let (subtask, attempt) = (it.number("subtaskindex")?, it.number("attempt")?);
            it.vertex(VertexPart::SubtaskAccumulators { subtask, attempt })
        },
        "Its accumulators: none",
    ),
    // Workers.
    get("/taskmanagers", |_| Ok(Route::Workers), "All workers"),
    get("/taskmanagers/metrics", |_| Ok(Route::WorkersMetrics), "Metrics over workers").asks(&[
        "get",
        "agg",
        "taskmanagers",
    ]),
    absent("GET", "/taskmanagers/:taskmanagerid/profiler", PROFILER),
    absent("POST", "/taskmanagers/:taskmanagerid/profiler", PROFILER),
    absent("GET", "/taskmanagers/:taskmanagerid/profiler/:filename", PROFILER),
    get("/taskmanagers/:taskmanagerid", |it| it.worker(ProcessPart::Detail), "A worker"),
    post(
        "/taskmanagers/:taskmanagerid/drain",
        |it| Ok(Route::DrainWorker(it.text("taskmanagerid").to_owned())),
        "Moves all jobs off a worker",
    )
    .takes(&["force"]),
    get("/taskmanagers/:taskmanagerid/metrics", |it| it.worker(ProcessPart::Metrics), "Its metrics")
        .asks(&["get"]),
    get(
        "/taskmanagers/:taskmanagerid/thread-dump",
        |it| it.worker(ProcessPart::ThreadDump),
        "What the threads of a worker and of its executors do",
    ),
    get("/taskmanagers/:taskmanagerid/logs", |it| it.worker(ProcessPart::Logs), "Its log files"),
    text(
        "/taskmanagers/:taskmanagerid/logs/:filename",
        |it| it.worker(it.log()),
        "One of them; `Range` names a piece",
    ),
    text("/taskmanagers/:taskmanagerid/log", |it| it.worker(ProcessPart::Log(None)), "Its main log"),
    text("/taskmanagers/:taskmanagerid/log/:filename", |it| it.worker(it.log()), "A log file"),
    text("/taskmanagers/:taskmanagerid/stdout", |it| it.worker(ProcessPart::Stdout), "What it prints"),
    // The leader.
    get(
        "/jobmanager/config",
        |_| Ok(Route::Coordinator(ProcessPart::Config)),
        "Its configuration, secrets masked",
    ),
    get("/jobmanager/environment", |_| Ok(Route::Coordinator(ProcessPart::Environment)), "What it runs on"),
    get("/jobmanager/metrics", |_| Ok(Route::Coordinator(ProcessPart::Metrics)), "Its metrics")
        .asks(&["get"]),
    get(
        "/jobmanager/thread-dump",
        |_| Ok(Route::Coordinator(ProcessPart::ThreadDump)),
        "What its threads do",
    ),
    get("/jobmanager/logs", |_| Ok(Route::Coordinator(ProcessPart::Logs)), "Its log files"),
    text(
        "/jobmanager/logs/:filename",
        |it| Ok(Route::Coordinator(it.log())),
        "One of them; `Range` names a piece",
    ),
    text("/jobmanager/log", |_| Ok(Route::Coordinator(ProcessPart::Log(None))), "Its main log"),
    text("/jobmanager/log/:filename", |it| Ok(Route::Coordinator(it.log())), "A log file"),
    text("/jobmanager/stdout", |_| Ok(Route::Coordinator(ProcessPart::Stdout)), "What it prints"),
    absent("GET", "/jobmanager/profiler", PROFILER),
    absent("POST", "/jobmanager/profiler", PROFILER),
    absent("GET", "/jobmanager/profiler/:filename", PROFILER),
    // Programs, the equivalent of jars.
    get("/jars", |_| Ok(Route::Programs), "Uploaded programs"),
    post(
        "/jars/upload",
        |_| Ok(Route::UploadProgram),
        "Uploads a program: field `jarfile` of multipart/form-data",
    ),
    delete("/jars/:jarid", |it| Ok(Route::DeleteProgram(it.program()?)), "Removes a program"),
    post(
        "/jars/:jarid/run",
        |it| Ok(Route::RunProgram(it.program()?)),
        "Has a worker run a program, which submits a job",
    )
    .asks(RUN)
    .takes(RUN_BODY),
    absent("POST", "/jars/:jarid/run-application", APPLICATION_RUN),
    get(
        "/jars/:jarid/plan",
        |it| Ok(Route::PlanProgram(it.program()?)),
        "The graph that a program would submit",
    )
    .asks(RUN),
    post("/jars/:jarid/plan", |it| Ok(Route::PlanProgram(it.program()?)), "The same")
        .asks(RUN)
        .takes(RUN_BODY),
    // Savepoint disposal.
    post("/savepoint-disposal", |_| Ok(Route::Dispose), "Deletes a savepoint")
        .takes(&["savepoint-path", "triggerId"]),
    get("/savepoint-disposal/:triggerid", |it| Ok(Route::Disposal(it.operation()?)), "What came of that"),
];
