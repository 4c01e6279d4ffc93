//! The parameters of the steps of a plan, as data. Stored plans hold these names.

use flott_expr::Expr;
use flott_table::batch::aggregate::HashAggregate;
use flott_table::batch::join::HashJoin as Spec;
use flott_table::batch::sort::MergeSort;
use flott_table::join::Shape;
use flott_table::over::Over;
use flott_table::unnest;
use flott_types::Type;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Batch {
    Aggregate(HashAggregate),
    Sort(MergeSort),
    /// The live rows of a changelog with these columns.
    Materialize(Vec<Type>),
    Over(Over),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HashJoin {
    pub spec: Spec,
    /// Over the columns of both inputs.
    pub(super) condition: Option<Expr>,
    /// The side that all tasks get, while the other stays where it is. Otherwise both are sent by key.
    pub(super) broadcast: Option<usize>,
}

/// A calc between a lookup table and its join.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Stage {
    /// Those of its input.
    pub names: Vec<String>,
    pub filter: Vec<Expr>,
    pub project: Vec<Expr>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LookedUp {
    pub stages: Vec<Stage>,
    pub shape: Shape,
    /// Over the columns of both sides.
    pub condition: Option<Expr>,
    /// The table's columns by which a server finds rows, and the paths that it returns.
    pub columns: Vec<usize>,
    pub paths: Vec<Vec<usize>>,
    /// Whether equal keys go to one task.
    pub shuffles: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UnnestStep {
    pub spec: unnest::Unnest,
    /// Over the output.
    pub condition: Option<Expr>,
}
