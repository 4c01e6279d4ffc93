//! Makes one file of a group, exactly once.
//!
//! The merged file first gets a hidden name that follows from the group. Only then are the small files removed, and only
//! then does it appear. So a later attempt can tell how far an earlier one came.

use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};

use flott_avro::container::{Header, read_block, write_block};
use flott_connector_base::options::Options;
use flott_connectors::file_sink::{
    Encoder, FileCommittable, Merged, children, exists, remove_if_there, sync_folder, unique_token,
};
use flott_connectors::files::{Compression, FileEntry, SplitCutter};
use flott_connectors::fs;
use flott_dataflow::key::stable_hash;
use flott_dataflow::sink::NotCommitted;
use flott_schema::{Error, Result};
use flott_types::ZoneId;
use flott_types::connector::TableInfo;

use super::plan::Written;
use crate::decode::{Decoding, Kind, context, drain};
use crate::encode::{Encoding, PartEncoder};
use crate::target::{name_of, verdict};

const PIECE_BYTES: usize = 256 << 10;

#[derive(Clone)]
pub struct Merger {
    encoder: PartEncoder,
    compression: Compression,
    threads: usize,
    /// Changes with the table's columns and format.
    pub layout: u64,
    pub hive_zone: Option<ZoneId>,
}

impl Merger {
    pub fn new(
        table: &TableInfo,
        options: &Options<'_>,
        encoder: PartEncoder,
        compression: Compression,
        suffix: &str,
    ) -> Result<Self> {
        let columns: Vec<_> = encoder.1.iter().map(|column| (&column.name, column.ty.to_string())).collect();
        let of_format =
            |key: &str| ["csv.", "avro.", "raw.", "schema."].iter().any(|start| key.starts_with(start));
        let settings: Vec<_> = table.options.iter().filter(|(key, _)| of_format(key)).collect();
        Ok(Merger {
            layout: stable_hash(&format!("{columns:?} {settings:?} {suffix}{}", compression.suffix())),
            threads: options.number("compaction.parallelism", 1, 1 << 15)?.unwrap_or(4).min(16),
            encoder,
            compression,
            hive_zone: None,
        })
    }

    /// Works on all groups, on several threads.
    pub fn each<T: Send>(
        &self,
        groups: &[Vec<Written>],
        work: impl Fn(&Merger, &[Written]) -> Result<T, NotCommitted> + Sync,
    ) -> Result<Vec<T>, NotCommitted> {
        let next = AtomicUsize::new(0);
        let run = |merger: &Merger| -> Result<Vec<T>, NotCommitted> {
            let groups = std::iter::from_fn(|| groups.get(next.fetch_add(1, Ordering::Relaxed)));
            groups.map(|group| work(merger, group)).collect()
        };
        std::thread::scope(|scope| {
            let start = |_| {
                let (merger, thread) = (self.clone(), std::thread::Builder::new().name("flott-merge".into()));
                thread.spawn_scoped(scope, move || run(&merger)).ok()
            };
            let helpers: Vec<_> = (1..self.threads.min(groups.len())).filter_map(start).collect();
            let mut done = run(self)?;
            for helper in helpers {
                done.extend(helper.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?);
            }
            Ok(done)
        })
    }

    /// Makes a group visible. `is_again`: an earlier attempt may have done any part of that.
    pub fn commit(&self, group: &[Written], is_again: bool) -> Result<(), NotCommitted> {
        let is_again = is_again || group.iter().any(|file| file.may_be_gone);
        let Some(merged) = self.prepare(group, is_again).map_err(verdict)? else {
            return group.iter().try_for_each(|one| one.file.try_commit(is_again).map(drop));
        };
        group.iter().try_for_each(|one| remove_if_there(&one.file.in_progress))?;
        if exists(&merged.finished)? {
            return Ok(remove_if_there(&merged.in_progress)?);
        }
        merged.try_commit(is_again).map(drop)
    }

