//! Resolves the settings of nodes, chains them into vertices, and connects those.

use flott_schema::graph::{
    Edge, Exchange, ExecutionMode, OperatorSpec, Partitioning, Vertex, check_parallelism,
};
use flott_schema::ids::OperatorId;
use flott_schema::key_group::default_max_parallelism;
use flott_schema::uids::{SOURCE_PREFIX, Uids};
use flott_schema::{Error, Result};

use super::{Chaining, Consumer, JobOptions, Node, Port};

/// Each node's settings, with defaults resolved.
#[derive(Default)]
pub(super) struct NodePlan {
    parallelism: Vec<u32>,
    /// That of the node's chain. A keyed operator heads its chain, so the head decides it.
    max_parallelism: Vec<u32>,
    group: Vec<String>,
    /// Whether the node is chained to its only input.
    chained: Vec<bool>,
    /// Whether it would be chained, but must keep one task when that chain is rescaled.
    split_off: Vec<bool>,
}

impl NodePlan {
    pub(super) fn of(nodes: &[Node], options: &JobOptions, mode: ExecutionMode) -> Result<Self> {
        let mut plan = NodePlan::default();
        for (index, node) in nodes.iter().enumerate() {
            let parallelism =
                if node.force_single { 1 } else { node.parallelism.unwrap_or(options.parallelism) };
            let max = node.max_parallelism.or(options.max_parallelism);
            // A single-task operator stays single, even on rescale.
            let max = if node.force_single { Some(1) } else { max };
            let max = max.unwrap_or_else(|| default_max_parallelism(parallelism));
            check_parallelism(&node.name, parallelism, max)?;
            if let (true, Some(wanted @ 2..)) = (node.force_single, node.parallelism) {
                return Err(Error::graph(format!(
                    "operator '{}' works on the whole stream and runs in one task; its parallelism cannot be {wanted}",
                    node.name
                )));
            }
            for upstream in &node.inputs {
                let source = &nodes[upstream.node];
                if let (Port::Side(tag, _), true) = (&upstream.port, source.inputs.is_empty())
                    && &**tag != crate::dead_letters::TAG
                {
                    return Err(Error::graph(format!(
                        "'{}' has no side outputs, but '{}' reads its side output '{tag}'; sources have none",
                        source.name, node.name
                    )));
                }
                if upstream.partitioning == Some(Partitioning::Forward)
                    && plan.parallelism[upstream.node] != parallelism
                {
                    return Err(Error::graph(format!(
                        "forward() leads from '{}' with parallelism {} to '{}' with parallelism {parallelism}; subtask i sends \
                         to subtask i, so both must be equal (or use rescale() or rebalance())",
                        nodes[upstream.node].name, plan.parallelism[upstream.node], node.name
                    )));
                }
            }
            plan.parallelism.push(parallelism);
            plan.group.push(plan.group_of(node));
            let chain_max = (options.chaining && plan.can_chain(nodes, index))
                .then(|| plan.max_parallelism[node.inputs[0].node]);
            let stays_single =
                mode == ExecutionMode::Streaming && node.max_parallelism == Some(1) && !node.of_source;
            let joined = chain_max.filter(|chain_max| *chain_max == 1 || !stays_single);
            plan.max_parallelism.push(joined.unwrap_or(max));
            plan.chained.push(joined.is_some());
            plan.split_off.push(joined != chain_max);
        }
        Ok(plan)
    }

    /// The node's own slot-sharing group, or that of its inputs if they agree, as in Flink.
    fn group_of(&self, node: &Node) -> String {
        if let Some(group) = &node.slot_sharing_group {
            return group.clone();
        }
        let mut groups = node.inputs.iter().map(|input| &self.group[input.node]);
        match groups.next() {
            Some(first) if groups.all(|group| group == first) => first.clone(),
            _ => "default".to_string(),
        }
    }

    fn partitioning(&self, nodes: &[Node], node: usize, input: usize) -> Partitioning {
        let upstream = &nodes[node].inputs[input];
        upstream.partitioning.unwrap_or_else(|| {
            if self.parallelism[upstream.node] == self.parallelism[node] {
                Partitioning::Forward
            } else {
                Partitioning::Rebalance
            }
        })
    }

