//! Chooses the operator for the plan of an `OVER`.

use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use super::changes::Revising;
use super::spec::{Over, Pace};
use super::streaming::Streaming;
use crate::state::Ttl;
use crate::stateful::{Spec, Stateful};

impl Spec for Over {
    fn open(&self, ctx: &OperatorContext, ttl: Ttl) -> Result<Box<dyn Stateful>> {
        Ok(match self.pace {
            Pace::Changes => Box::new(Revising::open(ctx, self, ttl)?),
            _ => Box::new(Streaming::open(ctx, self, ttl)?),
        })
    }
}
