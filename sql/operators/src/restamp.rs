//! Gives the retractions of an exact changelog the metadata of their rows, such as the time of the change.
//!
//! A key's value lists its live rows: the metadata that never differs, then the rest.

use arrow_array::ArrayRef;

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput};
use flott_dataflow::context::OperatorContext;
use flott_schema::Result;
use flott_types::Type;

use crate::lists::{Identity, Lists};
use crate::row::{Encoder, Output, is_added};
use crate::state::{Budget, Keys, Ttl};
use crate::stateful::{Spec, Stateful};

/// Columns are positions in the input, whose layout the output keeps.
#[derive(Clone, Debug)]
pub struct Restamp {
    pub key: Vec<usize>,
    /// These tell apart the rows of shards that repeat a key.
    pub stable: Vec<(usize, Type)>,
    pub varying: Vec<(usize, Type)>,
}

struct Restamping {
    ctx: OperatorContext,
    spec: Restamp,
    live: Lists,
    stamps: Output,
}

impl Spec for Restamp {
    fn open(&self, ctx: &OperatorContext, ttl: Ttl) -> Result<Box<dyn Stateful>> {
        let [stable, types] =
            [&self.stable, &self.varying].map(|all| Vec::from_iter(all.iter().map(|(_, ty)| ty.clone())));
        Ok(Box::new(Restamping {
            ctx: ctx.clone(),
            spec: self.clone(),
            live: Lists::open(ctx, "rows", &Budget::default(), ttl.of(0), Some(Identity::prefix(&stable)))?,
            stamps: Output::new(&types),
        }))
    }

    fn may_start_empty(&self) -> bool {
        true
    }
}

impl Stateful for Restamping {
    fn process(&mut self, _input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let (spec, mut columns) = (&self.spec, batch.columns().to_vec());
        let key = ChangeBatch::new(batch.len(), spec.key.iter().map(|at| columns[*at].clone()).collect())?;
        let slots = self.live.load(&Keys::of(&key, spec.key.len(), &self.ctx)?)?;
        let varying: Vec<ArrayRef> = spec.varying.iter().map(|(at, _)| columns[*at].clone()).collect();
        let (stable, varying) =
            (Encoder::of_keys(spec.stable.iter().map(|(at, _)| &columns[*at])), Encoder::of_values(&varying));
        let mut item = Vec::new();
        for (row, slot) in slots.into_iter().enumerate() {
            let (kind, live) = (batch.kinds().get(row), self.live.list(slot));
            let start = stable.row(row, &mut item).len();
            varying.put(row, &mut item);
            if is_added(kind) {
                live.push(&item)?;
            } else if let Some(stored) = live.take(&item)? {
                stored.clone_into(&mut item);
            }
            self.stamps.push(kind, &[&item[start..]]);
        }
        spec.varying.iter().zip(self.stamps.finish()?).for_each(|((at, _), stamps)| columns[*at] = stamps);
        out.push(ChangeBatch::new(batch.len(), columns)?.with_kinds(batch.kinds().clone())?)
    }

    fn freeze(&mut self) -> Result<()> {
        self.live.freeze()
    }
}
