//! What the columns and rows of a plan's nodes are, whatever their names, their order and the calcs between them.
//!
//! Both plans of a comparison share one table of terms, so equal things have equal numbers.

use std::collections::{BTreeSet, HashMap};

use flott_dataflow::key::stable_hash;
use flott_expr::{Expr, ExprKind};
use flott_table::aggregate::Call;
use flott_types::Type;
use serde::Serialize;
use serde_json::Value;

use super::form::{StoredNode, StoredPlan};
use crate::exprs::{ExprExt, conjuncts};
use crate::physical::node::Step;
use crate::physical::operator::Operator;
use crate::physical::steps::LookedUp;

pub type Term = usize;

/// Fields of operators that only shape their search, their output or their errors.
const NOT_OF_STATE: [&str; 8] =
    ["unique", "cancels", "text", "table", "repeats", "with_before", "timeout_ms", "is_only_time"];
/// The operators and their fields that the wording of EXPLAIN covers.
const WORDED: &str = "Group Convert Join WindowJoin MultiJoin Sliced Sessions Rank FirstRow Sort FirstWins spec \
    condition keys calls retracts emit output conversion is_by_key varying shape expiry types grid time shift gap_ms width \
    order later_wins limit with_number identity refusal";

/// For a signature: a hash of the fields that later rules have set, or nothing.
pub fn novelty(operator: &Operator) -> String {
    fn collect(value: &Value, depth: usize, novel: &mut String) {
        for (key, value) in value.as_object().into_iter().flatten() {
            if !WORDED.split_whitespace().any(|word| word == key) {
                *novel += &if is_default(value) { String::new() } else { format!("{key}={value}") };
            } else if depth == 0 || key == "spec" {
                collect(value, depth + 1, novel);
            }
        }
    }
    fn is_default(value: &Value) -> bool {
        match value {
            Value::Array(items) => items.iter().all(|item| !item.is_number() && is_default(item)),
            other => other.is_null() || *other == false,
        }
    }
    let mut novel = String::new();
    collect(&of_state(operator), 0, &mut novel);
    if !operator.routing().has_all_keys() {
        novel += &format!("routing={}", serde_json::to_value(operator.routing()).unwrap_or_default());
    }
    if novel.is_empty() { novel } else { format!(" in form {:08x}", stable_hash(&novel) as u32) }
}

fn of_state(spec: &impl Serialize) -> Value {
    fn strip(value: &mut Value) {
        match value {
            Value::Array(items) => items.iter_mut().for_each(strip),
            Value::Object(fields) => {
                fields.retain(|key, _| !NOT_OF_STATE.contains(&&**key));
                fields.values_mut().for_each(strip);
            }
            _ => {}
        }
    }
    let mut value = serde_json::to_value(spec).unwrap_or_default();
    strip(&mut value);
    value
}

#[derive(Default)]
pub struct Terms {
    /// Set if a row that `CAST` has refused may be retracted, or one that it would refuse.
    pub tells_casts_apart: bool,
    numbers: HashMap<String, Term>,
    /// For those that an expression computes: it, and the terms of its operands.
    computed: HashMap<Term, (Expr, Vec<Term>)>,
    /// The columns that joins have added on the way to the node at hand.
    joined: BTreeSet<Term>,
}

impl Terms {
    pub fn of(&mut self, key: String) -> Term {
        let next = self.numbers.len();
        *self.numbers.entry(key).or_insert(next)
    }

    pub fn expr(&mut self, expr: &Expr, columns: &[Term]) -> Term {
        let operands: Vec<Term> = expr.children().iter().map(|one| self.expr(one, columns)).collect();
        let term = self.of(match &expr.kind {
            ExprKind::Column(at) => return columns.get(*at).copied().unwrap_or(Term::MAX),
            ExprKind::Literal(_) => of_state(expr).to_string(),
            // By name, since a table's row may gain fields.
            ExprKind::Field(row, at) => match &row.ty {
                Type::Row(fields) => format!("field {:?} {operands:?}", fields.get(*at).map(|one| &one.name)),
                _ => format!("field {at} {operands:?}"),
            },
            // They differ only for a row that has failed the job, and so is in no state.
            ExprKind::Call("TRY_CAST", _) if !self.tells_casts_apart => {
                format!("call CAST {operands:?} {}", expr.ty)
            }
            ExprKind::Call(name, _) => format!("call {name} {operands:?} {}", expr.ty),
        });
        // The later plan's expression stays, since only its terms are computed again.
        self.computed.insert(term, (expr.clone(), operands));
        term
    }

