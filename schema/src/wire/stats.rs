//! Wire formats of worker and task statistics.

use super::Wire;
use super::fields::{list, optional, required, text, text_to_write, write_list};
use super::generated::control_capnp::{
    commit_stats, frequent_key, input_stats, load_stats, log_file, named_counter, operator_stats,
    sampled_stack, task_stats, thread_info, worker_profile, worker_stats, worker_usage,
};
use crate::error::Result;
use crate::stats::{
    CommitStats, FrequentKey, InputStats, LoadStats, LogFile, NamedCounter, OperatorStats, SampledStack,
    TaskStats, ThreadInfo, WorkerProfile, WorkerStats, WorkerUsage,
};

impl Wire for WorkerProfile {
    type Form = worker_profile::Owned;

    fn write(&self, mut form: worker_profile::Builder<'_>) -> Result<()> {
        form.set_name(text_to_write("name", &self.name)?);
        form.set_host(text_to_write("host", &self.host)?);
        form.set_data_address(text_to_write("dataAddress", &self.data_address)?);
        form.set_slots(self.slots);
        form.set_cores(self.cores);
        form.set_memory_bytes(self.memory_bytes);
        form.set_slot_memory_bytes(self.slot_memory_bytes);
        form.set_metrics_port(self.metrics_port);
        form.set_version(text_to_write("version", &self.version)?);
        Ok(())
    }

    fn read(form: worker_profile::Reader<'_>) -> Result<Self> {
        Ok(WorkerProfile {
            name: text("name", form.get_name())?,
            host: text("host", form.get_host())?,
            data_address: text("dataAddress", form.get_data_address())?,
            slots: form.get_slots(),
            cores: form.get_cores(),
            memory_bytes: form.get_memory_bytes(),
            slot_memory_bytes: form.get_slot_memory_bytes(),
            metrics_port: form.get_metrics_port(),
            version: text("version", form.get_version())?,
        })
    }
}

impl Wire for OperatorStats {
    type Form = operator_stats::Owned;

    fn write(&self, mut form: operator_stats::Builder<'_>) -> Result<()> {
        if let Some(operator) = &self.operator {
            operator.write(form.reborrow().init_operator())?;
        }
        form.set_records_in(self.records_in);
        form.set_records_out(self.records_out);
        form.set_late_records_dropped(self.late_records_dropped);
        form.set_undecodable_records(self.undecodable_records);
        if let Some(pending) = self.pending_records {
            form.set_has_pending_records(true);
            form.set_pending_records(pending);
        }
        if !self.counters.is_empty() {
            write_list("counters", &self.counters, |length| form.reborrow().init_counters(length))?;
        }
        if let Some(commits) = &self.commits {
            commits.write(form.init_commits())?;
        }
        Ok(())
    }

    fn read(form: operator_stats::Reader<'_>) -> Result<Self> {
        Ok(OperatorStats {
            operator: optional("operator", form.has_operator(), form.get_operator())?,
            records_in: form.get_records_in(),
            records_out: form.get_records_out(),
            late_records_dropped: form.get_late_records_dropped(),
            undecodable_records: form.get_undecodable_records(),
            commits: optional("commits", form.has_commits(), form.get_commits())?,
            pending_records: form.get_has_pending_records().then(|| form.get_pending_records()),
            counters: list("counters", form.get_counters())?,
        })
    }
}

impl Wire for NamedCounter {
    type Form = named_counter::Owned;

    fn write(&self, mut form: named_counter::Builder<'_>) -> Result<()> {
        form.set_name(text_to_write("name", &self.name)?);
        form.set_value(self.value);
        Ok(())
    }

    fn read(form: named_counter::Reader<'_>) -> Result<Self> {
        Ok(NamedCounter { name: text("name", form.get_name())?, value: form.get_value() })
    }
}

impl Wire for CommitStats {
    type Form = commit_stats::Owned;

    fn write(&self, mut form: commit_stats::Builder<'_>) -> Result<()> {
        form.set_total(self.total);
        form.set_successful(self.successful);
        form.set_already_committed(self.already_committed);
        form.set_retried(self.retried);
        form.set_failed(self.failed);
        form.set_pending(self.pending);
        Ok(())
    }

