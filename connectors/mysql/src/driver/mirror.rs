//! MySQL's names, types and DDL, for pipelines.

use std::sync::Arc;

use flott_connector_base::mirror::{Ddl, Field, TableName, Traits};
use flott_jdbc::mirror::{Dialect, first_value, lossless};
use flott_jdbc::{Connection, Driver, ServerColumn, Url};
use flott_schema::{Error, Result};
use flott_types::Type;

use crate::client::quote;
use crate::values::{Description, Kind};

const NAME_CHARS_MAX: usize = 64;
/// An index has 3,072 bytes, and a character takes up to four.
const KEY_CHARS_MAX: usize = 760;
/// A row has 65,535 bytes outside its `TEXT` and `BLOB` columns.
const VARCHAR_MAX: usize = 1024;
/// These compare all bytes, also the spaces at the end. MySQL 5.7 has neither.
const COLLATIONS: &str = "'utf8mb4_0900_bin', 'utf8mb4_nopad_bin'";

/// A `TIMESTAMP` passes between two servers as its text in this zone.
pub const IN_UTC: &str = "time_zone='+00:00'";
/// The target takes zero dates, as a source may have.
const ANY_DATES: &str = "sql_mode='STRICT_ALL_TABLES,ALLOW_INVALID_DATES'";

/// They count after those that the user has given.
pub fn add_session_variables(url: &mut Url, assignments: &str) {
    const KEY: &str = "sessionVariables";
    let all =
        Vec::from_iter(url.parameter(KEY).filter(|given| !given.is_empty()).into_iter().chain([assignments]))
            .join(",");
    url.parameters.retain(|(key, _)| {
        !key.eq_ignore_ascii_case(KEY) && !key.eq_ignore_ascii_case("forceConnectionTimeZoneToSession")
    });
    url.parameters.push((KEY.into(), all));
}

pub fn dialect() -> Arc<dyn Dialect> {
    Arc::new(MySql)
}

struct MySql;

/// The length in `varchar(20)`.
fn length(type_name: &str) -> Option<usize> {
    type_name.split(['(', ')']).nth(1)?.parse().ok()
}

/// Versions differ in whether they print the width of an integer.
fn field(name: &str, type_name: &str, has_booleans: bool) -> (Field, Kind) {
    let column = Description::of_catalog(name, type_name, None);
    let word = type_name.split(['(', ' ']).next().unwrap_or_default();
    let (ty, native) = match (column.kind, column.natural_type(has_booleans)) {
        (Kind::Int(_), ty) => (ty, format!("{word}{}", if column.is_unsigned { " unsigned" } else { "" })),
        (Kind::Year, ty) => (ty, word.into()),
        (Kind::Timestamp, Type::Timestamp(digits)) => (Type::TimestampLtz(digits), type_name.into()),
        (_, ty) => (lossless(&ty), type_name.into()),
    };
    (Field::new(name, ty, native), column.kind)
}

/// A column of a source. `type_name` is the catalog's `COLUMN_TYPE`.
pub fn portable_field(name: &str, type_name: &str, has_booleans: bool) -> Field {
    let (field, kind) = field(name, type_name, has_booleans);
    let is_portable = match kind {
        _ if field.ty == Type::Boolean => false,
        Kind::Enum | Kind::Set | Kind::Opaque | Kind::Bit | Kind::Null => false,
        // The other types of text count bytes, of which a character may need more in the target.
        Kind::Text => {
            type_name.contains("char(") && length(type_name).is_some_and(|chars| chars <= VARCHAR_MAX)
        }
        _ => !type_name.contains("/*"),
    };
    Field { native: if is_portable { field.native.clone() } else { String::new() }, ..field }
}

fn check(name: &str) -> Result<()> {
    let why = match () {
        () if name.chars().count() > NAME_CHARS_MAX => "over 64 characters",
        () if name.ends_with(' ') => "a space at its end",
        () if name.chars().any(|letter| letter > '\u{ffff}') => "an emoji or the like",
        () => return Ok(()),
    };
    Err(Error::configuration(format!("MySQL takes no name with {why}, as '{name}' has"))
        .with_remedy("give it another with a route or a projection"))
}

impl Dialect for MySql {
    fn driver(&self) -> Arc<dyn Driver> {
        super::driver()
    }

    fn traits(&self) -> Traits {
        Traits { dialect: "mysql", ignores_case_of_columns: true, ..Traits::default() }
    }

    fn complete(&self, url: &mut Url) {
        add_session_variables(url, &format!("{IN_UTC},{ANY_DATES}"));
    }

    fn name(&self, url: &Url, name: &TableName, is_routed: bool) -> Result<(TableName, String)> {
        let own = Some(name.schema.clone()).filter(|schema| !schema.is_empty());
        let Some(schema) = (if is_routed { own.or(self.home(url)) } else { self.home(url).or(own) }) else {
            return Err(Error::configuration(format!("the table '{name}' has no database in the target"))
                .with_remedy("name one in 'sink-table', or end 'url' with it"));
        };
        check(&schema).and(check(&name.table))?;
        // Whether case counts depends on the server's file system.
        Ok((TableName::new(&schema, &name.table), quote::table(&schema, &name.table).to_lowercase()))
    }