    fn all(&mut self, exprs: &[Expr], columns: &[Term]) -> Vec<Term> {
        exprs.iter().map(|expr| self.expr(expr, columns)).collect()
    }

    /// Whether a term is `part`, or is computed from it.
    pub fn reads(&self, term: Term, part: Term) -> bool {
        term == part
            || self
                .computed
                .get(&term)
                .is_some_and(|(_, operands)| operands.iter().any(|one| self.reads(*one, part)))
    }

    /// An expression for a term over the columns that `given` has, if they decide it.
    pub fn over(&self, term: Term, given: &dyn Fn(Term) -> Option<Expr>) -> Option<Expr> {
        given(term).or_else(|| {
            let (expr, operands) = self.computed.get(&term)?;
            let mut operands =
                operands.iter().map(|one| self.over(*one, given)).collect::<Option<Vec<_>>>()?;
            let kind = match &expr.kind {
                ExprKind::Field(_, at) => ExprKind::Field(Box::new(operands.pop()?), *at),
                ExprKind::Call(name, _) => ExprKind::Call(name, operands),
                leaf => leaf.clone(),
            };
            Some(Expr { kind, ty: expr.ty.clone() }).filter(Expr::is_deterministic)
        })
    }
}

/// The rows of a table or a state that pass some conditions. A union has several branches.
#[derive(Clone, Debug)]
pub struct Branch {
    pub base: Term,
    pub filters: Vec<Term>,
    /// The conditions that an earlier edit has put on a state's output. Stored rows further on may not pass them.
    pub guards: Vec<Term>,
}

impl Branch {
    pub fn conditions(&self) -> impl Iterator<Item = Term> + Clone {
        self.filters.iter().chain(&self.guards).copied()
    }

    pub fn key(&self) -> (Term, BTreeSet<Term>) {
        (self.base, self.filters.iter().copied().collect())
    }
}

/// A node, apart from the rows that reach it.
pub struct Shape {
    pub columns: Vec<Term>,
    /// The conditions that it tests.
    pub filters: Vec<Term>,
    /// What it does with which columns. Equal layouts can read each other's state.
    pub layout: Term,
}

/// The aggregate calls of an operator that has any, or could.
pub fn calls(operator: &Operator) -> Option<&[Call]> {
    match operator {
        Operator::Group { spec, .. } => Some(&spec.calls),
        Operator::Sliced(spec) | Operator::CountingDistinct(spec) => Some(&spec.calls),
        Operator::Sessions(spec) => spec.calls.as_deref(),
        _ => None,
    }
}

/// All that decides the state of an operator with aggregates, but for those. `input` has the terms of its columns.
pub fn frame(operator: &Operator, keys: usize, input: &[Term]) -> Option<String> {
    let mut operator = operator.clone();
    let (calls, output) = operator.calls_mut().filter(|(calls, _)| !calls.is_empty())?;
    calls.clear();
    output.truncate(keys);
    let time = match &mut operator {
        Operator::Sliced(spec) | Operator::CountingDistinct(spec) => spec.time.take(),
        Operator::Sessions(spec) => (!spec.is_processing_time).then_some(std::mem::take(&mut spec.time)),
        _ => None,
    };
    Some(format!("{} {:?} {:?}", of_state(&operator), input.get(..keys), time.map(|at| input.get(at))))
}

/// For a join, whether the rows of each side are emitted without a match.
pub fn outer(operator: &Operator) -> Option<[bool; 2]> {
    match operator {
        Operator::Join { spec, .. } | Operator::ClockedJoin { spec, .. } => Some(spec.shape.outer),
        // A filter before the versions uncovers earlier ones, so it is none on the output.
        Operator::TemporalJoin { .. } => Some([true, false]),
        Operator::WindowJoin { spec, .. } => Some(spec.shape.outer),
        Operator::MultiJoin(_) => Some([false; 2]),
        _ => None,
    }
}

