//! How one table is read for one scan: its key, its columns, and the size of its chunks.

use std::collections::BTreeMap;
use std::sync::Arc;

use flott_cdc::{Capture, Origin};
use flott_dataflow::notices;
use flott_schema::{Error, Result};
use flott_types::Type;

use super::super::catalog::{self, Current};
use super::super::log::reading;
use super::super::options::MySql;
use super::super::progress::{Key, Progress};
use super::super::schema::{TableName, same_name};
use super::super::server::Server;
use super::Shape;
use super::chunk::CHUNK_BYTES;
use crate::client::quote;
use crate::values::Reading;

pub struct Plan {
    pub scan: usize,
    pub name: TableName,
    pub origin: Origin,
    pub shape: Arc<Shape>,
    pub reading: Reading,
    /// What is selected, the key's parts first. Some go to a column of the scan.
    pub selected: Vec<(String, Option<(usize, Type)>)>,
    pub chunk_rows: u64,
}

impl Plan {
    /// `None` if the table is gone.
    pub fn new(
        capture: &Capture<MySql>,
        scan: usize,
        name: &TableName,
        server: &mut Server,
        progress: &Progress,
    ) -> Result<Option<Plan>> {
        let (table, columns) = (&capture.tables[scan], catalog::columns(server, name)?);
        if columns.is_empty() {
            return Ok(None);
        }
        let shape = Arc::new(shape(capture, scan, name, &columns, server)?);
        let mut selected: Vec<_> = shape.expressions().map(|expression| (expression, None)).collect();
        for (at, declared) in table.columns.iter().enumerate().filter(|(_, column)| column.ty != Type::Null) {
            let (column, target) = (quote::name(&declared.name), Some((at, declared.ty.clone())));
            match selected.iter_mut().find(|(expression, target)| *expression == column && target.is_none()) {
                Some(part) => part.1 = target,
                None => selected.push((column, target)),
            }
        }
        if selected.is_empty() {
            selected.push(("1".into(), None));
        }
        let sizes =
            format!("SELECT AVG_ROW_LENGTH FROM information_schema.TABLES WHERE {}", name.condition());
        let row_bytes: u64 =
            server.connection.query(&sizes)?.first().and_then(|row| row.parse(0)).unwrap_or_default();
        let version = progress.layouts.get(name).map_or(0, |known| known.version);
        Ok(Some(Plan {
            scan,
            name: name.clone(),
            origin: Origin::new(&name.database, None, &name.table, version),
            shape,
            reading: reading(capture, progress, scan),
            selected,
            chunk_rows: table.chunk_rows.min((CHUNK_BYTES as u64 / row_bytes.max(1)).max(1)),
        }))
    }

    /// The last key of the chunk after `after`; `None` if that is the last chunk.
    pub fn chunk_end(&self, after: Option<&Key>, rows: u64, server: &mut Server) -> Result<Option<Key>> {
        let shape = &self.shape;
        if shape.names().len() == 0 {
            return Ok(None);
        }
        // Keys stay in their columns' character sets, as in the log.
        server.connection.execute("SET character_set_results = NULL")?;
        let mut found = server.connection.stream(&format!(
            "SELECT {} FROM {} WHERE {} ORDER BY {} LIMIT 1 OFFSET {}",
            shape.expressions().collect::<Vec<_>>().join(", "),
            self.name.quoted(),
            shape.range(after, None),
            shape.columns(),
            rows - 1
        ))?;
        let mut end = None;
        while let Some(mut row) = found.next()? {
            let key = end.insert(Key::new());
            (0..shape.names().len()).try_for_each(|part| shape.push(part, row.value()?, key))?;
        }
        server.connection.execute("SET character_set_results = utf8mb4")?;
        Ok(end)
    }
}

/// The primary key, a unique index, the declared key, or the column of the option: the first without NULL.
fn shape(
    capture: &Capture<MySql>,
    scan: usize,
    name: &TableName,
    columns: &[Current],
    server: &mut Server,
) -> Result<Shape> {
    let column = |name: &str| columns.iter().find(|column| same_name(&column.definition.name, name));
    let rows = server.connection.query(&format!(
        "SELECT INDEX_NAME, COLUMN_NAME FROM information_schema.STATISTICS WHERE {} AND NON_UNIQUE = 0 ORDER BY SEQ_IN_INDEX",
        name.condition()
    ))?;
    let mut indexes: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for row in &rows {
        indexes.entry((row.text(0) != "PRIMARY", row.text(0))).or_default().push(column(row.text(1)));
    }
    let table = &capture.tables[scan];
    let declared: Vec<_> = table.primary_key.iter().map(|at| column(&table.columns[*at].name)).collect();
    let is_declared = |part: &Option<&Current>| {
        declared
            .iter()
            .flatten()
            .any(|own| part.is_some_and(|part| part.definition.name == own.definition.name))
    };
    if !indexes.values().any(|index| index.iter().all(is_declared)) {
        table.unenforced_key(&name.to_string()).iter().for_each(|warning| notices::say(warning));
    }
    let unique = indexes.into_values().chain([declared]).find_map(|key| Shape::new(key.into_iter(), true));
    match (unique, &capture.settings[scan].chunk_column) {
        (Some(shape), _) => Ok(shape),
        (None, None) => Ok(Shape::default()),
        (None, Some(given)) => Shape::new([column(given)].into_iter(), false).ok_or_else(|| {
            Error::configuration(format!(
                "'{given}' cannot divide '{name}' into chunks; 'scan.incremental.snapshot.chunk.key-column' must be a NOT NULL column of integers, decimals, times, text or bytes"
            ))
        }),
    }
}
