//! Joins.

use flott_expr::Expr;
use flott_schema::{Error, Result};
use flott_syntax::{Span, located};
use flott_table::batch::join::JoinKind;
use flott_table::join::{Semi, Shape, StreamingJoin, WindowJoin};
use flott_table::row::SortKey;
use flott_table::state::Emit;
use flott_types::connector::Changelog;

use super::branches::has_keyed_branches;
use super::drift::{Drift, Varies};
use super::keys::{Key, joined};
use super::lower::Lowering;
use super::node::{Node, State, Step, joined_names};
use super::operator::Operator;
use super::prefilter::Candidate;
use crate::exprs::{ExprExt, all_of, columns, intern, is_plain_key, may_fail_in_passing};
use crate::logical::{self, JoinKey, Joining, Method, Op, Rel, of_one_side};

/// Whether a relation never has more than a fixed number of rows.
fn is_small(rel: &Rel) -> bool {
    rel.is_bounded
        || match &rel.op {
            Op::Calc { .. } => is_small(&rel.inputs[0]),
            Op::Group { keys, .. } | Op::Rank { partition: keys, .. } => keys.is_empty(),
            _ => false,
        }
}

/// The orders of a semi join's right rows whose first ones decide, if only one comparison reads them. Adds its operand to their layout.
fn extremes(rest: &[Expr], left_width: usize, layout: &mut Vec<Expr>) -> Option<Vec<SortKey>> {
    let reads_right = |one: &&Expr| columns([*one]).last().is_some_and(|last| *last >= left_width);
    let [only] = Vec::from_iter(rest.iter().filter(reads_right))[..] else { return None };
    let (name, [one, other]) = only.as_call()? else { return None };
    let (is_right_first, value) = match (of_one_side(one, left_width)?, of_one_side(other, left_width)?) {
        ((0, _), (1, value)) => (false, value),
        ((1, value), (0, _)) => (true, value),
        _ => return None,
    };
    let directions = match name {
        "<" | "<=" => vec![!is_right_first],
        ">" | ">=" => vec![is_right_first],
        "<>" => vec![false, true],
        _ => return None,
    };
    let column = (one.ty == other.ty && is_plain_key(&value)).then(|| intern(layout, value))?;
    Some(
        directions.into_iter().map(|descending| SortKey { column, descending, nulls_first: false }).collect(),
    )
}

/// `names` are those of both layouts.
pub(super) fn show_condition(
    keys: &[JoinKey],
    rest: &Option<Expr>,
    names: &[String],
    left_width: usize,
) -> String {
    let equalities = keys.iter().enumerate().map(|(at, key)| {
        format!("{} {} {}", names[at], if key.null_safe { "<=>" } else { "=" }, names[left_width + at])
    });
    equalities.chain(rest.as_ref().map(|all| all.show(names))).collect::<Vec<_>>().join(" AND ")
}

