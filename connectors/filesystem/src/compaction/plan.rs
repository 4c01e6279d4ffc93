//! Which files become one. That depends only on the committables, so each attempt of a commit finds the same groups.

use std::collections::BTreeMap;

use flott_connector_base::options::Options;
use flott_connectors::file_sink::FileCommittable;
use flott_schema::Result;
use serde::{Deserialize, Serialize};

use crate::target::name_of;

/// Files in one merge.
const GROUP_FILES_MAX: usize = 4096;

#[derive(Clone, Copy)]
pub struct Compaction {
    pub file_bytes: u64,
    pub delay_ms: i64,
    pub(crate) average_bytes: u64,
    pub(crate) is_ordered: bool,
}

impl Compaction {
    pub fn new(options: &Options<'_>, rolled_bytes: u64, is_ordered: bool) -> Result<Option<Self>> {
        let compaction = Compaction {
            file_bytes: options.bytes("compaction.file-size")?.unwrap_or(rolled_bytes),
            delay_ms: options.millis("compaction.max-delay")?.unwrap_or(0),
            average_bytes: options.bytes("compaction.small-files.avg-size")?.unwrap_or(16 << 20),
            is_ordered,
        };
        Ok(options.flag("auto-compaction")?.then_some(compaction))
    }
}

/// How files are merged. Stored in snapshots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Rule {
    /// Equal for files with the same columns and format.
    pub layout: u64,
    pub(crate) file_bytes: u64,
    /// A folder's files are merged if their average is less.
    pub(crate) average_bytes: u64,
    /// Whether only consecutive files of one writer are merged.
    pub(crate) is_ordered: bool,
}

/// A complete, hidden file. Stored in snapshots.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    pub file: FileCommittable,
    pub bytes: u64,
    pub rule: Rule,
    /// Whether it is from a snapshot, so that another run of the job may have committed it.
    pub may_be_gone: bool,
}

impl Written {
    /// A file that is not merged.
    pub fn alone(file: FileCommittable) -> Self {
        Written { file, bytes: 0, rule: Rule::default(), may_be_gone: false }
    }

    /// Its writer and number, from `part-TASK-TOKEN-NUMBER.SUFFIX`.
    fn origin(&self) -> (String, u64) {
        let name = name_of(&self.file.finished);
        let (writer, number) =
            name.split('.').next().and_then(|stem| stem.rsplit_once('-')).unwrap_or_default();
        (writer.into(), number.parse().unwrap_or(0))
    }
}

/// Each group becomes one file.
pub fn groups(mut files: Vec<Written>) -> Vec<Vec<Written>> {
    files.sort_by_cached_key(Written::origin);
    let mut alike = BTreeMap::<_, Vec<Written>>::new();
    for file in files {
        let folder = file.file.in_progress.parent().map(ToOwned::to_owned);
        alike
            .entry((folder, file.rule, file.rule.is_ordered.then(|| file.origin().0)))
            .or_default()
            .push(file);
    }
    let mut groups = Vec::new();
    for ((_, rule, _), files) in alike {
        let average = files.iter().map(|file| file.bytes).sum::<u64>() / files.len() as u64;
        let (mut open, mut bytes) = (Vec::new(), 0);
        for file in files {
            if average >= rule.average_bytes || file.bytes >= rule.file_bytes && !rule.is_ordered {
                groups.push(vec![file]);
                continue;
            }
            if !open.is_empty() && (bytes + file.bytes > rule.file_bytes || open.len() == GROUP_FILES_MAX) {
                groups.push(std::mem::take(&mut open));
                bytes = 0;
            }
            bytes += file.bytes;
            open.push(file);
        }
        groups.extend((!open.is_empty()).then_some(open));
    }
    groups
}

#[cfg(test)]
mod tests {
    use flott_dataflow::codec::{decode_value, encode_value};

    use super::*;
    use crate::commit::Prepared;

    const RULE: Rule = Rule { layout: 7, file_bytes: 100, average_bytes: u64::MAX, is_ordered: false };

    fn written(folder: &str, name: &str, bytes: u64, rule: Rule) -> Written {
        let (in_progress, finished) =
            (format!("{folder}/.{name}").into(), format!("{folder}/{name}.csv").into());
        let file = FileCommittable { in_progress, finished, replace: false, superseded: Vec::new() };
        Written { file, bytes, rule, may_be_gone: false }
    }

    fn sizes(rule: Rule, files: &[(&str, &str, u64)]) -> Vec<Vec<u64>> {
        let files: Vec<_> =
            files.iter().map(|(folder, name, bytes)| written(folder, name, *bytes, rule)).collect();
        let found = groups(files.clone());
        assert_eq!(found, groups(files.into_iter().rev().collect()), "the order of arrival must not count");
        found.iter().map(|group| group.iter().map(|file| file.bytes).collect()).collect()
    }

    #[test]
    fn small_files_of_a_folder_are_packed_up_to_the_size() {
        let files = [
            ("a", "p-0-9", 40),
            ("a", "p-0-10", 200),
            ("a", "p-0-11", 50),
            ("a", "p-1-0", 10),
            ("a", "p-1-1", 5),
            ("b", "p-0-1", 1),
        ];
        assert_eq!(sizes(RULE, &files), [vec![200], vec![40, 50, 10], vec![5], vec![1]]);
        let ordered = Rule { is_ordered: true, ..RULE };
        assert_eq!(sizes(ordered, &files), [vec![40], vec![200], vec![50], vec![10, 5], vec![1]]);
        assert_eq!(sizes(Rule { average_bytes: 61, ..RULE }, &files).len(), 6);
        assert_eq!(sizes(Rule::default(), &files).len(), 6);
    }

    #[test]
    fn the_form_in_snapshots_is_frozen() {
        let sample = b"\x02\x04a/.p\x07a/p.csv\0\0\x05\x07\x64\x09\0\0";
        let file = written("a", "p", 5, Rule { average_bytes: 9, ..RULE });
        let mut bytes = Vec::new();
        encode_value(&Prepared::Written(file.clone()), &mut bytes).unwrap();
        assert_eq!(bytes, sample);
        assert!(matches!(decode_value(sample).unwrap(), Prepared::Written(read) if read == file));
    }
}
