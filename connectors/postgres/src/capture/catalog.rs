//! The server's tables that the scans stand for.

use std::collections::{BTreeMap, HashMap};
use std::str::FromStr;

use flott_cdc::Table;
use flott_connector_base::retry::transient;
use flott_schema::Result;

use super::key::{Key, Order};
use super::progress::Attribute;
use crate::client::{Connection, quote_name};

/// The most columns that stand in for a key.
const KEY_COLUMNS_MAX: usize = 64;

/// A row of a query on the catalog.
pub struct Fields(std::vec::IntoIter<Option<String>>);

impl Fields {
    /// Empty for a null.
    pub fn text(&mut self) -> String {
        self.0.next().flatten().unwrap_or_default()
    }

    pub fn flag(&mut self) -> bool {
        self.text() == "t"
    }

    pub fn parsed<T: FromStr>(&mut self) -> Result<T> {
        let text = self.text();
        text.parse().map_err(|_| transient(format!("PostgreSQL gave the unexpected answer '{text}'")))
    }
}

pub fn rows(connection: &mut Connection, sql: &str) -> Result<Vec<Fields>> {
    Ok(connection.query(sql)?.into_iter().map(|row| Fields(row.into_iter())).collect())
}

/// The last row, or one of nulls.
pub fn row(connection: &mut Connection, sql: &str) -> Result<Fields> {
    Ok(rows(connection, sql)?.pop().unwrap_or_else(|| Fields(Vec::new().into_iter())))
}

#[derive(Default)]
pub struct Found {
    pub oid: u32,
    pub schema: String,
    pub name: String,
    pub is_partitioned: bool,
    /// `relreplident`: `d`efault, `f`ull, `i`ndex or `n`othing.
    pub identity: char,
    pub is_logged: bool,
    pub is_schema_usable: bool,
    pub is_readable: bool,
    pub is_owned: bool,
    pub hides_rows: bool,
    pub has_toasted_values: bool,
    pub columns: Vec<FoundColumn>,
    /// The primary key is first.
    pub indexes: Vec<UniqueIndex>,
    /// At all levels.
    pub partitions: Vec<Partition>,
    /// The tables that inherit from it directly, with their names.
    pub heirs: Vec<(u32, String)>,
}

pub struct FoundColumn {
    pub attribute: Attribute,
    pub type_name: String,
    pub is_generated: bool,
    /// A generated column that is not stored.
    pub is_virtual: bool,
    pub number: i16,
    pub is_not_null: bool,
    order: Order,
}

pub struct UniqueIndex {
    /// The oid of its constraint, which outlasts a `REINDEX CONCURRENTLY`, or else its own.
    pub id: u32,
    /// Positions in [`Found::columns`].
    pub columns: Vec<usize>,
    pub is_primary: bool,
    pub is_identity: bool,
    pub is_deferrable: bool,
}

pub struct Partition {
    pub oid: u32,
    pub quoted: String,
    pub identity: char,
    pub is_leaf: bool,
    /// Whether it has the index that its identity names.
    pub has_key: bool,
    pub is_logged: bool,
}

pub struct Catalog {
    pub tables: BTreeMap<u32, Found>,
    /// The position of each scan, with each of its tables.
    pub matches: Vec<(usize, u32)>,
}

impl Found {
    pub fn quoted(&self) -> String {
        format!("{}.{}", quote_name(&self.schema), quote_name(&self.name))
    }

    pub fn shown(&self) -> String {
        format!("{}.{}", self.schema, self.name)
    }

    /// For `FROM`. Tables that inherit from it have changes of their own.
    pub fn only(&self) -> String {
        format!("{}{}", if self.is_partitioned { "" } else { "ONLY " }, self.quoted())
    }

    pub fn position(&self, scan: &Table, at: usize) -> Option<usize> {
        scan.position(at, self.columns.iter().map(|column| &*column.attribute.name))
    }

    /// The columns that the log has.
    pub fn attributes(&self) -> Vec<Attribute> {
        self.columns
            .iter()
            .filter(|column| !column.is_generated)
            .map(|column| column.attribute.clone())
            .collect()
    }

    pub fn declared_key(&self, scan: &Table) -> Vec<usize> {
        scan.primary_key.iter().filter_map(|at| self.position(scan, *at)).collect()
    }

    /// Whether the server still orders each part of the key in the same way, as far as the key tells.
    pub fn orders_as(&self, key: &Key) -> bool {
        let fits = |(name, order): &(String, Order)| {
            self.columns.iter().all(|column| column.attribute.name != *name || column.order == *order)
        };
        !key.has_index || key.parts.iter().all(fits)
    }

