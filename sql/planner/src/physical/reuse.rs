//! Lowers all copies of a reused subplan to the same columns, so that `sharing` can make one node of them.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use flott_schema::{Error, Result};

use super::lower::Lowering;
use super::node::{Node, Step};
use crate::logical::{Op, Rel, ReuseId};
use crate::settings::PlannerSettings;

/// The columns that any reader of each reused subplan needs.
pub type ReusedColumns = RefCell<BTreeMap<ReuseId, BTreeSet<usize>>>;

fn has_reuse(rel: &Rel) -> bool {
    matches!(rel.op, Op::Reuse { .. }) || rel.inputs.iter().any(has_reuse)
}

impl Lowering<'_> {
    /// Calls `lower` once the columns of all reused subplans in `rel` are known. Trial runs find those.
    pub fn run(
        rel: &Rel,
        settings: &PlannerSettings,
        lower: impl FnOnce(&Lowering) -> Result<Node>,
    ) -> Result<Node> {
        let lowering = Lowering { settings, reused: ReusedColumns::default() };
        let mut known = None;
        while has_reuse(rel) && known.replace(lowering.reused.clone()).as_ref() != Some(&lowering.reused) {
            lowering.input(rel, &rel.columns())?;
        }
        let node = lower(&lowering)?;
        match known.unwrap_or_default() == lowering.reused {
            true => Ok(node),
            false => Err(Error::internal("the copies of a reused subplan have different columns")),
        }
    }

    pub(super) fn reuse(&self, rel: &Rel, id: &ReuseId, needed: &[usize]) -> Result<Node> {
        self.reused.borrow_mut().entry(id.clone()).or_default().extend(needed);
        let all = Vec::from_iter(self.reused.borrow()[id].iter().copied());
        let input = self.input(&rel.inputs[0], &Vec::from_iter(all.iter().map(|at| rel.column(*at))))?;
        let step = Step::Calc { filter: Vec::new(), project: input.columns() };
        let (keys, rows, detail) =
            (input.keys.clone(), input.rows, format!("select=[{}]", input.names.join(", ")));
        let node =
            Node { keys, rows, reuse: Some(id.clone()), ..Node::new("Reuse", detail, step, vec![input]) };
        Ok(node.select(needed.iter().map(|at| all.partition_point(|other| other < at))))
    }
}