    fn read(form: commit_stats::Reader<'_>) -> Result<Self> {
        Ok(CommitStats {
            total: form.get_total(),
            successful: form.get_successful(),
            already_committed: form.get_already_committed(),
            retried: form.get_retried(),
            failed: form.get_failed(),
            pending: form.get_pending(),
        })
    }
}

impl Wire for TaskStats {
    type Form = task_stats::Owned;

    fn write(&self, mut form: task_stats::Builder<'_>) -> Result<()> {
        self.job.write(form.reborrow().init_job())?;
        self.attempt.write(form.reborrow().init_attempt())?;
        form.set_records_in(self.records_in);
        form.set_records_out(self.records_out);
        form.set_bytes_in(self.bytes_in);
        form.set_bytes_out(self.bytes_out);
        form.set_batches_in(self.batches_in);
        form.set_batches_out(self.batches_out);
        form.set_busy_ms(self.busy_ms);
        form.set_idle_ms(self.idle_ms);
        form.set_backpressured_ms(self.backpressured_ms);
        if let Some(watermark_ms) = self.input_watermark_ms {
            form.set_has_input_watermark(true);
            form.set_input_watermark_ms(watermark_ms);
        }
        if self.load != LoadStats::default() {
            self.load.write(form.reborrow().init_load())?;
        }
        if !self.inputs.is_empty() {
            write_list("inputs", &self.inputs, |length| form.reborrow().init_inputs(length))?;
        }
        write_list("operators", &self.operators, |length| form.init_operators(length))
    }

    fn read(form: task_stats::Reader<'_>) -> Result<Self> {
        Ok(TaskStats {
            job: required("job", form.has_job(), form.get_job())?,
            attempt: required("attempt", form.has_attempt(), form.get_attempt())?,
            records_in: form.get_records_in(),
            records_out: form.get_records_out(),
            bytes_in: form.get_bytes_in(),
            bytes_out: form.get_bytes_out(),
            batches_in: form.get_batches_in(),
            batches_out: form.get_batches_out(),
            busy_ms: form.get_busy_ms(),
            idle_ms: form.get_idle_ms(),
            backpressured_ms: form.get_backpressured_ms(),
            input_watermark_ms: form.get_has_input_watermark().then(|| form.get_input_watermark_ms()),
            operators: list("operators", form.get_operators())?,
            inputs: list("inputs", form.get_inputs())?,
            load: optional("load", form.has_load(), form.get_load())?.unwrap_or_default(),
        })
    }
}

impl Wire for LoadStats {
    type Form = load_stats::Owned;

    fn write(&self, mut form: load_stats::Builder<'_>) -> Result<()> {
        form.set_age_ms(self.age_ms);
        form.set_blocked_ms(self.blocked_ms);
        if let Some((sink, waited_ms)) = &self.slowest_sink {
            sink.write(form.reborrow().init_slowest_sink())?;
            form.set_sink_waited_ms(*waited_ms);
        }
        write_list("frequentKeys", &self.frequent_keys, |length| form.init_frequent_keys(length))
    }

    fn read(form: load_stats::Reader<'_>) -> Result<Self> {
        let sink = optional("slowestSink", form.has_slowest_sink(), form.get_slowest_sink())?;
        Ok(LoadStats {
            age_ms: form.get_age_ms(),
            blocked_ms: form.get_blocked_ms(),
            slowest_sink: sink.map(|sink| (sink, form.get_sink_waited_ms())),
            frequent_keys: list("frequentKeys", form.get_frequent_keys())?,
        })
    }
}

impl Wire for FrequentKey {
    type Form = frequent_key::Owned;

    fn write(&self, mut form: frequent_key::Builder<'_>) -> Result<()> {
        form.set_edge(self.edge);
        form.set_key(text_to_write("key", &self.key)?);
        form.set_percent(self.percent);
        Ok(())
    }

    fn read(form: frequent_key::Reader<'_>) -> Result<Self> {
        Ok(FrequentKey {
            edge: form.get_edge(),
            key: text("key", form.get_key())?,
            percent: form.get_percent(),
        })
    }
}

