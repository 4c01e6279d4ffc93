//! A catalog that ends with its session. One more holds the temporary objects of all catalogs.

use std::collections::BTreeMap;
use std::sync::Mutex;

use flott_schema::Result;
use flott_schema::sync::lock;
use flott_syntax::ObjectKind;

use super::entry::Entry;
use super::names::{Database, Path, Space};
use super::store::{Lock, Properties, Store};

#[derive(Default)]
pub struct Memory {
    databases: Mutex<BTreeMap<String, Properties>>,
    entries: Mutex<BTreeMap<(Space, Path), Entry>>,
}

impl Memory {
    pub fn with_database(name: &str) -> Self {
        Memory { databases: Mutex::new([(name.into(), Properties::default())].into()), ..Memory::default() }
    }
}

impl Store for Memory {
    fn databases(&self) -> Result<Vec<String>> {
        Ok(lock(&self.databases).keys().cloned().collect())
    }

    fn properties(&self, database: &str) -> Result<Properties> {
        Ok(lock(&self.databases).get(database).cloned().unwrap_or_default())
    }

    fn names(&self, database: &Database) -> Result<Vec<(String, ObjectKind)>> {
        let entries = lock(&self.entries);
        let own = entries.values().filter(|entry| entry.path.database == *database);
        Ok(own.map(|entry| (entry.path.name.clone(), entry.kind())).collect())
    }

    fn get(&self, space: Space, path: &Path) -> Result<Option<Entry>> {
        Ok(lock(&self.entries).get(&(space, path.clone())).cloned())
    }

    fn lock(&self) -> Result<Lock> {
        Ok(None)
    }

    fn put_database(&self, database: &str, properties: Properties) -> Result<()> {
        lock(&self.databases).insert(database.into(), properties);
        Ok(())
    }

    fn remove_database(&self, database: &str) -> Result<()> {
        lock(&self.databases).remove(database);
        Ok(())
    }

    fn put(&self, entry: Entry) -> Result<()> {
        lock(&self.entries).insert((entry.space(), entry.path.clone()), entry);
        Ok(())
    }

    fn remove(&self, kind: ObjectKind, path: &Path) -> Result<()> {
        lock(&self.entries).remove(&(Space::of(kind), path.clone()));
        Ok(())
    }
}
