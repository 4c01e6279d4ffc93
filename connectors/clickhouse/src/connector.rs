//! The connector.

use std::collections::BTreeMap;
use std::sync::Arc;

use flott_connector_base::options::{OptionSpec, Options, check_metadata};
use flott_schema::Result;
use flott_types::catalog::ExternalCatalog;
use flott_types::connector::{Lookup, Scan, TableConnector, TableInfo, Write};
use flott_types::lookup::KeyLookup;

use crate::catalog::Catalog;
use crate::options::GROUPS;
use crate::read::{TableLookup, TableScan};
use crate::write::TableWrite;

/// The connectors of this crate.
pub fn connectors() -> Vec<Arc<dyn TableConnector>> {
    vec![clickhouse()]
}

/// The connector `clickhouse`.
pub fn clickhouse() -> Arc<dyn TableConnector> {
    Arc::new(Connector)
}

struct Connector;

fn options(table: &TableInfo) -> Result<Options<'_>> {
    check_metadata(table, &[])?;
    Options::declared(&table.options, GROUPS.into())
}

impl TableConnector for Connector {
    fn name(&self) -> &'static str {
        "clickhouse"
    }

    fn options(&self) -> Vec<&'static [OptionSpec]> {
        GROUPS.into()
    }

    fn scan(&self, table: &TableInfo) -> Result<Box<dyn Scan>> {
        Ok(Box::new(TableScan::new(table, &options(table)?)?))
    }

    fn write(&self, table: &TableInfo) -> Result<Box<dyn Write>> {
        Ok(Box::new(TableWrite::new(table, &options(table)?)?))
    }

    fn lookup(&self, table: &TableInfo) -> Result<Arc<dyn Lookup>> {
        Ok(Arc::new(TableScan::new(table, &options(table)?)?.into_source()))
    }

    fn key_lookup(
        &self,
        table: &TableInfo,
        key: &[usize],
        needed: &[Vec<usize>],
    ) -> Result<Option<Arc<dyn KeyLookup>>> {
        let lookup = TableLookup::new(table, &options(table)?, key, needed)?;
        Ok(lookup.map(|lookup| Arc::new(lookup) as _))
    }

    fn catalog_options(&self) -> Vec<&'static [OptionSpec]> {
        [&[crate::options::CATALOG][..], &GROUPS[..]].concat()
    }

    fn catalog(&self, options: &BTreeMap<String, String>) -> Option<Result<Arc<dyn ExternalCatalog>>> {
        Some(Catalog::new(options).map(|catalog| Arc::new(catalog) as _))
    }
}

#[cfg(test)]
mod tests {
    use flott_types::{Column, Type};

    use super::*;

    fn table(options: &[(&str, &str)]) -> TableInfo {
        TableInfo {
            columns: vec![Column::new("id", Type::BigInt)],
            options: options.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect(),
            ..TableInfo::default()
        }
    }

    #[test]
    fn options_of_other_connectors_are_taken() {
        let most_used = [
            ("url", "clickhouse://a:8123"),
            ("database-name", "d"),
            ("table-name", "t"),
            ("password", ""),
            ("sink.batch-size", "500"),
            ("sink.flush-interval", "1000"),
            ("sink.max-retries", "3"),
            ("sink.write-local", "true"),
            ("sink.partition-strategy", "hash"),
            ("sink.ignore-delete", "true"),
            ("lookup.cache", "PARTIAL"),
            ("properties.socket_timeout", "600000"),
        ];
        let alibaba = [
            ("url", "jdbc:clickhouse://a:8123/d"),
            ("tableName", "t"),
            ("userName", "u"),
            ("maxRetryTimes", "3"),
            ("batchSize", "8000"),
            ("flushIntervalMs", "1000"),
            ("shardWrite", "false"),
            ("exactlyOnce", "true"),
        ];
        let official = [
            ("url", "https://a:8443"),
            ("database", "d"),
            ("table", "t"),
            ("sink.buffer-flush.interval", "5 s"),
            ("sink.max-retries", "-1"),
            ("sink.timezone", "Asia/Tokyo"),
            ("clickhouse.server.insert_quorum", "2"),
        ];
        for options in [&most_used[..], &alibaba, &official] {
            clickhouse().write(&table(options)).unwrap();
            clickhouse().scan(&table(options)).unwrap();
        }
    }

    #[test]
    fn wrong_options_are_refused() {
        for (key, value, expected) in [
            ("shardWrite", "true", "Distributed"),
            ("sink.batchsize", "1", "did you mean"),
            ("sink.update-strategy", "merge", "'collapse'"),
            ("scan.partition.column", "id", "scan.partition.num"),
            ("time-zone", "Mars", "a zone"),
        ] {
            let table = table(&[("url", "ch://a"), ("table", "t"), (key, value)]);
            let error = clickhouse().write(&table).err().or(clickhouse().scan(&table).err()).expect(key);
            assert!(error.message().contains(expected), "{error}");
        }
    }
}
