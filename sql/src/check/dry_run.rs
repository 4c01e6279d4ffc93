//! A session that goes through statements without running them, and notes what it finds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use flott_planner::{OPAQUE, Survey};
use flott_schema::sync::lock;
use flott_schema::{Error, ErrorCode, ErrorKind, Result};
use flott_syntax::{
    Action, Command, NewObject, Position, Salvaged, Span, Write, substitute, unset_variables,
};
use flott_types::connector::TableConnector;

use super::connectors::{Complaint, Lenient, Log, UNKNOWN};
use super::finding::{Finding, Kind, Severity};
use super::{Script, catalogs, excerpts};
use crate::catalog::{Definition, Path, Resolver, Space};
use crate::ddl::{NewTables, first_insert};
use crate::output::{Collector, SharedOutput};
use crate::session::Session;
use crate::settings::Resolved;
use crate::statement::Statement;

/// Where a table and the keys of its options are written.
#[derive(Default)]
pub struct Origin {
    pub name: Option<Position>,
    pub keys: BTreeMap<String, Span>,
    /// What is wrong with its options, however it will be used.
    pub complaints: Vec<Complaint>,
}

pub struct DryRun {
    pub(super) session: Session,
    pub(super) real_connectors: Vec<Arc<dyn TableConnector>>,
    pub(super) log: Arc<Mutex<Log>>,
    /// By the labels of tables.
    pub(super) origins: BTreeMap<String, Origin>,
    /// Functions whose `CREATE` has an error, in lower case.
    pub(super) lost_functions: BTreeSet<String>,
    /// Objects that the current file may create again, because an earlier one has created them.
    pub(super) inherited: BTreeSet<(Space, Path)>,
    pub(super) created: BTreeSet<(Space, Path)>,
    /// The start of the current statement.
    pub(super) here: Span,
    found: Vec<Finding>,
    /// The lines of each text, for excerpts.
    lines: BTreeMap<usize, Vec<String>>,
    noted_tables: BTreeSet<Path>,
    has_quit: bool,
}

impl DryRun {
    pub fn new(mut session: Session) -> Self {
        let (log, real_connectors) = (Arc::default(), session.catalogs.connectors.clone());
        let lenient = real_connectors.iter().map(|real| Lenient::around(real.clone(), &log));
        session.catalogs.connectors = lenient.chain([Lenient::absent(UNKNOWN, &[], &log)]).collect();
        session.catalogs.dry_run = Some(catalogs::open);
        let of_flags =
            session.heard.replace(Mutex::default()).map(|heard| std::mem::take(&mut *lock(&heard)));
        let of_flags = of_flags
            .iter()
            .flatten()
            .map(|one| Finding::new(Kind::of(one, Kind::Caution), one, ("-D", 1, 1)));
        DryRun {
            session,
            real_connectors,
            log,
            origins: BTreeMap::new(),
            lost_functions: BTreeSet::new(),
            inherited: BTreeSet::new(),
            created: BTreeSet::new(),
            here: Span::empty(),
            found: of_flags.collect(),
            lines: BTreeMap::new(),
            noted_tables: BTreeSet::new(),
            has_quit: false,
        }
    }

    /// What was found since the last call.
    pub fn findings(&mut self) -> Vec<Finding> {
        std::mem::take(&mut self.found)
    }

