//! Workers and slot ownership.

use std::collections::{BTreeMap, BTreeSet};

use flott_schema::control::WorkerHost;
use flott_schema::ids::{JobId, SlotId, WorkerId};
use flott_schema::stats::WorkerProfile;

use crate::scheduler::WorkerSlots;

/// Maximum slots per worker; more is a mistake and would waste memory.
pub const WORKER_SLOTS_MAX: u32 = 65_536;

/// The job region that holds a slot, for the tasks of one slot-sharing group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlotOwner {
    pub job: JobId,
    /// Position of the region among the job's regions.
    pub region: usize,
}

/// A registered worker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkerRecord {
    profile: WorkerProfile,
    owners: Vec<Option<SlotOwner>>,
    free: BTreeSet<u32>,
    registered_ms: u64,
    draining: bool,
}

impl WorkerRecord {
    /// The profile sent at registration.
    pub fn profile(&self) -> &WorkerProfile {
        &self.profile
    }

    /// Number of slots.
    pub fn slots(&self) -> u32 {
        self.owners.len() as u32
    }

    /// Number of free slots.
    pub fn free_slots(&self) -> u32 {
        self.free.len() as u32
    }

    /// The owner of each slot, by index.
    pub fn owners(&self) -> &[Option<SlotOwner>] {
        &self.owners
    }

    /// Registration time (milliseconds since 1970).
    pub fn registered_ms(&self) -> u64 {
        self.registered_ms
    }

    /// Whether the worker accepts no more tasks; its free slots then do not count.
    pub fn is_draining(&self) -> bool {
        self.draining
    }

    pub(super) fn free_indexes(&self) -> &BTreeSet<u32> {
        &self.free
    }
}

/// All workers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SlotTable {
    workers: BTreeMap<WorkerId, WorkerRecord>,
    free: u32,
}

impl SlotTable {
    /// The registered workers.
    pub fn workers(&self) -> &BTreeMap<WorkerId, WorkerRecord> {
        &self.workers
    }

    /// Free slots of all non-draining workers.
    pub fn free(&self) -> u32 {
        self.free
    }

    /// Slots of all non-draining workers.
    pub fn total(&self) -> u32 {
        self.workers.values().filter(|worker| !worker.draining).map(WorkerRecord::slots).sum()
    }

    /// Whether the worker is registered and all its slots are free.
    pub fn is_idle(&self, worker: WorkerId) -> bool {
        self.workers.get(&worker).is_some_and(|worker| worker.free_slots() == worker.slots())
    }

    /// How many of these slots are on workers that accept tasks.
    pub(super) fn usable(&self, slots: &[SlotId]) -> u32 {
        slots
            .iter()
            .filter(|slot| self.workers.get(&slot.worker).is_some_and(|worker| !worker.draining))
            .count() as u32
    }

    /// The slot's owner; `None` if the slot is free or its worker is lost.
    pub fn owner(&self, slot: SlotId) -> Option<SlotOwner> {
        *self.workers.get(&slot.worker)?.owners.get(slot.index as usize)?
    }

    /// The address of a worker's executors.
    pub fn host(&self, worker: WorkerId) -> Option<WorkerHost> {
        let record = self.workers.get(&worker)?;
        Some(WorkerHost { worker, data_address: record.profile.data_address.clone() })
    }

    /// Adds a worker; false if it is already registered or offers too many slots.
    pub(super) fn register(&mut self, worker: WorkerId, profile: WorkerProfile, at_ms: u64) -> bool {
        if self.workers.contains_key(&worker) || profile.slots > WORKER_SLOTS_MAX {
            return false;
        }
        let slots = profile.slots;
        let record = WorkerRecord {
            profile,
            owners: vec![None; slots as usize],
            free: (0..slots).collect(),
            registered_ms: at_ms,
            draining: false,
        };
        self.workers.insert(worker, record);
        self.free += slots;
        true
    }

    /// Removes a worker; false if it is unknown.
    pub(super) fn lose(&mut self, worker: WorkerId) -> bool {
        match self.workers.remove(&worker) {
            Some(record) => {
                if !record.draining {
                    self.free -= record.free_slots();
                }
                true
            }
            None => false,
        }
    }

    /// Marks the worker as draining, if registered.
    pub(super) fn drain(&mut self, worker: WorkerId) {
        if let Some(worker) = self.workers.get_mut(&worker)
            && !std::mem::replace(&mut worker.draining, true)
        {
            self.free -= worker.free_slots();
        }
    }

    /// Whether the slot exists and has no owner.
    pub(super) fn is_free(&self, slot: SlotId) -> bool {
        self.workers
            .get(&slot.worker)
            .is_some_and(|worker| !worker.draining && worker.free.contains(&slot.index))
    }

    /// Assigns a free slot to `owner`.
    pub(super) fn take(&mut self, slot: SlotId, owner: SlotOwner) {
        let worker = self.workers.get_mut(&slot.worker).expect("the scheduler chose a registered worker");
        assert!(worker.free.remove(&slot.index), "{slot:?} is taken already");
        worker.owners[slot.index as usize] = Some(owner);
        self.free -= 1;
    }

    /// Frees a slot, if its worker is still registered.
    pub(super) fn release(&mut self, slot: SlotId, owner: SlotOwner) {
        let Some(worker) = self.workers.get_mut(&slot.worker) else { return };
        assert_eq!(worker.owners[slot.index as usize].take(), Some(owner), "{slot:?} is not theirs to free");
        worker.free.insert(slot.index);
        if !worker.draining {
            self.free += 1;
        }
    }

    /// Workers with free slots, by id, for the scheduler.
    pub(super) fn offers(&self) -> Vec<WorkerSlots<'_>> {
        self.workers
            .iter()
            .filter(|(_, record)| !record.draining && !record.free.is_empty())
            .map(|(worker, record)| WorkerSlots {
                worker: *worker,
                slots: record.slots(),
                free: &record.free,
            })
            .collect()
    }
}
