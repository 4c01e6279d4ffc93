//! Tracks the owners of hidden files in a job that takes snapshots, and finds orphans.
//!
//! Every hidden file carries the name of a *lineage*: the successive writers across a job's restarts. A
//! lineage numbers its files, and a snapshot stores the lineage with its next number. Later files come from a
//! dead writer, for a snapshot that never completed, and their records are written again.

use std::path::Path;

use serde::{Deserialize, Serialize};

use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::key::stable_hash;
use flott_schema::Result;
use flott_schema::ids::JobId;

use super::folders::{children, remove_if_there, unique_token};

/// State of a writer; frozen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    /// The owning job. Another job that starts from the same snapshot leaves its files alone.
    pub job: JobId,
    /// Part of the names of hidden files.
    pub name: String,
    /// Number of the next file.
    pub next_number: u64,
}

impl Lineage {
    /// The lineage for a job that starts without state or from another job's snapshot; the same in every
    /// attempt. None of its files is in a snapshot yet.
    pub fn first(ctx: &OperatorContext) -> Self {
        let job = ctx.task.job;
        let name = format!("{:016x}", stable_hash(&(job, &*ctx.uid, ctx.task.subtask)));
        Lineage { job, name, next_number: 0 }
    }

    /// The lineage for a writer that has no state in the restored snapshot.
    pub fn fresh(ctx: &OperatorContext) -> Self {
        Lineage { job: ctx.task.job, name: unique_token(), next_number: 0 }
    }

    /// Encodes the lineage for a snapshot.
    pub fn encoded(&self) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        encode_value(self, &mut bytes)?;
        Ok(bytes)
    }

    /// Decodes a lineage from a snapshot.
    pub fn decoded(bytes: &[u8]) -> Result<Self> {
        decode_value(bytes)
    }

    /// Removes orphaned files in `folder`, recursively if `deep`.
    pub fn remove_leftovers(&self, folder: &Path, deep: bool) -> Result<()> {
        let mut folders = vec![folder.to_path_buf()];
        while let Some(folder) = folders.pop() {
            for child in children(&folder)? {
                if child.is_folder && deep {
                    folders.push(child.path);
                } else if !child.is_folder && self.is_leftover(&child.name.to_string_lossy()) {
                    remove_if_there(&child.path)?;
                }
            }
        }
        Ok(())
    }

    /// Whether `name` is a hidden file of this lineage that is not in the snapshot.
    fn is_leftover(&self, name: &str) -> bool {
        let number = name
            .strip_prefix('.')
            .and_then(|name| name.strip_suffix(&self.name))
            .and_then(|name| name.strip_suffix(".inprogress."))
            .and_then(|name| name.rsplit('-').next())
            .and_then(|number| number.parse::<u64>().ok());
        number.is_some_and(|number| number >= self.next_number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leftovers_are_hidden_files_of_the_lineage_from_its_next_number_on() {
        let lineage = Lineage { job: JobId(1), name: "aa".into(), next_number: 10 };
        for (name, expected) in [
            (".part-0-12345678-10.inprogress.aa", true),
            (".part-3-12345678-11.inprogress.aa", true),
            (".part-0-12345678-9.inprogress.aa", false),
            (".part-0-12345678-10.inprogress.bb", false),
            ("part-0-12345678-10", false),
            (".part-0-x.inprogress.aa", false),
        ] {
            assert_eq!(lineage.is_leftover(name), expected, "{name}");
        }
        assert_eq!(Lineage::decoded(&lineage.encoded().unwrap()).unwrap(), lineage);
    }

    #[test]
    fn the_form_in_snapshots_is_frozen() {
        let lineage = Lineage { job: JobId(0xfeed), name: "00ff".into(), next_number: 300 };
        crate::test_kit::check_frozen("writer of part files", &lineage);
    }
}
