//! Writes results to standard output, as a table or for other programs.

use std::fmt::Write as _;
use std::io::{IsTerminal, Write as _};
use std::iter::repeat_n;

use arrow_array::Array;
use arrow_array::cast::AsArray;
use clap::ValueEnum;
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::notices::printable;
use flott_schema::{Error, Result};
use flott_types::text::write_value;
use flott_types::{Type, ZoneId};
use rustyline::GraphemeClusterMode;

use crate::live::LiveTable;
use crate::output::{Heading, Output, is_null};

/// By row kind.
const OPS: [&str; 4] = ["+I", "-U", "+U", "-D"];
/// How much text is held before it is written. Tables that are not streams fit their columns to this much.
const BUFFER_BYTES: usize = 64 << 10;
/// The most that a column is padded to. Longer values stick out; none is cut.
const MAX_WIDTH: usize = 80;

#[derive(Clone, Copy, Default, PartialEq, ValueEnum)]
pub enum Format {
    #[default]
    #[value(alias = "tableau")]
    Table,
    Tsv,
    Csv,
    Json,
}

#[derive(Default)]
pub struct Printer {
    format: Format,
    is_terminal: bool,
    escapes_formulas: bool,
    /// Set while a terminal shows an updating result in place.
    live: Option<LiveTable>,
    /// The reader has left, as `head` does.
    pub is_closed: bool,
    heading: Option<Heading>,
    rows: u64,
    /// Lines not yet written. For a table, cells are separated by tabs until they are padded.
    lines: String,
    /// Empty until the table's head is written.
    widths: Vec<usize>,
}

