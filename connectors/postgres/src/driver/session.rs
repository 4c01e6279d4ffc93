//! A connection as the connector `jdbc` uses it.

use std::collections::HashMap;

use flott_connector_base::write::collisions::Rounding;
use flott_jdbc::{Constraints, EachRow, Field, Relation, ServerColumn, Values};
use flott_schema::Result;
use flott_types::{Type, ZoneId};

use super::tables::{self, first_column};
use crate::client::{Connection, Parameter, quote_name};
use crate::values::Kind;

pub struct Session {
    pub connection: Connection,
    pub zone: ZoneId,
    /// The parameters of the last statement, kept for their capacity.
    pub buffers: Vec<String>,
    /// For the table that the session has last appended to: its schema, its name, and whether it takes `COPY`.
    pub takes_copy: Option<(String, String, bool)>,
    /// The type modifiers that written columns first had, by the query that describes them.
    pub modifiers: HashMap<String, Vec<i32>>,
    pub trusts_columns: bool,
    pub is_without_jit: bool,
}

impl Session {
    pub fn new(connection: Connection, zone: ZoneId) -> Self {
        Session {
            connection,
            zone,
            buffers: Vec::new(),
            takes_copy: None,
            modifiers: HashMap::new(),
            trusts_columns: false,
            is_without_jit: false,
        }
    }
}

impl flott_jdbc::Connection for Session {
    fn quote_name(&self, name: &str) -> String {
        quote_name(name)
    }

    fn execute(&mut self, sql: &str) -> Result<u64> {
        self.connection.execute(sql)
    }

    fn query(&mut self, sql: &str) -> Result<Vec<Vec<Option<String>>>> {
        self.connection.query(sql)
    }

    fn databases(&mut self) -> Result<Vec<String>> {
        self.query("SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate ORDER BY 1")
            .map(first_column)
    }

    fn tables(&mut self) -> Result<Vec<String>> {
        tables::tables(&mut self.connection)
    }

    fn table(&mut self, schema: Option<&str>, name: &str) -> Result<Option<Relation>> {
        tables::relation(&mut self.connection, schema, name)
    }

    fn columns(&mut self, from: &str) -> Result<Vec<ServerColumn>> {
        let described = self.connection.describe(&format!("SELECT * FROM {from}"))?;
        tables::columns(&mut self.connection, described)
    }

    fn select(&mut self, fields: &[Field], from: &str, each: EachRow<'_>) -> Result<()> {
        self.read(fields, from, each)
    }

    fn lookup(
        &mut self,
        fields: &[Field],
        from: &str,
        key: &[Field],
        keys: Values<'_>,
        each: EachRow<'_>,
    ) -> Result<()> {
        self.look_up(fields, from, key, keys, each)
    }

    fn append(&mut self, table: &Relation, fields: &[Field], rows: Values<'_>) -> Result<()> {
        let known =
            self.takes_copy.take().filter(|(schema, name, _)| (schema, name) == (&table.schema, &table.name));
        let takes_copy =
            known.map_or_else(|| tables::takes_copy(&mut self.connection, table), |known| Ok(known.2))?;
        self.takes_copy = Some((table.schema.clone(), table.name.clone(), takes_copy));
        self.check_types(table, fields)?;
        if takes_copy { self.copy(table, fields, rows) } else { self.insert(table, fields, rows, "") }
    }

    fn upsert(&mut self, table: &Relation, fields: &[Field], key: &[usize], rows: Values<'_>) -> Result<()> {
        self.check_types(table, fields)?;
        self.merge(table, fields, (key, false), rows)
    }

    fn upsert_as_spelled(
        &mut self,
        table: &Relation,
        fields: &[Field],
        key: &[usize],
        rows: Values<'_>,
    ) -> Result<()> {
        self.check_types(table, fields)?;
        self.merge(table, fields, (key, true), rows)
    }

    fn rounding(&self, Field { column, ty }: &Field) -> Option<Rounding> {
        match tables::kind(column) {
            Kind::Uuid if *ty == Type::String => Some(Rounding::Uuid),
            Kind::Char if *ty == Type::String => Some(Rounding::Padding(b' ')),
            // Without a scale, it keeps all digits.
            Kind::Numeric if !column.is_comparable => None,
            _ => Rounding::between(ty, &column.natural, Some(self.zone), true),
        }
    }

    fn delete(&mut self, table: &Relation, key: &[Field], keys: Values<'_>) -> Result<()> {
        self.check_types(table, key)?;
        self.remove(table, key, keys)
    }

    fn trust_columns(&mut self) {
        self.trusts_columns = true;
    }

    fn constraints(&mut self, table: &Relation) -> Result<Constraints> {
        super::constraints::read(&mut self.connection, table)
    }

    fn spare_value(&self, column: &ServerColumn) -> Option<String> {
        super::constraints::spare_value(column)
    }

    fn update(&mut self, table: &Relation, assignments: &str, key: &[Field], keys: Values<'_>) -> Result<()> {
        self.assign(table, assignments, key, keys)
    }

    fn create_log(&self, name: &str, columns: &str) -> Vec<String> {
        // To compress a chunk would take longer than to append its rows.
        vec![format!(
            "CREATE TABLE IF NOT EXISTS {name} ({columns}, payload bytea NOT NULL, PRIMARY KEY (writer, seq)); \
             ALTER TABLE {name} ALTER payload SET STORAGE EXTERNAL"
        )]
    }

    fn insert_log(&mut self, name: &str, values: &str, payload: &[u8]) -> Result<bool> {
        let sql = format!("INSERT INTO {name} VALUES ({values}, $1) ON CONFLICT DO NOTHING");
        Ok(self.connection.execute_with(&sql, &[Parameter::Binary(payload)])? > 0)
    }

    fn now_ms(&mut self) -> Result<i64> {
        let now = first_column(self.query("SELECT (extract(epoch FROM clock_timestamp()) * 1000)::int8")?);
        now.first().and_then(|ms| ms.parse().ok()).ok_or_else(|| self.connection.unexpected())
    }
}
