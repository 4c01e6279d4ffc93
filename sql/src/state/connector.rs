//! Scans one state of a snapshot. A condition on its whole key reads only that key.

use std::sync::Arc;

use arrow_array::ArrayRef;
use arrow_cast::{CastOptions, cast_with_options};
use flott_connector_base::options::{Node, OptionSpec, Options, check_metadata};
use flott_connector_base::scan::{Output, Part, PartReader, Query, QuerySource};
use flott_dataflow::api::{ChangeStream, StreamEnv};
use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::ids::OperatorId;
use flott_schema::{Error, Result};
use flott_types::connector::{Scan, ScanRequest, TableConnector, TableInfo};
use flott_types::pushdown::{Comparison, Condition, Pushdown};
use flott_types::{Column, Type};

use super::snapshot::Snapshot;
use super::tables::{STATE, StateTable, UID};

pub const NAME: &str = "savepoint";
pub const PATH: &str = "state.path";
const OPTIONS: &[OptionSpec] = &[
    OptionSpec::new(
        PATH,
        "A savepoint, a checkpoint, or a job's folder of checkpoints, whose newest is read.",
    ),
    OptionSpec::new(UID, "The operator's uid or name."),
    OptionSpec::new(STATE, "The input of a join, or a large map or list."),
    OptionSpec::new("state.backend.type", "Has no effect: the snapshot says it."),
];

pub struct Savepoint;

#[derive(Clone)]
struct StateScan {
    name: String,
    path: String,
    uid: Option<String>,
    state: Option<String>,
    columns: Vec<Column>,
    has_key: bool,
    /// Columns that the query compares with a value.
    equal: Vec<(usize, ArrayRef)>,
}

impl TableConnector for Savepoint {
    fn name(&self) -> &'static str {
        NAME
    }

    fn options(&self) -> Vec<&'static [OptionSpec]> {
        vec![OPTIONS]
    }

    fn scan(&self, table: &TableInfo) -> Result<Box<dyn Scan>> {
        check_metadata(table, &[])?;
        let options = Options::declared(&table.options, self.options())?;
        Ok(Box::new(StateScan {
            name: table.name.clone(),
            path: options.required(PATH)?.into(),
            uid: options.text(UID).map(String::from),
            state: options.text(STATE).map(String::from),
            columns: table.columns.clone(),
            has_key: table.primary_key == [0],
            equal: Vec::new(),
        }))
    }
}

impl Scan for StateScan {
    fn is_bounded(&self) -> bool {
        true
    }

    fn pushed_down(&self, pushdown: &Pushdown) -> Option<Box<dyn Scan>> {
        let equal = pushdown.conditions.iter().filter_map(|condition| match condition {
            Condition::Compare { column, comparison: Comparison::Equal, value } => {
                Some((*column, value.clone()))
            }
            _ => None,
        });
        Some(Box::new(StateScan { equal: equal.collect(), ..self.clone() }))
    }

    fn build(&self, env: &StreamEnv, request: ScanRequest) -> Result<ChangeStream> {
        let source = QuerySource {
            query: Arc::new(self.clone()),
            retry: Default::default(),
            on_bad_row: Default::default(),
        };
        Ok(Node { name: self.name.clone(), parallelism: None }.source(env, source, request))
    }
}

/// The path of the snapshot, and how many of its rows were emitted. A job's folder is replaced by the checkpoint that
/// was opened, so that no restart mixes two.
fn part(path: &str, rows: usize) -> Result<Part> {
    let mut part = Vec::new();
    encode_value(&(path, rows), &mut part).map(|()| part)
}

impl Query for StateScan {
    fn parts(&self, _readers: u32) -> Result<Vec<Part>> {
        Ok(vec![part(&self.path, 0)?])
    }

    fn connect(&self) -> Result<Box<dyn PartReader>> {
        Ok(Box::new(self.clone()))
    }
}

impl StateScan {
    /// The state's column for each declared one. As in Flink, a primary key may give the key any name.
    fn positions(&self, table: &StateTable) -> Result<Vec<usize>> {
        let position = |(at, column): (usize, &Column)| {
            let found = table.columns.iter().position(|stored| stored.name == column.name);
            found.or((at == 0 && self.has_key && table.keys == 1).then_some(0)).ok_or_else(|| {
                Error::configuration(format!(
                    "the state has no column '{}'; it has {}",
                    column.name,
                    table.names()
                ))
            })
        };
        self.columns.iter().enumerate().map(position).collect()
    }

    fn key(&self, table: &StateTable, positions: &[usize]) -> Option<Vec<ArrayRef>> {
        let value = |key: usize| {
            let is_of_key = |at: usize| positions[at] == key && self.columns[at].ty == table.columns[key].ty;
            self.equal.iter().find(|(at, _)| is_of_key(*at)).map(|(_, value)| value.clone())
        };
        (0..table.keys).map(value).collect::<Option<Vec<_>>>().filter(|key| !key.is_empty())
    }

    fn declared(&self, table: &StateTable, positions: &[usize], batch: &ChangeBatch) -> Result<ChangeBatch> {
        let cast = |(column, at): (&Column, &usize)| {
            let (stored, values) = (&table.columns[*at].ty, &batch.columns()[*at]);
            let is_whole = stored.is_integer() || matches!(stored, Type::Decimal(_, 0));
            let wrong = |why: String| {
                Error::configuration(format!(
                    "the column '{}' is {stored} in the state, not {}{why}",
                    column.name, column.ty
                ))
            };
            match column.ty == *stored {
                true => Ok(values.clone()),
                // Other casts could round, or take a time for a number.
                false if is_whole && (column.ty.is_integer() || matches!(column.ty, Type::Decimal(..))) => {
                    let exactly = CastOptions { safe: false, ..CastOptions::default() };
                    cast_with_options(values, &column.ty.arrow(), &exactly)
                        .map_err(|error| wrong(format!(": {error}")))
                }
                false => {
                    Err(wrong(String::new()).with_remedy("declare it so; DESCRIBE 'PATH' prints the table"))
                }
            }
        };
        ChangeBatch::new(batch.len(), self.columns.iter().zip(positions).map(cast).collect::<Result<_>>()?)
    }
}

impl PartReader for StateScan {
    fn read(&mut self, rest: &[u8], output: &mut Output<'_>) -> Result<()> {
        let (path, emitted): (String, usize) = decode_value(rest)?;
        let (table, positions, state, groups, wanted, path) = Snapshot::open(&path, |snapshot| {
            let table = StateTable::choose(&snapshot.manifest, self.uid.as_deref(), self.state.as_deref())?;
            let (operator, positions) = (OperatorId::of_uid(&table.uid), self.positions(&table)?);
            let key_groups = snapshot.key_groups(operator);
            let (only, wanted) = self
                .key(&table, &positions)
                .map_or(Ok((None, Vec::new())), |key| table.locate(&key, key_groups))?;
            let groups = only.map_or(0..key_groups as u16, |group| group..group + 1);
            Ok((
                table,
                positions,
                snapshot.state(operator, only)?,
                groups,
                wanted,
                snapshot.folder.uri().to_string(),
            ))
        })?;
        let mut seen = 0;
        for group in groups {
            table.read(&state, group, &wanted, &mut |batch| {
                let known = emitted.saturating_sub(seen).min(batch.len());
                seen += batch.len();
                if known == batch.len() {
                    return Ok(());
                }
                output.push(
                    self.declared(&table, &positions, &batch.slice(known, batch.len() - known))?,
                    part(&path, seen)?,
                )
            })?;
        }
        Ok(())
    }
}
