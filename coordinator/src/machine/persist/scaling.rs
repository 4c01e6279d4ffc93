//! Serialization of bounds, scaling decisions and scheduled savepoints.

use std::collections::BTreeMap;

use capnp::struct_list;
use flott_schema::error::Result;
use flott_schema::ids::VertexId;
use flott_schema::same_words;
use flott_schema::wire::generated::machine_capnp as form;
use flott_schema::wire::{Wire, broken, fields};

use crate::machine::{Bounds, ScalingCause, ScalingDecision, ScheduledSavepoint, VertexChange};

pub(super) fn write_bounds<'a>(
    bounds: &BTreeMap<VertexId, Bounds>,
    init: impl FnOnce(u32) -> struct_list::Builder<'a, form::vertex_bounds::Owned>,
) -> Result<()> {
    let mut forms = init(fields::list_length("bounds", bounds.len())?);
    for (index, (vertex, bounds)) in (0..).zip(bounds) {
        let mut form = forms.reborrow().get(index);
        form.set_lower(bounds.lower);
        form.set_upper(bounds.upper);
        vertex.write(form.init_vertex())?;
    }
    Ok(())
}

pub(super) fn read_bounds(
    forms: capnp::Result<struct_list::Reader<'_, form::vertex_bounds::Owned>>,
) -> Result<BTreeMap<VertexId, Bounds>> {
    let read = |form: form::vertex_bounds::Reader<'_>| {
        let bounds = Bounds { lower: form.get_lower(), upper: form.get_upper() };
        Ok((fields::required("vertex", form.has_vertex(), form.get_vertex())?, bounds))
    };
    forms.map_err(broken)?.iter().map(read).collect()
}

same_words! { form::ScalingCause { Slots, Load, Advice, HotKey, SlowSink, Limit } }

impl Wire for VertexChange {
    type Form = form::vertex_change::Owned;

    fn write(&self, mut form: form::vertex_change::Builder<'_>) -> Result<()> {
        form.set_from(self.from);
        form.set_to(self.to);
        self.vertex.write(form.init_vertex())
    }

    fn read(form: form::vertex_change::Reader<'_>) -> Result<Self> {
        let vertex = fields::required("vertex", form.has_vertex(), form.get_vertex())?;
        Ok(VertexChange { vertex, from: form.get_from(), to: form.get_to() })
    }
}

impl Wire for ScalingDecision {
    type Form = form::scaling_decision::Owned;

    fn write(&self, mut form: form::scaling_decision::Builder<'_>) -> Result<()> {
        form.set_at_ms(self.at_ms);
        form.set_cause(self.cause.into());
        form.set_reason(fields::text_to_write("reason", &self.reason)?);
        form.set_records_per_minute(self.records_per_minute);
        fields::write_list("changes", &self.changes, |length| form.init_changes(length))
    }

    fn read(form: form::scaling_decision::Reader<'_>) -> Result<Self> {
        Ok(ScalingDecision {
            at_ms: form.get_at_ms(),
            cause: fields::known("cause", form.get_cause())?,
            reason: fields::text("reason", form.get_reason())?,
            changes: fields::list("changes", form.get_changes())?,
            records_per_minute: form.get_records_per_minute(),
        })
    }
}

impl Wire for ScheduledSavepoint {
    type Form = form::scheduled_savepoint::Owned;

    fn write(&self, mut form: form::scheduled_savepoint::Builder<'_>) -> Result<()> {
        form.set_triggered_ms(self.triggered_ms);
        form.set_folder(fields::text_to_write("folder", &self.folder)?);
        Ok(())
    }

    fn read(form: form::scheduled_savepoint::Reader<'_>) -> Result<Self> {
        Ok(ScheduledSavepoint {
            triggered_ms: form.get_triggered_ms(),
            folder: fields::text("folder", form.get_folder())?,
        })
    }
}
