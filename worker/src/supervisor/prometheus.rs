//! Renders worker and task metrics as Prometheus text. As in Flink's Prometheus reporter, they are all gauges
//! named `flink_taskmanager_...`. Metrics without a Flink name start with `flott_`.
//!
//! Each scrape collects the metrics into a new recorder, so a job that is gone leaves no series behind.

use flott_schema::graph::JobGraph;
use flott_schema::metric_names::{Metrics, of_operators, of_task_alone};
use flott_schema::samples::TaskSamples;
use metrics::{Label, describe_gauge, gauge, with_local_recorder};
use metrics_exporter_prometheus::PrometheusBuilder;

use crate::supervisor::statistics::Snapshot;

/// Renders all metrics, labelled with `host` and `worker`.
pub fn render(host: &str, worker: &str, slots: u32, snapshot: &Snapshot) -> String {
    let recorder = PrometheusBuilder::new().build_recorder();
    let rendered = recorder.handle();
    let own = [Label::new("host", host.to_owned()), Label::new("tm_id", worker.to_owned())];
    with_local_recorder(&recorder, || {
        worker_series(&own, slots, snapshot);
        for (graph, tasks) in &snapshot.jobs {
            tasks
                .iter()
                .filter(|task| snapshot.is_current(task))
                .for_each(|task| task_series(&own, graph, task));
        }
    });
    rendered.render()
}

fn worker_series(own: &[Label], slots: u32, snapshot: &Snapshot) {
    let set = |name: &'static str, help: &'static str, value: u64| {
        describe_gauge!(name, help);
        gauge!(name, own.iter()).set(value as f64);
    };
    let usage = &snapshot.usage;
    let resident_bytes = usage.resident_bytes + usage.executors_resident_bytes;
    let used = "resident memory of the worker and its executors, bytes";
    set("flink_taskmanager_Status_JVM_Memory_Heap_Used", used, resident_bytes);
    set("flink_taskmanager_Status_JVM_Memory_Heap_Committed", used, resident_bytes);
    set(
        "flink_taskmanager_Status_JVM_CPU_Time",
        "CPU time of the worker and its live executors, nanoseconds",
        usage.cpu_ms.saturating_mul(1_000_000),
    );
    set("flink_taskmanager_System_Memory_Available", "free memory of the host, bytes", usage.host_free_bytes);
    set("flott_worker_slots_total", "slots of the worker", slots.into());
    set("flott_worker_slots_used", "slots allocated to jobs", snapshot.slots_used.into());
    set("flott_worker_resident_bytes", "resident memory of the worker alone, bytes", usage.resident_bytes);
    set("flott_worker_executors", "executors of the worker", usage.executors.into());
    describe_gauge!("flott_executor_resident_bytes", "resident memory of an executor, bytes");
    describe_gauge!("flott_executor_cpu_ms", "CPU time of an executor, milliseconds");
    for executor in &snapshot.executors {
        let name = snapshot
            .jobs
            .iter()
            .find(|(_, tasks)| tasks.first().is_some_and(|task| task.latest.value.job == executor.job));
        let mut labels = own.to_vec();
        labels.push(Label::new("job_id", executor.job.to_string()));
        labels.push(Label::new("job_name", name.map_or(String::new(), |(graph, _)| graph.name.clone())));
        labels.push(Label::new("process", executor.process.to_string()));
        gauge!("flott_executor_resident_bytes", labels.iter()).set(executor.resident_bytes as f64);
        gauge!("flott_executor_cpu_ms", labels.iter()).set(executor.cpu_ms as f64);
    }
}

