//! Reads the entries of one stream, and turns them into rows.

use std::time::Duration;

use flott_connector_base::columns::{BATCH_BYTES, Builder, Rows};
use flott_connector_base::feed::Feeder;
use flott_connector_base::retry::{Backoff, Retry};
use flott_connectors::bad_record::{BadRecords, Place, Undecodable};
use flott_dataflow::columnar::{ChangeBatch, RowKind};
use flott_dataflow::notices;
use flott_schema::{Error, ErrorKind, Result};
use redis::Value;

use super::StreamScan;
use super::position::{Cursor, Extent, Id, Loss, Position};
use crate::client::{Client, Pipeline, refused, unexpected};

/// How long the server holds a wait for new entries, after which the thread looks whether its task has ended.
const WAIT: Duration = Duration::from_secs(1);
/// Entries in the first answer, whose size decides on the next.
const FIRST_COUNT: usize = 16;

pub enum Item {
    /// With the position after them. They may be none.
    Rows(ChangeBatch, Position),
    End,
}

pub struct Fetcher {
    scan: StreamScan,
    cursor: Cursor,
    count: usize,
    count_max: usize,
    rows: Rows,
    bad_rows: BadRecords,
}

impl Fetcher {
    pub fn new(scan: StreamScan, cursor: Cursor, batch_rows: usize, bad_rows: BadRecords) -> Self {
        let metadata = scan.metadata.iter().map(|column| Builder::new(&column.ty)).collect();
        let (rows, count_max) =
            (Rows { metadata, ..Rows::new(&scan.columns) }, scan.fetch_size.min(batch_rows).max(1));
        Fetcher { scan, cursor, count: FIRST_COUNT.min(count_max), count_max, rows, bad_rows }
    }

    pub fn run(mut self, feeder: &Feeder<Item>) -> Result<()> {
        let (retry, stop) = (Retry::default(), feeder.stop());
        let mut client = retry.run(stop, || Client::connect(self.scan.server.clone(), None))?;
        let (mut backoff, mut is_at_end) = (Backoff::new(retry), false);
        while self.cursor.end.is_none_or(|end| !is_at_end && self.cursor.position.after < end) {
            stop.check()?;
            let (extent, entries) = match self.fetch(&mut client, is_at_end) {
                Ok(answer) => answer,
                Err(error) => {
                    feeder.disconnected();
                    backoff.wait(error, stop)?;
                    continue;
                }
            };
            backoff.reset();
            feeder.answered(WAIT);
            let before = self.cursor.position;
            self.cursor.position.check(&extent).map_or(Ok(()), |loss| self.report(loss))?;
            is_at_end = entries.len() < self.count;
            let rows = self.decode(&entries)?;
            if self.cursor.position.after == extent.last {
                // Single entries may have been deleted, which were not counted.
                self.cursor.position = Position::at_end(&extent);
            }
            if self.cursor.position != before {
                feeder.send(Item::Rows(rows, self.cursor.position))?;
            }
        }
        feeder.send(Item::End)
    }

    /// The next entries, and the stream's extent at the same moment.
    fn fetch(&self, client: &mut Client, waits: bool) -> Result<(Extent, Vec<Value>)> {
        let (stream, after) = (&*self.cursor.stream, self.cursor.position.after);
        let mut pipeline = Pipeline::new(client.is_cluster());
        if waits {
            let time = WAIT.min(self.scan.server.answer_timeout / 2).as_millis().max(1).to_string();
            let wait = ["XREAD", "COUNT", "1", "BLOCK", &time, "STREAMS", stream, &after.to_string()];
            pipeline.request(stream.as_bytes()).words(&wait);
        }
        let end = self.cursor.end.map_or("+".into(), |end| end.to_string());
        let range = ["XRANGE", stream, &after.next().to_string(), &end, "COUNT", &self.count.to_string()];
        pipeline
            .request(stream.as_bytes())
            .words(&["MULTI"])
            .words(&["XINFO", "STREAM", stream])
            .words(&range)
            .words(&["EXEC"]);
        let both = client.run_all(&pipeline).map_err(|error| of_stream(stream, error))?.pop();
        match both.and_then(|both| <[Value; 2]>::try_from(both.into_sequence().ok()?).ok()) {
            Some([_, Value::ServerError(error)]) => {
                Err(of_stream(stream, refused(&self.scan.server.seeds[0], &error)))
            }
            Some([Value::ServerError(error), _]) if error.details() != Some(NO_KEY) => {
                Err(of_stream(stream, refused(&self.scan.server.seeds[0], &error)))
            }
            Some([Value::ServerError(_), _]) => Ok((Extent::default(), Vec::new())),
            Some([info, Value::Array(entries)]) => {
                Ok((parse_extent(&info).ok_or_else(|| unexpected("XINFO"))?, entries))
            }
            _ => Err(unexpected("XRANGE")),
        }
    }

