//! A node of the physical plan.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::{Mutex, PoisonError};

use flott_expr::{Expr, ExprKind};
use flott_table::changelog::Recode;
use flott_table::join::Prefilter;
use flott_table::state::Ttl;
use flott_table::upserts::Upserts;
use flott_table::window::Assign;
use flott_types::Type;
use flott_types::connector::Changelog;
use serde::{Deserialize, Deserializer, Serialize};

use super::drift::Drift;
use super::keys::{Key, projected};
use super::operator::Operator;
use super::sorted_maps;
use super::steps::{Batch, HashJoin, LookedUp, UnnestStep};
use crate::exprs::{ExprExt, all_of};
use crate::logical::{ReuseId, StreamStep};
use crate::lookup::LookupTable;
use crate::settings::PlannerSettings;
use crate::table::{Sink, Source};

/// A longer column name is cut and ends with a hash, so names do not grow with the depth of the plan.
const NAME_BYTES_MAX: usize = 80;

/// Stored plans hold these names. There, tables are positions.
#[derive(Clone, Serialize, Deserialize)]
pub enum Step<Read = Rc<Source>, Asked = Rc<LookupTable>, Written = Sink> {
    Scan(Read),
    /// Becomes part of its join.
    Lookup(Asked),
    Values(Vec<Vec<Expr>>),
    Calc {
        filter: Vec<Expr>,
        project: Vec<Expr>,
    },
    Union,
    Assign(Assign),
    /// A lookup join with a table that is loaded once.
    LoadedLookup(Asked, LookedUp),
    /// A lookup join that asks a server.
    KeyLookup(Asked, LookedUp),
    /// Changes no result, so snapshots do not describe it.
    Prefilter(Prefilter),
    /// Its inputs are partitioned by their first `keys` columns.
    Stateful {
        spec: Operator,
        keys: usize,
        state: State,
    },
    Batch(Batch),
    HashJoin(HashJoin),
    Upserts(Upserts),
    Sink(Written),
    Unnest(UnnestStep),
    Recode(Recode),
    Stream(StreamStep),
}

impl<Read, Asked, Written> Step<Read, Asked, Written> {
    /// The same step with its table in another form.
    pub fn with_tables<R, A, W>(
        &self,
        read: impl FnOnce(&Read) -> R,
        asked: impl FnOnce(&Asked) -> A,
        written: impl FnOnce(&Written) -> W,
    ) -> Step<R, A, W> {
        match self {
            Step::Scan(table) => Step::Scan(read(table)),
            Step::Lookup(table) => Step::Lookup(asked(table)),
            Step::Values(rows) => Step::Values(rows.clone()),
            Step::Calc { filter, project } => Step::Calc { filter: filter.clone(), project: project.clone() },
            Step::Union => Step::Union,
            Step::Assign(step) => Step::Assign(*step),
            Step::LoadedLookup(table, join) => Step::LoadedLookup(asked(table), join.clone()),
            Step::KeyLookup(table, join) => Step::KeyLookup(asked(table), join.clone()),
            Step::Prefilter(step) => Step::Prefilter(step.clone()),
            Step::Stateful { spec, keys, state } => {
                Step::Stateful { spec: spec.clone(), keys: *keys, state: *state }
            }
            Step::Batch(step) => Step::Batch(step.clone()),
            Step::HashJoin(step) => Step::HashJoin(step.clone()),
            Step::Upserts(step) => Step::Upserts(step.clone()),
            Step::Unnest(step) => Step::Unnest(step.clone()),
            Step::Recode(step) => Step::Recode(step.clone()),
            Step::Stream(step) => Step::Stream(step.clone()),
            Step::Sink(table) => Step::Sink(written(table)),
        }
    }
}

/// One of the few fixed texts of plans. The alias keeps serde from borrowing it from its input.
type Words = &'static str;

/// Each different text is kept for the life of the process.
fn words<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Words, D::Error> {
    static KNOWN: Mutex<BTreeSet<Words>> = Mutex::new(BTreeSet::new());
    let text = String::deserialize(deserializer)?;
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    let words = known.get(&*text).copied().unwrap_or_else(|| text.leak());
    known.insert(words);
    Ok(words)
}

