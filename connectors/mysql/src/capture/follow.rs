//! What a pipeline asks of MySQL besides its log.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use flott_cdc::follow::{self, Choices, Followed, Inspector, KeyIndex, SourceColumn, SourceTable, Upstream};
use flott_cdc::{Problems, Table, decode_progress};
use flott_connector_base::mirror::TableName;
use flott_connector_base::retry::{Stop, transient};
use flott_connector_base::scan::QuerySource;
use flott_dataflow::columnar::ChangeBatch;
use flott_jdbc::mirror::Reads;
use flott_schema::Result;
use flott_types::Column;

use super::catalog::SYSTEM_DATABASES;
use super::check;
use super::options::{MySql, Settings};
use super::progress::{Position, Progress, file_number};
use super::server::Server;
use crate::client::{TextRow, optional, quote};
use crate::driver::{IN_UTC, add_session_variables, portable_field};

/// Above the 10 s for which a commit waits for a semi-synchronous replica by default.
const VISIBLE_WITHIN: Duration = Duration::from_secs(60);
const COMMITTED_WITHIN: Duration = Duration::from_secs(1);
/// No such database, or no such table. A user without rights gets another code.
const MISSING: [u16; 2] = [1049, 1146];
const UNLOGGED_CASCADES: &str = "a foreign key of it cascades, and this server does not log what that changes: exclude the table, \
    or set 'scan.unlogged-cascades.ignored: true' if no statement relies on the cascade";

/// `options` are those of `mysql-cdc`.
pub fn upstream(options: &BTreeMap<String, String>, choices: Choices) -> Result<Arc<dyn Upstream>> {
    let mut options = options.clone();
    // A `TIMESTAMP` is copied as an instant, or as its text in UTC.
    options.retain(|key, _| !key.ends_with(".serverTimezone") && !key.ends_with(".connectionTimeZone"));
    options.insert("server-time-zone".into(), "UTC".into());
    options.entry("jdbc.properties.zeroDateTimeBehavior".into()).or_insert("EXCEPTION".into());
    follow::upstream::<MySql>(&options, choices)
}

fn ordinal(position: &Position) -> u64 {
    position.order().0 << 40 | position.offset
}

fn reads(settings: &Settings) -> Reads {
    let mut url = settings.url.clone();
    add_session_variables(&mut url, IN_UTC);
    Reads::new(crate::driver(), url)
}

impl Followed for MySql {
    const DIALECT: &'static str = "mysql";

    fn place(Settings { url, .. }: &Settings) -> String {
        url.hosts.iter().map(|(host, port)| format!("{host}:{}", port.unwrap_or_default())).collect()
    }

    fn inspect(settings: &Settings, _pattern: &Table, choices: Choices) -> Result<Box<dyn Inspector>> {
        Ok(Box::new(Source { server: Server::open(&settings.login)?, reads: reads(settings), choices }))
    }

    fn query(settings: &Settings, name: &TableName, columns: &[Column]) -> Result<QuerySource> {
        reads(settings).query(name, columns)
    }

    fn position(progress: &Progress) -> Option<u64> {
        progress.position.as_ref().map(ordinal)
    }
}

struct Source {
    server: Server,
    reads: Reads,
    choices: Choices,
}

fn name_in(row: &TextRow) -> TableName {
    TableName::new(row.text(0), row.text(1))
}

fn position_in(progress: &[u8]) -> Option<Position> {
    decode_progress::<Progress>(progress).ok()?.position
}

impl Source {
    /// Rows of the catalog, each beginning with the database and the name of a table.
    fn catalog(&mut self, columns: &str, view: &str, rest: &str) -> Result<Vec<TextRow>> {
        self.server.connection.query(&format!(
            "SELECT TABLE_SCHEMA, TABLE_NAME, {columns} FROM information_schema.{view} WHERE {rest}"
        ))
    }

    fn waits_for_replicas(&mut self) -> Result<bool> {
        let counts =
            self.server.connection.query("SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_%_wait_sessions'")?;
        Ok(counts.iter().any(|count| count.text(1) != "0"))
    }

