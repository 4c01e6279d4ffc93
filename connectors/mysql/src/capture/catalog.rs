//! What the server's catalog says about tables, and whether that held at a place in the log.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use flott_cdc::Table;
use flott_connector_base::retry::Stop;
use flott_schema::Result;

use super::binlog::event::Event;
use super::dump::Dump;
use super::progress::Progress;
use super::schema::{Alteration, Definition, Layout, Scope, Statement, TableName, same_name};
use super::server::Server;
use crate::client::quote;

pub const SYSTEM_DATABASES: [&str; 4] = ["mysql", "sys", "information_schema", "performance_schema"];

/// A table of the server.
pub struct Listed {
    pub name: TableName,
    pub is_versioned: bool,
}

/// A column as it is now.
pub struct Current {
    pub definition: Definition,
    pub collation: Option<String>,
    pub may_be_null: bool,
}

impl TableName {
    pub fn quoted(&self) -> String {
        quote::table(&self.database, &self.table)
    }

    /// Servers open only this table for a query of their catalog with this condition.
    pub fn condition(&self) -> String {
        format!(
            "TABLE_SCHEMA = {} AND TABLE_NAME = {}",
            quote::text(&self.database),
            quote::text(&self.table)
        )
    }
}

fn is_in_scope(scan: &Table, database: &str) -> bool {
    scan.namespace.matches(database) && (scan.namespace.is_name() || !SYSTEM_DATABASES.contains(&database))
}

pub fn matches(scan: &Table, name: &TableName) -> bool {
    is_in_scope(scan, &name.database) && scan.pattern.matches(&name.table)
}

/// Whether a table of the log is one of a scan's.
pub fn captures(scan: &Table, progress: &Progress, name: &TableName) -> bool {
    if !matches(scan, name) {
        return false;
    }
    // Of names that differ only in case, a plain name keeps to the one that it has met.
    let met = progress.tables.get(&scan.id).and_then(|tables| tables.keys().next());
    met.is_none_or(|met| {
        (!scan.namespace.is_name() || met.database == name.database)
            && (!scan.pattern.is_name() || met.table == name.table)
    })
}

/// The tables in the databases of these scans, without views.
pub fn tables(server: &mut Server, scans: &[Table]) -> Result<Vec<Listed>> {
    let mut all = Vec::new();
    for database in server.connection.query("SHOW DATABASES")?.iter().map(|row| row.text(0)) {
        if scans.iter().any(|scan| is_in_scope(scan, database)) {
            let rows = server.connection.query(&format!(
                "SELECT TABLE_NAME, TABLE_TYPE FROM information_schema.TABLES WHERE TABLE_SCHEMA = {} AND BINARY TABLE_SCHEMA = {0}",
                quote::text(database)
            ))?;
            for row in rows.iter().filter(|row| matches!(row.text(1), "BASE TABLE" | "SYSTEM VERSIONED")) {
                let name = TableName { database: database.into(), table: row.text(0).into() };
                all.push(Listed { name, is_versioned: row.text(1) != "BASE TABLE" });
            }
        }
    }
    Ok(all)
}

pub fn selected<'a>(scan: &Table, all: &'a [Listed]) -> Vec<&'a Listed> {
    let mut selected = scan.select(all, |table| (&table.name.database, &table.name.table));
    selected.retain(|table| is_in_scope(scan, &table.name.database));
    selected
}

/// Empty if there is no such table.
pub fn columns(server: &mut Server, name: &TableName) -> Result<Vec<Current>> {
    let rows = server.connection.query(&format!(
        "SELECT COLUMN_NAME, COLUMN_TYPE, CHARACTER_SET_NAME, COLLATION_NAME, IS_NULLABLE, DATA_TYPE, EXTRA \
         FROM information_schema.COLUMNS WHERE {} ORDER BY ORDINAL_POSITION",
        name.condition()
    ))?;
    let column = |row: &crate::client::TextRow| {
        let bare =
            || Definition { name: row.text(0).into(), ty: row.text(5).into(), ..Definition::default() };
        let definition =
            Definition::of(row.text(0), row.text(1), row.get(2).map(String::from)).unwrap_or_else(bare);
        let may_be_null = row.text(4) == "YES";
        Current {
            definition: Definition {
                may_be_null,
                counts: Some(row.text(6).contains("auto_increment")),
                ..definition
            },
            collation: row.get(3).map(String::from),
            may_be_null,
        }
    };
    Ok(rows.iter().map(column).collect())
}

pub struct Generated {
    pub name: String,
    pub is_text: bool,
    pub inputs: Vec<String>,
}

/// In the table's order.
pub fn generated(server: &mut Server, name: &TableName) -> Result<Vec<Generated>> {
    let rows = server.connection.query(&format!(
        "SELECT COLUMN_NAME, CHARACTER_SET_NAME, GENERATION_EXPRESSION FROM information_schema.COLUMNS \
         WHERE {} AND GENERATION_EXPRESSION <> '' ORDER BY ORDINAL_POSITION",
        name.condition()
    ))?;
    // MySQL escapes the quotes of literals there, so only the backticks of names can be relied on.
    let column = |row: &crate::client::TextRow| Generated {
        name: row.text(0).into(),
        is_text: row.get(1).is_some(),
        inputs: row.text(2).split('`').map(String::from).collect(),
    };
    Ok(rows.iter().map(column).collect())
}

/// Gives tables the layouts of the catalog, unless the log after the progress' position rearranges them.
pub fn learn(server: &mut Server, progress: &mut Progress, names: Vec<TableName>, stop: &Stop) -> Result<()> {
    let Some(position) = progress.position.clone().filter(|_| !names.is_empty()) else { return Ok(()) };
    let mut layouts = BTreeMap::new();
    for name in names {
        let columns: Vec<_> = columns(server, &name)?.into_iter().map(|column| column.definition).collect();
        let default =
            format!("SELECT TABLE_COLLATION FROM information_schema.TABLES WHERE {}", name.condition());
        if let Some(row) = server.connection.query(&default)?.first() {
            let charset = row.get(0).and_then(|collation| collation.split('_').next()).map(String::from);
            layouts.insert(name, Layout { columns, charset });
        }
    }
    let lowers_names = server.lowers_names();
    Dump::scan(server, &position, stop, |_, event, _| {
        if let Event::Statement { database, text, collation, sql_mode } = event {
            let scope = Scope { database: &String::from_utf8_lossy(database), lowers_names, sql_mode };
            rewind(&mut layouts, &scope.read(&text, collation));
        }
        Ok(if layouts.is_empty() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    })?;
    layouts.into_iter().for_each(|(name, layout)| progress.set_layout(&name, Some(Arc::new(layout))));
    Ok(())
}

/// Takes a later statement out of the layouts, or drops those for which that is not possible.
fn rewind(layouts: &mut BTreeMap<TableName, Layout>, later: &Statement) {
    if matches!(later, Statement::Begin | Statement::Commit) {
        return;
    }
    layouts.retain(|name, _| !later.rearranges(name));
    if let Statement::Alter(name, alterations) = later
        && let Some(layout) = layouts.get_mut(name)
    {
        for alteration in alterations {
            if let Alteration::Add { column, if_missing: false, .. } = alteration {
                layout.columns.retain(|own| !same_name(&own.name, &column.name));
            }
        }
    }
}
