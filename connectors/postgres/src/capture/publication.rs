//! The publication, which decides whose changes the slot sends. It names each table, and is never `FOR ALL TABLES`.

use std::collections::BTreeMap;

use flott_cdc::Problems;
use flott_connector_base::retry::transient;
use flott_schema::{Error, Result};

use super::catalog::{Catalog, Found, FoundColumn, UniqueIndex, row, rows};
use crate::client::{Connection, quote_literal, quote_name};

/// The publication of jobs that ran on Flink.
const OF_DEBEZIUM: &str = "dbz_publication";
/// Begins the name of one that ends with its job's attempt. The job and the attempt follow, as in `application_name`.
pub const TEMPORARY: &str = "flott_temporary_";
const STORED: &str = "publish_generated_columns = stored";

pub struct Publication {
    pub name: String,
    pub exists: bool,
    has_all_kinds: bool,
    is_by_root: bool,
    /// `None` before version 18, where generated columns are no part of an identity.
    has_generated_columns: Option<bool>,
    /// Whether the role may change or create it.
    is_owned: bool,
    /// With whether all rows are published.
    tables: BTreeMap<u32, bool>,
}

impl Publication {
    /// Without a name, the slot's own; but Debezium's serves if it is the only one and has all tables. If neither exists, a
    /// job whose slot ends with it gets one that does too, which has the name `fleeting`.
    pub fn choose(
        connection: &mut Connection,
        name: Option<&str>,
        slot: &str,
        fleeting: Option<&str>,
        catalog: &Catalog,
    ) -> Result<Self> {
        let chosen = Self::read(connection, name.unwrap_or(&format!("flott_{slot:.57}")))?;
        if name.is_some() || chosen.exists {
            return Ok(chosen);
        }
        let other = Self::read(connection, OF_DEBEZIUM)?;
        let serves = other.exists && other.has_all_kinds && other.missing(catalog).is_empty();
        match fleeting.filter(|_| chosen.may_complete(catalog)) {
            _ if serves => Ok(other),
            Some(name) => Self::read(connection, name),
            None => Ok(chosen),
        }
    }

    pub fn read(connection: &mut Connection, name: &str) -> Result<Self> {
        let literal = quote_literal(name);
        let mut found = row(
            connection,
            &format!(
                "SELECT p.oid IS NOT NULL, pubinsert AND pubupdate AND pubdelete AND pubtruncate, pubviaroot, \
                 coalesce(pg_has_role(pubowner, 'USAGE'), has_database_privilege(current_database(), 'CREATE')), \
                 to_jsonb(p) ->> 'pubgencols' = 's' \
                 FROM (SELECT) one LEFT JOIN pg_publication p ON pubname = {literal}"
            ),
        )?;
        let sql = format!(
            "SELECT c.oid, to_jsonb(t) ->> 'rowfilter' IS NULL FROM pg_publication_tables t \
             JOIN pg_namespace n ON nspname = schemaname JOIN pg_class c ON relnamespace = n.oid AND relname = tablename \
             WHERE pubname = {literal}"
        );
        let tables = rows(connection, &sql)?.into_iter().map(|mut row| Ok((row.parsed()?, row.flag())));
        Ok(Publication {
            name: name.into(),
            exists: found.flag(),
            has_all_kinds: found.flag(),
            is_by_root: found.flag(),
            is_owned: found.flag(),
            has_generated_columns: (connection.version() >= 18).then_some(found.flag()),
            tables: tables.collect::<Result<_>>()?,
        })
    }

    pub fn has(&self, oid: u32) -> bool {
        self.tables.contains_key(&oid)
    }

