//! Writes a page of a result: as Flink's JSON, or as Arrow.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow_array::{ArrayRef, Int8Array, RecordBatch};
use arrow_ipc::writer::StreamWriter;
use arrow_schema::{DataType, Field, Schema};
use flott_connector_base::columns::Cells;
use flott_connector_base::json::{Json, JsonSettings, Numbers};
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::ids::JobId;
use flott_schema::{Error, ErrorKind, Result};
use flott_types::{Column, Type};
use serde_json::{Value, json};

use super::types::{exported, logical_type};
use super::{Answer, Refusal, Reply, json_reply};
use crate::output::{Heading, is_null};
use crate::printer::{quote, spell};

/// A page of JSON ends with the row that takes it past this size.
const PAGE_BYTES: usize = 1 << 20;
/// Flink's clients take 100 MB.
const ROW_BYTES_MAX: usize = 64 << 20;
const KINDS: [&str; 4] = ["INSERT", "UPDATE_BEFORE", "UPDATE_AFTER", "DELETE"];
const ARROW_ALIGNMENT: usize = 64;

#[derive(Clone, Copy, PartialEq)]
pub enum RowFormat {
    Json,
    PlainText,
    Arrow,
}

impl RowFormat {
    pub fn name(self) -> &'static str {
        ["JSON", "PLAIN_TEXT", "ARROW"][self as usize]
    }

    pub fn in_query(query: &str) -> Answer<Self> {
        let name = query.split('&').find_map(|pair| pair.strip_prefix("rowFormat=")).unwrap_or("JSON");
        let found = [Self::Json, Self::PlainText, Self::Arrow]
            .into_iter()
            .find(|one| one.name().eq_ignore_ascii_case(name));
        found.ok_or_else(|| {
            Refusal::new(400, format!("rowFormat must be JSON, PLAIN_TEXT or ARROW, not '{name}'"))
        })
    }
}

/// What a page says of its statement.
#[derive(Default)]
pub struct About {
    pub job: Option<JobId>,
    /// The jobs before the last statement of a script are not named.
    pub is_last_job: bool,
    /// Jobs that go on in the cluster, also if the script then fails.
    pub detached: Vec<String>,
    pub is_query: bool,
    pub is_bounded: bool,
    /// Its only row is `OK`.
    pub is_plain_success: bool,
    /// The text of a query that was only planned.
    pub query: Option<String>,
    /// Those that no page has had.
    pub warnings: Vec<String>,
}

pub fn size_of_batch(batch: &ChangeBatch) -> usize {
    batch.columns().iter().map(|column| column.get_array_memory_size()).sum()
}

fn head(result_type: &str, about: &About, next: Option<&str>) -> Value {
    let mut head = json!({"resultType": result_type});
    if let Some(job) = about.job {
        head["jobID"] = job.to_string().into();
    }
    if let Some(uri) = next {
        head["nextResultUri"] = uri.into();
    }
    head
}

pub fn not_ready(about: &About, uri: &str) -> Reply {
    json_reply(head("NOT_READY", about, Some(uri)))
}

