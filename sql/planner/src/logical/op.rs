//! The logical operators, as data. Each has a file of its own that builds its node.

use std::rc::Rc;

use flott_cep::AfterMatch;
use flott_expr::Expr;
use flott_table::aggregate::Function;
use flott_table::changelog::Recode;
use flott_table::over::{Extent, Pick};
use flott_table::pattern::Row;
use flott_table::process::Process;
use flott_table::unnest::Collection;
use flott_table::window::{Grid, Shift};
use flott_types::Type;
use serde::{Deserialize, Serialize};

use super::reuse::ReuseId;
use crate::lookup::LookupTable;
use crate::table::Source;

/// Runs the right input once for each row of the left one.
#[derive(Clone)]
pub struct Apply {
    /// Tells its parameters from those of enclosing subqueries.
    pub scope: usize,
    /// The value of each parameter, over the left input.
    pub values: Vec<Expr>,
    pub kind: Dependent,
}

/// What a dependent join makes of the rows of its subquery.
#[derive(Clone)]
pub enum Dependent {
    /// Keeps the rows for which the test has this result: a conjunct of `WHERE` or `HAVING`.
    Filter(Test, bool),
    /// Appends the result of the test.
    Mark(Test),
    /// The same, for a reader to which FALSE and NULL are alike.
    Found(Test),
    /// Appends the first column of the only row, or NULL.
    Scalar,
    /// Appends each row. The condition is over the columns of both inputs.
    Lateral { is_outer: bool, on: Vec<Expr> },
}

#[derive(Clone)]
pub enum Test {
    Exists,
    /// Whether some row passes all comparisons, in three-valued logic. Each has a parameter on the
    /// left and a column on the right, maybe cast. Several are equalities.
    Any(Vec<Expr>),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Aggregate {
    pub function: Function,
    pub argument: Option<Expr>,
    pub is_distinct: bool,
    pub filter: Option<Expr>,
    pub ty: Type,
}

/// Functions over one partitioning and order.
#[derive(Clone, Debug, PartialEq)]
pub struct Over {
    pub partition: Vec<Expr>,
    pub order: Vec<Order>,
    pub calls: Vec<(Extent, Analytic)>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Analytic {
    Aggregate(Aggregate),
    RowNumber,
    Rank { is_dense: bool },
    Value { pick: Pick, value: Expr, filter: Option<Expr>, skips_nulls: bool },
}

/// A pattern variable with its quantifier. Stored plans hold these names.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Variable {
    pub name: String,
    pub min: u32,
    pub max: Option<u32>,
    /// Whether it keeps the rows that it accepts from the next variable.
    pub is_greedy: bool,
    /// Its position among the conditions, which are in the order of their variables.
    pub condition: Option<usize>,
}

/// The pattern of a `MATCH_RECOGNIZE`. Stored plans hold these names.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Sequence {
    pub variables: Vec<Variable>,
    pub within_ms: Option<i64>,
    pub after_match: AfterMatch,
    /// As it was written.
    pub text: String,
}

/// A value that conditions and measures read. Its expressions are over the input.
#[derive(Clone, Debug, PartialEq)]
pub enum Read {
    Value(Row, Expr),
    /// Over the rows of the variables in a bit set.
    Aggregate(u64, Aggregate),
    Classifier,
    Time,
}

/// Emits the partition's columns and the measures of each match.
#[derive(Clone, Debug, PartialEq)]
pub struct Match {
    pub partition: Vec<Expr>,
    /// In milliseconds. Without it, rows wait for the end of the input, unless they are in processing time.
    pub time: Option<Expr>,
    pub is_processing_time: bool,
    /// Among rows of one time.
    pub order: Vec<Order>,
    pub sequence: Sequence,
    /// The columns of `conditions` and `measures`.
    pub reads: Vec<Read>,
    pub conditions: Vec<Expr>,
    pub measures: Vec<Expr>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Temporal {
    pub is_outer: bool,
    /// Over the columns of both inputs.
    pub on: Vec<Expr>,
    /// A column of each input.
    pub times: [usize; 2],
    /// Columns of the right input.
    pub key: Vec<usize>,
    pub origin: Origin,
}

/// Which rows are versions.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Origin {
    /// All rows of a table that has a primary key and only inserts.
    Inserts,
    /// The changes of a table, as its source gives them.
    Changes,
    /// The input of a deduplication. By event time it drops a row that comes after a later one.
    Deduplication { only_newer: bool },
}

