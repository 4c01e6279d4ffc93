//! Lowers `UNNEST`.

use std::sync::Arc;

use flott_dataflow::api::ChangeStream;
use flott_schema::Result;
use flott_table::stateful::Runner;
use flott_table::unnest;

use super::dead_letters::Senders;
use super::drift::Varies;
use super::keys::Key;
use super::lower::Lowering;
use super::node::{Node, Step};
use super::plan::Plan;
use super::steps::UnnestStep;
use crate::exprs::{ExprExt, all_of, columns};
use crate::logical::{Rel, Unnest};

impl UnnestStep {
    pub fn build(
        &self,
        plan: &Plan,
        at: usize,
        rows: &ChangeStream,
        name: &str,
        senders: &mut Senders,
    ) -> Result<ChangeStream> {
        let (node, spec) = (&plan.nodes[at].0, self.spec.clone());
        let test = plan.pair_test(at, self.condition.as_ref(), (&node.names, node.types.clone()), None)?;
        Ok(senders.noting(rows.env(), test.sends_letters(), || {
            rows.transform(name, move |ctx| {
                Ok(Runner::stateless(
                    ctx,
                    Arc::new(unnest::Unnest { condition: test.open(ctx), ..spec.clone() }),
                ))
            })
        }))
    }
}

impl Lowering<'_> {
    pub(super) fn unnest(&self, rel: &Rel, unnest: &Unnest, needed: &[usize]) -> Result<Node> {
        let (from, read) = (&rel.inputs[0], columns(&unnest.on));
        let passed = Vec::from_iter((0..from.width()).filter(|at| needed.contains(at) || read.contains(at)));
        let (width, appended) = (passed.len(), &rel.fields[from.width()..]);
        let position =
            |at: usize| passed.partition_point(|other| *other < at) + at.saturating_sub(from.width());
        let layout = Vec::from_iter(passed.iter().map(|at| from.column(*at)).chain([unnest.value.clone()]));
        let mut input = self.compute(from, &[], &layout, true)?;
        let condition = all_of(&unnest.on).map(|all| all.remap(position));
        // A retraction must have the elements of its row.
        let mut deciding = columns(&condition).into_iter().filter(|at| *at < width).chain([width]);
        if deciding.any(|at| input.drift.of(at) != Varies::Never) {
            input.pin();
        }
        let (mut names, mut types) = (input.names[..width].to_vec(), input.types[..width].to_vec());
        for field in unnest.fields("element") {
            names.push(format!("{}.{}", input.names[width], field.name));
        }
        types.extend(appended.iter().map(|field| field.ty.clone()));
        let Unnest { collection, with_ordinality, is_outer, .. } = *unnest;
        let detail = format!(
            "type=[{}], {}=[{}]{}",
            if is_outer { "left" } else { "inner" },
            format!("{collection:?}").to_lowercase(),
            input.names[width],
            condition.as_ref().map_or_else(String::new, |all| format!(", on=[{}]", all.show(&names))),
        );
        let is_kept = |key: &&Key| with_ordinality && !key.columns.contains(&width);
        let keys = input.keys.iter().filter(is_kept).map(|key| key.with([types.len() - 1])).collect();
        let mut drift = input.drift.clone();
        drift.columns.truncate(width);
        let retests = self.retests(rel, input.retracts(), &unnest.on)?;
        let spec = unnest::Unnest {
            collection,
            flattens: unnest.flattens(),
            with_ordinality,
            is_outer,
            condition: None,
        };
        let node = Node::new("Unnest", detail, Step::Unnest(UnnestStep { spec, condition }), vec![input]);
        Ok(Node { names, types, keys, drift, retests, ..node }.select(needed.iter().map(|at| position(*at))))
    }
}
