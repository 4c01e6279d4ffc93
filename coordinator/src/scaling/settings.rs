//! A job's options for scaling and scheduled savepoints.

use std::time::Duration;

use flott_schema::config::Configuration;
use flott_schema::config::options::{self, SchedulerKind};
use flott_schema::error::{Error, Result};
use flott_schema::graph::ExecutionMode;
use flott_schema::ids::VertexId;
use flott_schema::job::JobSpec;

use crate::machine::Bounds;

/// Metrics arrive once a second.
const WINDOW_MIN: Duration = Duration::from_secs(3);
const START_STABILIZATION: Duration = Duration::from_secs(10);

/// What the leader does for a job. By default, nothing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ScalingSettings {
    pub(crate) adaptive: Option<AdaptiveSettings>,
    pub(crate) autoscaler: Option<AutoscalerSettings>,
    pub(super) savepoints: Option<SavepointSchedule>,
    pub(super) has_standbys: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct AdaptiveSettings {
    pub is_reactive: bool,
    pub start_stabilization: Duration,
    pub stabilization: Duration,
    pub cooldown: Duration,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct AutoscalerSettings {
    /// False for a dry run.
    pub scales: bool,
    pub stabilization: Duration,
    pub window: Duration,
    pub target: f64,
    pub utilization_min: f64,
    pub utilization_max: f64,
    pub catch_up: Duration,
    pub scale_down_interval: Duration,
    pub scale_down_factor: f64,
    pub scale_up_factor: f64,
    pub parallelism: Bounds,
    pub excluded: Vec<VertexId>,
    pub detects_ineffective: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct SavepointSchedule {
    pub interval: Duration,
    /// 0 keeps all.
    pub retained: usize,
}

/// Other keys may be unknown to this version.
fn among(pairs: &[(String, String)]) -> Result<Configuration> {
    let is_meant = |key: &str| options::of_scaling().any(|option| option.keys().any(|name| name == key));
    let pairs = pairs.iter().filter(|(key, _)| is_meant(key));
    Ok(Configuration::from_pairs(pairs.map(|(key, value)| format!("{key}={value}")))?)
}

impl ScalingSettings {
    /// Reads them from the job's configuration, with defaults from the `cluster`'s. A batch job has none.
    pub fn of(spec: &JobSpec, cluster: &[(String, String)]) -> Result<Self> {
        // The rows of a `SELECT` go to its client, which cannot follow a rescale.
        let mut operators = spec.graph.vertices.iter().flat_map(|vertex| &vertex.operators);
        let is_query =
            operators.any(|operator| operator.uid == "result" && operator.name.ends_with("Result"));
        if is_query || spec.graph.mode == ExecutionMode::Batch {
            return Ok(ScalingSettings::default());
        }
        let own = spec.program.as_ref().map_or(&[][..], |program| &program.configuration);
        let configuration = among(cluster)?.overlaid_with(among(own)?);
        let retained = configuration.get(&options::SAVEPOINTS_RETAINED)? as usize;
        let interval = configuration.get(&options::SAVEPOINT_INTERVAL)?;
        if interval.is_some() && spec.settings.checkpoints.savepoint_directory.is_none() {
            let message = format!("scheduled savepoints need a folder: set {}", options::SAVEPOINT_DIR.key());
            return Err(Error::configuration(message).at(options::SAVEPOINT_INTERVAL.key()));
        }
        let has_autoscaler = configuration.get(&options::AUTOSCALER_ENABLED)?;
        Ok(ScalingSettings {
            adaptive: adaptive(&configuration)?,
            autoscaler: has_autoscaler.then(|| autoscaler(&configuration)).transpose()?,
            savepoints: interval.map(|interval| SavepointSchedule { interval, retained }),
            has_standbys: configuration.get(&options::STANDBY_ENABLED)?,
        })
    }

    /// Whether the job's parallelism follows its load.
    pub(crate) fn follows_load(&self) -> bool {
        self.autoscaler.as_ref().is_some_and(|autoscaler| autoscaler.scales)
    }

    /// Whether the leader changes the job's parallelism.
    pub(crate) fn is_elastic(&self) -> bool {
        self.adaptive.is_some() || self.follows_load()
    }
}

fn adaptive(configuration: &Configuration) -> Result<Option<AdaptiveSettings>> {
    let is_reactive = configuration.get(&options::SCHEDULER_MODE)?.is_some();
    if !is_reactive && configuration.get(&options::SCHEDULER)? != SchedulerKind::Adaptive {
        return Ok(None);
    }
    let unset = if is_reactive { Duration::ZERO } else { START_STABILIZATION };
    Ok(Some(AdaptiveSettings {
        is_reactive,
        start_stabilization: configuration.get(&options::ADAPTIVE_START_STABILIZATION)?.unwrap_or(unset),
        stabilization: configuration.get(&options::ADAPTIVE_STABILIZATION)?,
        cooldown: configuration.get(&options::ADAPTIVE_COOLDOWN)?,
    }))
}

fn autoscaler(configuration: &Configuration) -> Result<AutoscalerSettings> {
    let target = configuration.get(&options::AUTOSCALER_UTILIZATION_TARGET)?;
    let boundary = configuration.get(&options::AUTOSCALER_UTILIZATION_BOUNDARY)?;
    let min =
        configuration.get(&options::AUTOSCALER_UTILIZATION_MIN)?.unwrap_or((target - boundary).max(0.0));
    let max =
        configuration.get(&options::AUTOSCALER_UTILIZATION_MAX)?.unwrap_or((target + boundary).min(1.0));
    if !(min..=max).contains(&target) {
        let message = format!(
            "{target} is not between job.autoscaler.utilization.min and max, which are {min:.2} and {max:.2}"
        );
        return Err(Error::configuration(message).at(options::AUTOSCALER_UTILIZATION_TARGET.key()));
    }
    let lower = configuration.get(&options::AUTOSCALER_MIN_PARALLELISM)?;
    let upper = configuration.get(&options::AUTOSCALER_MAX_PARALLELISM)?;
    if lower > upper {
        let message =
            format!("{lower} is above {}, which is {upper}", options::AUTOSCALER_MAX_PARALLELISM.key());
        return Err(Error::configuration(message).at(options::AUTOSCALER_MIN_PARALLELISM.key()));
    }
    let vertex = |id: &String| {
        let message = format!("'{id}' is no vertex id: 32 hex digits, which /jobs/JOB of the REST API shows");
        id.parse().map_err(|_| Error::configuration(message).at(options::AUTOSCALER_EXCLUDED.key()))
    };
    Ok(AutoscalerSettings {
        scales: configuration.get(&options::AUTOSCALER_SCALING_ENABLED)?,
        stabilization: configuration.get(&options::AUTOSCALER_STABILIZATION)?,
        window: configuration.get(&options::AUTOSCALER_WINDOW)?.max(WINDOW_MIN),
        target,
        utilization_min: min,
        utilization_max: max,
        catch_up: configuration.get(&options::AUTOSCALER_CATCH_UP)?,
        scale_down_interval: configuration.get(&options::AUTOSCALER_SCALE_DOWN_INTERVAL)?,
        scale_down_factor: configuration.get(&options::AUTOSCALER_SCALE_DOWN_FACTOR)?,
        scale_up_factor: configuration.get(&options::AUTOSCALER_SCALE_UP_FACTOR)?,
        parallelism: Bounds { lower, upper },
        excluded: configuration
            .get(&options::AUTOSCALER_EXCLUDED)?
            .iter()
            .map(vertex)
            .collect::<Result<_>>()?,
        detects_ineffective: configuration.get(&options::AUTOSCALER_DETECTS_INEFFECTIVE)?,
    })
}
