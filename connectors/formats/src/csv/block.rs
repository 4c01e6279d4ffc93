//! Decodes many lines of a file column by column, so that the type is chosen once for all values.

use std::ops::Range;

use flott_dataflow::columnar::RowKind;
use flott_types::Type;

use super::{Csv, CsvDecoder};
use crate::blocks::valid_prefix;
use crate::columns::{Builder, Rows};
use crate::quick::Scalars;

impl CsvDecoder {
    /// Appends up to `max` of the first lines, while each is a usual record. Adds their ends to `ends`.
    pub(crate) fn block(&mut self, block: &[u8], max: usize, rows: &mut Rows, ends: &mut Vec<u32>) {
        let Some((delimiter, quote)) = self.usual_marks() else { return };
        let CsvDecoder { csv, separators, scalars, positions, width, .. } = self;
        separators.scan(block, delimiter, quote, max);
        let (fields, lines) = (separators.fields(), separators.lines());
        let text = valid_prefix(&block[..lines[lines.len() - 1] as usize]);
        // A delimiter may end each line.
        let stride = *width + usize::from(fields.get(*width) != lines.get(1));
        let is_usual = |(row, line): &(usize, &[u32])| {
            let Some(whole) = text.get(line[0] as usize..line[1] as usize) else { return false };
            let content = &whole[..whole.len() - 1];
            let content = content.strip_suffix('\r').unwrap_or(content);
            fields.get((row + 1) * stride) == Some(&line[1])
                && (stride == *width || content.as_bytes().ends_with(&[delimiter]))
                && !csv.may_be_no_record(content, delimiter)
        };
        let (first, mut count) =
            (rows.len(), lines.windows(2).enumerate().take(max).take_while(is_usual).count());
        let (bytes, quote) = (text.as_bytes(), quote.filter(|_| separators.has_quotes));
        for (column, at) in rows.row.children.iter_mut().zip(&*positions) {
            if matches!(column.ty, Type::Null) || at >= width {
                continue;
            }
            column.pad(first);
            let whole = move |row: usize| {
                let bounds = &fields[row * stride + at..][..2];
                bounds[0] as usize..bounds[1] as usize - 1
            };
            let is_last = at + 1 == stride;
            count = match is_last || quote.is_some() {
                false => csv.column(text, count, scalars, column, move |row| (whole(row), false)),
                true => csv.column(
                    text,
                    count,
                    scalars,
                    column,
                    #[inline(always)]
                    move |row| {
                        let Range { start, end } = whole(row);
                        let end = end - usize::from(is_last && bytes[start..end].ends_with(b"\r"));
                        let is_quoted = Some(bytes[start]) == quote;
                        (start + usize::from(is_quoted)..end - usize::from(is_quoted), is_quoted)
                    },
                ),
            };
        }
        rows.row.close_many(count);
        rows.kinds.resize(first + count, RowKind::Insert);
        rows.truncate(first + count);
        ends.extend_from_slice(&lines[1..=count]);
    }
}

impl Csv {
    /// Appends the values of `count` rows, up to the first bad one, and returns their number. `field` gives the text of a row's
    /// value, and whether it was quoted.
    #[inline(never)]
    fn column(
        &self,
        text: &str,
        count: usize,
        scalars: &mut Scalars,
        column: &mut Builder,
        field: impl Fn(usize) -> (Range<usize>, bool) + Copy,
    ) -> usize {
        let (mut row, ty) = (0, column.ty.clone());
        let has_options = self.may_change_values(&ty);
        loop {
            row += scalars.push_all(
                text,
                row..count,
                column,
                #[inline(always)]
                |row| {
                    let (range, _) = field(row);
                    (if has_options { self.is_plain(&text[range.clone()], &ty) } else { !range.is_empty() })
                        .then_some(range)
                },
            );
            if row == count {
                return row;
            }
            let (range, is_quoted) = field(row);
            column.align();
            if self.value(&text[range], is_quoted, column).is_err() {
                return row;
            }
            row += 1;
        }
    }
}
