//! The memory that the operators of one executor share.
//!
//! An operator reports what it holds, about once per batch, and learns how much it may hold. It may take what the others
//! leave. When several want more, the largest must shrink until they are equal. Memory is granted only once it is free,
//! so an operator that gets no input cannot push the total over the capacity.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Each lease is sure of this part of an equal share.
const GUARANTEED_PARTS: usize = 4;

/// Memory for the state of operators.
#[derive(Debug, Default)]
pub struct MemoryPool {
    ledger: Mutex<Ledger>,
    /// A copy of [`Ledger::share`], for operators that ask per record.
    share: AtomicUsize,
}

#[derive(Debug, Default)]
struct Ledger {
    capacity: usize,
    next: u64,
    holdings: BTreeMap<u64, Holding>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Holding {
    /// Reports nothing, and counts as an equal share.
    Share,
    Reported {
        bytes: usize,
        wants_more: bool,
    },
}

impl Ledger {
    fn share(&self) -> usize {
        self.capacity / self.holdings.len().max(1)
    }

    /// What a lease holds or is sure of, and whether it would take more.
    fn claim(&self, holding: Holding) -> (usize, bool) {
        match holding {
            Holding::Share => (self.share(), false),
            Holding::Reported { bytes, wants_more } => {
                (bytes.max(self.share() / GUARANTEED_PARTS), wants_more)
            }
        }
    }

    fn allowance(&self, of: u64) -> usize {
        let (mut taken, mut settled, mut rivals) = (0usize, 0usize, 1);
        for (_, holding) in self.holdings.iter().filter(|(id, _)| **id != of) {
            let (bytes, wants_more) = self.claim(*holding);
            taken = taken.saturating_add(bytes);
            if wants_more { rivals += 1 } else { settled = settled.saturating_add(bytes) }
        }
        let fair = (self.capacity.saturating_sub(settled) / rivals).max(self.share());
        fair.min(self.capacity.saturating_sub(taken)).max(self.share() / GUARANTEED_PARTS)
    }

    fn hold(&mut self, id: u64, bytes: usize) -> usize {
        let allowance = self.allowance(id);
        let wanted = matches!(self.holdings.get(&id), Some(Holding::Reported { wants_more: true, .. }));
        // An eviction frees up to half, so only a deeper fall shows that the need has passed.
        let wants_more = bytes > allowance || wanted && bytes >= allowance / GUARANTEED_PARTS;
        self.holdings.insert(id, Holding::Reported { bytes, wants_more });
        allowance
    }
}

impl MemoryPool {
    /// A pool of so many bytes.
    pub fn new(capacity: usize) -> Arc<Self> {
        let pool = Arc::<Self>::default();
        pool.resize(capacity);
        pool
    }

    /// Changes the capacity. Operators shrink at their next report.
    pub fn resize(&self, capacity: usize) {
        self.change(|ledger| ledger.capacity = capacity);
    }

    /// A lease for an operator that reports what it holds. Take it in `open`, so that others leave room for it.
    pub fn lease(self: &Arc<Self>) -> Lease {
        self.add(Holding::Reported { bytes: 0, wants_more: false })
    }

    /// A lease for an operator that keeps to [`Lease::share`], and reports nothing.
    pub fn equal_share(self: &Arc<Self>) -> Lease {
        self.add(Holding::Share)
    }

    fn add(self: &Arc<Self>, holding: Holding) -> Lease {
        let id = self.change(|ledger| {
            ledger.next += 1;
            ledger.holdings.insert(ledger.next, holding);
            ledger.next
        });
        Lease { pool: self.clone(), id }
    }

    fn change<T>(&self, change: impl FnOnce(&mut Ledger) -> T) -> T {
        let mut ledger = self.ledger();
        let result = change(&mut ledger);
        self.share.store(ledger.share(), Ordering::Relaxed);
        result
    }

    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One operator's part of a [`MemoryPool`]. Dropping it frees that part.
#[derive(Debug)]
pub struct Lease {
    pool: Arc<MemoryPool>,
    id: u64,
}

impl Lease {
    /// Reports the bytes that the operator holds, or is about to hold, and returns how many it may hold. Above that it
    /// must spill or evict, and report again. This takes a lock, so call it per batch.
    pub fn hold(&self, bytes: usize) -> usize {
        self.pool.ledger().hold(self.id, bytes)
    }

    /// The capacity divided by the number of leases.
    pub fn share(&self) -> usize {
        self.pool.share.load(Ordering::Relaxed)
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.pool.change(|ledger| ledger.holdings.remove(&self.id));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Grows by a step, and halves when above the allowance, as a cache does.
    fn grow(lease: &Lease, held: &mut usize) {
        *held += 10;
        while *held > lease.hold(*held) {
            *held /= 2;
        }
    }

    #[test]
    fn one_operator_takes_what_the_others_leave() {
        let pool = MemoryPool::new(1600);
        let leases = [(); 4].map(|()| pool.lease());
        leases[1].hold(200);
        assert_eq!(leases[0].hold(0), 1600 - 200 - 2 * 100);
        let [first, ..] = { leases };
        assert_eq!(first.hold(0), 1600);
    }

    #[test]
    fn a_latecomer_gets_half_and_the_total_never_exceeds_the_capacity() {
        let pool = MemoryPool::new(8000);
        let (leases, mut held) = ([pool.lease(), pool.lease()], [0; 2]);
        (0..690).for_each(|_| grow(&leases[0], &mut held[0]));
        assert_eq!(held[0], 6900);
        let mut peaks = [0; 2];
        for step in 0..4000 {
            grow(&leases[step % 2], &mut held[step % 2]);
            assert!(held[0] + held[1] <= 8000, "{held:?}");
            peaks[step % 2] = if step < 2000 { 0 } else { peaks[step % 2].max(held[step % 2]) };
        }
        assert!(peaks.iter().all(|peak| (3900..=4000).contains(peak)), "{peaks:?}");
    }

    #[test]
    fn an_operator_that_does_not_report_keeps_its_equal_share() {
        let pool = MemoryPool::new(900);
        let (silent, one, _other) = (pool.equal_share(), pool.lease(), pool.lease());
        assert_eq!((silent.share(), one.hold(0)), (300, 900 - 300 - 75));
        pool.resize(90);
        assert_eq!(silent.share(), 30);
    }
}
