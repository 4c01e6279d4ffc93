//! Lowers `TO_CHANGELOG` and `FROM_CHANGELOG`.

use flott_schema::Result;
use flott_table::changelog::Recode;
use flott_types::connector::Changelog;

use super::drift::{Drift, Varies};
use super::lower::Lowering;
use super::node::{Node, Step};
use super::plan::Plan;
use crate::logical::Rel;
use crate::settings::Revision;

/// How two rows of a journal differ if one retracts the other. Each has its own metadata and its own `NOW()`.
fn drift_of_journal(node: &Node) -> Drift {
    let columns = match &node.step {
        Step::Scan(source) => {
            let varies = |at| if source.varies(at) { Varies::Alone } else { Varies::Never };
            (0..node.types.len()).map(varies).collect()
        }
        Step::Calc { project, .. } => drift_of_journal(&node.inputs[0]).through(&[], project).columns,
        Step::Union => {
            Drift::of_any(&Vec::from_iter(node.inputs.iter().map(drift_of_journal)), node.types.len()).columns
        }
        _ => Vec::new(),
    };
    Drift { columns, of_rows: false }
}

impl Lowering<'_> {
    /// It reads all columns, since one that is pruned would take its updates with it.
    pub(super) fn recode(&self, rel: &Rel, recode: &Recode, needed: &[usize]) -> Result<Node> {
        let input = self.input(&rel.inputs[0], &rel.inputs[0].columns())?;
        let (kind, changelog, mut drift, codes) = match recode.clone() {
            Recode::ToColumn(codes) => {
                ("ToChangelog", Changelog::Append, Drift::default(), codes.map(Option::unwrap_or_default))
            }
            Recode::FromColumn(codes) => (
                "FromChangelog",
                Changelog::Retract,
                drift_of_journal(&input),
                codes.map(|all| all.join("|")),
            ),
        };
        drift.columns.truncate(rel.width());
        let (names, types) = rel.fields.iter().map(|field| (field.name.clone(), field.ty.clone())).unzip();
        let node = Node::new(
            kind,
            format!("codes=[{}]", codes.join(", ")),
            Step::Recode(recode.clone()),
            vec![input],
        );
        let node = Node { names, types, changelog, drift, ..node };
        Ok(match node.retracts() && self.settings.revision >= Revision::SORTS_MAPS {
            true => node.select_sorted(needed),
            false => node.select(needed.iter().copied()),
        })
    }
}

impl Plan {
    /// For each node, whether `FROM_CHANGELOG` reads its rows with no exchange between, and so needs their order.
    pub(super) fn journals(&self) -> Vec<bool> {
        let mut journals = vec![false; self.nodes.len()];
        for (at, (node, inputs)) in self.nodes.iter().enumerate().rev() {
            let reads = match node.step {
                Step::Recode(Recode::FromColumn(_)) => true,
                Step::Stateful { .. } => false,
                _ => journals[at],
            };
            inputs.iter().for_each(|input| journals[*input] |= reads);
        }
        journals
    }
}