    fn missing<'a>(&self, catalog: &'a Catalog) -> Vec<&'a Found> {
        catalog.tables.values().filter(|table| !self.has(table.oid)).collect()
    }

    /// The statement that adds the missing tables.
    fn completion(&self, catalog: &Catalog) -> Option<String> {
        let (name, tables) = (quote_name(&self.name), self.missing(catalog));
        let tables = tables.iter().map(|table| table.only()).reduce(|list, table| list + ", " + &table)?;
        Some(match self.exists {
            true => format!("ALTER PUBLICATION {name} ADD TABLE {tables};"),
            false => format!(
                "CREATE PUBLICATION {name} FOR TABLE {tables} WITH (publish_via_partition_root = true{});",
                self.has_generated_columns.map_or(String::new(), |_| format!(", {STORED}"))
            ),
        })
    }

    /// Whether a job has made it, so that no other reader depends on it.
    pub fn is_ours(&self) -> bool {
        self.is_owned && self.name.starts_with("flott_")
    }

    fn may_complete(&self, catalog: &Catalog) -> bool {
        self.is_owned && self.missing(catalog).iter().all(|table| table.is_owned)
    }

    /// Why the server refuses updates and deletes of a table that this publishes, and the statement that cures it.
    pub fn obstacle(&self, table: &Found) -> Option<(String, String)> {
        let is_identity = |index: &&UniqueIndex| match table.identity {
            'd' => index.is_primary && !index.is_deferrable,
            identity => identity == 'i' && index.is_identity,
        };
        let (key, own) = (table.indexes.iter().find(is_identity), table.quoted());
        let leaves = table.partitions.iter().filter(|partition| partition.is_leaf);
        let leaves = leaves.map(|leaf| (&leaf.quoted, leaf.identity, leaf.has_key));
        leaves.chain((!table.is_partitioned).then_some((&own, table.identity, key.is_some()))).find_map(|(quoted, identity, has_key)| {
            let refuses = |why: String| format!("the server refuses updates of {quoted} while it is published, since {why}");
            if identity != 'f' && !has_key {
                return Some((refuses("it has no replica identity".into()), format!("ALTER TABLE {quoted} REPLICA IDENTITY FULL;")));
            }
            let is_logged = |at: &usize| identity == 'f' || key.is_some_and(|key| key.columns.contains(at));
            let is_published = |column: &FoundColumn| {
                !column.is_generated || !column.is_virtual && (!self.exists || self.has_generated_columns != Some(false))
            };
            let column = (0..table.columns.len()).filter(is_logged).map(|at| &table.columns[at]).find(|column| !is_published(column))?;
            let why = refuses(format!("its replica identity has the generated column '{}'", column.attribute.name));
            Some(match column.is_virtual {
                true => (why, format!("set 'changelog-mode' = 'upsert', and ALTER TABLE {quoted} REPLICA IDENTITY DEFAULT;")),
                false => (why, format!("ALTER PUBLICATION {} SET ({STORED});", quote_name(&self.name))),
            })
        })
    }

    /// Corrects one that an earlier version, or an earlier version of the server, has made.
    pub fn publish_generated_columns(
        &mut self,
        connection: &mut Connection,
        catalog: &Catalog,
    ) -> Result<()> {
        let has_any =
            catalog.tables.values().flat_map(|table| &table.columns).any(|column| column.is_generated);
        if self.exists && self.is_ours() && self.has_generated_columns == Some(false) && has_any {
            connection.execute(&format!("ALTER PUBLICATION {} SET ({STORED})", quote_name(&self.name)))?;
            self.has_generated_columns = Some(true);
        }
        Ok(())
    }

    pub fn remove(&self, connection: &mut Connection, table: &Found) -> Result<()> {
        connection
            .execute(&format!("ALTER PUBLICATION {} DROP TABLE {}", quote_name(&self.name), table.only()))
            .map(drop)
    }

    /// Takes out the tables that are no longer read. One that has lost its key would refuse its updates.
    pub fn prune(&self, connection: &mut Connection, catalog: &Catalog) -> Result<()> {
        let others = self.tables.keys().filter(|oid| self.is_ours() && !catalog.tables.contains_key(oid));
        for oid in others {
            let table =
                row(connection, &format!("SELECT oid::regclass FROM pg_class WHERE oid = {oid}"))?.text();
            if !table.is_empty() {
                connection.execute(&format!(
                    "ALTER PUBLICATION {} DROP TABLE ONLY {table}",
                    quote_name(&self.name)
                ))?;
            }
        }
        Ok(())
    }

    pub fn check(&self, catalog: &Catalog, may_publish: bool, problems: &mut Problems) {
        self.check_settings(catalog, problems);
        // `check::changes` names a missing identity.
        let generating =
            catalog.tables.values().filter(|table| table.columns.iter().any(|column| column.is_generated));
        generating
            .filter_map(|table| self.obstacle(table))
            .for_each(|(problem, remedy)| problems.add(problem, remedy));
        if let Some(statement) =
            self.completion(catalog).filter(|_| !(may_publish && self.may_complete(catalog)))
        {
            problems.add(
                match self.exists {
true => format!("the publication '{}' lacks tables, such as {}, which this job may not add", self.name, self.missing(catalog)[0].quoted()),
false => format!("the publication '{}' is missing, and only a role that owns the tables and has CREATE on the database may create it", self.name),
},
                statement,
            );
        }
    }

    /// Whether it sends all changes of the tables that it has.
    pub fn check_settings(&self, catalog: &Catalog, problems: &mut Problems) {
        let (name, quoted) = (&self.name, quote_name(&self.name));
        if self.exists && !self.has_all_kinds {
            problems.add(
                format!("the publication '{name}' leaves out some kinds of changes"),
                format!("ALTER PUBLICATION {quoted} SET (publish = 'insert, update, delete, truncate');"),
            );
        }
        for table in catalog.tables.values() {
            if self.exists && table.is_partitioned && !self.is_by_root {
                problems.add(
                    format!("the publication '{name}' does not send partitions as their table"),
                    format!("ALTER PUBLICATION {quoted} SET (publish_via_partition_root = true);"),
                );
            }
            if self.tables.get(&table.oid) == Some(&false) {
                let problem = format!("the publication '{name}' filters the rows of '{}'", table.shown());
                problems.add(problem, "set 'debezium.publication.name' to one without WHERE");
            }
        }
    }

    pub fn complete(&self, connection: &mut Connection, catalog: &Catalog) -> Result<()> {
        let Some(statement) = self.completion(catalog) else { return Ok(()) };
        if let Err(error) = connection.execute(&statement) {
            // Another job or attempt may have been quicker.
            let is_duplicate =
                connection.last_error().is_some_and(|error| ["42710", "23505"].contains(&&*error.code));
            return Err(if is_duplicate && self.exists != Self::read(connection, &self.name)?.exists {
                transient(error.message())
            } else {
                error
            });
        }
        match Self::read(connection, &self.name)?.missing(catalog).first() {
            None => Ok(()),
            Some(table) => Err(Error::configuration(format!(
                "the publication '{}' sends the partition '{}' as its table; capture that table instead",
                self.name,
                table.shown()
            ))),
        }
    }
}

pub fn dropping(name: &str) -> String {
    format!("DROP PUBLICATION IF EXISTS {};", quote_name(name))
}

/// Drops the temporary publications of attempts that have no connection any more, as after a kill.
pub fn drop_abandoned(connection: &mut Connection) -> Result<()> {
    let sql = format!(
        "SELECT pubname FROM pg_publication WHERE starts_with(pubname, '{TEMPORARY}') AND pg_has_role(pubowner, 'USAGE') \
         AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE application_name = 'flott ' || replace(substr(pubname, {}), '_', ' '))",
        TEMPORARY.len() + 1
    );
    rows(connection, &sql)?
        .into_iter()
        .try_for_each(|mut row| connection.execute(&dropping(&row.text())).map(drop))
}
