//! What has happened to a table of the source between two looks at the catalog, and whether the log has all of it.

use flott_cdc::follow::{SourceColumn, SourceTable};
use flott_types::Type;

use super::types::{keeps_spelling, keeps_text};

#[derive(Debug, Default, PartialEq)]
pub struct Drift {
    /// For people. Empty if the columns are as they were.
    pub changes: Vec<String>,
    /// The old and the new name of each.
    pub renamed: Vec<(String, String)>,
    pub renames_key: bool,
    /// Whether that column may just as well be a new one, with other values.
    pub may_replace_key: bool,
    pub dropped: Vec<String>,
    /// The columns that were added, dropped or widened, and left all values as they were.
    pub harmless: Vec<String>,
    /// Whether rows may have changed without events.
    pub needs_reread: bool,
    /// Whether no `ALTER` of a copy may lead to the new table.
    pub needs_rebuild: bool,
    pub retyped: Vec<Retyped>,
    /// Whether messages have other keys than those that were sent for the same rows.
    pub has_new_message_keys: bool,
    /// The columns of the key whose values have another text now.
    pub respelled: Vec<String>,
    /// The columns whose values may have changed, in the rows that the table had before.
    pub rewritten: Vec<String>,
    pub has_new_index: bool,
}

/// A column that has another type.
#[derive(Debug, PartialEq)]
pub struct Retyped {
    pub old: Type,
    pub new: Type,
    pub is_key: bool,
}

/// The old column in the same place, if it has the same type and the table as many columns.
fn in_place<'a>(old: &'a SourceTable, new: &SourceTable, at: usize) -> Option<&'a SourceColumn> {
    let own = old.columns.get(at)?;
    (old.columns.len() == new.columns.len() && own.field.ty == new.columns[at].field.ty).then_some(own)
}

/// Without ids, a column that has another name in the same place, of the table or its key, is taken to be renamed.
/// The table is read again anyway.
fn predecessor<'a>(old: &'a SourceTable, new: &SourceTable, at: usize) -> Option<&'a SourceColumn> {
    let column = &new.columns[at];
    if column.id != 0 && old.id == new.id {
        return old.columns.iter().find(|own| own.id == column.id);
    }
    let is_gone = |own: &&SourceColumn| new.columns.iter().all(|other| other.field.name != own.field.name);
    let in_key = new.key.iter().zip(&old.key).find(|(own, _)| **own == at && old.key.len() == new.key.len());
    let in_key =
        in_key.map(|(_, at)| &old.columns[*at]).filter(|own| keeps_text(&own.field.ty, &column.field.ty));
    let namesake = old.columns.iter().find(|own| own.field.name == column.field.name);
    namesake
        .or(in_key.filter(|_| old.id == new.id).filter(is_gone))
        .or(in_place(old, new, at).filter(is_gone))
}

