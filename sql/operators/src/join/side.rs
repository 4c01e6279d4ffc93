//! The stored rows of one input of a join.
//!
//! | layout | where rows are |
//! | --- | --- |
//! | `Lists` | In the list of their key. |
//! | `Log` | Appended to their key without reading it. Those of a hot key, and rows that expire, go to a list. |
//! | `Extremes` | One or two in the list of their key. Older snapshots have them as a `Log`. |
//! | `Timed` | In the value of their key. Those of a hot key go to a list for each slice of time. |
//! | `Set` | One in the value of its key, with their number. |

use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use crate::lists::{Cursor, Identity, Lists, entries, is_long};
use crate::row::Encoder;
use crate::row::token::{items, put_bytes};
use crate::state::{Budget, Keys, Maxima, RecordTable, RowsByKey};

/// A key's log takes no more rows at this size, or at this share of the budget.
const LOG_BYTES_MAX: usize = if cfg!(test) { 64 } else { 1 << 20 };
const LOG_SHARE: usize = 64;

pub enum Layout {
    Lists(Option<Identity>),
    Log,
    Extremes,
    Timed,
    Set,
}

/// Some rows of a key.
#[derive(Clone, Copy, Debug)]
pub enum Place {
    Flat(u32),
    Short(u32),
    Page(Cursor),
    /// The bytes of a log from a start to an end.
    Span(u32, [u32; 2]),
}

impl Place {
    pub fn page(self) -> Option<Cursor> {
        if let Place::Page(cursor) = self { Some(cursor) } else { None }
    }
}

/// The rows of a key: those that are at hand, and the first of its pages.
#[derive(Clone, Copy, Default)]
pub struct Found {
    pub at_hand: [Option<Place>; 2],
    pub pages: Option<Place>,
}

impl Found {
    pub fn is_empty(&self) -> bool {
        matches!(self, Found { at_hand: [None, None], pages: None })
    }
}

pub struct Side {
    /// A log, a set, or the values of an interval join.
    pub flat: RecordTable,
    pub lists: Lists,
    /// Whether new rows go to `flat` first.
    writes_flat: bool,
    /// Whether `flat` and `lists` may have rows under the join's keys.
    is_used: [bool; 2],
    /// Whether [`Self::find`] renews the keys that it finds.
    renews: bool,
    saved: Maxima,
    log_bytes: usize,
}

impl Side {
    pub fn open(
        ctx: &OperatorContext,
        name: &str,
        budget: &Budget,
        ttl_ms: Option<i64>,
        layout: Layout,
    ) -> Result<Self> {
        let (more, mut used) = (format!("{name}.more"), [-1, 0]);
        let saved = Maxima::open(ctx, format!("{name}.used"), &mut used)?;
        // Snapshots without these flags have all rows in the log.
        let had_log =
            used[0] > 0 || used[0] < 0 && ctx.state.as_ref().is_some_and(|state| state.is_restored());
        let renews = matches!(layout, Layout::Set) && ttl_ms.is_some();
        let appends = matches!(layout, Layout::Log) && ttl_ms.is_none();
        let (flat, lists, writes_flat, is_used) = match layout {
            Layout::Lists(identity) => (
                RecordTable::default(),
                Lists::open(ctx, name, budget, ttl_ms, identity)?,
                false,
                [false, true],
            ),
            Layout::Log | Layout::Extremes => (
                RecordTable::open_as(ctx, name, &budget.expiring(ttl_ms), true)?,
                Lists::open(ctx, &more, budget, ttl_ms, None)?,
                appends,
                [had_log || appends, used[1] > 0 || !appends],
            ),
            Layout::Timed | Layout::Set => (
                RecordTable::open(ctx, name, &budget.expiring(ttl_ms.filter(|_| renews)))?,
                Lists::open(ctx, &more, budget, None, None)?,
                true,
                [true, false],
            ),
        };
        let budget_bytes = ctx.state.as_ref().map_or(usize::MAX, |state| state.budget_bytes());
        let log_bytes = (budget_bytes / LOG_SHARE).clamp(1, LOG_BYTES_MAX);
        Ok(Side { flat, lists, writes_flat, is_used, renews, saved, log_bytes })
    }

    /// The table whose slots [`Self::touch`] gives.
    #[inline]
    pub fn keys(&self) -> &RecordTable {
        if self.writes_flat { &self.flat } else { &self.lists.keys }
    }

    /// Starts a batch of this input, and returns the slot of each row.
    pub fn touch(&mut self, keys: &Keys) -> Result<Vec<u32>> {
        if self.writes_flat { keys.slots(&mut self.flat) } else { self.lists.load(keys) }
    }

    /// Adds the needed rows of a batch to a `Log`.
    pub fn append_all(
        &mut self,
        rows: &RowsByKey,
        values: &Encoder,
        is_needed: impl Fn(usize) -> bool,
    ) -> Result<()> {
        let (mut ahead, mut item, mut added) = (rows.all().iter().skip(8), Vec::new(), Vec::new());
        for slot in self.keys().slots() {
            for row in rows.of(slot).iter().map(|row| *row as usize) {
                ahead.next().inspect(|row| values.prefetch(**row));
                if is_needed(row) {
                    put_bytes(values.row(row, &mut item), &mut added);
                }
            }
            self.append(slot, &added)?;
            added.clear();
        }
        Ok(())
    }

