//! Sends rows: by `COPY`, or as one array for each column.

use flott_connector_base::columns::Cells;
use flott_jdbc::{Field, Relation, ServerColumn, Values};
use flott_schema::{Error, ErrorKind, Result};
use flott_types::Type;

use super::session::Session;
use super::tables::{has_spellings, kind};
use crate::client::{Parameter, quote_name};
use crate::values::encode::{is_writable, write_field, write_item};
use crate::values::{Kind, text_form};

/// The server parses one piece while the next is written.
const COPY_PIECE_BYTES: usize = 64 << 10;

impl Session {
    pub fn copy(&mut self, table: &Relation, fields: &[Field], rows: Values<'_>) -> Result<()> {
        check(fields, &rows)?;
        let (kinds, mut piece) =
            (Vec::from_iter(fields.iter().map(|field| kind(&field.column))), String::new());
        self.connection.start_copy(&format!("COPY {} FROM STDIN", with_columns(table, fields)))?;
        for row in rows.rows {
            for (kind, values) in kinds.iter().zip(&mut *rows.columns) {
                write_field(kind, values, *row as usize, self.zone, &mut piece);
                piece.push('\t');
            }
            piece.pop();
            piece.push('\n');
            if piece.len() >= COPY_PIECE_BYTES {
                self.connection.send_copy_data(piece.as_bytes())?;
                piece.clear();
            }
        }
        self.connection.send_copy_data(piece.as_bytes())?;
        self.connection.end_copy().map_err(|error| self.with_column(error, fields))
    }

    pub fn insert(
        &mut self,
        table: &Relation,
        fields: &[Field],
        rows: Values<'_>,
        ending: &str,
    ) -> Result<()> {
        check(fields, &rows)?;
        let (mut arrays, mut values) = (Vec::new(), Vec::new());
        self.buffers.resize(fields.len(), String::new());
        for (at, (field, cells)) in fields.iter().zip(rows.columns).enumerate() {
            let (kind, ty) = (kind(&field.column), bare_type(&field.column));
            self.fill(at, &kind, cells, rows.rows, |_| true);
            // An array of arrays would be flattened, and other types may have no array or another delimiter.
            let is_text = matches!(kind, Kind::Array(_) | Kind::Other);
            arrays.push(format!("unnest(${}::{}[]) AS c{at}", at + 1, if is_text { "text" } else { &ty }));
            values.push(format!("c{at}::{ty}"));
        }
        // In the select list, `unnest` does not store its rows first.
        let (table, values, arrays) = (with_columns(table, fields), values.join(", "), arrays.join(", "));
        self.run(
            &format!(
                "INSERT INTO {table} OVERRIDING SYSTEM VALUE SELECT {values} FROM (SELECT {arrays}) k{ending}"
            ),
            fields,
        )
    }

    pub fn remove(&mut self, table: &Relation, key: &[Field], keys: Values<'_>) -> Result<()> {
        let (keys, mut matches) = self.keys(key, keys, true)?;
        for (at, field) in key.iter().enumerate().filter(|(_, field)| has_spellings(field)) {
            matches +=
                &format!(" AND t.{}::text COLLATE \"C\" = k.c{at}::text", quote_name(&field.column.name));
        }
        self.run(&format!("DELETE FROM {} t USING {keys} WHERE {matches}", quoted(table)), key)
    }

    pub fn assign(
        &mut self,
        table: &Relation,
        assignments: &str,
        key: &[Field],
        keys: Values<'_>,
    ) -> Result<()> {
        let (keys, matches) = self.keys(key, keys, true)?;
        // In a subquery, so that the names of the keys cannot hide those of the table.
        let sql = format!(
            "UPDATE {} t SET {assignments} WHERE EXISTS (SELECT FROM {keys} WHERE {matches})",
            quoted(table)
        );
        self.run(&sql, key)
    }

    /// Makes parameters of keys. Returns them as the table `k`, and the condition that joins it with `t`. A key that its
    /// column cannot hold matches nothing. With `as_written`, keys are converted as an insert converts them.
    pub fn keys(&mut self, key: &[Field], keys: Values<'_>, as_written: bool) -> Result<(String, String)> {
        let (mut arrays, mut names, mut matches) = (Vec::new(), String::new(), Vec::new());
        self.buffers.resize(key.len(), String::new());
        for (at, (field, cells)) in key.iter().zip(keys.columns).enumerate() {
            check_type(field)?;
            let (kind, own) = (kind(&field.column), bare_type(&field.column));
            let mut column = format!("t.{}", quote_name(&field.column.name));
            let is_text = field.ty == Type::String;
            let (sent, fits, cast): (&str, fn(&str) -> bool, &str) = match kind {
                Kind::Int(_) => ("int8", |text| text.trim().parse::<i64>().is_ok(), "int8"),
                Kind::Uuid => ("uuid", is_uuid, "uuid"),
                // The modifier rounds, as it did when the row was written.
                Kind::Numeric | Kind::Time | Kind::Timestamp | Kind::TimestampTz if as_written => {
                    (&own, has_no_nul, &field.column.type_name)
                }
                Kind::Numeric if is_text => (&own, is_number, &own),
                Kind::Date if is_text && !as_written => (&own, is_date, &own),
                _ if kind == Kind::Text || own == "citext" => (&own, has_no_nul, &own),
                // A cast would fail on text that is no value of the type.
                _ if is_text && !as_written => {
                    column = if kind == Kind::Bool { format!("{column}::text") } else { text_form(&column) };
                    ("text", has_no_nul, "text")
                }
                _ => ("text", has_no_nul, &own),
            };
            self.fill(at, &kind, cells, keys.rows, fits);
            arrays.push(format!("${}::{sent}[]", at + 1));
            names += &format!("c{at}, ");
            matches.push(format!("{column} = k.c{at}::{cast}"));
        }
        Ok((
            format!("unnest({}) WITH ORDINALITY AS k ({names}place)", arrays.join(", ")),
            matches.join(" AND "),
        ))
    }

