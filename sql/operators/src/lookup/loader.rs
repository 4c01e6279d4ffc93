//! Loads the whole table, again and again. The join uses the old rows until the new ones are complete.

use flott_schema::{Error, Result};
use flott_types::retry::Stop;

use super::cache::{BYTES_MAX, Cache};
use super::spec::{CacheLimits, Loading};
use super::worker::{Link, Worker};
use crate::row::Encoder;
use crate::row::token::put_bytes;

pub struct Loader {
    spec: Loading,
    keys: usize,
    link: Link,
    /// With the start of its load.
    worker: Option<(Worker<(), Cache>, i64)>,
    due_ms: i64,
    pub loads: u64,
}

fn read(spec: &Loading, keys: usize, stop: &Stop) -> Result<Cache> {
    let mut table = Cache::new(CacheLimits::NONE);
    let (mut key, mut values, mut item) = (Vec::new(), Vec::new(), Vec::new());
    (spec.load)(&mut |batch| {
        let (of_key, of_values) = batch.columns().split_at(keys);
        let (of_key, of_values) = (Encoder::of_keys(of_key), Encoder::of_values(of_values));
        for row in 0..batch.len() {
            item.clear();
            put_bytes(of_values.row(row, &mut values), &mut item);
            table.append(of_key.row(row, &mut key), &item, 0);
        }
        if table.bytes() > BYTES_MAX {
            return Err(Error::user("the table exceeds the limit of 256 MiB")
                .with_remedy("set 'lookup.cache' = 'PARTIAL'"));
        }
        stop.check()
    })?;
    Ok(table)
}

impl Loader {
    pub fn new(spec: Loading, keys: usize, link: Link) -> Self {
        Loader { spec, keys, link, worker: None, due_ms: i64::MIN, loads: 0 }
    }

    /// Starts a load that is due, and returns the table of one that has ended.
    pub fn poll(&mut self, now_ms: i64) -> Result<Option<Cache>> {
        if let Some((worker, started_ms)) = &self.worker {
            let Some(table) = worker.result()? else { return Ok(None) };
            self.due_ms = self.spec.reload.next_ms(*started_ms, now_ms, self.loads == 0);
            (self.worker, self.loads) = (None, self.loads + 1);
            return Ok(Some(table));
        }
        if self.due_ms <= now_ms {
            let (spec, keys, stop) = (self.spec.clone(), self.keys, self.link.stop.clone());
            let worker =
                Worker::spawn(&self.link, move |()| spec.retry.run(&stop, || read(&spec, keys, &stop)))?;
            worker.start(())?;
            (self.worker, self.due_ms) = (Some((worker, now_ms)), i64::MAX);
        }
        Ok(None)
    }

    pub fn next_deadline_ms(&self) -> i64 {
        self.due_ms
    }
}
