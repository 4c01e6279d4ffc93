//! Makes the scans, lookups and sinks of a table in a metastore.

use std::sync::Arc;

use flott_connector_base::options::Options;
use flott_schema::Result;
use flott_types::connector::{Lookup, Scan, TableInfo, Write};

use crate::listed::Listed;
use crate::warehouse::{FileFormat, Follow, Warehouse};
use crate::writing::Writing;

/// A table of a metastore.
#[derive(Clone)]
pub struct Table {
    pub(crate) info: TableInfo,
    pub(crate) warehouse: Arc<dyn Warehouse>,
}

impl Table {
    pub fn new(info: &TableInfo, warehouse: Arc<dyn Warehouse>) -> Self {
        Table { info: info.clone(), warehouse }
    }

    /// Reads `scan.parallelism`, `scan.dead-letter.path` and `scan.skip-bad-rows`. The scan prunes partitions.
    pub fn scan(&self, options: &Options<'_>, follow: Follow) -> Result<Box<dyn Scan>> {
        Ok(Box::new(Listed::new(self, options, follow)?))
    }

    /// Each load asks for the partitions again.
    pub fn lookup(&self, options: &Options<'_>) -> Result<Arc<dyn Lookup>> {
        Ok(Arc::new(Listed::new(self, options, Follow::No)?))
    }

    /// Reads [`WRITE_OPTIONS`](crate::warehouse::WRITE_OPTIONS).
    /// New partitions get folders `column=value` below `location`. The sink can overwrite.
    pub fn write(&self, options: &Options<'_>, location: &str, format: FileFormat) -> Result<Box<dyn Write>> {
        Ok(Box::new(Writing::of_warehouse(self, options, location, format)?))
    }
}
