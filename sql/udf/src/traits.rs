//! What the code of a function provides. Every method works on a batch.

use std::sync::Arc;

use arrow_array::ArrayRef;
use arrow_buffer::BooleanBuffer;
use flott_schema::{Error, Result};
use flott_types::Type;

use crate::processor::Processor;
use crate::{Definition, Function, Kind};

/// What is known of a function before its arguments are.
#[derive(Clone, Debug)]
pub struct Outline {
    pub kind: Kind,
    /// For named arguments; empty if the parameters have no names.
    pub parameters: Vec<String>,
}

/// A function as a session knows it, with all its overloads.
pub trait Declared {
    fn outline(&self) -> Result<Outline>;

    /// The overload for these arguments. The caller casts them to its parameters.
    fn resolve(&self, arguments: &[Type]) -> Result<Function>;

    /// The function as a stage of a stream job, from rows of `parameters` to those of the type `result`.
    #[doc(hidden)]
    fn stage(&self, _parameters: Vec<Type>, _result: &str) -> Result<Function> {
        Err(no_stage())
    }
}

/// The code behind a definition. It is opened on the thread that will use it.
pub trait Code: Send + Sync {
    fn evaluator(&self, definition: &Arc<Definition>) -> Result<Box<dyn Evaluator>>;

    fn aggregator(&self, definition: &Arc<Definition>) -> Result<Box<dyn Aggregator>>;

    #[doc(hidden)]
    fn processor(&self, _definition: &Arc<Definition>) -> Result<Box<dyn Processor>> {
        Err(no_stage())
    }
}

fn no_stage() -> Error {
    Error::user("only Python has stages of stream jobs")
}

/// A scalar or table function in one task. Dropping it closes the function.
pub trait Evaluator: Send {
    /// Each argument has `rows` values, and so has the result.
    fn call(&mut self, arguments: &[ArrayRef], rows: usize) -> Result<ArrayRef>;

    /// Before the first call: the positions of the arguments that are literals.
    #[doc(hidden)]
    fn note_literals(&mut self, _positions: &[usize]) -> Result<()> {
        Ok(())
    }
}

/// An aggregate function in one task. Its caller stores the accumulators, as bytes; a new one is empty.
pub trait Aggregator: Send {
    /// Adds each row, in order, to `accumulators[groups[row]]`, or retracts it if `retracts` says so.
    fn update(
        &mut self,
        accumulators: &mut [Vec<u8>],
        groups: &[u32],
        arguments: &[ArrayRef],
        retracts: Option<&BooleanBuffer>,
    ) -> Result<()>;

    /// Merges each of `others`, in order, into `accumulators[groups[at]]`.
    fn merge(&mut self, accumulators: &mut [Vec<u8>], groups: &[u32], others: &[&[u8]]) -> Result<()>;

    /// One value for each accumulator.
    fn results(&mut self, accumulators: &[&[u8]]) -> Result<ArrayRef>;
}
