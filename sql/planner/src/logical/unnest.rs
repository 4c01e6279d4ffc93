//! `UNNEST`, table functions, and the copies of `INTERSECT ALL` and `EXCEPT ALL`.

use flott_expr::Expr;
use flott_table::unnest::Collection;
use flott_types::Type;

use super::apply::has_parameter;
use super::join::has_cross_join;
use super::op::{Op, Unnest};
use super::rel::{Field, Rel};
use crate::exprs::{ExprExt, columns};

impl Unnest {
    pub fn new(value: Expr, collection: Collection) -> Self {
        Unnest { value, collection, with_ordinality: false, is_outer: false, on: Vec::new() }
    }

    fn element(&self) -> Option<&Type> {
        match (self.collection, &self.value.ty) {
            (Collection::Array, Type::Array(item)) | (Collection::Multiset, Type::Map(item, _)) => Some(item),
            _ => None,
        }
    }

    /// Whether each field of an element is a column.
    pub fn flattens(&self) -> bool {
        self.element().is_some_and(|ty| matches!(ty, Type::Row(_)) && !ty.is_variant() && !ty.is_bitmap())
    }

    /// The columns that it appends, with Flink's names. `alias` names an element that is one column.
    pub fn fields(&self, alias: &str) -> Vec<Field> {
        let mut fields = match (self.element(), &self.value.ty) {
            (Some(Type::Row(all)), _) if self.flattens() => {
                all.iter().map(|field| Field::plain(&*field.name, field.ty.clone())).collect()
            }
            (Some(item), _) => vec![Field::plain(alias, item.clone())],
            (None, Type::Map(key, value)) => {
                vec![Field::plain("KEY", Type::clone(key)), Field::plain("VALUE", Type::clone(value))]
            }
            (None, _) => Vec::new(),
        };
        fields.extend(self.with_ordinality.then(|| Field::plain("ORDINALITY", Type::Int)));
        fields
    }
}

impl Rel {
    pub fn unnest(self, mut unnest: Unnest) -> Rel {
        let filter = if unnest.is_outer { Vec::new() } else { std::mem::take(&mut unnest.on) };
        let fields = [self.fields.clone(), unnest.fields("element")].concat();
        Rel::over(Op::Unnest(unnest), vec![self], fields).filter(filter)
    }

    /// For an `UNNEST` or a temporal join: filters the first input by the conditions that read only it. Also returns
    /// the conditions that must stay above.
    pub(super) fn filter_first_input(mut self, conditions: Vec<Expr>) -> (Rel, Vec<Expr>) {
        let (mut inputs, is_temporal) =
            (std::mem::take(&mut self.inputs), matches!(self.op, Op::Temporal(_)));
        let (width, lacks_key) = (inputs[0].width(), has_cross_join(&inputs[0]));
        let may_move = |one: &Expr| one.is_deterministic() && !(is_temporal && has_parameter(one));
        // Below, a condition would see rows that have no partner. Only a missing key is worth that risk.
        let (pushed, mut kept): (Vec<Expr>, Vec<Expr>) = conditions.into_iter().partition(|one| {
            may_move(one) && columns([one]).last() < Some(&width) && (lacks_key || !one.can_fail())
        });
        if let Op::Temporal(join) = &mut self.op
            && !join.is_outer
        {
            join.on
                .extend(kept.extract_if(.., |one| may_move(one) && matches!(one.as_call(), Some(("=", _)))));
        }
        inputs[0] = inputs[0].take().filter(pushed);
        (self.over_others(inputs), kept)
    }
}
