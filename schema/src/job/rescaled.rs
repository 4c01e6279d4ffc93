//! The graph of a job whose parallelism differs from its program's.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::JobSpec;
use crate::config::Configuration;
use crate::config::options::PIPELINE_PARALLELISM_OVERRIDES;
use crate::error::{Error, Result};
use crate::graph::{JobGraph, Partitioning, check_parallelism};
use crate::ids::VertexId;

impl JobSpec {
    /// The graph that runs: the submitted one with parallelism overrides applied. Vertices and edges keep
    /// their order.
    ///
    /// A forward edge between vertices whose parallelism now differs spreads records over the nearest tasks
    /// instead, as in Flink's adaptive scheduler. The fingerprint is that of the submitted graph: it
    /// identifies programs, not deployments.
    pub fn effective_graph(&self) -> Arc<JobGraph> {
        if self.parallelism.is_empty() {
            return self.graph.clone();
        }
        let mut graph = JobGraph::clone(&self.graph);
        for vertex in &mut graph.vertices {
            vertex.parallelism = self.parallelism.get(&vertex.id).copied().unwrap_or(vertex.parallelism);
        }
        let parallelism = |id| self.parallelism_of(id);
        for edge in &mut graph.edges {
            let is_equal = parallelism(edge.source) == parallelism(edge.target);
            if edge.partitioning == Partitioning::Forward && !is_equal {
                edge.partitioning = Partitioning::Rescale;
            }
        }
        Arc::new(graph)
    }

    /// The effective parallelism of a vertex; `None` if it is not in the graph.
    pub fn parallelism_of(&self, vertex: crate::ids::VertexId) -> Option<u32> {
        let submitted = self.graph.vertex(vertex)?.parallelism;
        Some(self.parallelism.get(&vertex).copied().unwrap_or(submitted))
    }
}

impl JobGraph {
    /// The configured parallelism overrides for this graph's vertices. Other ids are ignored.
    pub fn parallelism_overrides(&self, configuration: &Configuration) -> Result<BTreeMap<VertexId, u32>> {
        let given = configuration.get(&PIPELINE_PARALLELISM_OVERRIDES)?;
        let mut overrides = BTreeMap::new();
        for (id, number) in given {
            let Some(vertex) = id.parse().ok().and_then(|id| self.vertex(id)) else { continue };
            let wrong = |reason: &str| {
                let key = PIPELINE_PARALLELISM_OVERRIDES.key();
                Error::configuration(format!(
                    "`{key}` gives vertex '{id}' the parallelism '{number}': {reason}"
                ))
            };
            let parallelism = number.trim().parse().map_err(|_| wrong("a whole number is expected"))?;
            check_parallelism(&vertex.name, parallelism, vertex.max_parallelism)
                .map_err(|error| wrong(&error.to_string()))?;
            overrides.insert(vertex.id, parallelism);
        }
        Ok(overrides)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::graph::{Edge, Exchange, ExecutionMode, OperatorSpec, Vertex};
    use crate::ids::OperatorId;

    fn vertex(id: u128) -> Vertex {
        let operator = OperatorSpec { id: OperatorId(id), uid: id.to_string(), name: id.to_string() };
        Vertex {
            id: VertexId(id),
            name: id.to_string(),
            operators: vec![operator],
            parallelism: 2,
            max_parallelism: 128,
            slot_sharing_group: "default".into(),
            is_source: id == 1,
        }
    }

    fn edge(source: u128, target: u128) -> Edge {
        Edge {
            source: VertexId(source),
            target: VertexId(target),
            input: 0,
            partitioning: Partitioning::Forward,
            exchange: Exchange::Pipelined,
        }
    }

    #[test]
    fn a_configuration_may_give_vertices_another_parallelism() {
        let graph = JobGraph {
            name: "job".into(),
            mode: ExecutionMode::Streaming,
            vertices: vec![vertex(1), vertex(2)],
            edges: vec![edge(1, 2)],
        };
        let overrides = |text: &str| {
            let pair = format!("pipeline.jobvertex-parallelism-overrides={text}");
            graph.parallelism_overrides(&Configuration::from_pairs([pair]).unwrap())
        };
        let [first, other] = [VertexId(1), VertexId(9)].map(|id| id.to_string());
        assert_eq!(overrides(&format!("{first}:4,{other}:3,Map:many")).unwrap(), [(VertexId(1), 4)].into());
        assert!(graph.parallelism_overrides(&Configuration::new()).unwrap().is_empty());
        for wrong in [format!("{first}:many"), format!("{first}:500"), format!("{first}:0")] {
            let error = overrides(&wrong).unwrap_err().to_string();
            assert!(error.contains("pipeline.jobvertex-parallelism-overrides"), "{error}");
        }
    }

    #[test]
    fn another_parallelism_changes_forward_edges_that_become_unequal_and_nothing_else() {
        let graph = JobGraph {
            name: "job".into(),
            mode: ExecutionMode::Streaming,
            vertices: vec![vertex(1), vertex(2), vertex(3)],
            edges: vec![edge(1, 2), edge(2, 3)],
        };
        let mut spec = JobSpec::embedded(graph);
        assert!(Arc::ptr_eq(&spec.effective_graph(), &spec.graph));
        spec.parallelism = [(VertexId(1), 4), (VertexId(2), 4)].into();
        let rescaled = spec.effective_graph();
        let parallelism: Vec<u32> = rescaled.vertices.iter().map(|vertex| vertex.parallelism).collect();
        assert_eq!(parallelism, [4, 4, 2]);
        let partitioning: Vec<Partitioning> = rescaled.edges.iter().map(|edge| edge.partitioning).collect();
        assert_eq!(partitioning, [Partitioning::Forward, Partitioning::Rescale]);
        assert_eq!(spec.graph.vertices[0].parallelism, 2);
        // With equal parallelism again, the edge reverts to forward.
        spec.parallelism = [(VertexId(3), 4), (VertexId(1), 4), (VertexId(2), 4)].into();
        assert!(spec.effective_graph().edges.iter().all(|edge| edge.partitioning == Partitioning::Forward));
    }
}
