//! `flott tail`: a sample of the rows that an operator of a SQL job emits.

use std::fmt::Write;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;
use flott_dataflow::notices::printable;
use serde_json::json;

use super::connection::{Connection, length};
use crate::Result;
use crate::client::ClientError;
use crate::schema::row_samples::{ROWS_MAX, RowSample};

const WAIT: Duration = Duration::from_secs(1);

/// Shows a sample of the rows that an operator of a running SQL job emits from now on.
///
/// The job does not wait for it, so rows may be left out. Values are cut after 1 KiB.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Only rows with COLUMN=VALUE, or with this text in any value
    #[arg(long, value_name = "TEXT")]
    filter: Option<String>,
    /// Ends after so many rows
    #[arg(short = 'n', long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    rows: u32,
    /// Ends after this time
    #[arg(long, value_name = "DURATION", default_value = "10 s", value_parser = length)]
    timeout: Duration,
    /// Prints each row as a line of JSON
    #[arg(long)]
    json: bool,
    /// The job id, or a prefix of it
    job: String,
    /// A vertex's id or name, an operator such as 'Calc[2]', or a table [default: what the first sink gets]
    vertex: Option<String>,
}

const EXAMPLES: &str = "Examples:
  flott tail 3f9a
  flott tail 3f9a orders --filter shop=7 -n 100 --timeout 1min
  flott tail 3f9a 'GroupAggregate[2]' --json";

pub(super) fn encoded(text: &Option<String>) -> String {
    text.iter().flat_map(|text| text.bytes()).fold(String::new(), |mut encoded, byte| {
        _ = write!(encoded, "%{byte:02X}");
        encoded
    })
}

fn line<'a>(kind: &str, values: impl Iterator<Item = &'a str>) -> String {
    values.fold(kind.into(), |line, value| format!("{line}\t{}", printable(value).replace('\n', "\\n")))
}

impl Arguments {
    pub fn run(self) -> Result<ExitCode> {
        let client = self.connection.client()?;
        let (job, began) = (client.find_job(&self.job)?.jid, Instant::now());
        let path =
            format!("/jobs/{job}/rows?operator={}&filter={}", encoded(&self.vertex), encoded(&self.filter));
        let (mut shown, mut emitted, mut skipped) = (0, 0, 0);
        let mut unchecked = self.filter.as_deref();
        loop {
            let (limit, wait) = (
                ROWS_MAX.min(self.rows as usize - shown),
                WAIT.min(self.timeout.saturating_sub(began.elapsed())),
            );
            let sample: RowSample = client
                .get(&format!("{path}&limit={limit}&wait={}", wait.as_millis()))
                .map_err(ClientError::into_error)?;
            let named =
                unchecked.take().and_then(|filter| filter.split_once('=')).map(|(name, _)| name.trim());
            let is_column =
                |name: &str| sample.columns.iter().any(|column| column.split('=').next() == Some(name));
            if let Some(name) = named.filter(|name| !is_column(name)) {
                let columns = sample.columns.join(", ");
                eprintln!(
                    "{}",
                    printable(&format!(
                        "warning: no column is named '{name}', so the filter is text to look for; there are {columns}"
                    ))
                );
            }
            if shown == 0 && !sample.rows.is_empty() && !self.json {
                println!("{}", line("op", sample.columns.iter().map(String::as_str)));
            }
            for row in &sample.rows {
                match self.json {
                    true => {
                        let values =
                            sample.columns.iter().cloned().zip(row.values.iter().map(|value| json!(value)));
                        println!("{}", json!({"op": row.kind, "row": serde_json::Map::from_iter(values)}));
                    }
                    false => println!(
                        "{}",
                        line(&row.kind, row.values.iter().map(|value| value.as_deref().unwrap_or("NULL")))
                    ),
                }
            }
            (shown, emitted, skipped) =
                (shown + sample.rows.len(), emitted + sample.emitted, skipped + sample.skipped);
            if shown >= self.rows as usize || began.elapsed() >= self.timeout {
                let (operator, columns) = (sample.operator, printable(&sample.columns.join(", ")));
                eprintln!(
                    "{operator} emitted {emitted} rows meanwhile; {} were looked at, and {shown} are shown",
                    emitted - skipped
                );
                if shown == 0 && self.filter.is_some() {
                    eprintln!("its columns are {columns}");
                }
                return Ok(ExitCode::SUCCESS);
            }
        }
    }
}