    /// All rows that a declared key ever has must lie in one chunk, or the snapshot could hold two of them.
    pub fn key(&self, scan: &Table) -> Key {
        let declared = self.declared_key(scan);
        let is_usable = |at: &usize| {
            let column = &self.columns[*at];
            column.is_not_null && !column.is_generated && (declared.is_empty() || declared.contains(at))
        };
        let name = |at: &usize| self.columns[*at].attribute.name.clone();
        if let Some(index) = self.indexes.iter().find(|index| index.columns.iter().all(is_usable)) {
            let parts = index.columns.iter().map(|at| (name(at), self.columns[*at].order)).collect();
            return Key { parts, has_index: true };
        }
        let all = (0..self.columns.len()).filter(|at| !self.columns[*at].is_generated);
        let columns = if declared.is_empty() { all.take(KEY_COLUMNS_MAX).collect() } else { declared };
        Key { parts: columns.iter().map(|at| (name(at), Order::Bytes)).collect(), has_index: false }
    }
}

impl Catalog {
    pub fn read(connection: &mut Connection, scans: &[Table]) -> Result<Self> {
        Self::read_some(connection, scans, &|_, _| true)
    }

    /// `is_wanted` gets the schema and the name of each table.
    pub fn read_some(
        connection: &mut Connection,
        scans: &[Table],
        is_wanted: &dyn Fn(&str, &str) -> bool,
    ) -> Result<Self> {
        let sql = "SELECT c.oid, nspname, relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
            WHERE relkind IN ('r', 'p') AND relpersistence <> 't' \
            AND nspname NOT IN ('pg_catalog', 'information_schema') ORDER BY 2, 3";
        let listed = |mut row: Fields| Ok((row.parsed::<u32>()?, row.text(), row.text()));
        let mut all = rows(connection, sql)?.into_iter().map(listed).collect::<Result<Vec<_>>>()?;
        all.retain(|(_, schema, name)| is_wanted(schema, name));
        let mut catalog = Catalog { tables: BTreeMap::new(), matches: Vec::new() };
        let by_name = HashMap::<_, _>::from_iter(all.iter().map(|one| ((&*one.1, &*one.2), one)));
        for (at, scan) in scans.iter().enumerate().filter(|(_, scan)| !scan.is_gone()) {
            // A pipeline has a scan for each table, by its exact name.
            let own = scan
                .follower
                .as_ref()
                .and_then(|_| by_name.get(&(scan.namespace.text(), scan.pattern.text())));
            for (oid, schema, name) in
                own.map_or_else(|| scan.select(&all, |(_, schema, name)| (schema, name)), |own| vec![*own])
            {
                let found =
                    Found { oid: *oid, schema: schema.clone(), name: name.clone(), ..Found::default() };
                catalog.tables.insert(*oid, found);
                catalog.matches.push((at, *oid));
            }
        }
        catalog.read_partitions(connection)?;
        catalog.read_properties(connection)?;
        catalog.read_columns(connection)?;
        catalog.read_indexes(connection)?;
        let sql = "SELECT inhparent, inhrelid, relname FROM pg_inherits JOIN pg_class c ON c.oid = inhrelid \
                   WHERE inhparent = OIDS AND NOT relispartition AND relpersistence <> 't' ORDER BY 3";
        catalog.each(connection, sql, |table, mut row| {
            table.heirs.push((row.parsed()?, row.text()));
            Ok(())
        })?;
        Ok(catalog)
    }

    /// Runs a query in which `OIDS` are the tables, and whose first column is one of them.
    fn each(
        &mut self,
        connection: &mut Connection,
        sql: &str,
        mut note: impl FnMut(&mut Found, Fields) -> Result<()>,
    ) -> Result<()> {
        let oids = self.tables.keys().map(u32::to_string).collect::<Vec<_>>().join(",");
        for mut row in rows(connection, &sql.replace("OIDS", &format!("ANY ('{{{oids}}}'::oid[])")))? {
            self.tables.get_mut(&row.parsed()?).map_or(Ok(()), |table| note(table, row))?;
        }
        Ok(())
    }

