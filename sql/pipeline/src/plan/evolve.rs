//! The DDL that makes a target fit its source. It follows from what the target has, so to repeat it does no harm.

use flott_connector_base::mirror::{Ddl, Described, Field, Layout, Mirror, NewTable};
use flott_schema::{Error, Result};
use flott_types::{Column, Type};
use serde::{Deserialize, Serialize};

use super::Wanted;
use super::drift::{Drift, Retyped};
use super::hashing::Hasher;
use super::types::{
    alters_keys, grows_exactly, has_few_years, holds, holds_digits, is_json, is_long_number, is_rezoned,
    is_text, is_untyped, key_limit, wider,
};
use crate::definition::{Change, MARK, Policy};

/// What the job has last made of a target. Checkpoints hold it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Known {
    /// Those that were wanted.
    pub columns: Vec<Field>,
    pub key: Vec<String>,
    /// The columns that have all their values, unless a snapshot is due.
    pub written: Vec<String>,
}

#[derive(Debug)]
pub struct Steps {
    pub ddl: Vec<Ddl>,
    pub layout: Layout,
    pub hasher: Hasher,
    /// Why the target will lack values that the job has written.
    pub reread: Option<String>,
    /// Columns that cannot hold all values, each with what it cannot.
    pub losses: Vec<String>,
    /// The same for columns that the job has not made, and leaves as they are.
    pub misfits: Vec<String>,
    /// The columns that the target lacks, and does not get.
    pub unwritten: Vec<String>,
    /// What else the target's owner should know, each with what to do.
    pub warnings: Vec<String>,
}

pub struct Evolution<'a> {
    pub mirror: &'a dyn Mirror,
    pub policy: &'a Policy,
    pub wanted: &'a Wanted,
    pub known: Option<&'a Known>,
    /// The target has rows that cannot be read again.
    pub keeps_rows: bool,
    /// The old and new names of the source's columns.
    pub renamed: &'a [(String, String)],
    /// The columns of the key whose values the source spells in another way now.
    pub respelled: &'a [String],
    /// The comment of a new table.
    pub mark: &'a str,
}

/// What the job knows of the field for which a target's column was made.
#[derive(Clone, Copy, PartialEq)]
enum History {
    /// It is the same, or the user has made the column.
    Same,
    Changed,
    /// It may have had another native type.
    Unknown,
}

impl Steps {
    pub fn known(&self, wanted: &Wanted) -> Known {
        let written = self.layout.columns.iter().map(|column| column.name.clone()).collect();
        Known { columns: wanted.columns.clone(), key: wanted.key.clone(), written }
    }
}

/// Whether the target's columns can follow all names and types that have changed. Otherwise only a new table can.
pub fn can_alter(mirror: &dyn Mirror, drift: &Drift) -> bool {
    (!drift.renames_key || mirror.traits().renames_keys)
        && drift.retyped.iter().all(|Retyped { old, new, is_key }| {
            let stored =
                |ty: &Type| mirror.stored(&Field::new("", ty.clone(), ""), usize::from(*is_key)).ok();
            let Some(((old, _), (new, _))) = stored(old).zip(stored(new)) else { return true };
            let (traits, is_same) = (mirror.traits(), old.native == new.native);
            match is_key {
                true if is_same => mirror.id_form(&[old]) == mirror.id_form(&[new]),
                true => traits.retypes_keys && mirror.retypes(&old.ty, &new.ty),
                false => is_same || traits.retypes_values,
            }
        })
}

impl<'a> Evolution<'a> {
    /// For a target of which the job knows nothing.
    pub fn new(mirror: &'a dyn Mirror, policy: &'a Policy, wanted: &'a Wanted) -> Self {
        let (known, keeps_rows, renamed, respelled, mark) = Default::default();
        Evolution { mirror, policy, wanted, known, keeps_rows, renamed, respelled, mark }
    }

    pub fn steps(&self, found: Option<Described>) -> Result<Steps> {
        let layout = Layout { name: self.wanted.name.clone(), columns: Vec::new(), key: Vec::new() };
        let (ddl, hasher, reread, losses, misfits, unwritten) = Default::default();
        let warnings = Vec::from_iter(self.wanted.mixed.iter().map(|name| {
            format!("'{name}' is text or bytes, since no other type holds its values in all shards")
        }));
        let mut steps = Steps { ddl, layout, hasher, reread, losses, misfits, unwritten, warnings };
        match found {
            _ if self.mirror.traits().is_stream => self.for_stream(&mut steps),
            Some(found) => self.alter(found, &mut steps)?,
            None => self.create(&mut steps)?,
        }
        let position = |name: &String| steps.layout.columns.iter().position(|column| column.name == *name);
        steps.layout.key = self.wanted.key.iter().filter_map(position).collect();
        Ok(steps)
    }

