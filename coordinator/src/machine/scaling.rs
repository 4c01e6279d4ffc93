//! What the replicas keep of a job's scaling: the bounds of its vertices, and the leader's decisions.

use std::collections::{BTreeMap, VecDeque};

use flott_schema::graph::ExecutionMode;
use flott_schema::ids::VertexId;

use super::job::JobRecord;
use super::slots::SlotTable;

/// Decisions kept per job.
pub(super) const DECISIONS_MAX: usize = 32;

/// The range of a vertex's parallelism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    pub lower: u32,
    pub upper: u32,
}

impl Bounds {
    /// The nearest parallelism within the bounds. The upper one wins if they cross.
    pub fn clamp(self, parallelism: u32) -> u32 {
        parallelism.max(self.lower).min(self.upper)
    }
}

/// Why a job was rescaled, or was not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScalingCause {
    /// The adaptive scheduler has followed the slots.
    Slots,
    /// The autoscaler has followed the load.
    Load,
    /// It would have, but only advises.
    Advice,
    HotKey,
    SlowSink,
    /// The job is overloaded, and cannot or should not grow.
    Limit,
}

/// A vertex's parallelism before and after a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VertexChange {
    pub vertex: VertexId,
    pub from: u32,
    pub to: u32,
}

/// A decision of the adaptive scheduler or the autoscaler.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScalingDecision {
    /// Milliseconds since 1970; set when the decision is applied.
    pub at_ms: u64,
    pub cause: ScalingCause,
    pub reason: String,
    pub changes: Vec<VertexChange>,
    /// What the job's sources read before it; 0 if not measured.
    pub records_per_minute: u64,
}

impl ScalingDecision {
    /// Whether the job's parallelism is to change.
    pub fn rescales(&self) -> bool {
        matches!(self.cause, ScalingCause::Slots | ScalingCause::Load)
    }

    /// The new parallelism of the vertices that change.
    pub fn parallelism(&self) -> BTreeMap<VertexId, u32> {
        self.changes.iter().map(|change| (change.vertex, change.to)).collect()
    }
}

/// The scaling of one job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobScaling {
    /// Empty until they are set.
    pub bounds: BTreeMap<VertexId, Bounds>,
    /// Oldest first.
    pub decisions: VecDeque<ScalingDecision>,
}

impl JobRecord {
    /// The job's bounds and decisions.
    pub fn scaling(&self) -> &JobScaling {
        &self.scaling
    }

    /// The slots that the job could have now: its own on workers that stay, and the free ones.
    pub fn slots_available(&self, slots: &SlotTable) -> u32 {
        slots.free() + self.regions.iter().map(|region| slots.usable(&region.slots)).sum::<u32>()
    }

    /// Whether the job waits for slots and could start with another parallelism. Records that an unaligned checkpoint has
    /// stored belong to the channels of the old one.
    pub fn can_start_rescaled(&self) -> bool {
        let may_restore_some = self.spec.restore.is_some() && self.spec.settings.checkpoints.unaligned;
        let has_records_in_flight =
            self.checkpoints.retained.back().map_or(may_restore_some, |one| one.stats.persisted_bytes > 0);
        self.wait.is_some() && self.graph.mode == ExecutionMode::Streaming && !has_records_in_flight
    }
}