    /// Returns the number of statements. A script that `is_own` may repeat the definitions of earlier ones.
    pub fn script(
        &mut self,
        Script { name, text }: &Script,
        variables: &BTreeMap<String, String>,
        is_own: bool,
    ) -> usize {
        let before = std::mem::take(&mut self.created);
        let parsed = text
            .as_ref()
            .map_err(Error::duplicate)
            .and_then(|text| self.parse(name, text, variables.clone()));
        let salvaged = parsed.unwrap_or_else(|error| {
            self.found.push(Finding::new(Kind::UnreadableFile, &error, (name, 1, 1)));
            Vec::new()
        });
        let (mut statements, mut follows_error) = (0, false);
        let last = salvaged.iter().rposition(|one| matches!(one, Salvaged::Whole(_)));
        for (at, one) in salvaged.into_iter().enumerate() {
            statements += usize::from(!follows_error || matches!(one, Salvaged::Whole(_)));
            follows_error = matches!(one, Salvaged::Error(_));
            match one {
                Salvaged::Error(error) => self.obstacle(&error, Kind::SyntaxError),
                _ if self.has_quit => {}
                Salvaged::Whole(command) => self.statement(command, Some(at) < last),
                Salvaged::Partial(command) => self.partial(command),
                Salvaged::Lost(defined, name) => self.stand_in(defined, &name),
                _ => {}
            }
        }
        self.inherited.extend(std::mem::replace(&mut self.created, before).into_iter().filter(|_| is_own));
        self.has_quit &= !is_own;
        statements
    }

    /// A variable without a value stays as it is written.
    fn parse(
        &mut self,
        name: &str,
        text: &str,
        mut variables: BTreeMap<String, String>,
    ) -> Result<Vec<Salvaged>> {
        let unset = unset_variables(text, &variables);
        variables.extend(unset.keys().map(|name| (name.to_string(), format!("${{{name}}}"))));
        let mut sources = lock(&self.session.catalogs.sources);
        let (number, salvaged) =
            (sources.next_number(), sources.salvage(name, &substitute(text, &variables)?)?);
        drop(sources);
        for (name, (line, column)) in unset {
            let error = ErrorCode::UnsetVariable
                .error(format!("${{{name}}} has no value"))
                .about(name)
                .with_remedy(format!("pass --var {name}=VALUE, or write $${{{name}}} to keep it"));
            self.say(Kind::UnknownName, &error, Some(Position { text: number, line, column }));
        }
        Ok(salvaged)
    }

    /// Notes a finding. Without a place, it is at the current statement.
    pub(super) fn say(&mut self, kind: Kind, error: &Error, place: Option<Position>) {
        let Some(place) = place.or(Position::at(self.here)) else { return };
        let sources = lock(&self.session.catalogs.sources);
        let (file, content) = sources.text(place.text).unwrap_or_default();
        let lines = self.lines.entry(place.text).or_insert_with(|| excerpts::lines(content));
        let (mut error, mut line) =
            (error.duplicate(), lines.get(place.line.saturating_sub(1)).cloned().unwrap_or_default());
        if kind == Kind::SyntaxError {
            let marked = |line: &str| line.chars().nth(place.column.saturating_sub(1));
            // A variable without a value has been reported.
            if line.chars().skip(place.column.saturating_sub(2)).take(3).collect::<String>().contains("${") {
                return;
            }
            line = excerpts::hide_rest(&line);
            if marked(&line) == Some('*') {
                let text = error
                    .label("expected")
                    .map_or("unexpected text".into(), |what| format!("expected {what}"));
                error = ErrorCode::SyntaxError.error(text);
            }
        }
        let excerpt = Some(place.excerpt(&line));
        self.found.push(Finding { excerpt, ..Finding::new(kind, &error, (file, place.line, place.column)) });
    }

    pub(super) fn obstacle(&mut self, error: &Error, otherwise: Kind) {
        let is_of_function =
            matches!(error.code(), ErrorCode::UnknownFunction | ErrorCode::UnknownTableFunction);
        let function = error.subject().filter(|_| is_of_function).and_then(|name| name.rsplit('.').next());
        if !function.is_some_and(|name| self.lost_functions.contains(&name.to_lowercase())) {
            self.say(Kind::of(error, otherwise), error, Position::of(error));
        }
    }

    /// Returns whether the statement can be planned.
    pub(super) fn surveyed(&mut self, survey: Survey) -> bool {
        survey.errors.iter().for_each(|error| self.obstacle(error, Kind::InvalidStatement));
        survey.is_clear()
    }

