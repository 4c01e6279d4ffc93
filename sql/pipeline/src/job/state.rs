//! What checkpoints hold: the state, the index of each link's key, the [`History`], the links that are gone, and the doubts
//! about keys. An older checkpoint ends after any of these.
//!
//! Each change of the state's types needs a new version, and an upgrade from the old one.

use std::sync::Arc;

use flott_cdc::follow::{KeyIndex, SourceTable};
use flott_connector_base::mirror::TableName;
use flott_connector_base::scan::Part;
use flott_schema::{Error, ErrorKind, Result};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::plan::evolve::Known;

const VERSION: u8 = 1;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct State {
    pub head: Head,
    /// Random. Later attempts shut out earlier ones by it, also after an upgrade. 0 before the first table.
    pub id: u128,
    pub links: Vec<LinkState>,
    pub targets: Vec<TargetState>,
    /// The targets that have lost their last source, oldest first, each with whether it keeps rows.
    pub former_targets: Vec<(TableName, bool)>,
    #[serde(skip)]
    pub history: History,
}

/// What tells that a target has missed changes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct History {
    /// The table that the sink was claimed by, and the commits that the state relies on.
    pub claimed: TableName,
    pub commits: Vec<u64>,
    /// The sources that have left their targets, oldest first.
    pub former_links: Vec<(TableName, TableName)>,
}

/// What the pipeline wants to know of a checkpoint that is complete.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Head {
    /// Counts the states that were handed to the task.
    pub serial: u64,
    /// The capture's. Empty before its start.
    pub progress: Arc<[u8]>,
}

/// A table of the source, on its way to one target.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LinkState {
    /// Its id in the capture's progress.
    pub scan: String,
    pub source: Arc<SourceTable>,
    pub target: TableName,
    pub rule: u64,
    /// The columns in which older rows of the log may differ from the table, to no harm.
    pub tolerated: Vec<String>,
    pub phase: Phase,
    /// DDL has changed its rows, and the catalog has not been read since the snapshot that followed.
    pub may_lack_columns: bool,
    /// Those that were written, also repeatedly.
    pub rows: u64,
    /// The time in milliseconds since 1970, and what happened.
    pub last_change: Option<(i64, String)>,
    /// Its table was dropped or renamed, and drains. It is stored after all else.
    #[serde(skip)]
    pub is_gone: bool,
    /// So is this.
    #[serde(skip)]
    pub key_doubt: KeyDoubt,
}

/// Whether a link's rows may have got other keys since its last snapshot began, and whether the target can tell.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct KeyDoubt {
    pub may_have_new_values: bool,
    /// The target may lack rows for another reason, until a snapshot has ended.
    pub may_lack_rows: bool,
    /// Of the columns that seem renamed. MySQL's log may yet tell that they were dropped.
    pub former_names: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Phase {
    /// Its snapshot is due. If that `clears`, rows that it lacks are then removed.
    Waiting {
        clears: bool,
    },
    /// With the rest of each part, once the table is divided.
    Reading {
        parts: Option<Vec<Part>>,
    },
    Following,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TargetState {
    pub name: TableName,
    pub known: Arc<Known>,
    /// It has rows that the source has not, and that the user may want.
    pub keeps_rows: bool,
    /// Rows that the source lacks are to be removed, once no snapshot is due.
    pub must_sweep: bool,
}

impl State {
    pub fn encode(&self) -> Vec<u8> {
        let indexes = Vec::from_iter(self.links.iter().map(|link| &link.source.key_index));
        let mut bytes = vec![VERSION];
        let gone = Vec::from_iter((0..self.links.len()).filter(|at| self.links[*at].is_gone));
        let doubts = self.links.iter().map(|link| &link.key_doubt).enumerate();
        let doubts = Vec::from_iter(doubts.filter(|(_, doubt)| **doubt != KeyDoubt::default()));
        postcard::to_extend(&(self, indexes, &self.history, gone, doubts), &mut bytes)
            .expect("the state is plain data, which postcard writes");
        bytes
    }

    /// A job without a snapshot has no bytes.
    pub fn decode(bytes: &[u8]) -> Result<State> {
        let (mut state, mut rest) = start_of::<State>(bytes)?;
        for (link, index) in state.links.iter_mut().zip(take::<Vec<Option<KeyIndex>>>(&mut rest)?) {
            Arc::make_mut(&mut link.source).key_index = index;
        }
        state.history = take(&mut rest)?;
        for at in take::<Vec<usize>>(&mut rest)? {
            state.links.get_mut(at).ok_or_else(unreadable)?.is_gone = true;
        }
        for (at, doubt) in take::<Vec<(usize, KeyDoubt)>>(&mut rest)? {
            state.links.get_mut(at).ok_or_else(unreadable)?.key_doubt = doubt;
        }
        Ok(state)
    }
}

impl Head {
    pub fn decode(state: &[u8]) -> Result<Head> {
        Ok(start_of(state)?.0)
    }
}

/// The next part, or its default if the bytes have ended.
fn take<T: Default + DeserializeOwned>(bytes: &mut &[u8]) -> Result<T> {
    if bytes.is_empty() {
        return Ok(T::default());
    }
    let part;
    (part, *bytes) = postcard::take_from_bytes(bytes).map_err(|_| unreadable())?;
    Ok(part)
}

/// With the bytes after it.
fn start_of<T: Default + DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8])> {
    match bytes.split_first() {
        None => Ok(Default::default()),
        Some((&VERSION, rest)) => postcard::take_from_bytes(rest).map_err(|_| unreadable()),
        Some(_) => Err(unreadable()),
    }
}

