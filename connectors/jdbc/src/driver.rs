//! What a database adds to the connector: its protocol and its dialect.
//!
//! The connector writes the statements that all dialects share, such as `BEGIN`, `SAVEPOINT`, `WHERE` and `LIMIT`. In a
//! query it calls the table `t`. Calls block, with a deadline. After an error of the kind `Io` the connection is dropped.
//! After one of the kind `BadInput` from a write, it must take a `ROLLBACK`.

use std::sync::Arc;

use flott_connector_base::columns::{Builder, Cells};
use flott_connector_base::write::collisions::{Rounding, collision};
use flott_schema::{Error, Result};
use flott_types::{Type, ZoneId};

use crate::Url;

/// A kind of database.
pub trait Driver: Send + Sync {
    /// What follows `jdbc:` in its URLs, such as `postgresql`.
    fn schemes(&self) -> &'static [&'static str];

    /// Checks the URL's parameters, and asks no server. `zone` converts between instants and `TIMESTAMP`.
    fn server(&self, url: &Url, zone: ZoneId) -> Result<Arc<dyn Server>>;
}

/// The address of a database, with its login.
pub trait Server: Send + Sync {
    /// Outside `BEGIN`, each statement commits. `writes` is for choosing among several hosts.
    fn connect(&self, writes: bool) -> Result<Box<dyn Connection>>;

    /// A value that is not null, for comparisons with the field's column. `None` if it has no exact literal.
    fn literal(&self, field: &Field, values: &mut Cells, row: usize) -> Option<String>;
}

/// Takes the rows of a query as they arrive. After an error the connection is dropped.
pub type EachRow<'a> = &'a mut dyn FnMut(&mut dyn Row) -> Result<()>;

/// One session.
pub trait Connection: Send {
    fn quote_name(&self, name: &str) -> String;

    /// Runs a statement, and returns how many rows it changed.
    fn execute(&mut self, sql: &str) -> Result<u64>;

    /// Runs a query with a small result, as text.
    fn query(&mut self, sql: &str) -> Result<Vec<Vec<Option<String>>>>;

    /// Without the system's own.
    fn databases(&mut self) -> Result<Vec<String>>;

    /// The tables and views of the URL's database, by Flink's names in a catalog.
    fn tables(&mut self) -> Result<Vec<String>>;

    /// The table or view with this unquoted name. `schema` is what stood before a dot.
    fn table(&mut self, schema: Option<&str>, name: &str) -> Result<Option<Relation>>;

    /// The columns of `SELECT * FROM {from}`, without reading rows.
    fn columns(&mut self, from: &str) -> Result<Vec<ServerColumn>>;

