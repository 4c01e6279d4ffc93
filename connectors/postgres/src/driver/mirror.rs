//! PostgreSQL's names, types and DDL, for pipelines.

use std::sync::Arc;

use flott_connector_base::mirror::{Ddl, Field, TableName, Traits};
use flott_jdbc::mirror::{Dialect, first_value, lossless};
use flott_jdbc::{Connection, Driver, ServerColumn, Url};
use flott_schema::{Error, Result};
use flott_types::Type;

use super::tables;
use crate::client::{self, quote_literal, quote_name};
use crate::values::Kind;

/// The server cuts longer names off.
const NAME_BYTES_MAX: usize = 63;
/// Types with a lower oid are the same in all databases.
const FIRST_OWN_OID: u32 = 10_000;
/// Each table has them.
const SYSTEM_COLUMNS: [&str; 6] = ["tableoid", "xmin", "cmin", "xmax", "cmax", "ctid"];

pub fn dialect() -> Arc<dyn Dialect> {
    Arc::new(Postgres)
}

struct Postgres;

/// The columns with these names, types and type modifiers.
pub fn portable_fields(
    connection: &mut client::Connection,
    described: Vec<(String, u32, i32)>,
) -> Result<Vec<Field>> {
    let portable = |column: &ServerColumn| match column.type_id as u32 {
        // The names that these hold mean other objects in another database.
        FIRST_OWN_OID.. => Field::new(&column.name, Type::String, ""),
        _ if column.type_name.starts_with("reg") => Field::new(&column.name, Type::String, ""),
        _ => Postgres.field(column),
    };
    Ok(tables::columns(connection, described)?.iter().map(portable).collect())
}

fn quoted(name: &TableName) -> String {
    format!("{}.{}", quote_name(&name.schema), quote_name(&name.table))
}

fn check(name: &str) -> Result<()> {
    match name.len() {
        ..=NAME_BYTES_MAX => Ok(()),
        _ => Err(Error::configuration(format!(
            "PostgreSQL would cut the name '{name}' after {NAME_BYTES_MAX} bytes"
        ))
        .with_remedy("give it another with a route or a projection")),
    }
}

fn default_schema(url: &Url) -> Option<String> {
    url.parameter("currentSchema")
        .and_then(|list| list.split(',').next())
        .map(|name| name.trim().trim_matches('"').into())
}

impl Dialect for Postgres {
    fn driver(&self) -> Arc<dyn Driver> {
        super::driver()
    }

    fn traits(&self) -> Traits {
        Traits { dialect: "postgresql", ..Traits::default() }
    }

    fn appends_faster(&self) -> bool {
        true
    }

    fn name(&self, url: &Url, name: &TableName, is_routed: bool) -> Result<(TableName, String)> {
        let own = Some(name.schema.clone()).filter(|schema| !schema.is_empty());
        let schema = if is_routed { own.or(default_schema(url)) } else { default_schema(url).or(own) };
        let name = TableName::new(schema.unwrap_or("public".into()), &name.table);
        check(&name.schema).and(check(&name.table))?;
        Ok((name.clone(), quoted(&name)))
    }

    fn stored(&self, field: &Field, _key_parts: usize) -> Result<(Field, Option<&'static str>)> {
        check(&field.name)?;
        if SYSTEM_COLUMNS.contains(&&*field.name) {
            return Err(Error::configuration(format!("PostgreSQL has its own column '{}'", field.name))
                .with_remedy("give it another name with a projection"));
        }
        let (ty, native) = match field.ty.clone() {
            ty if !field.native.is_empty() => (ty, field.native.clone()),
            ty @ Type::Boolean => (ty, "boolean".into()),
            Type::TinyInt | Type::SmallInt => (Type::SmallInt, "smallint".into()),
            ty @ Type::Int => (ty, "integer".into()),
            ty @ Type::BigInt => (ty, "bigint".into()),
            ty @ Type::Float => (ty, "real".into()),
            ty @ Type::Double => (ty, "double precision".into()),
            ty @ Type::Decimal(digits, scale) => (ty, format!("numeric({digits},{scale})")),
            ty @ Type::Bytes => (ty, "bytea".into()),
            ty @ Type::Date => (ty, "date".into()),
            ty @ Type::Timestamp(digits @ ..=6) => (ty, format!("timestamp({digits}) without time zone")),
            ty @ Type::TimestampLtz(digits @ ..=6) => (ty, format!("timestamp({digits}) with time zone")),
            _ => (Type::String, "text".into()),
        };
        Ok((Field::new(&field.name, ty, native), None))
    }

