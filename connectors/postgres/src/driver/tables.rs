//! What the server's catalog says of tables and types.

use flott_jdbc::{Field, Relation, ServerColumn};
use flott_schema::Result;
use flott_types::Type;

use crate::client::{Connection, TextRow};
use crate::values::Kind;

/// A `type_id` is the oid of the type under any domains. Above it are the oid of its items, and these flags.
const IS_GENERATED_ALWAYS: u64 = 1 << 60;
const FOLDS: u64 = 1 << 61;
const IS_ARRAY: u64 = 1 << 62;
const IS_ENUM: u64 = 1 << 63;
const ITEM_BITS: u64 = 0xffff;

const KINDS: &str = "c.relkind IN ('r', 'p', 'v', 'm', 'f')";

pub fn kind(column: &ServerColumn) -> Kind {
    let id = column.type_id;
    let scalar =
        |oid| Kind::built_in(oid).unwrap_or(if id & IS_ENUM != 0 { Kind::Enum } else { Kind::Other });
    if id & IS_ARRAY != 0 {
        Kind::Array(Box::new(scalar((id >> 32 & ITEM_BITS) as u32)))
    } else {
        scalar(id as u32)
    }
}

/// Whether the server takes two of our keys, such as `a` and `A`, for one. An upsert then stores the key's spelling,
/// and a delete takes no other.
pub fn has_spellings(key: &Field) -> bool {
    key.ty == Type::String && key.column.type_id & FOLDS != 0
}

/// An identity column that no update can set.
pub fn is_generated_always(field: &Field) -> bool {
    field.column.type_id & IS_GENERATED_ALWAYS != 0
}

pub fn first_column(rows: Vec<TextRow>) -> Vec<String> {
    rows.into_iter().filter_map(|row| row.into_iter().next()?).collect()
}

pub fn cell(row: &TextRow, at: usize) -> &str {
    row.get(at).and_then(Option::as_deref).unwrap_or_default()
}

pub fn tables(connection: &mut Connection) -> Result<Vec<String>> {
    let rows = connection.query(&format!(
        "SELECT n.nspname || '.' || c.relname FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
         WHERE {KINDS} AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema' ORDER BY 1"
    ));
    rows.map(first_column)
}

/// A name counts as it is, and else in lower case. Without a schema, the search path decides.
pub fn relation(connection: &mut Connection, schema: Option<&str>, name: &str) -> Result<Option<Relation>> {
    let sql = format!(
        "SELECT c.oid, n.nspname, c.relname, c.relkind IN ('v', 'f'), \
         c.relkind = 'r' AND EXISTS (SELECT FROM pg_inherits WHERE inhparent = c.oid), \
         (CASE WHEN c.reltuples > 0 THEN c.reltuples ELSE pg_relation_size(c.oid) / 200 END)::int8 \
         FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
         WHERE {KINDS} AND c.relname IN ($1::text::name, lower($1)::name) \
         AND CASE $2::text WHEN '' THEN pg_table_is_visible(c.oid) ELSE n.nspname::text IN ($2, lower($2)) END \
         ORDER BY n.nspname::text = $2 DESC, c.relname::text = $1 DESC LIMIT 1"
    );
    let Some(row) = connection.query_with(&sql, &[name, schema.unwrap_or_default()])?.pop() else {
        return Ok(None);
    };
    let oid = [cell(&row, 0)];
    let folds = match connection.version() {
        12.. => {
            "EXISTS (SELECT FROM pg_collation WHERE NOT collisdeterministic AND (oid = attcollation OR oid IN (\
             SELECT id FROM pg_index, unnest(indkey::int2[], indcollation::oid[]) part (number, id) \
             WHERE indrelid = attrelid AND indisunique AND number = attnum)))"
        }
        _ => "false",
    };
    let identity = if connection.version() >= 10 { "attidentity" } else { "''" };
    let sql = format!(
        "SELECT attname, atttypid, atttypmod, attnotnull, attndims, attnum, {folds}, {identity} FROM pg_attribute \
         WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped ORDER BY attnum"
    );
    let described = connection.query_with(&sql, &oid)?;
    let typed =
        |row| (cell(row, 0).into(), cell(row, 1).parse().unwrap_or(0), cell(row, 2).parse().unwrap_or(-1));
    let mut relation = Relation {
        schema: cell(&row, 1).into(),
        name: cell(&row, 2).into(),
        columns: columns(connection, described.iter().map(typed).collect())?,
        is_view: cell(&row, 3) == "t",
        has_heirs: cell(&row, 4) == "t",
        has_transactions: true,
        estimated_rows: cell(&row, 5).parse().unwrap_or(0),
        ..Relation::default()
    };
    for (column, row) in relation.columns.iter_mut().zip(&described) {
        column.is_nullable = cell(row, 3) != "t";
        if cell(row, 6) == "t" || column.type_name.ends_with("citext") {
            column.type_id |= FOLDS;
        }
        if cell(row, 7) == "a" {
            column.type_id |= IS_GENERATED_ALWAYS;
        }
        for _ in 1..cell(row, 4).parse().unwrap_or(0).min(6) {
            column.natural = Type::Array(Box::new(column.natural.clone()));
        }
    }
    let key_count = if connection.version() >= 11 { "indnkeyatts" } else { "indnatts" };
    let sql = format!(
        "SELECT indkey, {key_count}, indisprimary, indimmediate FROM pg_index \
         WHERE indrelid = $1 AND indisunique AND indisvalid AND indpred IS NULL AND indexprs IS NULL ORDER BY indexrelid"
    );
    for index in connection.query_with(&sql, &oid)? {
        let numbers = cell(&index, 0).split(' ').take(cell(&index, 1).parse().unwrap_or(0));
        let key: Vec<usize> =
            numbers.filter_map(|number| described.iter().position(|row| cell(row, 5) == number)).collect();
        if cell(&index, 2) == "t" {
            relation.primary_key.clone_from(&key);
        }
        if cell(&index, 3) == "t" {
            relation.unique_keys.push(key);
        }
    }
    Ok(Some(relation))
}

