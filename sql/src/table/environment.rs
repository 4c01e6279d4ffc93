//! A session beside a DataStream environment.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::{Arc, Mutex};

use flott::internal::ProcessRole;
use flott_dataflow::api::StreamEnv;
use flott_schema::config::{ConfigValue, Configuration, options};
use flott_schema::sync::lock;
use flott_schema::{Error, ErrorCode, ErrorKind, Result};
use flott_syntax::{Action, Command, Lifetime, Management, NewObject, Write};

use super::connector::StreamConnector;
use super::expr::Expr;
use super::operations::Table;
use super::shared::Shared;
use super::step::{Step, Text, quoted_path};
use crate::catalog::Space;
use crate::functions::Function;
use crate::output::{Collector, Outcome, SharedOutput};
use crate::session::{Session, on_large_stack};
use crate::settings::Resolved;

/// Defines tables, and adds their queries to the jobs of a [`StreamEnv`]. Cheap to clone: clones share the catalogs.
#[derive(Clone)]
pub struct TableEnvironment(pub(super) Rc<Shared>);

/// Lets another thread use values that are tied to this one, while this one waits.
struct Lent<T>(T);

// SAFETY: only `lending` makes one. It blocks until the other thread has ended, so no `Rc` or cell is used by two
// threads at once. The lent values are this module's, and depend on no thread's identity.
unsafe impl<T> Send for Lent<T> {}

impl<T> Lent<T> {
    fn into_inner(self) -> T {
        self.0
    }
}

/// Planning needs a large stack, and neither plans nor streams are `Send`.
fn lending<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    let work = Lent(work);
    on_large_stack(move || work.into_inner()().map(Lent)).map(Lent::into_inner)
}

impl TableEnvironment {
    /// An environment without tables. It follows the runtime mode, parallelism and configuration of `env`.
    pub fn new(env: &StreamEnv) -> Result<Self> {
        Self::with_session(env, Session::new())
    }

    /// Takes over the catalogs, connectors, functions and settings of a session.
    pub fn with_session(env: &StreamEnv, mut session: Session) -> Result<Self> {
        let own = session.settings.pairs()?.split_off(flott::process_configuration()?.flattened().len());
        session.settings = Default::default();
        session.add_connector(Arc::new(StreamConnector));
        let (streams, hosts, steps, inputs, outputs) = Default::default();
        let session = RefCell::new(session);
        let shared = Shared { env: env.clone(), session, streams, hosts, steps, inputs, outputs };
        let tables = TableEnvironment(Rc::new(shared));
        own.iter().try_for_each(|(key, value)| tables.set(key, value))?;
        Ok(tables)
    }

    pub fn env(&self) -> &StreamEnv {
        &self.0.env
    }

    /// Runs `work` with the settings in effect. Errors name `operation`, or their place in its SQL.
    pub(super) fn work<T>(
        &self,
        operation: &str,
        work: impl FnOnce(&mut Session, Resolved) -> Result<T>,
    ) -> Result<T> {
        let (session, job) = (&mut *self.0.session.borrow_mut(), self.env().options());
        session.settings.initial = job.configuration.flattened();
        session.settings.initial.extend([
            (options::RUNTIME_MODE.key().into(), job.mode.render()),
            (options::OPERATOR_CHAINING_ENABLED.key().into(), job.chaining.to_string()),
        ]);
        let done = lending(|| {
            let mut settings = session.settings.resolve()?;
            // As in any DataStream program, batch jobs take no snapshots.
            settings.planner.has_snapshots &= !settings.planner.is_batch;
            settings.configure_storage()?;
            // The plans of one job share the hosts of their functions.
            if self.0.hosts.borrow().is_empty() {
                session.catalogs.configure(session.settings.pairs()?);
            }
            work(session, settings)
        });
        session.catalogs.functions.used_hosts().inspect(|hosts| hosts.end_planning());
        done.map_err(|error| {
            let plain = error.to_string();
            match session.annotate(error) {
                error if error.kind() == ErrorKind::Cancelled || error.to_string() != plain => error,
                error => error.at(operation),
            }
        })
    }

    pub(super) fn step(&self, operation: &str, text: Text, is_relative: bool) -> Result<Rc<Step>> {
        self.work(operation, |session, settings| {
            Step::new(&self.0, (session, &settings), operation, text, is_relative).map(Rc::new)
        })
    }

    /// Like SQL's `SET`. A key that is not SQL's own changes the [`StreamEnv`].
    pub fn set(&self, key: &str, value: &str) -> Result<()> {
        self.apply(&mut self.0.session.borrow_mut(), key, value)
    }

