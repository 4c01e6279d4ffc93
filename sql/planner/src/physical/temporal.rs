//! Lowers joins with versioned tables.

use flott_expr::Expr;
use flott_schema::{Error, Result};
use flott_syntax::located;
use flott_table::join::{Shape, TemporalJoin};

use super::join::{show_condition, tested};
use super::keys::{Key, injected_column};
use super::lower::Lowering;
use super::node::{Node, State, Step, joined_names};
use super::operator::Operator;
use crate::exprs::{ExprExt, all_of, columns, intern, widened_column};
use crate::logical::{JoinKey, Joining, Op, Origin, Rel, Temporal};
use crate::settings::Revision;

fn reads_unordered_splits(rel: &Rel) -> bool {
    match &rel.op {
        Op::Scan(source) => source.scan.has_unordered_splits(),
        _ => rel.inputs.iter().any(reads_unordered_splits),
    }
}

/// The equalities, first one for each column of the versions' key, and the other conditions.
fn split(rel: &Rel, join: &Temporal) -> Result<(Vec<JoinKey>, Vec<Expr>)> {
    let (mut keys, mut rest, right) = (Vec::new(), join.on.clone(), &rel.inputs[1]);
    for column in &join.key {
        let is_column = |side: &Expr| {
            injected_column(side).or_else(|| widened_column(side)?.as_column()) == Some(*column)
        };
        let key_of = |(at, condition): (usize, &Expr)| {
            let key = Joining::of(&rel.inputs, std::slice::from_ref(condition)).keys.pop()?;
            is_column(&key.sides[1]).then_some((at, key))
        };
        let Some((at, key)) = rest.iter().enumerate().find_map(key_of) else {
            let names = Vec::from_iter(join.key.iter().map(|at| &*right.fields[*at].name));
            let message = format!(
                "a temporal join needs an equality with each column of the versioned table's key ({}); add one for '{}'",
                names.join(", "),
                right.fields[*column].name
            );
            return Err(located(rel.span, Error::user(message)));
        };
        keys.push(key);
        rest.remove(at);
    }
    let (further, rest): (Vec<Expr>, Vec<Expr>) = rest.into_iter().partition(|one| {
        !one.can_fail() && !Joining::of(&rel.inputs, std::slice::from_ref(one)).keys.is_empty()
    });
    keys.extend(Joining::of(&rel.inputs, &further).keys);
    Ok((keys, rest))
}

impl Lowering<'_> {
    /// The changes of a table as they come. A repaired delete would have the time of its row, and not its own.
    fn changes(&self, rel: &Rel, layout: Vec<Expr>, time: usize) -> Result<Node> {
        match &rel.op {
            Op::Calc { filter, project } if filter.is_empty() => {
                self.changes(&rel.inputs[0], layout.iter().map(|one| one.inline(project)).collect(), time)
            }
            Op::Scan(source) => {
                let scan = self.bare_scan(rel, source, &[]);
                let keeps_metadata = columns([&layout[time]]).last() >= Some(&source.info.columns.len());
                Ok(Node { remembers: false, keeps_metadata, ..scan }.calc(Vec::new(), layout))
            }
            _ => self.compute(rel, &[], &layout, false),
        }
    }

    pub(super) fn temporal_join(&self, rel: &Rel, join: &Temporal, needed: &[usize]) -> Result<Node> {
        let (keys, rest) = split(rel, join)?;
        let mut layouts = [0, 1].map(|side| Vec::from_iter(keys.iter().map(|key| key.sides[side].clone())));
        let times = [0, 1].map(|side| intern(&mut layouts[side], rel.inputs[side].column(join.times[side])));
        let positions = self.lay_out(&rel.inputs, &rest, needed, &mut layouts);
        let [rest, later] = &self.split_failing(rel, &rest, !join.is_outer, !join.is_outer);
        let left = self.input(&rel.inputs[0], &layouts[0])?;
        let right = match join.origin {
            Origin::Changes => self.changes(&rel.inputs[1], layouts[1].clone(), times[1])?,
            _ => self.input(&rel.inputs[1], &layouts[1])?,
        };
        let (names, types) = (joined_names([&left, &right]), [left.types.clone(), right.types.clone()]);
        let condition = all_of(rest).map(|all| all.remap(|at| positions[at]));
        // Flink drops a version that arrives after a newer one. Among files, that would depend on timing.
        let only_newer = join.origin == Origin::Deduplication { only_newer: true }
            && !(self.settings.revision >= Revision::ORDERS_VERSIONS
                && reads_unordered_splits(&rel.inputs[1]));
        let detail = format!(
            "type=[{}], on=[{}], time=[{}], versions=[{}{}]",
            if join.is_outer { "left" } else { "inner" },
            show_condition(&keys, &condition, &names, left.names.len()),
            left.names[times[0]],
            right.names[times[1]],
            if only_newer { ", ascending" } else { "" },
        );
        let shape = Shape {
            null_safe: keys.iter().map(|key| key.null_safe).collect(),
            types: types.clone(),
            outer: [join.is_outer, false],
            condition: None,
        };
        let retracts = [left.retracts(), right.retracts()];
        let contents = match retracts[0] {
            true => "the version of each key and of each live row",
            false => "the current version of each key",
        };
        let spec = Operator::TemporalJoin {
            spec: TemporalJoin { shape, identity: join.key.len(), times, retracts, only_newer },
            condition,
        };
        let step = Step::Stateful { spec, keys: join.key.len(), state: State::new(contents, false) };
        let node = Node {
            names,
            types: types.concat(),
            changelog: left.changelog,
            keys: left.keys.iter().cloned().map(Key::unordered).collect(),
            retests: self.retests(rel, retracts[0], rest)?,
            // Rows only wait for the watermark, unless they can be retracted.
            ttl: if retracts[0] { rel.ttl_ms } else { [rel.ttl_ms[1]; 2] },
            ..Node::new("TemporalJoin", detail, step, vec![left, right])
        };
        Ok(tested(node, later, needed, &positions))
    }
}