/// Whether a character can command a terminal or reorder the text around it.
fn is_control(c: char) -> bool {
    c.is_control() || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Replaces `text` with a value. Bytes are written in hex, since a cast to a string may lose some.
pub fn spell(values: &dyn Array, ty: &Type, row: usize, zone: ZoneId, text: &mut String) {
    text.clear();
    let Some(bytes) = values.as_binary_view_opt() else { return write_value(values, ty, row, zone, text) };
    text.push_str("x'");
    flott_schema::encoding::write_hex(bytes.value(row), text);
    text.push('\'');
}

fn width(text: &str) -> usize {
    match text.is_ascii() || text.len() > 16 * MAX_WIDTH {
        true => text.len(),
        false => GraphemeClusterMode::Unicode.width(text).into(),
    }
}

pub fn border(widths: &[usize]) -> String {
    widths.iter().map(|width| "+".to_string() + &"-".repeat(width + 2)).collect::<String>() + "+\n"
}

/// Makes room for a line whose cells are separated by tabs.
pub fn widen(widths: &mut [usize], line: &str) {
    for (cell, widest) in line.split('\t').zip(widths) {
        *widest = width(cell).min(MAX_WIDTH).max(*widest);
    }
}

/// Appends such a line as a row of a table.
pub fn pad(line: &str, widths: &[usize], out: &mut String) {
    for (cell, wanted) in line.split('\t').zip(widths) {
        out.push('|');
        out.extend(repeat_n(' ', 1 + wanted.saturating_sub(width(cell))));
        out.extend([cell, " "]);
    }
    out.push_str("|\n");
}

fn usual_width(ty: &Type) -> usize {
    let fraction = |digits: &u8| usize::from(*digits) + usize::from(*digits > 0);
    match ty {
        Type::Null | Type::Boolean | Type::TinyInt | Type::SmallInt => 6,
        Type::Int => 11,
        Type::BigInt => 20,
        Type::Decimal(precision, _) => (usize::from(*precision) + 2).max(6),
        Type::Date => 10,
        Type::Time(digits) => 8 + fraction(digits),
        Type::Timestamp(digits) | Type::TimestampLtz(digits) => 19 + fraction(digits),
        _ => 30,
    }
}

impl Printer {
    pub fn new(format: Option<Format>) -> Self {
        let is_terminal = std::io::stdout().is_terminal();
        let format = format.unwrap_or(if is_terminal { Format::Table } else { Format::Tsv });
        Printer { format, is_terminal, ..Printer::default() }
    }

    pub fn escaping_formulas(self, is_wanted: bool) -> Self {
        Printer { escapes_formulas: is_wanted && self.format != Format::Table, ..self }
    }

    fn has_op(&self, heading: &Heading) -> bool {
        self.live.is_none() && (heading.is_updating || heading.is_stream && self.format == Format::Table)
    }

    fn text_cell(&mut self, text: &str) {
        // A spreadsheet removes the quotes around a field, and tsv does not escape them.
        let read = if self.format == Format::Tsv { text.trim_start_matches('"') } else { text };
        match self.escapes_formulas && flott_formats::is_formula(read) {
            true => self.cell(Some(&format!("'{text}"))),
            false => self.cell(Some(text)),
        }
    }

    fn is_plain(&self, heading: &Heading) -> bool {
        heading.is_document && matches!(self.format, Format::Table | Format::Tsv)
    }

    fn cell(&mut self, value: Option<&str>) {
        let is_csv = self.format == Format::Csv;
        match (value, self.format) {
            (None, Format::Table) => self.lines.push_str("<NULL>"),
            (None, Format::Tsv) => self.lines.push_str("\\N"),
            (None, _) => {}
            (Some(text), _) => {
                let quote =
                    (is_csv && (text.is_empty() || text.contains([',', '"', '\n', '\r']))).then_some('"');
                self.lines.extend(quote);
                for c in text.chars() {
                    let is_escaped = match self.format {
                        Format::Tsv if matches!(c, '\\' | '\t' | '\n' | '\r') => true,
                        format => is_control(c) && (self.is_terminal || format == Format::Table),
                    };
                    match c {
                        '"' if is_csv => self.lines.push_str("\"\""),
                        _ if is_escaped => self.lines.extend(c.escape_default()),
                        _ => self.lines.push(c),
                    }
                }
                self.lines.extend(quote);
            }
        }
        self.lines.push(if is_csv { ',' } else { '\t' });
    }

    /// Replaces the separator after the last cell.
    fn end_line(&mut self) {
        self.lines.pop();
        self.lines.push('\n');
    }

    fn row(&mut self, heading: &Heading, batch: &ChangeBatch, row: usize, text: &mut String) {
        let op = self.has_op(heading).then(|| OPS[batch.kinds().get(row) as usize]);
        if self.format == Format::Json {
            self.lines.extend(op.into_iter().flat_map(|op| ["{\"op\":\"", op, "\",\"row\":"]));
            Json { out: &mut self.lines, text, zone: heading.zone }.object(
                batch.columns(),
                &heading.columns,
                row,
            );
            return self.lines.push_str(if op.is_some() { "}\n" } else { "\n" });
        }
        if let Some(op) = op {
            self.text_cell(op);
        }
        for (values, column) in batch.columns().iter().zip(&heading.columns) {
            spell(values, &column.ty, row, heading.zone, text);
            if self.is_plain(heading) {
                self.lines.extend([&printable(&text.trim_end().replace('\t', "    ")), "\n"]);
            } else if !column.ty.is_numeric() && !is_null(values, row) {
                self.text_cell(text);
            } else {
                self.cell((!is_null(values, row)).then_some(text));
            }
        }
        self.end_line();
    }

    fn fit(&mut self, heading: &Heading) {
        let least =
            heading.columns.iter().map(|one| if heading.is_stream { usual_width(&one.ty) } else { 0 });
        self.widths = self.has_op(heading).then_some(2).into_iter().chain(least).collect();
        self.lines.lines().for_each(|line| widen(&mut self.widths, line));
    }

    fn flush(&mut self, heading: &Heading) -> Result<()> {
        if self.format != Format::Table || heading.is_document {
            let lines = std::mem::take(&mut self.lines);
            return self.write(&lines);
        }
        let mut border = self.widths.is_empty().then(|| {
            self.fit(heading);
            border(&self.widths)
        });
        let mut padded = border.clone().unwrap_or_default();
        for line in self.lines.lines() {
            pad(line, &self.widths, &mut padded);
            padded.extend(border.take());
        }
        self.lines.clear();
        self.write(&padded)
    }

    fn write(&mut self, text: &str) -> Result<()> {
        let mut out = std::io::stdout().lock();
        out.write_all(text.as_bytes()).and_then(|()| out.flush()).map_err(|error| {
            self.is_closed = error.kind() == std::io::ErrorKind::BrokenPipe;
            Error::io("standard output", error)
        })
    }
}

impl Output for Printer {
    fn begin(&mut self, heading: Heading) -> Result<()> {
        *self = Printer::new(Some(self.format)).escaping_formulas(self.escapes_formulas);
        let is_live = self.format == Format::Table && heading.is_updating && !heading.shows_changes;
        if is_live && flott_host::terminal_rows().is_some() {
            heading.columns.iter().for_each(|column| self.cell(Some(&column.name)));
            self.lines.pop();
            (self.live, self.heading) =
                (Some(LiveTable::show(std::mem::take(&mut self.lines))?), Some(heading));
            return Ok(());
        }
        if self.format != Format::Json && !self.is_plain(&heading) {
            let names = heading.columns.iter().map(|column| column.name.as_str());
            self.has_op(&heading)
                .then_some("op")
                .into_iter()
                .chain(names)
                .for_each(|name| self.text_cell(name));
            self.end_line();
        }
        if heading.is_stream {
            self.flush(&heading)?;
        }
        self.heading = Some(heading);
        Ok(())
    }

    fn rows(&mut self, batch: &ChangeBatch) -> Result<()> {
        let heading = self.heading.take().ok_or_else(|| Error::internal("rows came before their heading"))?;
        let mut text = String::new();
        for row in 0..batch.len() {
            self.row(&heading, batch, row, &mut text);
            if self.live.is_none()
                && (self.lines.len() >= BUFFER_BYTES || heading.is_stream && row + 1 == batch.len())
            {
                self.flush(&heading)?;
            }
        }
        if let Some(live) = &self.live {
            live.apply(batch.kinds(), &std::mem::take(&mut self.lines))?;
        }
        self.rows += batch.len() as u64;
        self.heading = Some(heading);
        Ok(())
    }

    fn end(&mut self, is_complete: bool) -> Result<()> {
        if let Some(live) = self.live.take() {
            self.heading = None;
            return self.write(&live.end(is_complete));
        }
        let Some(heading) = self.heading.take() else { return Ok(()) };
        self.flush(&heading)?;
        if self.format != Format::Table || heading.is_document {
            return Ok(());
        }
        let rows = format!("{} row{}", self.rows, if self.rows == 1 { "" } else { "s" });
        let border = if self.rows == 0 { String::new() } else { border(&self.widths) };
        self.write(&match (is_complete, heading.is_stream) {
            (false, _) => format!("{border}Query terminated, received a total of {rows}\n"),
            (true, true) => format!("{border}Received a total of {rows}\n"),
            (true, false) => format!("{border}{rows} in set\n"),
        })
    }
}

struct Json<'a> {
    out: &'a mut String,
    /// Scratch space.
    text: &'a mut String,
    zone: ZoneId,
}