pub fn between(old: &SourceTable, new: &SourceTable) -> Drift {
    let (mut drift, mut added, mut kept) = (Drift::default(), 0, Vec::new());
    let is_rewritten = old.storage != new.storage;
    if old.id != new.id {
        drift.note("put another table in its place".into(), true);
    }
    for (at, column) in new.columns.iter().enumerate() {
        let (name, is_key) = (&column.field.name, new.key.contains(&at));
        let namesake = old.columns.iter().find(|own| own.field.name == *name);
        let before = predecessor(old, new, at);
        let is_replacement = namesake.is_some() && namesake != before;
        let has_new_values = before.is_some_and(|before| {
            is_rewritten && before.version != column.version
                || !keeps_text(&before.field.ty, &column.field.ty)
        });
        drift
            .rewritten
            .extend((old.id == new.id && (is_replacement || has_new_values)).then(|| name.clone()));
        let Some(before) = before else {
            added += 1;
            drift.note(format!("added '{name}'"), column.is_filled || is_rewritten || is_replacement);
            drift.harmless.push(name.clone());
            continue;
        };
        kept.push(&before.field.name);
        if before.field.name != *name {
            drift.note(format!("renamed '{}' to '{name}'", before.field.name), true);
            drift.renamed.push((before.field.name.clone(), name.clone()));
            drift.renames_key |= is_key;
            drift.may_replace_key |= is_key && column.id == 0 && in_place(old, new, at) != Some(before);
            drift.has_new_message_keys |= is_key;
        }
        if (&before.field.ty, &before.field.native, &before.logged)
            != (&column.field.ty, &column.field.native, &column.logged)
        {
            let ty = if column.field.native.is_empty() {
                column.field.ty.to_string()
            } else {
                column.field.native.clone()
            };
            drift.note(format!("made '{name}' {ty}"), has_new_values);
            drift.retyped.push(Retyped {
                old: before.field.ty.clone(),
                new: column.field.ty.clone(),
                is_key,
            });
            drift.has_new_message_keys |= is_key && !keeps_text(&before.field.ty, &column.field.ty);
            drift
                .respelled
                .extend((is_key && !keeps_spelling(&before.field, &column.field)).then(|| name.clone()));
            drift.harmless.push(name.clone());
            drift.needs_rebuild |= old.id != new.id;
        } else {
            drift.needs_reread |= has_new_values;
        }
    }
    for name in old.columns.iter().map(|column| &column.field.name).filter(|name| !kept.contains(name)) {
        drift.note(format!("dropped '{name}'"), false);
        drift.dropped.push(name.clone());
        drift.harmless.push(name.clone());
    }
    for at in &new.key {
        let now = &new.columns[*at].field;
        let Some(namesake) = old.columns.iter().find(|own| own.field.name == now.name) else { continue };
        // The copy's old keys need not be UUIDs.
        drift.needs_rebuild |= now.native == "uuid" && namesake.field.native != "uuid";
        if predecessor(old, new, *at) != Some(namesake) && namesake.field.ty != now.ty {
            drift.retyped.push(Retyped { old: namesake.field.ty.clone(), new: now.ty.clone(), is_key: true });
        }
    }
    // A column that came and went may have had the name of a new one, and the log then has its values.
    drift.needs_reread |= added > 0 && new.id != 0 && new.columns_ever != old.columns_ever + added;
    let key = |table: &SourceTable| {
        Vec::from_iter(table.key.iter().map(|at| table.columns[*at].field.name.clone()))
    };
    let renamed = |name: String| {
        drift.renamed.iter().find(|(old, _)| *old == name).map_or(name, |(_, new)| new.clone())
    };
    let is_same_key = key(old) == key(new) || key(old).into_iter().map(renamed).eq(key(new));
    if !is_same_key {
        drift.note("given it another key".into(), true);
        (drift.needs_rebuild, drift.has_new_message_keys) = (true, true);
    } else if old.id == new.id
        && old.key_index.as_ref().is_some_and(|own| Some(own) != new.key_index.as_ref())
    {
        // It may be mere maintenance, which must not stop a job that takes no migrations.
        (drift.has_new_index, drift.needs_reread) = (true, true);
    }
    drift
}

impl Drift {
    fn note(&mut self, change: String, needs_reread: bool) {
        self.changes.push(change);
        self.needs_reread |= needs_reread;
    }
}

/// Whether rows that the log has with these columns are those of `table`, but for the columns that are `tolerated`.
pub fn fits(table: &SourceTable, logged: &[(String, String)], tolerated: &[String]) -> bool {
    let counts = |name: &String| !tolerated.contains(name) && !table.left_out.contains(name);
    let mut own = Vec::from_iter(
        table.columns.iter().map(|one| (&one.field.name, &one.logged)).filter(|(name, _)| counts(name)),
    );
    let mut others =
        Vec::from_iter(logged.iter().map(|(name, ty)| (name, ty)).filter(|(name, _)| counts(name)));
    // MySQL moves columns. In PostgreSQL, another order shows that names were swapped.
    if table.id == 0 {
        own.sort();
        others.sort();
    }
    own == others
}
