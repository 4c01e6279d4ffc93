//! Folders named `column=value`, escaped as Hive and Flink do. Their files omit these columns.

use std::collections::HashMap;
use std::fmt::Write;
use std::ops::Range;
use std::path::Path;

use arrow_array::ArrayRef;
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::{Error, Result};
use flott_types::connector::TableInfo;
use flott_types::{Column, Type};

use flott_connector_base::options::Options;
use flott_formats::columns::{Builder, Cells, picked};

use crate::warehouse::HIVE_NULL;

pub const DEFAULT_NAME: &str = "__DEFAULT_PARTITION__";

#[derive(Clone)]
pub struct Partitions {
    pub columns: Vec<Column>,
    /// The positions of the columns that are in the files.
    pub stored: Vec<usize>,
    positions: Vec<usize>,
    /// Stands for null and the empty string.
    default_name: String,
}

impl Partitions {
    pub fn new(table: &TableInfo, options: &Options<'_>) -> Result<Self> {
        Self::with_default(table, options.text("partition.default-name").unwrap_or(DEFAULT_NAME))
    }

    pub fn with_default(table: &TableInfo, default_name: &str) -> Result<Self> {
        let positions = table.partitioned_by.clone();
        let columns = picked(&table.columns, &positions);
        let stored: Vec<usize> = (0..table.columns.len()).filter(|at| !positions.contains(at)).collect();
        if stored.is_empty() {
            return Err(Error::configuration("files need a column that is not in PARTITIONED BY"));
        }
        for Column { name, ty } in &columns {
            if ty.is_nested() || *ty == Type::Bytes {
                return Err(Error::configuration(format!("cannot partition by `{name}` {ty}"))
                    .with_remedy("use a string, number or time"));
            }
            if name.starts_with(['.', '_']) {
                return Err(Error::configuration(format!(
                    "the folders of the partition column `{name}` would be hidden"
                ))
                .with_remedy("rename it"));
            }
        }
        Ok(Partitions { columns, stored, positions, default_name: default_name.into() })
    }

    /// The value of a column for the files in `folder`.
    pub fn value(&self, folder: &Path, column: &str) -> Result<Option<String>> {
        let mut pairs = folder.iter().rev().filter_map(|name| name.to_str()?.split_once('='));
        let Some((_, value)) = pairs.find(|(name, _)| unescape(name) == column) else {
            return Err(Error::bad_input(format!("the file is in no folder '{column}=VALUE'"))
                .with_remedy(format!("move it, or remove `{column}` from PARTITIONED BY")));
        };
        Ok(Some(unescape(value)).filter(|value| *value != self.default_name && value != HIVE_NULL))
    }

    /// The value of each column for the files in `folder`.
    pub fn texts(&self, folder: &Path) -> Result<Vec<Option<String>>> {
        self.columns.iter().map(|column| self.value(folder, &column.name)).collect()
    }

    /// The value of each column, if `folder` has a valid one.
    pub fn values(&self, folder: &Path) -> Vec<Option<ArrayRef>> {
        let value =
            |column: &Column| constant(column, self.value(folder, &column.name).ok()?.as_deref()).ok();
        self.columns.iter().map(value).collect()
    }

    /// The folder that the first columns get with these values, each an array of one.
    pub fn folder(&self, values: &[ArrayRef]) -> Result<String> {
        let mut folder = String::new();
        let mut keys = Cells::of_columns(&self.columns[..values.len()], values)?.children;
        self.write_folder(&mut keys, 0, &mut String::new(), &mut folder);
        Ok(folder)
    }

    fn write_folder(&self, keys: &mut [Cells], row: usize, value: &mut String, folder: &mut String) {
        folder.clear();
        for (key, column) in keys.iter_mut().zip(&self.columns) {
            value.clear();
            if !key.is_null(row) {
                key.write(row, ' ', value);
            }
            escape(&column.name, folder);
            folder.push('=');
            escape(if value.is_empty() { &self.default_name } else { value }, folder);
            folder.push('/');
        }
        folder.pop();
    }

    /// The stored columns of a batch, by folder.
    pub fn split(&self, batch: &ChangeBatch) -> Result<Vec<(String, ChangeBatch)>> {
        let stored = ChangeBatch::new(batch.len(), picked(batch.columns(), &self.stored))?
            .with_kinds(batch.kinds().clone())?;
        let mut keys = Cells::of_columns(&self.columns, &picked(batch.columns(), &self.positions))?.children;
        let mut runs: HashMap<String, Vec<Range<u32>>> = HashMap::new();
        let (mut folder, mut value, mut start) = (String::new(), String::new(), 0);
        while start < batch.len() {
            let end = (start + 1..batch.len())
                .find(|row| !keys.iter().all(|key| key.repeats(*row)))
                .unwrap_or(batch.len());
            self.write_folder(&mut keys, start, &mut value, &mut folder);
            let run = start as u32..end as u32;
            match runs.get_mut(&folder) {
                Some(runs) => runs.push(run),
                None => runs.entry(folder.clone()).or_default().push(run),
            }
            start = end;
        }
        let rows = |runs: Vec<Range<u32>>| match &runs[..] {
            [run] => Ok(stored.slice(run.start as usize, run.len())),
            _ => stored.take(runs.into_iter().flatten().collect()),
        };
        runs.into_iter().map(|(folder, runs)| Ok((folder, rows(runs)?))).collect()
    }
}

/// An array of one value.
pub fn constant(column: &Column, text: Option<&str>) -> Result<ArrayRef> {
    let mut builder = Builder::new(&column.ty);
    match text {
        Some(text) => builder
            .parse(text)
            .ok_or_else(|| Error::bad_input(format!("`{}`: {}", column.name, builder.misfit(text))))?,
        None => builder.null(),
    }
    builder.finish()
}

fn escape(text: &str, out: &mut String) {
    for character in text.chars() {
        match character.is_ascii_control() || "\"#%'*/:=?\\{}[]^".contains(character) {
            true => _ = write!(out, "%{:02X}", u32::from(character)),
            false => out.push(character),
        }
    }
}

pub fn unescape(text: &str) -> String {
    percent_encoding::percent_decode_str(text).decode_utf8().map_or_else(|_| text.into(), String::from)
}
