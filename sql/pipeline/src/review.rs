//! What a new job would do, and what would stop it. Nothing is changed.

use std::fmt::Write;

use flott_connector_base::mirror::Mirror;
use flott_schema::{Error, Result};

use crate::definition::Pipeline;
use crate::plan::Plan;
use crate::plan::evolve::Evolution;

#[derive(Default)]
pub struct Review {
    /// Each as a comment of SQL, followed by its DDL.
    pub tables: String,
    pub warnings: Vec<String>,
    pub obstacles: Vec<String>,
}

/// The plan for the source as it is now, and what the source lacks for it.
pub(crate) fn current_plan(
    pipeline: &Pipeline,
    mirror: &dyn Mirror,
) -> Result<(Plan, Box<dyn flott_cdc::follow::Inspector>)> {
    let mut inspector = pipeline.upstream.inspect()?;
    let sources = inspector.tables(&|name| pipeline.wants(name))?;
    if sources.is_empty() {
        return Err(Error::configuration(format!(
            "no table of {} matches, or the user may see none",
            pipeline.upstream.place()
        ))
        .with_remedy("a dot parts the schema from the table, and `\\.*` is any name")
        .at(&pipeline.tables_place));
    }
    Ok((Plan::new(pipeline, mirror, sources)?, inspector))
}

/// Without `is_thorough`, the target is only asked for a login.
pub fn review(pipeline: &Pipeline, is_thorough: bool) -> Result<Review> {
    let (mirror, mut review) = (pipeline.sink.open(None)?, Review::default());
    let ((plan, mut inspector), mut client) = (current_plan(pipeline, &*mirror)?, mirror.connect(0)?);
    if pipeline.is_endless() {
        review.obstacles =
            inspector.problems(&Vec::from_iter(plan.links.iter().map(|link| link.source.name.clone())))?;
    }
    let names = Vec::from_iter(
        plan.links.iter().map(|link| &link.source.name).chain(plan.skipped.iter().map(|one| &one.name)),
    );
    for pattern in pipeline.tables.idle(&names) {
        review.warnings.push(format!(
            "{}: no table matches '{pattern}' yet, or the user may see none",
            pipeline.tables_place
        ));
    }
    for one in &plan.skipped {
        let list = if one.is_obstacle || plan.links.is_empty() {
            &mut review.obstacles
        } else {
            &mut review.warnings
        };
        list.push(format!("table '{}' is not copied: {}", one.name, one.why));
    }
    let mut sources = vec![Vec::new(); plan.targets.len()];
    plan.links.iter().for_each(|link| sources[link.target].push(link));
    for (wanted, links) in plan.targets.iter().zip(sources).take(if is_thorough { usize::MAX } else { 1 }) {
        let (name, found) = (&wanted.name, client.describe(&wanted.name)?);
        for link in &links {
            let rows = if link.rows > 0 { format!(", about {} rows", link.rows) } else { String::new() };
            _ = writeln!(review.tables, "-- {} to {name}{rows}", link.source.name);
            review.warnings.extend(link.warnings(pipeline.shares_targets));
        }
        review
            .obstacles
            .extend(client.obstacle(name)?.filter(|obstacle| !review.obstacles.contains(obstacle)));
        let mark = &pipeline.mark(&links[0].source.name);
        let evolution = Evolution { mark, ..Evolution::new(&*mirror, &pipeline.policy, wanted) };
        match evolution.steps(found) {
            Ok(steps) => {
                let statements =
                    steps.ddl.iter().map(|ddl| client.statement(name, ddl)).collect::<Result<Vec<_>>>()?;
                _ = writeln!(
                    review.tables,
                    "{}\n",
                    if statements.is_empty() { "-- it fits as it is".into() } else { statements.join("\n") }
                );
                let unwritten =
                    steps.unwritten.iter().map(|column| format!("'{column}' is missing, and is not added"));
                review.warnings.extend(
                    steps
                        .losses
                        .into_iter()
                        .chain(steps.misfits)
                        .chain(unwritten)
                        .chain(steps.warnings)
                        .map(|loss| format!("target '{name}': {loss}")),
                );
            }
            Err(error) => review.obstacles.push(error.to_string()),
        }
    }
    Ok(review)
}
