//! Narrows a plan to the fields that a reader wants, in the form that it wants them.

use std::collections::HashMap;

use flott_registry::value::{Names, Projection};

use super::{Default, Plan, RecordStep, Step};
use crate::schema::Schema;
use crate::schema::graph::Logical;

/// Steps that are already narrowed, by step and part of the projection.
type Known = HashMap<(usize, *const Projection), usize>;

impl Plan {
    /// Like [`Plan::new`], for only the projection. Types that Kafka Connect has named get their meaning.
    pub fn projected(
        writer: &Schema,
        reader: Option<&Schema>,
        only_amends: bool,
        wanted: &Projection,
    ) -> Plan {
        let reader = reader.map(|reader| reader.graph().with_implied());
        let mut plan = Plan::of_graphs(&writer.graph().with_implied(), reader.as_ref(), only_amends);
        plan.root = plan.project(plan.root, wanted, &mut Known::new());
        plan
    }

    fn project(&mut self, at: usize, wanted: &Projection, known: &mut Known) -> usize {
        use Projection as P;
        let key = (at, std::ptr::from_ref(wanted));
        if let Some(step) = known.get(&key) {
            return *step;
        }
        let step = match (self.steps[at].clone(), wanted) {
            (_, P::Whole) => return at,
            (Step::Union(mut branches), _) => {
                branches.iter_mut().for_each(|branch| branch.step = self.project(branch.step, wanted, known));
                Step::Union(branches)
            }
            (Step::Record(record), P::Record(fields)) => Step::Record(self.record(record, fields, known)),
            // Keys are often bare values.
            (_, P::Record(fields)) if fields.len() == 1 => return self.project(at, &fields[0].1, known),
            (Step::Array { items, are_weightless }, P::List(wanted)) => {
                Step::Array { items: self.project(items, wanted, known), are_weightless }
            }
            (Step::Map(values), P::Map(_, wanted)) => Step::Map(self.project(values, wanted, known)),
            (Step::Number(_), P::Int | P::Long | P::Decimal | P::Text) => Step::Number(None),
            (Step::Text { .. }, P::Text) => Step::Text { is_uuid: false },
            (Step::Text { .. } | Step::Bytes(_), P::Bytes) => Step::Bytes(None),
            (Step::Fixed(size, _), P::Bytes) => Step::Fixed(size, None),
            (Step::Bytes(Some(Logical::Decimal { precision: 39.., scale })), P::Decimal | P::Text) => {
                Step::WideDecimal { size: None, scale }
            }
            (Step::Fixed(size, Some(Logical::Decimal { precision: 39.., scale })), P::Decimal | P::Text) => {
                Step::WideDecimal { size: Some(size), scale }
            }
            _ => return at,
        };
        self.steps.push(step);
        known.insert(key, self.steps.len() - 1);
        self.steps.len() - 1
    }

    /// The record gets the wanted fields, in their order. Without an exact name, the only one in another case counts.
    /// Those that neither schema has are null.
    fn record(
        &mut self,
        record: RecordStep,
        wanted: &[(String, Projection)],
        known: &mut Known,
    ) -> RecordStep {
        let names = Names::new(wanted.iter().map(|(name, _)| name.as_str()));
        let is_absent = |name: &str| record.names.position(name).is_none();
        let moved = |place: usize| {
            let name = record.names.get(place)?;
            let is_alike = |other: &str| other.eq_ignore_ascii_case(name);
            let alike = || names.iter().position(|wanted| is_alike(wanted) && is_absent(wanted));
            let is_only = |_: &usize| record.names.iter().filter(|other| is_alike(other)).count() == 1;
            names.position(name).or_else(|| alike().filter(is_only))
        };
        let mut fields = record.fields;
        for (step, place) in &mut fields {
            *place = place.and_then(moved);
            *step = place.map_or(*step, |place| self.project(*step, &wanted[place].1, known));
        }
        let mut defaults = Vec::new();
        for default in record.defaults {
            let Some(place) = moved(default.place) else { continue };
            let step = self.project(default.step, &wanted[place].1, known);
            let value = crate::value::read(self, step, &mut crate::binary::Input::new(&default.message));
            defaults.push(Default { place, step, value: value.unwrap_or(default.value), ..default });
        }
        let is_straight = fields.iter().map(|(_, place)| *place).eq((0..names.len()).map(Some));
        RecordStep { names, fields, written: record.written, defaults, is_straight }
    }
}
