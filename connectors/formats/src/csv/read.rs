//! Decodes CSV into column builders.

use flott_connector_base::columns::digits::loses_digits;
use flott_connectors::csv::{Fields, Marks, Stray, plain_number, without_zeros};
use flott_connectors::dates::{NO_CENTURY, doubt, iso_date, lacks_century};
use flott_dataflow::columnar::RowKind;
use flott_types::Type;

use super::separators::Separators;
use super::{Csv, is_total};
use crate::columns::{Builder, Rows};
use crate::quick::{Scalars, find};

pub struct CsvDecoder {
    pub(super) csv: Csv,
    /// The field of each column.
    pub(super) positions: Vec<usize>,
    /// Fields per record.
    pub(super) width: usize,
    /// Spreadsheets save an empty row as delimiters. Elsewhere that is a row of nulls.
    pub(super) has_detected_header: bool,
    fields: Fields,
    /// The column of each field, once a line has been read.
    columns: Vec<Option<usize>>,
    pub(super) scalars: Scalars,
    pub(super) separators: Box<Separators>,
}

impl CsvDecoder {
    pub fn new(csv: Csv, width: usize) -> Self {
        CsvDecoder {
            positions: (0..width).collect(),
            width,
            has_detected_header: false,
            fields: Fields::sparing(csv.null.clone()),
            columns: Vec::new(),
            scalars: Scalars::default(),
            separators: Box::default(),
            csv,
        }
    }

    /// Decodes a message.
    pub fn decode(&mut self, text: &str, rows: &mut Rows) -> Result<(), String> {
        if self.line(text.trim_end_matches(['\r', '\n']), b"", rows)? {
            Ok(())
        } else {
            Err(self.unfinished())
        }
    }

    /// Drops the open record.
    pub fn unfinished(&mut self) -> String {
        self.fields.reset();
        format!(
            "a quoted field is not closed; if quotes are ordinary text, set '{}disable-quote-character' = 'true'",
            self.csv.prefix
        )
    }

    /// Returns false if the record continues on the next line.
    #[inline]
    pub fn line(&mut self, text: &str, terminator: &[u8], rows: &mut Rows) -> Result<bool, String> {
        if self.usual_line(text, rows).is_some() {
            return Ok(true);
        }
        rows.truncate(rows.len());
        rows.row.align();
        self.any_line(text, terminator, rows)
    }

    /// The delimiter and the quote, if the next line's fields can stand in it as they are.
    #[inline]
    pub(super) fn usual_marks(&self) -> Option<(u8, Option<u8>)> {
        let (dialect, ascii) = (&self.csv.dialect, |mark: char| mark.is_ascii().then_some(mark as u8));
        let quote = dialect.quote.map_or(Some(None), |quote| ascii(quote).map(Some))?;
        (!self.fields.is_open() && dialect.escape.is_none() && !self.csv.trims)
            .then_some((ascii(dialect.delimiter)?, quote))
    }

    /// Reads a whole record whose fields stand in the line as they are.
    fn usual_line(&mut self, text: &str, rows: &mut Rows) -> Option<()> {
        let (csv, bytes, row) = (&self.csv, text.as_bytes(), rows.len());
        let (delimiter, quote) = self.usual_marks()?;
        if csv.may_be_no_record(text, delimiter) {
            return None;
        }
        if self.columns.is_empty() {
            self.columns = vec![None; self.width];
            for (column, field) in self.positions.iter().enumerate().rev() {
                self.columns.get_mut(*field).into_iter().for_each(|place| *place = Some(column));
            }
        }
        let mut next = 0;
        for column in &self.columns {
            (next <= bytes.len()).then_some(())?;
            let is_quoted = quote.is_some() && bytes.get(next) == quote.as_ref();
            let (start, stop) = if is_quoted { (next + 1, bytes[next]) } else { (next, delimiter) };
            let end = find(bytes, start, stop, stop);
            next = end + 1;
            if is_quoted {
                (next == bytes.len() || bytes.get(next) == Some(&delimiter)).then_some(())?;
                next += 1;
            }
            let column = column.and_then(|at| rows.row.children.get_mut(at));
            let Some(column) = column.filter(|column| !matches!(column.ty, Type::Null)) else { continue };
            column.pad(row);
            if !csv.is_plain(&text[start..end], &column.ty)
                || self.scalars.push(text, start, end, column).is_none()
            {
                column.align();
                csv.value(&text[start..end], is_quoted, column).ok()?;
            }
        }
        // A delimiter may end the line.
        (next >= bytes.len()).then(|| {
            rows.row.close_sparse();
            rows.kinds.push(RowKind::Insert);
        })
    }

