//! A table's unique indexes and foreign keys, and values that rows can hold while they trade unique ones.

use flott_jdbc::{Constraints, Relation, ServerColumn};
use flott_schema::Result;

use super::tables::notes;
use crate::client::{Connection, optional, quote};

pub fn read(client: &mut Connection, table: &Relation) -> Result<Constraints> {
    let mut constraints = Constraints::default();
    let name = |at: &usize| table.columns[*at].name.clone();
    constraints.unique.extend(table.unique_keys.iter().map(|key| key.iter().map(name).collect()));
    // Of an index on an expression, any column may be a part.
    let is_part = |at: &usize| {
        table.columns[*at].type_id & notes::PARTLY_UNIQUE != 0 && !table.primary_key.contains(at)
    };
    constraints.unique.extend((0..table.columns.len()).filter(is_part).map(|at| vec![name(&at)]));
    let (schema, name) = (quote::text(&table.schema), quote::text(&table.name));
    // Look-alikes may lack this view.
    let mut query = |columns: &str, side: &str| {
        let sql = format!(
            "SELECT {columns} FROM information_schema.KEY_COLUMN_USAGE WHERE REFERENCED_TABLE_NAME IS NOT NULL \
             AND {side}TABLE_SCHEMA = {schema} AND {side}TABLE_NAME = {name}"
        );
        optional(client.query(&sql)).map(Option::unwrap_or_default)
    };
    for row in query("COLUMN_NAME, REFERENCED_TABLE_SCHEMA, REFERENCED_TABLE_NAME", "")? {
        constraints.foreign.push((row.text(0).into(), (row.text(1).into(), row.text(2).into())));
    }
    constraints
        .referenced
        .extend(query("REFERENCED_COLUMN_NAME", "REFERENCED_")?.iter().map(|row| row.text(0).into()));
    Ok(constraints)
}

/// Text keeps its end and a number its sign, since a `CHECK` may ask for those.
pub fn spare_value(column: &ServerColumn) -> Option<String> {
    let (name, mut words) = (quote::name(&column.name), column.type_name.split(['(', ')', ' ']));
    let (word, length) = (words.next()?, words.next().and_then(|length| length.parse::<u32>().ok()));
    let bits = [("tinyint", 7), ("smallint", 15), ("mediumint", 23), ("int", 31), ("bigint", 63)];
    match (word, length) {
        _ if column.type_id & notes::GENERATED != 0 => None,
        ("date" | "datetime", _) => Some(format!("{name} + INTERVAL 4000 YEAR")),
        ("decimal", _) => Some(column.mirrored_decimal(&name)),
        ("char" | "varchar" | "binary" | "varbinary", Some(length)) => {
            Some(format!("LEFT(CONCAT(LEFT(SHA2({name}, 256), 12), {name}), {length})"))
        }
        _ => {
            let max = (1u64 << bits.iter().find(|(integer, _)| *integer == word)?.1) - 1;
            Some(format!("IF({name} < 0, -{max} - {name}, {max} - CAST({name} AS SIGNED))"))
        }
    }
}
