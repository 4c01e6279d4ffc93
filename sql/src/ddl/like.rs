//! Resolves `CREATE TABLE ... LIKE`.

use std::collections::BTreeMap;
use std::mem::discriminant;

use flott_schema::{ErrorCode, Result};
use flott_syntax::{ColumnKind, Like, Merge, Notes, TableDefinition};

use crate::catalog::{Definition, Entry, refusal};

/// The options of a server's table are of no use to another connector.
pub fn check_connector(own: &TableDefinition, like: &Like, source: &Entry) -> Result<()> {
    let Definition::Table(base) = &source.definition else { return Ok(()) };
    match (base.options.get("connector"), own.options.get("connector")) {
        (Some(old), Some(new)) if old != new && like.options != Merge::Excluding => {
            let name = &like.source;
            let message =
                format!("{name} has options of the connector '{old}', not '{new}': add (EXCLUDING OPTIONS)");
            Err(refusal(name, message))
        }
        _ => Ok(()),
    }
}

/// The table `own` with what it takes from `source`. Its `notes` get what belongs to those parts.
pub fn resolve(
    own: TableDefinition,
    notes: &mut Notes,
    like: &Like,
    source: &Entry,
) -> Result<TableDefinition> {
    let name = &like.source;
    let Definition::Table(base) = &source.definition else {
        return Err(refusal(name, format!("LIKE needs a table, but {name} is a view")));
    };
    let conflict =
        |what: &str, advice: &str| Err(refusal(name, format!("{name} already has {what}: {advice}")));
    let rule = |kind: &ColumnKind| match kind {
        ColumnKind::Physical { .. } => Merge::Including,
        ColumnKind::Metadata { .. } => like.metadata,
        ColumnKind::Computed(_) => like.generated,
    };
    let mut table = base.clone();
    table.name = own.name;

    table.columns.retain(|column| rule(&column.kind) != Merge::Excluding);
    let inherited = table.columns.len();
    for name in table.columns.iter().map(|column| &column.name.value) {
        if own.columns.iter().all(|column| column.name.value != *name) {
            let copy =
                |texts: &BTreeMap<String, String>| texts.get(name).map(|text| (name.clone(), text.clone()));
            notes.expressions.extend(copy(&source.notes.expressions));
            notes.column_comments.extend(copy(&source.notes.column_comments));
        }
    }
    for column in own.columns {
        let overwrites = rule(&column.kind) == Merge::Overwriting;
        match table.columns[..inherited].iter_mut().find(|old| old.name.value == column.name.value) {
            None => table.columns.push(column),
            Some(old) if overwrites && discriminant(&old.kind) == discriminant(&column.kind) => *old = column,
            Some(_) => {
                let advice =
                    "rename it, or for such columns add (OVERWRITING GENERATED) or (OVERWRITING METADATA)";
                return conflict(&format!("a column {}", column.name), advice);
            }
        }
    }

    if like.watermarks == Merge::Including && own.watermark.is_some() && base.watermark.is_some() {
        return conflict("a watermark", "add (OVERWRITING WATERMARKS)");
    }
    if like.watermarks == Merge::Excluding || own.watermark.is_some() {
        table.watermark = own.watermark;
    } else {
        notes.watermark = source.notes.watermark.clone();
    }
    if like.constraints == Merge::Excluding || base.primary_key.is_empty() {
        table.primary_key = own.primary_key;
    } else if !own.primary_key.is_empty() {
        return conflict("a primary key", "add (EXCLUDING CONSTRAINTS)");
    } else {
        notes.constraint = source.notes.constraint.clone();
    }
    if like.partitions == Merge::Excluding || base.partitioned_by.is_empty() {
        table.partitioned_by = own.partitioned_by;
    } else if !own.partitioned_by.is_empty() {
        return conflict("partitions", "add (EXCLUDING PARTITIONS)");
    }

    if like.options == Merge::Excluding {
        table.options.clear();
    }
    for (key, value) in own.options {
        if table.options.insert(key.clone(), value).is_some() && like.options == Merge::Including {
            return conflict(&format!("the option '{key}'"), "add (OVERWRITING OPTIONS)")
                .map_err(|error| error.with_code(ErrorCode::InvalidOption).about(key));
        }
    }
    Ok(*table)
}
