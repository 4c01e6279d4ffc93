//! The formats of messages and lines, and the choice between them. Enums keep virtual calls off the rows.

pub mod avro;
mod blocks;
mod changes;
pub mod columnar;
pub mod columns;
mod csv;
pub mod infer;
mod json;
mod json_records;
#[cfg(test)]
mod kit;
mod protobuf;
mod quick;
mod raw;

use std::task::{Context, Poll};

use flott_avro::Value;
use flott_connectors::OnBadRecord;
use flott_connectors::bad_record::Undecodable;
use flott_connectors::message::{MessageDecoder, MessageEncoder, Taken};
use flott_dataflow::columnar::{ChangeBatch, RowKind};
use flott_protobuf::{ProtobufValueEncoder, ValuesDecoder};
use flott_schema::{Error, Result};
use flott_types::connector::{Changelog, TableInfo};
use flott_types::{Column, Type, ZoneId};

#[doc(hidden)]
pub use self::blocks::Blocks;
use self::changes::{Changes, Tool};
pub use self::csv::is_formula;
pub use self::json_records::JsonRecords;
use crate::columns::{Cells, Rows, picked, values};
use flott_connector_base::options::Options;

/// What to do about a `VARIANT` or a `BITMAP` that cannot be stored.
pub const OPAQUE_REMEDY: &str = "store a VARIANT as STRING with JSON_STRING and PARSE_JSON, and a BITMAP as BYTES with BITMAP_TO_BYTES and BITMAP_FROM_BYTES";

/// Whether a type or one within it passes the test.
pub fn holds(ty: &Type, test: fn(&Type) -> bool) -> bool {
    test(ty)
        || match ty {
            Type::Array(item) => holds(item, test),
            Type::Map(key, value) => holds(key, test) || holds(value, test),
            Type::Row(fields) => fields.iter().any(|field| holds(&field.ty, test)),
            _ => false,
        }
}

/// A format as a table declares it.
pub struct Declared<'a> {
    pub name: &'a str,
    options: &'a Options<'a>,
    /// Empty, `key.` or `value.`.
    side: &'a str,
    /// Paths as in [`TableInfo::not_null`], into `columns`.
    required: Vec<Vec<usize>>,
    columns: Vec<Column>,
    /// For each column, whether the primary key keeps it from being null.
    in_key: Vec<bool>,
    is_keyed: bool,
    zone: ZoneId,
}

