//! The connector `hive`. It plans from the options that its catalog gives a table.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flott_connector_base::options::{OptionSpec, Options, check_metadata};
use flott_connector_base::typed;
use flott_connectors::files::Compression;
use flott_dataflow::notices;
use flott_filesystem::warehouse::{self as files, Follow};
use flott_hadoop::hdfs;
use flott_hadoop::site::Site;
use flott_metastore::{Client, Settings, Table};
use flott_schema::{Error, ErrorCode, Result};
use flott_types::ZoneId;
use flott_types::catalog::{DescribedTable, ExternalCatalog};
use flott_types::connector::{Lookup, Scan, TableConnector, TableInfo, Write};

use crate::catalog::Catalog;
use crate::layout::Layout;
use crate::native;
use crate::options::{self, Given};
use crate::order::Order;
use crate::padding::Padding;
use crate::warehouse::{Partitions, path, writable};

pub fn connectors() -> Vec<Arc<dyn TableConnector>> {
    vec![hive()]
}

/// The connector `hive`, and its catalog.
pub fn hive() -> Arc<dyn TableConnector> {
    Arc::new(Hive)
}

/// A table of a metastore, for a DataStream program. `catalog` has the options of `CREATE CATALOG`, such as `uri`.
/// Records have a field for each column, in the table's order. It asks the metastore.
pub fn table<K: Into<String>, V: Into<String>>(
    catalog: impl IntoIterator<Item = (K, V)>,
    database: &str,
    name: &str,
) -> Result<typed::Table> {
    let catalog =
        Catalog::new(&catalog.into_iter().map(|(key, value)| (key.into(), value.into())).collect())?;
    let info = catalog.table(database, name)?.filter(|info| info.options.contains_key(options::NAME));
    let info = info.ok_or_else(|| {
        Error::configuration(format!("Hive has no table {database}.{name}")).with_remedy("create it")
    })?;
    let table = typed::Table::new(hive(), &format!("{database}.{name}")).options(info.options);
    Ok(info.columns.into_iter().fold(table, |table, column| table.column(&column.name, column.ty)))
}

struct Hive;

/// A table of a job.
struct Planned {
    info: TableInfo,
    known: Given,
    padding: Padding,
    table: Table,
}

impl Planned {
    fn new(info: &TableInfo) -> Result<Self> {
        check_metadata(info, &[])?;
        let fact = |key: &str| info.options.get(key).cloned();
        let list =
            |key: &str| Vec::from_iter(fact(key).iter().flat_map(|names| names.split(',')).map(String::from));
        let (Some(database), Some(name)) = (fact(options::DATABASE), fact(options::NAME)) else {
            return Err(Error::configuration(
                "a table of the connector 'hive' must be in a catalog of the type 'hive', and not TEMPORARY",
            )
            .with_remedy("run CREATE CATALOG and USE CATALOG first"));
        };
        // Others may have set a table's properties, so an unknown one must not make it unusable.
        if let Err(error) = options::check_spelling(&info.options) {
            notices::say(&format!("table '{}' ignores an {}", info.name, error.message()));
        }
        let position = |key: &String| {
            let found = info.columns.iter().position(|column| column.name.eq_ignore_ascii_case(key));
            found.ok_or_else(|| {
                Error::configuration(format!("the column `{key}` is missing")).with_remedy("add it")
            })
        };
        let partitioned_by = list(options::PARTITIONED_BY).iter().map(position).collect::<Result<_>>()?;
        let described = DescribedTable::new(TableInfo { partitioned_by, ..info.clone() });
        let mut table = Table { database, name, ..native::table_of(&described)? };
        (table.storage.location, table.storage.bucket_columns) =
            (fact(options::FOLDER), list(options::CLUSTERED_BY));
        Layout::of_table(&table)?;
        fact(options::HADOOP_CONF_DIR).into_iter().for_each(offer_hadoop);
        let padded = |path: &String| {
            let mut steps = path.split('.');
            let column = position(&steps.next().unwrap_or_default().into())?;
            Ok((column, steps.filter_map(|step| step.parse().ok()).collect()))
        };
        let padding = Padding {
            paths: list(options::PADDED).iter().map(padded).collect::<Result<_>>()?,
            partitioned_by: described.info.partitioned_by.clone(),
        };
        Ok(Planned { padding, info: described.info, known: options::known(&info.options), table })
    }