/// `COPY` refuses views and row security, and ignores rules.
pub fn takes_copy(connection: &mut Connection, table: &Relation) -> Result<bool> {
    let sql = "SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
        WHERE n.nspname = $1 AND c.relname = $2 AND (c.relrowsecurity OR c.relhasrules)";
    Ok(!table.is_view && connection.query_with(sql, &[&table.schema, &table.name])?.is_empty())
}

/// From the name, type and type modifier of each column.
pub fn columns(connection: &mut Connection, described: Vec<(String, u32, i32)>) -> Result<Vec<ServerColumn>> {
    let list = |item: fn(&(String, u32, i32)) -> String| {
        format!("{{{}}}", described.iter().map(item).collect::<Vec<_>>().join(","))
    };
    let types = connection.query_with(
        "WITH RECURSIVE under (place, id, modifier) AS (\
         SELECT place, id, modifier FROM unnest($1::oid[], $2::int4[]) WITH ORDINALITY AS given (id, modifier, place) \
         UNION ALL SELECT place, typbasetype, typtypmod FROM under JOIN pg_type t ON t.oid = id WHERE typtype = 'd') \
         SELECT id, modifier, format_type(id, modifier) FROM under LEFT JOIN pg_type t ON t.oid = id \
         WHERE typtype IS DISTINCT FROM 'd' ORDER BY place",
        &[&list(|column| column.1.to_string()), &list(|column| column.2.to_string())],
    )?;
    let column = |((name, ..), row): ((String, u32, i32), &TextRow)| {
        let (oid, modifier) = (cell(row, 0).parse().unwrap_or(0), cell(row, 1).parse().unwrap_or(-1));
        let kind = Kind::of(connection, oid)?;
        let (natural, is_comparable) = natural(&kind, modifier);
        let key_type = Some(if matches!(kind, Kind::Int(_)) { Type::BigInt } else { Type::String });
        let (type_name, type_id) = (cell(row, 2).into(), type_id(oid, &kind));
        Ok(ServerColumn { name, type_name, type_id, natural, is_nullable: true, is_comparable, key_type })
    };
    described.into_iter().zip(&types).map(column).collect()
}

fn type_id(oid: u32, kind: &Kind) -> u64 {
    u64::from(oid)
        | match kind {
            Kind::Enum => IS_ENUM,
            Kind::Array(item) => {
                IS_ARRAY | (type_id(0, item) & IS_ENUM) | u64::from(item.oid().unwrap_or(0)) << 32
            }
            _ => 0,
        }
}

/// The type that Flink's catalog gives, and whether filters on it may be sent.
fn natural(kind: &Kind, modifier: i32) -> (Type, bool) {
    let digits = u8::try_from(modifier).unwrap_or(6);
    match kind {
        Kind::Bool => (Type::Boolean, true),
        Kind::Int(2) => (Type::SmallInt, true),
        Kind::Int(4) => (Type::Int, true),
        Kind::Int(_) => (Type::BigInt, true),
        Kind::Oid => (Type::BigInt, false),
        Kind::Float4 => (Type::Float, false),
        Kind::Float8 => (Type::Double, false),
        Kind::Numeric => match ((modifier - 4) >> 16, (modifier - 4) & 0xffff) {
            (precision @ 1..=38, scale) if scale <= precision => {
                (Type::Decimal(precision as u8, scale as u8), true)
            }
            (..=0, _) => (Type::Decimal(38, 18), false),
            _ => (Type::String, false),
        },
        Kind::Text | Kind::Char => (Type::String, true),
        Kind::Bytea => (Type::Bytes, true),
        Kind::Date => (Type::Date, true),
        Kind::Time => (Type::Time(digits.min(3)), false),
        Kind::Timestamp => (Type::Timestamp(digits), true),
        Kind::TimestampTz => (Type::TimestampLtz(digits), true),
        Kind::Array(item) if !matches!(**item, Kind::Array(_)) => {
            (Type::Array(Box::new(natural(item, modifier).0)), false)
        }
        _ => (Type::String, false),
    }
}
