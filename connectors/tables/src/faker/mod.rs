//! `faker`: invented names, numbers and times, from expressions in the syntax of flink-faker.

mod expression;
mod field;
mod providers;
mod regexify;
#[cfg(test)]
mod tests;
mod words;

use std::sync::Arc;
use std::time::Duration;

use flott_connectors::lanes::{Lane, Pace};
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::key::stable_hash;
use flott_formats::columns::{BATCH_BYTES, Builder};
use flott_schema::{Error, Result};
use flott_types::connector::{Scan, TableConnector, TableInfo};
use flott_types::lookup::{Found, KeyLookup, LookupClient};

use self::field::Field;
use crate::datagen::{ROWS, Table};
use crate::draw::Draw;
use crate::generated::{Fill, Generated, now_ms};
use crate::options::{Node, OptionSpec, Options, check_metadata};

/// So many rows are made while planning, so that an expression of the wrong type fails before the job starts.
const TRIAL_ROWS: u64 = 16;

const FIELDS: &[OptionSpec] = &[
    OptionSpec::new("fields.#.expression", "The column's values, such as `#{Address.city}`. Required."),
    OptionSpec::new("fields.#.length", "Items of an array or map, 1 by default."),
];

pub struct Faker;

#[derive(Clone)]
struct Rows {
    table: TableInfo,
    fields: Arc<Vec<Field>>,
    seed: Option<i64>,
    /// So many of the largest rows fit into a batch.
    per_batch: usize,
}

impl Rows {
    fn of(table: &TableInfo) -> Result<(Rows, Node, Pace, Option<u64>)> {
        check_metadata(table, &[])?;
        let options = Options::dependent(table, Faker.options());
        let node = Node::new(table, &options, "scan")?;
        let rate = options.number("rows-per-second", 1, i64::MAX)?.unwrap_or_default();
        let seed = options.number("seed", i64::MIN, i64::MAX)?;
        let count =
            options.number("number-of-rows", -1, i64::MAX)?.and_then(|count| u64::try_from(count).ok());
        let fields = Field::all(&options, "fields", &table.columns)?;
        // Published scripts have expressions for computed columns, and flink-faker ignores them.
        table
            .options
            .keys()
            .filter(|key| key.starts_with("fields.") && key.ends_with(".expression"))
            .for_each(|key| _ = options.text(key));
        options.finish()?;
        let per_batch = BATCH_BYTES / Field::bytes_max(&fields).max(1);
        if per_batch == 0 {
            return Err(Error::configuration(format!(
                "a generated row may exceed the limit of {BATCH_BYTES} bytes"
            ))
            .with_remedy("lower the options 'fields.#.length', or the counts in the expressions"));
        }
        let rows = Rows { table: table.clone(), fields: Arc::new(fields), seed, per_batch };
        rows.make(0, 0..TRIAL_ROWS.min(per_batch as u64))?;
        Ok((rows, node, Pace { per_second: rate as f64, backlog: Some(Duration::from_secs(1)) }, count))
    }

    /// The rows with these numbers, in a job that started at `start_ms`.
    fn make(&self, start_ms: i64, numbers: impl Iterator<Item = u64>) -> Result<ChangeBatch> {
        let seed =
            self.seed.map_or_else(|| stable_hash(&(start_ms, &self.table.name)), |seed| stable_hash(&seed));
        let (mut draw, now_ms, mut rows) = (Draw::new(seed, self.table.zone_id()), now_ms(), 0);
        let mut columns: Vec<Builder> =
            self.table.columns.iter().map(|column| Builder::new(&column.ty)).collect();
        for number in numbers {
            draw.begin(number, now_ms);
            self.fields
                .iter()
                .zip(&mut columns)
                .try_for_each(|(field, column)| field.push(&mut draw, column))?;
            rows += 1;
        }
        ChangeBatch::new(rows, columns.iter_mut().map(Builder::finish).collect::<Result<_>>()?)
    }
}

impl TableConnector for Faker {
    fn name(&self) -> &'static str {
        "faker"
    }

    fn options(&self) -> Vec<&'static [OptionSpec]> {
        vec![ROWS, FIELDS]
    }

    fn scan(&self, table: &TableInfo) -> Result<Box<dyn Scan>> {
        let (rows, node, pace, count) = Rows::of(table)?;
        let open = move |_: &Lane, start_ms| {
            let rows = rows.clone();
            Ok(Fill(Box::new(move |lane, max| {
                rows.make(
                    start_ms,
                    (0..max.min(rows.per_batch) as u64).map(|row| lane.next() + row * lane.step),
                )
            })))
        };
        Ok(Box::new(Table(node, Generated { rows: count, pace: Some(pace), open: Arc::new(open) })))
    }

    fn key_lookup(
        &self,
        table: &TableInfo,
        key: &[usize],
        _: &[Vec<usize>],
    ) -> Result<Option<Arc<dyn KeyLookup>>> {
        Ok(Some(Arc::new(Answers { rows: Rows::of(table)?.0, key: key.to_vec(), start_ms: 0, made: 0 })))
    }
}

/// Invents one row for every key that it is asked for.
#[derive(Clone)]
struct Answers {
    rows: Rows,
    key: Vec<usize>,
    start_ms: i64,
    made: u64,
}

impl KeyLookup for Answers {
    fn connect(&self) -> Result<Box<dyn LookupClient>> {
        Ok(Box::new(Answers { start_ms: now_ms(), ..self.clone() }))
    }

    fn keys_per_call(&self) -> usize {
        self.rows.per_batch.min(1024)
    }
}

impl LookupClient for Answers {
    fn fetch(&mut self, keys: &ChangeBatch) -> Result<Found> {
        let first = self.made;
        self.made += keys.len() as u64;
        let mut columns = self.rows.make(self.start_ms, first..self.made)?.columns().to_vec();
        self.key.iter().zip(keys.columns()).for_each(|(at, asked)| columns[*at] = asked.clone());
        Ok(Found { rows: ChangeBatch::new(keys.len(), columns)?, keys: (0..keys.len() as u32).collect() })
    }
}