    pub(crate) fn any_line(
        &mut self,
        text: &str,
        terminator: &[u8],
        rows: &mut Rows,
    ) -> Result<bool, String> {
        let (csv, delimiter) = (&self.csv, self.csv.dialect.delimiter);
        let is_blank = text.bytes().all(|byte| byte == b' ' && delimiter != ' ')
            && (self.width > 1 || csv.is_typed)
            || self.has_detected_header && self.width > 1 && text.chars().all(|one| one == delimiter);
        if !self.fields.is_open() && (is_blank || csv.has_comments && text.starts_with('#')) {
            return Ok(true);
        }
        self.fields.add(&csv.dialect, text, terminator).map_err(|stray| self.after_quote(stray))?;
        if self.fields.is_open() {
            return if csv.is_multiline { Ok(false) } else { Err(self.unfinished()) };
        }
        if csv.skips_totals != Some(false) && self.fields.iter().next().is_some_and(is_total) {
            return csv.skips_totals.ok_or_else(|| format!("this looks like a row of totals; set '{}skip-totals' = 'true' to drop such rows, or 'false' to read them", csv.prefix));
        }
        self.record(rows).map(|()| true)
    }

    #[cold]
    fn after_quote(&self, Stray(found): Stray) -> String {
        let prefix = &self.csv.prefix;
        let remedy = match found {
            ',' | ';' | '\t' | '|' => format!("set '{prefix}field-delimiter' = {found:?}"),
            _ => format!(
                "double the quotes within a field, or set '{prefix}escape-character' or '{prefix}disable-quote-character'"
            ),
        };
        format!("field {} has {found:?} after its closing quote; {remedy}", self.fields.count() + 1)
    }

    fn record(&self, rows: &mut Rows) -> Result<(), String> {
        if self.fields.count() != self.width {
            self.check_width()?;
        }
        for ((column, name), at) in rows.row.children.iter_mut().zip(&rows.row.names).zip(&self.positions) {
            if let Some((text, is_quoted)) = self.fields.get(*at) {
                self.csv.value(text, is_quoted, column).map_err(|why| format!("`{name}`: {why}"))?;
            }
        }
        rows.close(RowKind::Insert);
        Ok(())
    }

    #[cold]
    fn check_width(&self) -> Result<(), String> {
        let (csv, found, width) = (&self.csv, self.fields.count(), self.width);
        let has_extra = self.fields.iter().skip(width).any(|field| !field.trim().is_empty());
        if if found < width { csv.is_lenient } else { csv.ignores_extra_fields || !has_extra } {
            return Ok(());
        }
        let count = |other: char| self.fields.iter().map(|field| field.matches(other).count()).sum::<usize>();
        let other = [';', '\t', '|', ',']
            .into_iter()
            .find(|other| *other != csv.dialect.delimiter && count(*other) >= width.max(2) - 1);
        let remedy = match other {
            _ if !csv.has_comments
                && self.fields.iter().next().is_some_and(|first| first.starts_with('#')) =>
            {
                format!("; if such lines are comments, set '{}allow-comments' = 'true'", csv.prefix)
            }
            Some(other) => format!("; set '{}field-delimiter' = {other:?}", csv.prefix),
            None if has_extra => {
                format!("; to drop the rest, set '{}ignore-trailing-unmappable' = 'true'", csv.prefix)
            }
            None => String::new(),
        };
        Err(format!("expected {width} fields, found {found}{remedy}"))
    }
}

impl Csv {
    /// Whether a line may be blank, a comment or a row of totals.
    #[inline(always)]
    pub(super) fn may_be_no_record(&self, line: &str, delimiter: u8) -> bool {
        let bytes = line.as_bytes();
        self.skips_totals != Some(false) && is_total(&line[..find(bytes, 0, delimiter, delimiter)])
            || bytes.iter().all(|byte| *byte == delimiter || *byte == b' ')
            || self.has_comments && bytes[0] == b'#'
    }

