//! Formats with a record per line. Rows gather in the decoder, and the file reader only counts them.

use std::sync::Arc;

use flott_connectors::bad_record::Undecodable;
use flott_connectors::files::{
    Decoded, Examined, Head, Layout, Line, LineDecoder, LineFormat, MAGIC_BYTES, Misfit, no_text,
};
use flott_types::Column;

use flott_formats::columns::Rows;
use flott_formats::{Blocks, Decoder, Format, JsonRecords, utf8};

use crate::warehouse::{TextDecoder, TextFormat};

/// Input between two looks at the size of a batch.
const STEP_BYTES: u64 = 1 << 20;

#[derive(Clone)]
pub struct Lines {
    pub format: Format,
    pub columns: Vec<Column>,
}

impl LineFormat for Lines {
    type Record = ();
    type Decoder = LineRows;

    fn is_splittable(&self) -> bool {
        match &self.format {
            Format::Csv(csv) => !csv.is_multiline,
            Format::Json(json) => !json.is_multiline,
            format => !matches!(format, Format::Changes(_)),
        }
    }

    fn layout(&self) -> Layout {
        match &self.format {
            Format::Csv(csv) => Layout::Lines { quote: csv.multiline_quote() },
            Format::Json(json) if json.is_multiline => Layout::Whole,
            _ => Layout::Lines { quote: None },
        }
    }

    fn decoder(&self) -> LineRows {
        let decoder = self.format.decoder(self.columns.len()).map_err(|error| error.to_string());
        let records =
            matches!(&self.format, Format::Json(json) if json.is_multiline).then(JsonRecords::default);
        LineRows {
            format: self.format.clone(),
            decoder,
            rows: Rows::new(&self.columns),
            records,
            blocks: Blocks::default(),
        }
    }
}

pub struct LineRows {
    pub rows: Rows,
    format: Format,
    decoder: Result<Decoder, String>,
    /// For JSON that spans lines.
    records: Option<JsonRecords>,
    blocks: Blocks,
}

impl LineDecoder for LineRows {
    type Record = ();

    fn read_bytes_max(&self) -> u64 {
        STEP_BYTES
    }

    fn head_lines(&self) -> usize {
        if let Ok(Decoder::Csv(csv)) = &self.decoder { csv.head_lines() } else { 3 }
    }

    fn examine(&mut self, head: Head<'_>) -> Result<Examined, Misfit> {
        check_text(head)?;
        if let Some(records) = &mut self.records {
            *records = JsonRecords::new(head.lines.iter().map(|line| line.bytes));
        }
        let lines_before = match (&mut self.decoder, &self.format) {
            (Ok(Decoder::Csv(decoder)), Format::Csv(csv)) => decoder.examine(csv, head)?,
            _ => 0,
        };
        Ok(Examined { lines_before, is_whole: false })
    }

    #[inline]
    fn decode(&mut self, line: Line<'_>) -> Result<Decoded<()>, Undecodable> {
        let before = self.rows.len();
        let is_complete = match &mut self.decoder {
            Ok(Decoder::Csv(csv)) => {
                utf8(line.bytes).and_then(|text| csv.line(text, line.terminator, &mut self.rows))
            }
            Ok(decoder) => match &mut self.records {
                None => decoder.decode(line.bytes, &mut self.rows).map(|_| true),
                Some(records) => utf8(line.bytes).and_then(|text| records.line(text)).and_then(|objects| {
                    objects.map_or(Ok(false), |text| {
                        decoder.decode(text.as_bytes(), &mut self.rows).map(|_| true)
                    })
                }),
            },
            Err(why) => Err(why.clone()),
        };
        match is_complete {
            Ok(false) => Ok(Decoded::Incomplete),
            Ok(true) if self.rows.len() == before => Ok(Decoded::Nothing),
            Ok(true) => Ok(Decoded::Record(())),
            Err(mut why) => {
                self.rows.truncate(before);
                self.unfinished();
                if utf8(line.bytes).is_err() {
                    why.push_str("; name the file's encoding, as in 'encoding' = 'windows-1252'");
                } else if matches!(&self.format, Format::Json(json) if !json.is_multiline)
                    && matches!(line.bytes.trim_ascii(), b"[" | b"{" | b"[{")
                {
                    why.push_str("; if objects span lines, set 'json.multiline' = 'true'");
                }
                Err(Undecodable(why))
            }
        }
    }

    #[inline]
    fn decode_block(&mut self, block: &[u8], max: usize, records: &mut Vec<()>) -> &[u32] {
        let (Ok(decoder), None) = (&mut self.decoder, &self.records) else { return &[] };
        let ends = self.blocks.decode(decoder, block, max, &mut self.rows);
        records.resize(records.len() + ends.len(), ());
        ends
    }

    fn unfinished(&mut self) -> Undecodable {
        Undecodable(if let Ok(Decoder::Csv(csv)) = &mut self.decoder {
            csv.unfinished()
        } else {
            self.records.as_mut().map(JsonRecords::unfinished).unwrap_or_default()
        })
    }

    fn end_file(&mut self) -> Result<(), Undecodable> {
        self.records.as_ref().map_or(Ok(()), JsonRecords::end).map_err(Undecodable)
    }
}

fn check_text(head: Head<'_>) -> Result<(), Misfit> {
    let bytes = head.lines.iter().flat_map(|line| [line.bytes, line.terminator]).flatten();
    let start: Vec<u8> = bytes.take(MAGIC_BYTES).copied().collect();
    no_text(&start)
        .map_or(Ok(()), |what| Err((0, Undecodable(format!("the file is not text: it is {what}")))))
}

/// Lines in a warehouse's own format.
#[derive(Clone)]
pub struct Text {
    pub format: Arc<dyn TextFormat>,
    pub columns: Vec<Column>,
}

impl LineFormat for Text {
    type Record = ();
    type Decoder = TextRows;

    fn decoder(&self) -> TextRows {
        let (decoder, header_lines) = (self.format.decoder(&self.columns), self.format.header_lines());
        TextRows { rows: Rows::new(&self.columns), decoder, header_lines }
    }
}

pub struct TextRows {
    pub rows: Rows,
    decoder: Box<dyn TextDecoder>,
    header_lines: usize,
}

impl LineDecoder for TextRows {
    type Record = ();

    fn read_bytes_max(&self) -> u64 {
        STEP_BYTES
    }

    fn head_lines(&self) -> usize {
        self.header_lines.max(3)
    }

    fn examine(&mut self, head: Head<'_>) -> Result<Examined, Misfit> {
        if head.lines.len() < self.header_lines && !head.is_all {
            return Err((0, Undecodable("the header is too long to be skipped".into())));
        }
        check_text(head)
            .map(|()| Examined { lines_before: self.header_lines.min(head.lines.len()), is_whole: false })
    }

    #[inline]
    fn decode(&mut self, line: Line<'_>) -> Result<Decoded<()>, Undecodable> {
        let before = self.rows.len();
        match self.decoder.decode(line.bytes, &mut self.rows) {
            Ok(()) if self.rows.len() == before => Ok(Decoded::Nothing),
            Ok(()) => Ok(Decoded::Record(())),
            Err(why) => {
                self.rows.truncate(before);
                Err(Undecodable(why))
            }
        }
    }
}
