//! Parses the stored definitions of a catalog.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use flott_schema::sync::lock;
use flott_schema::{Error, Result};
use flott_syntax::{Command, Sources};

use super::entry::Entry;
use super::names::{Database, Path};

pub struct Statements {
    sources: Arc<Mutex<Sources>>,
    /// The last statement of each object. The session keeps every text that is parsed.
    parsed: Mutex<BTreeMap<String, (String, Vec<Command>)>>,
}

impl Statements {
    pub fn new(sources: Arc<Mutex<Sources>>) -> Self {
        Statements { sources, parsed: Mutex::default() }
    }

    /// `home` is that of a view.
    pub fn entry(&self, path: &Path, sql: String, home: Option<Database>) -> Result<Entry> {
        let (mut parsed, name) = (lock(&self.parsed), path.to_string());
        if parsed.get(&name).is_none_or(|(old, _)| *old != sql) {
            let commands = lock(&self.sources).commands(&name, &sql)?;
            parsed.insert(name.clone(), (sql, commands));
        }
        Entry::parsed(path.clone(), &parsed[&name].1, home)
    }
}

/// Refuses to store a statement that could not be read again.
pub fn check(path: &Path, sql: &str) -> Result<()> {
    let refuse = |error| Error::user(format!("the definition of {path} cannot be stored: {error}"));
    Sources::default().commands("", sql).map(drop).map_err(refuse)
}