    /// Lets the session do what changes only its memory.
    pub(super) fn dispatch(&mut self, command: &Command) -> Result<()> {
        let output: SharedOutput = Arc::new(Mutex::new(Collector::default()));
        self.session.dispatch(command, &output, false).map(drop)
    }

    pub(super) fn statement(&mut self, mut command: Command, has_next: bool) {
        self.here = command.span;
        let settings = match self.session.settings.pairs().and_then(|pairs| {
            self.session.catalogs.configure(pairs);
            self.session.settings.resolve()
        }) {
            Ok(settings) => settings,
            Err(error) => return self.obstacle(&error, Kind::BadOption),
        };
        lock(&self.log).is_batch = settings.planner.is_batch;
        self.prepare(&mut command);
        match &command.action {
            Action::Quit => self.has_quit = true,
            Action::Query(_) | Action::Writes(_) => self.job(&command.action, &settings, Some(has_next)),
            Action::Explain(inner) | Action::ExplainRestore(_, inner) => self.job(inner, &settings, None),
            _ => self.manage(&command, &settings),
        }
        let heard = self.session.heard.as_ref().map(|heard| std::mem::take(&mut *lock(heard)));
        heard.iter().flatten().for_each(|one| self.say(Kind::of(one, Kind::Caution), one, None));
        let complaints = std::mem::take(&mut lock(&self.log).complaints);
        let hinted =
            BTreeMap::from_iter(if complaints.is_empty() { Vec::new() } else { command.option_keys() });
        for complaint in complaints {
            let in_hint = complaint
                .key
                .as_ref()
                .and_then(|key| hinted.get(key))
                .filter(|_| command.text.contains("/*+"));
            self.complain(&complaint, in_hint.copied(), Kind::of(&complaint.error, Kind::BadOption));
        }
    }

    fn complain(&mut self, Complaint { table, key, error }: &Complaint, in_hint: Option<Span>, kind: Kind) {
        let origin = self.origins.get(table);
        let of_key = in_hint.or_else(|| origin?.keys.get(key.as_ref()?).copied()).and_then(Position::at);
        // No option could make the connector do what the statement asks for.
        let is_unable = error.kind() != ErrorKind::Configuration
            && key.is_none()
            && matches!(error.code(), ErrorCode::WrongDirection | ErrorCode::Unsupported);
        let is_of_use = is_unable || error.code() == ErrorCode::InvalidLookup;
        let place = of_key.or(origin.filter(|_| !is_of_use).and_then(|origin| origin.name));
        // An option that a table has from LIKE is one obstacle, however many tables have it.
        let of_table = error.duplicate().at(format!("table '{table}'"));
        self.say(kind, if of_key.is_some() { error } else { &of_table }, place);
    }

    /// Warnings for the bad options of tables that no statement reads or writes. A run never looks at those.
    pub fn unused_tables(&mut self) -> Vec<Finding> {
        let used = std::mem::take(&mut lock(&self.log).used);
        let unused = self.origins.iter_mut().filter(|(table, _)| !used.contains(*table));
        let complaints: Vec<_> =
            unused.flat_map(|(_, origin)| std::mem::take(&mut origin.complaints)).collect();
        complaints.iter().for_each(|complaint| self.complain(complaint, None, Kind::UnusedTable));
        self.findings()
    }

    /// `has_next` is `None` for a job that is only explained.
    fn job(&mut self, action: &Action, settings: &Resolved, has_next: Option<bool>) {
        let first = self.found.len();
        self.plan(action, settings, has_next);
        // Planning ends at its first error, so each insert of a set then gets a plan of its own.
        if let Action::Writes(writes) = action
            && writes.len() > 1
            && self.found[first..].iter().any(|finding| finding.kind.severity() == Severity::Obstacle)
        {
            for write in writes.iter().filter(|write| !matches!(write, Write::Create(_))) {
                self.plan(&Action::Writes(vec![write.clone()]), settings, None);
            }
        }
    }

