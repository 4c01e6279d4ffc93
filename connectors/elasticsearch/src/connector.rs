//! One connector under Flink's five names.

use std::sync::Arc;

use flott_connector_base::options::{OptionSpec, Options, check_metadata};
use flott_schema::Result;
use flott_types::connector::{Lookup, Scan, TableConnector, TableInfo, Write};
use flott_types::lookup::KeyLookup;

use crate::options::GROUPS;
use crate::read::{IndexLookup, IndexScan};
use crate::write::IndexWrite;

pub const VERSION_6: &str = "elasticsearch-6";

/// The connector under all its names.
pub fn connectors() -> Vec<Arc<dyn TableConnector>> {
    vec![elasticsearch_6(), elasticsearch_7(), elasticsearch_8(), opensearch(), opensearch_2()]
}

/// The connector `elasticsearch-6`.
pub fn elasticsearch_6() -> Arc<dyn TableConnector> {
    Arc::new(Connector(VERSION_6))
}

/// The connector `elasticsearch-7`.
pub fn elasticsearch_7() -> Arc<dyn TableConnector> {
    Arc::new(Connector("elasticsearch-7"))
}

/// The connector `elasticsearch-8`.
pub fn elasticsearch_8() -> Arc<dyn TableConnector> {
    Arc::new(Connector("elasticsearch-8"))
}

/// The connector `opensearch`.
pub fn opensearch() -> Arc<dyn TableConnector> {
    Arc::new(Connector("opensearch"))
}

/// The connector `opensearch-2`.
pub fn opensearch_2() -> Arc<dyn TableConnector> {
    Arc::new(Connector("opensearch-2"))
}

struct Connector(&'static str);

fn options(table: &TableInfo) -> Result<Options<'_>> {
    check_metadata(table, &[])?;
    Options::declared(&table.options, GROUPS.into())
}

impl TableConnector for Connector {
    fn name(&self) -> &'static str {
        self.0
    }

    fn options(&self) -> Vec<&'static [OptionSpec]> {
        GROUPS.into()
    }

    fn scan(&self, table: &TableInfo) -> Result<Box<dyn Scan>> {
        Ok(Box::new(IndexScan::new(table, &options(table)?)?))
    }

    fn write(&self, table: &TableInfo) -> Result<Box<dyn Write>> {
        Ok(Box::new(IndexWrite::new(table, &options(table)?)?))
    }

    fn lookup(&self, table: &TableInfo) -> Result<Arc<dyn Lookup>> {
        Ok(Arc::new(IndexScan::new(table, &options(table)?)?.source(table.columns.clone())))
    }

    fn key_lookup(
        &self,
        table: &TableInfo,
        key: &[usize],
        needed: &[Vec<usize>],
    ) -> Result<Option<Arc<dyn KeyLookup>>> {
        let lookup = IndexLookup::new(table, &options(table)?, key, needed)?;
        Ok(lookup.map(|lookup| Arc::new(lookup) as _))
    }
}

#[cfg(test)]
pub mod tests {
    use flott_types::connector::Changelog;
    use flott_types::{Column, Type};

    use super::*;

    pub fn table(primary_key: &[usize], options: &[(&str, &str)]) -> TableInfo {
        let columns = [("id", Type::BigInt), ("city", Type::String), ("at", Type::TimestampLtz(3))];
        let options = [("hosts", "http://127.0.0.1:9200"), ("index", "i")].iter().chain(options);
        TableInfo {
            columns: columns.map(|(name, ty)| Column::new(name, ty)).into(),
            primary_key: primary_key.into(),
            options: options.map(|(key, value)| (key.to_string(), value.to_string())).collect(),
            ..TableInfo::default()
        }
    }

    #[test]
    fn options_of_all_versions_of_flink_are_taken() {
        let options = [
            ("hosts", "http://a:9200; https://b:9243/"),
            ("document-type", "user"),
            ("username", ""),
            ("password", ""),
            ("failure-handler", "retry_rejected"),
            ("sink.flush-on-checkpoint", "false"),
            ("sink.delivery-guarantee", "EXACTLY_ONCE"),
            ("sink.bulk-flush.max-actions", "-1"),
            ("sink.bulk-flush.max-size", "42mb"),
            ("sink.bulk-flush.interval", "-1"),
            ("sink.bulk-flush.backoff.strategy", "EXPONENTIAL"),
            ("sink.bulk-flush.backoff.max-retries", "3"),
            ("sink.bulk-flush.backoff.delay", "30000"),
            ("connection.max-retry-timeout", "1s"),
            ("connection.path-prefix", "/v1"),
            ("socket.timeout", "0"),
            ("format", "json"),
            ("json.timestamp-format.standard", "ISO-8601"),
            ("allow-insecure", "true"),
            ("max-retries", "3"),
            ("lookup.cache", "PARTIAL"),
        ];
        for connector in connectors() {
            connector.write(&table(&[0], &options)).unwrap();
            connector.scan(&table(&[0], &options)).unwrap();
        }
    }

    #[test]
    fn wrong_options_are_refused_without_showing_secrets() {
        for (key, value, expected) in [
            ("hosts", "es:9200", "such as 'http://"),
            ("hosts", "http://me:secret@es:9200", "'username' and 'password'"),
            ("username", "me", "'password'"),
            ("api-key", "secret\nkey", "'api-key'"),
            ("index", "users*", "the name of an index"),
            ("index", "users-{town}", "no column 'town'"),
            ("index", "users-{city|yyyy}", "date or time"),
            ("index", "users-{at|jj}", "'jj'"),
            ("index", "users-{city", "'}'"),
            ("format", "csv", "'json'"),
            ("failure-handler", "com.example.Handler", "'ignore'"),
            ("sink.delivery-guarantee", "exactly-once", "PRIMARY KEY"),
            ("sink.bulk-flush.max-action", "1", "did you mean"),
            ("ssl.certificate-fingerprint", "abc", "SHA-256"),
        ] {
            let error = opensearch().write(&table(&[], &[(key, value)])).err().expect(value).to_string();
            assert!(error.contains(expected) && !error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn old_rows_are_wanted_only_where_an_update_can_change_the_index() {
        for (key, index, expected) in [
            (&[][..], "i", Changelog::Append),
            (&[0], "i", Changelog::Upsert),
            (&[0, 1], "i-{city}", Changelog::Upsert),
            (&[0], "i-{city}", Changelog::Retract),
            (&[0], "i-{now()|yyyy}", Changelog::Append),
        ] {
            assert_eq!(opensearch().write(&table(key, &[("index", index)])).unwrap().changelog(), expected);
        }
    }
}