fn unreadable() -> Error {
    Error::new(
        ErrorKind::Snapshot,
        "the snapshot holds the state of a pipeline that this version cannot read",
    )
    .with_remedy("use the version that wrote it")
}

#[cfg(test)]
mod tests {
    use flott_connector_base::mirror::Field;
    use flott_types::Type;

    use super::*;
    use crate::definition::tests::table;

    #[test]
    fn the_stored_state_stays_readable() {
        let source = Arc::new(table("shop.orders", "id integer, total numeric(10,2)"));
        let link = |phase| LinkState {
            scan: "1 shop.orders".into(),
            source: source.clone(),
            target: TableName::new("copy", "orders"),
            rule: 7,
            tolerated: vec!["note".into()],
            phase,
            may_lack_columns: true,
            rows: 300,
            last_change: Some((1_700_000_000_000, "dropped 'note'".into())),
            is_gone: false,
            key_doubt: KeyDoubt::default(),
        };
        let known = Known {
            columns: vec![Field::new("id", Type::Int, "")],
            key: vec!["id".into()],
            written: vec!["id".into()],
        };
        let phases = [
            Phase::Waiting { clears: true },
            Phase::Reading { parts: Some(vec![vec![1, 2]]) },
            Phase::Following,
        ];
        let mut state = State {
            head: Head { serial: 9, progress: [2, 0].into() },
            id: 1 << 100,
            former_targets: vec![(TableName::new("copy", "old"), true)],
            history: History::default(),
            links: phases.map(link).into(),
            targets: vec![TargetState {
                name: TableName::new("copy", "orders"),
                known: known.into(),
                keeps_rows: true,
                must_sweep: false,
            }],
        };
        let frozen = include_bytes!("../../samples/state-1.bin");
        assert_eq!(State::decode(frozen).ok().as_ref(), Some(&state), "written as {:?}", state.encode());
        assert_eq!(Head::decode(frozen).unwrap(), state.head);
        assert!(State::decode(&[&[2], &frozen[1..]].concat()).is_err());

        let index = KeyIndex { name: "k".into(), order: "C".into() };
        Arc::make_mut(&mut state.links[1].source).key_index = Some(index);
        let with_indexes = [frozen, &b"\x03\0\x01\x01k\x01C\0"[..]].concat();
        assert_eq!(State::decode(&with_indexes).unwrap(), state);

        let name = |table| TableName::new("s", table);
        state.history =
            History { claimed: name("a"), commits: vec![7], former_links: vec![(name("b"), name("c"))] };
        let with_history = [&with_indexes, &b"\x01s\x01a\x01\x07\x01\x01s\x01b\x01s\x01c"[..]].concat();
        assert_eq!(State::decode(&with_history).unwrap(), state);

        state.links[2].is_gone = true;
        let with_gone = [&with_history, &b"\x01\x02"[..]].concat();
        assert_eq!(State::decode(&with_gone).unwrap(), state);

        state.links[1].key_doubt =
            KeyDoubt { may_have_new_values: true, may_lack_rows: false, former_names: vec!["k".into()] };
        let with_doubts = [&with_gone, &b"\x01\x01\x01\0\x01\x01k"[..]].concat();
        assert_eq!((state.encode(), State::decode(&with_doubts).unwrap()), (with_doubts, state));
    }
}
