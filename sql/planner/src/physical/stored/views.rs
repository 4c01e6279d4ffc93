//! The states of a stored plan as tables, with the names that the statement gives their columns.

use flott_expr::Expr;
use flott_table::view::View;

use super::form::StoredPlan;
use crate::exprs::ExprExt;
use crate::physical::node::Step;
use crate::physical::operator::Operator;

pub struct StateView {
    pub uid: String,
    /// As in `EXPLAIN`: `GroupAggregate[2]`.
    pub operator: String,
    /// Which input of a join; otherwise empty.
    pub state: String,
    pub view: View,
    /// The name of each column of the table, and its position in the view.
    pub columns: Vec<(String, usize)>,
}

impl StoredPlan {
    /// Those of aggregates, windows, ranks and joins.
    pub fn views(&self) -> Vec<StateView> {
        let mut all = Vec::new();
        for (at, (node, inputs)) in self.nodes.iter().enumerate() {
            let Step::Stateful { spec, keys, .. } = &node.step else { continue };
            let edited =
                self.slots.get(&at).map(|slots| slots.apply(spec, *keys, &self.nodes[inputs[0]].0.types));
            let own = |view: View| vec![(String::new(), view)];
            let views = match edited.as_ref().map_or(spec, |edited| &edited.0) {
                Operator::Group { spec, .. } => own(spec.view()),
                Operator::Sliced(spec) => own(spec.view(false)),
                Operator::CountingDistinct(spec) => own(spec.view(true)),
                Operator::Sessions(spec) => own(spec.view()),
                Operator::Rank(spec) => own(spec.view()),
                Operator::Join { spec, .. } | Operator::ClockedJoin { spec, .. } => spec.views(),
                Operator::WindowJoin { spec, .. } => spec.views(),
                Operator::MultiJoin(spec) => spec.views(),
                Operator::DynamicFilter(spec) => own(spec.view()),
                Operator::TemporalJoin { spec, .. } => {
                    Vec::from_iter(spec.view().map(|view| ("right".into(), view)))
                }
                _ => Vec::new(),
            };
            // A temporal join shows only its last input.
            let viewed = &inputs[inputs.len().saturating_sub(views.len())..];
            for ((state, mut view), input) in views.into_iter().zip(viewed) {
                view.routing = spec.routing();
                let positions = match &edited {
                    Some((_, _, shown)) => shown.iter().filter_map(Expr::as_column).collect(),
                    None => Vec::from_iter(0..view.types.len()),
                };
                let mut columns = Vec::<(String, usize)>::new();
                for (column, position) in positions.into_iter().enumerate() {
                    let name = match spec {
                        _ if !state.is_empty() => self.nodes[*input].0.names.get(column).cloned(),
                        Operator::Rank(_) if position + 1 == view.types.len() => Some("rownum".into()),
                        _ => self.final_name(at, column).or_else(|| node.names.get(column).cloned()),
                    };
                    let name = name.unwrap_or_else(|| format!("f{column}"));
                    let is_taken = columns.iter().any(|(other, _)| *other == name);
                    columns.push((if is_taken { format!("{name}_{column}") } else { name }, position));
                }
                all.push(StateView {
                    uid: self.uids[at].clone(),
                    operator: format!("{}[{at}]", node.kind),
                    state,
                    view,
                    columns,
                });
            }
        }
        all
    }

    /// The name of the sink's or result's column that a node's column becomes unchanged.
    fn final_name(&self, mut at: usize, mut column: usize) -> Option<String> {
        loop {
            let Some(reader) = self.nodes.iter().position(|(_, inputs)| inputs.contains(&at)) else {
                return self.columns.get(column).map(|column| column.name.clone());
            };
            match &self.nodes[reader].0.step {
                Step::Sink(table) => {
                    return self.tables.sinks[*table].columns.get(column).map(|column| column.name.clone());
                }
                Step::Calc { project, .. } => {
                    column = project.iter().position(|expr| expr.as_column() == Some(column))?
                }
                Step::Union
                | Step::Upserts(_)
                | Step::Stateful { spec: Operator::Convert { .. } | Operator::FirstWins(_), .. } => {}
                _ => return None,
            }
            at = reader;
        }
    }
}
