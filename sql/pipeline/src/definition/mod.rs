//! A pipeline as its file defines it. Nothing here asks a server.
//!
//! `file` has the blocks with their places, `patterns` the names of tables, `rules` the routes and transforms, `policy`
//! which schema changes follow, and `systems` the source and the sink.

mod file;
mod patterns;
mod policy;
mod rules;
mod systems;

use std::sync::Arc;

use flott_cdc::follow::Upstream;
use flott_connector_base::mirror::TableName;
use flott_schema::{Error, Result};
use flott_types::ZoneId;

pub use file::{Block, File, Text};
use patterns::Patterns;
pub use policy::{Behavior, Change, Policy};
pub use rules::{Item, Route, Transform};
pub use systems::Sink;

/// Flink CDC's keys that mean nothing here.
const IGNORED: [&str; 5] = [
    "schema-operator.rpc-timeout",
    "schema.operator.uid",
    "operator.uid.prefix",
    "execution.runtime-mode",
    "sink.partitioning.strategy",
];
/// Each has a connection to the source and one to the target.
pub const READERS_MAX: usize = 8;

pub struct Pipeline {
    pub name: String,
    pub(crate) upstream: Arc<dyn Upstream>,
    pub(crate) sink: Sink,
    pub(crate) tables: Patterns,
    excluded: Option<Patterns>,
    /// Where `tables` is.
    pub(crate) tables_place: String,
    pub(crate) routes: Vec<Route>,
    pub(crate) takes_first_route: bool,
    pub(crate) transforms: Vec<Transform>,
    pub(crate) policy: Policy,
    pub(crate) zone: ZoneId,
    /// Others write to its targets too, so no row is removed unless the log deletes it.
    pub(crate) shares_targets: bool,
    /// How many parts of tables are read at once.
    pub(crate) readers: usize,
}

impl Pipeline {
    pub fn new(file: &File) -> Result<Self> {
        let File { mut source, mut sink, routes, transforms, mut pipeline, name } = file.clone();
        let listed = source.required("tables")?;
        let (tables, excluded) = (Patterns::parse(&listed)?, source.take("tables.exclude"));
        let policy = Policy::take(&mut pipeline, &mut source, &mut sink)?;
        let upstream = systems::source(source, &tables, &listed)?;
        let zone =
            pipeline.parsed("local-time-zone", "a zone such as 'Asia/Shanghai'", |text| text.parse().ok())?;
        let parallelism =
            pipeline.parsed("parallelism", "a number from 1", |text| text.parse().ok().filter(|n| *n > 0))?;
        let own = Pipeline {
            name: pipeline.take("name").map_or(name, |name| name.value),
            readers: upstream.connections().max(parallelism.unwrap_or(1)).min(READERS_MAX),
            upstream,
            sink: Sink::new(sink)?,
            tables,
            excluded: excluded.as_ref().map(Patterns::parse).transpose()?,
            tables_place: listed.place,
            routes: routes.into_iter().map(Route::new).collect::<Result<_>>()?,
            takes_first_route: pipeline
                .choice("route-mode", &[("all_match", false), ("first_match", true)])?
                == Some(true),
            transforms: transforms.into_iter().map(Transform::new).collect::<Result<_>>()?,
            policy,
            zone: zone.unwrap_or(ZoneId::UTC),
            shares_targets: pipeline.flag("shared-targets")? == Some(true),
        };
        if let Some(text) = ["user-defined-function", "model"].into_iter().find_map(|key| pipeline.take(key))
        {
            return Err(text
                .locate(Error::unsupported("a pipeline runs no functions of its user, and no models"))
                .with_remedy("compute the column with the functions of SQL, or in a SQL job"));
        }
        IGNORED.iter().for_each(|key| drop(pipeline.take(key)));
        pipeline.finish().map(|()| own)
    }

    /// Whether the file asks for a table of the source.
    pub(crate) fn wants(&self, name: &TableName) -> bool {
        let is_own = name.table == flott_jdbc::mirror::MARKER_TABLE;
        !is_own && self.tables.matches(name) && !self.excluded.as_ref().is_some_and(|list| list.matches(name))
    }

    /// The comment of a target that it creates for this table.
    pub(crate) fn mark(&self, source: &TableName) -> String {
        format!("{MARK}{source} at {}", self.upstream.place()).replace(['\'', '\\'], "")
    }

    /// Like `postgresql to jdbc`.
    pub fn summary(&self) -> String {
        format!("{} to {}", self.upstream.dialect(), self.sink.kind)
    }

    pub fn is_endless(&self) -> bool {
        self.upstream.startup() != flott_cdc::Startup::Snapshot
    }

    /// Whether it begins with the rows that the tables have, and not only with their changes.
    pub fn copies_old_rows(&self) -> bool {
        matches!(self.upstream.startup(), flott_cdc::Startup::Initial | flott_cdc::Startup::Snapshot)
    }
}

/// Users' tables hold it.
pub const MARK: &str = "Copied by Flott from ";

#[cfg(test)]
pub mod tests;