    /// A pattern that matches a table and its partitions must not read their rows twice.
    fn read_partitions(&mut self, connection: &mut Connection) -> Result<()> {
        let sql = "WITH RECURSIVE tree (root, part) AS (SELECT oid, oid FROM pg_class WHERE relkind = 'p' AND oid = OIDS \
            UNION ALL SELECT root, inhrelid FROM tree JOIN pg_inherits ON inhparent = part) \
            SELECT root, part, format('%I.%I', nspname, relname), relreplident, relkind <> 'p', \
            EXISTS (SELECT FROM pg_index WHERE indrelid = part AND indimmediate AND CASE relreplident WHEN 'd' THEN indisprimary \
                   ELSE indisreplident END), relpersistence = 'p' AND relkind <> 'f' FROM tree JOIN pg_class c ON c.oid = part \
            JOIN pg_namespace n ON n.oid = relnamespace WHERE part <> root ORDER BY 3";
        self.each(connection, sql, |table, mut row| {
            let (oid, quoted, identity) = (row.parsed()?, row.text(), row.parsed()?);
            table.partitions.push(Partition {
                oid,
                quoted,
                identity,
                is_leaf: row.flag(),
                has_key: row.flag(),
                is_logged: row.flag(),
            });
            Ok(())
        })?;
        let parts = |(scan, oid): &(usize, u32)| {
            let scan = *scan;
            self.tables[oid].partitions.iter().map(move |part| (scan, part.oid))
        };
        let covered: std::collections::BTreeSet<_> = self.matches.iter().flat_map(parts).collect();
        self.matches.retain(|one| !covered.contains(one));
        let kept: std::collections::BTreeSet<u32> = self.matches.iter().map(|(_, oid)| *oid).collect();
        self.tables.retain(|oid, _| kept.contains(oid));
        Ok(())
    }

    fn read_properties(&mut self, connection: &mut Connection) -> Result<()> {
        let sql = "SELECT oid, relkind = 'p', relreplident, relpersistence = 'p', \
            has_schema_privilege(relnamespace, 'USAGE'), has_table_privilege(oid, 'SELECT'), \
            pg_has_role(relowner, 'USAGE'), row_security_active(oid), \
            pg_relation_size(nullif(reltoastrelid, 0)) > 0 FROM pg_class WHERE oid = OIDS";
        self.each(connection, sql, |table, mut row| {
            (table.is_partitioned, table.identity, table.is_logged) = (row.flag(), row.parsed()?, row.flag());
            (table.is_schema_usable, table.is_readable, table.is_owned) =
                (row.flag(), row.flag(), row.flag());
            (table.hides_rows, table.has_toasted_values) = (row.flag(), row.flag());
            Ok(())
        })
    }

    fn read_columns(&mut self, connection: &mut Connection) -> Result<()> {
        let sql = "SELECT attrelid, attname, atttypid, atttypmod, format_type(atttypid, atttypmod), attgenerated, \
            attnum, attnotnull, getdatabaseencoding() = 'UTF8' AND (attcollation IN (950, 951) OR attcollation = 100 \
            AND (SELECT datcollate IN ('C', 'POSIX') AND coalesce(to_jsonb(d) ->> 'datlocprovider', 'c') = 'c' \
            FROM pg_database d WHERE datname = current_database())) \
            FROM pg_attribute WHERE attrelid = OIDS AND attnum > 0 AND NOT attisdropped ORDER BY 1, attnum";
        self.each(connection, sql, |table, mut row| {
            let attribute = Attribute { name: row.text(), oid: row.parsed()?, modifier: row.parsed()? };
            let (type_name, generated, number, is_not_null) =
                (row.text(), row.text(), row.parsed()?, row.flag());
            let order = match (attribute.oid, row.flag()) {
                (20 | 21 | 23, _) => Order::Integer,
                // `uuid`; `text` and `varchar` with the collation C.
                (2950, _) | (25 | 1043, true) => Order::Bytes,
                _ => Order::Server,
            };
            table.columns.push(FoundColumn {
                attribute,
                type_name,
                is_generated: !generated.is_empty(),
                is_virtual: generated == "v",
                number,
                is_not_null,
                order,
            });
            Ok(())
        })
    }

    fn read_indexes(&mut self, connection: &mut Connection) -> Result<()> {
        let sql = "SELECT indrelid, indkey, indnkeyatts, indisprimary, indisreplident, NOT indimmediate, \
            coalesce((SELECT min(oid::int8) FROM pg_constraint WHERE conrelid = indrelid AND conindid = indexrelid \
            AND contype IN ('p', 'u')), indexrelid::int8) FROM pg_index \
            WHERE indrelid = OIDS AND indisunique AND indisvalid AND indpred IS NULL AND indexprs IS NULL \
            ORDER BY indisprimary DESC, indnkeyatts, indexrelid";
        self.each(connection, sql, |table, mut row| {
            let position =
                |number: &str| table.columns.iter().position(|column| number.parse() == Ok(column.number));
            let columns: Option<_> = row.text().split(' ').take(row.parsed()?).map(position).collect();
            let (is_primary, is_identity, is_deferrable) = (row.flag(), row.flag(), row.flag());
            let id = row.parsed()?;
            table.indexes.extend(columns.map(|columns| UniqueIndex {
                id,
                columns,
                is_primary,
                is_identity,
                is_deferrable,
            }));
            Ok(())
        })
    }
}
