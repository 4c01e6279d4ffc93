//! The connector `mongodb`.

use std::sync::Arc;

use flott_connector_base::options::{OptionSpec, Options, check_metadata};
use flott_schema::Result;
use flott_types::connector::{Lookup, Scan, TableConnector, TableInfo, Write};
use flott_types::lookup::KeyLookup;

use crate::options::GROUPS;
use crate::read::{CollectionLookup, CollectionScan};
use crate::values::check_types;
use crate::write::CollectionWrite;

/// The connectors `mongodb` and `mongodb-cdc`.
pub fn connectors() -> Vec<Arc<dyn TableConnector>> {
    vec![mongodb(), crate::cdc()]
}

/// The connector `mongodb`.
pub fn mongodb() -> Arc<dyn TableConnector> {
    Arc::new(Connector)
}

struct Connector;

fn options(table: &TableInfo) -> Result<Options<'_>> {
    check_metadata(table, &[])?;
    check_types(&table.columns)?;
    Options::declared(&table.options, GROUPS.into())
}

impl TableConnector for Connector {
    fn name(&self) -> &'static str {
        "mongodb"
    }

    fn options(&self) -> Vec<&'static [OptionSpec]> {
        GROUPS.into()
    }

    fn scan(&self, table: &TableInfo) -> Result<Box<dyn Scan>> {
        Ok(Box::new(CollectionScan::new(table, &options(table)?)?))
    }

    fn write(&self, table: &TableInfo) -> Result<Box<dyn Write>> {
        Ok(Box::new(CollectionWrite::new(table, &options(table)?)?))
    }

    fn lookup(&self, table: &TableInfo) -> Result<Arc<dyn Lookup>> {
        Ok(Arc::new(CollectionScan::new(table, &options(table)?)?.source()))
    }

    fn key_lookup(
        &self,
        table: &TableInfo,
        key: &[usize],
        needed: &[Vec<usize>],
    ) -> Result<Option<Arc<dyn KeyLookup>>> {
        let lookup = CollectionLookup::new(table, &options(table)?, key, needed)?;
        Ok(lookup.map(|lookup| Arc::new(lookup) as _))
    }
}

#[cfg(test)]
mod tests {
    use flott_types::{Column, Type};

    use super::*;

    fn table(primary_key: &[usize], options: &[(&str, &str)]) -> TableInfo {
        let options = [("database", "d"), ("collection", "c")].iter().chain(options);
        TableInfo {
            columns: vec![Column::new("_id", Type::String), Column::new("n", Type::Int)],
            primary_key: primary_key.into(),
            options: options.map(|(key, value)| (key.to_string(), value.to_string())).collect(),
            ..TableInfo::default()
        }
    }

    #[test]
    fn the_options_of_flink_and_of_its_driver_are_taken() {
        let options = [
            (
                "uri",
                "mongodb://u:p%40@a,b:1?socketTimeoutMS=0&waitQueueMultiple=5&compressors=zstd&ssl=false&w=1",
            ),
            ("scan.fetch-size", "0"),
            ("scan.cursor.no-timeout", "false"),
            ("scan.partition.strategy", "SPLIT_VECTOR"),
            ("filter.handling.policy", "never"),
            ("lookup.retry.interval", "1s"),
            ("sink.buffer-flush.max-rows", "-1"),
            ("sink.buffer-flush.interval", "-1"),
            ("sink.delivery-guarantee", "AT_LEAST_ONCE"),
        ];
        mongodb().scan(&table(&[0], &options)).unwrap();
        mongodb().write(&table(&[0], &options)).unwrap();
        let options = [
            ("hosts", "cluster.example.com"),
            ("scheme", "mongodb+srv"),
            ("username", "me"),
            ("password", "p@:/%?ß"),
            ("connection.options", "replicaSet=rs0&connectTimeoutMS=300000"),
            ("copy.existing", "false"),
            ("copy.existing.queue.size", "1"),
            ("errors.tolerance", "all"),
            ("heartbeat.interval.ms", "0"),
            ("scan.incremental.snapshot.enabled", "true"),
            ("scan.incremental.snapshot.chunk.size.mb", "64"),
        ];
        crate::cdc().scan(&table(&[0], &options)).unwrap();
    }

    #[test]
    fn wrong_tables_are_refused_without_showing_secrets() {
        for (key, uri, expected) in [
            (0, "me:secret@db", "must begin with"),
            (0, "mongodb://me:secret/x@db/", "%XX"),
            (0, "mongodb://me:secret@x@db/", "%XX"),
            (0, "mongodb://me:secret@db/?replicaSets=x", "replicaset"),
            (0, "mongodb://me:secret@db/?w=0", "confirms no write"),
            (1, "mongodb://me:secret@db/", "PRIMARY KEY (_id)"),
        ] {
            let error = mongodb().write(&table(&[key], &[("uri", uri)])).err().expect(uri).to_string();
            assert!(error.contains(expected) && !error.contains("secret"), "{error}");
        }
        for (key, option, expected) in [
            (1, ("username", ""), "PRIMARY KEY (_id)"),
            (0, ("password", "secret"), "'username'"),
            (0, ("hosts", "mongodb://me:secret@db"), "'hosts'"),
            (0, ("collection", "(a"), "regular expression"),
            (0, ("scan.startup.mode", "timestamp"), "timestamp-millis"),
            (0, ("copy.existing.pipeline", "[]"), "WHERE"),
        ] {
            let error = crate::cdc()
                .scan(&table(&[key], &[("hosts", "db"), option]))
                .err()
                .expect(option.0)
                .to_string();
            assert!(error.contains(expected) && !error.contains("secret"), "{error}");
        }
    }
}
