//! A statement that is a job: its plan, and what tells whether it has changed.

use flott::internal::PreparedJob;
use flott_dataflow::api::StreamEnv;
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::key::stable_hash;
use flott_dataflow::notices::printable;
use flott_dataflow::sink::Sink;
use flott_planner::{Bound, Plan, Planner, PlannerSettings};
use flott_schema::{Error, Result};
use flott_syntax::{Action, Write, canonical};

use crate::catalog::{Database, Definition, Resolver, Space};
use crate::ddl;
use crate::settings::Resolved;

pub struct Statement<'a> {
    /// A query, or writes.
    pub action: &'a Action,
    pub text: &'a str,
    pub resolver: &'a Resolver<'a>,
}

impl Statement<'_> {
    pub fn bind(&self, settings: &PlannerSettings) -> Result<Bound> {
        let planner = Planner { catalog: self.resolver, connectors: self.resolver.connectors(), settings };
        match self.action {
            Action::Query(query) => planner.bind_query(query),
            Action::Writes(writes) => ddl::bind(writes, &planner),
            _ => Err(unsupported()),
        }
    }

    /// What today's rules choose.
    pub fn plan(&self, settings: &PlannerSettings) -> Result<Plan> {
        Ok(self.bind(settings)?.plan()?.of_statement(&self.digest()))
    }

    pub fn digest(&self) -> String {
        digest(self.text, self.resolver)
    }

    /// The name that Flink gives its job.
    pub fn name(&self, current: &Database) -> String {
        let Action::Writes(writes) = self.action else { return "collect".into() };
        let tables = writes.iter().map(|write| match write {
            Write::Insert(insert) | Write::Overwrite(insert) => &insert.table,
            Write::Create(creation) => creation.name(),
        });
        let tables: Vec<_> = tables
            .filter_map(|table| current.object(Space::Relations, table).ok())
            .map(|path| format!("{}.{}.{}", path.database.catalog, path.database.name, path.name))
            .collect();
        format!("insert-into_{}", printable(&tables.join(",")))
    }
}

/// Of a statement's text and of the definitions that binding it has used, without options and comments.
pub fn digest(text: &str, resolver: &Resolver<'_>) -> String {
    let mut texts = Vec::new();
    for found in resolver.found() {
        let mut entry = found.written.clone();
        (entry.notes.comment, entry.notes.column_comments, entry.notes.constraint) = Default::default();
        if let Definition::Table(table) = &mut entry.definition {
            table.options.clear();
        }
        let home = entry.home().map(|home| format!("{}.{}", home.catalog, home.name)).unwrap_or_default();
        texts.push(format!("{} {home} {}", entry.path.quoted(), canonical(&entry.short_text())));
    }
    texts.sort();
    texts.push(canonical(text));
    format!("{:016x}", stable_hash(&texts.join("\n")))
}

/// The operators of a plan. The rows of a query go to `result`.
pub fn operators(plan: &Plan, settings: &Resolved, result: impl Sink<ChangeBatch>) -> Result<StreamEnv> {
    let env = settings.env()?;
    if let Some(rows) = plan.build(&env)? {
        rows.global().sink_to(result, "Result").uid("result").parallelism(1);
    }
    Ok(env)
}

pub fn job(
    plan: &Plan,
    name: &str,
    settings: &Resolved,
    result: impl Sink<ChangeBatch>,
) -> Result<PreparedJob> {
    PreparedJob::new(&operators(plan, settings, result)?, name).map(PreparedJob::spilling)
}

/// For a statement that the parser knows and the session does not.
pub(crate) fn unsupported() -> Error {
    Error::internal("the session cannot run this statement; please report this")
}