/// Takes rows from the front of `rows`. Without a `next` page, this is the end.
pub fn page(
    heading: &Heading,
    about: &About,
    rows: &mut VecDeque<ChangeBatch>,
    format: RowFormat,
    next: Option<String>,
) -> Result<Reply> {
    let mut head = head(if next.is_some() { "PAYLOAD" } else { "EOS" }, about, next.as_deref());
    head["isQueryResult"] = about.is_query.into();
    head["resultKind"] = if about.is_plain_success { "SUCCESS" } else { "SUCCESS_WITH_CONTENT" }.into();
    head["flott"] = json!({
        "isBounded": about.is_bounded,
        "isUpdating": heading.is_updating,
        "isDocument": heading.is_document,
        "types": Vec::from_iter(heading.columns.iter().map(|column| column.ty.to_string())),
        "query": about.query,
        "warnings": about.warnings,
    });
    let column = |Column { name, ty }: &Column| json!({"name": name, "logicalType": logical_type(ty), "comment": null});
    let (mut text, columns) = (head.to_string(), Value::from_iter(heading.columns.iter().map(column)));
    // Rows are written as text, since a `Value` would round decimals.
    text.pop();
    text += &format!(r#","results":{{"columns":{columns},"rowFormat":"{}","data":["#, format.name());
    if format == RowFormat::Arrow {
        return arrow(text + "]}}", heading, rows);
    }
    let end = text.len() + PAGE_BYTES;
    while text.len() < end
        && let Some(batch) = rows.pop_front()
    {
        let written = write_rows(heading, &batch, format, end, &mut text)?;
        if written < batch.len() {
            rows.push_front(batch.slice(written, batch.len() - written));
        }
    }
    text.truncate(text.trim_end_matches(',').len());
    Ok(json_reply(text + "]}}"))
}

/// Appends rows until `out` has `end` bytes, and returns their number.
fn write_rows(
    heading: &Heading,
    batch: &ChangeBatch,
    format: RowFormat,
    end: usize,
    out: &mut String,
) -> Result<usize> {
    let numbers = Numbers { has_plain_decimals: true, is_legacy: false };
    let json = Json::new(JsonSettings { separator: 'T', numbers, ..JsonSettings::default() });
    let cells = |(column, values): (&Column, &ArrayRef)| match &column.ty {
        Type::IntervalDayTime => Cells::new(&Type::BigInt, values),
        Type::IntervalYearMonth => Cells::new(&Type::Int, values),
        ty => Cells::new(ty, values),
    };
    let columns = || heading.columns.iter().zip(batch.columns());
    let (mut cells, mut text) = (columns().map(cells).collect::<Result<Vec<_>>>()?, String::new());
    for row in 0..batch.len() {
        let start = out.len();
        if start >= end {
            return Ok(row);
        }
        out.extend([r#"{"kind":""#, KINDS[batch.kinds().get(row) as usize], r#"","fields":["#]);
        for ((column, values), cells) in columns().zip(&mut cells) {
            if is_null(values, row) {
                out.push_str("null");
            } else if format == RowFormat::Json && !column.ty.is_variant() {
                json.encode(cells, row, out);
            } else {
                spell(values, &column.ty, row, heading.zone, &mut text);
                quote(&text, out);
            }
            out.push(',');
        }
        out.pop();
        out.push_str("]},");
        if out.len() - start > ROW_BYTES_MAX {
            return Err(Error::new(
                ErrorKind::Resources,
                "a row of the result is larger than 64 MiB: INSERT it into a table",
            ));
        }
    }
    Ok(batch.len())
}

/// A line of JSON without rows, then an IPC stream. An updating result has the row kinds as one more column.
fn arrow(head: String, heading: &Heading, rows: &mut VecDeque<ChangeBatch>) -> Result<Reply> {
    let mut body = head.into_bytes();
    body.resize((body.len() + 1).next_multiple_of(ARROW_ALIGNMENT) - 1, b' ');
    body.push(b'\n');
    // Growing would copy it several times.
    body.reserve(2 * rows.iter().map(size_of_batch).sum::<usize>().min(ROW_BYTES_MAX));
    let fields = heading.columns.iter().map(|column| Field::new(&column.name, exported(&column.ty), true));
    let kinds = heading.is_updating.then(|| Field::new("$kind", DataType::Int8, false));
    let schema = Arc::new(Schema::new(Vec::from_iter(fields.chain(kinds))));
    let mut writer = StreamWriter::try_new(&mut body, &schema)?;
    for batch in rows.drain(..) {
        let columns = batch
            .columns()
            .iter()
            .zip(schema.fields())
            .map(|(values, field)| arrow_cast::cast(values, field.data_type()));
        let kinds = (0..batch.len()).map(|row| batch.kinds().get(row) as i8);
        let kinds = heading.is_updating.then(|| Ok(Arc::new(Int8Array::from_iter_values(kinds)) as ArrayRef));
        writer
            .write(&RecordBatch::try_new(schema.clone(), columns.chain(kinds).collect::<Result<_, _>>()?)?)?;
    }
    writer.finish()?;
    Ok(Reply { content_type: "application/octet-stream", body: body.into() })
}