    fn options(&self) -> Result<Options<'_>> {
        Options::declared(&self.known, options::of_table())
    }

    /// `None` unless it is a streaming source.
    fn order(&self) -> Result<Option<Order>> {
        let options = self.options()?;
        options.flag("streaming-source.enable")?.then(|| Order::new(&self.info, &options)).transpose()
    }

    fn zone(&self) -> Result<ZoneId> {
        Ok(if self.options()?.flag("parquet.utc-timezone")? { ZoneId::UTC } else { self.info.zone_id() })
    }

    fn files(&self, order: Option<Order>) -> Result<files::Table> {
        let mut address = self.info.options.clone();
        // Its file was read by the catalog.
        address.remove(options::HADOOP_CONF_DIR);
        let client = Mutex::new(Client::new(Settings::of(&address)?));
        let partitions = Partitions {
            planned: self.table.clone(),
            zone: self.zone()?,
            order: order.unwrap_or_default(),
            client,
        };
        Ok(files::Table::new(&self.info, Arc::new(partitions)))
    }
}

/// A process has one configuration of Hadoop, which snapshots use too. A catalog's counts only if there is no other.
fn offer_hadoop(folder: String) {
    let (folder, mut settings) =
        (PathBuf::from(folder.strip_prefix("file:").unwrap_or(&folder)), hdfs::settings());
    match settings
        .folder
        .clone()
        .or_else(|| Site::folder_of_environment(|name| std::env::var(name).ok()).ok())
    {
        Some(own) if own != folder => notices::say(&format!(
            "HDFS is configured by {}, not by the catalog's 'hadoop-conf-dir'; set 'env.hadoop.conf.dir' to change that",
            own.display()
        )),
        None if folder.join("core-site.xml").is_file() => {
            settings.folder = Some(folder);
            hdfs::configure(settings);
        }
        _ => {}
    }
}

impl TableConnector for Hive {
    fn name(&self) -> &'static str {
        "hive"
    }

    fn options(&self) -> Vec<&'static [OptionSpec]> {
        options::of_table()
    }

    fn scan(&self, table: &TableInfo) -> Result<Box<dyn Scan>> {
        let planned = Planned::new(table)?;
        let (options, order) = (planned.options()?, planned.order()?);
        let follow = match &order {
            Some(order) if order.is_latest && !planned.info.partitioned_by.is_empty() => {
                return Err(Error::configuration("only a lookup join reads the 'latest' partition")
                    .with_code(ErrorCode::InvalidLookup)
                    .with_remedy(
                        "to scan the table, add /*+ OPTIONS('streaming-source.partition.include' = 'all') */",
                    ));
            }
            Some(_) => Follow::Partitions(
                options.duration("streaming-source.monitor-interval")?.unwrap_or(Duration::from_secs(60)),
            ),
            None => Follow::No,
        };
        Ok(planned.padding.clone().scan(planned.files(order)?.scan(&options, follow)?))
    }

    fn lookup(&self, table: &TableInfo) -> Result<Arc<dyn Lookup>> {
        let planned = Planned::new(table)?;
        let (order, include) = (planned.order()?, "streaming-source.partition.include");
        if order.is_none()
            && planned.options()?.text(include).is_some_and(|which| which.eq_ignore_ascii_case("latest"))
        {
            return Err(Error::configuration("a lookup in the 'latest' partition needs a streaming source")
                .with_code(ErrorCode::InvalidLookup)
                .with_remedy(format!("set 'streaming-source.enable' = 'true', or '{include}' = 'all'")));
        }
        let files = planned.files(order.filter(|order| order.is_latest))?;
        Ok(planned.padding.clone().lookup(files.lookup(&planned.options()?)?))
    }

    fn write(&self, table: &TableInfo) -> Result<Box<dyn Write>> {
        let planned = Planned::new(table)?;
        let mut given = planned.known.clone();
        // The format carries the zone.
        given.remove("parquet.utc-timezone");
        let (options, layout) = (Options::declared(&given, options::of_table())?, writable(&planned.table)?);
        let codecs = [("none", Compression::None), ("gzip", Compression::Gzip), ("zstd", Compression::Zstd)];
        let compression =
            if layout == Layout::Parquet { None } else { options.choice("compression", &codecs)? };
        let format = layout.format(planned.zone()?, compression.unwrap_or_default());
        planned.files(None)?.write(&options, &path(planned.table.storage.location.as_deref())?, format)
    }

    fn catalog_options(&self) -> Vec<&'static [OptionSpec]> {
        vec![options::CATALOG]
    }

    fn catalog(&self, options: &BTreeMap<String, String>) -> Option<Result<Arc<dyn ExternalCatalog>>> {
        Some(Catalog::new(options).map(|catalog| Arc::new(catalog) as _))
    }
}