    fn apply(&self, session: &mut Session, key: &str, value: &str) -> Result<()> {
        let key = match key {
            "table.exec.resource.default-parallelism" if value == "-1" => return Ok(()),
            "table.exec.resource.default-parallelism" => options::PARALLELISM_DEFAULT.key(),
            _ => key,
        };
        if key.starts_with("table.") || flott_hosts::Settings::default().set(key, value)? {
            session.settings.set(key, value)?;
            if let ("table.exec.batch-size", Ok(rows)) = (key, value.parse()) {
                self.env().configure(|job| job.settings.batch_size = rows);
            }
            return Ok(());
        }
        let mut one = Configuration::new();
        one.set(key, value)?;
        // The environment reads these keys only when it is made.
        let new = flott::env_with(one.clone())?.options();
        self.env().set(key, value).configure(|job| match () {
            _ if one.is_set(&options::RUNTIME_MODE) => job.mode = new.mode,
            _ if one.is_set(&options::PARALLELISM_DEFAULT) => job.parallelism = new.parallelism,
            _ if one.is_set(&options::PIPELINE_MAX_PARALLELISM) => job.max_parallelism = new.max_parallelism,
            _ if one.is_set(&options::OPERATOR_CHAINING_ENABLED) => job.chaining = new.chaining,
            _ if one.is_set(&options::WORKER_BATCH_SIZE) => job.settings.batch_size = new.settings.batch_size,
            _ if one.is_set(&options::AUTO_WATERMARK_INTERVAL) => {
                job.settings.watermark_interval_ms = new.settings.watermark_interval_ms
            }
            _ if one.is_set(&options::BUFFER_TIMEOUT_INTERVAL)
                || one.is_set(&options::BUFFER_TIMEOUT_ENABLED) =>
            {
                job.settings.buffer_timeout_ms = new.settings.buffer_timeout_ms
            }
            _ => {}
        });
        Ok(())
    }

    /// Registers a function for [`call`](super::call) and for SQL; see [`functions`](crate::functions).
    pub fn create_temporary_system_function(&self, name: &str, function: impl Into<Function>) -> Result<()> {
        self.0.session.borrow_mut().create_function(name, function)
    }

    /// Runs statements, and returns the outcome of the last. An `INSERT` or a query runs its job to the end.
    pub fn execute_sql(&self, sql: &str) -> Result<Outcome> {
        const NAME: &str = "execute_sql";
        let mut outcome = Outcome::default();
        for command in self.work(NAME, |session, _| session.parse(NAME, sql))? {
            self.work(NAME, |session, _| refuse_lasting_change(session, &command))?;
            outcome = match &command.action {
                Action::Quit => break,
                Action::Query(_) => self.sql_query(&command.text)?.execute()?.collect()?,
                Action::Writes(writes) => {
                    self.write(NAME, (writes, &command.text), true).map(|_| Outcome::default())?
                }
                _ => self.work(NAME, |session, _| self.command(session, &command))?,
            };
        }
        Ok(outcome)
    }

    fn command(&self, session: &mut Session, command: &Command) -> Result<Outcome> {
        let collector = Arc::new(Mutex::new(Collector::default()));
        match &command.action {
            Action::Set(Some((key, value))) => self.apply(session, key, value)?,
            Action::Reset(key) if !key.as_ref().is_some_and(|key| key.starts_with("table.")) => {
                return Err(ErrorCode::Unsupported
                    .error("RESET is supported only for a key that begins with 'table.'")
                    .with_remedy("SET the value"));
            }
            _ => _ = session.run_all(std::slice::from_ref(command), &(collector.clone() as SharedOutput))?,
        }
        Ok(std::mem::take(&mut lock(&collector).outcome))
    }

    /// A table or view of a catalog: `name`, `database.name` or `catalog.database.name`.
    pub fn from(&self, path: &str) -> Result<Table> {
        let sql = format!("SELECT * FROM {}", self.full_name("from", path)?);
        Ok(Table::of(self, self.step("from", Text::new(&sql), false)?))
    }

    pub(super) fn full_name(&self, operation: &str, path: &str) -> Result<String> {
        self.work(operation, |session, _| {
            let command = session.parse(operation, &format!("DROP VIEW {}", quoted_path(path)))?.pop();
            match command.map(|command| command.action) {
                Some(Action::Drop { name, .. }) => {
                    Ok(session.catalogs.current.object(Space::Relations, &name)?.quoted())
                }
                _ => Err(Error::user(format!("'{path}' is no name of a table"))),
            }
        })
    }

