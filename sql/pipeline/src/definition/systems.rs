//! The kinds of sources and sinks. A new one is a line here.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flott_cdc::follow::{Choices, Upstream};
use flott_connector_base::mirror::Mirror;
use flott_schema::config::parse_duration;
use flott_schema::nearest::nearest;
use flott_schema::{Error, Result};

use super::{Block, Patterns, Text};
use crate::kafka::{Outlet, Topics};

/// Each commit is a snapshot of the table, and makes files.
const ICEBERG_INTERVAL: Duration = Duration::from_secs(10);
/// Flink CDC's options for the buffers of its own writer.
const ELASTICSEARCH_IGNORED: [&str; 7] = [
    "version",
    "batch.size.max",
    "inflight.requests.max",
    "buffered.requests.max",
    "batch.size.max.bytes",
    "buffer.time.max.ms",
    "record.size.max.bytes",
];

fn unknown_type(kind: &Text, known: &[&str]) -> Error {
    let error = Error::unsupported(format!("Flott has no such type as '{}' here", kind.value));
    kind.locate(
        error.suggesting(
            nearest(&kind.value, known.iter().copied()),
            format!("it has '{}'", known.join("', '")),
        ),
    )
}

/// `listed` is the text of `tables`.
pub(super) fn source(mut block: Block, tables: &Patterns, listed: &Text) -> Result<Arc<dyn Upstream>> {
    let kind = block.required("type")?;
    let choices = Choices {
        has_booleans: block.flag("treat-tinyint1-as-boolean.enabled")? == Some(true),
        ignores_cascades: block.flag("scan.unlogged-cascades.ignored")? == Some(true),
    };
    ["name", "include-comments.enabled"].into_iter().for_each(|key| drop(block.take(key)));
    if let Some(text) = block.take("metadata.list") {
        return Err(text
            .locate(Error::unsupported("a pipeline has no metadata of changes"))
            .with_remedy("project `__schema_name__` and `__table_name__`, or use a SQL job"));
    }
    let wrong = |why: &str, remedy: &str| Err(listed.locate(Error::configuration(why)).with_remedy(remedy));
    let upstream = match &*kind.value.to_lowercase() {
        "mysql" if !tables.databases.is_empty() => {
            return wrong(
                "a pattern for MySQL has two parts",
                "write `database.table`, with `\\.` for any character",
            );
        }
        "mysql" => flott_mysql::upstream(&block.rest(), choices),
        "postgres" | "postgresql" => {
            let given = block.take("database-name").or(block.take("database")).map(|text| text.value);
            let mut databases = given.iter().chain(&tables.databases);
            let Some(database) = databases.next().filter(|first| databases.all(|other| other == *first))
            else {
                return wrong(
                    "a pipeline reads one database of PostgreSQL",
                    "write each pattern as `database.schema.table`",
                );
            };
            let mut options = block.rest();
            options.insert("database-name".into(), database.clone());
            flott_postgres::upstream(&options)
        }
        _ => return Err(unknown_type(&kind, &["mysql", "postgres"])),
    };
    upstream.map_err(|error| block.locate(error))
}

type Open = Box<dyn Fn(Option<Outlet>) -> Result<Arc<dyn Mirror>> + Send + Sync>;

pub struct Sink {
    pub kind: String,
    /// The server and the database of `jdbc`.
    pub place: Option<String>,
    pub topics: Option<Arc<Topics>>,
    open: Open,
}

impl Sink {
    pub(super) fn new(mut block: Block) -> Result<Self> {
        let (given, mut place, mut topics) = (block.required("type")?, None, None);
        let kind = given.value.to_lowercase();
        block.take("name");
        let open: Open = match &*kind {
            "jdbc" => {
                let (dialects, options) = ([flott_postgres::dialect(), flott_mysql::dialect()], block.rest());
                let url =
                    flott_jdbc::mirror::open(&dialects, &options).map_err(|error| block.locate(error))?.1;
                place = Some(url.place());
                Box::new(move |_| Ok(flott_jdbc::mirror::open(&dialects, &options)?.0))
            }
            "clickhouse" => {
                let options = block.rest();
                Box::new(move |_| flott_clickhouse::mirror(&options))
            }
            "elasticsearch" | "opensearch" => {
                ELASTICSEARCH_IGNORED.iter().for_each(|key| drop(block.take(key)));
                let hosts = block.required("hosts")?.value.replace(',', ";");
                let options = BTreeMap::from_iter(block.rest().into_iter().chain([("hosts".into(), hosts)]));
                Box::new(move |_| flott_elasticsearch::mirror(&options))
            }
            "iceberg" => {
                let (mut catalog, properties) =
                    (block.take_under("catalog.properties."), block.take_under("table.properties."));
                catalog.extend(catalog.clone().remove("type").map(|kind| ("catalog-type".into(), kind)));
                catalog.remove("type");
                let interval = block.parsed("sink.commit.interval", "a duration such as '10 s'", |text| {
                    parse_duration(text).ok()
                })?;
                block.clone().finish()?;
                Box::new(move |_| {
                    flott_iceberg::mirror(&catalog, properties.clone(), interval.unwrap_or(ICEBERG_INTERVAL))
                })
            }
            "kafka" => {
                let own = topics.insert(Arc::new(Topics::new(&mut block)?)).clone();
                block.clone().finish()?;
                Box::new(move |outlet| Ok(own.mirror(outlet)))
            }
            _ => {
                return Err(unknown_type(
                    &given,
                    &["jdbc", "clickhouse", "elasticsearch", "iceberg", "kafka"],
                ));
            }
        };
        open(None).map_err(|error| block.locate(error))?;
        Ok(Sink { kind, place, topics, open })
    }

    /// For one attempt of the job. Without an outlet, a stream cannot be written.
    pub fn open(&self, outlet: Option<Outlet>) -> Result<Arc<dyn Mirror>> {
        (self.open)(outlet)
    }
}