    fn can_chain(&self, nodes: &[Node], node: usize) -> bool {
        let [upstream] = nodes[node].inputs.as_slice() else { return false };
        self.partitioning(nodes, node, 0) == Partitioning::Forward
            && upstream.logical_input == 0
            && self.parallelism[upstream.node] == self.parallelism[node]
            && self.group[upstream.node] == self.group[node]
            // A chain has one parallelism, so a single-task operator is not chained after a scalable one.
            && (nodes[upstream.node].force_single || !nodes[node].force_single)
            && (nodes[node].of_source
                || nodes[node].chaining == Chaining::Always
                    && nodes[upstream.node].chaining != Chaining::Never)
    }
}

pub(super) fn operator_specs(nodes: &[Node]) -> Vec<OperatorSpec> {
    let mut uids = Uids::beside(nodes.iter().filter_map(|node| node.uid.as_deref()));
    // Per node, the source at the beginning of its first input.
    let mut sources: Vec<&str> = Vec::with_capacity(nodes.len());
    let mut specs = Vec::with_capacity(nodes.len());
    for node in nodes {
        let source = node.inputs.first().map(|upstream| sources[upstream.node]);
        let uid = uids.next(node.uid.as_deref(), &node.name, source);
        specs.push(OperatorSpec { id: OperatorId::of_uid(&uid), uid, name: node.name.clone() });
        sources.push(source.unwrap_or_else(|| node.name.strip_prefix(SOURCE_PREFIX).unwrap_or(&node.name)));
    }
    specs
}

pub(super) fn vertex_heads(nodes: &[Node], plan: &NodePlan) -> Vec<usize> {
    let mut heads: Vec<usize> = Vec::with_capacity(nodes.len());
    for (index, node) in nodes.iter().enumerate() {
        heads.push(if plan.chained[index] { heads[node.inputs[0].node] } else { index });
    }
    heads
}

pub(super) fn vertices(
    nodes: &[Node],
    plan: &NodePlan,
    heads: &[usize],
    operators: &[OperatorSpec],
) -> Vec<Vertex> {
    let mut vertices = Vec::new();
    for head in (0..nodes.len()).filter(|node| heads[*node] == *node) {
        let members: Vec<usize> = (head..nodes.len()).filter(|node| heads[*node] == head).collect();
        vertices.push(Vertex {
            id: operators[head].id.into(),
            name: members.iter().map(|node| nodes[*node].name.as_str()).collect::<Vec<_>>().join(" -> "),
            operators: members.iter().map(|node| operators[*node].clone()).collect(),
            parallelism: plan.parallelism[head],
            max_parallelism: plan.max_parallelism[head],
            slot_sharing_group: plan.group[head].clone(),
            is_source: nodes[head].inputs.is_empty(),
        });
    }
    vertices
}

pub(super) fn connect(
    nodes: &[Node],
    plan: &NodePlan,
    heads: &[usize],
    operators: &[OperatorSpec],
    mode: ExecutionMode,
) -> (Vec<Edge>, Vec<Vec<Consumer>>) {
    let mut edges = Vec::new();
    let mut consumers: Vec<Vec<Consumer>> = nodes.iter().map(|_| Vec::new()).collect();
    // Unaligned checkpoints refer to edges by number, so those that earlier versions lacked come last.
    let mut ordered: Vec<_> = nodes.iter().enumerate().collect();
    ordered.sort_by_key(|(index, node)| (plan.split_off[*index], node.is_inserted));
    for (index, node) in ordered {
        for (input, upstream) in node.inputs.iter().enumerate() {
            let edge = (!plan.chained[index]).then(|| {
                let partitioning = plan.partitioning(nodes, index, input);
                let pipelined = mode == ExecutionMode::Streaming || partitioning == Partitioning::Forward;
                edges.push(Edge {
                    source: operators[heads[upstream.node]].id.into(),
                    target: operators[index].id.into(),
                    input: upstream.logical_input,
                    partitioning,
                    exchange: if pipelined { Exchange::Pipelined } else { Exchange::Blocking },
                });
                edges.len() - 1
            });
            consumers[upstream.node].push(Consumer { node: index, input, edge });
        }
    }
    (edges, consumers)
}
