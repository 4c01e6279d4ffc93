//! A database as the target of a pipeline. The changes of all tables commit together.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use flott_connector_base::columns::Cells;
use flott_connector_base::mirror::{
    Attempt, Ddl, Described, Field, Layout, Mirror, MirrorClient, Origin, Prepared, TableName, Traits,
};
use flott_connector_base::options::Options;
use flott_connector_base::write::collisions::Collisions;
use flott_dataflow::columnar::{ChangeBatch, RowKind};
use flott_schema::{ErrorKind, Result};
use flott_types::connector::Lookup;
use flott_types::{Type, ZoneId};

use super::TableWrite;
use super::keyed::Keyed;
pub use super::marker::NAME as MARKER_TABLE;
use super::marker::{self, Marker};
pub use crate::read::mirror::Reads;
use crate::read::mirror::declared;
use crate::table::{Table, quoted};
use crate::{Connection, Driver, Server, ServerColumn, Url, Values, choose_driver, options};

/// Of one statement.
const ROWS_MAX: usize = 10_000;
/// Fewer new rows are not worth a savepoint.
const APPENDED_ROWS_MIN: usize = 1000;
/// After a new row has met its key, as in a replay, so many writes try no append.
const WRITES_WITHOUT_APPEND: u32 = 8;

/// The names, types and DDL of a kind of database. Its methods are those of [`Mirror`] and [`MirrorClient`].
pub trait Dialect: Send + Sync {
    fn driver(&self) -> Arc<dyn Driver>;
    fn traits(&self) -> Traits;

    /// Whether an append is so much faster than an upsert that it is tried first for new rows.
    fn appends_faster(&self) -> bool {
        false
    }

    /// Adds the parameters with which the server takes all values of a source.
    fn complete(&self, _url: &mut Url) {}
    fn name(&self, url: &Url, name: &TableName, is_routed: bool) -> Result<(TableName, String)>;
    fn stored(&self, field: &Field, key_parts: usize) -> Result<(Field, Option<&'static str>)>;
    /// With a type that loses nothing.
    fn field(&self, column: &ServerColumn) -> Field;
    fn comment(&self, connection: &mut dyn Connection, name: &TableName) -> Result<String>;
    fn obstacle(&self, connection: &mut dyn Connection, name: &TableName) -> Result<Option<String>>;
    fn statements(&self, connection: &mut dyn Connection, name: &TableName, ddl: &Ddl)
    -> Result<Vec<String>>;
    /// Where the pipeline's own table is to be, unless beside one of its targets.
    fn home(&self, url: &Url) -> Option<String>;
}

/// The first value of a result; empty for a null, or without a row.
pub fn first_value(connection: &mut dyn Connection, sql: &str) -> Result<String> {
    Ok(connection.query(sql)?.into_iter().flatten().next().flatten().unwrap_or_default())
}

/// With the place of its server. `given` has `url`, `username` and `password`.
pub fn open(
    dialects: &[Arc<dyn Dialect>],
    given: &BTreeMap<String, String>,
) -> Result<(Arc<dyn Mirror>, Url)> {
    let options = Options::declared(given, options::of_login())?;
    let drivers = Vec::from_iter(dialects.iter().map(|dialect| dialect.driver()));
    let (driver, mut url) = choose_driver(&drivers, options.required("url")?)?;
    url.user = options.text("username").map(String::from).or(url.user);
    url.password = options.text("password").map(String::from).or(url.password);
    let dialect = dialects[drivers.iter().position(|one| Arc::ptr_eq(one, &driver)).unwrap_or(0)].clone();
    dialect.complete(&mut url);
    let server = driver.server(&url, ZoneId::UTC)?;
    Ok((
        Arc::new(Database(Arc::new(Shared { dialect, url: url.clone(), server, markers: OnceLock::new() }))),
        url,
    ))
}

struct Database(Arc<Shared>);

struct Shared {
    dialect: Arc<dyn Dialect>,
    url: Url,
    server: Arc<dyn Server>,
    /// The table of the claim, and one for each writer. They are claimed once, or this attempt would take them back from its successor.
    markers: OnceLock<(TableName, Vec<Marker>)>,
}

impl Shared {
    fn home(&self, any: &TableName) -> String {
        self.dialect.home(&self.url).unwrap_or(any.schema.clone())
    }
}

impl Mirror for Database {
    fn traits(&self) -> Traits {
        Traits { has_transactions: true, ..self.0.dialect.traits() }
    }