    fn is_same(&self, one: &str, other: &str) -> bool {
        one == other
            || self.mirror.traits().ignores_case_of_columns && one.to_lowercase() == other.to_lowercase()
    }

    fn stored(&self, field: &Field) -> Result<(Field, Option<&'static str>)> {
        let is_key = |field: &&Field| self.wanted.key.contains(&field.name);
        if !is_key(&field) {
            return self.mirror.stored(field, 0);
        }
        // Numbers and times are short, so together they count as one part.
        let is_short = |field: &&Field| {
            field.ty.is_integer() || matches!(field.ty, Type::Boolean | Type::Date | Type::Timestamp(..=6))
        };
        let short = self.wanted.columns.iter().filter(is_key).filter(is_short).count();
        let parts = self.wanted.key.len() - short.saturating_sub(1);
        self.mirror.stored(field, parts)
    }

    /// Has a column written as `stored`.
    fn write(&self, field: &Field, stored: &Field, steps: &mut Steps) {
        let is_verbatim = self.wanted.verbatim.contains(&field.name) && stored.native == field.native;
        steps.hasher.verbatim.extend(is_verbatim.then(|| field.name.clone()));
        steps.hasher.long_numbers.extend(is_long_number(stored).then(|| field.name.clone()));
        let has_few_years = has_few_years(stored) && self.wanted.key.contains(&field.name);
        steps.hasher.with_few_years.extend(has_few_years.then(|| field.name.clone()));
        steps
            .layout
            .columns
            .push(Column::new(&field.name, if is_verbatim { Type::String } else { stored.ty.clone() }));
    }

    /// The column that is made for a field, which is then written.
    fn make(&self, field: &Field, like: &Field, steps: &mut Steps) -> Result<Field> {
        let (stored, loss) = self.stored(like)?;
        steps
            .losses
            .extend(loss.map(|loss| format!("'{}' as {} cannot hold {loss}", field.name, stored.native)));
        self.write(field, &stored, steps);
        Ok(stored)
    }

    /// Each message has its own columns.
    fn for_stream(&self, steps: &mut Steps) {
        for field in &self.wanted.columns {
            let is_known = self.known.is_none_or(|known| known.written.contains(&field.name));
            if is_known || self.policy.allows(Change::AddColumn) || self.wanted.key.contains(&field.name) {
                self.write(field, field, steps);
            }
        }
        steps.ddl.extend(self.known.is_none().then(|| Ddl::Create(NewTable::default())));
    }

    fn create(&self, steps: &mut Steps) -> Result<()> {
        let Wanted { name, columns, key, partition_keys, options, .. } = self.wanted.clone();
        if !self.policy.allows(Change::CreateTable) {
            return Err(Error::configuration(format!("the target has no table '{name}'"))
                .with_remedy("create it, or take 'create.table' out of 'exclude.schema.changes'"));
        }
        let columns = columns.iter().map(|field| self.make(field, field, steps)).collect::<Result<_>>()?;
        steps.ddl.push(Ddl::Create(NewTable {
            columns,
            key,
            comment: self.mark.into(),
            partition_keys,
            options,
        }));
        steps.reread = Some("its target was dropped".into());
        Ok(())
    }

