//! An index that is read, and how its documents become rows.

use std::sync::Arc;

use flott_connector_base::columns::Rows;
use flott_connector_base::json::Json;
use flott_connector_base::options::Options;
use flott_connectors::bad_record::{BadRecords, Place, Undecodable};
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::{Error, Result};
use flott_types::connector::TableInfo;
use flott_types::{Column, Type};
use serde_json::{Value, json};

use super::mapping::{epochs, may_spell_numbers};
use super::reshape::Reshaper;
use super::search::Hit;
use crate::http::{Answer, Client, Cluster, Request, path_segment};
use crate::options::json;

#[derive(Clone)]
pub struct Index {
    pub cluster: Arc<Cluster>,
    /// Also an alias, a list or a pattern.
    pub name: String,
    pub columns: Vec<Column>,
    pub json: Json,
    pub fetch_size: usize,
}

impl Index {
    pub fn new(table: &TableInfo, options: &Options<'_>) -> Result<Self> {
        let name = options.required("index")?;
        if name.contains('{')
            || name.trim_matches(['.', ' ']).is_empty()
            || options.text("index.suffix.field.name").is_some()
        {
            return Err(
                options.invalid("index", "a fixed name or a pattern such as 'orders-*' if the table is read")
            );
        }
        Ok(Index {
            cluster: Arc::new(Cluster::new(options)?),
            name: name.into(),
            columns: table.columns.clone(),
            json: json(options, &table.columns)?,
            fetch_size: options.number("scan.fetch-size", 1, 100_000)?.unwrap_or(1),
        })
    }

    pub fn describe(&self) -> String {
        self.cluster.describe(&self.name)
    }

    pub fn path(&self, endpoint: &str) -> String {
        format!("/{}/{endpoint}", path_segment(&self.name))
    }

    /// A decoder for these columns, of which those that are not needed have the type `NULL`.
    pub fn decoder(&self, client: &mut Client, index: &str, columns: &[Column]) -> Result<Decoder> {
        let wanted =
            columns.iter().filter(|column| column.ty != Type::Null || self.json.settings.needs_all_fields);
        let names = Vec::from_iter(wanted.map(|column| &column.name));
        let source = match names.is_empty() {
            true => json!(false),
            false if self.needs_all_digits(client, index, columns)? => whole_source(client, index, columns)?,
            false => json!(names),
        };
        let has_times =
            any(columns, &|ty| matches!(ty, Type::Date | Type::Timestamp(_) | Type::TimestampLtz(_)));
        let epochs = if has_times { epochs(client, index, &self.describe())? } else { Default::default() };
        Ok(Decoder {
            json: self.json.clone(),
            reshaper: Reshaper::new(columns, epochs),
            rows: Rows::new(columns),
            source,
        })
    }

    /// To leave out fields, the server parses the document, and so rounds its numbers to doubles.
    fn needs_all_digits(&self, client: &mut Client, index: &str, columns: &[Column]) -> Result<bool> {
        if any(columns, &|ty| matches!(ty, Type::Decimal(digits, _) if u32::from(*digits) > f64::DIGITS)) {
            return Ok(true);
        }
        Ok(any(columns, &|ty| *ty == Type::String)
            && may_spell_numbers(client, index, columns, &self.describe())?)
    }
}

/// Whether a column has such a type, at any depth.
fn any(columns: &[Column], test: &impl Fn(&Type) -> bool) -> bool {
    fn within(ty: &Type, test: &impl Fn(&Type) -> bool) -> bool {
        test(ty)
            || match ty {
                Type::Array(inner) | Type::Map(_, inner) => within(inner, test),
                Type::Row(fields) => any(fields, test),
                _ => false,
            }
    }
    columns.iter().any(|column| within(&column.ty, test))
}

/// From Elasticsearch 9.2 on, vectors must be asked for. Other servers refuse that question.
fn whole_source(client: &mut Client, index: &str, columns: &[Column]) -> Result<Value> {
    let source = json!({"exclude_vectors": false});
    let (path, probe) =
        (format!("/{}/_search", path_segment(index)), json!({"size": 0, "_source": source}).to_string());
    if !any(columns, &|ty| matches!(ty, Type::Array(_) | Type::Map(..))) {
        return Ok(json!(true));
    }
    match client.send(&Request::post(&path, &probe))? {
        Answer { status: 400, .. } => Ok(json!(true)),
        answer => answer.success(index).map(|_| source),
    }
}

pub struct Decoder {
    json: Json,
    reshaper: Reshaper,
    pub rows: Rows,
    /// The `_source` of a search.
    pub source: Value,
}

impl Decoder {
    /// Appends a row, or nothing.
    fn push(&mut self, hit: &Hit<'_>) -> Result<(), String> {
        let before = self.rows.len();
        let is_lenient = std::mem::take(&mut self.json.settings.is_lenient);
        let fits = !self.reshaper.may_hide_values(hit.source)
            && self.json.decode(hit.source, &mut self.rows).is_ok();
        self.json.settings.is_lenient = is_lenient;
        if fits {
            return Ok(());
        }
        self.rows.truncate(before);
        let reshaped = self.reshaper.document(hit.source);
        self.json
            .decode(reshaped.as_deref().unwrap_or(hit.source), &mut self.rows)
            .inspect_err(|_| self.rows.truncate(before))
    }

    /// Whether the document became a row.
    pub fn push_or_reject(&mut self, hit: &Hit<'_>, what: &str, bad_rows: &mut BadRecords) -> Result<bool> {
        let Err(why) = self.push(hit) else { return Ok(true) };
        let origin = &format!("{what}: document {}", hit.id);
        if bad_rows.fails() {
            return Err(Error::bad_input(format!("{origin}: {why}"))
                .with_remedy("correct the column's type, or set 'json.ignore-parse-errors'"));
        }
        let place = Place { origin, line: None, offset: None };
        bad_rows.reject(place, &Undecodable(why), hit.source.as_bytes())?;
        Ok(false)
    }

    pub fn finish(&mut self) -> Result<ChangeBatch> {
        let rows = self.rows.len();
        ChangeBatch::new(rows, self.rows.finish()?.columns)
    }
}