    #[inline]
    fn append(&mut self, slot: u32, added: &[u8]) -> Result<()> {
        if !self.writes_flat {
            return items(added).try_for_each(|item| self.lists.list(slot).push(item));
        }
        if self.flat.get(slot).2.len() < self.log_bytes {
            self.flat.append(slot, added);
            return Ok(());
        }
        self.is_used[1] = true;
        let slot = self.overflow(slot, &[])?;
        items(added).try_for_each(|item| self.lists.list(slot).push(item))
    }

    /// Loads the list whose key is that of a slot of `flat`, then `suffix`.
    pub fn overflow(&mut self, slot: u32, suffix: &[u8]) -> Result<u32> {
        let (group, key, _) = self.flat.get(slot);
        self.lists.keys.begin()?;
        let slot = self.lists.keys.touch(group, &[key, suffix].concat());
        self.lists.fetch().map(|()| slot)
    }

    /// Starts a batch of another input, and finds the rows with the keys of some of its slots.
    pub fn find(&mut self, keys: &RecordTable, slots: &[u32]) -> Result<Vec<Found>> {
        let probe = |table: &mut RecordTable| -> Result<Vec<Option<u32>>> {
            table.begin()?;
            Ok(table.probe_all(slots.iter().map(|slot| keys.get(*slot)).map(|(group, key, _)| (group, key))))
        };
        let mut all = vec![Found::default(); slots.len()];
        if self.is_used[0] {
            let slots = probe(&mut self.flat)?;
            self.flat.fetch()?;
            for (found, slot) in all.iter_mut().zip(slots) {
                let slot = slot.filter(|slot| !self.flat.get(*slot).2.is_empty());
                if let Some(slot) = slot.filter(|_| self.renews) {
                    self.flat.value_mut(slot);
                }
                found.at_hand[0] = slot.map(Place::Flat);
            }
        }
        if self.is_used[1] {
            let slots = probe(&mut self.lists.keys)?;
            self.lists.fetch()?;
            for (found, slot) in all.iter_mut().zip(slots) {
                match slot.and_then(|slot| self.start(slot)) {
                    place @ Some(Place::Page(_)) => found.pages = place,
                    place => found.at_hand[1] = place,
                }
            }
        }
        Ok(all)
    }

    /// Whether it is a log of more than so many bytes, whose rows never move.
    pub fn is_large_log(&self, place: Place, bytes: usize) -> bool {
        self.writes_flat && matches!(place, Place::Flat(slot) if self.flat.get(slot).2.len() > bytes)
    }

    /// About how many rows were found, judging by the size of the first ones.
    pub fn rows(&self, Found { at_hand, pages }: &Found) -> usize {
        let of_place = |place: &Place| {
            let value = match *place {
                Place::Flat(slot) | Place::Span(slot, _) => self.flat.get(slot).2,
                Place::Short(slot) => self.lists.keys.get(slot).2,
                Place::Page(cursor) => return cursor.rows(),
            };
            entries(value).next().map_or(0, |first| value.len() / first.place.len())
        };
        at_hand.iter().chain([pages]).flatten().map(of_place).sum()
    }

    /// Where the rows of a slot of `lists` start.
    #[inline]
    pub fn start(&self, slot: u32) -> Option<Place> {
        match self.lists.keys.get(slot).2 {
            [] => None,
            list if is_long(list) => Cursor::of(list).map(Place::Page),
            _ => Some(Place::Short(slot)),
        }
    }

    /// Visits some rows, each with its offset in [`Self::bytes_mut`]. Returns the place that follows.
    #[inline]
    pub fn read(&mut self, place: Place, mut visit: impl FnMut(usize, &[u8])) -> Result<Option<Place>> {
        let value = match place {
            Place::Flat(slot) => self.flat.get(slot).2,
            Place::Span(slot, [start, end]) => &self.flat.get(slot).2[start as usize..end as usize],
            Place::Short(slot) => self.lists.keys.get(slot).2,
            Place::Page(cursor) => {
                let next =
                    self.lists.pages.read(cursor, |one| visit(one.place.end - one.item.len(), one.item));
                return Ok(next?.map(Place::Page));
            }
        };
        entries(value).for_each(|one| visit(one.place.end - one.item.len(), one.item));
        Ok(None)
    }

    pub fn bytes_mut(&mut self, place: Place) -> Result<&mut [u8]> {
        match place {
            Place::Flat(slot) => Ok(self.flat.value_mut(slot)),
            Place::Span(slot, [start, _]) => Ok(&mut self.flat.value_mut(slot)[start as usize..]),
            Place::Short(slot) => Ok(self.lists.keys.value_mut(slot)),
            Place::Page(cursor) => self.lists.pages.page_mut(cursor),
        }
    }

    pub fn freeze(&mut self) -> Result<()> {
        self.saved.save(&self.is_used.map(i64::from))?;
        self.flat.freeze()?;
        self.lists.freeze()
    }
}
