//! The parallelism of a job: its bounds, requests to change it, and the leader's decisions.

use std::collections::BTreeMap;
use std::sync::Arc;

use actix_web::HttpResponse;
use actix_web::http::StatusCode;
use flott_schema::graph::{JobGraph, Vertex};
use flott_schema::ids::{JobId, VertexId};
use serde::Deserialize;

use super::checkpoints::{begin, begun, operation_id};
use super::jobs::of_job;
use super::{Asked, accepted, body, json_body};
use crate::journal::raft::SCALING_REVISION;
use crate::machine::{Bounds, OperationId};
use crate::rest::api::Api;
use crate::rest::body::{self as bodies, Body};
use crate::rest::error::ApiError;
use crate::rest::path::Parameters;
use crate::rest::route::vertex_id;
use crate::scaling::{ScalingSettings, bounds_of, fit, tied};
use crate::service::SnapshotRequest;

#[derive(Debug, Deserialize)]
struct Requirement {
    parallelism: GivenBounds,
}

/// -1 stands for the widest bound, as in Flink.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct GivenBounds {
    lower_bound: i64,
    upper_bound: i64,
}

/// `triggerId` alongside the vertices.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Requirements {
    #[serde(rename = "triggerId")]
    trigger: Option<String>,
    #[serde(flatten)]
    vertices: BTreeMap<String, Requirement>,
}

async fn settings(api: &Api, job: JobId) -> Result<(Arc<JobGraph>, ScalingSettings), ApiError> {
    let (graph, spec) = of_job(api, job, |_, record| (record.graph().clone(), record.spec().clone())).await?;
    // An older version may have accepted the job with options that contradict each other. The driver reports that.
    Ok((graph, ScalingSettings::of(&spec, &api.options.configuration).unwrap_or_default()))
}

/// Refuses a request whose event a member of the group could not read.
pub(super) async fn check_versions(api: &Api, revision: u32) -> Result<(), ApiError> {
    let Some(group) = &api.services.group else { return Ok(()) };
    match group.outdated(revision).await {
        Some(member) => Err(ApiError::new(
            StatusCode::CONFLICT,
            format!("The coordinator at {member} is too old for this; upgrade it first."),
        )),
        None => Ok(()),
    }
}

/// `GET /jobs/:jobid/scaling`.
pub(super) async fn decisions(api: &Api, job: JobId) -> Result<Body, ApiError> {
    let (_, settings) = settings(api, job).await?;
    of_job(api, job, move |_, record| bodies::scaling(record, &settings)).await
}

/// `GET /jobs/:jobid/resource-requirements`.
pub(super) async fn requirements(api: &Api, job: JobId) -> Result<HttpResponse, ApiError> {
    let (_, settings) = settings(api, job).await?;
    let waiting = api.rescales.coming(job);
    let found = of_job(api, job, move |_, record| {
        bodies::requirements(
            record,
            waiting.as_ref(),
            settings.is_elastic().then(|| bounds_of(record, &settings)),
        )
    });
    Ok(body(found.await?))
}

/// `PUT /jobs/:jobid/resource-requirements`.
pub(super) async fn require(api: &Api, job: JobId, mut asked: Asked<'_>) -> Result<HttpResponse, ApiError> {
    let Requirements { trigger, vertices } = json_body(api, &mut asked.payload).await?;
    let operation = operation_id(trigger)?;
    let (graph, settings) = settings(api, job).await?;
    let mut given = BTreeMap::new();
    for (vertex, Requirement { parallelism }) in vertices {
        given.insert(vertex_id(&vertex)?, parallelism);
    }
    let bounds = graph.vertices.iter().map(|vertex| checked(vertex, given.remove(&vertex.id)));
    let bounds = bounds.collect::<Result<Vec<_>, _>>()?;
    if let Some(unknown) = given.keys().next() {
        return Err(ApiError::bad_request(format!(
            "job {job} cannot be rescaled: the job has no vertex {unknown}"
        )));
    }
    change(api, job, &graph, &settings, bounds, operation).await?;
    // There is no operation to poll if nothing has to change now.
    let has_begun =
        of_job(api, job, move |_, record| record.checkpoints().operation(operation).is_some()).await?;
    Ok(match has_begun || api.rescales.result(job, operation).is_some() {
        true => begun(operation, StatusCode::OK),
        false => accepted(StatusCode::OK),
    })
}