    fn name(&self, name: &TableName, is_routed: bool) -> Result<(TableName, String)> {
        self.0.dialect.name(&self.0.url, name, is_routed)
    }

    fn stored(&self, field: &Field, key_parts: usize) -> Result<(Field, Option<&'static str>)> {
        self.0.dialect.stored(field, key_parts)
    }

    fn claim(&self, attempt: Attempt, any: &TableName, commits: &[u64]) -> Result<u64> {
        let (shared, connection) = (&self.0, &mut *self.0.server.connect(true)?);
        if shared.markers.get().is_none() {
            let home = shared.home(any);
            let (place, mut markers) = (format!("the tables at {}", shared.url.place()), Vec::new());
            for writer in 0..attempt.writers {
                let own = marker::Attempt::new(attempt.job, attempt.pipeline.wrapping_add(writer as u128));
                let own = own.after(commits.get(writer).copied().unwrap_or(0));
                let Some(marker) = Marker::claim(connection, &home, &place, own)? else { break };
                marker.begin_count(connection)?;
                markers.push(marker);
            }
            shared.markers.get_or_init(|| (any.clone(), markers));
        }
        shared.markers.get().and_then(|(_, all)| all.first()).map_or(Ok(0), |marker| marker.get(connection))
    }

    fn commits(&self) -> Option<(TableName, Vec<u64>)> {
        self.0.markers.get().map(|(any, all)| (any.clone(), all.iter().map(Marker::commits).collect()))
    }

    fn has_lost(&self, attempt: Attempt, any: &TableName, commits: &[u64]) -> Result<bool> {
        let (home, connection) = (self.0.home(any), &mut *self.0.server.connect(true)?);
        for (writer, known) in (0..).zip(commits) {
            match marker::stored_commits(connection, &home, attempt.pipeline.wrapping_add(writer)) {
                Ok(Some(stored)) if stored < *known => return Ok(true),
                // Those of snapshots expire.
                Ok(None) if writer == 0 => return Ok(true),
                Err(error) if error.kind() == ErrorKind::Io => return Err(error),
                // The claim names a right that is missing.
                _ => {}
            }
        }
        Ok(false)
    }

    fn connect(&self, writer: usize) -> Result<Box<dyn MirrorClient>> {
        let (shared, mut connection) = (self.0.clone(), self.0.server.connect(true)?);
        connection.trust_columns();
        Ok(Box::new(Client { shared, connection, writer, tables: Prepared::default(), is_open: false }))
    }

