//! The partial matches and the log of each key.
//!
//! A small key is decoded for each batch that has rows of it. A large one stays decoded, and is written only for a
//! snapshot or to free memory.

use flott_cep::engine::Run;
use flott_dataflow::codec::{encode_value, take_value};
use flott_dataflow::context::OperatorContext;
use flott_schema::key_group::KeyGroupRange;
use flott_schema::{Error, Result};
use hashbrown::HashMap;

use super::log::{Log, Trail};
use crate::state::{Budget, KeyList, Listing, RecordTable};

const VERSION: u8 = 1;
const RESIDENT_BYTES_MIN: usize = if cfg!(test) { 1 << 10 } else { 8 << 10 };
/// About the memory of one partial match. A parked one takes twice that.
const MATCH_BYTES: usize = 128;

#[derive(Default)]
pub struct KeyState {
    pub run: Run<Trail>,
    pub log: Log,
    /// The earliest timer that is set.
    pub timer: Option<i64>,
    /// For each partial match, the conditions that were computed for the current row, and those that hold.
    pub answers: Vec<(u64, u64)>,
    /// The last batch with a row of it, while it is decoded.
    offered: u64,
}

impl KeyState {
    /// The position of the first row that is needed.
    fn first(&self, back: u64) -> u64 {
        self.run.first_position().unwrap_or(self.log.end()).saturating_sub(back)
    }

    fn write(&self, back: u64, to: &mut Vec<u8>) -> Result<()> {
        to.clear();
        if self.first(back) < self.log.end() {
            to.push(VERSION);
            encode_value(&(self.timer, &*self.run.stored(Trail::extend)), to)?;
            self.log.write(self.first(back), to);
        }
        Ok(())
    }

    fn read(&mut self, mut from: &[u8]) -> Result<()> {
        match from.split_off_first() {
            Some(&VERSION) => (self.timer, self.run) = take_value(&mut from)?,
            Some(other) => {
                return Err(Error::configuration(format!(
                    "the snapshot has partial matches of layout {other}"
                ))
                .with_remedy("restore it with the release that wrote it"));
            }
            None => {
                self.run.clear();
                self.timer = None;
            }
        }
        self.log.read(from);
        Ok(())
    }
}

struct Resident {
    state: KeyState,
    group: u16,
    bytes: usize,
    /// The batch that last used it.
    used: u64,
    /// Whether the table has it too.
    is_written: bool,
}

pub struct KeyStates {
    table: RecordTable,
    residents: HashMap<Vec<u8>, Resident>,
    resident_bytes: usize,
    /// Keeps its allocations.
    spare: Option<KeyState>,
    batch: u64,
    /// The last batch of rows. Others are of timers.
    offered: u64,
    back: u64,
}

impl KeyStates {
    /// Each key keeps `back` rows before its matches.
    pub fn open(ctx: &OperatorContext, back: u64) -> Result<Self> {
        let table = RecordTable::open(ctx, "matches", &Budget::default())?;
        Ok(KeyStates {
            table,
            residents: HashMap::new(),
            resident_bytes: 0,
            spare: None,
            batch: 0,
            offered: 0,
            back,
        })
    }

    /// The memory of the large keys.
    pub fn bytes(&self) -> usize {
        self.resident_bytes
    }

    /// Starts a batch. Returns the slot of each key, and the number of slots.
    pub fn begin(&mut self, keys: &KeyList) -> Result<(Vec<u32>, u32)> {
        self.batch += 1;
        self.table.begin()?;
        let slots = self.table.touch_all(keys);
        self.table.fetch().map(|()| (slots, self.table.slots().end))
    }

    /// Marks this batch as one of rows.
    pub fn offer(&mut self) {
        self.offered = self.batch;
    }

    /// Begins a listing of all keys.
    pub fn list(&mut self, key_groups: KeyGroupRange) -> Result<Listing> {
        let mut listing = self.table.list(key_groups)?;
        let mut large =
            Vec::from_iter(self.residents.iter().filter(|(_, resident)| resident.state.run.has_waiting()));
        large.sort_unstable_by_key(|(key, _)| *key);
        large.into_iter().for_each(|(key, resident)| _ = listing.push(resident.group, key, resident.bytes));
        Ok(listing)
    }

    pub fn next_page(&self, listing: &mut Listing) -> Result<Option<KeyList>> {
        self.table.next_page(listing)
    }

    /// The key group and key of a slot.
    pub fn key(&self, slot: u32) -> (u16, &[u8]) {
        let (group, key, _) = self.table.get(slot);
        (group, key)
    }

    pub fn take(&mut self, slot: u32) -> Result<KeyState> {
        let (_, key, value) = self.table.get(slot);
        if !self.residents.is_empty()
            && let Some(resident) = self.residents.remove(key)
        {
            self.resident_bytes -= resident.bytes;
            return Ok(resident.state);
        }
        let mut state = self.spare.take().unwrap_or_default();
        state.offered = 0;
        state.read(value).map(|()| state)
    }

    /// Takes a key in which a match waits. Any other stays unchanged.
    pub fn take_if_waiting(&mut self, slot: u32) -> Result<Option<KeyState>> {
        if self.residents.get(self.key(slot).1).is_some_and(|resident| !resident.state.run.has_waiting()) {
            return Ok(None);
        }
        Ok(Some(self.take(slot)?).filter(|state| state.run.has_waiting()))
    }

    pub fn put(&mut self, slot: u32, mut state: KeyState) -> Result<()> {
        state.log.trim(state.first(self.back));
        if self.offered == self.batch {
            state.offered = self.batch;
        }
        let (bytes, (group, key, old)) =
            (state.log.bytes() + MATCH_BYTES * (state.run.size() + state.run.parked()), self.table.get(slot));
        if bytes >= RESIDENT_BYTES_MIN {
            self.residents
                .insert(key.to_vec(), Resident { state, group, bytes, used: self.batch, is_written: false });
            self.resident_bytes += bytes;
            if !old.is_empty() {
                self.table.value_mut(slot).clear();
            }
            return Ok(());
        }
        if !old.is_empty() || state.first(self.back) < state.log.end() {
            state.write(self.back, self.table.value_mut(slot))?;
        }
        self.spare = Some(state);
        Ok(())
    }

    fn write(table: &mut RecordTable, key: &[u8], resident: &mut Resident, back: u64) -> Result<()> {
        if std::mem::replace(&mut resident.is_written, true) {
            return Ok(());
        }
        let slot = table.touch(resident.group, key);
        table.fetch()?;
        resident.state.write(back, table.value_mut(slot))
    }

    /// Hands the large keys to the table, which can spill them. Those of the last batch stay, and those of the last
    /// rows: a hot key would be written and read again after each batch of timers.
    pub fn evict(&mut self) -> Result<()> {
        let is_cold =
            |one: &Resident| one.used < self.batch && (self.offered == 0 || one.state.offered < self.offered);
        for (key, mut resident) in self.residents.extract_if(|_, resident| is_cold(resident)) {
            self.resident_bytes -= resident.bytes;
            Self::write(&mut self.table, &key, &mut resident, self.back)?;
        }
        Ok(())
    }

    pub fn freeze(&mut self) -> Result<()> {
        for (key, resident) in &mut self.residents {
            Self::write(&mut self.table, key, resident, self.back)?;
        }
        self.table.freeze()
    }
}