fn checked(vertex: &Vertex, given: Option<GivenBounds>) -> Result<Bounds, ApiError> {
    let id = vertex.id;
    let incomplete = || {
        ApiError::bad_request(format!(
            "The request body was incomplete: there is no requirement of vertex {id}."
        ))
    };
    let GivenBounds { lower_bound, upper_bound } = given.ok_or_else(incomplete)?;
    let number = |bound: i64, widest: u32| match bound {
        -1 => Ok(widest),
        _ => u32::try_from(bound).map_err(|_| {
            ApiError::bad_request(format!("The bound {bound} of vertex {id} is no parallelism."))
        }),
    };
    let (lower, upper) = (number(lower_bound, 1)?, number(upper_bound, vertex.max_parallelism)?);
    if lower > upper {
        return Err(ApiError::bad_request(format!(
            "The lower bound {lower} of vertex {id} is above its upper bound {upper}."
        )));
    }
    Ok(Bounds { lower: lower.max(1), upper })
}

/// An elastic job keeps the bounds, and moves into them as far as its slots allow. Any other goes to the upper ones.
async fn change(
    api: &Api,
    job: JobId,
    graph: &JobGraph,
    settings: &ScalingSettings,
    bounds: Vec<Bounds>,
    operation: OperationId,
) -> Result<(), ApiError> {
    let bounds = if settings.is_elastic() { tied(graph, &bounds) } else { bounds };
    let vertices = || graph.vertices.iter().zip(&bounds);
    let (slots, can_rescale) = of_job(api, job, |state, record| {
        (
            record.slots_available(state.slots()),
            record.state().is_terminal() || record.snapshot_obstacle().is_none(),
        )
    })
    .await?;
    let is_valid = vertices().all(|(vertex, bounds)| (1..=vertex.max_parallelism).contains(&bounds.upper));
    // The rescale refuses invalid bounds, with the reason.
    let keeps_bounds = settings.is_elastic() && is_valid;
    let nearest = || vertices().map(|(vertex, bounds)| bounds.clamp(vertex.parallelism)).collect();
    let wanted: Vec<u32> = match keeps_bounds {
        false => bounds.iter().map(|bounds| bounds.upper).collect(),
        true if !can_rescale => Vec::new(),
        true if settings.follows_load() => nearest(),
        true => fit(graph, &bounds, slots).unwrap_or_else(nearest),
    };
    if keeps_bounds {
        check_versions(api, SCALING_REVISION).await?;
    }
    let other = graph.vertices.iter().zip(wanted).filter(|(vertex, wanted)| vertex.parallelism != *wanted);
    let other: BTreeMap<VertexId, u32> = other.map(|(vertex, wanted)| (vertex.id, wanted)).collect();
    if !other.is_empty() {
        begin(api, job, SnapshotRequest::rescale(other, operation)).await?;
    } else {
        api.rescales.supersede(job);
    }
    if keeps_bounds {
        api.services
            .handle
            .set_bounds(job, vertices().map(|(vertex, bounds)| (vertex.id, *bounds)).collect())
            .await?;
    }
    Ok(())
}

/// `PATCH /jobs/:jobid/rescaling`: sets the parallelism of every vertex that may have several tasks. Flink
/// has this path but refuses it.
pub(super) async fn rescale(
    api: &Api,
    job: JobId,
    parameters: &Parameters,
) -> Result<HttpResponse, ApiError> {
    let wanted: u32 = parameters
        .number("parallelism")?
        .filter(|parallelism| *parallelism > 0)
        .ok_or_else(|| ApiError::parameters("Query parameter parallelism is missing: a number above 0."))?;
    let operation = operation_id(parameters.get("triggerId").map(str::to_owned))?;
    let (graph, settings) = settings(api, job).await?;
    let tasks_of = |vertex: &Vertex| if vertex.max_parallelism == 1 { 1 } else { wanted };
    if graph.vertices.iter().all(|vertex| vertex.parallelism == tasks_of(vertex)) {
        return Err(ApiError::bad_request(format!(
            "Every vertex of job {job} that may have several tasks has {wanted} already."
        )));
    }
    // `change` would only keep the bounds, and leave no operation to poll.
    if settings.is_elastic()
        && let Some(obstacle) = of_job(api, job, |_, record| record.snapshot_obstacle()).await?
    {
        return Err(ApiError::new(
            StatusCode::CONFLICT,
            format!("Job {job} cannot be rescaled now: {obstacle}"),
        ));
    }
    let bounds =
        graph.vertices.iter().map(tasks_of).map(|tasks| Bounds { lower: tasks, upper: tasks }).collect();
    change(api, job, &graph, &settings, bounds, operation).await?;
    Ok(begun(operation, StatusCode::ACCEPTED))
}