    fn scan(&self, table: &Layout, each: &mut dyn FnMut(ChangeBatch) -> Result<()>) -> Result<()> {
        Reads::new(self.0.dialect.driver(), self.0.url.clone()).query(&table.name, &table.columns)?.load(each)
    }
}

struct Client {
    shared: Arc<Shared>,
    connection: Box<dyn Connection>,
    writer: usize,
    /// Each with the writes that it has yet to make without an append.
    tables: Prepared<(Keyed, u32)>,
    is_open: bool,
}

impl Client {
    fn send(&mut self, table: &Arc<Layout>, rows: &ChangeBatch, appends: bool) -> Result<()> {
        let Client { shared, connection, tables, is_open, .. } = self;
        let connection = &mut **connection;
        let (keyed, pause) = tables.get(table, || {
            let info = declared(table);
            let options = Options::declared(&info.options, options::of_table())?;
            let found = Table::new(&info, &options, &*shared.dialect.driver(), &shared.url)?;
            let write = TableWrite {
                collisions: Collisions::of_pipeline(),
                ..TableWrite::new(found, &info, &options)?
            };
            Ok((Keyed::find(connection, &write)?, 0))
        })?;
        if !std::mem::replace(is_open, true) {
            connection.execute("BEGIN")?;
        }
        let append = |connection: &mut dyn Connection, positions: &[u32]| {
            keyed.check_keys(rows, positions)?;
            let columns = &mut Cells::of_columns(&table.columns, rows.columns())?.children;
            connection.append(&keyed.relation, &keyed.fields, Values { columns, rows: positions })
        };
        if appends {
            return append(connection, &Vec::from_iter(0..rows.len() as u32));
        }
        // Deletes come first, since the server may take two of our keys for one.
        let (deletes, mut upserts) = keyed.in_order(rows)?;
        deletes.chunks(ROWS_MAX).try_for_each(|some| keyed.delete(connection, rows, some))?;
        let is_new = |row: &u32| rows.kinds().get(*row as usize) == RowKind::Insert;
        let new = Vec::from_iter(upserts.iter().copied().filter(is_new));
        if new.len() >= APPENDED_ROWS_MIN && shared.dialect.appends_faster() {
            *pause = pause.saturating_sub(1);
            if *pause == 0 {
                connection.execute("SAVEPOINT new_rows")?;
                match append(connection, &new) {
                    Ok(()) => upserts.retain(|row| !is_new(row)),
                    Err(error) if error.kind() == ErrorKind::BadInput => {
                        connection.execute("ROLLBACK TO SAVEPOINT new_rows")?;
                        *pause = WRITES_WITHOUT_APPEND;
                    }
                    Err(error) => return Err(error),
                }
                connection.execute("RELEASE SAVEPOINT new_rows")?;
            }
        }
        upserts.chunks(ROWS_MAX).try_for_each(|some| keyed.upsert(connection, rows, some))
    }
}

impl MirrorClient for Client {
    fn describe(&mut self, name: &TableName) -> Result<Option<Described>> {
        let (dialect, connection) = (&self.shared.dialect, &mut *self.connection);
        // The driver also finds a name in lower case.
        let is_ours = |found: &crate::Relation| found.schema == name.schema && found.name == name.table;
        let Some(found) = connection.table(Some(&name.schema), &name.table)?.filter(is_ours) else {
            return Ok(None);
        };
        let names = |key: &Vec<usize>| key.iter().map(|at| found.columns[*at].name.clone()).collect();
        Ok(Some(Described {
            columns: found.columns.iter().map(|column| dialect.field(column)).collect(),
            keys: found.unique_keys.iter().map(names).collect(),
            comment: dialect.comment(connection, name)?,
            id_form: None,
        }))
    }

    fn has_rows(&mut self, name: &TableName) -> Result<Option<bool>> {
        let table = quoted(&*self.connection, &name.schema, &name.table);
        Ok(Some(!self.connection.query(&format!("SELECT 1 FROM {table} LIMIT 1"))?.is_empty()))
    }

    fn obstacle(&mut self, name: &TableName) -> Result<Option<String>> {
        self.shared.dialect.obstacle(&mut *self.connection, name)
    }

    fn statement(&mut self, name: &TableName, ddl: &Ddl) -> Result<String> {
        Ok(self.shared.dialect.statements(&mut *self.connection, name, ddl)?.join(";\n") + ";")
    }

    fn alter(&mut self, name: &TableName, ddl: &Ddl) -> Result<()> {
        let statements = self.shared.dialect.statements(&mut *self.connection, name, ddl)?;
        self.connection.execute("BEGIN")?;
        statements.iter().try_for_each(|statement| self.connection.execute(statement).map(drop))?;
        self.connection.execute("COMMIT").map(drop)
    }

    fn write(&mut self, table: &Arc<Layout>, rows: &ChangeBatch, origin: Origin) -> Result<()> {
        match self.send(table, rows, origin == Origin::FirstSnapshot) {
            Err(error) if origin == Origin::FirstSnapshot && error.kind() == ErrorKind::BadInput => {
                self.connection.execute("ROLLBACK")?;
                self.is_open = false;
                self.send(table, rows, false)
            }
            sent => sent,
        }
    }

    fn commit(&mut self, position: u64) -> Result<()> {
        if std::mem::take(&mut self.is_open) {
            let marker = self.shared.markers.get().and_then(|(_, all)| all.get(self.writer));
            marker
                .iter()
                .try_for_each(|marker| marker.set(&mut *self.connection, position.min(i64::MAX as u64)))?;
            self.connection.execute("COMMIT")?;
            marker.inspect(|marker| marker.count());
        }
        Ok(())
    }
}

/// The type of a column whose values would lose digits, or would not all fit, as `natural`.
pub fn lossless(natural: &Type) -> Type {
    match natural {
        Type::Time(_) | Type::Array(_) => Type::String,
        other => other.clone(),
    }
}
