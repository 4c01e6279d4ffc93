//! Compares the headers of a scan's files. One that is read by position may hide that a column has moved.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, OnceLock};

use flott_dataflow::key::stable_hash;
use flott_dataflow::notices;
use flott_schema::sync::lock;

use super::head::letters;

/// Further names are not compared.
const NAMES_MAX: usize = 10_000;

#[derive(Clone, Copy)]
struct Use {
    column: Option<usize>,
    /// A hash of the header's names in any order, if its file is read by position.
    among: Option<u64>,
}

/// How each name of a header was read. The tasks of a process share it.
#[derive(Clone, Default)]
pub struct Headers {
    uses: Arc<Mutex<HashMap<String, Use>>>,
    warning: Arc<OnceLock<()>>,
}

impl Headers {
    /// Gives only the scan's first warning.
    pub fn warn(&self, text: &str) {
        self.warning.get_or_init(|| notices::say(text));
    }

    /// `positions` has the field of each column, unless the file is read by position.
    pub fn add(
        &self,
        header: &[String],
        positions: Option<&[usize]>,
        columns: &[String],
    ) -> Result<(), String> {
        let mut read_as = Vec::from_iter((0..header.len()).map(|at| positions.is_none().then_some(at)));
        positions.into_iter().flatten().zip(0..).for_each(|(field, column)| read_as[*field] = Some(column));
        let keys = Vec::from_iter(header.iter().map(|name| letters(name)));
        let mut counts = BTreeMap::<&str, usize>::new();
        keys.iter().for_each(|key| *counts.entry(key).or_default() += 1);
        let among = positions.is_none().then(|| stable_hash(&Vec::from_iter(counts.keys().copied())));
        let shown = |one: Use| one.column.map_or("not at all".into(), |at| format!("as `{}`", columns[at]));
        let (mut known, named) = (lock(&self.uses), header.iter().zip(&keys).zip(read_as));
        for ((name, key), column) in
            named.filter(|((_, key), _)| !key.is_empty() && counts[key.as_str()] == 1)
        {
            let now = Use { column: column.filter(|at| *at < columns.len()), among };
            match known.get(key) {
                Some(other) if other.column != now.column && other.among.or(among).is_some() => {
                    let problem = format!(
                        "the header's \"{name}\" is read {} in one file, but {} in another; name the columns as the files do, \
                         give each header its own table, or read by position with 'csv.skip-lines' instead of 'csv.header'",
                        shown(now),
                        shown(*other)
                    );
                    // Names may shift on purpose, as in `id,Jan,Feb` and `id,Feb,Mar`.
                    match other.among.zip(among) {
                        Some((one, other)) if one != other => self.warn(&problem),
                        _ => return Err(problem),
                    }
                }
                None if known.len() < NAMES_MAX => _ = known.insert(key.clone(), now),
                _ => {}
            }
        }
        Ok(())
    }
}
