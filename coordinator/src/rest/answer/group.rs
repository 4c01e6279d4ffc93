//! The group of coordinators.

use std::collections::BTreeMap;

use actix_web::HttpResponse;
use actix_web::http::StatusCode;
use flott_schema::job::ProgramDigest;
use serde::Deserialize;

use super::{Asked, json, json_body};
use crate::journal::raft::{ChangeError, Group};
use crate::rest::api::Api;
use crate::rest::body::Coordinators;
use crate::rest::error::ApiError;
use crate::service::Handle;

/// Request body for adding a coordinator.
#[derive(Debug, Deserialize)]
struct Addition {
    /// `host:port` of its control port.
    address: String,
}

fn group(api: &Api) -> Result<&Group, ApiError> {
    api.services.group.as_ref().ok_or_else(|| ApiError::not_found("This coordinator belongs to no group."))
}

/// Every member answers this locally, even without a leader.
pub(super) async fn show(api: &Api) -> Result<HttpResponse, ApiError> {
    let group = group(api)?;
    Ok(json(&Coordinators::of(&group.own(), &group.members().await, group.change())))
}

/// Adds a coordinator. Continues if the client disconnects.
pub(super) async fn add(api: &Api, mut asked: Asked<'_>) -> Result<HttpResponse, ApiError> {
    let Addition { address } = json_body(api, &mut asked.payload).await?;
    if !address
        .rsplit_once(':')
        .is_some_and(|(host, port)| !host.is_empty() && port.parse().is_ok_and(|it: u16| it > 0))
    {
        return Err(ApiError::bad_request(format!(
            "'{address}' is not a coordinator address: specify its control port as HOST:PORT"
        )));
    }
    let (group, services) = (group(api)?.clone(), api.services.clone());
    let adding = async move {
        let joining = group.admit(&address).await?;
        if let Some(programs) = &services.programs {
            for digest in listed(&services.handle).await {
                if let Err(reason) = programs.send_to(joining.address(), digest).await {
                    // The new member fetches missing programs on demand.
                    tracing::warn!(%digest, reason, "a program was not copied to the new coordinator");
                }
            }
        }
        group.promote(joining).await
    };
    finish(adding).await?;
    show(api).await
}

/// Removes a coordinator.
pub(super) async fn remove(api: &Api, name: &str) -> Result<HttpResponse, ApiError> {
    let (group, name) = (group(api)?.clone(), name.to_string());
    let address = finish(async move { group.remove(&name).await }).await?;
    Ok(json(&BTreeMap::from([("removed", address)])))
}

async fn listed(handle: &Handle) -> Vec<ProgramDigest> {
    let listed = handle.read("programs", |state| state.programs().keys().copied().collect::<Vec<_>>());
    listed.await.unwrap_or_default()
}

async fn finish<T: 'static>(
    work: impl Future<Output = Result<T, ChangeError>> + 'static,
) -> Result<T, ApiError> {
    let ended = actix_rt::spawn(work).await;
    let outcome = ended.map_err(|error| {
        ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, format!("The change ended: {error}"))
    })?;
    outcome.map_err(|error| {
        let status = match &error {
            ChangeError::NotLeader => StatusCode::SERVICE_UNAVAILABLE,
            ChangeError::UnderWay(_) | ChangeError::Refused(_) => StatusCode::CONFLICT,
            ChangeError::Unknown { .. } => StatusCode::NOT_FOUND,
            ChangeError::Late(_) => StatusCode::GATEWAY_TIMEOUT,
        };
        ApiError::new(status, error.to_string())
    })
}
