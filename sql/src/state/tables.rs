//! The tables of a snapshot, and the one that a table's options choose.

use arrow_array::ArrayRef;
use flott_dataflow::columnar::ChangeBatch;
use flott_planner::view::{Stored, View};
use flott_planner::{StateView, StoredPlan};
use flott_schema::snapshot::Manifest;
use flott_schema::{Error, Result, stored_plans};
use flott_types::Column;

use super::typed::{self, TypedStates};

pub const UID: &str = "operator.uid";
pub const STATE: &str = "state.name";
const LISTED_MAX: usize = 40;

pub struct StateTable {
    pub uid: String,
    operator: String,
    /// Empty for the main state of its operator.
    pub state: String,
    pub columns: Vec<Column>,
    /// How many of the first columns are the operator's key.
    pub keys: usize,
    rows: Rows,
}

enum Rows {
    Sql(View, Vec<usize>),
    Typed(TypedStates),
}

/// Where the rows of a key are: its key group if that is known, and its encoding, which is empty for all keys.
pub type Wanted = (Option<u16>, Vec<u8>);

fn all(manifest: &Manifest) -> Result<Vec<StateTable>> {
    let mut tables = Vec::new();
    for plan in stored_plans::all(manifest)? {
        for StateView { uid, operator, state, view, columns } in StoredPlan::read(plan)?.views() {
            let named = columns.iter().map(|(name, at)| Column::new(name, view.types[*at].clone())).collect();
            let positions = columns.into_iter().map(|(_, at)| at).collect();
            tables.push(StateTable {
                uid,
                operator,
                state,
                columns: named,
                keys: view.keys,
                rows: Rows::Sql(view, positions),
            });
        }
    }
    let operators = Vec::from_iter(manifest.vertices.iter().flat_map(|vertex| &vertex.operators));
    tables.retain(|table| operators.iter().any(|operator| operator.uid == table.uid));
    for operator in operators {
        tables.extend(typed::of(manifest, operator.operator).into_iter().map(|(state, typed)| StateTable {
            uid: operator.uid.clone(),
            operator: operator.name.clone(),
            state,
            columns: typed.columns(),
            keys: 1,
            rows: Rows::Typed(typed),
        }));
    }
    Ok(tables)
}

impl StateTable {
    /// An operator is chosen by its uid or its name. Either option may be left out where it leaves no choice.
    pub fn choose(manifest: &Manifest, uid: Option<&str>, state: Option<&str>) -> Result<Self> {
        let mut tables = all(manifest)?;
        let of_operator =
            |table: &StateTable| uid.is_none_or(|uid| table.uid == uid || table.operator == uid);
        let mut chosen =
            Vec::from_iter((0..tables.len()).filter(|at| {
                of_operator(&tables[*at]) && state.is_none_or(|state| tables[*at].state == state)
            }));
        if uid.is_some() && chosen.iter().any(|at| tables[*at].state.is_empty()) {
            chosen.retain(|at| tables[*at].state.is_empty());
        }
        let problem = match chosen[..] {
            [only] => return Ok(tables.swap_remove(only)),
            _ if tables.is_empty() => {
                return Err(Error::unsupported(format!("the snapshot of '{}' has no state that SQL can read", manifest.job_name))
                    .with_remedy("that is the state of aggregates, windows, joins and ranks, and keyed state of DataStream programs; `flott savepoint inspect` lists the rest"));
            }
            [] => "has no such state that SQL can read",
            _ => "has several states",
        };
        let listed = Vec::from_iter(tables.iter().take(LISTED_MAX).map(StateTable::described)).join("\n");
        Err(Error::configuration(format!(
            "the snapshot of '{}' {problem}; choose one by the table's options, or by /*+ OPTIONS(..) */ after its path:\n{listed}",
            manifest.job_name
        )))
    }

    fn described(&self) -> String {
        let option = |key: &str, value: &str| format!("'{key}' = '{}'", value.replace('\'', "''"));
        let state =
            if self.state.is_empty() { String::new() } else { format!(", {}", option(STATE, &self.state)) };
        format!("  {}{state}: {} ({})", option(UID, &self.uid), self.operator, self.names())
    }

    pub fn names(&self) -> String {
        Vec::from_iter(self.columns.iter().map(|column| &*column.name)).join(", ")
    }

    /// `key` has one row of each key column.
    pub fn locate(&self, key: &[ArrayRef], key_groups: u32) -> Result<Wanted> {
        match &self.rows {
            Rows::Sql(view, ..) => view.locate(key, key_groups).map(|(group, bytes)| (Some(group), bytes)),
            Rows::Typed(typed) => Ok((None, typed.prefix(&key[0])?)),
        }
    }

    pub fn read(
        &self,
        stored: &dyn Stored,
        group: u16,
        wanted: &[u8],
        take: &mut dyn FnMut(ChangeBatch) -> Result<()>,
    ) -> Result<()> {
        match &self.rows {
            Rows::Sql(view, positions) => view.read(stored, group, wanted, &mut |batch| {
                take(ChangeBatch::new(
                    batch.len(),
                    positions.iter().map(|at| batch.columns()[*at].clone()).collect(),
                )?)
            }),
            Rows::Typed(typed) => typed.read(stored, group, wanted, take),
        }
    }
}