    /// Whether [`Self::is_plain`] can be false for a field that is not empty.
    pub(super) fn may_change_values(&self, ty: &Type) -> bool {
        self.null.is_some() || self.marks == Marks::Comma && ty.is_numeric() || self.is_strict
    }

    /// Whether no option changes the meaning of a field.
    #[inline(always)]
    pub(super) fn is_plain(&self, field: &str, ty: &Type) -> bool {
        !(field.is_empty()
            || self.null.as_deref() == Some(field)
            || self.marks == Marks::Comma && ty.is_numeric()
            || self.is_strict && loses_digits(field, ty))
    }

    #[inline]
    pub(super) fn value(&self, text: &str, is_quoted: bool, column: &mut Builder) -> Result<(), String> {
        let text = if self.trims && !is_quoted { text.trim() } else { text };
        let is_literal =
            self.null.as_deref() == Some(text) && !(is_quoted && matches!(column.ty, Type::String));
        if is_literal || self.empty_is_null && text.is_empty() {
            column.null();
            return Ok(());
        }
        if self.is_strict && loses_digits(text.trim_ascii(), &column.ty) {
            return Err(column.misfit(text)
                + ", since digits would be lost; without a table, set 'infer.type.COLUMN' = 'STRING'");
        }
        let is_respelled = self.marks == Marks::Comma && column.ty.is_numeric();
        if !is_respelled && column.parse(text).is_some() { Ok(()) } else { self.unusual_value(text, column) }
    }

    fn unusual_value(&self, text: &str, column: &mut Builder) -> Result<(), String> {
        let items = || text.split(&self.item_delimiter).filter(|_| !text.is_empty());
        match column.ty {
            Type::Array(_) => {
                items().try_for_each(|item| self.value(item, false, &mut column.children[0]))?;
                column.close();
            }
            _ if text.trim().is_empty() => column.null(),
            Type::Row(_) if items().count() == column.children.len() => {
                items()
                    .zip(&mut column.children)
                    .try_for_each(|(item, field)| self.value(item, false, field))?;
                column.close();
            }
            _ => match self.respelled(text, &column.ty).and_then(|text| column.parse(&text)) {
                Some(()) => {}
                None if self.is_lenient => column.null(),
                None => return Err(column.misfit(text) + &self.remedy(text, &column.ty)),
            },
        }
        Ok(())
    }

    fn respelled(&self, text: &str, ty: &Type) -> Option<String> {
        match ty {
            Type::Date | Type::Timestamp(_) | Type::TimestampLtz(_) => iso_date(text, self.dates),
            _ if matches!(text, "NaN" | "Infinity" | "-Infinity") => Some(text.into()),
            _ if ty.is_numeric() && self.marks != Marks::Unknown => plain_number(text, self.marks),
            // Not `1.000`, which may be a thousand, nor `1.2E7`, which a spreadsheet may have rounded.
            _ if ty.is_integer() && text.contains(['e', 'E']) => plain_number(text, self.marks),
            _ if ty.is_integer() => without_zeros(text).map(String::from),
            _ => None,
        }
    }

    #[cold]
    fn remedy(&self, text: &str, ty: &Type) -> String {
        let prefix = &self.prefix;
        let fits =
            |marks| plain_number(text, marks).and_then(|plain| Builder::new(ty).parse(&plain)).is_some();
        if ["null", "na", "n/a", "#n/a", "\\n", "nan", "none", "-"].contains(&&*text.to_lowercase()) {
            format!("; if it stands for a missing value, set '{prefix}null-literal' = '{text}'")
        } else if ty.is_numeric() && (fits(Marks::Comma) || fits(Marks::Point)) {
            format!("; set '{prefix}decimal-comma' = 'true' for numbers like 1.234,5, or 'false' for 1,234.5")
        } else if lacks_century(text.as_bytes()) {
            format!("; {NO_CENTURY}")
        } else if doubt(text).is_some() {
            format!("; set '{prefix}day-first' = 'true' if the day comes before the month, or else 'false'")
        } else if self.is_strict {
            crate::json::RETYPE.into()
        } else {
            String::new()
        }
    }
}
