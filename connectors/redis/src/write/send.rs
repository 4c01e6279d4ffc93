//! Sends the rows of a request as one pipeline, and sorts its answers.

use std::cell::Cell;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use flott_connector_base::columns::Cells;
use flott_connector_base::retry::transient;
use flott_connector_base::write::fence::task_id;
use flott_connector_base::write::{Destination, Refused, WriteClient};
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::notices;
use flott_schema::{Error, ErrorKind, Result};

use super::encode::{Encoder, Encoding};
use super::owners::Owners;
use crate::client::{Client, Pipeline, Server, Writer};

/// The server gets so many rows at a time while the others are encoded.
const ROWS_AHEAD: usize = 512;

thread_local! {
    /// What the writer's last connection knew. Each writer has a thread of its own.
    static OWNERS: Cell<Owners> = Cell::default();
}

#[derive(Clone)]
pub struct Target {
    pub server: Arc<Server>,
    pub replicas: u32,
    pub encoding: Encoding,
    /// Of the connections of all attempts of a fenced task.
    pub name: Option<String>,
}

impl Destination for Target {
    fn describe(&self) -> String {
        self.server.describe()
    }

    fn of_task(&self, ctx: &OperatorContext) -> Option<Arc<dyn Destination>> {
        Some(Arc::new(Target { name: Some(format!("flott-{:032x}", task_id(ctx))), ..self.clone() }))
    }

    fn connect(&self) -> Result<Box<dyn WriteClient>> {
        let writer = Writer { replicas: self.replicas, name: self.name.clone() };
        let client = Client::connect(self.server.clone(), Some(writer))?;
        let mut encoder = Encoder::new(self.encoding.clone());
        encoder.owners = OWNERS.take();
        Ok(Box::new(Sender { pipeline: Pipeline::new(client.is_cluster()), client, encoder }))
    }
}

struct Sender {
    client: Client,
    pipeline: Pipeline,
    encoder: Encoder,
}

impl Drop for Sender {
    fn drop(&mut self) {
        OWNERS.set(std::mem::take(&mut self.encoder.owners));
    }
}

impl WriteClient for Sender {
    fn write(&mut self, rows: &ChangeBatch) -> Result<Vec<Refused>> {
        let mut cells = Cells::of_columns(&self.encoder.encoding.layout.columns, rows.columns())?;
        let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64;
        self.encoder.set_time(now_ms);
        self.pipeline.truncate(0);
        // The row of each request.
        let (mut owners, mut refused) = (Vec::with_capacity(rows.len()), Vec::new());
        let has_warned = self.encoder.rounded.is_some();
        for row in 0..rows.len() {
            let kind = rows.kinds().get(row);
            if let Err(why) = self.encoder.row(&mut cells, row, kind, &mut self.pipeline) {
                self.pipeline.truncate(owners.len());
                refused.push(Refused { row: row as u32, error: Error::bad_input(why) });
            }
            owners.resize(self.pipeline.len(), row as u32);
            if (row + 1).is_multiple_of(ROWS_AHEAD) {
                self.client.send_ahead(&self.pipeline)?;
            }
        }
        if let Some(number) = self.encoder.rounded.as_ref().filter(|_| !has_warned) {
            notices::say(&format!(
                "Redis keeps scores and float counters as floats, and so rounds {number}; 'set' and 'hset' keep all digits"
            ));
        }
        for (answer, row) in self.client.run(&self.pipeline)?.into_iter().zip(owners) {
            refused.extend(answer.err().map(|error| Refused { row, error }));
        }
        self.client.confirm_master()?;
        // The first error of a row counts.
        refused.sort_by_key(|one| one.row);
        refused.dedup_by_key(|one| one.row);
        if self.encoder.encoding.is_idempotent() {
            repeat_the_rest(&mut refused, rows.len() as u32);
        }
        Ok(refused)
    }
}

/// A row that is sent again must not overwrite a later one, so these are sent again too.
fn repeat_the_rest(refused: &mut Vec<Refused>, rows: u32) {
    let Some(at) = refused.iter().position(|one| one.error.kind() == ErrorKind::Io) else { return };
    let (first, why) = (refused[at].row, refused[at].error.message().to_string());
    let mut later = refused.split_off(at).into_iter().peekable();
    refused.extend((first..rows).map(|row| {
        later.next_if(|one| one.row == row).unwrap_or_else(|| Refused { row, error: transient(why.clone()) })
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_rows_after_a_transient_failure_are_repeated_but_the_bad_ones() {
        let errors = [(0, Error::bad_input("bad")), (2, transient("away")), (4, Error::bad_input("bad"))];
        let mut refused = Vec::from(errors.map(|(row, error)| Refused { row, error }));
        repeat_the_rest(&mut refused, 6);
        let found = Vec::from_iter(refused.iter().map(|one| (one.row, one.error.message())));
        assert_eq!(found, [(0, "bad"), (2, "away"), (3, "away"), (4, "bad"), (5, "away")]);
    }
}