    fn stored(&self, field: &Field, key_parts: usize) -> Result<(Field, Option<&'static str>)> {
        check(&field.name)?;
        let key_chars = KEY_CHARS_MAX.checked_div(key_parts);
        let fits =
            |chars| field.native.contains("time") || length(&field.native).is_some_and(|own| own <= chars);
        let is_long_key =
            matches!(field.ty, Type::String | Type::Bytes) && key_chars.is_some_and(|chars| !fits(chars));
        let digits = |digits: u8| if digits == 0 { String::new() } else { format!("({digits})") };
        let (mut loss, chars) = (None, key_chars.unwrap_or_default());
        let (ty, native) = match field.ty.clone() {
            ty if !field.native.is_empty() && !is_long_key => (ty, field.native.clone()),
            Type::Boolean => (Type::Boolean, "tinyint".into()),
            ty @ Type::TinyInt => (ty, "tinyint".into()),
            ty @ Type::SmallInt => (ty, "smallint".into()),
            ty @ Type::Int => (ty, "int".into()),
            ty @ Type::BigInt => (ty, "bigint".into()),
            ty @ (Type::Float | Type::Double) => {
                loss = Some("NaN and infinity");
                (ty.clone(), if ty == Type::Float { "float" } else { "double" }.into())
            }
            ty @ Type::Decimal(all, scale @ ..=30) => (ty, format!("decimal({all},{scale})")),
            ty @ Type::Date => (ty, "date".into()),
            ty @ (Type::Timestamp(own @ ..=6) | Type::TimestampLtz(own @ ..=6)) => {
                (ty, format!("datetime{}", digits(own)))
            }
            ty if key_parts > 0 => {
                loss = Some("keys above its length");
                match ty {
                    Type::Bytes => (ty, format!("varbinary({})", 4 * chars)),
                    _ => (Type::String, format!("varchar({chars})")),
                }
            }
            ty @ Type::Bytes => (ty, "longblob".into()),
            _ => (Type::String, "longtext".into()),
        };
        Ok((Field::new(&field.name, ty, native), loss))
    }

    fn field(&self, column: &ServerColumn) -> Field {
        field(&column.name, &column.type_name, false).0
    }

    fn comment(&self, connection: &mut dyn Connection, name: &TableName) -> Result<String> {
        let (schema, table) = (quote::text(&name.schema), quote::text(&name.table));
        let sql = format!(
            "SELECT TABLE_COMMENT FROM information_schema.TABLES WHERE TABLE_SCHEMA = {schema} AND TABLE_NAME = {table}"
        );
        first_value(connection, &sql)
    }

    /// Roles and wildcards hide rights, so they show only when they are used.
    fn obstacle(&self, _connection: &mut dyn Connection, _name: &TableName) -> Result<Option<String>> {
        Ok(None)
    }

    fn statements(
        &self,
        connection: &mut dyn Connection,
        name: &TableName,
        ddl: &Ddl,
    ) -> Result<Vec<String>> {
        let table = quote::table(&name.schema, &name.table);
        let column = |field: &Field, is_key: bool| {
            format!(
                "{} {} {}",
                quote::name(&field.name),
                field.native,
                if is_key { "NOT NULL" } else { "NULL" }
            )
        };
        let change = match ddl {
            Ddl::Create(new) => {
                let columns =
                    Vec::from_iter(new.columns.iter().map(|one| column(one, new.key.contains(&one.name))))
                        .join(", ");
                let key = Vec::from_iter(new.key.iter().map(|name| quote::name(name))).join(", ");
                let known = format!(
                    "SELECT COLLATION_NAME FROM information_schema.COLLATIONS WHERE COLLATION_NAME IN ({COLLATIONS})"
                );
                let collation = Some(first_value(connection, &known)?).filter(|name| !name.is_empty());
                // `IF NOT EXISTS` would need the right to create it.
                let found = format!(
                    "SELECT 1 FROM information_schema.SCHEMATA WHERE SCHEMA_NAME = {}",
                    quote::text(&name.schema)
                );
                let schema = connection
                    .query(&found)?
                    .is_empty()
                    .then(|| format!("CREATE DATABASE {}", quote::name(&name.schema)));
                // A comment takes only a plain literal.
                let comment = new.comment.replace(['\'', '\\'], "");
                let own = format!(
                    "CREATE TABLE {table} ({columns}, PRIMARY KEY ({key})) CHARSET utf8mb4 COLLATE {} COMMENT '{comment}'",
                    collation.as_deref().unwrap_or("utf8mb4_bin")
                );
                return Ok(schema.into_iter().chain([own]).collect());
            }
            Ddl::DropTable => return Ok(vec![format!("DROP TABLE {table}")]),
            Ddl::Add(field) => format!("ADD COLUMN {}", column(field, false)),
            Ddl::Rename(old, new) => format!("RENAME COLUMN {} TO {}", quote::name(old), quote::name(new)),
            Ddl::Retype(field, is_key) => format!("MODIFY COLUMN {}", column(field, *is_key)),
            Ddl::Drop(name) => format!("DROP COLUMN {}", quote::name(name)),
        };
        Ok(vec![format!("ALTER TABLE {table} {change}")])
    }

    fn home(&self, url: &Url) -> Option<String> {
        Some(url.database.clone()).filter(|database| !database.is_empty())
    }
}
