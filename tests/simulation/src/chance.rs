//! Seeded randomness, for the simulation and for every library in the process.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use flott_schema::stable_hash::stable_hash;

static SEED: AtomicU64 = AtomicU64::new(0);
static DRAWN: AtomicU64 = AtomicU64::new(0);

/// Call it before the simulation's thread starts.
pub fn seed(seed: u64) {
    SEED.store(seed, Ordering::Relaxed);
}

pub fn below(bound: u64) -> u64 {
    stable_hash(&(SEED.load(Ordering::Relaxed), DRAWN.fetch_add(1, Ordering::Relaxed))) % bound
}

pub fn one_in(count: u64) -> bool {
    below(count) == 0
}

pub fn one_of<T>(items: &[T]) -> &T {
    &items[below(items.len() as u64) as usize]
}

pub fn millis(at_most: u64) -> Duration {
    Duration::from_millis(below(at_most + 1))
}

/// Takes the place of the C library's function. Hash maps get their order from it, and tokio the order of the branches of
/// `select!`.
///
/// # Safety
/// `buffer` must be valid for `length` bytes.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: u32) -> isize {
    for at in 0..length {
        // SAFETY: within the caller's buffer.
        unsafe { buffer.add(at).write(stable_hash(&(at as u64, SEED.load(Ordering::Relaxed))) as u8) };
    }
    length as isize
}
