//! Where a snapshot holds SQL plans: after the state of a split enumerator.
//!
//! No other state is written once per job and outlives its task. Each plan is followed by its length in four bytes,
//! little-endian, and by a mark. The runtime removes plans before it restores an enumerator.

use crate::snapshot::Manifest;
use crate::{Error, Result};

const MARK: &[u8] = b"\xffFlott SQL plan\xff";

/// An enumerator's state with one more plan.
pub fn append(state: &[u8], plan: &[u8]) -> Vec<u8> {
    [state, plan, &(plan.len() as u32).to_le_bytes(), MARK].concat()
}

/// An enumerator's own state, and the plans after it.
pub fn split(mut state: &[u8]) -> Result<(&[u8], Vec<&[u8]>)> {
    let mut plans = Vec::new();
    while let Some(marked) = state.strip_suffix(MARK) {
        let parts = marked.split_last_chunk().and_then(|(both, bytes)| {
            both.split_at_checked(both.len().checked_sub(u32::from_le_bytes(*bytes) as usize)?)
        });
        let (rest, plan) = parts.ok_or_else(|| {
            Error::bad_input("the stored plan is damaged: its length is wrong; use another snapshot")
        })?;
        plans.push(plan);
        state = rest;
    }
    Ok((state, plans))
}

/// All plans of a snapshot. A SQL job has one, and a DataStream job one for each query.
pub fn all(manifest: &Manifest) -> Result<Vec<&[u8]>> {
    let mut plans = Vec::new();
    for state in manifest.tasks.iter().flat_map(|task| &task.operators) {
        plans.extend(split(state.enumerator.as_deref().unwrap_or_default())?.1);
    }
    Ok(plans)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plans_come_off_a_state_and_a_wrong_length_is_noticed() {
        let state = append(&append(b"splits", b"first"), b"second");
        assert_eq!(split(&state).unwrap(), (&b"splits"[..], vec![&b"second"[..], &b"first"[..]]));
        assert!(split(&state[7..]).unwrap_err().to_string().contains("its length is wrong"));
    }
}