pub(crate) fn quote(text: &str, out: &mut String) {
    out.push('"');
    for c in text.chars() {
        match c {
            '"' | '\\' | '\n' | '\r' | '\t' => out.extend(c.escape_default()),
            _ if is_control(c) => _ = write!(out, "\\u{:04x}", c as u32),
            _ => out.push(c),
        }
    }
    out.push('"');
}

impl Json<'_> {
    fn each(
        &mut self,
        [open, close]: [char; 2],
        items: std::ops::Range<usize>,
        item: &dyn Fn(&mut Self, usize),
    ) {
        self.out.push(open);
        for index in items.clone() {
            self.out.extend((index > items.start).then_some(','));
            item(self, index);
        }
        self.out.push(close);
    }

    fn object(&mut self, values: &[arrow_array::ArrayRef], fields: &[flott_types::Column], row: usize) {
        self.each(['{', '}'], 0..fields.len(), &|json, field| {
            quote(&fields[field].name, json.out);
            json.out.push(':');
            json.value(&values[field], &fields[field].ty, row);
        });
    }

    fn value(&mut self, values: &dyn Array, ty: &Type, row: usize) {
        let range = |offsets: &[i32]| offsets[row] as usize..offsets[row + 1] as usize;
        match ty {
            _ if is_null(values, row) => self.out.push_str("null"),
            Type::Boolean => self.out.push_str(if values.as_boolean().value(row) { "true" } else { "false" }),
            _ if ty.is_variant() => flott_types::text::write_value(values, ty, row, self.zone, self.out),
            Type::Row(fields) if !ty.is_bitmap() => self.object(values.as_struct().columns(), fields, row),
            Type::Array(item) => {
                let list = values.as_list::<i32>();
                self.each(['[', ']'], range(list.offsets()), &|json, at| json.value(list.values(), item, at));
            }
            Type::Map(key, value) => {
                let map = values.as_map();
                self.each(['{', '}'], range(map.offsets()), &|json, at| {
                    spell(map.keys(), key, at, json.zone, json.text);
                    quote(json.text, json.out);
                    json.out.push(':');
                    json.value(map.values(), value, at);
                });
            }
            _ => {
                spell(values, ty, row, self.zone, self.text);
                // JSON has no NaN or Infinity.
                match ty.is_numeric() && self.text.ends_with(|c: char| c.is_ascii_digit()) {
                    true => self.out.push_str(self.text),
                    false => quote(self.text, self.out),
                }
            }
        }
    }
}

pub(crate) fn report(error: &Error) {
    eprintln!("flott: {}", printable(&error.to_string()));
}
