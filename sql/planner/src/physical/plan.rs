//! The finished plan: a graph in which equal subtrees are one node.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::Duration;

use flott_dataflow::api::ChangeStream;
use flott_expr::Expr;
use flott_schema::config::format_duration;
use flott_schema::{Error, ErrorCode, Result};
use flott_syntax::Span;
use flott_table::aggregate::Call;
use flott_table::state::{Emit, Routing};
use flott_table::stateful::Inherited;
use flott_types::connector::{Changelog, ScanRequest, TableInfo};
use flott_types::{Column, Type};

use super::lower::Lowering;
use super::node::{Bound, Node, Step};
use super::operator::Operator;
use super::slots::Slots;
use super::stored::Tables;
use crate::exprs::{all_of, unique_name};
use crate::former::Feature;
use crate::logical::Rel;
use crate::settings::PlannerSettings;
use crate::table::Sink;

#[derive(Default)]
pub struct Plan {
    /// Each node with the positions of its inputs, which come before it.
    pub(super) nodes: Vec<(Node, Vec<usize>)>,
    pub(super) roots: Vec<usize>,
    /// See [`Plan::as_part`].
    pub(super) is_part: bool,
    /// See [`Plan::in_program`].
    pub(super) is_in_program: bool,
    pub(super) settings: PlannerSettings,
    /// What scans were told of the rows that are needed. It changes no result, so snapshots do not describe it.
    pub(super) pushed: BTreeMap<usize, String>,
    pub(super) columns: Vec<Column>,
    /// For each node. After an edit they are those under which the snapshot holds the state.
    pub(super) uids: Vec<String>,
    /// Conditions on the output of nodes whose state is older than a filter before them.
    pub(super) guards: BTreeMap<usize, Vec<Expr>>,
    /// For a table that several statements write or once wrote: the uid under which its merged changes wait.
    pub(super) writers: BTreeMap<String, String>,
    /// For aggregates that were edited.
    pub(super) slots: BTreeMap<usize, Slots>,
    /// Whether state or tables may have rows that another query has computed.
    pub(super) is_edited: bool,
    /// For each `INSERT`: where its script has it, if errors are to say so.
    pub(super) lines: Vec<String>,
    /// What stateful nodes may find in the snapshot from which the job starts.
    pub(super) inherited: BTreeMap<usize, Inherited>,
    pub(super) statement: String,
    pub(crate) tables: Tables,
    /// Set if the plan is one part of a DataStream job.
    pub(super) streams: Option<Streams>,
}

/// Builds the scan of a table that is a DataStream, and gives `None` for any other.
pub type Streams = Box<dyn Fn(&TableInfo, &ScanRequest) -> Option<Result<ChangeStream>>>;

pub(super) fn describe<S>(node: &Node<S>) -> String {
    format!("{}({})", node.kind, node.detail)
}

/// Applies the rules for physical nodes, from the leaves up.
fn rewritten(mut node: Node, settings: &PlannerSettings) -> Node {
    node.inputs =
        std::mem::take(&mut node.inputs).into_iter().map(|input| rewritten(input, settings)).collect();
    let rules =
        [super::batch::rewrite, super::updates::rewrite, super::sets::rewrite, super::lifetimes::rewrite];
    rules.into_iter().fold(node, |node, rule| rule(node, settings))
}

impl Plan {
    pub(crate) fn of_query(rel: &Rel, settings: &PlannerSettings) -> Result<Self> {
        let mut columns: Vec<Column> = Vec::new();
        for field in &rel.fields {
            let name = unique_name(&field.name, |name| columns.iter().any(|other| other.name == name));
            columns.push(Column::new(name, field.ty.clone()));
        }
        let root = Lowering::run(rel, settings, |lowering| lowering.input(rel, &rel.columns()))?;
        Ok(Plan { columns, ..Plan::new(vec![root], settings) })
    }

    pub(crate) fn of_inserts(inserts: Vec<(Sink, Rel)>, settings: &PlannerSettings) -> Result<Self> {
        let roots = inserts
            .into_iter()
            .map(|(sink, rel)| Lowering::run(&rel, settings, |lowering| lowering.sink(sink, &rel)));
        Ok(Plan::new(roots.collect::<Result<_>>()?, settings))
    }

