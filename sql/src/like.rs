//! Resolves `CREATE TABLE ... LIKE`.

use std::mem::discriminant;

use flott_schema::Result;
use flott_syntax::{ColumnKind, Like, Merge, TableDefinition};

use crate::catalog::{Definition, Entry, refusal};

/// The table `own`, which the statement `text` defines, with what it takes from `source`.
pub fn resolve(own: TableDefinition, like: &Like, source: &Entry, text: &str) -> Result<Entry> {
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
    }
    if like.constraints == Merge::Excluding || base.primary_key.is_empty() {
        table.primary_key = own.primary_key;
    } else if !own.primary_key.is_empty() {
        return conflict("a primary key", "add (EXCLUDING CONSTRAINTS)");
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
            return conflict(&format!("the option '{key}'"), "add (OVERWRITING OPTIONS)");
        }
    }
    Ok(Entry { definition: Definition::Table(table), texts: [&source.texts[..], &[text.into()]].concat() })
}
