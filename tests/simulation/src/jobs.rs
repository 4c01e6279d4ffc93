//! The simulated jobs.

use flott_schema::config::Configuration;
use flott_schema::graph::{Edge, Exchange, ExecutionMode, JobGraph, OperatorSpec, Partitioning, Vertex};
use flott_schema::ids::OperatorId;
use flott_schema::job::{JobSettings, JobSpec, ProgramDigest, ProgramRef};

pub const PROGRAM: ProgramDigest = ProgramDigest([7; 32]);

/// A chain of `vertices` keyed vertices.
pub fn spec(vertices: usize, parallelism: u32, settings: &[String]) -> JobSpec {
    let vertex = |position: usize| {
        let (name, id) = (position.to_string(), OperatorId::of_uid(&position.to_string()));
        Vertex {
            id: id.into(),
            operators: vec![OperatorSpec { id, uid: name.clone(), name: name.clone() }],
            name,
            parallelism,
            max_parallelism: parallelism.max(12),
            slot_sharing_group: "default".into(),
            is_source: position == 0,
        }
    };
    let vertices: Vec<Vertex> = (0..vertices).map(vertex).collect();
    let edge = |pair: &[Vertex]| Edge {
        source: pair[0].id,
        target: pair[1].id,
        input: 0,
        partitioning: Partitioning::KeyGroup,
        exchange: Exchange::Pipelined,
    };
    let edges = vertices.windows(2).map(edge).collect();
    let configuration = Configuration::from_pairs(settings).expect("they are valid");
    JobSpec {
        program: Some(ProgramRef {
            digest: PROGRAM,
            name: "job".into(),
            arguments: Vec::new(),
            execution: 0,
            configuration: configuration.flattened(),
        }),
        settings: JobSettings::from_configuration(&configuration).expect("they are valid"),
        ..JobSpec::embedded(JobGraph { name: "job".into(), mode: ExecutionMode::Streaming, vertices, edges })
    }
}
