//! Small building blocks on the state backend.

use std::path::PathBuf;
use std::rc::Rc;

use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::snapshot::{ListMode, StateBackend, TableSpec};
use flott_dataflow::state::OrderedRows;
use flott_schema::{Error, Result};

pub fn spec(name: &str) -> TableSpec {
    TableSpec { name: name.into(), holds: "sql", key_type: String::new(), value_type: String::new() }
}

/// Splits the key group off a stored key.
pub fn split_group(stored: &[u8]) -> Result<(&[u8], u16)> {
    let (key, group) = stored
        .split_last_chunk()
        .ok_or_else(|| Error::bad_input("a key in the snapshot has no key group"))?;
    Ok((key, u16::from_be_bytes(*group)))
}

/// Where a table's spill file goes.
pub fn spill_directory(ctx: &OperatorContext) -> PathBuf {
    let of_backend = ctx.state.as_ref().and_then(|state| state.working_directory());
    of_backend.unwrap_or_else(|| ctx.task.settings.scratch.clone())
}

pub fn open_ordered(ctx: &OperatorContext, name: &str) -> Result<OrderedRows> {
    match &ctx.state {
        Some(state) => OrderedRows::open(state.clone(), spec(name), |key| Ok(split_group(key)?.1)),
        None => Ok(OrderedRows::default()),
    }
}

/// Numbers that restore to their maximum over all tasks.
#[derive(Default)]
pub struct Maxima(Option<(Rc<dyn StateBackend>, String)>);

impl Maxima {
    /// Raises `values` to the restored ones.
    pub fn open(ctx: &OperatorContext, name: String, values: &mut [i64]) -> Result<Self> {
        let Some(state) = ctx.state.clone() else { return Ok(Maxima(None)) };
        for item in state.list(&name)? {
            for (value, saved) in values.iter_mut().zip(decode_value::<Vec<i64>>(&item)?) {
                *value = saved.max(*value);
            }
        }
        Ok(Maxima(Some((state, name))))
    }

    pub fn save(&self, values: &[i64]) -> Result<()> {
        let Some((state, name)) = &self.0 else { return Ok(()) };
        let mut item = Vec::new();
        encode_value(values, &mut item)?;
        state.set_list(name, ListMode::Union, "", vec![item])
    }
}