    /// The name and the columns of the primary key, or else of a unique index without nulls. The server shows the columns of
    /// the oldest one as `primary`, so a later index does not change the key.
    fn key(table: &SourceTable, parts: &[&TextRow], primary: &[String]) -> Option<(String, Vec<usize>)> {
        let position = |part: &&TextRow| {
            table.columns.iter().position(|column| column.field.name == part.text(3) && part.text(4) != "YES")
        };
        let mut indexes = Vec::from_iter(parts.chunk_by(|one, other| one.text(2) == other.text(2)));
        let is_oldest = |index: &[&TextRow]| {
            index.len() == primary.len()
                && index.iter().all(|part| primary.iter().any(|name| name == part.text(3)))
        };
        indexes.sort_by_key(|index| (index[0].text(2) != "PRIMARY", !is_oldest(index)));
        indexes.into_iter().find_map(|index| {
            Some((index[0].text(2).into(), index.iter().map(position).collect::<Option<_>>()?))
        })
    }
}

impl Inspector for Source {
    fn tables(&mut self, is_wanted: &dyn Fn(&TableName) -> bool) -> Result<Vec<(SourceTable, u64)>> {
        self.server.revive()?;
        let own = format!(
            "TABLE_SCHEMA NOT IN ('{}') AND TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED')",
            SYSTEM_DATABASES.join("', '")
        );
        let mut all = BTreeMap::new();
        for row in self
            .catalog("TABLE_TYPE, TABLE_ROWS", "TABLES", &own)?
            .iter()
            .filter(|row| is_wanted(&name_in(row)))
        {
            let (name, is_versioned) = (name_in(row), row.text(2) != "BASE TABLE");
            let versioned =
                format!("the log of '{name}' mixes its rows with their history: drop its SYSTEM VERSIONING");
            let obstacles = Vec::from_iter(is_versioned.then_some(versioned));
            let table =
                SourceTable { name: name.clone(), has_old_rows: true, obstacles, ..SourceTable::default() };
            all.insert(name, (table, row.parse(3).unwrap_or(0)));
        }
        let mut schemas = Vec::from_iter(all.keys().map(|name| quote::text(&name.schema)));
        schemas.dedup();
        if schemas.is_empty() {
            return Ok(Vec::new());
        }
        let within = format!("TABLE_SCHEMA IN ({})", schemas.join(", "));
        // Before the columns, so that a table which is dropped meanwhile does not seem to lack a key.
        let unique = format!("{within} AND NON_UNIQUE = 0 ORDER BY INDEX_NAME, SEQ_IN_INDEX");
        let (parts, mut by_table) =
            (self.catalog("INDEX_NAME, COLUMN_NAME, NULLABLE", "STATISTICS", &unique)?, BTreeMap::new());
        parts.iter().for_each(|part| by_table.entry(name_in(part)).or_insert_with(Vec::new).push(part));
        let [mut collations, mut primary] = [(); 2].map(|()| BTreeMap::<_, Vec<String>>::new());
        for row in self.catalog(
            // MariaDB spells a missing default as 'NULL'.
            "COLUMN_NAME, COLUMN_TYPE, PRIVILEGES, COLLATION_NAME,
             IS_NULLABLE = 'NO' OR COLUMN_DEFAULT <> 'NULL' OR EXTRA LIKE '%GENERATED%', COLUMN_KEY",
            "COLUMNS",
            &format!("{within} ORDER BY ORDINAL_POSITION"),
        )? {
            let Some((table, _)) = all.get_mut(&name_in(&row)) else { continue };
            collations.entry(table.name.clone()).or_default().push(row.text(5).into());
            primary
                .entry(table.name.clone())
                .or_default()
                .extend((row.text(7) == "PRI").then(|| row.text(2).into()));
            let field = portable_field(row.text(2), row.text(3), self.choices.has_booleans);
            table.columns.push(SourceColumn {
                field,
                id: 0,
                version: 0,
                is_filled: row.text(6) == "1",
                logged: String::new(),
            });
            if !row.text(4).contains("select") && table.obstacles.is_empty() {
                let quoted = quote::table(&table.name.schema, &table.name.table);
                table
                    .obstacles
                    .push(format!("the user may not read '{}': GRANT SELECT ON {quoted} to it", table.name));
            }
        }
        let status = optional(self.server.status())?;
        for (name, (table, _)) in &mut all {
            if status.as_ref().is_some_and(|status| !check::is_logged(status, &name.schema)) {
                table.obstacles.push(
                    "its database is left out of the binary log: change --binlog-do-db or --binlog-ignore-db"
                        .into(),
                );
            }
            if !self.choices.ignores_cascades
                && check::has_unlogged_cascades(&mut self.server, &quote::table(&name.schema, &name.table))?
            {
                table.obstacles.push(UNLOGGED_CASCADES.into());
            }
            let is_known = |part: &&TextRow| {
                part.text(3).is_empty()
                    || table.columns.iter().any(|column| column.field.name == part.text(3))
            };
            // The table would look as if it had no key. A user who may not see all columns is told so instead.
            if !table.columns.is_empty()
                && table.obstacles.is_empty()
                && !by_table.get(name).into_iter().flatten().all(is_known)
            {
                return Err(transient(format!("table '{name}' has changed while the catalog was read")));
            }
            if let Some((index, key)) =
                by_table.get(name).and_then(|parts| Source::key(table, parts, primary.get(name)?))
            {
                let order = Vec::from_iter(key.iter().map(|at| &*collations[name][*at])).join(",");
                (table.key, table.key_index) = (key, Some(KeyIndex { name: index, order }));
            }
        }
        // One may have been dropped between the queries.
        Ok(all.into_values().filter(|(table, _)| !table.columns.is_empty()).collect())
    }

