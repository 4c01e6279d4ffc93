//! The job's own bad rows as a table, from which an implied `INSERT` fills the dead-letter table.

use flott_dataflow::api::{ChangeStream, StreamEnv};
use flott_dataflow::dead_letters::TABLE_PATH;
use flott_schema::{Error, Result};
use flott_types::connector::{Scan, ScanRequest, TableConnector, TableInfo};
use flott_types::{Column, Type};

/// The name of the table and of its connector. No user can give it to another.
pub const NAME: &str = "$dead-letters";
const BOUNDED: &str = "bounded";

pub const COLUMNS: [&str; 8] =
    ["id", "failed_at", "job_id", "job_name", "operator_name", "place", "reason", "data"];

pub struct LetterConnector;

struct LetterScan {
    is_bounded: bool,
}

pub fn table(is_bounded: bool) -> TableInfo {
    let column = |name: &str| {
        Column::new(name, if name == "failed_at" { Type::TimestampLtz(3) } else { Type::String })
    };
    let options = [("connector".into(), NAME.into()), (BOUNDED.into(), is_bounded.to_string())];
    TableInfo {
        name: NAME.into(),
        columns: COLUMNS.map(column).into(),
        options: options.into(),
        ..TableInfo::default()
    }
}

/// The option by which a table's connector is told of the dead-letter table. `side` is `scan` or `sink`.
pub fn option(side: &str) -> String {
    format!("{side}.dead-letter.path")
}

/// Whether the connector of a table sends dead letters.
pub fn is_sender(info: &TableInfo, side: &str) -> bool {
    info.options.get(&option(side)).is_some_and(|path| path == TABLE_PATH)
}

impl TableConnector for LetterConnector {
    fn name(&self) -> &'static str {
        NAME
    }

    fn scan(&self, table: &TableInfo) -> Result<Box<dyn Scan>> {
        Ok(Box::new(LetterScan { is_bounded: table.options.get(BOUNDED).is_some_and(|is| is == "true") }))
    }
}

impl Scan for LetterScan {
    fn is_bounded(&self) -> bool {
        self.is_bounded
    }

    fn build(&self, _env: &StreamEnv, _request: ScanRequest) -> Result<ChangeStream> {
        Err(Error::internal("the plan builds the scan of its dead letters"))
    }
}
