//! The adaptive scheduler: a job runs on the slots that there are.

use std::time::Duration;

use super::fit::{changes, fit, slots_needed};
use super::settings::AdaptiveSettings;
use super::view::{JobView, Phase};
use crate::machine::{Bounds, ScalingCause, ScalingDecision};

/// How long a job that lacks slots waits for workers that have been requested.
const LAUNCH_PATIENCE: Duration = Duration::from_secs(60);

/// The scheduler of one job. Times count from any fixed moment.
#[derive(Debug, Default)]
pub(super) struct Adaptive {
    /// Since when the job could have had another parallelism.
    since: Option<Duration>,
}

impl Adaptive {
    /// `follows_load`: growing is the autoscaler's decision.
    pub fn decide(
        &mut self,
        settings: &AdaptiveSettings,
        follows_load: bool,
        view: &JobView,
        now: Duration,
    ) -> Option<ScalingDecision> {
        let since = self.since.take().unwrap_or(now);
        let current = view.parallelism();
        let bounded = view.bounds.iter().zip(&current);
        let is_within = bounded.clone().all(|(bounds, now)| bounds.clamp(*now) == *now);
        let bounds: Vec<Bounds> = match follows_load {
            true => bounded.map(|(bounds, now)| Bounds { upper: bounds.clamp(*now), ..*bounds }).collect(),
            false => view.bounds.clone(),
        };
        let needed = slots_needed(&view.graph, &current);
        let lacks_slots = needed > view.slots;
        // A reactive job would have workers started without end.
        let slots = if lacks_slots || settings.is_reactive { view.slots } else { view.slots_launchable };
        let wanted = fit(&view.graph, &bounds, slots).filter(|wanted| *wanted != current)?;
        let is_complete = wanted.iter().zip(&bounds).all(|(wanted, bounds)| *wanted == bounds.upper);
        let waited = now.saturating_sub(since);
        let is_due = match view.phase {
            Phase::Changing => return None,
            _ if lacks_slots && view.awaits_workers && !is_complete && waited < LAUNCH_PATIENCE => false,
            Phase::Waiting => is_complete || waited >= settings.start_stabilization,
            // A worker of the job is draining, or its bounds have changed.
            Phase::Running { .. } if lacks_slots || !is_within => true,
            // A reactive job starts with its program's parallelism, which nobody chose.
            Phase::Running { epoch: 0, age } if settings.is_reactive && age < settings.cooldown => true,
            Phase::Running { age, .. } => {
                age >= settings.cooldown && (is_complete || waited >= settings.stabilization)
            }
        };
        self.since = Some(since);
        is_due.then(|| ScalingDecision {
            at_ms: 0,
            cause: ScalingCause::Slots,
            reason: format!(
                "Slots available to the job: {}. It goes from {needed} to {}.",
                view.slots,
                slots_needed(&view.graph, &wanted)
            ),
            changes: changes(&view.graph, &wanted),
            records_per_minute: 0,
        })
    }
}
