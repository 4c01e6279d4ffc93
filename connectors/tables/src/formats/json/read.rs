//! Decodes JSON into column builders.

use flott_dataflow::columnar::RowKind;
use flott_types::Type;

use super::{Json, Parser};
use crate::columns::{Builder, Rows};

impl Json {
    pub fn decode(&mut self, text: &str, rows: &mut Rows) -> Result<(), String> {
        let mut parser = Parser::new(text);
        let mut row = |parser: &mut Parser<'_>| {
            self.fields(parser, &mut rows.row).map(|()| rows.close(RowKind::Insert))
        };
        while let Some(first) = parser.peek() {
            if first == b'[' { parser.each(*b"[]", &mut row)? } else { row(&mut parser)? }
        }
        Ok(())
    }

    /// Reads an object into the open row, replacing values that are already there.
    pub fn fields(&mut self, parser: &mut Parser<'_>, row: &mut Builder) -> Result<(), String> {
        let (len, mut next) = (row.len(), 0);
        parser.each(*b"{}", |parser| {
            let name = parser.name(&mut self.scratch)?;
            // Members usually come in the order of the columns.
            let found = (next..row.names.len()).chain(0..next).find(|at| row.names[*at] == name);
            let Some(at) = found else { return parser.skip(&mut self.scratch).map(drop) };
            next = at + 1;
            if row.children[at].len() > len {
                row.children[at].truncate(len);
            }
            self.value(parser, &mut row.children[at]).map_err(|why| format!("`{}`: {why}", row.names[at]))
        })?;
        if self.needs_all_fields
            && let Some(at) = row.children.iter().position(|field| field.len() == len)
        {
            return Err(format!("`{}` is missing, and 'json.fail-on-missing-field' is set", row.names[at]));
        }
        Ok(())
    }

    #[inline]
    pub fn value(&mut self, parser: &mut Parser<'_>, column: &mut Builder) -> Result<(), String> {
        let text = match (parser.peek(), &column.ty) {
            (Some(b'"'), _) => parser.string(&mut self.scratch)?,
            (Some(b'{'), Type::Row(_) | Type::Map(..)) | (Some(b'['), Type::Array(_)) => {
                return self.nested(parser, column);
            }
            (Some(b'{' | b'['), Type::String) => compact(parser.skip(&mut self.scratch)?, &mut self.scratch),
            (Some(b'{' | b'['), _) => parser.skip(&mut self.scratch)?,
            _ => match parser.literal()? {
                "null" => {
                    column.null();
                    return Ok(());
                }
                literal => literal,
            },
        };
        match column.parse(text) {
            Some(()) => {}
            None if self.is_lenient => column.null(),
            None => return Err(column.misfit(text)),
        }
        Ok(())
    }

    fn nested(&mut self, parser: &mut Parser<'_>, column: &mut Builder) -> Result<(), String> {
        match column.ty {
            Type::Row(_) => self.fields(parser, column)?,
            Type::Array(_) => parser.each(*b"[]", |parser| self.value(parser, &mut column.children[0]))?,
            _ => parser.each(*b"{}", |parser| {
                let key = parser.name(&mut self.scratch)?;
                column.children[0].parse(key).ok_or_else(|| column.children[0].misfit(key))?;
                self.value(parser, &mut column.children[1])
            })?,
        }
        column.close();
        Ok(())
    }
}

/// Valid JSON without the white space between its tokens.
fn compact<'s>(json: &str, out: &'s mut String) -> &'s str {
    let (mut is_quoted, mut is_escaped) = (false, false);
    out.clear();
    out.extend(json.chars().filter(|character| {
        is_quoted ^= *character == '"' && !is_escaped;
        is_escaped = *character == '\\' && !is_escaped;
        is_quoted || !character.is_ascii_whitespace()
    }));
    out
}