    fn new(roots: Vec<Node>, settings: &PlannerSettings) -> Self {
        let mut plan = Plan { settings: settings.clone(), ..Plan::default() };
        let roots = roots.into_iter().map(|root| rewritten(root, settings)).collect();
        plan.roots = if settings.has(Feature::StrictHints) {
            plan.add_all(roots)
        } else {
            plan.add_all_despite_hints(roots)
        };
        plan.push_down();
        Plan { uids: plan.own_uids(), ..plan }
    }

    /// Sets a digest of the statement and of what it uses. A restore with the same one runs this plan again.
    #[must_use]
    pub fn of_statement(self, digest: &str) -> Self {
        Plan { statement: digest.into(), ..self }
    }

    /// Makes the plan a part of a job that has other operators. Each uid then begins with the name of a sink.
    #[must_use]
    pub fn as_part(mut self) -> Self {
        self.is_part = true;
        let name = self.sink_names().min().unwrap_or("result").to_string();
        let sinks = Vec::from_iter(self.sink_names().map(|sink| format!("{sink}/")));
        for ((node, _), uid) in self.nodes.iter().zip(&mut self.uids) {
            if matches!(node.step, Step::Scan(_)) || !sinks.iter().any(|sink| uid.starts_with(sink)) {
                *uid = format!("{name}/{uid}");
            }
        }
        self
    }

    #[must_use]
    pub fn reading(self, streams: Streams) -> Self {
        Plan { streams: Some(streams), ..self }
    }

    pub fn sink_names(&self) -> impl Iterator<Item = &str> {
        self.nodes.iter().filter_map(|(node, _)| match &node.step {
            Step::Sink(sink) => Some(&*sink.info.name),
            _ => None,
        })
    }

    /// Whether rows wait for the end of their input to be sorted, while watermarks pass them.
    pub fn sorts_at_end(&self) -> bool {
        self.nodes.iter().any(|(node, _)| node.kind == "Sort" && node.is_bounded)
    }

    /// Whether it scans a table of this connector.
    pub fn reads_from(&self, connector: &str) -> bool {
        self.nodes.iter().any(|(node, _)| match &node.step {
            Step::Scan(source) => source.info.options.get("connector").is_some_and(|name| name == connector),
            _ => false,
        })
    }

    /// For each input of a node whose state would grow with it, how long its rows live.
    fn lifetimes(&self, at: usize) -> Vec<Option<i64>> {
        let (node, inputs) = &self.nodes[at];
        let ttl = match node.kind {
            "Sort" | "Materialize" | "Match" => Default::default(),
            _ => node.ttl(&self.settings),
        };
        (0..inputs.len().max(1)).map(|input| ttl.of(input)).collect()
    }

    /// Whether the rows of an input that does not end never expire in a node.
    fn keeps_endless_input(&self, at: usize) -> bool {
        let (node, inputs) = &self.nodes[at];
        let ends = |side: usize| inputs.get(side).is_some_and(|input| self.nodes[*input].0.is_bounded);
        !node.is_bounded
            && self.lifetimes(at).iter().enumerate().any(|(side, ms)| ms.is_none() && !ends(side))
    }

    /// The columns of a query; none for inserts.
    pub fn columns(&self) -> &[Column] {
        &self.columns
    }

    pub fn changelog(&self) -> Changelog {
        self.roots.iter().map(|root| self.nodes[*root].0.changelog).max().unwrap_or(Changelog::Append)
    }

    pub fn is_bounded(&self) -> bool {
        self.nodes.iter().all(|(node, _)| node.is_bounded)
    }

    /// Whether a sink of this connector never sees the end of its input.
    pub fn writes_endlessly_to(&self, connector: &str) -> bool {
        self.nodes.iter().any(|(node, _)| match &node.step {
            Step::Sink(sink) => {
                !node.is_bounded && sink.info.options.get("connector").is_some_and(|name| name == connector)
            }
            _ => false,
        })
    }

    /// What the user should know before the job starts.
    pub fn warnings(&self) -> Vec<String> {
        self.placed_warnings().into_iter().map(|(_, warning)| warning.to_string()).collect()
    }

    /// Where the query asks for a node. A helper of an operator has the place of its reader.
    fn place(&self, at: usize) -> Option<Span> {
        let reader = |at: &usize| self.readers(*at).next().map(|(reader, _)| reader);
        std::iter::successors(Some(at), reader).find_map(|at| self.nodes[at].0.place)
    }