impl Lowering<'_> {
    /// Adds to each side's layout the columns that are needed or read. Returns their positions among those of both layouts.
    pub(super) fn lay_out(
        &self,
        inputs: &[Rel],
        rest: &[Expr],
        needed: &[usize],
        layouts: &mut [Vec<Expr>; 2],
    ) -> Vec<usize> {
        let (read, mut positions) = (columns(rest), vec![0; inputs[0].width() + inputs[1].width()]);
        for at in (0..positions.len()).filter(|at| needed.contains(at) || read.contains(at)) {
            positions[at] = match at.checked_sub(inputs[0].width()) {
                None => self.add_column(&mut layouts[0], inputs[0].column(at)),
                Some(at) => layouts[0].len() + self.add_column(&mut layouts[1], inputs[1].column(at)),
            };
        }
        positions
    }

    /// Adds a column to a layout that begins with keys, unless one of those serves. Returns its position.
    pub(super) fn add_column(&self, layout: &mut Vec<Expr>, column: Expr) -> usize {
        if !self.settings.copies_key(&column.ty) {
            return intern(layout, column);
        }
        layout.push(column);
        layout.len() - 1
    }

    /// It may lack rows that do not pass the reader's `filter`.
    pub(super) fn join(
        &self,
        rel: &Rel,
        (outer, on): ([bool; 2], &[Expr]),
        needed: &[usize],
        filter: &[Expr],
    ) -> Result<Node> {
        if rel.inputs[1].is_lookup()
            && let Some(node) = self.key_lookup(rel, outer[0], on, needed)?
        {
            return Ok(node);
        }
        let joining = self.closing_join(rel, outer, on).unwrap_or_else(|| Joining::of(&rel.inputs, on));
        if self.settings.uses_batch_operators() && joining.method == Method::Regular {
            let kinds = [[JoinKind::Inner, JoinKind::Right], [JoinKind::Left, JoinKind::Full]];
            return self.hash_join(
                rel,
                kinds[usize::from(outer[0])][usize::from(outer[1])],
                &joining,
                needed,
            );
        }
        if let Some(node) = self.dynamic_filter(rel, (outer, on), &joining, needed)? {
            return Ok(node);
        }
        let is_anti_join = matches!((joining.method, outer), (Method::Interval(_), [true, false]))
            && self.settings.has_semi_joins()
            && on.iter().all(Expr::is_deterministic)
            && filter.iter().any(|one| rel.passes_only_padded(one));
        self.stored_join(rel, (outer, on), joining, is_anti_join.then_some(Semi::Unmatched), needed)
    }

    /// It is a left join that emits no pairs.
    pub(super) fn streaming_semi_join(
        &self,
        rel: &Rel,
        kind: logical::Semi,
        on: &[Expr],
        needed: &[usize],
    ) -> Result<Node> {
        let semi = match kind {
            logical::Semi::Matched => Semi::Matched,
            logical::Semi::Unmatched => Semi::Unmatched,
            logical::Semi::NotIn => return Err(Error::internal("NOT IN is a semi join on a stream")),
        };
        // An interval join would drop late rows.
        let joining = Joining { method: Method::Regular, ..Joining::of(&rel.inputs, on) };
        self.stored_join(rel, ([true, false], on), joining, Some(semi), needed)
    }

    fn stored_join(
        &self,
        rel: &Rel,
        (outer, on): ([bool; 2], &[Expr]),
        Joining { keys, rest, mut method }: Joining,
        semi: Option<Semi>,
        needed: &[usize],
    ) -> Result<Node> {
        // Joins for subqueries have no position. They have one row per key, or only rows with NULLs on one side.
        if method == Method::Regular
            && keys.is_empty()
            && !rest.iter().any(|one| has_keyed_branches(one, rel.inputs[0].width()))
            && !rel.inputs.iter().any(is_small)
            && rel.span != Span::empty()
            && !rel.ttl_ms.iter().all(|hint| hint.map_or(!self.settings.state_ttl.is_zero(), |ms| ms > 0))
        {
            let message = "this join of endless streams has no equality and no time bounds, so it would compare every row with all earlier ones; add an equality, bound both event times with BETWEEN in a JOIN (a subquery keeps its rows despite such bounds), or SET 'table.exec.state.ttl'";
            return Err(located(rel.span, Error::user(message)));
        }
        let mut layouts =
            [0, 1].map(|side| keys.iter().map(|key| key.sides[side].clone()).collect::<Vec<_>>());
        if let Method::Interval(both) | Method::Clocked(both) = &mut method {
            (0..2).for_each(|side| {
                both[side].time = intern(&mut layouts[side], rel.inputs[side].column(both[side].time))
            });
        }
        let positions = self.lay_out(&rel.inputs, &rest, needed, &mut layouts);
        let extremes = semi
            .filter(|_| method == Method::Regular)
            .and_then(|_| extremes(&rest, rel.inputs[0].width(), &mut layouts[1]))
            .unwrap_or_default();
        let is_inner = outer == [false; 2];
        let may_wait = is_inner && matches!(method, Method::Regular | Method::Lookup);
        let may_send = may_wait || is_inner && matches!(method, Method::Interval(_));
        let [rest, later] = &self.split_failing(rel, &rest, may_wait, may_send);
        let is_closing = matches!(method, Method::Window(..)) && rel.is_regular_join();
        let input = |side: usize| -> Result<Node> {
            // Without chaining a prefilter adds an edge, and unaligned checkpoints identify edges by number.
            let may_drop = !outer[side]
                && semi.is_none()
                && !is_closing
                && !self.settings.without_rules
                && !self.settings.without_chaining;
            let layout = &layouts[side];
            let mut input = self.compute(&rel.inputs[side], &[], layout, true)?;
            if method == Method::Regular && semi.is_none() {
                input.make_matchable(keys.len())
            } else {
                input.pin()
            }
            Ok(if may_drop {
                Candidate { join: rel, side, on, keys: &keys, layout }.apply(input)
            } else {
                input
            })
        };
        let (left, right) = (input(0)?, input(1)?);
        let (names, types) = (joined_names([&left, &right]), [left.types.clone(), right.types.clone()]);
        let condition = all_of(rest).map(|all| all.remap(|at| positions[at]));
        let ty = match semi {
            Some(Semi::Matched) => "semi",
            Some(Semi::Unmatched) => "anti",
            None => ["inner", "left", "right", "full"][usize::from(outer[0]) + 2 * usize::from(outer[1])],
        };
        let mut detail =
            format!("type=[{ty}], on=[{}]", show_condition(&keys, &condition, &names, left.names.len()));
        let shape = Shape {
            null_safe: keys.iter().map(|key| key.null_safe).collect(),
            types: types.clone(),
            outer,
            condition: None,
        };
        let stateful = |spec, contents, expires| Step::Stateful {
            spec,
            keys: keys.len(),
            state: State::new(contents, expires),
        };
        let retracts = [left.retracts(), right.retracts()];
        let varying = [left.drift.varying(), right.drift.varying()];
        // A padded row whose key is NULL is not stored, so its retraction passes as it came.
        let passed = |(input, is_outer): (&Node, bool)| {
            let varies = |at: usize| if is_outer { input.drift.of(at) } else { Varies::Never };
            (0..input.types.len()).map(varies).collect::<Vec<_>>()
        };
        let drift = Drift {
            columns: [&left, &right].into_iter().zip(outer).flat_map(passed).collect(),
            of_rows: false,
        };
        let unique = match semi {
            Some(_) => left.keys.iter().cloned().map(Key::unordered).collect(),
            None => joined([&left.keys[..], &right.keys[..]], left.types.len(), keys.len(), outer),
        };
        let retests = self.retests(rel, retracts != [false; 2], rest)?;
        let (kind, step) = match method {
            Method::Lookup => ("LookupJoin", self.loaded_lookup(shape, condition, &right, &mut detail)?),
            Method::Window(column, delay) => (
                "WindowJoin",
                stateful(
                    Operator::WindowJoin {
                        spec: WindowJoin {
                            shape,
                            emit: self.at_window_end(
                                &rel.inputs[0],
                                &Vec::from_iter(keys.iter().map(|key| key.sides[0].clone())),
                                (column, delay),
                            ),
                        },
                        condition,
                    },
                    "the rows of open windows",
                    true,
                ),
            ),
            Method::Interval(both) => (
                "IntervalJoin",
                stateful(
                    Operator::Join {
                        spec: StreamingJoin {
                            semi,
                            ..StreamingJoin::new(shape, retracts, varying, Some(both))
                        },
                        condition,
                    },
                    "the rows within the interval",
                    true,
                ),
            ),
            Method::Clocked(both) => (
                "IntervalJoin",
                stateful(
                    Operator::ClockedJoin {
                        spec: StreamingJoin::new(shape, retracts, varying, Some(both)),
                        condition,
                    },
                    "the rows within the interval",
                    true,
                ),
            ),
            Method::Regular if rel.is_batch => (
                "HashJoin",
                stateful(
                    Operator::WindowJoin { spec: WindowJoin { shape, emit: Emit::AtEnd }, condition },
                    "all rows of both inputs",
                    false,
                ),
            ),
            Method::Regular => (
                "Join",
                stateful(
                    Operator::Join {
                        spec: StreamingJoin {
                            semi,
                            extremes,
                            ..StreamingJoin::new(shape, retracts, varying, None)
                        },
                        condition,
                    },
                    "all rows of both inputs",
                    false,
                ),
            ),
        };
        let inputs = if method == Method::Lookup { vec![left] } else { vec![left, right] };
        let changelog = if rel.updates && !is_closing { Changelog::Retract } else { Changelog::Append };
        let node = Node {
            names,
            types: types.concat(),
            changelog,
            keys: unique,
            drift,
            retests,
            ttl: rel.ttl_ms,
            ..Node::new(kind, detail, step, inputs)
        };
        Ok(tested(node, later, needed, &positions))
    }

    /// Whether a join tests retractions with a condition that is not deterministic. Only the plan of a restored job may.
    pub(super) fn retests(&self, rel: &Rel, retracts: bool, on: &[Expr]) -> Result<bool> {
        match on.iter().find(|one| retracts && !one.is_deterministic()) {
            Some(mut call) if self.settings.pins_outer_conditions() => {
                while let Some(inner) = call.children().iter().find(|one| !one.is_deterministic()) {
                    call = inner;
                }
                let names = Vec::from_iter(rel.fields.iter().map(|field| field.name.clone()));
                let error = Error::user(format!(
                    "{} is not deterministic, so a retraction in this join would not find the partners of its row",
                    call.show(&names)
                ));
                Err(located(
                    rel.span,
                    error.with_remedy(
                        "compute that value in an inner SELECT, or move the condition to the outer WHERE",
                    ),
                ))
            }
            found => Ok(found.is_some()),
        }
    }

    /// A join's own conditions, and those for a calc behind it. That can wait to see whether an error passes, or can send the
    /// pair to the dead-letter table.
    pub(super) fn split_failing(
        &self,
        rel: &Rel,
        on: &[Expr],
        may_wait: bool,
        may_send: bool,
    ) -> [Vec<Expr>; 2] {
        let waits = may_wait && rel.updates && !rel.is_batch && self.settings.guards_changes();
        let sends = may_send && self.settings.dead_letter_table.is_some();
        // A calc can also remember what it has decided for a row.
        let pins = waits && self.settings.pins_conditions();
        let is_later = |one: &Expr| {
            sends && one.can_fail() || waits && may_fail_in_passing(one) || pins && !one.is_deterministic()
        };
        let (own, later) = on.split_at(on.iter().position(is_later).unwrap_or(on.len()));
        // It then stores each pair that it gets, so the join drops what it safely can.
        let stores = pins && later.iter().any(|one| !one.is_deterministic());
        let (safe, later): (Vec<_>, _) =
            later.iter().cloned().partition(|one| stores && one.is_deterministic() && !one.can_fail());
        [[own, &safe].concat(), later]
    }
}

/// The needed columns of the pairs that pass the `later` conditions. `positions` has the place of each column in a pair.
pub(super) fn tested(join: Node, later: &[Expr], needed: &[usize], positions: &[usize]) -> Node {
    let columns =
        needed.iter().map(|at| Expr::column(positions[*at], join.types[positions[*at]].clone())).collect();
    join.calc(later.iter().map(|one| one.remap(|at| positions[at])).collect(), columns)
}