    fn alter(&self, mut found: Described, steps: &mut Steps) -> Result<()> {
        let mut known = self.known.cloned();
        self.rename(&mut found, known.as_mut(), steps);
        self.check_key(&found, known.as_ref())?;
        self.check_ids(&found)?;
        for key in found.keys.iter().filter(|key| !key.is_empty() && !self.has_all_of_key(key)) {
            steps.warnings.push(format!(
                "its unique key ({}) stops the job if rows swap their values, or are read again; drop that key",
                key.join(", ")
            ));
        }
        for field in &self.wanted.columns {
            let before =
                known.as_ref().and_then(|known| known.columns.iter().find(|own| own.name == field.name));
            let has_values = known.as_ref().is_none_or(|known| known.written.contains(&field.name));
            match found.columns.iter().find(|own| self.is_same(&own.name, &field.name)) {
                Some(own) => {
                    steps.reread =
                        steps.reread.take().or((!has_values)
                            .then(|| format!("the target's '{}' was not written so far", own.name)));
                    let history = match before {
                        Some(before) if before != field => History::Changed,
                        None if self.wanted.has_native_types && found.comment.starts_with(MARK) => {
                            History::Unknown
                        }
                        _ => History::Same,
                    };
                    self.fit(field, own, history, steps)?;
                }
                None if self.policy.allows(Change::AddColumn) => {
                    let stored = self.make(field, field, steps)?;
                    steps.ddl.push(Ddl::Add(stored));
                    steps.reread =
                        steps.reread.take().or(before.map(|_| format!("the target lacked '{}'", field.name)));
                }
                None if self.wanted.key.contains(&field.name) => return Err(self.other_key()),
                None => steps.unwritten.push(field.name.clone()),
            }
        }
        let drops = self.policy.is_exact() && self.policy.allows(Change::DropColumn);
        for Field { name, .. } in known.iter().flat_map(|known| &known.columns).filter(|_| drops) {
            let is_in = |all: &[Field]| all.iter().any(|field| self.is_same(&field.name, name));
            steps.ddl.extend(
                (is_in(&found.columns) && !is_in(&self.wanted.columns)).then(|| Ddl::Drop(name.clone())),
            );
        }
        Ok(())
    }

    /// Unless the target is exact, a new name is a new column. The key cannot have two.
    fn rename(&self, found: &mut Described, mut known: Option<&mut Known>, steps: &mut Steps) {
        for (old, new) in self.renamed {
            let has = |all: &[Field], name: &str| all.iter().any(|field| field.name == name);
            let is_allowed = self.policy.allows(Change::RenameColumn)
                && (self.policy.is_exact() || self.wanted.key.contains(new));
            if !is_allowed || has(&self.wanted.columns, old) || !has(&self.wanted.columns, new) {
                continue;
            }
            let mut names = Vec::from_iter(known.iter_mut().flat_map(|known| &mut known.key));
            if self.mirror.traits().renames_columns && has(&found.columns, old) && !has(&found.columns, new) {
                steps.ddl.push(Ddl::Rename(old.clone(), new.clone()));
                names.extend(
                    found
                        .columns
                        .iter_mut()
                        .map(|field| &mut field.name)
                        .chain(found.keys.iter_mut().flatten()),
                );
            }
            names.into_iter().filter(|name| *name == old).for_each(|name| name.clone_from(new));
        }
    }

    /// Whether the target can be written by the key as it is.
    pub fn has_key(&self, found: &Described) -> bool {
        self.check_key(found, self.known).and(self.check_ids(found)).is_ok()
    }

    fn has_all_of_key(&self, columns: &[String]) -> bool {
        self.wanted.key.iter().all(|name| columns.iter().any(|own| self.is_same(own, name)))
    }

    fn check_key(&self, found: &Described, known: Option<&Known>) -> Result<()> {
        let wanted = &self.wanted.key;
        let fits = |key: &Vec<String>| match key.len() {
            0 => known.is_none_or(|known| known.key == *wanted),
            parts => parts == wanted.len() && self.has_all_of_key(key),
        };
        if found.keys.iter().any(fits) { Ok(()) } else { Err(self.other_key()) }
    }

    /// A row with another id would stand beside its old self, where no delete finds it.
    fn check_ids(&self, found: &Described) -> Result<()> {
        let form = |columns: &[Field], key: &[String]| {
            // A name does not count where the job knows that it was renamed.
            let part = |(own, name): (&String, &String)| {
                let field = columns.iter().find(|field| field.name == *own)?;
                Some(self.stored(&Field { name: name.clone(), ..field.clone() }).ok()?.0)
            };
            self.mirror.id_form(&key.iter().zip(&self.wanted.key).map(part).collect::<Option<Vec<_>>>()?)
        };
        let before = self.known.map_or(found.id_form.clone(), |known| form(&known.columns, &known.key));
        match before.zip(form(&self.wanted.columns, &self.wanted.key)) {
            Some((before, now)) if before != now => Err(Error::configuration(format!(
                "the target '{}' has ids that are made of ({before}), and not of ({now})",
                self.wanted.name
            ))
            .with_remedy("drop it: the job then creates it anew")),
            _ => Ok(()),
        }
    }

    fn other_key(&self) -> Error {
        let Wanted { name, key, .. } = self.wanted;
        Error::configuration(format!("the target '{name}' cannot be written by the key ('{}')", key.join("', '")))
            .with_remedy("give it that key, or name its own as 'primary-keys' of a transform, or drop it: the job then creates it anew")
    }