    fn plan(&mut self, action: &Action, settings: &Resolved, has_next: Option<bool>) {
        let (mut surveys, mut warnings) = (Vec::new(), Vec::new());
        let (catalogs, writes) =
            (&self.session.catalogs, if let Action::Writes(writes) = action { &writes[..] } else { &[] });
        let resolver = Resolver::new(catalogs);
        let planner = resolver.planner(settings);
        for write in writes {
            if let Write::Create(creation) = write
                && let NewObject::TableAs(_, query) = &creation.object
            {
                let survey = planner.survey_query(query);
                surveys.extend(
                    (survey.errors.is_empty() || planner.bind_query(query).is_err()).then_some(survey),
                );
            }
        }
        let is_clear = |surveys: &[Survey]| surveys.iter().all(Survey::is_clear);
        let mut plan = || {
            let tables = match is_clear(&surveys) {
                true => Some(NewTables::prepare(writes, catalogs, &resolver, settings, false)?),
                false => None,
            };
            for write in writes {
                surveys.push(match write {
                    Write::Insert(insert) => planner.survey_insert(insert, false),
                    Write::Overwrite(insert) => planner.survey_insert(insert, true),
                    Write::Create(_) if tables.is_none() => continue,
                    Write::Create(creation) => {
                        planner.survey_insert(&first_insert(creation, &planner)?, false)
                    }
                });
            }
            tables.filter(|_| has_next.is_some()).map(NewTables::keep).transpose()?;
            if let Action::Query(query) = action {
                surveys.push(planner.survey_query(query));
            }
            let bind = || Statement { action, text: "", resolver: &resolver }.bind(&settings.planner);
            // The binder gets over some errors by trying another reading, but a survey lists those too.
            if surveys.iter().any(|survey| !survey.errors.is_empty()) && bind().is_ok() {
                surveys.clear();
                if resolver.found().any(|found| is_open(&found.written.definition)) {
                    return Ok(());
                }
            }
            if is_clear(&surveys) {
                let plan = bind()?.plan()?;
                warnings = plan.placed_warnings();
                if has_next == Some(true) && !plan.is_bounded() && !self.session.is_detached {
                    warnings.push((None, ErrorCode::Caution.error(WAITS)));
                }
            }
            Ok(())
        };
        let planned: Result<()> = plan();
        let unknown = resolver.found().map(|found| &found.written).filter(|entry| is_open(&entry.definition));
        let unknown: Vec<_> = unknown.map(|entry| entry.path.clone()).collect();
        surveys.into_iter().for_each(|survey| _ = self.surveyed(survey));
        if let Err(error) = planned {
            self.obstacle(&error, Kind::InvalidStatement);
        }
        for (place, warning) in warnings {
            self.say(Kind::of(&warning, Kind::Caution), &warning, place.and_then(Position::at));
        }
        for path in unknown {
            let is_remote = catalogs::remote_type(&self.session.catalogs, &path.database.catalog)
                .is_some_and(|kind| kind != UNKNOWN);
            if is_remote && self.noted_tables.insert(path.clone()) {
                let text = format!("only its server knows the table {path}, so its columns are not checked");
                self.say(Kind::NotChecked, &ErrorCode::Caution.error(text), None);
            }
        }
        for write in writes.iter().filter(|_| has_next.is_some()) {
            if let Write::Create(creation) = write {
                self.stand_in(flott_syntax::Defined::Object(creation.kind()), creation.name());
            }
        }
    }
}

/// Whether it is a table that may have more columns.
fn is_open(definition: &Definition) -> bool {
    matches!(definition, Definition::Table(table) if table.columns.iter().any(|column| column.name.value == OPAQUE))
}

const WAITS: &str = "this job's input is endless, and later statements wait for it; to run INSERTs together, put them in \
    EXECUTE STATEMENT SET BEGIN ... END, or submit them with -d";
