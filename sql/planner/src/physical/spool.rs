//! Lowers all copies of a spool to the same columns, so that `sharing` can make one node of them.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use flott_schema::{Error, Result};

use super::lower::Lowering;
use super::node::{Node, Step};
use crate::logical::{Op, Rel, SpoolId};
use crate::settings::PlannerSettings;

/// The columns that any reader of each spool needs.
pub type SpooledColumns = RefCell<BTreeMap<SpoolId, BTreeSet<usize>>>;

fn has_spool(rel: &Rel) -> bool {
    matches!(rel.op, Op::Spool(_)) || rel.inputs.iter().any(has_spool)
}

impl Lowering<'_> {
    /// Calls `lower` once the columns of all spools in `rel` are known. Trial runs find those.
    pub fn run(
        rel: &Rel,
        settings: &PlannerSettings,
        lower: impl FnOnce(&Lowering) -> Result<Node>,
    ) -> Result<Node> {
        let lowering = Lowering { settings, spooled: SpooledColumns::default() };
        let mut known = None;
        while has_spool(rel) && known.replace(lowering.spooled.clone()).as_ref() != Some(&lowering.spooled) {
            lowering.input(rel, &rel.columns())?;
        }
        let node = lower(&lowering)?;
        match known.unwrap_or_default() == lowering.spooled {
            true => Ok(node),
            false => Err(Error::internal("the copies of a spool have different columns")),
        }
    }

    pub(super) fn spool(&self, rel: &Rel, id: &SpoolId, needed: &[usize]) -> Result<Node> {
        self.spooled.borrow_mut().entry(id.clone()).or_default().extend(needed);
        let all = Vec::from_iter(self.spooled.borrow()[id].iter().copied());
        let input = self.input(&rel.inputs[0], &Vec::from_iter(all.iter().map(|at| rel.column(*at))))?;
        let step = Step::Calc { filter: Vec::new(), project: input.columns() };
        let (keys, rows, detail) =
            (input.keys.clone(), input.rows, format!("select=[{}]", input.names.join(", ")));
        let node =
            Node { keys, rows, spool: Some(id.clone()), ..Node::new("Spool", detail, step, vec![input]) };
        Ok(node.select(needed.iter().map(|at| all.partition_point(|other| other < at))))
    }
}