    /// The warnings, each with the part of the query that causes it.
    pub fn placed_warnings(&self) -> Vec<(Option<Span>, Error)> {
        let remedy = match self.settings.state_ttl.is_zero() {
            true => {
                "see docs/book/sql.md for the queries whose state expires, or SET 'table.exec.state.ttl' if results may forget the rows of idle keys"
            }
            false => {
                "'table.exec.state.ttl' does not apply to all state, such as the outer values that some subqueries compare: see docs/book/sql-state.md"
            }
        };
        let caution = |text: String| ErrorCode::Caution.error(text);
        let warnings = |(at, (node, _)): (usize, &(Node, _))| {
            let is_endless = self.keeps_endless_input(at);
            let grows = node.state().filter(|state| state.bound == Bound::Input && is_endless).map(|state| {
                let remedy = if node.kind == "Match" {
                    "give the pattern a WITHIN, and use LAST in place of PREV"
                } else {
                    remedy
                };
                let part = if self.lifetimes(at).iter().any(Option::is_some) { "a part of " } else { "" };
                ErrorCode::UnboundedState
                    .error(format!(
                        "{}({}) keeps {part}{} forever, so its state can grow without end",
                        node.kind, node.detail, state.contents
                    ))
                    .about(node.kind)
                    .with_remedy(remedy)
            });
            let drifts = node.retests.then(|| format!(
                "the condition of {}({}) is not deterministic, so its retractions may not match the rows that they retract; move that part to the outer WHERE, or compute it in an inner SELECT",
                node.kind, node.detail
            ));
            grows.into_iter().chain(drifts.map(caution)).map(move |warning| (self.place(at), warning))
        };
        let stale = self
            .stale_rows()
            .chain(self.unmerged_tables())
            .chain(self.retracted_inputs())
            .chain(self.sinks_without_letters())
            .chain(self.unordered_journals())
            .chain(self.former_faults())
            .map(|text| (None, caution(text)));
        let claims = self.growing_claims(remedy).into_iter().map(|warning| (None, warning));
        self.nodes.iter().enumerate().flat_map(warnings).chain(claims).chain(stale).collect()
    }

    /// Whether windows that leave in no order may share a key of the sink.
    fn may_end_with_older_window(&self, sink: &Sink, input: usize) -> bool {
        let (key, rows) = (&sink.info.primary_key, &self.nodes[input].0);
        let has_time =
            key.iter().any(|at| matches!(rows.types[*at], Type::Timestamp(_) | Type::TimestampLtz(_)));
        if self.settings.is_batch
            || key.is_empty()
            || has_time
            || rows.keys.iter().any(|own| own.is_within(key))
        {
            return false;
        }
        let mut is_read = Vec::from_iter((0..=input).map(|at| at == input));
        (0..=input).rev().any(|at| {
            let (node, inputs) = &self.nodes[at];
            if is_read[at] {
                inputs.iter().for_each(|input| is_read[*input] = true);
            }
            is_read[at]
                && matches!(&node.step, Step::Stateful { spec, .. }
                    if matches!(spec.emit(), Some(Emit::AtWatermark { routing: Routing::ALL_KEYS, .. })))
        })
    }

    /// Where the stored plan of 0.1.2 or earlier can give wrong rows. Its state does not fit the operators that cannot.
    fn former_faults(&self) -> impl Iterator<Item = String> {
        let is_inexact = |call: &&Call| call.function.exact_for(&call.argument_type).is_some();
        let fault = move |(node, inputs): &(Node, Vec<usize>)| match &node.step {
            Step::Stateful { spec: Operator::Match(plan), .. } => Some(format!(
                "PATTERN ({}) can lose a match, or end it before the last row of {}",
                plan.sequence.text,
                plan.sequence.greedy_end()?.name
            )),
            Step::Sink(sink) if self.may_end_with_older_window(sink, inputs[0]) => Some(format!(
                "windows can overtake each other, so a row of table '{}' that several windows write can end with an older one",
                sink.info.name
            )),
            _ if node.is_bounded || self.settings.guards_changes() => None,
            Step::Stateful { spec: Operator::Group { spec, .. }, .. }
                if self.nodes[inputs[0]].0.retracts() =>
            {
                Some(format!(
                    "{} keeps an error for good once a NaN or a large value is retracted",
                    spec.calls.iter().find(is_inexact)?.text
                ))
            }
            Step::Scan(source)
                if source.is_exact() && !source.scan.shard_metadata().is_empty() && !node.keys.is_empty() =>
            {
                Some(format!(
                    "a row that moves between the shards of table '{}' can be lost",
                    source.info.name
                ))
            }
            _ => None,
        };
        self.nodes.iter().filter_map(fault).map(|fault| {
            format!("in the plan of an earlier release, {fault}; to rule that out, start without the snapshot and with empty tables")
        })
    }

