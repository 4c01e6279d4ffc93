//! The stateful operators that a plan can hold, as data. Stored plans hold these names.

use std::sync::Arc;

use flott_expr::Expr;
use flott_schema::{Error, Result};
use flott_table::aggregate::Extended;
use flott_table::aggregate::{Call, Group};
use flott_table::conflict::FirstWins;
use flott_table::convert::Convert;
use flott_table::first::FirstRow;
use flott_table::join::{
    ClockedJoin, DynamicFilter, MultiJoin, Shape, StreamingJoin, TemporalJoin, WindowJoin,
};
use flott_table::over as spec;
use flott_table::pattern::{Operand, Timing};
use flott_table::rank::Rank;
use flott_table::row::SortKey;
use flott_table::sort::Sort;
use flott_table::state::{Emit, Routing};
use flott_table::stateful::{Repeating, Spec};
use flott_table::window::{CountingDistinct, Sessions, Sliced};
use flott_types::Type;
use serde::{Deserialize, Serialize};

use super::node::Node;
use super::stateless::Evaluator;
use crate::logical::Sequence;
use crate::settings::PlannerSettings;

/// Expressions over operands.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct FormulaPlan {
    pub(super) operands: Vec<(Operand, Type)>,
    pub(super) exprs: Vec<Expr>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct AggregatePlan {
    pub(super) variables: u64,
    pub(super) call: Call,
    /// The columns of the call, over the stored ones.
    pub(super) arguments: Vec<Expr>,
    /// Where partial matches keep it.
    pub(super) cell: Option<usize>,
}

/// The input has the keys, then the stored columns, then what only orders rows.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MatchPlan {
    pub(super) keys: Vec<Type>,
    pub(super) stored: Vec<Type>,
    /// Of the stored columns, for errors.
    pub(super) text: Vec<String>,
    /// Over the stored columns.
    pub(super) tried: Vec<Expr>,
    pub(super) timing: Timing,
    pub(super) order: Vec<SortKey>,
    pub(super) sequence: Sequence,
    pub(super) conditions: Vec<FormulaPlan>,
    pub(super) aggregates: Vec<AggregatePlan>,
    pub(super) measures: FormulaPlan,
    /// Off without rules, to test typed formulas against the kernels.
    pub(super) is_typed: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OverPlan {
    pub spec: spec::Over,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Operator {
    Group {
        spec: Group,
        repeats: bool,
    },
    Convert {
        spec: Convert,
        repeats: bool,
    },
    /// The condition is over the columns of both inputs.
    Join {
        spec: StreamingJoin,
        condition: Option<Expr>,
    },
    WindowJoin {
        spec: WindowJoin,
        condition: Option<Expr>,
    },
    /// An interval join by processing time.
    ClockedJoin {
        spec: StreamingJoin,
        condition: Option<Expr>,
    },
    TemporalJoin {
        spec: TemporalJoin,
        condition: Option<Expr>,
    },
    MultiJoin(MultiJoin),
    Sliced(Sliced),
    CountingDistinct(Sliced),
    Sessions(Sessions),
    Rank(Rank),
    FirstRow(FirstRow),
    Sort(Sort),
    FirstWins(FirstWins),
    Over(OverPlan),
    Match(MatchPlan),
    DynamicFilter(DynamicFilter),
}

impl Operator {
    /// For a snapshot that may have only the first calls of an aggregate.
    pub fn extended(&self, first_calls: usize) -> Option<Arc<dyn Spec>> {
        match self.clone() {
            Operator::Group { spec, repeats } => Some(Arc::new(Extended { spec, first_calls, repeats })),
            Operator::Sliced(spec) => Some(Arc::new(Extended { spec, first_calls, repeats: false })),
            _ => None,
        }
    }

    /// That of an operator which may have a window among its keys.
    pub fn emit(&self) -> Option<Emit> {
        match self {
            Operator::Group { spec, .. } => Some(spec.emit),
            Operator::Rank(spec) => Some(spec.emit),
            Operator::WindowJoin { spec, .. } => Some(spec.emit),
            _ => None,
        }
    }

    pub fn routing(&self) -> Routing {
        self.emit().map(Emit::routing).unwrap_or_default()
    }

    /// The shape and the condition of a join of two inputs.
    pub fn joining(&self) -> Option<(&Shape, Option<&Expr>)> {
        match self {
            Operator::Join { spec, condition } | Operator::ClockedJoin { spec, condition } => {
                Some((&spec.shape, condition.as_ref()))
            }
            Operator::WindowJoin { spec, condition } => Some((&spec.shape, condition.as_ref())),
            Operator::TemporalJoin { spec, condition } => Some((&spec.shape, condition.as_ref())),
            _ => None,
        }
    }

    /// Such a join with the shape that has its compiled condition.
    pub fn with_shape(&self, shape: Shape) -> Option<Arc<dyn Spec>> {
        Some(match self.clone() {
            Operator::Join { spec, .. } => Arc::new(StreamingJoin { shape, ..spec }),
            Operator::ClockedJoin { spec, .. } => Arc::new(ClockedJoin(StreamingJoin { shape, ..spec })),
            Operator::WindowJoin { spec, .. } => Arc::new(WindowJoin { shape, ..spec }),
            Operator::TemporalJoin { spec, .. } => Arc::new(TemporalJoin { shape, ..spec }),
            _ => return None,
        })
    }

    /// Compiles its expressions. A join of two inputs is built by [`Self::with_shape`].
    pub fn spec(&self, node: &Node, settings: &PlannerSettings) -> Result<Arc<dyn Spec>> {
        Ok(match self.clone() {
            Operator::Group { spec, repeats: true } => Arc::new(Repeating(spec)),
            Operator::Group { spec, .. } => Arc::new(spec),
            Operator::Convert { spec, repeats: true } => Arc::new(Repeating(spec)),
            Operator::Convert { spec, .. } => Arc::new(spec),
            Operator::Join { .. }
            | Operator::WindowJoin { .. }
            | Operator::ClockedJoin { .. }
            | Operator::TemporalJoin { .. } => {
                return Err(Error::internal("a join is built without its condition"));
            }
            Operator::MultiJoin(spec) => Arc::new(spec),
            Operator::DynamicFilter(spec) => Arc::new(spec),
            Operator::Sliced(spec) => Arc::new(spec),
            Operator::CountingDistinct(spec) => Arc::new(CountingDistinct(spec)),
            Operator::Sessions(spec) => Arc::new(spec),
            Operator::Rank(spec) => Arc::new(spec),
            Operator::FirstRow(spec) => Arc::new(spec),
            Operator::Sort(spec) => Arc::new(spec),
            Operator::Over(plan) => plan.spec(node, settings)?,
            Operator::Match(plan) => plan.spec(node, settings)?,
            Operator::FirstWins(mut spec) => {
                if let Some(refusal) = &mut spec.refusal {
                    let key = (0..spec.keys).map(|at| Expr::column(at, node.types[at].clone())).collect();
                    let text = Expr::call("ROW", key)?.cast(&Type::String)?;
                    refusal.show_key =
                        Some(Arc::new(Evaluator::new(&[], vec![text], &node.names, settings)?));
                }
                Arc::new(spec)
            }
        })
    }
}
