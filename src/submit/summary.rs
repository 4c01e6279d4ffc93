//! The summary of an ended cluster job, built from REST API metrics.

use std::time::Duration;

use flott_runtime::metrics::VertexSummary;
use flott_schema::graph::{JobGraph, Vertex};
use flott_schema::ids::JobId;

use crate::client::metrics::{metric, read_by_source};
use crate::client::views::JobDetails;
use crate::client::{Client, ClientError};
use crate::result::JobResult;

/// The result of a finished job. Unavailable metrics stay 0: the job has finished regardless.
pub fn summarised(client: &Client, job: JobId, graph: &JobGraph, details: &JobDetails) -> JobResult {
    let id = job.to_string();
    let vertices = graph.vertices.iter().map(|vertex| summary(client, &id, vertex, details));
    JobResult {
        job,
        name: graph.name.clone(),
        runtime: Duration::from_millis(details.duration.max(0) as u64),
        vertices: vertices.collect(),
        finished: true,
    }
}

/// Records that the sources of a job have read.
pub fn source_records(client: &Client, job: &str, graph: &JobGraph) -> Result<u64, ClientError> {
    let mut records = 0;
    for vertex in graph.vertices.iter().filter(|vertex| vertex.is_source) {
        records += client.sums(job, &vertex.id.to_string(), &[read_by_source(first_operator(vertex))])?[0];
    }
    Ok(records)
}

fn summary(client: &Client, job: &str, vertex: &Vertex, details: &JobDetails) -> VertexSummary {
    let id = vertex.id.to_string();
    let known = details.vertices.iter().find(|known| known.id == id);
    let io = known.map(|known| known.metrics.clone()).unwrap_or_default();
    let mut wanted = vec!["numLateRecordsDropped".to_string(), read_by_source(first_operator(vertex))];
    wanted.extend(vertex.operators.iter().map(|operator| metric(&operator.name, "numRecordsInErrors")));
    let sums = client.sums(job, &id, &wanted).unwrap_or_else(|_| vec![0; wanted.len()]);
    VertexSummary {
        name: vertex.name.clone(),
        tasks: known.map_or(vertex.parallelism, |known| known.parallelism) as usize,
        records_in: io.read_records,
        records_out: io.write_records,
        source_records: if vertex.is_source { sums[1] } else { 0 },
        late_records_dropped: sums[0],
        undecodable_records: sums[2..].iter().sum(),
        busy_ns: (io.accumulated_busy_time.max(0.0) * 1e6) as u64,
    }
}

fn first_operator(vertex: &Vertex) -> &str {
    vertex.operators.first().map_or("", |operator| &operator.name)
}
