//! Workers tell leaders apart by their term alone.

use std::collections::BTreeMap;

use super::{Invariant, Seen};
use crate::trace;

#[derive(Default)]
pub struct OneLeader(BTreeMap<u64, String>);

impl Invariant for OneLeader {
    fn name(&self) -> &'static str {
        "one leader a term"
    }

    fn check(&mut self, seen: Seen<'_>) -> Result<(), String> {
        let Seen::Elected { host, term } = seen else { return Ok(()) };
        match self.0.insert(term, host.into()) {
            Some(other) if other != host => return Err(format!("{other} and {host} lead in term {term}")),
            Some(_) => {}
            None => trace::note(format!("{host} leads in term {term}")),
        }
        Ok(())
    }
}