/// What an operator stores.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct State {
    #[serde(deserialize_with = "words")]
    pub contents: Words,
    pub bound: Bound,
}

/// What limits the size of a state.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum Bound {
    Constant,
    Time,
    Input,
}

impl State {
    pub fn new(contents: &'static str, expires: bool) -> Self {
        State { contents, bound: if expires { Bound::Time } else { Bound::Input } }
    }

    pub fn constant(contents: &'static str) -> Self {
        State { contents, bound: Bound::Constant }
    }
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Node<S = Step> {
    pub step: S,
    /// Empty in a finished plan, which is a graph.
    #[serde(skip, default = "Vec::new")]
    pub inputs: Vec<Node<S>>,
    #[serde(deserialize_with = "words")]
    pub kind: Words,
    /// For EXPLAIN. Snapshots without a plan hold it to recognize a changed query, so the wording is frozen.
    pub detail: String,
    /// What each column is computed from.
    pub names: Vec<String>,
    pub types: Vec<Type>,
    pub changelog: Changelog,
    pub is_bounded: bool,
    pub keys: Vec<Key>,
    pub drift: Drift,
    /// Whether a scan, calc or lookup stores its live rows, to retract them as they were.
    pub remembers: bool,
    /// Whether a join tests retractions with a condition that is not deterministic.
    pub retests: bool,
    /// Set if any so many rows of its input are enough.
    pub limit: Option<u64>,
    /// From a `STATE_TTL` hint, for each input. The session's time to live applies to the others.
    pub ttl: [Option<i64>; 2],
    /// An estimate of its rows, if its input ends.
    pub rows: Option<f64>,
    /// Where the query asks for it. Only a new plan knows.
    #[serde(skip)]
    pub place: Option<flott_syntax::Span>,
    /// Whether a reader of a scan needs the metadata of each retraction, which remembering would replace.
    #[serde(skip)]
    pub keeps_metadata: bool,
    /// Set for the copies of a calc that must become one node.
    #[serde(skip)]
    pub reuse: Option<ReuseId>,
}

pub fn shorten(mut text: String, bytes: usize) -> String {
    if text.len() > bytes {
        let hash = flott_dataflow::key::stable_hash(&text);
        text.truncate(text.floor_char_boundary(bytes - 20));
        text += &format!("..#{hash:016x}");
    }
    text
}

/// The column names of a join. They identify columns in snapshots, so those of different inputs must differ.
pub fn joined_names<'a>(inputs: impl IntoIterator<Item = &'a Node>) -> Vec<String> {
    let mut inputs = inputs.into_iter();
    let mut names = inputs.next().map(|first| first.names.clone()).unwrap_or_default();
    let mut taken = BTreeSet::from_iter(names.iter().cloned());
    for mut name in inputs.flat_map(|input| input.names.iter().cloned()) {
        while !taken.insert(name.clone()) {
            name.push('\'');
        }
        names.push(name);
    }
    names
}

impl<S> Node<S> {
    pub fn retracts(&self) -> bool {
        self.changelog != Changelog::Append
    }

    /// A copy of a node of a finished plan.
    pub fn with_step<T>(&self, step: T) -> Node<T> {
        let &Node { kind, changelog, is_bounded, remembers, retests, limit, ttl, rows, .. } = self;
        let (detail, names, types) = (self.detail.clone(), self.names.clone(), self.types.clone());
        let (inputs, keys, drift) = (Vec::new(), self.keys.clone(), self.drift.clone());
        Node {
            step,
            inputs,
            kind,
            detail,
            names,
            types,
            changelog,
            is_bounded,
            keys,
            drift,
            remembers,
            retests,
            limit,
            ttl,
            rows,
            place: self.place,
            keeps_metadata: self.keeps_metadata,
            reuse: None,
        }
    }
}

