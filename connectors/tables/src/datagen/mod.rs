//! `datagen`: sequences and random values.

mod field;

use std::sync::Arc;
use std::time::Duration;

use flott_connectors::lanes::{Lane, Pace};
use flott_dataflow::api::{ChangeStream, StreamEnv};
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::key::stable_hash;
use flott_schema::{Error, Result};
use flott_types::connector::{Scan, ScanRequest, TableConnector, TableInfo};

use self::field::Field;
use crate::draw::Draw;
use crate::generated::{Fill, Generated, now_ms};
use crate::options::{Node, OptionSpec, Options, check_metadata};
use flott_formats::columns::{BATCH_BYTES, Builder};

/// Also those of `faker`.
pub const ROWS: &[OptionSpec] = &[
    OptionSpec::new("rows-per-second", "The rate of all tasks together.").default("10000"),
    OptionSpec::new("number-of-rows", "The table ends after this many rows."),
    OptionSpec::new("seed", "Gives the same random values in each run. Flott's own."),
    OptionSpec::new("scan.parallelism", "Tasks that generate."),
    OptionSpec::new("fields.#.null-rate", "The share of NULL values, from 0 to 1."),
];

const FIELDS: &[OptionSpec] = &[
    OptionSpec::new(
        "fields.#.kind",
        "`random` (the default) or `sequence`. The table ends with its shortest sequence.",
    ),
    OptionSpec::new("fields.#.start", "The first number of a sequence."),
    OptionSpec::new("fields.#.end", "The last number of a sequence."),
    OptionSpec::new("fields.#.min", "The smallest random number."),
    OptionSpec::new("fields.#.max", "The largest random number."),
    OptionSpec::new("fields.#.length", "Of a string or bytes, 100 by default. Of an array or map, 3."),
    OptionSpec::new("fields.#.var-len", "With `true`, strings and bytes may be shorter."),
    OptionSpec::new("fields.#.max-past", "A timestamp is up to this long before the current time."),
];

pub struct Datagen;

pub struct Table(pub Node, pub Generated);

impl TableConnector for Datagen {
    fn name(&self) -> &'static str {
        "datagen"
    }

    fn options(&self) -> Vec<&'static [OptionSpec]> {
        vec![ROWS, FIELDS]
    }

    fn scan(&self, table: &TableInfo) -> Result<Box<dyn Scan>> {
        check_metadata(table, &[])?;
        let options = Options::dependent(table, self.options());
        let node = Node::new(table, &options, "scan")?;
        let rate = options.number("rows-per-second", 1, i64::MAX)?.unwrap_or_default();
        let seed = options.number("seed", i64::MIN, i64::MAX)?;
        let mut rows = options.number("number-of-rows", 0, i64::MAX as u64)?;
        let fields = Field::all(&options, "fields", &table.columns, &mut rows)?;
        options.finish()?;
        let row_bytes = Field::bytes_max(&fields).max(1);
        if row_bytes > BATCH_BYTES {
            return Err(Error::configuration(format!(
                "a generated row may exceed the limit of {BATCH_BYTES} bytes"
            ))
            .with_remedy("lower the options 'fields.#.length'"));
        }
        let (table, fields) = (table.clone(), Arc::new(fields));
        let open = move |_: &Lane, start_ms| {
            let seed = seed.map_or_else(|| stable_hash(&(start_ms, &table.name)), |seed| stable_hash(&seed));
            let mut columns: Vec<Builder> =
                table.columns.iter().map(|column| Builder::new(&column.ty)).collect();
            let (fields, mut draw) = (fields.clone(), Draw::new(seed, table.zone_id()));
            Ok(Fill(Box::new(move |lane, max| {
                let (rows, now_ms) = (max.min(BATCH_BYTES / row_bytes), now_ms());
                for row in 0..rows as u64 {
                    draw.begin(lane.next() + row * lane.step, now_ms);
                    fields.iter().zip(&mut columns).for_each(|(field, column)| field.push(&mut draw, column));
                }
                ChangeBatch::new(rows, columns.iter_mut().map(Builder::finish).collect::<Result<_>>()?)
            })))
        };
        let pace = Some(Pace { per_second: rate as f64, backlog: Some(Duration::from_secs(1)) });
        Ok(Box::new(Table(node, Generated { rows, pace, open: Arc::new(open) })))
    }
}

impl Scan for Table {
    fn is_bounded(&self) -> bool {
        self.1.rows.is_some()
    }

    fn build(&self, env: &StreamEnv, request: ScanRequest) -> Result<ChangeStream> {
        Ok(self.0.source(env, self.1.clone(), request))
    }
}