impl<'a> Declared<'a> {
    /// The format that the option `key` names, one of `names`, for the columns at `positions`.
    pub fn new(
        table: &TableInfo,
        options: &'a Options<'a>,
        key: &'a str,
        names: &[&'a str],
        positions: &[usize],
    ) -> Result<Self> {
        let choices: Vec<_> = names.iter().map(|name| (*name, *name)).collect();
        let place = |column: usize| positions.iter().position(|at| *at == column);
        let moved = |path: &Vec<usize>| Some([&[place(*path.first()?)?], &path[1..]].concat());
        let declared = Declared {
            name: options.choice(key, &choices)?.ok_or_else(|| options.missing(key))?,
            options,
            side: key.strip_suffix("format").unwrap_or(""),
            required: table.not_null().iter().filter_map(moved).collect(),
            columns: picked(&table.columns, positions),
            in_key: positions.iter().map(|at| table.primary_key.contains(at)).collect(),
            is_keyed: !table.primary_key.is_empty(),
            zone: table.zone_id(),
        };
        let is_json = declared.name == "json";
        let is_refused = |ty: &Type| holds(ty, Type::is_bitmap) || !is_json && holds(ty, Type::is_variant);
        match declared.columns.iter().find(|column| is_refused(&column.ty)) {
            None => Ok(declared),
            Some(Column { name, ty }) => Err(Error::unsupported(format!(
                "the column `{name}` {ty} is not supported by the format '{}'",
                declared.name
            ))
            .with_remedy(OPAQUE_REMEDY)),
        }
    }

    fn key(&self, option: &str) -> String {
        format!("{}{}.{option}", self.side, self.name)
    }

    fn flag(&self, option: &str) -> Result<bool> {
        self.options.flag(&self.key(option))
    }

    fn check_types(&self, remedy: &str, fits: fn(&Type) -> bool) -> Result<()> {
        let Some(Column { name, ty }) = self.columns.iter().find(|column| !fits(&column.ty)) else {
            return Ok(());
        };
        Err(Error::configuration(format!(
            "the format '{}' cannot hold the column `{name}` {ty}; {remedy}",
            self.name
        )))
    }

    fn check_map_keys(&self) -> Result<()> {
        fn fits(ty: &Type) -> bool {
            match ty {
                Type::Map(key, value) => !key.is_nested() && fits(value),
                Type::Array(item) => fits(item),
                Type::Row(fields) => fields.iter().all(|field| fits(&field.ty)),
                _ => true,
            }
        }
        self.check_types("use strings as the keys of maps", fits)
    }

    /// What to do with records that cannot be decoded.
    pub fn on_bad_record(&self) -> Result<OnBadRecord> {
        Ok(match (self.options.text("scan.dead-letter.path"), self.flag("ignore-parse-errors")?) {
            (Some(path), _) => OnBadRecord::DeadLetter(path.strip_prefix("file://").unwrap_or(path).into()),
            (None, true) => OnBadRecord::SkipAndCount,
            (None, false) => OnBadRecord::Fail,
        })
    }
}

#[derive(Clone)]
pub enum Format {
    Json(json::Json),
    Csv(csv::Csv),
    Raw(raw::Raw),
    Changes(Changes),
    Avro(Box<avro::Avro>),
    Protobuf(protobuf::Protobuf),
}

impl Format {
    pub fn new(format: &Declared<'_>) -> Result<Self> {
        Ok(match format.name {
            "json" => Format::Json(json::declared(format)?),
            "csv" => Format::Csv(csv::Csv::new(format)?),
            "raw" => Format::Raw(raw::Raw::new(format)?),
            "debezium-json" => Format::Changes(Changes::new(Tool::Debezium, format)?),
            "canal-json" => Format::Changes(Changes::new(Tool::Canal, format)?),
            "maxwell-json" => Format::Changes(Changes::new(Tool::Maxwell, format)?),
            "ogg-json" => Format::Changes(Changes::new(Tool::GoldenGate, format)?),
            "avro" | "avro-confluent" => Format::Avro(Box::new(avro::Avro::new(format)?)),
            "debezium-avro-confluent" => Format::Avro(Box::new(avro::Avro::new(format)?)),
            "protobuf" => Format::Protobuf(protobuf::Protobuf::new(format)?),
            other => return Err(Error::internal(format!("'{other}' is not a format of messages"))),
        })
    }

    pub fn changelog(&self) -> Changelog {
        match self {
            Format::Changes(_) => Changelog::Retract,
            Format::Avro(avro) if avro.is_debezium => Changelog::Retract,
            _ => Changelog::Append,
        }
    }

    pub fn decoder(&self, columns: usize) -> Result<Decoder> {
        Ok(match self {
            Format::Json(json) => Decoder::Json(json.clone(), Box::default()),
            Format::Csv(csv) => Decoder::Csv(csv::CsvDecoder::new(csv.clone(), columns)),
            Format::Raw(raw) => Decoder::Raw(*raw),
            Format::Changes(changes) => Decoder::Changes(changes.clone()),
            Format::Avro(avro) => Decoder::Avro(Box::new(avro::Decoder::new(avro)?)),
            Format::Protobuf(protobuf) => Decoder::Protobuf(protobuf.decoder()?, Vec::new()),
        })
    }

    /// `subject`: where to register a schema, unless an option says so.
    pub fn encoder(&self, subject: Option<String>) -> Result<Encoder> {
        let kind = match self {
            Format::Json(json) => Encoding::Json(json.clone()),
            Format::Csv(csv) => Encoding::Csv(csv.clone(), String::new()),
            Format::Raw(raw) => Encoding::Raw(*raw),
            Format::Changes(changes) => Encoding::Changes(changes.clone()),
            Format::Avro(avro) => Encoding::Avro(avro::Encoder::new(avro, subject)?),
            Format::Protobuf(protobuf) => Encoding::Protobuf(protobuf.encoder()?),
        };
        Ok(Encoder { kind, text: String::new() })
    }
}

#[inline]
pub fn utf8(bytes: &[u8]) -> Result<&str, String> {
    if bytes.is_ascii() {
        // SAFETY: ASCII is UTF-8. This check is several times as fast.
        return Ok(unsafe { std::str::from_utf8_unchecked(bytes) });
    }
    std::str::from_utf8(bytes).map_err(|error| Undecodable::not_utf8(error).0)
}

pub enum Decoder {
    Json(json::Json, Box<quick::Quick>),
    Csv(csv::CsvDecoder),
    Raw(raw::Raw),
    Changes(Changes),
    Avro(Box<avro::Decoder>),
    Protobuf(ValuesDecoder, Vec<Value>),
}

impl Decoder {
    /// Appends the rows of a message. After an error, the caller truncates `rows`.
    #[inline]
    pub fn decode(&mut self, message: &[u8], rows: &mut Rows) -> Result<Taken, String> {
        let text = || utf8(message.strip_prefix("\u{feff}".as_bytes()).unwrap_or(message));
        match self {
            Decoder::Json(json, quick) => {
                let text = text()?;
                if !quick.row(json, text, rows) {
                    json.decode(text, rows)?
                }
            }
            Decoder::Csv(csv) => csv.decode(text()?, rows)?,
            Decoder::Raw(raw) => raw.decode(message, rows)?,
            Decoder::Changes(changes) => changes.decode(text()?, rows)?,
            Decoder::Avro(avro) => return avro.decode(message, rows),
            Decoder::Protobuf(protobuf, records) => {
                return push_all(protobuf.decode(message, records), records, rows);
            }
        }
        Ok(Taken::Yes)
    }

