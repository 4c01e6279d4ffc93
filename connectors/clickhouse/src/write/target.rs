//! A connection to the table, which inserts blocks.

use std::time::{Duration, Instant};

use flott_connector_base::retry::Stop;
use flott_dataflow::notices;
use flott_schema::{Error, Result};

use super::block::{Layout, fresh_token};
use super::repeatable::is_sharded_at_random;
use super::version::Scale;
use crate::http::Client;
use crate::sql;
use crate::table::{Address, Table, quoted};
use crate::types::Kind;

/// How long an overloaded server is waited for, before the usual retries begin.
const OVERLOAD_PATIENCE: Duration = Duration::from_secs(600);
const OVERLOAD_PAUSE: Duration = Duration::from_secs(1);

/// For rows that travel without their types, a definition is too old after this time.
pub const JUST_NOW: Duration = Duration::from_millis(20);

const SETTINGS: &[(&str, &str)] = &[
    // An answer must mean that the rows are stored.
    ("async_insert", "0"),
    ("insert_distributed_sync", "1"),
    ("distributed_foreground_insert", "1"),
    ("deduplicate_insert", "enable"),
    // A retry then completes the views of an insert that failed half way.
    ("deduplicate_blocks_in_dependent_materialized_views", "1"),
    // A block in a checkpoint must not be refused for ever.
    ("max_partitions_per_insert_block", "0"),
    ("input_format_with_types_use_header", "1"),
    ("input_format_binary_read_json_as_string", "1"),
];

pub struct Target {
    pub client: Client,
    pub table: Table,
    pub address: Address,
    described_at: Instant,
}

impl Target {
    pub fn connect(address: &Address) -> Result<Self> {
        let (client, table) = address.connect()?;
        Ok(Target { client, table, address: address.clone(), described_at: Instant::now() })
    }

    pub fn with_client(address: &Address, client: Client) -> Result<Self> {
        Ok(Target {
            table: address.table(&client)?,
            client,
            address: address.clone(),
            described_at: Instant::now(),
        })
    }

    /// The greatest value of a version column.
    pub fn greatest(&self, column: &str, kind: &Kind, scale: Scale) -> Result<i128> {
        let (greatest, what) = ([format!("max({})", sql::name(column))], self.address.describe());
        let mut answer =
            self.client.select(&what, &greatest, vec![kind.clone()], &quoted(&self.table.engine.table))?;
        Ok(answer.next_row()?.and_then(|row| scale.number.get(row)?.to_i128()).unwrap_or(0))
    }

    /// Reads the definition again if it is older than this. Returns whether it did.
    pub fn refresh(&mut self, age: Duration) -> Result<bool> {
        let is_old = self.described_at.elapsed() >= age;
        if is_old {
            (self.table, self.described_at) = (self.address.table(&self.client)?, Instant::now());
        }
        Ok(is_old)
    }

    /// Whether the server would notice that these rows have other types than its columns.
    pub fn checks_types(&self, layout: &Layout) -> bool {
        self.client.has_headers() && !layout.has_defaults
    }

    /// After an error of the kind `BadInput`, nothing is written.
    pub fn insert(&mut self, layout: &Layout, rows: &[u8], token: &str, stop: &Stop) -> Result<()> {
        let (what, began) = (self.address.describe(), Instant::now());
        for attempt in 0.. {
            if !self.checks_types(layout) {
                self.refresh(JUST_NOW)?;
            }
            let converted = (!layout.fits(&self.table)).then(|| {
                let (columns, rows) = layout.decode(rows, self.client.zones)?;
                layout.encode(&columns, &rows, &self.table, &what)
            });
            let converted = converted.transpose()?;
            let (layout, rows) = converted.as_ref().map_or((layout, rows), |(layout, rows)| (layout, rows));
            let head = layout.head(&self.table.engine.table, self.client.has_headers());

            let token = if is_sharded_at_random(&self.table, layout) { &fresh_token() } else { token };
            // Without tokens, a replicated table would drop new rows that equal earlier ones.
            let deduplicates = if self.client.has_setting("insert_deduplication_token") { "1" } else { "0" };
            let own = [("insert_deduplicate", deduplicates), ("insert_deduplication_token", token)];
            match self.client.insert(&[SETTINGS, &own].concat(), &[&head, rows])? {
                Ok(()) => break,
                Err(fault) if fault.is_overload() && began.elapsed() < OVERLOAD_PATIENCE => {
                    if attempt == 0 {
                        notices::say(&format!("waiting: {}", fault.error(&what).message()));
                    }
                    stop.sleep(OVERLOAD_PAUSE)?;
                }
                // The constraint of a view's table or of a shard is checked after other tables were written.
                Err(fault) if fault.violated().as_ref() == Some(&self.table.engine.table) => {
                    return Err(Error::bad_input(fault.text()));
                }
                Err(fault) => return Err(fault.error(&what)),
            }
        }
        Ok(())
    }
}
