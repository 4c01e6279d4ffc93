//! The connector `redis`.

use std::sync::Arc;

use flott_connector_base::options::{OptionSpec, Options, check_metadata};
use flott_schema::{Error, ErrorCode, Result};
use flott_types::connector::{Lookup, Scan, TableConnector, TableInfo, Write};
use flott_types::lookup::KeyLookup;

use crate::lookup::RedisLookup;
use crate::options::GROUPS;
use crate::stream::StreamScan;
use crate::write::RedisWrite;

/// Options of `flink-connector-redis` that have no counterpart, and what to do instead.
const UNSUPPORTED: [(&str, &str); 3] = [
    ("scan.key", "only streams can be scanned; read other keys with a lookup join"),
    ("zset.zremrangeby", "write the members to keep with a Top-N query, which deletes the others"),
    ("sink.limit", "limit the rows with LIMIT in the query"),
];

pub fn connectors() -> Vec<Arc<dyn TableConnector>> {
    vec![redis()]
}

/// The connector `redis`.
pub fn redis() -> Arc<dyn TableConnector> {
    Arc::new(Connector)
}

struct Connector;

fn options<'a>(table: &'a TableInfo, metadata: &[&str]) -> Result<Options<'a>> {
    check_metadata(table, metadata)?;
    if let Some((key, remedy)) = UNSUPPORTED.iter().find(|(key, _)| table.options.contains_key(*key)) {
        return Err(Error::unsupported(format!("the option '{key}' is not supported"))
            .about(key)
            .with_remedy(remedy));
    }
    Options::declared(&table.options, GROUPS.into())
}

impl TableConnector for Connector {
    fn name(&self) -> &'static str {
        "redis"
    }

    fn options(&self) -> Vec<&'static [OptionSpec]> {
        GROUPS.into()
    }

    fn scan(&self, table: &TableInfo) -> Result<Box<dyn Scan>> {
        Ok(Box::new(StreamScan::new(table, &options(table, &["id", "timestamp", "stream"])?)?))
    }

    fn write(&self, table: &TableInfo) -> Result<Box<dyn Write>> {
        Ok(Box::new(RedisWrite::new(table, &options(table, &[])?)?))
    }

    fn lookup(&self, _table: &TableInfo) -> Result<Arc<dyn Lookup>> {
        Err(Error::configuration("Redis is only asked by key")
            .with_code(ErrorCode::InvalidLookup)
            .with_remedy("join on the key's column, and set 'lookup.cache' to 'PARTIAL' or 'NONE'"))
    }

    fn key_lookup(
        &self,
        table: &TableInfo,
        key: &[usize],
        needed: &[Vec<usize>],
    ) -> Result<Option<Arc<dyn KeyLookup>>> {
        Ok(Some(Arc::new(RedisLookup::new(table, &options(table, &[])?, key, needed)?)))
    }
}

#[cfg(test)]
pub mod tests {
    use flott_types::{Column, Type};

    use super::*;

    /// A table of so many strings, named `a`, `b` and so on. `options` is like `command=set ttl=5`.
    pub fn table(columns: usize, primary_key: &[usize], options: &str) -> TableInfo {
        let pairs = ["host=127.0.0.1"].into_iter().chain(options.split_whitespace());
        TableInfo {
            columns: ('a'..).take(columns).map(|name| Column::new(name.to_string(), Type::String)).collect(),
            primary_key: primary_key.into(),
            options: pairs
                .filter_map(|pair| pair.split_once('='))
                .map(|(a, b)| (a.into(), b.into()))
                .collect(),
            ..TableInfo::default()
        }
    }

    #[test]
    fn the_tables_of_other_connectors_are_taken() {
        for (columns, options) in [
            (2, "redis-mode=single port=30079 password=secret command=SET ttl=7200 database=0"),
            (3, "redis-mode=single command=hset maxIdle=2 minIdle=1 lookup.cache.max-rows=10 timeout=2000"),
            (3, "redis-mode=cluster cluster-nodes=a:7000,[::1]:7001 command=set value.data.structure=row"),
            (3, "redis-mode=sentinel sentinels.info=a:26379 master.name=m sentinels.password= command=zadd"),
            (5, "command=hmset ttl.on.time=10:00 ttl.key.not.absent=true sink.max-retries=3"),
            (2, "command=lpush nodes=a:6379 redis-mode=standalone"),
            (2, "command=SET mode=cluster"),
            (2, "command=HSET additional-key=h key.ttl=10000"),
            (2, "mode=STRING dbNum=3 clusterMode=false expiration=0 ignoreDelete=true cache=LRU"),
            (4, "mode=HASHMAP flattenHash=true"),
            (3, "hostname=a format=json"),
            (2, "url=rediss://me:secret@a:6380/2 command=incrby"),
        ] {
            redis().write(&table(columns, &[], options)).unwrap_or_else(|error| panic!("{options}: {error}"));
        }
    }

    #[test]
    fn wrong_tables_are_refused_with_the_remedy_and_without_secrets() {
        for (columns, key, options, expected) in [
            (3, &[][..], "", "'command'"),
            (2, &[], "command=subscribe", "'xadd'"),
            (2, &[], "command=hset", "the key, the field and the value"),
            (4, &[], "command=hmset", "'hgetall'"),
            (3, &[0, 1], "command=hgetall", "CONCAT"),
            (2, &[], "command=set url=http://me:secret@a", "'url'"),
            (2, &[], "command=set redis-mode=cluster database=1", "'database'"),
            (2, &[], "command=set redis-mode=sentinel", "'sentinels.info'"),
            (2, &[], "command=set cluster-nodes=a:b", "host:port"),
            (2, &[], "command=set cluster-nodes=redis://:secret@a:1", "host:port"),
            (2, &[], "command=set ttl=5 ttl.on.time=10:00", "one of"),
            (2, &[], "command=set ttl.on.time=24:00", "time of day"),
            (2, &[], "command=set additional-key=h", "hash or sorted set"),
            (2, &[0], "command=incrby sink.delivery-guarantee=exactly-once", "not idempotent"),
            (2, &[], "command=lpush set.if.absent=true", "'set.if.absent'"),
            (2, &[], "command=xadd stream=a;b", "one stream"),
            (3, &[], "command=zadd zset.zremrangeby=RANK", "Top-N"),
            (2, &[], "command=set pasword=secret", "did you mean"),
        ] {
            let error = redis().write(&table(columns, key, options)).err().expect(options).to_string();
            assert!(error.contains(expected) && !error.contains("secret"), "{options}: {error}");
        }
    }
}
