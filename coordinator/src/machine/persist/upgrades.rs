//! Serialization of upgrades.

use std::sync::Arc;

use flott_schema::error::Result;
use flott_schema::job::JobSpec;
use flott_schema::same_words;
use flott_schema::wire::generated::machine_capnp as form;
use flott_schema::wire::{Wire, fields};

use super::launches::text_if;
use super::wrong;
use crate::machine::{Predecessor, Upgrade, UpgradeStage, check_graph};

same_words! { form::UpgradeStage { Stopping, Cancelling, Trial, RollingBack, Done, RolledBack, Abandoned } }

/// The machine submits it without another look.
fn runnable(spec: JobSpec) -> Result<Arc<JobSpec>> {
    check_graph(&spec.graph).map_err(wrong)?;
    Ok(Arc::new(spec))
}

impl Wire for Upgrade {
    type Form = form::upgrade::Owned;

    fn write(&self, mut form: form::upgrade::Builder<'_>) -> Result<()> {
        self.job.write(form.reborrow().init_job())?;
        self.successor.write(form.reborrow().init_successor())?;
        self.fallback.write(form.reborrow().init_fallback())?;
        if let Some(spec) = &self.spec {
            spec.write(form.reborrow().init_spec())?;
        }
        if let Some(snapshot) = &self.snapshot {
            snapshot.write(form.reborrow().init_snapshot())?;
        }
        form.set_rewinds(self.rewinds);
        form.set_drops_unclaimed(self.drops_unclaimed);
        form.set_trial_ms(self.trial_ms);
        form.set_timeout_ms(self.timeout_ms);
        form.set_stage(self.stage.into());
        form.set_since_ms(self.since_ms);
        form.set_reason(fields::text_to_write("reason", &self.reason)?);
        self.stop.write(form.init_stop())
    }

    fn read(form: form::upgrade::Reader<'_>) -> Result<Self> {
        Ok(Upgrade {
            job: fields::required("job", form.has_job(), form.get_job())?,
            successor: fields::required("successor", form.has_successor(), form.get_successor())?,
            fallback: fields::required("fallback", form.has_fallback(), form.get_fallback())?,
            spec: fields::optional("spec", form.has_spec(), form.get_spec())?.map(runnable).transpose()?,
            stop: fields::required("stop", form.has_stop(), form.get_stop())?,
            rewinds: form.get_rewinds(),
            drops_unclaimed: form.get_drops_unclaimed(),
            trial_ms: form.get_trial_ms(),
            timeout_ms: form.get_timeout_ms(),
            stage: fields::known("stage", form.get_stage())?,
            since_ms: form.get_since_ms(),
            snapshot: fields::optional("snapshot", form.has_snapshot(), form.get_snapshot())?,
            reason: fields::text("reason", form.get_reason())?,
        })
    }
}

impl Wire for Predecessor {
    type Form = form::predecessor::Owned;

    fn write(&self, mut form: form::predecessor::Builder<'_>) -> Result<()> {
        self.job.write(form.reborrow().init_job())?;
        if let Some(snapshot) = &self.snapshot {
            snapshot.write(form.reborrow().init_snapshot())?;
        }
        if let Some(folder) = &self.superseded {
            form.set_superseded(fields::text_to_write("superseded", folder)?);
        }
        self.spec.write(form.init_spec())
    }

    fn read(form: form::predecessor::Reader<'_>) -> Result<Self> {
        Ok(Predecessor {
            job: fields::required("job", form.has_job(), form.get_job())?,
            spec: runnable(fields::required("spec", form.has_spec(), form.get_spec())?)?,
            snapshot: fields::optional("snapshot", form.has_snapshot(), form.get_snapshot())?,
            superseded: text_if("superseded", form.has_superseded(), form.get_superseded())?,
        })
    }
}
