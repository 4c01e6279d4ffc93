//! Reads the benchmark's files of Debezium envelopes.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;

use dbsp::utils::Tup2;
use dbsp::{DBData, ZSetHandle};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::Result;

/// Runs a transaction over the changes so far.
pub type Commit<'a> = &'a mut dyn FnMut() -> Result<()>;

#[derive(Deserialize)]
struct Envelope<T> {
    before: Option<T>,
    after: Option<T>,
}

/// Old rows are taken as they come, so the circuit stores no table by its primary key.
pub fn read<T: DeserializeOwned, R: DBData>(
    path: &Path,
    step: usize,
    (input, row): (&ZSetHandle<R>, fn(T) -> R),
    commit: Commit,
) -> Result<()> {
    let mut file = BufReader::with_capacity(1 << 18, File::open(path)?);
    let (mut line, mut changes, mut lines) = (String::new(), Vec::new(), 0);
    while file.read_line(&mut line)? > 0 {
        let Envelope { before, after } = sonic_rs::from_str(&line)?;
        changes.extend(before.map(|old| Tup2(row(old), -1)));
        changes.extend(after.map(|new| Tup2(row(new), 1)));
        line.clear();
        lines += 1;
        if lines % step == 0 {
            input.append(&mut changes);
            commit()?;
        }
    }
    input.append(&mut changes);
    commit()
}
