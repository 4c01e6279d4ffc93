//! One connector under Flink's three names.

use std::sync::Arc;

use flott_connector_base::options::{OptionSpec, Options};
use flott_schema::Result;
use flott_types::connector::{Lookup, Scan, TableConnector, TableInfo, Write};
use flott_types::lookup::KeyLookup;

use crate::options::GROUPS;
use crate::read::{RowLookup, TableScan};
use crate::write::TableWrite;

/// The connector under all its names.
pub fn connectors() -> Vec<Arc<dyn TableConnector>> {
    vec![Arc::new(Connector("hbase-1.4")), hbase(), Arc::new(Connector("hbase-2.6"))]
}

/// The connector `hbase-2.2`.
pub fn hbase() -> Arc<dyn TableConnector> {
    Arc::new(Connector("hbase-2.2"))
}

struct Connector(&'static str);

fn options(table: &TableInfo) -> Result<Options<'_>> {
    Options::declared(&table.options, GROUPS.into())
}

impl TableConnector for Connector {
    fn name(&self) -> &'static str {
        self.0
    }

    fn options(&self) -> Vec<&'static [OptionSpec]> {
        GROUPS.into()
    }

    fn wants_not_null(&self) -> bool {
        true
    }

    fn scan(&self, table: &TableInfo) -> Result<Box<dyn Scan>> {
        Ok(Box::new(TableScan::new(table, &options(table)?)?))
    }

    fn write(&self, table: &TableInfo) -> Result<Box<dyn Write>> {
        Ok(Box::new(TableWrite::new(table, &options(table)?)?))
    }

    fn lookup(&self, table: &TableInfo) -> Result<Arc<dyn Lookup>> {
        Ok(Arc::new(TableScan::new(table, &options(table)?)?.source(table.columns.clone())))
    }

    fn key_lookup(
        &self,
        table: &TableInfo,
        key: &[usize],
        needed: &[Vec<usize>],
    ) -> Result<Option<Arc<dyn KeyLookup>>> {
        Ok(Some(Arc::new(RowLookup::new(table, &options(table)?, key, needed)?)))
    }
}

#[cfg(test)]
pub mod tests {
    use flott_types::{Column, Type};
    use proptest::test_runner::{Config, RngSeed};

    use super::*;

    pub fn seeded() -> Config {
        Config { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() }
    }

    /// `k STRING, f ROW<a INT, b INT>`
    pub fn table(options: &[(&str, &str)]) -> TableInfo {
        let family = Type::Row(vec![Column::new("a", Type::Int), Column::new("b", Type::Int)]);
        let options = [("table-name", "t")].iter().chain(options);
        TableInfo {
            columns: vec![Column::new("k", Type::String), Column::new("f", family)],
            options: options.map(|(key, value)| (key.to_string(), value.to_string())).collect(),
            ..TableInfo::default()
        }
    }

    #[test]
    fn options_of_all_versions_of_flink_are_taken() {
        let table = table(&[
            ("table-name", "realtime_v1:dim.base-dic"),
            ("zookeeper.quorum", "10.0.0.1,10.0.0.2, cdh03:2181"),
            ("zookeeper.znode.parent", "/hbase-unsecure"),
            ("null-string-literal", ""),
            ("sink.buffer-flush.max-size", "100k"),
            ("sink.buffer-flush.max-rows", "0"),
            ("sink.buffer-flush.interval", "1000"),
            ("sink.batch.max-size", "500"),
            ("sink.requests.max-inflight", "50"),
            ("sink.request-timeout", "10 min"),
            ("sink.parallelism", "2"),
            ("lookup.async", "true"),
            ("lookup.cache.max-rows", "-1"),
            ("properties.hbase.master.kerberos.principal", "hbase/_HOST@R"),
        ]);
        for connector in connectors() {
            connector.write(&table).unwrap();
            connector.scan(&table).unwrap();
        }
    }

    #[test]
    fn a_table_that_hbase_cannot_hold_is_refused_with_the_remedy() {
        let with = |ty| {
            let mut table = table(&[]);
            table.columns.push(Column::new("more", ty));
            table
        };
        let family = |ty| with(Type::Row(vec![Column::new("q", ty)]));
        for (table, expected) in [
            (with(Type::Int), "this has 'k', 'more'; declare it like"),
            (family(Type::Timestamp(6)), "'more.q' is TIMESTAMP(6), but HBase's cells have milliseconds"),
            (family(Type::Array(Box::new(Type::Int))), "STRING or BYTES"),
            (TableInfo { primary_key: vec![0, 1], ..table(&[]) }, "PRIMARY KEY (k)"),
            (
                TableInfo { metadata: vec![Column::new("ttl", Type::String)], ..table(&[]) },
                "declare it as BIGINT",
            ),
            (table(&[("table-name", "t,x")]), "'namespace:table'"),
            (table(&[("zookeeper.quorum", "zk:port")]), "zk1:2181"),
            (table(&[("zookeeper.qourum", "zk")]), "did you mean"),
        ] {
            let error = hbase().write(&table).err().expect(expected).to_string();
            assert!(error.contains(expected), "{error}");
        }
        let error = hbase().key_lookup(&table(&[]), &[1], &[]).err().unwrap().to_string();
        assert!(error.contains("row key 'k'"), "{error}");
    }
}