    /// Streams `SELECT t.field, ... FROM {from}`, where `from` goes on with `WHERE` and so on. There is a field at least,
    /// which may have the type `NULL`.
    fn select(&mut self, fields: &[Field], from: &str, each: EachRow<'_>) -> Result<()>;

    /// Streams the rows of `from`, such as `orders t`, whose `key` equals one of `keys`. After the fields, a row has its
    /// key's position from 0, as a `BIGINT`. A key that its column cannot hold has no rows. `fields` may be empty.
    fn lookup(
        &mut self,
        fields: &[Field],
        from: &str,
        key: &[Field],
        keys: Values<'_>,
        each: EachRow<'_>,
    ) -> Result<()>;

    /// Inserts rows. Like `upsert` and `delete`, it runs inside a transaction and may take several statements.
    fn append(&mut self, table: &Relation, fields: &[Field], rows: Values<'_>) -> Result<()>;

    /// `key` has positions in `fields`, and may have all. Each key occurs once.
    fn upsert(&mut self, table: &Relation, fields: &[Field], key: &[usize], rows: Values<'_>) -> Result<()>;

    /// As `upsert`, but it fails with [`other_spelling`] if a key finds a row that spells it differently.
    #[doc(hidden)]
    fn upsert_as_spelled(
        &mut self,
        table: &Relation,
        fields: &[Field],
        key: &[usize],
        rows: Values<'_>,
    ) -> Result<()> {
        self.upsert(table, fields, key, rows)
    }

    /// What the column keeps of a key, if it may store two as one.
    #[doc(hidden)]
    fn rounding(&self, _key: &Field) -> Option<Rounding> {
        None
    }

    fn delete(&mut self, table: &Relation, key: &[Field], keys: Values<'_>) -> Result<()>;

    /// Says that the caller alters the tables itself, so writes need not check their types each time.
    #[doc(hidden)]
    fn trust_columns(&mut self) {}

    /// What restricts the order of writes to a table.
    fn constraints(&mut self, _table: &Relation) -> Result<Constraints> {
        Ok(Constraints::default())
    }

    /// An expression that gives each value of a column another one, which is unlikely to be in use.
    fn spare_value(&self, _column: &ServerColumn) -> Option<String> {
        None
    }

    /// Runs `UPDATE .. SET {assignments}` on the rows with these keys. It is needed only for tables with constraints.
    fn update(
        &mut self,
        _table: &Relation,
        _assignments: &str,
        _key: &[Field],
        _keys: Values<'_>,
    ) -> Result<()> {
        Err(Error::unsupported("this driver cannot update rows by their keys"))
    }

    /// The statements that create the table `name`, which is quoted, unless it exists. It has transactions, the `columns`
    /// in standard SQL, then `payload` for bytes of any length, and the primary key `(writer, seq)`.
    fn create_log(&self, name: &str, columns: &str) -> Vec<String>;

    /// Runs `INSERT INTO {name} VALUES ({values}, payload)`. Returns `false`, and is no error, if the key exists.
    fn insert_log(&mut self, name: &str, values: &str, payload: &[u8]) -> Result<bool>;

    /// The server's clock, in milliseconds since 1970.
    fn now_ms(&mut self) -> Result<i64>;
}

/// `columns` are those of the key whose collation takes different texts for one.
#[doc(hidden)]
pub fn other_spelling(columns: &[&Field], remedy: &str) -> Error {
    let names = Vec::from_iter(columns.iter().map(|field| &*field.column.name)).join("' or '");
    let remedy = format!("{remedy}, or delete that row if an earlier job has left it");
    collision(&format!("the column '{names}' ignores case, accents or trailing spaces"), &remedy)
}

/// A row of a result.
pub trait Row {
    /// As it arrived. Equal rows have equal bytes.
    fn bytes(&self) -> &[u8];

    /// Appends a value to each builder, which has the type of its field. The caller truncates them after a misfit.
    fn decode(&mut self, columns: &mut [Builder]) -> Result<(), Misfit>;
}

/// A value that its declared type cannot hold.
pub struct Misfit {
    /// A position among the fields.
    pub field: usize,
    /// Such as `'abc' is not a valid INT`.
    pub why: String,
}

/// Rows to send.
pub struct Values<'a> {
    /// One for each field.
    pub columns: &'a mut [Cells],
    /// The positions to send, in this order; at least one. In a lookup they are all, from 0.
    pub rows: &'a [u32],
}

/// A column on the server, with the type that it is read or written as.
#[derive(Clone, Debug)]
pub struct Field {
    pub column: ServerColumn,
    pub ty: Type,
}

/// A table or view.
#[derive(Clone, Debug, Default)]
pub struct Relation {
    /// Unquoted. In MySQL it is the database.
    pub schema: String,
    pub name: String,
    pub columns: Vec<ServerColumn>,
    /// Positions in `columns`.
    pub primary_key: Vec<usize>,
    /// The unique indexes on whole columns and all rows that an upsert can use, the primary key among them.
    pub unique_keys: Vec<Vec<usize>>,
    /// Whether its keys are not known, as of a view or a foreign table.
    pub is_view: bool,
    /// Whether it has rows of other tables, which its keys do not cover.
    pub has_heirs: bool,
    /// Whether a `ROLLBACK` undoes writes.
    pub has_transactions: bool,
    /// From the server's statistics; 0 without any.
    pub estimated_rows: u64,
}

/// The constraints of a table that involve other rows. Columns are given by name.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Constraints {
    /// The columns of each unique index or exclusion constraint, also those in its expressions.
    pub unique: Vec<Vec<String>>,
    /// A column of a foreign key, and the schema and name of the table that it refers to.
    pub foreign: Vec<(String, (String, String))>,
    /// Those that a foreign key of any table refers to.
    pub referenced: Vec<String>,
}

/// A column as the server describes it.
#[derive(Clone, Debug)]
pub struct ServerColumn {
    pub name: String,
    /// As the server spells it, such as `varchar(20)`.
    pub type_name: String,
    /// The driver's own notes on the type, such as its oid.
    pub type_id: u64,
    /// What a catalog declares.
    pub natural: Type,
    pub is_nullable: bool,
    /// Whether filters may be sent: `natural` holds its values exactly, and the server compares them, and finds nulls,
    /// as Flott does. For text it is enough that equal bytes are equal.
    pub is_comparable: bool,
    /// A type that holds every value, so that its [literal](Server::literal) takes the same place in `ORDER BY` and
    /// in `>`. Without one, a scan cannot use a key with this column.
    pub key_type: Option<Type>,
}

impl ServerColumn {
    /// A spare value for a decimal, whose quoted name is `name`: as far from its limit as it is from zero.
    #[doc(hidden)]
    pub fn mirrored_decimal(&self, name: &str) -> String {
        let mut numbers =
            self.type_name.split(['(', ',', ')']).skip(1).map(|number| number.trim().parse::<usize>().ok());
        let (digits, scale) = (numbers.next().flatten().unwrap_or(38), numbers.next().flatten().unwrap_or(0));
        let max = format!("0{}.{}0", "9".repeat(digits.saturating_sub(scale)), "9".repeat(scale));
        format!("CASE WHEN {name} < 0 THEN -{max} - {name} ELSE {max} - {name} END")
    }
}
