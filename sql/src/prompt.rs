//! The interactive prompt.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use flott_schema::Result;
use flott_syntax::{KEYWORDS, TYPE_NAMES, is_complete, substitute};
use flott_types::connector::TableConnector;
use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::FileHistory;
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use rustyline::{Behavior, CompletionType, Config, Context, Editor, Helper};

use crate::catalog::{Database, Resolver, Space};
use crate::output::SharedOutput;
use crate::printer::report;
use crate::secrets;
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
        if text.is_empty() {
            editor.set_helper(Some(Words::of(session)?));
        }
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
        if secrets::mask(&text) == text
            && editor.add_history_entry(text.trim_end())?
            && let Some(path) = &history
        {
            let _ = editor.append_history(path);
        }
        let statements = substitute(&text, variables).and_then(|text| session.parse("<prompt>", &text));
        match statements.and_then(|statements| session.run_all(&statements, output)) {
            Ok(true) => {}
            Ok(false) => return Ok(()),
            Err(error) => report(&session.annotate(error)),
        }
    }
}

fn is_ready(text: &str) -> bool {
    is_complete(text) || ["help", "quit", "exit"].iter().any(|word| text.trim().eq_ignore_ascii_case(word))
}

fn history_file() -> Option<PathBuf> {
    let folder = secrets::state_folder()?;
    // The editor makes the file itself private.
    std::fs::create_dir_all(&folder).ok()?;
    Some(folder.join("sql-history"))
}

/// The words that can end `text`.
pub fn completions(session: &Session, text: &str) -> Result<Vec<String>> {
    Ok(Words::of(session)?.complete(text, text.len(), &Context::new(&FileHistory::new()))?.1)
}

/// What Tab offers.
struct Words {
    /// Catalogs, and the current database's tables, views, columns and functions.
    names: BTreeSet<String>,
    /// The keys that each connector declares.
    options: BTreeMap<&'static str, Vec<&'static str>>,
}

impl Words {
    /// Asks no server, since the prompt would wait for it.
    fn of(session: &Session) -> Result<Self> {
        let (settings, catalogs) = (session.settings.resolve()?, &session.catalogs);
        let (current, mut names) = (&catalogs.current, catalogs.names().unwrap_or_default());
        let mut objects = catalogs.temporary.names(current)?;
        objects.extend(catalogs.temporary.names(&Database::system())?);
        if catalogs.is_near(&current.catalog) {
            names.extend(catalogs.store(&current.catalog)?.databases().unwrap_or_default());
            objects.extend(catalogs.objects(current).unwrap_or_default());
        }
        for (name, kind) in objects {
            // A file may be damaged, and a view may have lost its table.
            if Space::of(kind) == Space::Relations
                && let Ok(entry) = catalogs.relation(&current.path(Space::Relations, &name))
                && let Ok(columns) = Resolver::offline(catalogs).columns(&entry, &settings)
            {
                names.extend(columns.into_iter().map(|column| column.name));
            }
            names.insert(name);
        }
        names.retain(|name| name.chars().all(is_in_word));
        let keys = |connector: &Arc<dyn TableConnector>| {
            let used = connector.options().into_iter().flatten().filter(|spec| !spec.is_ignored());
            (connector.name(), used.map(|spec| spec.key.trim_end_matches('*')).collect())
        };
        Ok(Words { names, options: catalogs.connectors.iter().map(keys).collect() })
    }

    /// What can complete `typed`, a string that is still open after the text `before`.
    fn in_string(&self, before: &str, typed: &str) -> Vec<String> {
        let before: String = before.split_whitespace().collect();
        let words: BTreeSet<&str> = if before.ends_with("'connector'=") {
            self.options.keys().copied().collect()
        } else if before.ends_with(['(', ',']) {
            let named = before.rsplit_once("'connector'='").and_then(|(_, rest)| rest.split('\'').next());
            let groups = self.options.iter().filter(|(name, _)| named.is_none_or(|named| named == **name));
            groups.flat_map(|(_, keys)| keys.iter().copied()).chain(["connector"]).collect()
        } else {
            BTreeSet::new()
        };
        words.into_iter().filter(|word| word.starts_with(typed)).map(String::from).collect()
    }
}

fn is_in_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

impl Completer for Words {
    type Candidate = String;

    fn complete(&self, line: &str, end: usize, _: &Context) -> rustyline::Result<(usize, Vec<String>)> {
        if line[..end].matches('\'').count() % 2 == 1
            && let Some((before, typed)) = line[..end].rsplit_once('\'')
        {
            return Ok((end - typed.len(), self.in_string(before, typed)));
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tab_offers_connectors_and_their_options() {
        let words = Words::of(&Session::new()).unwrap();
        let offered =
            |line: &str| words.complete(line, line.len(), &Context::new(&FileHistory::new())).unwrap();
        assert_eq!(offered("WITH ('connecto").1, ["connector"]);
        assert_eq!(offered("WITH ('connector' = 'jd"), (21, vec!["jdbc".into()]));
        assert_eq!(offered("WITH ('connector' = 'jdbc',\n 'table-").1, ["table-name"]);
        assert!(offered("WITH ('connector' = 'print', 'table-").1.is_empty());
        assert!(offered("WITH ('url' = 'table-").1.is_empty());
    }
}
