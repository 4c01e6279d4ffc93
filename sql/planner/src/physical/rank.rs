//! Top-N and sorting.

use flott_expr::Expr;
use flott_schema::{Error, Result};
use flott_syntax::located;
use flott_table::first::FirstRow;
use flott_table::rank::Rank;
use flott_table::row::SortKey;
use flott_table::sort::Sort;
use flott_table::state::{Emit, Routing};
use flott_table::window::Delay;
use flott_types::Type;

use super::keys::Key;
use super::lower::{Lowering, describe, materialize};
use super::node::{Node, State, Step};
use super::operator::Operator;
use crate::exprs::intern;
use crate::logical::{Order, Rel, Role};

pub(super) fn sort_keys(order: &[Order], layout: &mut Vec<Expr>) -> Vec<SortKey> {
    let key = |key: &Order| SortKey {
        column: intern(layout, key.expr.clone()),
        descending: key.descending,
        nulls_first: key.nulls_first,
    };
    order.iter().map(key).collect()
}

pub(super) fn describe_order(order: &[SortKey], names: &[String]) -> String {
    let key = |key: &SortKey| match (&names[key.column], key.descending, key.nulls_first) {
        (name, false, true) => name.clone(),
        (name, false, false) => format!("{name} NULLS LAST"),
        (name, true, false) => format!("{name} DESC"),
        (name, true, true) => format!("{name} DESC NULLS FIRST"),
    };
    format!("order=[{}]", order.iter().map(key).collect::<Vec<_>>().join(", "))
}

/// The keys of an operator that emits the first columns of some input rows.
pub(super) fn kept_keys(input: &Node, width: usize) -> Vec<Key> {
    let kept = input.keys.iter().filter(|key| key.columns.iter().all(|at| *at < width));
    kept.cloned().map(Key::unordered).collect()
}

impl Lowering<'_> {
    pub(super) fn rank(
        &self,
        rel: &Rel,
        partition: &[Expr],
        mut order: &[Order],
        limit: Option<usize>,
        needed: &[usize],
        with_before: bool,
    ) -> Result<Node> {
        let (from, (emit, changelog)) = (&rel.inputs[0], self.emission(rel, partition, with_before));
        let expires = matches!(emit, Emit::AtWatermark { .. });
        if limit.is_none() && !rel.is_bounded && !expires {
            return Err(located(
                rel.span,
                Error::user(
                    "ROW_NUMBER or OFFSET on an endless stream needs a limit, such as WHERE rownum <= 10",
                ),
            ));
        }
        let enough = limit.filter(|_| partition.is_empty() && order.is_empty()).map(|limit| limit as u64);
        let role = if let [key] = order { from.role_of(&key.expr) } else { Role::Plain };
        let later_wins = (role.is_row_time() || role == Role::ProcessingTime) && order[0].descending;
        if role == Role::ProcessingTime {
            if from.updates {
                return Err(located(
                    rel.span,
                    Error::user(
                        "an updating table cannot be ranked by processing time; order by one of its columns",
                    ),
                ));
            }
            order = &[];
        }
        let (keys, mut layout) = (partition.len(), partition.to_vec());
        // `needed` ascends, so the row number comes last.
        let position = |at: &usize| {
            if *at < from.width() { self.add_column(&mut layout, from.column(*at)) } else { layout.len() }
        };
        let positions: Vec<usize> = needed.iter().map(position).collect();
        let (width, with_number, order) =
            (layout.len(), needed.contains(&from.width()), sort_keys(order, &mut layout));
        let input = self.input(from, &layout)?;
        let names =
            input.names[..width].iter().cloned().chain(with_number.then(|| "ROW_NUMBER()".into())).collect();
        let types: Vec<Type> =
            input.types[..width].iter().cloned().chain(with_number.then_some(Type::BigInt)).collect();
        let spec = Rank {
            keys,
            width,
            order,
            later_wins,
            limit: limit.unwrap_or(usize::MAX),
            with_number,
            retracts: input.retracts(),
            emit,
            output: types.clone(),
        };
        let detail = format!(
            "key=[{}], {}, limit=[{}], ties=[{}], stored=[{}], {}",
            input.names[..keys].join(", "),
            describe_order(&spec.order, &input.names),
            limit.map_or_else(|| "none".into(), |limit| limit.to_string()),
            if later_wins { "last" } else { "first" },
            input.names[keys..if spec.stores_rows() { width } else { keys }].join(", "),
            describe(emit),
        );
        let state = match keys {
            _ if spec.retracts || limit.is_none() => State::new("all rows", expires),
            0 => State::constant("the top rows"),
            _ => State::new("the top rows of each key", expires),
        };
        // Readers get the copy of a key, if it has one.
        let read = (0..keys).map(|key| (keys..width).find(|at| layout[*at] == layout[key]).unwrap_or(key));
        let place = match limit {
            Some(1) => Some(Key::ordered(read)),
            _ => with_number.then(|| Key::ordered(read.chain([width]))),
        };
        let unique = place.into_iter().chain(kept_keys(&input, width)).collect();
        let node = Node::new(
            "Rank",
            detail,
            Step::Stateful { spec: Operator::Rank(spec), keys, state },
            vec![input],
        );
        Ok(Node { names, types, changelog, keys: unique, limit: enough, ttl: rel.ttl_ms, ..node }
            .select(positions))
    }

    pub(super) fn first(
        &self,
        from: &Rel,
        partition: &[Expr],
        time: usize,
        needed: &[usize],
    ) -> Result<Node> {
        let (keys, mut layout) = (partition.len(), partition.to_vec());
        let time = intern(&mut layout, from.column(time));
        let column = |at: &usize| match from.fields.get(*at) {
            Some(field) => Expr::column(intern(&mut layout, from.column(*at)), field.ty.clone()),
            None => Expr::bigint(1),
        };
        let project = needed.iter().map(column).collect();
        let input = self.input(from, &layout)?;
        let detail = format!("key=[{}], time=[{}]", input.names[..keys].join(", "), input.names[time]);
        let spec = Operator::FirstRow(FirstRow { keys, time, output: input.types.clone() });
        let step = Step::Stateful { spec, keys, state: State::new("each key", false) };
        let keys = [Key::ordered(0..keys)].into_iter().chain(kept_keys(&input, layout.len())).collect();
        Ok(Node { keys, ..Node::new("FirstRow", detail, step, vec![input]) }.calc(Vec::new(), project))
    }

    pub(super) fn sort(&self, from: &Rel, order: &[Order], mut layout: Vec<Expr>) -> Result<Node> {
        let (width, order) = (layout.len(), sort_keys(order, &mut layout));
        let input = materialize(self.input(from, &layout)?);
        // A row at exactly the watermark is not late.
        let emit = if from.is_bounded {
            Emit::AtEnd
        } else {
            Emit::AtWatermark { column: order[0].column, delay: Delay::of(1), routing: Routing::ALL_KEYS }
        };
        let (names, types) = (input.names[..width].to_vec(), input.types[..width].to_vec());
        let detail = format!(
            "{}, until=[{}]",
            describe_order(&order, &input.names),
            if from.is_bounded { "end of input" } else { "watermark" }
        );
        let step = Step::Stateful {
            spec: Operator::Sort(Sort { order, emit, output: types.clone() }),
            keys: 0,
            state: State::new("waiting rows", !from.is_bounded),
        };
        let keys = kept_keys(&input, width);
        Ok(Node { names, types, keys, ..Node::new("Sort", detail, step, vec![input]) })
    }
}
