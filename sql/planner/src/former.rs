//! The former planner, for snapshots of the releases that stored no plan (0.1.1 and earlier).
//!
//! It is today's planner without the features listed here, and with the subqueries of `bind/former.rs`.
//! [`PlannerSettings::former`] is its entry. It must keep giving the operators in `sql/tests/plans/former.txt`.

use serde::{Deserialize, Serialize};

use crate::settings::PlannerSettings;

/// Whether the former planner is chosen. Only this file can tell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Generation(bool);

impl Generation {
    pub(crate) fn new(is_former: bool) -> Self {
        Generation(is_former)
    }
}

/// What today's planner does, and the former one does not.
#[derive(Clone, Copy)]
pub(crate) enum Feature {
    /// Rules, local aggregates, batch operators, and joins by unique keys.
    Optimizer,
    /// Subqueries in any place, and `LATERAL`.
    DependentJoins,
    /// Interval joins by processing time.
    ProcessingTimeJoins,
    /// `STATE_TTL` hints are checked, and keep equal subplans apart.
    StrictHints,
    RowEstimates,
    /// Files skip the rows that no reader needs.
    FilePushdown,
    /// A signature tells the newer forms of an operator's state apart.
    StateForms,
}

impl PlannerSettings {
    /// These settings for the former planner.
    #[must_use]
    pub fn former(&self) -> Self {
        PlannerSettings { generation: Generation(true), ..self.clone() }
    }

    pub(crate) fn has(&self, feature: Feature) -> bool {
        let is_switched_off = matches!(feature, Feature::Optimizer) && self.without_rules;
        !self.generation.0 && !is_switched_off
    }
}