    pub fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<()>> {
        if let Decoder::Avro(avro) = self { avro.poll_ready(cx) } else { Poll::Ready(Ok(())) }
    }
}

fn push_all(
    decoded: Result<Taken, Undecodable>,
    records: &mut Vec<Value>,
    rows: &mut Rows,
) -> Result<Taken, String> {
    records.drain(..).try_for_each(|record| values::push_row(&record, rows))?;
    decoded.map_err(|why| why.0)
}

#[derive(Clone)]
pub struct Encoder {
    kind: Encoding,
    text: String,
}

#[derive(Clone)]
enum Encoding {
    Json(json::Json),
    Csv(csv::Csv, String),
    Raw(raw::Raw),
    Changes(Changes),
    Avro(avro::Encoder),
    Protobuf(ProtobufValueEncoder),
}

impl Encoder {
    /// Whether a row is no message at all.
    pub fn is_absent(&self, cells: &Cells, row: usize) -> bool {
        matches!(self.kind, Encoding::Raw(_)) && cells.children[0].is_null(row)
    }

    #[inline]
    pub fn encode(
        &mut self,
        cells: &mut Cells,
        row: usize,
        kind: RowKind,
        out: &mut Vec<u8>,
    ) -> Result<Taken> {
        self.text.clear();
        match &mut self.kind {
            Encoding::Json(json) => json.encode(cells, row, &mut self.text),
            Encoding::Csv(csv, scratch) => csv.encode(cells, row, scratch, &mut self.text)?,
            Encoding::Raw(raw) => raw.encode(cells, row, out)?,
            Encoding::Changes(changes) if changes.reads_hex => {
                return Err(Error::configuration(
                    "'debezium-json.binary.handling.mode' = 'hex' is only for reading",
                )
                .with_remedy("remove it from the sink, whose bytes are then in Base64"));
            }
            Encoding::Changes(changes) => changes.encode(cells, row, kind, &mut self.text),
            Encoding::Avro(avro) => return avro.encode(cells, row, kind, out),
            Encoding::Protobuf(protobuf) => return protobuf.encode(&values::value(cells, row, false)?, out),
        }
        out.extend_from_slice(self.text.as_bytes());
        Ok(Taken::Yes)
    }

    /// Appends a line for each row of a batch.
    pub fn lines(
        &mut self,
        columns: &[Column],
        batch: &ChangeBatch,
        first_of_file: bool,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let mut cells = Cells::of_columns(columns, batch.columns())?;
        let Encoding::Csv(csv, scratch) = &mut self.kind else {
            return (0..batch.len()).try_for_each(|row| {
                self.encode(&mut cells, row, batch.kinds().get(row), out).map(|_| out.push(b'\n'))
            });
        };
        self.text.clear();
        if first_of_file {
            csv.header(&cells, &mut self.text)?;
        }
        for row in 0..batch.len() {
            csv.encode(&mut cells, row, scratch, &mut self.text)?;
            self.text.push('\n');
            // Copying a few rows at once is cheaper than each, and they are still in the cache.
            if self.text.len() > 8 << 10 {
                out.extend_from_slice(self.text.as_bytes());
                self.text.clear();
            }
        }
        out.extend_from_slice(self.text.as_bytes());
        Ok(())
    }

    pub fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<()>> {
        if let Encoding::Avro(avro) = &mut self.kind { avro.poll_ready(cx) } else { Poll::Ready(Ok(())) }
    }
}