fn task_series(own: &[Label], graph: &JobGraph, samples: &TaskSamples) {
    let stats = &samples.latest.value;
    let Some(vertex) = graph.vertex(stats.attempt.task.vertex) else { return };
    let mut labels = own.to_vec();
    labels.extend([
        Label::new("job_id", stats.job.to_string()),
        Label::new("job_name", graph.name.clone()),
        Label::new("task_id", vertex.id.to_string()),
        Label::new("task_name", vertex.name.clone()),
        Label::new("subtask_index", stats.attempt.task.subtask.to_string()),
        Label::new("task_attempt_num", stats.attempt.attempt.to_string()),
    ]);
    let set = |scope: &str, labels: &[Label], metrics: Metrics| {
        for (name, number) in metrics {
            gauge!(format!("flink_taskmanager_job_{scope}_{name}"), labels.iter()).set(number.gauge());
        }
    };
    set("task", &labels, of_task_alone(samples));
    for (operator, (name, metrics)) in stats.operators.iter().zip(of_operators(vertex, samples)) {
        let mut labels = labels.clone();
        labels.extend(operator.operator.map(|id| Label::new("operator_id", id.to_string())));
        labels.push(Label::new("operator_name", name.to_owned()));
        set("task_operator", &labels, metrics);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use flott_schema::graph::{Edge, Exchange, ExecutionMode, OperatorSpec, Partitioning, Vertex};
    use flott_schema::ids::{AttemptId, JobId, OperatorId, TaskId};
    use flott_schema::stats::{OperatorStats, TaskStats};

    use super::*;
    use crate::supervisor::statistics::ExecutorUsage;

    /// A worker with one task downstream of a source.
    fn snapshot() -> Snapshot {
        let vertex = |name: &str, is_source| {
            let id = OperatorId::of_uid(name);
            Vertex {
                id: id.into(),
                name: name.into(),
                operators: vec![OperatorSpec { id, uid: name.into(), name: name.into() }],
                parallelism: 1,
                max_parallelism: 1,
                slot_sharing_group: "default".into(),
                is_source,
            }
        };
        let vertices = vec![vertex("source", true), vertex("count", false)];
        let edge = Edge {
            source: vertices[0].id,
            target: vertices[1].id,
            input: 0,
            partitioning: Partitioning::Forward,
            exchange: Exchange::Pipelined,
        };
        let task = TaskId { vertex: vertices[1].id, subtask: 0 };
        let graph =
            JobGraph { name: "job".into(), mode: ExecutionMode::Streaming, vertices, edges: vec![edge] };
        let operator = OperatorStats { pending_records: Some(1), ..OperatorStats::default() };
        let stats = TaskStats::new(JobId(1), AttemptId { task, job_epoch: 0, attempt: 0 });
        let samples = TaskSamples::new(TaskStats { operators: vec![operator], ..stats }, 1);
        let executor = ExecutorUsage { process: 1, job: JobId(1), resident_bytes: 1, cpu_ms: 1 };
        Snapshot {
            executors: vec![executor],
            jobs: vec![(graph.into(), vec![samples])],
            ..Snapshot::default()
        }
    }

    #[test]
    fn the_tasks_of_a_silent_executor_have_no_series() {
        let text = render("host", "worker", 1, &Snapshot { now_ms: 31_000, ..snapshot() });
        assert!(text.contains("job_name=\"job\"") && !text.contains("flink_taskmanager_job_task"), "{text}");
    }

    #[test]
    fn grafana_and_alerts_use_names_that_there_are() {
        let text = render("host", "worker", 1, &snapshot());
        let known: BTreeSet<&str> = text.lines().filter_map(|line| line.split(['{', ' ']).next()).collect();
        let files = [
            include_str!("../../../deploy/grafana/flott.json"),
            include_str!("../../../deploy/grafana/alerts.yaml"),
        ];
        let words = files
            .iter()
            .flat_map(|file| file.split(|sign: char| !sign.is_ascii_alphanumeric() && sign != '_'));
        let own = ["flink_taskmanager_", "flott_worker_", "flott_executor_"];
        let used: BTreeSet<&str> =
            words.filter(|word| own.iter().any(|prefix| word.starts_with(prefix))).collect();
        assert!(used.len() > 10, "{used:?}");
        let unknown: Vec<_> = used.difference(&known).collect();
        assert!(unknown.is_empty(), "/metrics of a worker has no {unknown:?}");
    }
}
