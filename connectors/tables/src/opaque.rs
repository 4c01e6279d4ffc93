//! Keeps `VARIANT` and `BITMAP` from connectors that would take them for the rows that hold them.

use std::collections::BTreeMap;
use std::sync::Arc;

use flott_schema::{Error, Result};
use flott_types::Type;
use flott_types::catalog::ExternalCatalog;
use flott_types::connector::{Lookup, Scan, TableConnector, TableInfo, Write};
use flott_types::lookup::KeyLookup;
use flott_types::options::OptionSpec;

/// These take any type, or leave the decision to their format.
const UNGUARDED: [&str; 5] = ["blackhole", "filesystem", "kafka", "print", "upsert-kafka"];

pub fn guarded(connector: Arc<dyn TableConnector>) -> Arc<dyn TableConnector> {
    if UNGUARDED.contains(&connector.name()) { connector } else { Arc::new(Guarded(connector)) }
}

struct Guarded(Arc<dyn TableConnector>);

impl Guarded {
    fn for_table(&self, table: &TableInfo) -> Result<&dyn TableConnector> {
        let is_opaque = |ty: &Type| ty.is_variant() || ty.is_bitmap();
        match table.columns.iter().find(|column| flott_formats::holds(&column.ty, is_opaque)) {
            None => Ok(&*self.0),
            Some(column) => Err(Error::unsupported(format!(
                "the column `{}` {} is not supported by the connector '{}'",
                column.name,
                column.ty,
                self.name()
            ))
            .with_remedy(flott_formats::OPAQUE_REMEDY)),
        }
    }
}

impl TableConnector for Guarded {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn options(&self) -> Vec<&'static [OptionSpec]> {
        self.0.options()
    }

    fn wants_not_null(&self) -> bool {
        self.0.wants_not_null()
    }

    fn scan(&self, table: &TableInfo) -> Result<Box<dyn Scan>> {
        self.for_table(table)?.scan(table)
    }

    fn write(&self, table: &TableInfo) -> Result<Box<dyn Write>> {
        self.for_table(table)?.write(table)
    }

    fn lookup(&self, table: &TableInfo) -> Result<Arc<dyn Lookup>> {
        self.for_table(table)?.lookup(table)
    }

    fn key_lookup(
        &self,
        table: &TableInfo,
        key: &[usize],
        needed: &[Vec<usize>],
    ) -> Result<Option<Arc<dyn KeyLookup>>> {
        self.for_table(table)?.key_lookup(table, key, needed)
    }

    fn catalog_options(&self) -> Vec<&'static [OptionSpec]> {
        self.0.catalog_options()
    }

    fn catalog(&self, options: &BTreeMap<String, String>) -> Option<Result<Arc<dyn ExternalCatalog>>> {
        self.0.catalog(options)
    }
}