/// Appends each element of a collection.
#[derive(Clone, Debug, PartialEq)]
pub struct Unnest {
    pub value: Expr,
    pub collection: Collection,
    pub with_ordinality: bool,
    pub is_outer: bool,
    /// Over the output. Only an outer one has any.
    pub on: Vec<Expr>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Order {
    pub expr: Expr,
    pub descending: bool,
    pub nulls_first: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Windowing {
    Aligned(Grid),
    Session { gap_ms: i64, partition: Vec<Expr> },
}

#[derive(Clone, Debug, PartialEq)]
pub struct Window {
    pub windowing: Windowing,
    /// In milliseconds.
    pub time: Expr,
    pub is_processing_time: bool,
    /// Whether only the end of the input closes its windows. Over an endless one, what is computed from them updates.
    pub stays_open: bool,
    pub shift: Shift,
}

/// Replaces the watermarks of its input. Stored plans hold these names.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Watermarks {
    /// The column whose greatest value so far is the watermark.
    pub column: usize,
    pub tasks: Option<u32>,
    pub idle_ms: Option<u64>,
    /// Whether each batch moves the watermark, and not only the clock.
    pub is_on_event: bool,
}

/// A step of a stream job in Python. It reads all columns of its inputs. Stored plans hold these names.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum StreamStep {
    Process(Process),
    Watermarks(Watermarks),
}

/// Which rows a semi join keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Semi {
    /// Those with a partner: `EXISTS` and `IN`.
    Matched,
    /// Those without: `NOT EXISTS`.
    Unmatched,
    /// `NOT IN`, whose one condition is an equality. A NULL on either side counts as a partner.
    NotIn,
}

#[derive(Clone)]
pub enum Op {
    Scan(Rc<Source>),
    /// Only as the right input of a join, under projections and filters.
    Lookup(Rc<LookupTable>),
    Values(Vec<Vec<Expr>>),
    Calc {
        filter: Vec<Expr>,
        project: Vec<Expr>,
    },
    Union,
    /// Appends start, end and time of the window.
    Window(Window),
    Group {
        keys: Vec<Expr>,
        calls: Vec<Aggregate>,
    },
    Join {
        outer: [bool; 2],
        on: Vec<Expr>,
    },
    /// The rows of the left input that have, or lack, a partner in the right one. `NotIn` is only for batch operators.
    SemiJoin {
        kind: Semi,
        /// Over the columns of both inputs.
        on: Vec<Expr>,
    },
    /// `FOR SYSTEM_TIME AS OF` an event time.
    Temporal(Temporal),
    Unnest(Unnest),
    /// A subquery. Only the binder and the first stage of rules see it.
    Apply(Apply),
    /// Appends the row number.
    Rank {
        partition: Vec<Expr>,
        order: Vec<Order>,
        limit: Option<usize>,
    },
    /// The first row of each key by a column of event time, as inserts. Appends the row number.
    First {
        partition: Vec<Expr>,
        time: usize,
    },
    Sort(Vec<Order>),
    /// Appends the results of window functions.
    Over(Over),
    /// `MATCH_RECOGNIZE`.
    Match(Rc<Match>),
    /// `TO_CHANGELOG` or `FROM_CHANGELOG`.
    Recode(Recode),
    /// `PROCESS_STREAM` or `ASSIGN_WATERMARKS`.
    Stream(StreamStep),
    /// Its input, computed once for all copies of this node.
    Reuse {
        id: ReuseId,
        /// Whether it only supplies the outer values of a subquery.
        is_copy: bool,
    },
}
