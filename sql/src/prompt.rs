//! The interactive prompt.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use flott_schema::Result;
use flott_syntax::{KEYWORDS, TYPE_NAMES, is_complete, mask_secrets, substitute};
use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::FileHistory;
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use rustyline::{Behavior, CompletionType, Config, Context, Editor, Helper};

use crate::output::SharedOutput;
use crate::printer::report;
use crate::session::Session;

const HISTORY_ENTRIES: usize = 1000;

pub fn run(session: &mut Session, variables: &BTreeMap<String, String>, output: &SharedOutput) -> Result<()> {
    let config = Config::builder().max_history_size(HISTORY_ENTRIES)?.completion_type(CompletionType::List);
    let mut editor =
        Editor::<Words, FileHistory>::with_config(config.behavior(Behavior::PreferTerm).build())?;
    // The prompt works without a history file.
    let history = history_file();
    if let Some(path) = &history {
        let _ = editor.load_history(path);
    }
    eprintln!(
        "Flott SQL {}. End statements with a semicolon. HELP lists them; Ctrl-D quits.",
        env!("CARGO_PKG_VERSION")
    );
    let mut text = String::new();
    loop {
        editor.set_helper(Some(Words::of(session)?));
        match editor.readline(if text.is_empty() { "Flott SQL> " } else { "         > " }) {
            Ok(line) => text.extend([&line, "\n"]),
            Err(ReadlineError::Interrupted) => text.clear(),
            Err(ReadlineError::Eof) => return Ok(()),
            Err(error) => return Err(error.into()),
        }
        // Terminals without line editing return single lines.
        if !is_ready(&text) {
            continue;
        }
        let text = std::mem::take(&mut text);
        if mask_secrets(&text) == text
            && editor.add_history_entry(text.trim_end())?
            && let Some(path) = &history
        {
            let _ = editor.append_history(path);
        }
        let statements =
            substitute(&text, variables).and_then(|text| session.sources.parse("<prompt>", &text));
        match statements.and_then(|statements| session.run_all(&statements, output)) {
            Ok(true) => {}
            Ok(false) => return Ok(()),
            Err(error) => report(&session.sources.annotate(error)),
        }
    }
}

fn is_ready(text: &str) -> bool {
    is_complete(text) || ["help", "quit", "exit"].iter().any(|word| text.trim().eq_ignore_ascii_case(word))
}

fn history_file() -> Option<PathBuf> {
    let state = std::env::var_os("XDG_STATE_HOME").filter(|path| !path.is_empty()).map(PathBuf::from);
    let folder = state.or_else(|| Some(std::env::home_dir()?.join(".local/state")))?.join("flott");
    // The editor makes the file itself private.
    std::fs::create_dir_all(&folder).ok()?;
    Some(folder.join("sql-history"))
}

/// What Tab offers.
struct Words {
    /// Tables, views and their columns.
    names: BTreeSet<String>,
}

impl Words {
    fn of(session: &Session) -> Result<Self> {
        let settings = session.settings.resolve()?;
        let mut names: BTreeSet<_> = session.catalog.functions.keys().cloned().collect();
        for (name, entry) in &session.catalog.entries {
            // A view may have lost its table.
            let columns = session.planner(&settings).columns(entry.object()).unwrap_or_default();
            names.extend(columns.into_iter().map(|column| column.name).chain([name.clone()]));
        }
        names.retain(|name| name.chars().all(is_in_word));
        Ok(Words { names })
    }
}

fn is_in_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

impl Completer for Words {
    type Candidate = String;

    fn complete(&self, line: &str, end: usize, _: &Context) -> rustyline::Result<(usize, Vec<String>)> {
        let start = line[..end].trim_end_matches(is_in_word).len();
        let typed = &line[start..end];
        if typed.is_empty() {
            return Ok((start, Vec::new()));
        }
        let is_lower = typed.ends_with(char::is_lowercase) || typed.starts_with(char::is_lowercase);
        let keywords =
            KEYWORDS.split(' ').chain(TYPE_NAMES.split(' ')).chain(flott_planner::function_names());
        let keywords = keywords.filter_map(|word| word.strip_prefix(&typed.to_uppercase()));
        let keywords = keywords
            .map(|rest| typed.to_string() + &if is_lower { rest.to_lowercase() } else { rest.into() });
        let names = self.names.iter().filter(|name| name.starts_with(typed)).cloned();
        Ok((start, BTreeSet::from_iter(names.chain(keywords)).into_iter().collect()))
    }
}

impl Validator for Words {
    fn validate(&self, context: &mut ValidationContext) -> rustyline::Result<ValidationResult> {
        Ok(if is_ready(context.input()) {
            ValidationResult::Valid(None)
        } else {
            ValidationResult::Incomplete
        })
    }
}

impl Hinter for Words {
    type Hint = String;
}

impl Highlighter for Words {}

impl Helper for Words {}