    fn digest(&mut self) -> Result<Option<String>> {
        Ok(None)
    }

    fn problems(&mut self, _tables: &[TableName]) -> Result<Vec<String>> {
        let (mut problems, user) = (Problems::default(), check::user(&mut self.server)?);
        check::settings(&self.server, &mut problems);

        check::replication(&mut self.server, &[], &user, &Stop::default(), &mut problems)?;
        Ok(problems.each())
    }

    fn end(&mut self) -> Result<u64> {
        self.server.revive()?;
        let status = self.server.status()?;
        Ok(ordinal(&self.server.at(status.text(0), status.parse(1).unwrap_or(0))))
    }

    fn await_visible(&mut self, progress: &[u8], stop: &Stop) -> Result<()> {
        let (Some(read), began) = (position_in(progress), Instant::now()) else { return Ok(()) };
        while began.elapsed() < VISIBLE_WITHIN {
            let mark = self.server.mark()?;
            match (&mark.position.gtids, &read.gtids) {
                (Some(seen), Some(read)) if seen.includes(read) => return Ok(()),
                (None, _) if mark.unseen == 0 && ordinal(&read) <= ordinal(&mark.position) => return Ok(()),
                (Some(_), None) => return Ok(()),
                // Without GTIDs, a busy server always has commits under way. Only a replica makes one last.
                (None, _) if began.elapsed() > COMMITTED_WITHIN && !self.waits_for_replicas()? => {
                    return Ok(());
                }
                _ => stop.sleep(
                    (began.elapsed() / 8).clamp(Duration::from_millis(1), Duration::from_millis(50)),
                )?,
            }
        }
        Err(transient(format!(
            "{} has logged transactions that queries do not see; check its semi-synchronous replicas",
            self.server.name()
        )))
    }

    fn is_gone(&mut self, name: &TableName) -> Result<bool> {
        let connection = &mut self.server.connection;
        let found =
            connection.query(&format!("SELECT 1 FROM {} LIMIT 0", quote::table(&name.schema, &name.table)));
        Ok(found.is_err() && connection.error_code().is_some_and(|code| MISSING.contains(&code)))
    }

    fn query(&self, name: &TableName, columns: &[Column]) -> Result<QuerySource> {
        self.reads.query(name, columns)
    }

    fn fetch(
        &self,
        name: &TableName,
        columns: &[Column],
        key: &[Column],
        keys: &ChangeBatch,
    ) -> Result<ChangeBatch> {
        self.reads.fetch(name, columns, key, keys)
    }

    fn retained_bytes(&mut self, progress: &[u8]) -> Result<Option<u64>> {
        let Some(read) = position_in(progress) else { return Ok(None) };
        self.server.revive()?;
        let later = self.server.files()?.into_iter().filter(|(file, _)| file_number(file) >= read.order().0);
        Ok(Some(later.map(|(_, bytes)| bytes).sum::<u64>().saturating_sub(read.offset)))
    }
}