    fn report(&self, loss: Loss) -> Result<()> {
        let (stream, after) = (&self.cursor.stream, self.cursor.position.after);
        let what = match loss {
            Loss::Trimmed(Some(count)) => {
                format!("has lost {count} unread entries after {after}, by trimming or deletion")
            }
            Loss::Trimmed(None) => format!("was trimmed beyond the last entry read, {after}"),
            Loss::Perhaps => format!("may have been trimmed beyond the last entry read, {after}"),
            Loss::WentBack => format!(
                "no longer reaches the last entry read, {after}: it was deleted, or the server lost writes"
            ),
        };
        let what = format!("the stream '{stream}' of {} {what}", self.scan.server.describe());
        if self.scan.fails_on_loss && loss != Loss::Perhaps {
            return Err(Error::configuration(format!(
                "{what}; keep entries for longer, and set 'scan.on-lost-entries' = 'warn' to go on without these"
            )));
        }
        notices::say(&what);
        Ok(())
    }

    fn decode(&mut self, entries: &[Value]) -> Result<ChangeBatch> {
        let mut bytes = 1;
        for entry in entries {
            let (id, text, words) = parse_entry(entry).ok_or_else(|| unexpected("XRANGE"))?;
            bytes += words.iter().map(|word| bulk(word).len()).sum::<usize>();
            let done = self.rows.len();
            if let Err(why) = self.row(id, text, words) {
                self.rows.truncate(done);
                let origin = format!("entry {id} of the stream '{}'", self.cursor.stream);
                let raw = Vec::from_iter(words.iter().map(bulk)).join(&b' ');
                self.bad_rows.reject(
                    Place { origin: &origin, line: None, offset: None },
                    &Undecodable(why),
                    &raw,
                )?;
            }
            self.cursor.position.pass(id);
        }
        self.bad_rows.flush()?;
        if !entries.is_empty() {
            self.count = (BATCH_BYTES * entries.len() / bytes).clamp(1, self.count_max);
        }
        let finished = self.rows.finish()?;
        ChangeBatch::new(finished.kinds.len(), finished.columns)
    }

    fn row(&mut self, id: Id, text: &str, words: &[Value]) -> Result<(), String> {
        let (done, row, mut next) = (self.rows.len(), &mut self.rows.row, 0);
        for [name, value] in words.as_chunks().0 {
            // Fields usually come in the order of the columns. Of a repeated one, the last counts.
            let found =
                (next..row.names.len()).chain(0..next).find(|at| row.names[*at].as_bytes() == bulk(name));
            let Some(at) = found else { continue };
            next = at + 1;
            if row.children[at].len() > done {
                row.children[at].truncate(done);
            }
            self.scan
                .codec
                .decode(bulk(value), &mut row.children[at])
                .map_err(|why| format!("`{}`: {why}", row.names[at]))?;
        }
        for (column, builder) in self.scan.metadata.iter().zip(&mut self.rows.metadata) {
            match &*column.name {
                "id" => builder.text(text),
                "stream" => builder.text(&self.cursor.stream),
                _ => {
                    let time =
                        i64::try_from(id.ms).ok().and_then(|ms| builder.instant_ms(ms, self.scan.zone));
                    time.ok_or("its id is no time")?
                }
            }
        }
        self.rows.close(RowKind::Insert);
        Ok(())
    }
}

const NO_KEY: &str = "no such key";

pub fn extent(client: &mut Client, stream: &str) -> Result<Extent> {
    let mut pipeline = Pipeline::new(client.is_cluster());
    pipeline.request(stream.as_bytes()).words(&["XINFO", "STREAM", stream]);
    match client.run_all(&pipeline) {
        Ok(answers) => answers.first().and_then(parse_extent).ok_or_else(|| unexpected("XINFO")),
        Err(error) if error.message().contains(NO_KEY) => Ok(Extent::default()),
        Err(error) => Err(of_stream(stream, error)),
    }
}

/// A key of another type is no bad row here.
fn of_stream(stream: &str, error: Error) -> Error {
    match error.kind() {
        ErrorKind::BadInput => Error::configuration(format!("the key '{stream}' is no stream (WRONGTYPE)"))
            .with_remedy("correct 'stream'"),
        _ => error,
    }
}

fn bulk(value: &Value) -> &[u8] {
    if let Value::BulkString(bytes) = value { bytes } else { &[] }
}

/// Its id, also as text, and its fields and values in turn.
fn parse_entry(entry: &Value) -> Option<(Id, &str, &[Value])> {
    let [id, words] = entry.as_sequence()? else { return None };
    let text = str::from_utf8(bulk(id)).ok()?;
    Some((Id::parse(text)?, text, words.as_sequence()?))
}

fn parse_extent(info: &Value) -> Option<Extent> {
    let pairs = info.as_sequence()?.as_chunks().0;
    let field =
        |name: &str| pairs.iter().find(|[key, _]| bulk(key) == name.as_bytes()).map(|[_, value]| value);
    let number =
        |name| if let Value::Int(number) = field(name)? { u64::try_from(*number).ok() } else { None };
    Some(Extent {
        first: parse_entry(field("first-entry")?).map(|entry| entry.0),
        last: Id::parse(str::from_utf8(bulk(field("last-generated-id")?)).ok()?)?,
        length: number("length")?,
        added: number("entries-added"),
    })
}
