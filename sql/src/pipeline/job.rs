//! A pipeline's job, as its client and each of its executors build it.

use std::sync::Arc;

use flott::internal::PreparedJob;
use flott::internal::coordinator::sql_description::SQL_KEY;
use flott_pipeline::{File, Pipeline, Settings, add_to};
use flott_schema::Result;
use flott_schema::config::Configuration;

/// Holds the file. It begins like the key of a SQL job, so it is masked, and no upgrade inherits it.
pub(super) fn file_key() -> String {
    format!("{SQL_KEY}-pipeline")
}

pub(super) fn job(
    pipeline: Arc<Pipeline>,
    settings: Settings,
    configuration: Configuration,
) -> Result<PreparedJob> {
    let (env, name) = (flott::env_with(configuration)?, pipeline.name.clone());
    add_to(&env, pipeline, settings)?;
    PreparedJob::new(&env, &name)
}

/// The job of this executor, if it is a pipeline.
pub fn unpack(configuration: &Configuration) -> Option<Result<PreparedJob>> {
    let open = |text| {
        job(
            Arc::new(Pipeline::new(&serde_json::from_str::<File>(text)?)?),
            Settings::default(),
            Configuration::new(),
        )
    };
    configuration.text(&file_key()).map(open)
}
