//! A coordinator's disk in memory. Syncs take time, and a crash loses some of the writes since the last one.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use flott_coordinator::journal::raft::disk::{Change, Disk, Record, Records, Synced};

use crate::chance;

type Families = BTreeMap<&'static str, BTreeMap<Vec<u8>, Vec<u8>>>;

#[derive(Debug, Default)]
pub struct Contents {
    visible: Families,
    durable: Families,
    /// Numbered writes.
    unsynced: VecDeque<(u64, Vec<Change>)>,
    writes: u64,
    pub sync_max_ms: u64,
    pub refuses_syncs: bool,
}

impl Contents {
    fn persist(&mut self, up_to: u64) {
        while let Some((_, changes)) = self.unsynced.pop_front_if(|(number, _)| *number <= up_to) {
            apply(&mut self.durable, changes);
        }
    }
}

fn apply(families: &mut Families, changes: Vec<Change>) {
    for change in changes {
        match change {
            Change::Put(family, key, value) => drop(families.entry(family).or_default().insert(key, value)),
            Change::Delete(family, key) => drop(families.entry(family).or_default().remove(&key)),
            Change::DeleteRange(family, from, to) => {
                families.entry(family).or_default().retain(|key, _| *key < from || *key >= to)
            }
        }
    }
}

#[derive(Clone, Debug, Default)]
pub struct MemoryDisk(Arc<Mutex<Contents>>);

impl MemoryDisk {
    pub fn contents(&self) -> MutexGuard<'_, Contents> {
        self.0.lock().expect("a panic ends the simulation")
    }

    /// What the next process finds. Tasks that are left of this one go on writing to the old disk.
    pub fn after_crash(&self) -> MemoryDisk {
        let mut old = self.contents();
        let unsynced = old.unsynced.len() as u64;
        let up_to = old.writes - if chance::one_in(2) { unsynced } else { chance::below(unsynced + 1) };
        old.persist(up_to);
        old.refuses_syncs = true;
        let contents =
            Contents { visible: old.durable.clone(), durable: old.durable.clone(), ..Contents::default() };
        MemoryDisk(Arc::new(Mutex::new(contents)))
    }
}

fn record((key, value): (&Vec<u8>, &Vec<u8>)) -> Record {
    (key[..].into(), value[..].into())
}

impl Disk for MemoryDisk {
    fn get(&self, family: &str, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        Ok(self.contents().visible.get(family).and_then(|records| records.get(key).cloned()))
    }

    fn scan(&self, family: &str, from: &[u8]) -> Records<'_> {
        let contents = self.contents();
        let records =
            contents.visible.get(family).into_iter().flat_map(|records| records.range(from.to_vec()..));
        Box::new(records.map(record).collect::<Vec<_>>().into_iter().map(Ok))
    }

    fn last(&self, family: &str) -> io::Result<Option<Record>> {
        Ok(self.contents().visible.get(family).and_then(BTreeMap::last_key_value).map(record))
    }

    fn write(&self, changes: Vec<Change>) -> io::Result<()> {
        let contents = &mut *self.contents();
        apply(&mut contents.visible, changes.clone());
        contents.writes += 1;
        contents.unsynced.push_back((contents.writes, changes));
        Ok(())
    }

    fn sync(&self, done: Synced) {
        let Contents { writes, sync_max_ms, .. } = *self.contents();
        let (disk, takes) = (self.clone(), chance::millis(3 + sync_max_ms));
        tokio::spawn(async move {
            tokio::time::sleep(takes).await;
            if disk.contents().refuses_syncs {
                return done(Err(io::Error::other("the disk refuses to sync")));
            }
            disk.contents().persist(writes);
            done(Ok(()));
        });
    }

    fn blocks(&self) -> bool {
        false
    }
}
