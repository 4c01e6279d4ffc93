//! The thread of a session. It runs statements in order, and gives the last job of each request a thread of its own.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use flott::internal::storage;
use flott_dataflow::function::catch_panic;
use flott_schema::job::OWNER_KEY;
use flott_schema::sync::lock;
use flott_schema::{Error, Result};
use flott_syntax::{Action, Command, Write, is_complete, located};
use serde::Deserialize;
use tokio::sync::oneshot;

use super::operation::{Buffer, Operation, Status};
use super::{Answer, Refusal, refusal};
use crate::confinement::Confinement;
use crate::output::{Collector, SharedOutput};
use crate::session::{ReadyJob, Session, is_client};
use crate::settings::{DML_SYNC, Pairs};
use crate::show;

const MAILBOX_MAX: usize = 64;
/// How long a request waits for the session's thread.
pub const WAIT_MAX: Duration = Duration::from_secs(120);
/// Flink's client reads more lines if an error has these words.
const INCOMPLETE: &str = "Encountered \"<EOF>\"";

/// How each session begins.
pub struct Template {
    pub settings: Pairs,
    /// Names and texts.
    pub scripts: Vec<(String, String)>,
    /// One program has the gateway to itself.
    pub is_private: bool,
    /// For users of the role `sql`.
    pub folders: Vec<String>,
}

/// The user of a session.
#[derive(Default)]
pub struct Caller {
    pub name: String,
    pub is_confined: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Request {
    pub statement: String,
    execution_timeout: Option<i64>,
    execution_config: Option<BTreeMap<String, String>>,
    /// A query at the end is only planned.
    #[serde(default)]
    plan_only: bool,
    /// For a private gateway: its client's, from which relative paths start.
    working_directory: Option<PathBuf>,
    /// For a private gateway: chosen by its client.
    pub operation_handle: Option<String>,
    #[serde(skip)]
    pub refuses_jobs: bool,
}

impl Request {
    pub fn timeout(&self) -> Option<Duration> {
        self.execution_timeout.filter(|ms| *ms > 0).map(|ms| Duration::from_millis(ms as u64))
    }
}

/// The thread ends when this is dropped.
pub struct Mailbox(SyncSender<Box<dyn FnOnce(&mut Runner) + Send>>);

fn guarded<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_panic(work).unwrap_or_else(|panic| {
        Err(Error::internal(format!("the statement panicked: {panic}; please report this")))
    })
}

pub fn busy() -> Refusal {
    Refusal::new(503, "the session is busy with earlier statements; wait for them, or cancel them".into())
}

async fn received<T>(answer: oneshot::Receiver<Result<T>>) -> Answer<T> {
    tokio::time::timeout(WAIT_MAX, answer).await.ok().and_then(Result::ok).ok_or_else(busy)?.map_err(refusal)
}

impl Mailbox {
    pub async fn open(template: Arc<Template>, caller: Caller, properties: Pairs) -> Answer<Self> {
        let ((sender, tasks), (opened, answer)) = (sync_channel(MAILBOX_MAX), oneshot::channel());
        let mailbox = Mailbox(sender);
        let thread =
            std::thread::Builder::new().name("flott-session".into()).stack_size(flott_syntax::STACK_BYTES);
        let spawned = thread.spawn(move || match guarded(|| Runner::new(&template, &caller, properties)) {
            Ok(mut runner) => {
                let _ = opened.send(Ok(()));
                tasks.iter().for_each(|task| task(&mut runner));
            }
            Err(error) => drop(opened.send(Err(error))),
        });
        spawned.map_err(|error| Refusal::new(503, format!("cannot start the session's thread: {error}")))?;
        received(answer).await.map(|()| mailbox)
    }

    pub async fn ask<T: Send + 'static>(
        &self,
        question: impl FnOnce(&Session) -> Result<T> + Send + 'static,
    ) -> Answer<T> {
        let (reply, answer) = oneshot::channel();
        self.0
            .try_send(Box::new(move |runner| drop(reply.send(guarded(|| question(&runner.session))))))
            .map_err(|_| busy())?;
        received(answer).await
    }

    pub fn execute(&self, request: Request, operation: Arc<Operation>) -> Answer<()> {
        self.0.try_send(Box::new(move |runner| runner.execute(&request, operation))).map_err(|_| busy())
    }
}

pub struct Runner {
    session: Session,
    is_private: bool,
    /// The operations whose jobs were running when the last request began, or have started since.
    jobs: Vec<Weak<Operation>>,
}

fn is_query(command: &Command) -> bool {
    matches!(command.action, Action::Query(_))
}

/// Whether later errors may point into its text.
fn is_definition(command: &Command) -> bool {
    match &command.action {
        Action::Writes(writes) => writes.iter().any(|write| matches!(write, Write::Create(_))),
        action => !action.is_plain() && !matches!(action, Action::Explain(_)),
    }
}

