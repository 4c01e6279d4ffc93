//! A session, and the order in which it runs the statements of a script.

use std::sync::{Arc, Mutex};

use flott::internal::ProcessRole;
use flott_dataflow::notices::printable;
use flott_schema::sync::lock;
use flott_schema::{Error, ErrorCode, ErrorKind, Result};
use flott_syntax::{Action, Command, Notes, located};
use flott_types::connector::TableConnector;

use super::ReadyJob;
use crate::catalog::{Catalogs, Database, Definition, Entry, Space};
use crate::functions::{Function, RUST};
use crate::jars::Jars;
use crate::output::{Collector, Outcome, SharedOutput};
use crate::secrets;
use crate::settings::Settings;

/// Catalogs and settings that last from one statement to the next.
pub struct Session {
    pub(crate) catalogs: Catalogs,
    pub(crate) settings: Settings,
    pub(crate) jars: Jars,
    /// The shell shows warnings and progress, and cancels jobs on Ctrl-C.
    pub(crate) is_shell: bool,
    pub(crate) is_detached: bool,
    /// From `--state`.
    pub(crate) state: Option<flott::internal::StateFolder>,
    /// Set for `--check` and the gateway, which collect warnings.
    pub(crate) heard: Option<Mutex<Vec<Error>>>,
}

impl Default for Session {
    fn default() -> Self {
        Self::new()
    }
}

/// Parsing and planning recurse over the statement.
pub(crate) fn on_large_stack<T: Send>(work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    std::thread::scope(|scope| {
        let thread =
            std::thread::Builder::new().name("flott-sql".into()).stack_size(flott_syntax::STACK_BYTES);
        let thread = thread.spawn_scoped(scope, work).map_err(|error| Error::io("the SQL thread", error))?;
        thread.join().unwrap_or_else(|_| Err(Error::internal("the SQL thread panicked; please report this")))
    })
}

/// The commands before `QUIT`.
fn wanted(commands: &[Command]) -> &[Command] {
    let end = commands.iter().position(|command| command.action == Action::Quit);
    &commands[..end.unwrap_or(commands.len())]
}

impl Session {
    /// A session without tables, configured by the process environment like any job.
    pub fn new() -> Self {
        let catalogs = Catalogs::default();
        Session {
            jars: Jars::new(catalogs.functions.clone()),
            catalogs,
            settings: Settings::default(),
            is_shell: false,
            is_detached: false,
            state: None,
            heard: None,
        }
    }

    /// Makes a connector, and its catalog if it has one, available. It replaces one of the same name.
    pub fn add_connector(&mut self, connector: Arc<dyn TableConnector>) {
        self.catalogs.connectors.retain(|other| other.name() != connector.name());
        self.catalogs.connectors.push(connector);
    }

    /// Runs each statement to its end in an embedded cluster, and returns one outcome for each. Stops at the
    /// first error; nothing runs if there is a syntax error. A result may take 1 GiB of memory.
    pub fn execute(&mut self, sql: &str) -> Result<Vec<Outcome>> {
        if !ProcessRole::of_this_process()?.is_alone() {
            return Err(Error::configuration(
                "a Session runs jobs in its own process; for a cluster, use `flott sql -m`",
            ));
        }
        let outcomes = on_large_stack(|| {
            let mut outcomes = Vec::new();
            for command in wanted(&self.parse("<sql>", sql)?) {
                let collector = Arc::new(Mutex::new(Collector::default()));
                self.run(command, &(collector.clone() as SharedOutput), false)?;
                outcomes.push(std::mem::take(&mut lock(&collector).outcome));
            }
            Ok(outcomes)
        });
        outcomes.map_err(|error| self.annotate(error))
    }

    /// Runs statements in order. Returns false at `QUIT`.
    pub(crate) fn run_all(&mut self, all: &[Command], output: &SharedOutput) -> Result<bool> {
        let commands = wanted(all);
        if matches!(ProcessRole::of_this_process()?, ProcessRole::Client(target) if target.is_detached())
            && let Some(query) = commands.iter().find(|one| matches!(one.action, Action::Query(_)))
        {
            let message =
                "-d does not wait for the rows of a SELECT: run it without -d, or INSERT them into a table";
            return Err(located(query.span, Error::configuration(message)));
        }
        for (index, command) in commands.iter().enumerate() {
            self.run(command, output, index + 1 < commands.len())?;
        }
        Ok(commands.len() == all.len())
    }

    fn run(&mut self, command: &Command, output: &SharedOutput, has_next: bool) -> Result<()> {
        let Some(job) = self.prepare(command, output, has_next)? else { return Ok(()) };
        job.run().map(|warnings| self.warn(warnings)).map_err(|error| match error.kind() {
            ErrorKind::Cancelled => error,
            _ => located(command.span, error),
        })
    }

    /// Runs a statement, or returns its job.
    pub(crate) fn prepare(
        &mut self,
        command: &Command,
        output: &SharedOutput,
        has_next: bool,
    ) -> Result<Option<ReadyJob>> {
        let job = flott_udf::with_linker(self.catalogs.functions.linker(), || {
            self.dispatch(command, output, has_next)
        });
        if let Some(hosts) = self.catalogs.functions.used_hosts() {
            hosts.end_planning();
        }
        job.map_err(|error| located(command.span, error))
    }

    /// Parses a script, which errors call `name`.
    pub(crate) fn parse(&self, name: &str, text: &str) -> Result<Vec<Command>> {
        lock(&self.catalogs.sources).commands(name, text)
    }

    /// Adds the place of an error and its line, without secrets.
    pub(crate) fn annotate(&self, error: Error) -> Error {
        lock(&self.catalogs.sources).annotate_masking(error, secrets::is_secret)
    }

    pub(crate) fn warn(&self, warnings: impl IntoIterator<Item = String>) {
        self.warn_of(warnings.into_iter().map(|text| ErrorCode::Caution.error(text)));
    }

    /// For warnings that have a specific code.
    pub(crate) fn warn_of(&self, warnings: impl IntoIterator<Item = Error>) {
        if let Some(heard) = &self.heard {
            lock(heard).extend(warnings);
        } else if self.is_shell {
            warnings.into_iter().for_each(|warning| eprintln!("warning: {}", printable(warning.message())));
        }
    }
}

impl Session {
    /// Registers a temporary system function; see [`functions`](crate::functions). It hides a built-in function of that
    /// name, and replaces an earlier one. Names ignore case.
    pub fn create_function(&mut self, name: &str, function: impl Into<Function>) -> Result<()> {
        let (function, path) = (function.into(), Database::system().path(Space::Functions, name));
        if name.is_empty() {
            return Err(Error::user("the name of a function is empty: choose one"));
        }
        function.check().map_err(|error| error.at(format!("function '{name}'")))?;
        self.catalogs.functions.add_rust(path.name.clone(), function);
        let mut notes = Notes::default();
        notes.language = Some(RUST.into());
        self.catalogs
            .temporary
            .put(Entry { is_temporary: true, ..Entry::new(path, Definition::Function(name.into()), notes) })
    }
}