impl Wire for WorkerUsage {
    type Form = worker_usage::Owned;

    fn write(&self, mut form: worker_usage::Builder<'_>) -> Result<()> {
        form.set_resident_bytes(self.resident_bytes);
        form.set_executors_resident_bytes(self.executors_resident_bytes);
        form.set_host_free_bytes(self.host_free_bytes);
        form.set_cpu_ms(self.cpu_ms);
        form.set_executors(self.executors);
        Ok(())
    }

    fn read(form: worker_usage::Reader<'_>) -> Result<Self> {
        Ok(WorkerUsage {
            resident_bytes: form.get_resident_bytes(),
            executors_resident_bytes: form.get_executors_resident_bytes(),
            host_free_bytes: form.get_host_free_bytes(),
            cpu_ms: form.get_cpu_ms(),
            executors: form.get_executors(),
        })
    }
}

impl Wire for WorkerStats {
    type Form = worker_stats::Owned;

    fn write(&self, mut form: worker_stats::Builder<'_>) -> Result<()> {
        self.usage.write(form.reborrow().init_usage())?;
        write_list("tasks", &self.tasks, |length| form.init_tasks(length))
    }

    fn read(form: worker_stats::Reader<'_>) -> Result<Self> {
        Ok(WorkerStats {
            usage: required("usage", form.has_usage(), form.get_usage())?,
            tasks: list("tasks", form.get_tasks())?,
        })
    }
}

impl Wire for LogFile {
    type Form = log_file::Owned;

    fn write(&self, mut form: log_file::Builder<'_>) -> Result<()> {
        form.set_name(text_to_write("name", &self.name)?);
        form.set_size(self.size);
        form.set_modified_ms(self.modified_ms);
        Ok(())
    }

    fn read(form: log_file::Reader<'_>) -> Result<Self> {
        Ok(LogFile {
            name: text("name", form.get_name())?,
            size: form.get_size(),
            modified_ms: form.get_modified_ms(),
        })
    }
}

impl Wire for InputStats {
    type Form = input_stats::Owned;

    fn write(&self, mut form: input_stats::Builder<'_>) -> Result<()> {
        form.set_edge(self.edge);
        form.set_wait_us(self.wait_us);
        form.set_fill_percent(self.fill_percent);
        Ok(())
    }

    fn read(form: input_stats::Reader<'_>) -> Result<Self> {
        Ok(InputStats {
            edge: form.get_edge(),
            wait_us: form.get_wait_us(),
            fill_percent: form.get_fill_percent(),
        })
    }
}

impl Wire for SampledStack {
    type Form = sampled_stack::Owned;

    fn write(&self, mut form: sampled_stack::Builder<'_>) -> Result<()> {
        form.set_frames(text_to_write("frames", &self.frames.join("\n"))?);
        form.set_on_cpu(self.on_cpu);
        form.set_count(self.count);
        Ok(())
    }

    fn read(form: sampled_stack::Reader<'_>) -> Result<Self> {
        Ok(SampledStack {
            frames: text("frames", form.get_frames())?.lines().map(str::to_string).collect(),
            on_cpu: form.get_on_cpu(),
            count: form.get_count(),
        })
    }
}

impl Wire for ThreadInfo {
    type Form = thread_info::Owned;

    fn write(&self, mut form: thread_info::Builder<'_>) -> Result<()> {
        form.set_process(self.process);
        form.set_id(self.id);
        form.set_cpu_ms(self.cpu_ms);
        form.set_name(text_to_write("name", &self.name)?);
        form.set_state(text_to_write("state", &self.state)?);
        form.set_waits_in(text_to_write("waits_in", &self.waits_in)?);
        if let Some(job) = self.job {
            job.write(form.init_job())?;
        }
        Ok(())
    }

    fn read(form: thread_info::Reader<'_>) -> Result<Self> {
        Ok(ThreadInfo {
            process: form.get_process(),
            id: form.get_id(),
            cpu_ms: form.get_cpu_ms(),
            name: text("name", form.get_name())?,
            state: text("state", form.get_state())?,
            waits_in: text("waits_in", form.get_waits_in())?,
            job: optional("job", form.has_job(), form.get_job())?,
        })
    }
}
