//! Serialization of requested workers.

use flott_schema::error::Result;
use flott_schema::ids::WorkerId;
use flott_schema::wire::generated::machine_capnp::{launch, launch_report, launches, worker_size};
use flott_schema::wire::{Wire, broken, fields};

use super::wrong;
use crate::machine::launch_records::{Launch, LaunchReport, Launches, WorkerRequest, WorkerSize};
use crate::machine::launches::LAUNCHES_MAX;

impl Wire for WorkerSize {
    type Form = worker_size::Owned;

    fn write(&self, mut form: worker_size::Builder<'_>) -> Result<()> {
        form.set_slots(self.slots);
        form.set_memory_bytes(self.memory_bytes);
        Ok(())
    }

    fn read(form: worker_size::Reader<'_>) -> Result<Self> {
        Ok(WorkerSize { slots: form.get_slots(), memory_bytes: form.get_memory_bytes() })
    }
}

impl Wire for LaunchReport {
    type Form = launch_report::Owned;

    fn write(&self, mut form: launch_report::Builder<'_>) -> Result<()> {
        form.set_name(fields::text_to_write("name", self.name())?);
        match self {
            LaunchReport::Waiting { reason, .. } => {
                form.set_waiting(fields::text_to_write("waiting", reason)?);
            }
            LaunchReport::Started { id, .. } => form.set_started(fields::text_to_write("started", id)?),
            LaunchReport::Refused { reason, for_good, .. } => {
                let mut form = form.init_refused();
                form.set_reason(fields::text_to_write("reason", reason)?);
                form.set_for_good(*for_good);
            }
            LaunchReport::Lost { reason, .. } => form.set_lost(fields::text_to_write("lost", reason)?),
        }
        Ok(())
    }

    fn read(form: launch_report::Reader<'_>) -> Result<Self> {
        let name = fields::text("name", form.get_name())?;
        let which = match form.which() {
            Ok(which) => which,
            Err(unknown) => return fields::known("report of a launcher", Err::<Self, _>(unknown)),
        };
        Ok(match which {
            launch_report::Waiting(reason) => {
                LaunchReport::Waiting { name, reason: fields::text("waiting", reason)? }
            }
            launch_report::Started(id) => LaunchReport::Started { name, id: fields::text("started", id)? },
            launch_report::Refused(form) => LaunchReport::Refused {
                name,
                reason: fields::text("reason", form.get_reason())?,
                for_good: form.get_for_good(),
            },
            launch_report::Lost(reason) => LaunchReport::Lost { name, reason: fields::text("lost", reason)? },
        })
    }
}

impl Wire for Launches {
    type Form = launches::Owned;

    fn write(&self, mut form: launches::Builder<'_>) -> Result<()> {
        form.set_last(self.last);
        form.set_failures(self.failures);
        form.set_failed_ms(self.failed_ms);
        form.set_for_good(self.for_good);
        if let Some(trouble) = &self.trouble {
            form.set_trouble(fields::text_to_write("trouble", trouble)?);
        }
        if let Some(limit) = &self.limit {
            form.set_limit(fields::text_to_write("limit", limit)?);
        }
        let mut open = form.init_open(fields::list_length("open", self.open.len())?);
        for (index, (number, launch)) in (0..).zip(&self.open) {
            write_launch(*number, launch, open.reborrow().get(index))?;
        }
        Ok(())
    }

    fn read(form: launches::Reader<'_>) -> Result<Self> {
        let mut launches = Launches {
            last: form.get_last(),
            failures: form.get_failures(),
            failed_ms: form.get_failed_ms(),
            trouble: text_if("trouble", form.has_trouble(), form.get_trouble())?,
            for_good: form.get_for_good(),
            limit: text_if("limit", form.has_limit(), form.get_limit())?,
            ..Launches::default()
        };
        let open = form.get_open().map_err(broken)?;
        if open.len() as usize > LAUNCHES_MAX {
            return Err(wrong(format!("{} workers were asked for", open.len())));
        }
        for form in open {
            let number = form.get_number();
            if number > launches.last || launches.open.insert(number, read_launch(form)?).is_some() {
                return Err(wrong(format!("the worker that was asked for as number {number}")));
            }
        }
        Ok(launches)
    }
}

fn write_launch(number: u64, launch: &Launch, mut form: launch::Builder<'_>) -> Result<()> {
    form.set_number(number);
    form.set_name(fields::text_to_write("name", &launch.request.name)?);
    form.set_since_ms(launch.since_ms);
    if let Some(id) = &launch.id {
        form.set_id(fields::text_to_write("id", id)?);
    }
    if let Some(waits_for) = &launch.waits_for {
        form.set_waits_for(fields::text_to_write("waitsFor", waits_for)?);
    }
    form.set_worker(launch.worker.map_or(0, |worker| worker.0));
    form.set_came(launch.came);
    form.set_released(launch.released);
    launch.request.size.write(form.init_size())
}

fn read_launch(form: launch::Reader<'_>) -> Result<Launch> {
    Ok(Launch {
        request: WorkerRequest {
            name: fields::text("name", form.get_name())?,
            size: fields::required("size", form.has_size(), form.get_size())?,
        },
        since_ms: form.get_since_ms(),
        id: text_if("id", form.has_id(), form.get_id())?,
        waits_for: text_if("waitsFor", form.has_waits_for(), form.get_waits_for())?,
        worker: Some(WorkerId(form.get_worker())).filter(|worker| worker.0 > 0),
        came: form.get_came(),
        released: form.get_released(),
    })
}

/// Reads an optional text field.
pub(super) fn text_if(
    field: &'static str,
    is_there: bool,
    text: capnp::Result<capnp::text::Reader<'_>>,
) -> Result<Option<String>> {
    is_there.then(|| fields::text(field, text)).transpose()
}
