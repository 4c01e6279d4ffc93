//! Chooses the plan of a query: the one in the job's snapshot if the query is unchanged, or else a new one.
//!
//! On a cluster every executor runs the program again, and must arrive at the client's plan. The snapshot may be gone by
//! then, so the client puts a stored plan into the job's configuration.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flott::internal::ProcessRole;
use flott::internal::coordinator::sql_description::SQL_KEY;
use flott::internal::storage::manifest;
use flott_dataflow::api::StreamEnv;
use flott_planner::{Bound, Plan, Planner, StoredPlan};
use flott_schema::config::options::RECOVERY_PATH;
use flott_schema::{Context, Error, Result, stored_plans};
use flott_udf::{Linker, with_linker};

use crate::catalog::Resolver;
use crate::restore::is_readable;
use crate::session::Session;
use crate::settings::Resolved;
use crate::statement::digest;

/// A new plan. On a cluster it does not depend on what has become of the files.
pub(super) fn planned(bound: Bound) -> Result<Plan> {
    if !ProcessRole::of_this_process()?.is_alone() {
        bound.ignore_statistics();
    }
    bound.plan()
}

/// The snapshot's plan for this digest, unless one of its functions has other types now.
fn in_snapshot(path: &str, digest: &str, linker: &Linker) -> Result<Option<StoredPlan>> {
    let manifest = manifest::read(&manifest::folder_of(path)?)?;
    for bytes in stored_plans::all(&manifest)? {
        if !StoredPlan::read(bytes)?.is_of(digest) {
            continue;
        }
        let is_linked = Arc::new(AtomicBool::new(true));
        let (linker, noted) = (linker.clone(), is_linked.clone());
        let noting: Linker = Arc::new(move |function| {
            let code = linker(function);
            noted.fetch_and(code.is_some(), Ordering::Relaxed);
            code
        });
        let plan = with_linker(noting, || StoredPlan::read(bytes))?;
        return Ok(is_linked.load(Ordering::Relaxed).then_some(plan));
    }
    Ok(None)
}

/// The plan that a job runs. `text` must change whenever the query of `bind` does. `is_part` tells whether a plan
/// becomes a part of the DataStream job.
pub(super) fn to_run(
    env: &StreamEnv,
    (session, settings, resolver): (&Session, &Resolved, &Resolver<'_>),
    text: &str,
    bind: impl Fn(&Planner<'_>) -> Result<Bound>,
    is_part: impl FnOnce(&Plan) -> bool,
) -> Result<Plan> {
    let new = planned(bind(&resolver.planner(settings))?)?;
    let (kind, new) = if is_part(&new) { ("part", new.as_part()) } else { ("job", new) };
    let digest = format!("{kind}-{}", digest(text, resolver));
    let (key, linker) = (format!("{SQL_KEY}.{digest}"), session.catalogs.functions.linker());
    let reuse = |stored: &StoredPlan| {
        let alike = settings.planner.planning_as(stored.settings());
        bind(&Planner { settings: &alike, ..resolver.planner(settings) }).ok()?.reuse(stored, &digest)
    };
    let role = ProcessRole::of_this_process()?;
    if let ProcessRole::Executor(_) = role {
        if let Some(shipped) = flott::process_configuration()?.text(&key) {
            return reuse(&with_linker(linker, || StoredPlan::unpack(shipped))?).ok_or_else(|| {
                Error::user("the tables of a query differ between the client and this executor")
                    .with_remedy("define them alike on every host")
            });
        }
    } else if let Some(path) = settings.engine.get(&RECOVERY_PATH)?.filter(|path| is_readable(path))
        && let Some(stored) = in_snapshot(&path, &digest, &linker).at(|| format!("starting from '{path}'"))?
        && let Some(plan) = reuse(&stored)
    {
        if !role.is_alone() {
            env.set(&key, &stored.pack()?);
        }
        return Ok(plan);
    }
    Ok(new.of_statement(&digest))
}
