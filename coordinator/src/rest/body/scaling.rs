//! The bounds of a job's parallelism, and the decisions that changed it.

use std::collections::BTreeMap;

use flott_schema::ids::VertexId;
use serde_json::{Map, Value, json};

use super::Body;
use crate::machine::{Bounds, JobRecord, ScalingCause, ScalingDecision, VertexChange};
use crate::scaling::ScalingSettings;

/// `/jobs/:jobid/resource-requirements`. A job without `bounds` has exactly its present or coming parallelism.
pub(in crate::rest) fn requirements(
    job: &JobRecord,
    waiting: Option<&BTreeMap<VertexId, u32>>,
    bounds: Option<Vec<Bounds>>,
) -> Body {
    let coming = job.checkpoints().closing().map(|closing| &closing.parallelism).or(waiting);
    let vertices = job.graph().vertices.iter().enumerate().map(|(position, vertex)| {
        let tasks = coming.and_then(|coming| coming.get(&vertex.id)).copied().unwrap_or(vertex.parallelism);
        let Bounds { lower, upper } =
            bounds.as_ref().map_or(Bounds { lower: tasks, upper: tasks }, |bounds| bounds[position]);
        (vertex.id.to_string(), json!({ "parallelism": { "lowerBound": lower, "upperBound": upper } }))
    });
    Body::of(&vertices.collect::<Map<String, Value>>())
}

/// `/jobs/:jobid/scaling`, with the latest decision first.
pub(in crate::rest) fn scaling(job: &JobRecord, settings: &ScalingSettings) -> Body {
    let change = |change: &VertexChange| {
        let name = job.graph().vertex(change.vertex).map_or("", |vertex| &vertex.name);
        json!({ "vertex": change.vertex.to_string(), "name": name, "from": change.from, "to": change.to })
    };
    let decision = |decision: &ScalingDecision| {
        let cause = match decision.cause {
            ScalingCause::Slots => "SLOTS",
            ScalingCause::Load => "LOAD",
            ScalingCause::Advice => "ADVICE",
            ScalingCause::HotKey => "HOT_KEY",
            ScalingCause::SlowSink => "SLOW_SINK",
            ScalingCause::Limit => "LIMIT",
        };
        let changes: Value = decision.changes.iter().map(change).collect();
        json!({ "timestamp": decision.at_ms, "cause": cause, "reason": decision.reason, "changes": changes })
    };
    Body::of(&json!({
        "scheduler": settings.adaptive.as_ref().map_or("DEFAULT", |it| if it.is_reactive { "REACTIVE" } else { "ADAPTIVE" }),
        "autoscaler": settings.autoscaler.as_ref().map_or("OFF", |it| if it.scales { "SCALES" } else { "ADVISES" }),
        "decisions": job.scaling().decisions.iter().rev().map(decision).collect::<Value>(),
    }))
}