    /// Merges a group into a hidden file, unless that was done. `None` if its files are to appear as they are.
    pub fn prepare(&self, group: &[Written], is_again: bool) -> Result<Option<FileCommittable>> {
        let [first, _, ..] = group else { return Ok(None) };
        let mut inputs: Vec<&Path> = group.iter().map(|one| &*one.file.in_progress).collect();
        let names: Vec<String> = inputs.iter().map(|path| name_of(path)).collect();
        let name = name_of(&first.file.finished);
        let (stem, suffix) = name.split_at(name.find('.').unwrap_or(name.len()));
        let stem = format!("{stem}-{:08x}", stable_hash(&names) as u32);
        let merged = FileCommittable {
            in_progress: first.file.in_progress.with_file_name(format!(".{stem}.merged")),
            finished: first.file.finished.with_file_name(format!("{stem}{suffix}")),
            replace: false,
            superseded: Vec::new(),
        };
        let (folder, unfinished) =
            (merged.in_progress.parent().unwrap_or(Path::new("")), format!(".{stem}.merging."));
        if is_again {
            let listed = children(folder)?;
            let mut left = listed.iter().filter(|child| name_of(&child.path).starts_with(&unfinished));
            left.try_for_each(|child| remove_if_there(&child.path))?;
            // In this order: another attempt may be running still.
            let there: std::collections::HashSet<_> = listed.iter().map(|child| &*child.name).collect();
            inputs.retain(|path| path.file_name().is_some_and(|name| there.contains(name)));
            if exists(&merged.in_progress)? || exists(&merged.finished)? || inputs.is_empty() {
                return Ok(Some(merged));
            }
            if inputs.len() < group.len() && !group.iter().any(|one| one.may_be_gone) {
                // Some may have appeared by themselves; the others are reported as missing.
                return Ok(None);
            }
        }
        if first.rule.layout != self.layout {
            return Ok(None);
        }
        // An object appears whole or not at all.
        let is_object = fs::is_object(folder);
        let path: PathBuf = match is_object {
            true => merged.in_progress.clone(),
            false => folder.join(format!("{unfinished}{}", unique_token())),
        };
        let mut out = Merged::create(&path, self.compression)?;
        match &self.encoder.0 {
            Encoding::Lines(_) | Encoding::Text(_) => self.lines(&inputs, &mut out)?,
            Encoding::Avro(..) => blocks(&inputs, &mut out)?,
            Encoding::Parquet(_) => self.row_groups(&inputs, &mut out)?,
        }
        out.finish()?;
        if !is_object {
            fs::rename(&path, &merged.in_progress).map_err(|error| failed(&path, error))?;
            sync_folder(folder)?;
        }
        Ok(Some(merged))
    }

    fn lines(&self, inputs: &[&Path], out: &mut Merged) -> Result<()> {
        let (header, mut piece) = (self.encoder.header()?, vec![0; PIECE_BYTES]);
        out.write(&header)?;
        for path in inputs {
            let (mut input, mut start) = (out.open(path)?, vec![0; header.len()]);
            input.read_exact(&mut start).map_err(|error| failed(path, error))?;
            if start != header {
                return Err(unlike(path));
            }
            while let count @ 1.. = input.read(&mut piece).map_err(|error| failed(path, error))? {
                out.write(&piece[..count])?;
            }
        }
        Ok(())
    }

    /// Decodes the rows and encodes them again, since small row groups are as slow as small files.
    fn row_groups(&self, inputs: &[&Path], out: &mut Merged) -> Result<()> {
        let decoding = Decoding { hive_zone: self.hive_zone, ..Decoding::new(Kind::Parquet) };
        let mut reader = decoding.reader(&self.encoder.1, &context("compaction"))?;
        let (mut encoder, mut bytes) = (self.encoder.clone(), Vec::new());
        for path in inputs {
            let length = fs::metadata(path).map_err(|error| failed(path, error))?.length;
            let entry = FileEntry { path: path.into(), length, modified_ns: 0 };
            let split =
                SplitCutter::new(entry, Compression::None, None).next().ok_or_else(|| unlike(path))?;
            reader.open(split, Vec::new())?;
            drain(|rows, cx| reader.is_open.then(|| reader.read(rows, cx)).transpose(), &mut |batch| {
                encoder.encode(&[(String::new(), batch)], false, &mut bytes)?;
                out.write(&std::mem::take(&mut bytes))
            })?;
        }
        encoder.end_file(&mut bytes)?;
        out.write(&bytes)
    }
}

/// Copies the blocks of Avro files with equal schema and codec.
fn blocks(inputs: &[&Path], out: &mut Merged) -> Result<()> {
    let (mut first, mut packed, mut bytes) = (None, Vec::new(), Vec::new());
    for path in inputs {
        let unreadable = |why: String| failed(path, io::Error::other(why));
        let mut input = BufReader::new(out.open(path)?);
        let own = Header::read(&mut input).map_err(unreadable)?;
        if first.is_none() {
            Header::write(&own.schema, own.codec, &[], &own.marker, &mut bytes);
            out.write(&bytes)?;
        }
        let first = first.get_or_insert_with(|| own.clone());
        if own.schema != first.schema || own.codec != first.codec {
            return Err(unlike(path));
        }
        while !input.fill_buf().map_err(|error| failed(path, error))?.is_empty() {
            let rows = read_block(&mut input, &own.marker, usize::MAX, &mut packed)
                .map_err(|error| unreadable(format!("a block: {error}")))?;
            bytes.clear();
            write_block(rows, &packed, &first.marker, &mut bytes);
            out.write(&bytes)?;
        }
    }
    Ok(())
}

fn failed(path: &Path, error: io::Error) -> Error {
    Error::io(format!("cannot merge '{}'", path.display()), error)
}

fn unlike(path: &Path) -> Error {
    Error::bad_input(format!("cannot merge '{}': it does not begin as this table's files do", path.display()))
        .with_remedy("restore the job with its earlier format")
}