impl Node {
    /// A node with the columns and changelog of its inputs.
    pub fn new(kind: &'static str, detail: String, step: Step, inputs: Vec<Node>) -> Self {
        Node {
            step,
            kind,
            detail,
            names: inputs.iter().flat_map(|input| input.names.clone()).collect(),
            types: inputs.iter().flat_map(|input| input.types.clone()).collect(),
            changelog: inputs.iter().map(|input| input.changelog).max().unwrap_or(Changelog::Append),
            is_bounded: inputs.iter().all(|input| input.is_bounded),
            keys: Vec::new(),
            drift: Drift::default(),
            remembers: false,
            retests: false,
            limit: None,
            ttl: [None; 2],
            rows: None,
            place: None,
            keeps_metadata: false,
            reuse: None,
            inputs,
        }
    }

    pub fn state(&self) -> Option<State> {
        match &self.step {
            Step::Stateful { state, .. } => Some(*state),
            Step::Scan(source) if self.remembers && source.is_exact() => {
                Some(State::new("the metadata of each live row", false))
            }
            Step::Scan(_) if self.remembers => Some(State::new("the live row of each primary key", false)),
            _ => self.remembers.then(|| State::new("the results for all live rows", false)),
        }
    }

    pub fn ttl(&self, settings: &PlannerSettings) -> Ttl {
        let usual = i64::try_from(settings.state_ttl.as_millis()).unwrap_or(i64::MAX);
        Ttl(self.ttl.map(|hinted| if settings.is_batch { 0 } else { hinted.unwrap_or(usual) }))
    }

    pub fn is_constant(&self, column: usize) -> bool {
        matches!(&self.step, Step::Calc { project, .. } if matches!(project[column].kind, ExprKind::Literal(_)))
    }

    /// Filters and projects, merging with a calc below.
    pub fn calc(mut self, filter: Vec<Expr>, project: Vec<Expr>) -> Self {
        if filter.is_empty() && project.iter().map(Expr::as_column).eq((0..self.types.len()).map(Some)) {
            return self;
        }
        if let Step::Calc { filter: first, project: below } = &self.step
            && self.reuse.is_none()
            && filter.iter().chain(&project).all(|expr| expr.can_inline(below))
        {
            let inlined = |expr: &Expr| sorted_maps::narrowed(expr.inline(below));
            let filter = first.iter().cloned().chain(filter.iter().map(inlined)).collect();
            let project = project.iter().map(inlined).collect();
            return self.inputs.remove(0).calc(filter, project);
        }
        let name = |expr: &Expr| {
            expr.as_column()
                .map_or_else(|| shorten(expr.show(&self.names), NAME_BYTES_MAX), |at| self.names[at].clone())
        };
        let (names, types): (Vec<_>, _) = project.iter().map(|expr| (name(expr), expr.ty.clone())).unzip();
        let condition =
            all_of(&filter).map_or_else(String::new, |all| format!(", where=[{}]", all.show(&self.names)));
        let detail = format!("select=[{}]{condition}", names.join(", "));
        let (keys, drift) = (projected(&self.keys, &project), Drift::of_calc(&self, &filter, &project));
        Node {
            names,
            types,
            keys,
            drift,
            ..Node::new("Calc", detail, Step::Calc { filter, project }, vec![self])
        }
    }

    pub fn columns(&self) -> Vec<Expr> {
        self.types.iter().enumerate().map(|(at, ty)| Expr::column(at, ty.clone())).collect()
    }

    /// Picks columns by position.
    pub fn select(self, columns: impl IntoIterator<Item = usize>) -> Self {
        let project = columns.into_iter().map(|at| Expr::column(at, self.types[at].clone())).collect();
        self.calc(Vec::new(), project)
    }

    /// The same, with their maps sorted.
    pub fn select_sorted(self, columns: &[usize]) -> Self {
        let column = |at: &usize| sorted_maps::sorted(Expr::column(*at, self.types[*at].clone()));
        let project = columns.iter().map(column).collect();
        self.calc(Vec::new(), project)
    }
}