fn refuse_jobs(commands: &[Command]) -> Result<()> {
    match commands.iter().find(|command| is_query(command) || matches!(command.action, Action::Writes(_))) {
        Some(job) => Err(located(
            job.span,
            Error::user("a session is configured with definitions and SET, not with a job"),
        )),
        None => Ok(()),
    }
}

fn discarded() -> SharedOutput {
    Arc::new(Mutex::new(Collector::default()))
}

impl Runner {
    pub fn new(template: &Template, caller: &Caller, mut properties: Pairs) -> Result<Self> {
        let mut runner =
            Runner { session: Session::new(), is_private: template.is_private, jobs: Vec::new() };
        runner.session.catalogs.confinement =
            caller.is_confined.then(|| Confinement::new(&caller.name, &template.folders));
        // Flink's clients send their whole configuration, and JDBC tools a login.
        properties
            .retain(|(key, _)| runner.check_key(key).is_ok() && !["user", "password"].contains(&&**key));
        properties.extend((!template.is_private).then(|| (OWNER_KEY.into(), caller.name.clone())));
        let session = &mut runner.session;
        // The scripts are the administrator's.
        let confinement = session.catalogs.confinement.take();
        (session.heard, session.is_detached) = (Some(Mutex::default()), true);
        session.settings.initial = [&template.settings[..], &properties].concat();
        session.settings.resolve()?;
        for (name, text) in &template.scripts {
            let commands =
                session.parse(name, text).and_then(|commands| refuse_jobs(&commands).map(|()| commands));
            commands
                .and_then(|commands| session.run_all(&commands, &discarded()))
                .map_err(|error| session.annotate(error))?;
        }
        session.catalogs.confinement = confinement;
        Ok(runner)
    }

    /// Logins belong to the whole process, which sessions share.
    fn check_key(&self, key: &str) -> Result<()> {
        self.session
            .catalogs
            .confinement
            .iter()
            .try_for_each(|confinement| confinement.check_setting(key))?;
        if key == OWNER_KEY {
            return Err(Error::user("a job's owner is the user of its session"));
        }
        match !self.is_private
            && (storage::is_key(key) || key.starts_with("security.") || key.starts_with("rest."))
        {
            true => Err(Error::user(format!("all sessions share '{key}'"))
                .with_remedy("set it in the gateway's configuration")),
            false => Ok(()),
        }
    }

    /// The jobs in this process open relative paths for as long as they run.
    fn change_directory(&self, folder: &Path) -> Result<()> {
        if !self.jobs.is_empty() && !is_client()? && std::env::current_dir()? != folder {
            return Err(Error::user("a running job needs the former working directory")
                .with_remedy("change back, cancel the job, or open another connection"));
        }
        std::env::set_current_dir(folder).map_err(|error| Error::io(folder.display(), error))
    }

    fn execute(&mut self, request: &Request, operation: Arc<Operation>) {
        self.jobs.retain(|job| {
            job.upgrade().is_some_and(|job| job.status() == Status::Running || job.is_in_background())
        });
        let (text, mut defines) = (lock(&self.session.catalogs.sources).next_number(), false);
        let last = guarded(|| {
            let commands = self.parse(request)?;
            defines = commands.iter().any(is_definition);
            self.run_script(&commands, request, &operation)
        });
        let last = last.map_err(|error| self.session.annotate(error));
        if !defines {
            lock(&self.session.catalogs.sources).forget(text);
        }
        let started = match last {
            Ok(Some(job)) => {
                self.jobs.push(Arc::downgrade(&operation));
                start(job, operation.clone())
            }
            Ok(None) if !operation.has_result() => {
                operation.describe(|about| about.is_plain_success = true);
                return operation.ended(show::answer(Vec::new(), &output_of(&operation)));
            }
            Ok(None) => return operation.ended(Ok(())),
            Err(error) => Err(error),
        };
        if started.is_err() {
            operation.ended(started);
        }
    }

    fn parse(&self, Request { statement, refuses_jobs, .. }: &Request) -> Result<Vec<Command>> {
        let commands = self.session.parse("<sql>", statement).map_err(|error| {
            match is_complete(&format!("{statement}\n;")) {
                true => error,
                false => {
                    let error = self.session.annotate(error);
                    error.reworded(format!("{error}\n{INCOMPLETE}"))
                }
            }
        })?;
        if let Some(query) = commands.iter().rev().skip(1).rfind(|command| is_query(command)) {
            return Err(located(
                query.span,
                Error::user("only the last statement may be a query").with_remedy("run this one by itself"),
            ));
        }
        if *refuses_jobs { refuse_jobs(&commands).map(|()| commands) } else { Ok(commands) }
    }