    /// The result of one `SELECT` or `VALUES`. It reads other [`Table`]s as [views](Self::create_temporary_view).
    pub fn sql_query(&self, sql: &str) -> Result<Table> {
        // Without its semicolon, so that it can stand in parentheses.
        let commands = self.work("sql_query", |session, _| session.parse("sql_query", sql))?;
        let sql = if let [one] = &commands[..] { &one.text } else { sql };
        let table = Table::of(self, self.step("sql_query", Text::new(sql), true)?);
        match table.repeated_name() {
            // The wildcard makes the names differ.
            Some(_) => table.derive("sql_query", Text::new("SELECT * FROM ").step(&table.step)),
            None => Ok(table),
        }
    }

    /// A table of constant rows. Each column has the common type of its values.
    pub fn from_values<R: IntoIterator<Item = Expr>>(
        &self,
        columns: impl IntoIterator<Item = impl AsRef<str>>,
        rows: impl IntoIterator<Item = R>,
    ) -> Result<Table> {
        let row = |row: R| Text::new("(").list(row.into_iter().map(Expr::text)).sql(")");
        let rows: Vec<Text> = rows.into_iter().map(row).collect();
        if rows.is_empty() {
            return Err(Error::user("from_values: there is no row").with_remedy("give at least one"));
        }
        let text = Text::new("SELECT * FROM (VALUES ").list(rows).sql(") AS t (").names(columns).sql(")");
        Table::of(self, self.step("from_values", text, false)?).with_distinct_names("from_values")
    }

    /// Lets SQL and [`from`](Self::from) read a table by a name.
    pub fn create_temporary_view(&self, path: &str, table: &Table) -> Result<()> {
        const NAME: &str = "create_temporary_view";
        self.work(NAME, |session, settings| {
            let model = format!("CREATE TEMPORARY VIEW {} AS SELECT 1", quoted_path(path));
            let Some(Action::Create(mut creation)) = session.parse(NAME, &model)?.pop().map(|one| one.action)
            else {
                return Err(Error::internal("CREATE VIEW was not parsed"));
            };
            if let NewObject::View(view) = &mut creation.object {
                *view.query = self.query_of(session, table)?;
            }
            creation.notes.query = table.step.sql();
            session.create(&creation, &settings)
        })
    }

    pub(super) fn query_of(&self, session: &Session, table: &Table) -> Result<flott_syntax::ast::Query> {
        match table.step.belongs_to(&self.0) {
            true => table.step.query(session),
            false => Err(Error::user("the table belongs to another table environment")
                .with_remedy("use one for a job")),
        }
    }
}

/// On a cluster each executor runs the program again, also after every failure. It must not drop or create what others see.
fn refuse_lasting_change(session: &Session, command: &Command) -> Result<()> {
    let catalogs = &session.catalogs;
    let of_object = |name| catalogs.current.object(Space::Relations, name).map(|path| path.database.catalog);
    let changed = match &command.action {
        Action::Create(creation) if creation.lifetime == Lifetime::Permanent => {
            vec![of_object(creation.name())?]
        }
        Action::Drop { name, lifetime: Lifetime::Permanent, .. }
        | Action::Rename { name, .. }
        | Action::AlterTable { name, .. }
        | Action::Call(name, _) => vec![of_object(name)?],
        Action::Partitions { name, .. } if !command.text.to_uppercase().starts_with("SHOW") => {
            vec![of_object(name)?]
        }
        Action::Database(name, what)
            if !matches!(what, Management::Describe { .. } | Management::ShowCreate) =>
        {
            vec![catalogs.current.other(name)?.catalog]
        }
        Action::Writes(writes) => {
            let created = writes.iter().filter_map(|write| match write {
                Write::Create(creation) if creation.lifetime == Lifetime::Permanent => Some(creation.name()),
                _ => None,
            });
            created.map(of_object).collect::<Result<_>>()?
        }
        _ => Vec::new(),
    };
    let lasts = |catalog: &&String| {
        let kind =
            catalogs.properties(catalog).ok().and_then(|mut properties| properties.options.remove("type"));
        kind.is_some_and(|kind| kind != "generic_in_memory")
    };
    match changed.iter().find(lasts) {
        Some(catalog) if !ProcessRole::of_this_process()?.is_alone() => Err(Error::user(format!(
            "a program on a cluster cannot change the catalog `{catalog}`, since each executor would do so again"
        ))
        .with_remedy("make the object TEMPORARY, or run this statement with `flott sql`")),
        _ => Ok(()),
    }
}
