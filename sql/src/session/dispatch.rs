//! Which code runs which statement.

use flott::commands::ONLY_PLAN;
use flott_schema::job::UPGRADE_KEY;
use flott_schema::{ErrorCode, Result};
use flott_syntax::ast::Spanned;
use flott_syntax::{Action, Command, ObjectKind, TableChange, located};

use super::{ReadyJob, Session, cluster};
use crate::catalog::inferred;
use crate::output::SharedOutput;
use crate::settings::{self, Resolved};
use crate::show;
use crate::statement::unsupported;

const NO_BUCKETS: &str = "DISTRIBUTED has no effect: no connector writes buckets";

impl Session {
    /// Runs a statement, or returns its job.
    pub(crate) fn dispatch(
        &mut self,
        command: &Command,
        output: &SharedOutput,
        has_next: bool,
    ) -> Result<Option<ReadyJob>> {
        let settings = self.settings.resolve()?;
        self.catalogs.configure(self.settings.pairs()?);
        // Catalogs need these too. Between two SETs they may be incomplete.
        if !matches!(command.action, Action::Set(_) | Action::Reset(_) | Action::Quit) {
            settings.configure_storage()?;
        }
        match &command.action {
            Action::Query(query) => self.select(query, command, settings, output, has_next).map(Some),
            Action::Writes(_)
                if let (Some(ONLY_PLAN), Some(path)) =
                    (settings.engine.text(UPGRADE_KEY), &self.settings.savepoint) =>
            {
                self.explain_restore(path, (&command.action, &command.text), settings, output).map(|()| None)
            }
            Action::Writes(writes) => self.write(writes, command, settings, has_next).map(Some),
            _ => self.dispatch_without_job(command, settings, output).map(|()| None),
        }
    }

    fn dispatch_without_job(
        &mut self,
        command: &Command,
        settings: Resolved,
        output: &SharedOutput,
    ) -> Result<()> {
        match &command.action {
            Action::Set(Some((key, value))) => {
                self.settings.set(key, value)?;
                self.warn_of(settings::warning(key, value));
                Ok(())
            }
            Action::Set(None) => show::settings(self.settings.pairs()?, output),
            Action::Reset(key) => self.settings.reset(key.as_deref()),
            Action::Show(listing, filter) => {
                show::list(&self.catalogs, &settings, listing, None, filter.as_ref(), output)
            }
            Action::ShowCreate(kind, name) => {
                show::document(&show::definition(&self.catalogs.named_of_kind(*kind, name)?)?, output)
            }
            Action::UseCatalog(name) => {
                self.catalogs.current = self.catalogs.default_database(name)?;
                Ok(())
            }
            Action::UseDatabase(name) => {
                let database = self.catalogs.current.other(name)?;
                self.catalogs.database(&database).map_err(|error| located(name.span(), error))?;
                self.catalogs.current = database;
                Ok(())
            }
            Action::Help => show::document(show::HELP, output),
            Action::DescribeFiles(..) | Action::ShowJobs | Action::StopJob { .. }
                if self.catalogs.dry_run.is_some() =>
            {
                Ok(())
            }
            Action::DescribeFiles(path, options) => {
                show::document(&inferred::definition(path, options)?, output)
            }
            Action::ShowJobs => cluster::show_jobs(&settings, output),
            Action::StopJob { id, with_savepoint, with_drain } => {
                let only_of = self.catalogs.confinement.as_ref().map(|confinement| &*confinement.user);
                cluster::stop_job(id, (*with_savepoint, *with_drain), only_of, &settings, output)
            }
            Action::Explain(inner) => self.explain(inner, &settings, output),
            Action::ExplainRestore(path, inner) => {
                self.explain_restore(path, (inner, &command.text), settings, output)
            }
            Action::Create(creation) => {
                self.warn_of(creation.notes.is_distributed.then(|| ErrorCode::NoEffect.error(NO_BUCKETS)));
                self.create(creation, &settings)
            }
            Action::AlterTable { name, change: TableChange::Distribution, if_exists } => {
                self.warn_of([ErrorCode::NoEffect.error(NO_BUCKETS)]);
                self.alter_table(name, &TableChange::Set(Default::default()), *if_exists, &settings)
            }
            Action::Analyze(name) => {
                self.catalogs.named_of_kind(ObjectKind::Table, name)?;
                self.warn_of([ErrorCode::NoEffect
                    .error("ANALYZE TABLE has no effect: a batch query asks its tables for their sizes")]);
                Ok(())
            }
            Action::DescribeFunction(name) => show::function(&self.catalogs, name, output),
            Action::Drop { kind, name, lifetime, if_exists } => {
                self.drop_object(*kind, name, *lifetime, *if_exists)
            }
            Action::Rename { kind, name, to, if_exists } => self.rename(*kind, name, to, *if_exists),
            Action::AlterTable { name, change, if_exists } => {
                self.alter_table(name, change, *if_exists, &settings)
            }
            Action::Catalog(name, what) => self.manage_catalog(&name.value, what, output),
            Action::Database(name, what) => {
                self.manage_database(&self.catalogs.current.other(name)?, what, output)
            }
            Action::ShowIn(listing, name, filter) => {
                show::list(&self.catalogs, &settings, listing, Some(name), filter.as_ref(), output)
            }
            Action::Partitions { name, what, if_exists } => {
                self.manage_partitions(name, what, *if_exists, output)
            }
            Action::Call(name, arguments) => self.call(name, arguments, output),
            Action::AddJar(path) => {
                self.jars.add(path, &self.catalogs.connectors).map(|warning| self.warn_of(warning))
            }
            Action::RemoveJar(path) => {
                let warning = self.jars.remove(path);
                self.warn_of(warning);
                Ok(())
            }
            Action::ShowJars => show::names("jars", self.jars.shown(), output),
            Action::LoadModule(name) => self.jars.load(name).map(|warning| self.warn_of(warning)),
            Action::UnloadModule(name) => self.jars.unload(name),
            Action::UseModules(names) => self.jars.select(names),
            Action::ShowModules { is_full } => show::modules(&self.jars.modules, *is_full, output),
            _ => Err(unsupported()),
        }
    }
}
