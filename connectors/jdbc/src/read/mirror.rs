//! Reads the tables of a pipeline's source or target.

use std::collections::BTreeMap;
use std::sync::Arc;

use flott_connector_base::columns::Cells;
use flott_connector_base::mirror::{Layout, TableName};
use flott_connector_base::options::Options;
use flott_connector_base::scan::QuerySource;
use flott_connectors::OnBadRecord;
use flott_connectors::bad_record::BadRecords;
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;
use flott_schema::sync::lock;
use flott_types::Column;
use flott_types::connector::TableInfo;

use super::rows::Rows;
use super::scan::{Spare, TableScan};
use crate::table::Table;
use crate::{Driver, Url, Values, options};

/// As a table of SQL.
pub fn declared(layout: &Layout) -> TableInfo {
    let quoted = |name: &str| format!("\"{}\"", name.replace('"', "\"\""));
    let name = format!("{}.{}", quoted(&layout.name.schema), quoted(&layout.name.table));
    layout.declared(&BTreeMap::new(), &[("table-name", &name)])
}

/// It keeps one connection between its reads.
pub struct Reads {
    driver: Arc<dyn Driver>,
    url: Url,
    spare: Spare,
}

impl Reads {
    pub fn new(driver: Arc<dyn Driver>, url: Url) -> Self {
        Reads { driver, url, spare: Spare::default() }
    }

    fn with_table<T>(
        &self,
        name: &TableName,
        columns: &[Column],
        work: impl FnOnce(Table, &TableInfo, &Options<'_>) -> Result<T>,
    ) -> Result<T> {
        let info = declared(&Layout { name: name.clone(), columns: columns.into(), key: Vec::new() });
        let options = Options::declared(&info.options, options::of_table())?;
        work(Table::new(&info, &options, &*self.driver, &self.url)?, &info, &options)
    }

    /// The rows of a table, in parts.
    pub fn query(&self, name: &TableName, columns: &[Column]) -> Result<QuerySource> {
        let scan = self.with_table(name, columns, TableScan::new)?;
        Ok(scan.with_spare(self.spare.clone()).into_source())
    }

    /// The rows that have one of the `keys` in the columns `key`. There is a key at least, and none has a null.
    pub fn fetch(
        &self,
        name: &TableName,
        columns: &[Column],
        key: &[Column],
        keys: &ChangeBatch,
    ) -> Result<ChangeBatch> {
        let (table, spare) =
            (self.with_table(name, columns, |table, _, _| Ok(table))?, lock(&self.spare).take());
        let mut connection = spare.map_or_else(|| table.server.connect(false), Ok)?;
        let source = table.source(&mut *connection)?;
        let fields =
            key.iter().map(|column| table.field(&source.relation, column)).collect::<Result<Vec<_>>>()?;
        let mut rows = Rows::new(&table, &source.relation, columns)?.with_position();
        let (mut cells, all) =
            (Cells::of_columns(key, keys.columns())?, Vec::from_iter(0..keys.len() as u32));
        let (keys, mut bad_rows) = (
            Values { columns: &mut cells.children, rows: &all },
            BadRecords::new(OnBadRecord::Fail, Arc::default()),
        );
        connection.lookup(&rows.fields.clone(), &source.from, &fields, keys, &mut |row| {
            rows.push(row, &mut bad_rows)
        })?;
        *lock(&self.spare) = Some(connection);
        Ok(rows.finish()?.0)
    }
}
