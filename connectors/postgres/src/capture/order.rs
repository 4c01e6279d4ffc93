//! The chunks that were read are ranges of the key, and would have other rows in another order.

use flott_schema::{Error, Result};

use super::catalog::{Found, rows};
use super::key::Order;
use super::progress::Captured;
use super::slot::START_ANEW;
use crate::client::Connection;

/// Fails if the key of a table whose snapshot has begun may have another collation now.
pub fn check(control: &mut Connection, table: &Captured, found: &Found) -> Result<()> {
    let is_divided = table.chunks.as_ref().is_some_and(|chunks| !chunks.bounds().is_empty());
    if is_divided && (!found.orders_as(&table.key) || is_rebuilt(control, table)?) {
        return Err(Error::configuration(format!(
            "the key of '{}' was altered during its snapshot, and may have another collation now",
            table.name
        ))
        .with_remedy(START_ANEW));
    }
    Ok(())
}

/// The state has no collations. `ALTER .. TYPE` writes the column and replaces its indexes; a `GRANT` only does the first.
fn is_rebuilt(control: &mut Connection, table: &Captured) -> Result<bool> {
    let Some(before) = &table.fingerprint else { return Ok(false) };
    let columns = before.columns.iter().filter(|column| {
        table.key.parts.iter().any(|(name, order)| *name == column.attribute.name && *order == Order::Server)
    });
    let altered = Vec::from_iter(
        columns.map(|column| format!("attnum = {} AND a.xmin::text <> '{}'", column.number, column.version)),
    );
    if altered.is_empty() {
        return Ok(false);
    }
    let sql = format!(
        "SELECT 1 FROM pg_index i JOIN pg_attribute a ON attrelid = indrelid AND attnum = ANY (indkey) \
         WHERE indrelid = {} AND attcollation <> 0 AND ({}) AND age(i.xmin) <= age('{}'::xid)",
        table.oid,
        altered.join(" OR "),
        before.horizon as u32
    );
    Ok(!rows(control, &sql)?.is_empty())
}