impl Terms {
    /// The shapes of all nodes. `sources` has a term for each table that is scanned.
    pub fn shapes(&mut self, plan: &StoredPlan, sources: &[Term]) -> Vec<Shape> {
        let mut shapes: Vec<Shape> = Vec::new();
        let mut joined: Vec<BTreeSet<Term>> = Vec::new();
        for (node, inputs) in &plan.nodes {
            self.joined = inputs.iter().flat_map(|input| &joined[*input]).copied().collect();
            let types: Vec<_> = inputs.iter().map(|input| &plan.nodes[*input].0.types).collect();
            let inputs: Vec<&[Term]> = inputs.iter().map(|input| &shapes[*input].columns[..]).collect();
            let (mut columns, mut filters) =
                (inputs.first().map_or_else(Vec::new, |first| first.to_vec()), Vec::new());
            let step = match &node.step {
                Step::Scan(table) => {
                    let column = |name| self.of(format!("column {name:?} of {}", sources[*table]));
                    columns = node.names.iter().map(column).collect();
                    sources[*table].into()
                }
                Step::Calc { filter, project } => {
                    (filters, columns) = (self.all(filter, &columns), self.all(project, &columns));
                    of_state(&(&filters, &columns))
                }
                Step::Union => {
                    for (at, column) in columns.iter_mut().enumerate() {
                        let all: Vec<_> = inputs.iter().map(|input| input.get(at)).collect();
                        if all.iter().any(|other| *other != all[0]) {
                            *column = self.of(format!("union {all:?}"));
                        }
                    }
                    Value::Null
                }
                Step::LoadedLookup(table, join) | Step::KeyLookup(table, join) => {
                    self.looked_up(&plan.tables.lookups[*table].name, join, &mut columns)
                }
                Step::Stateful { spec, keys, .. } => {
                    self.stateful((spec, *keys), &inputs, (&mut columns, &mut filters))
                }
                Step::Unnest(step) => {
                    columns.pop();
                    of_state(step)
                }
                Step::Sink(table) => plan.tables.sinks[*table].name.clone().into(),
                Step::Assign(_) | Step::Prefilter(_) | Step::Upserts(_) | Step::Recode(_) => {
                    of_state(&node.step)
                }
                other => {
                    columns.clear();
                    of_state(other)
                }
            };
            let step = if self.tells_casts_apart {
                step.to_string()
            } else {
                step.to_string().replace("\"TRY_CAST\"", "\"CAST\"")
            };
            let layout = self.of(format!("{} {step} {inputs:?} {types:?}", node.kind));
            // Others, such as the bounds of a window, do not depend on the columns that only pass by.
            let own = match &node.step {
                Step::Assign(assign) => self.of(format!(
                    "window {} {:?}",
                    of_state(&(assign.grid, assign.shift)),
                    columns.get(assign.time)
                )),
                _ => layout,
            };
            let passed = columns.len().min(node.types.len());
            columns.truncate(passed);
            columns.extend((0..node.types.len() - passed).map(|at| self.of(format!("result {at} of {own}"))));
            shapes.push(Shape { columns, filters, layout });
            joined.push(std::mem::take(&mut self.joined));
        }
        shapes
    }

    /// The argument of an aggregate without the `CASE` by which its filter guards it if it can fail.
    fn unguarded(&self, argument: Term, filter: Option<Term>) -> Term {
        match self.computed.get(&argument).map(|(expr, operands)| (expr.as_call(), &operands[..])) {
            Some((Some(("CASE", [_, _, other])), [guard, value, _]))
                if other.is_null() && Some(*guard) == filter =>
            {
                *value
            }
            _ => argument,
        }
    }

    /// Adds the columns of a join's next input. They differ from those of an earlier join with the same table.
    fn append(&mut self, columns: &mut Vec<Term>, own: Vec<Term>) {
        let earlier = BTreeSet::from_iter(columns.iter().chain(&self.joined).copied());
        for mut term in own {
            while earlier.contains(&term) {
                term = self.of(format!("{term} again"));
            }
            columns.push(term);
            self.joined.insert(term);
        }
    }

