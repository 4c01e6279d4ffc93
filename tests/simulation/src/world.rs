//! What the simulated processes share: the network, the storage, and the invariants that watch them.

use std::cell::{Cell, RefCell};
use std::path::PathBuf;
use std::sync::Arc;

use crate::chance;
use crate::invariants::{self, Invariant, Seen};
use crate::network::Network;

/// Hosts for coordinators. Those that do not found the group wait to be added.
pub const COORDINATORS: usize = 5;

pub fn coordinator_address(index: usize) -> String {
    format!("coordinator-{index}:1")
}

pub struct World {
    pub network: Arc<Network>,
    pub storage: PathBuf,
    pub founders: usize,
    /// The size of each snapshot file. Only large state is prefetched for a rescale.
    pub file_bytes: u64,
    /// Tasks cannot reach the storage while this is above 0.
    pub outages: Cell<u32>,
    invariants: RefCell<Vec<Box<dyn Invariant>>>,
}

impl World {
    pub fn new(storage: PathBuf, founders: usize) -> Self {
        World {
            network: Arc::default(),
            storage,
            founders,
            file_bytes: *chance::one_of(&[1, 20 << 20]),
            outages: Cell::new(0),
            invariants: RefCell::new(invariants::all()),
        }
    }

    /// Panics if an invariant is broken.
    pub fn see(&self, seen: Seen<'_>) {
        for invariant in self.invariants.borrow_mut().iter_mut() {
            if let Err(broken) = invariant.check(seen) {
                panic!("broken: {}: {broken}", invariant.name());
            }
        }
    }
}
