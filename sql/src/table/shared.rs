//! What a table environment and its tables share.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

use flott_dataflow::api::StreamEnv;
use flott_hosts::Hosts;

use super::connector::Read;
use crate::session::Session;

pub(super) struct Shared {
    pub env: StreamEnv,
    pub(super) session: RefCell<Session>,
    /// By the names of their tables.
    pub streams: RefCell<BTreeMap<String, Read>>,
    /// Those of the plans that wait in `env`.
    pub hosts: RefCell<Vec<Arc<Hosts>>>,
    /// How many there have been, to name the next.
    pub steps: Cell<usize>,
    pub inputs: Cell<usize>,
    pub outputs: Cell<usize>,
}