    /// Writes a parameter: an array with null for each value whose text does not `fit`.
    fn fill(&mut self, at: usize, kind: &Kind, cells: &mut Cells, rows: &[u32], fits: impl Fn(&str) -> bool) {
        let out = &mut self.buffers[at];
        out.clear();
        out.push('{');
        for row in rows {
            let start = out.len();
            write_item(kind, cells, *row as usize, self.zone, out);
            if !fits(&out[start + 1..out.len() - 1]) {
                out.replace_range(start.., "NULL");
            }
            out.push(',');
        }
        out.pop();
        out.push('}');
    }

    fn run(&mut self, sql: &str, fields: &[Field]) -> Result<()> {
        let parameters: Vec<_> = self.buffers.iter().map(|text| Parameter::Text(text)).collect();
        self.connection
            .execute_with(sql, &parameters)
            .map(drop)
            .map_err(|error| self.with_column(error, fields))
    }

    /// The server names a column only in an error's context, if at all.
    #[cold]
    fn with_column(&self, error: Error, fields: &[Field]) -> Error {
        let refusal = self.connection.last_error().filter(|refusal| refusal.code.starts_with("22"));
        let Some(refusal) = refusal.filter(|_| error.kind() == ErrorKind::BadInput) else { return error };
        let number = refusal.context.split_once("parameter $").map(|parts| parts.1.split(' ').next());
        let digits: Vec<&str> =
            refusal.detail.split(|c: char| !c.is_ascii_digit()).filter(|part| !part.is_empty()).collect();
        let is_meant = |(at, field): &(usize, &Field)| {
            let ServerColumn { name, type_name, .. } = &field.column;
            match (number, refusal.context.contains(", column ")) {
                (Some(number), _) => number == Some(&(at + 1).to_string()),
                (None, true) => refusal.context.contains(&format!(", column {name}:")),
                (None, false) => {
                    refusal.message.ends_with(type_name.as_str())
                        || digits
                            .get(..2)
                            .is_some_and(|digits| *type_name == format!("numeric({})", digits.join(",")))
                }
            }
        };
        let names: Vec<&str> =
            fields.iter().enumerate().filter(is_meant).map(|found| &*found.1.column.name).collect();
        if names.is_empty() {
            return error;
        }
        Error::bad_input(format!("column '{}': {}", names.join("' or '"), error.message()))
    }
}

fn quoted(table: &Relation) -> String {
    format!("{}.{}", quote_name(&table.schema), quote_name(&table.name))
}

fn with_columns(table: &Relation, fields: &[Field]) -> String {
    let names: Vec<String> = fields.iter().map(|field| quote_name(&field.column.name)).collect();
    format!("{} ({})", quoted(table), names.join(", "))
}

/// The type without its modifier: a cast to `varchar(3)` cuts text off, where an assignment refuses it.
fn bare_type(column: &ServerColumn) -> String {
    let name = &column.type_name;
    let bare = match (name.rfind('('), name.rfind(')')) {
        (Some(open), Some(close)) if open < close && !name[close..].contains('"') => {
            format!("{}{}", &name[..open], &name[close + 1..])
        }
        _ => name.clone(),
    };
    // Without a length, these two names mean a length of one.
    match bare.trim_end_matches("[]") {
        "character" => bare.replace("character", "bpchar"),
        "bit" => bare.replace("bit", "\"bit\""),
        _ => bare,
    }
}

fn has_no_nul(text: &str) -> bool {
    !text.contains('\0')
}

fn is_uuid(text: &str) -> bool {
    let is_hyphen = |at: usize| text.len() == 36 && [8, 13, 18, 23].contains(&at);
    let fits = |(at, byte): (usize, u8)| if is_hyphen(at) { byte == b'-' } else { byte.is_ascii_hexdigit() };
    [32, 36].contains(&text.len()) && text.bytes().enumerate().all(fits)
}

fn is_number(text: &str) -> bool {
    text.len() < 1000 && !text.contains(char::is_alphabetic) && text.parse::<f64>().is_ok()
}

fn is_date(text: &str) -> bool {
    flott_types::text::parse_date(text).is_some() && !text.starts_with("0000")
}

fn check_type(Field { column, ty }: &Field) -> Result<()> {
    // Hexadecimal digits in a column of text would be another value.
    let is_bytes_as_text =
        *ty == Type::Bytes && matches!(kind(column), Kind::Text | Kind::Json | Kind::Jsonb);
    if is_writable(ty) && !is_bytes_as_text {
        return Ok(());
    }
    Err(Error::configuration(format!(
        "the column '{}' is {} in PostgreSQL, and cannot be written as {ty}",
        column.name, column.type_name
    ))
    .with_remedy(format!("declare it {}", column.natural)))
}

/// The server's own message for NUL speaks of encodings.
fn check(fields: &[Field], rows: &Values<'_>) -> Result<()> {
    for (field, cells) in fields.iter().zip(&*rows.columns) {
        check_type(field)?;
        let has_nul = |row: &u32| !cells.is_null(*row as usize) && cells.text(*row as usize).contains('\0');
        if field.ty == Type::String && rows.rows.iter().any(has_nul) {
            let name = &field.column.name;
            return Err(Error::bad_input(format!("column '{name}': PostgreSQL cannot store NUL in text")));
        }
    }
    Ok(())
}
