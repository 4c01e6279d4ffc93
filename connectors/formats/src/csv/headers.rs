//! Compares the headers of a scan's files. One that is read by position may hide that a column has moved.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, OnceLock};

use flott_schema::sync::lock;

use super::head::letters;

/// Further names are not compared.
const NAMES_MAX: usize = 10_000;

#[derive(Clone, Copy)]
struct Use {
    column: Option<usize>,
    is_by_position: bool,
}

/// How each name of a header was read. The tasks of a process share it.
#[derive(Clone, Default)]
pub struct Headers {
    uses: Arc<Mutex<HashMap<String, Use>>>,
    /// Of a first line that may be a header.
    pub warning: Arc<OnceLock<()>>,
}

impl Headers {
    /// `positions` has the field of each column, unless the file is read by position.
    pub fn add(
        &self,
        header: &[String],
        positions: Option<&[usize]>,
        columns: &[String],
    ) -> Result<(), String> {
        let mut read_as = Vec::from_iter((0..header.len()).map(|at| positions.is_none().then_some(at)));
        positions.into_iter().flatten().zip(0..).for_each(|(field, column)| read_as[*field] = Some(column));
        let (keys, mut counts) =
            (Vec::from_iter(header.iter().map(|name| letters(name))), HashMap::<&str, usize>::new());
        keys.iter().for_each(|key| *counts.entry(key).or_default() += 1);
        let mut known = lock(&self.uses);
        let named = header.iter().zip(&keys).zip(read_as);
        for ((name, key), column) in
            named.filter(|((_, key), _)| !key.is_empty() && counts[key.as_str()] == 1)
        {
            let now =
                Use { column: column.filter(|at| *at < columns.len()), is_by_position: positions.is_none() };
            let shown =
                |one: Use| one.column.map_or("not at all".into(), |at| format!("as `{}`", columns[at]));
            match known.get(key) {
                Some(other) if other.column != now.column && (other.is_by_position || now.is_by_position) => {
                    return Err(format!(
                        "the header's \"{name}\" would be read {} here, but {} in another file; name the columns as the \
                         files do, give each header its own table, or read by position with 'csv.skip-lines' instead of 'csv.header'",
                        shown(now),
                        shown(*other)
                    ));
                }
                None if known.len() < NAMES_MAX => _ = known.insert(key.clone(), now),
                _ => {}
            }
        }
        Ok(())
    }
}