    /// `own` is the target's column for the field.
    fn fit(&self, field: &Field, own: &Field, history: History, steps: &mut Steps) -> Result<()> {
        let stored = self.stored(field)?.0;
        let (own, is_key) =
            (&Field { name: field.name.clone(), ..own.clone() }, self.wanted.key.contains(&field.name));
        let widest = |other: &Field| Ok::<_, Error>(self.stored(&wider(own, other))?.0);
        let is_exact = history == History::Changed && self.policy.is_exact();
        let is_converted = is_rezoned(own, &stored) && !self.keeps_rows
            || history != History::Same && is_json(own) && is_json(&stored);
        let next = if is_exact || is_converted { stored.clone() } else { widest(&stored)? };
        let is_wide_enough = holds(&own.ty, &stored.ty);
        let written = if own.native == stored.native {
            &stored
        } else if is_wide_enough && history == History::Same
            || next.native == own.native
            || !self.policy.allows(Change::AlterColumnType)
        {
            if is_key && alters_keys(own, &stored) {
                return Err(Error::configuration(format!(
                    "in the target '{}', the key's column '{}' as {} would round or pad {}",
                    self.wanted.name, own.name, own.native, stored.native
                ))
                .with_remedy(format!(
                    "make it {}, or drop the target: the job then creates it anew",
                    stored.native
                )));
            }
            // Such a column may round, trim or respell.
            let is_special = matches!(own.ty, Type::String | Type::Bytes)
                && !holds_digits(own, field)
                && widest(&stored)?.native != own.native;
            steps.misfits.extend(
                (!is_wide_enough || is_special).then(|| {
                    format!("'{}' as {} cannot hold all of {}", own.name, own.native, stored.native)
                }),
            );
            if history == History::Changed && next.native == own.native {
                steps.warnings.extend(lost_type(own, &stored, is_key));
            }
            steps.hasher.limits.extend(key_limit(own).filter(|_| is_key).map(|limit| (own.clone(), limit)));
            if is_wide_enough { own } else { &stored }
        } else {
            steps.warnings.extend(lost_type(&next, &stored, is_key));
            if is_converted && history == History::Same {
                let Field { name, native, .. } = own;
                steps
                    .warnings
                    .push(format!("'{name}' was {native}, and becomes {} as in its source", next.native));
            }
            // A cast could fail at values that the source has replaced by now.
            let is_in_place = is_key
                || (is_converted || widest(&next)?.native == next.native)
                    && self.mirror.retypes(&own.ty, &next.ty);
            if !is_in_place || !grows_exactly(own, &next.ty) {
                steps.reread = Some(format!("the target's '{}' becomes {}", own.name, next.native));
            }
            // The server would spell the old times in its own way.
            let is_time = matches!(own.ty, Type::Date | Type::Timestamp(_) | Type::TimestampLtz(_));
            let respells_key = is_key && is_time && is_text(&next) && !is_text(&stored);
            if self.keeps_rows && !is_exact && (!is_in_place || respells_key) {
                return Err(self.cannot_convert(&own.name));
            }
            match is_in_place {
                true => steps.ddl.push(Ddl::Retype(next.clone(), is_key)),
                false => steps.ddl.extend([Ddl::Drop(own.name.clone()), Ddl::Add(next.clone())]),
            }
            &next
        };
        // No sweep would remove the old self of a row.
        if self.keeps_rows && self.respelled.contains(&field.name) && is_untyped(written) {
            return Err(self.cannot_convert(&field.name));
        }
        self.write(field, written, steps);
        Ok(())
    }

    fn cannot_convert(&self, column: &str) -> Error {
        Error::configuration(format!(
            "the target '{}' keeps rows that its source lacks, and cannot convert their '{column}' to the source's type",
            self.wanted.name
        ))
        .with_remedy("rename or drop the target: the job then creates it anew")
    }
}

/// The warning if a column is text or bytes only to hold its old values beside the `new` ones.
fn lost_type(column: &Field, new: &Field, is_key: bool) -> Option<String> {
    let is_lost = is_text(column) && !is_text(new) || column.ty == Type::Bytes && new.ty != Type::Bytes;
    is_lost.then(|| {
        format!(
            "'{}' is {}, to hold both its old values and those of {}; to get that type, drop {} and restart the job",
            column.name,
            column.native,
            new.native,
            if is_key { "the target" } else { "the column in the target" }
        )
    })
}