    /// Tables under `FROM_CHANGELOG` that are read in no order.
    fn unordered_journals(&self) -> Vec<String> {
        let warning = |((node, _), is_journal): (&(Node, _), bool)| {
            let Step::Scan(source) = &node.step else { return None };
            (is_journal && !source.keeps_order()).then(|| format!(
                "the rows of table '{}' have no order, so in FROM_CHANGELOG a retraction can overtake its row; read the changes from Kafka or from files",
                source.info.name
            ))
        };
        self.nodes.iter().zip(self.journals()).filter_map(warning).collect()
    }

    /// Each node's keys, conditions and expressions, with the name that its operator has in the job graph.
    pub fn details(&self) -> impl Iterator<Item = (String, &str)> {
        self.nodes.iter().enumerate().map(|(at, (node, _))| (format!("{}[{at}]", node.kind), &*node.detail))
    }

    /// The operators as a tree, each with its changelog and its state.
    pub fn explain(&self) -> String {
        let (mut text, mut shown) = (String::new(), vec![false; self.nodes.len()]);
        let mut open: Vec<(usize, usize)> = self.roots.iter().rev().map(|root| (*root, 0)).collect();
        let merged = Vec::from_iter(self.merged_tables().into_iter().filter(|all| self.deletes(all)));
        let (links, own_scans) = (self.runtime_filters(), self.own_scans());
        while let Some((at, depth)) = open.pop() {
            let ((node, inputs), indent) = (&self.nodes[at], "  ".repeat(depth));
            if std::mem::replace(&mut shown[at], true) {
                _ = writeln!(text, "{indent}#{at} {} (shared)", node.kind);
                continue;
            }
            let kinds = match node.changelog {
                Changelog::Append => "I",
                Changelog::Upsert => "I,UA,D",
                Changelog::Retract => "I,UB,UA,D",
            };
            _ = write!(text, "{indent}#{at} {}({}) changelog=[{kinds}]", node.kind, node.detail);
            if let Some(pushed) = self.pushed.get(&at) {
                _ = write!(text, " pushed=[{pushed}]");
            }
            let filters = links.iter().flat_map(|link| {
                let own = link.scans.iter().filter(|(scan, _)| *scan == at);
                own.map(|(_, column)| format!("{} by #{}", node.names[*column], link.join))
            });
            if let filters @ [_, ..] = &Vec::from_iter(filters)[..] {
                _ = write!(text, " runtime-filters=[{}]", filters.join(", "));
            }
            if let Some(delivery) = self.describe_delivery(at) {
                _ = write!(text, " delivery=[{delivery}]");
            }
            if merged.iter().flatten().any(|(sink, _)| *sink == at) {
                text += " state=[its row of each key, since other statements write the table too]";
            }
            if own_scans.contains_key(&at) {
                text += " state=[its rows, until the job has scanned this table]";
            }
            if let Some(state) = node.state() {
                let (lifetimes, grows) = (self.lifetimes(at), self.keeps_endless_input(at));
                let lifetime = |ms: &Option<i64>| match ms {
                    Some(ms) => {
                        format!("expires after {}", format_duration(Duration::from_millis(*ms as u64)))
                    }
                    None => if grows { "UNBOUNDED" } else { "bounded by the input" }.into(),
                };
                let mut bounds: Vec<String> = match state.bound {
                    Bound::Constant => vec!["constant".into()],
                    Bound::Time if !self.settings.is_batch => vec!["bounded by time".into()],
                    _ => lifetimes.iter().map(lifetime).collect(),
                };
                bounds.dedup();
                _ = write!(text, " state=[{}; {}]", state.contents, bounds.join(" and "));
            }
            if let Some(guard) = self.guards.get(&at).and_then(|guard| all_of(guard)) {
                _ = write!(text, " where=[{}]", guard.show(&node.names));
            }
            text.push('\n');
            open.extend(inputs.iter().rev().map(|input| (*input, depth + 1)));
        }
        text
    }
}