    /// Returns the job of the last statement.
    fn run_script(
        &mut self,
        commands: &[Command],
        request: &Request,
        operation: &Arc<Operation>,
    ) -> Result<Option<ReadyJob>> {
        if let Some(folder) = request.working_directory.as_ref().filter(|_| self.is_private) {
            self.change_directory(folder)?;
        }
        for (at, command) in commands.iter().enumerate().take_while(|_| operation.status() == Status::Running)
        {
            let is_last = at + 1 == commands.len();
            let output = if is_last { output_of(operation) } else { discarded() };
            let prepared = self.prepare(command, request, &output);
            let warnings = self.session.heard.iter().flat_map(|heard| std::mem::take(&mut *lock(heard)));
            // Only the shell ignores this key.
            operation.describe(|about| {
                about.warnings.extend(
                    warnings
                        .filter(|warning| warning.subject() != Some(DML_SYNC))
                        .map(|warning| warning.to_string()),
                )
            });
            let Some(job) = prepared?.filter(|job| operation.adopt(&job.control)) else { continue };
            operation
                .describe(|about| (about.is_query, about.is_bounded) = (is_query(command), job.is_bounded));
            if let Some(heading) = job.heading().filter(|_| request.plan_only) {
                operation.describe(|about| about.query = Some(command.text.clone()));
                lock(&output).begin(heading.clone())?;
            } else if is_last {
                operation.describe(|about| about.is_last_job = true);
                return Ok(Some(job));
            } else if job.is_bounded || job.control.is_detached && is_client()? {
                run(job, operation).map_err(|error| located(command.span, error))?;
            } else {
                let message = "this job is endless, so later statements would never run; run it by itself, or use a statement set";
                return Err(located(command.span, Error::user(message)));
            }
        }
        Ok(None)
    }

    fn prepare(
        &mut self,
        command: &Command,
        request: &Request,
        output: &SharedOutput,
    ) -> Result<Option<ReadyJob>> {
        if let Some(confinement) = &self.session.catalogs.confinement {
            confinement.check(command).map_err(|error| located(command.span, error))?;
        }
        match &command.action {
            Action::Quit => {
                return Err(located(
                    command.span,
                    Error::user("QUIT is a command of the shell").with_remedy("remove it"),
                ));
            }
            Action::Set(Some((key, _))) => {
                self.check_key(key).map_err(|error| located(command.span, error))?
            }
            _ => {}
        }
        if matches!(command.action, Action::Set(_) | Action::Reset(_)) {
            return self.session.prepare(command, output, false);
        }
        let mut own = self.session.settings.clone();
        for (key, value) in request.execution_config.iter().flatten() {
            self.check_key(key).and_then(|()| own.set(key, value))?;
        }
        let is_sync =
            own.resolve()?.engine.text(DML_SYNC).is_some_and(|flag| flag.eq_ignore_ascii_case("true"));
        let lasting = std::mem::replace(&mut self.session.settings, own);
        let prepared = guarded(|| self.session.prepare(command, output, false));
        self.session.settings = lasting;
        let Some(mut job) = prepared? else { return Ok(None) };
        // Without a cluster, nobody could find out later how a bounded job has ended.
        job.control.is_detached = !is_sync && !is_query(command) && (is_client()? || !job.is_bounded);
        job.control.is_served = true;
        Ok(Some(job))
    }
}

fn output_of(operation: &Arc<Operation>) -> SharedOutput {
    Arc::new(Mutex::new(Buffer(operation.clone())))
}

fn answer_with_job(control: &flott::internal::JobControl, operation: &Arc<Operation>) -> Result<()> {
    show::names("job id", control.job().map(|job| job.to_string()), &output_of(operation))
}

fn run(job: ReadyJob, operation: &Operation) -> Result<()> {
    let (control, ran) = (job.control.clone(), job.run());
    let Some(id) = control.job() else { return ran.map(drop) };
    tracing::info!(operation = operation.handle, job = %id, "job");
    let (warnings, goes_on) = (ran?, control.is_detached && is_client()?);
    operation.describe(|about| {
        about.warnings.extend(warnings);
        about.detached.extend(goes_on.then(|| id.to_string()));
    });
    Ok(())
}

fn start(job: ReadyJob, operation: Arc<Operation>) -> Result<()> {
    let (control, own) = (job.control.clone(), operation.clone());
    let is_in_background = control.is_detached && !is_client()?;
    let thread = std::thread::Builder::new().name("flott-job".into()).stack_size(flott_syntax::STACK_BYTES);
    let thread = thread.spawn(move || {
        let control = job.control.clone();
        own.ended(guarded(|| {
            run(job, &own)?;
            if own.has_result() { Ok(()) } else { answer_with_job(&control, &own) }
        }));
    })?;
    if is_in_background {
        // Only the log tells of a later failure, so wait a moment for those of a wrong address or path.
        let began = std::time::Instant::now();
        while !thread.is_finished()
            && began.elapsed() < if control.job().is_some() { Duration::from_secs(1) } else { WAIT_MAX }
        {
            std::thread::sleep(Duration::from_millis(10));
        }
        if control.job().is_none() && !thread.is_finished() {
            operation.abort(Status::Timeout, "the job did not start in time");
        }
        answer_with_job(&control, &operation)?;
        operation.answered();
    }
    Ok(())
}
