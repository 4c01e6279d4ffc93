//! Puts the plan into each snapshot, after the state of its first source's split enumerator. The job graph stays as it is.

use std::sync::{Arc, OnceLock};

use flott_dataflow::api::{ChangeStream, StreamEnv};
use flott_dataflow::batch::BatchDecoder;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::program::{Built, NodeFactory, NodeOutputs};
use flott_dataflow::source::{
    Assigned, Assignment, Boundedness, ErasedDiscovery, ErasedEnumerator, Found, ReaderInfo, SplitQuestion,
};
use flott_dataflow::stage::StageBox;
use flott_dataflow::task::Task;
use flott_schema::snapshot::Manifest;
use flott_schema::{Result, stored_plans};

use super::bytes::encode;
use super::form::StoredPlan;
use crate::physical::plan::Plan;

impl StoredPlan {
    /// `None` for the snapshots of releases that stored no plan.
    pub fn of_snapshot(manifest: &Manifest) -> Result<Option<Self>> {
        stored_plans::all(manifest)?.first().copied().map(Self::read).transpose()
    }
}

/// A finished task's snapshot may take 2 MiB. A part of a DataStream job that would not fit is planned anew on restore.
const PARTS_BYTES_MAX: usize = 1800 << 10;

struct Held {
    plan: StoredPlan,
    /// Set at the first snapshot, which most batch jobs never take.
    encoded: OnceLock<Vec<u8>>,
    is_part: bool,
}

/// A source or its enumerator.
struct Holding<T>(T, Arc<Held>);

#[warn(clippy::missing_trait_methods)]
impl NodeFactory for Holding<Arc<dyn NodeFactory>> {
    fn enumerator(&self, parallelism: u32) -> Result<Box<dyn ErasedEnumerator>> {
        Ok(Box::new(Holding(self.0.enumerator(parallelism)?, self.1.clone())))
    }

    fn build(&self, ctx: &OperatorContext, outputs: NodeOutputs) -> Result<Built> {
        self.0.build(ctx, outputs)
    }

    fn head(&self, stage: StageBox) -> Result<Box<dyn Task>> {
        self.0.head(stage)
    }

    fn decoder(&self, input: u16) -> BatchDecoder {
        self.0.decoder(input)
    }

    fn boundedness(&self) -> Option<Boundedness> {
        self.0.boundedness()
    }

    fn check(&self) -> Result<()> {
        self.0.check()
    }

    fn sends_dead_letters(&self) -> bool {
        self.0.sends_dead_letters()
    }

    fn is_in_memory(&self) -> bool {
        self.0.is_in_memory()
    }

    fn declare(&self, ctx: &OperatorContext) -> Result<()> {
        self.0.declare(ctx)
    }
}

#[warn(clippy::missing_trait_methods)]
impl ErasedEnumerator for Holding<Box<dyn ErasedEnumerator>> {
    fn snapshot(&self) -> Result<Vec<u8>> {
        let Held { plan, encoded, is_part } = &*self.1;
        if encoded.get().is_none() {
            _ = encoded.set(encode(plan)?);
        }
        let plan = encoded.get().map_or(&[][..], Vec::as_slice);
        let state = self.0.snapshot()?;
        let earlier_plans = state.len() - stored_plans::split(&state)?.0.len();
        let fits = !is_part || earlier_plans + plan.len() <= PARTS_BYTES_MAX;
        Ok(if fits { stored_plans::append(&state, plan) } else { state })
    }

    fn restore(&mut self, state: &[u8]) -> Result<()> {
        self.0.restore(state)
    }

    fn next_split(&mut self, subtask: u32, question: &SplitQuestion) -> Result<Assignment<Vec<u8>>> {
        self.0.next_split(subtask, question)
    }

    fn assigns(&self) -> bool {
        self.0.assigns()
    }

    fn assign(&mut self, reader: &ReaderInfo<'_>) -> Result<Assigned<Vec<u8>>> {
        self.0.assign(reader)
    }

    fn take_back(&mut self, splits: &[Vec<u8>]) -> Result<()> {
        self.0.take_back(splits)
    }

    fn discovery(&mut self) -> Option<ErasedDiscovery> {
        self.0.discovery()
    }

    fn discovered(&mut self, found: Found) -> Result<()> {
        self.0.discovered(found)
    }
}

impl Plan {
    /// Makes the job's snapshots hold the plan. The source of its first stream may be the program's, and hold others too.
    pub(in crate::physical) fn hold_in(&self, env: &StreamEnv, streams: &[ChangeStream]) {
        let mut next = streams.first().and_then(|rows| rows.upstreams().first()).map(|input| input.node);
        while let Some(at) = next.take() {
            // For the node of a source's watermarks, a second call has the source, and ends the walk.
            env.with_node(at, |node| {
                next = node.inputs.first().map(|input| input.node);
                if next.is_none() {
                    let (plan, is_part) = (self.stored().0, self.is_part);
                    let held = Arc::new(Held { plan, encoded: OnceLock::new(), is_part });
                    node.factory = Arc::new(Holding(node.factory.clone(), held));
                }
            });
        }
    }
}
