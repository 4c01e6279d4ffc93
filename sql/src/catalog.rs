//! The tables, views and functions of a session, in memory.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use flott_planner::{Catalog, Object};
use flott_schema::nearest::nearest;
use flott_schema::{Error, Result};
use flott_syntax::ast::{ObjectName, Spanned};
use flott_syntax::{ObjectKind, TableDefinition, ViewDefinition, located};

pub const CATALOG: &str = "default_catalog";
pub const DATABASE: &str = "default_database";

pub enum Definition {
    Table(Box<TableDefinition>),
    View(ViewDefinition),
}

pub struct Entry {
    pub definition: Definition,
    /// The statements that define it. Each but the first is `LIKE` the one before, which may be dropped by now.
    pub texts: Vec<String>,
}

impl Entry {
    pub fn object(&self) -> Object<'_> {
        match &self.definition {
            Definition::Table(table) => Object::Table(table),
            Definition::View(view) => Object::View(view),
        }
    }

    pub fn kind(&self) -> ObjectKind {
        match self.definition {
            Definition::Table(_) => ObjectKind::Table,
            Definition::View(_) => ObjectKind::View,
        }
    }
}

#[derive(Default)]
pub struct MemoryCatalog {
    pub entries: BTreeMap<String, Entry>,
    /// Classes by function name, in lower case.
    pub functions: BTreeMap<String, String>,
    /// The entries that the planner has asked for.
    pub used: RefCell<BTreeSet<String>>,
}

pub fn refusal(name: &ObjectName, message: String) -> Error {
    located(name.span(), Error::user(message))
}

fn parts(name: &ObjectName) -> Vec<&str> {
    name.0.iter().filter_map(|part| Some(part.as_ident()?.value.as_str())).collect()
}

/// Checks that `name` is `path`, or the end of it.
pub fn check_path(name: &ObjectName, path: &[&str]) -> Result<()> {
    match path.ends_with(&parts(name)) {
        true => Ok(()),
        false => Err(refusal(
            name,
            format!("unknown catalog or database in {name}: there is only {CATALOG}.{DATABASE}"),
        )),
    }
}

/// The name without its catalog and database.
pub fn local_name(name: &ObjectName) -> Result<&str> {
    let last = parts(name).pop().unwrap_or_default();
    check_path(name, &[CATALOG, DATABASE, last]).map(|()| last)
}

impl MemoryCatalog {
    pub fn entry(&self, name: &ObjectName) -> Result<&Entry> {
        let local = local_name(name)?;
        self.entries.get(local).ok_or_else(|| {
            let names = || self.entries.keys().map(String::as_str);
            let near =
                names().find(|one| one.eq_ignore_ascii_case(local)).or_else(|| nearest(local, names()));
            let advice =
                near.map_or("define it with CREATE TABLE".into(), |near| format!("did you mean `{near}`?"));
            refusal(name, format!("unknown table or view `{local}`; {advice}"))
        })
    }

    pub fn entry_of_kind(&self, kind: ObjectKind, name: &ObjectName) -> Result<&Entry> {
        match self.entry(name)? {
            entry if entry.kind() == kind => Ok(entry),
            entry => {
                Err(refusal(name, format!("{name} is a {}, not a {}", entry.kind().word(), kind.word())))
            }
        }
    }

    pub fn remove(&mut self, kind: ObjectKind, name: &ObjectName, if_exists: bool) -> Result<()> {
        let local = local_name(name)?;
        if kind == ObjectKind::Function {
            if self.functions.remove(&local.to_lowercase()).is_none() && !if_exists {
                return Err(refusal(
                    name,
                    format!("no function {name} was created; see SHOW USER FUNCTIONS"),
                ));
            }
            return Ok(());
        }
        match self.entry_of_kind(kind, name) {
            Ok(_) => drop(self.entries.remove(local)),
            Err(_) if if_exists => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

impl Catalog for MemoryCatalog {
    fn find(&self, name: &ObjectName) -> Result<Object<'_>> {
        let entry = self.entry(name)?;
        self.used.borrow_mut().insert(local_name(name)?.into());
        Ok(entry.object())
    }

    fn function(&self, name: &str) -> Option<&'static str> {
        flott_planner::function_of_class(self.functions.get(&name.to_lowercase())?)
    }
}