    /// Adds the table's columns. Returns what decides the join's rows.
    fn looked_up(&mut self, table: &str, join: &LookedUp, columns: &mut Vec<Term>) -> Value {
        let keys = columns.iter().take(join.shape.keys()).copied().collect::<Vec<_>>();
        let names = join.stages.first().map(|first| first.names.clone());
        let names =
            names.unwrap_or_else(|| (0..join.shape.types[1].len()).map(|at| at.to_string()).collect());
        let mut right: Vec<Term> =
            names.iter().map(|name| self.of(format!("column {name:?} of {table:?} at {keys:?}"))).collect();
        let mut filters = Vec::new();
        for stage in &join.stages {
            filters.extend(self.all(&stage.filter, &right));
            right = self.all(&stage.project, &right);
        }
        // A table that is loaded whole has its keys first.
        let compared: Vec<Term> =
            right.drain(..right.len().saturating_sub(join.shape.types[1].len())).collect();
        self.append(columns, right);
        filters.extend(self.all(join.condition.as_slice(), columns));
        of_state(&(table, keys, compared, &join.columns, join.shape.outer, filters))
    }

    fn stateful(
        &mut self,
        (operator, keys): (&Operator, usize),
        inputs: &[&[Term]],
        (columns, filters): (&mut Vec<Term>, &mut Vec<Term>),
    ) -> Value {
        let mut operator = operator.clone();
        // It depends on the files that exist now, and either way reads the same state.
        if let Operator::TemporalJoin { spec, .. } = &mut operator {
            spec.only_newer = false;
        }
        if let Some(calls) = calls(&operator) {
            let input = columns.clone();
            columns.truncate(keys);
            for Call { function, argument, is_distinct, filter, .. } in calls {
                let [argument, filter] = [argument, filter].map(|column| input.get((*column)?).copied());
                let read = [argument.map(|argument| self.unguarded(argument, filter)), filter];
                let call =
                    format!("{function:?} {is_distinct} {read:?} by {:?}", &input[..keys.min(input.len())]);
                columns.push(self.of(call));
            }
        } else if let Some(outer) = outer(&operator) {
            // A join may read one table twice.
            for (side, input) in inputs.iter().enumerate().skip(1) {
                let own = input.iter().map(|term| self.of(format!("{term} of side {side}"))).collect();
                self.append(columns, own);
            }
            if let Operator::Join { condition, .. } | Operator::WindowJoin { condition, .. } = &mut operator
                && let Some(condition) = condition.take_if(|_| outer == [false; 2])
            {
                *filters = self.all(&conjuncts(&condition), columns);
            }
        } else if let Operator::Rank(spec) = &operator {
            columns.truncate(spec.width);
        } else if let Operator::Over(plan) = &operator {
            columns.truncate(plan.spec.width);
        } else if let Operator::Match(_) = &operator {
            columns.truncate(keys);
        }
        of_state(&operator)
    }

    /// The rows of a node, given those of its inputs.
    pub fn rows(&mut self, node: &StoredNode, shape: &Shape, inputs: &[&[Branch]]) -> Vec<Branch> {
        let mut branches = inputs.concat();
        match &node.step {
            Step::Calc { .. } => branches.iter_mut().for_each(|branch| branch.filters.extend(&shape.filters)),
            Step::Union | Step::Upserts(_) | Step::Sink(_) => {}
            Step::Assign(_)
            | Step::Prefilter(_)
            | Step::Unnest(_)
            | Step::Recode(_)
            | Step::LoadedLookup(..)
            | Step::KeyLookup(..) => {
                // Columns that only pass by do not change its rows.
                let step = match &node.step {
                    Step::Assign(_) => shape.columns.last().copied().unwrap_or_default(),
                    _ => shape.layout,
                };
                branches
                    .iter_mut()
                    .for_each(|branch| branch.base = self.of(format!("{step} over {}", branch.base)));
            }
            _ => {
                let inputs: Vec<Vec<_>> =
                    inputs.iter().map(|input| input.iter().map(Branch::key).collect()).collect();
                let base = self.of(format!("{} over {inputs:?}", shape.layout));
                branches = vec![Branch { base, filters: shape.filters.clone(), guards: Vec::new() }];
            }
        }
        branches
    }
}