    fn field(&self, column: &ServerColumn) -> Field {
        let is_unbounded = tables::kind(column) == Kind::Numeric && !column.is_comparable;
        Field::new(
            &column.name,
            if is_unbounded { Type::String } else { lossless(&column.natural) },
            &column.type_name,
        )
    }

    fn comment(&self, connection: &mut dyn Connection, name: &TableName) -> Result<String> {
        let (schema, table) = (quote_literal(&name.schema), quote_literal(&name.table));
        let sql = format!(
            "SELECT obj_description(c.oid, 'pg_class') FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
             WHERE nspname = {schema} AND relname = {table}"
        );
        first_value(connection, &sql)
    }

    fn obstacle(&self, connection: &mut dyn Connection, name: &TableName) -> Result<Option<String>> {
        let (schema, table) = (quote_literal(&name.schema), quote_literal(&name.table));
        let sql = format!(
            "SELECT CASE WHEN n.oid IS NULL AND NOT has_database_privilege(current_database(), 'CREATE') \
             THEN format('GRANT CREATE ON DATABASE %I TO %I;', current_database(), current_user) \
             WHEN NOT has_schema_privilege(n.oid, 'USAGE') OR c.oid IS NULL AND NOT has_schema_privilege(n.oid, 'CREATE') \
             THEN format('GRANT USAGE, CREATE ON SCHEMA %I TO %I;', nspname, current_user) \
             WHEN NOT (SELECT bool_and(has_table_privilege(c.oid, one)) FROM unnest('{{SELECT,INSERT,UPDATE,DELETE}}'::text[]) one) \
             THEN format('GRANT SELECT, INSERT, UPDATE, DELETE ON %I.%I TO %I;', nspname, relname, current_user) END \
             FROM (SELECT) one LEFT JOIN pg_namespace n ON nspname = {schema} \
             LEFT JOIN pg_class c ON relnamespace = n.oid AND relname = {table}"
        );
        let grant = Some(first_value(connection, &sql)?).filter(|grant| !grant.is_empty());
        Ok(grant.map(|grant| format!("the target's user lacks a right: {grant}")))
    }

    fn statements(
        &self,
        connection: &mut dyn Connection,
        name: &TableName,
        ddl: &Ddl,
    ) -> Result<Vec<String>> {
        let (table, column) =
            (quoted(name), |field: &Field| format!("{} {}", quote_name(&field.name), field.native));
        let change = match ddl {
            Ddl::Create(new) => {
                let columns = Vec::from_iter(new.columns.iter().map(column)).join(", ");
                let key = Vec::from_iter(new.key.iter().map(|name| quote_name(name))).join(", ");
                // `IF NOT EXISTS` would need the right to create it.
                let found =
                    format!("SELECT 1 FROM pg_namespace WHERE nspname = {}", quote_literal(&name.schema));
                let schema = connection
                    .query(&found)?
                    .is_empty()
                    .then(|| format!("CREATE SCHEMA {}", quote_name(&name.schema)));
                let own = [
                    format!("CREATE TABLE {table} ({columns}, PRIMARY KEY ({key}))"),
                    format!("COMMENT ON TABLE {table} IS {}", quote_literal(&new.comment)),
                ];
                return Ok(schema.into_iter().chain(own).collect());
            }
            Ddl::DropTable => return Ok(vec![format!("DROP TABLE {table}")]),
            Ddl::Add(field) => format!("ADD COLUMN {}", column(field)),
            Ddl::Rename(old, new) => format!("RENAME COLUMN {} TO {}", quote_name(old), quote_name(new)),
            // A cast would take the text's backslashes for escapes.
            Ddl::Retype(Field { name, ty: Type::Bytes, .. }, _) => {
                format!("ALTER COLUMN {0} TYPE bytea USING convert_to({0}::text, 'UTF8')", quote_name(name))
            }
            Ddl::Retype(Field { name, native, .. }, _) => {
                format!("ALTER COLUMN {0} TYPE {native} USING {0}::{native}", quote_name(name))
            }
            Ddl::Drop(name) => format!("DROP COLUMN {}", quote_name(name)),
        };
        Ok(vec![format!("ALTER TABLE {table} {change}")])
    }

    fn home(&self, url: &Url) -> Option<String> {
        default_schema(url)
    }
}
