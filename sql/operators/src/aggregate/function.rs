//! What defines an aggregate function, and a call of one.

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef};
use arrow_buffer::BooleanBuffer;
use serde::{Deserialize, Deserializer, Serialize};

use flott_schema::Result;
use flott_types::Type;

use super::arguments::{Packed, Written};
use super::contract::Aggregate;

/// A function has one argument, and skips the rows in which that is NULL. Several arguments are one ROW.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Function {
    Count,
    Sum,
    Avg,
    Min,
    Max,
    /// A built-in function for which the operators have no loop of their own.
    Other(&'static Definition),
    /// Of a ROW of its arguments.
    User(UserAggregate),
}

/// A user's function. It is never freed, so that [`Function`] can be copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct UserAggregate(pub(super) &'static flott_udf::Function);

impl UserAggregate {
    pub fn new(function: flott_udf::Function) -> Self {
        UserAggregate(Box::leak(Box::new(function)))
    }
}

impl<'de> Deserialize<'de> for UserAggregate {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        flott_udf::Function::deserialize(deserializer).map(Self::new)
    }
}

type Open = fn(&Call) -> Result<Box<dyn Aggregate>>;

/// All that the planner and the operators know of a function.
#[derive(Debug)]
pub struct Definition {
    /// Its name in stored plans, which never changes.
    pub id: &'static str,
    /// Its names in SQL, the usual one first.
    pub names: &'static [&'static str],
    /// How it is called, for errors. Empty if it takes one column.
    pub usage: &'static str,
    /// Its one argument, if it takes these. The flag is `IGNORE NULLS`.
    pub pack: fn(&[Written], bool) -> Option<Packed>,
    /// Whether a call may have `IGNORE NULLS` or `RESPECT NULLS`.
    pub has_null_treatment: bool,
    /// The result type by Flink's rules, if it accepts this packed argument.
    pub result: fn(&Type) -> Option<Type>,
    pub empty: Empty,
    /// Whether the result may show the order of the rows, by more than its rounding.
    pub is_ordered: bool,
    /// Whether it fails for a second row, even one that is retracted later.
    pub takes_one_row: bool,
    pub growth: Growth,
    /// Its code for inserts.
    pub open: Open,
    /// Its code for `DISTINCT`. Without one, the distinct values are kept and replayed.
    pub distinct: Option<Open>,
    pub retraction: Retraction,
}

/// The result for no rows.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Empty {
    Null,
    Zero,
    Text(&'static str),
    Map,
}

/// When the state grows with the rows.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Growth {
    Never,
    WithRetractions,
    Always,
}

/// Which code computes a function over an input that retracts.
#[derive(Clone, Copy, Debug)]
pub enum Retraction {
    /// The code for inserts, which can retract.
    Same,
    /// The code for inserts, which gets the kept values anew for each result.
    Replay(Kept),
    By(Open),
    /// Code that ignores repeated values, and so serves `DISTINCT` too.
    BySet(Open),
}

#[derive(Clone, Copy, Debug)]
pub enum Kept {
    All,
    Distinct,
}

impl Definition {
    /// A function of one column, with a state of a fixed size and code that can retract.
    pub const fn new(
        id: &'static str,
        names: &'static [&'static str],
        result: fn(&Type) -> Option<Type>,
        open: Open,
    ) -> Self {
        Definition {
            id,
            names,
            usage: "",
            pack: |written, _| (written.len() == 1).then_some(Packed::Argument(0)),
            has_null_treatment: false,
            result,
            empty: Empty::Null,
            is_ordered: false,
            takes_one_row: false,
            growth: Growth::Never,
            open,
            distinct: None,
            retraction: Retraction::Same,
        }
    }
}

impl PartialEq for Definition {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl Eq for Definition {}

/// An aggregate over columns of the input.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Call {
    pub function: Function,
    /// `None` for `COUNT(*)`.
    pub argument: Option<usize>,
    pub argument_type: Type,
    pub is_distinct: bool,
    /// A boolean column.
    pub filter: Option<usize>,
    /// SQL text, for errors.
    pub text: String,
}

impl Call {
    pub fn result_type(&self) -> Type {
        self.function.result(&self.argument_type).unwrap_or(Type::Null)
    }

    /// The rows that pass the filter and have an argument.
    pub fn mask(&self, columns: &[ArrayRef], rows: usize) -> BooleanBuffer {
        let passes = self
            .filter
            .map_or_else(|| BooleanBuffer::new_set(rows), |at| columns[at].as_boolean().values().clone());
        let nulls = self.argument.iter().chain(&self.filter).filter_map(|at| columns[*at].logical_nulls());
        nulls.fold(passes, |mask, nulls| &mask & nulls.inner())
    }
}
