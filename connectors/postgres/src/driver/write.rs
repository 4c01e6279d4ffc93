//! Sends rows: by `COPY`, or as one array for each column.

use flott_connector_base::columns::{Cells, picked};
use flott_jdbc::{Field, Narrowing, Relation, ServerColumn, Values, other_spelling};
use flott_schema::{Error, ErrorKind, Result};
use flott_types::text::{split_timestamp, to_instant, to_later_instant};
use flott_types::{Type, ZoneId};

use super::session::Session;
use super::tables::{has_spellings, is_generated_always, kind};
use crate::client::{Parameter, quote_name};
use crate::values::encode::{is_writable, write_field, write_item};
use crate::values::packed::{COPY_HEADER, COPY_TRAILER, Packing, uuid};
use crate::values::{Kind, text_form};

/// The server parses one piece while the next is written.
const COPY_PIECE_BYTES: usize = 64 << 10;
/// Fewer rows are sent as text, for which the server's refusal quotes the value.
const PACKED_ROWS_MIN: usize = 64;
/// The type `name`, which cuts off a long text, but refuses it in binary form.
const NAME_OID: u32 = 19;
/// The server's message quotes the text that is no boolean.
const SPELLING_GUARD: &str = "flott: other spelling: ";

/// An array of the seconds after which each local time comes again, if the clocks are set back at any of them.
fn second_passes(times: &Cells, rows: &[u32], zone: ZoneId) -> Option<String> {
    let Type::Timestamp(precision) = times.ty else { return None };
    let delay = |row: usize| {
        let local = if times.is_null(row) { 0 } else { split_timestamp(times.word(row), precision).0 };
        to_later_instant(local, zone) - to_instant(local * 1000, 3, zone) / 1000
    };
    let delays = Vec::from_iter(rows.iter().map(|row| delay(*row as usize)));
    delays
        .iter()
        .any(|delay| *delay > 0)
        .then(|| format!("{{{}}}", Vec::from_iter(delays.iter().map(i64::to_string)).join(",")))
}

impl Session {
    /// Values are sent as the types that the columns had, which may lose digits of the new ones. The description locks the
    /// table against an `ALTER` until the transaction ends.
    pub fn check_types(&mut self, table: &Relation, fields: &[Field]) -> Result<()> {
        if self.trusts_columns { Ok(()) } else { self.compare_types(table, fields) }
    }

    fn compare_types(&mut self, table: &Relation, fields: &[Field]) -> Result<()> {
        let sql = format!("SELECT {} FROM {}", names(fields), quoted(table));
        let found = self.connection.describe(&sql)?;
        let modifiers =
            self.modifiers.entry(sql).or_insert_with(|| found.iter().map(|column| column.2).collect());
        let has_changed =
            |at: &usize| (found[*at].1, found[*at].2) != (fields[*at].column.type_id as u32, modifiers[*at]);
        (0..found.len().min(fields.len()))
            .find(has_changed)
            .map_or(Ok(()), |at| Err(self.connection.retyped(&found[at].0)))
    }

    /// Inserts or updates rows by their `key`.
    pub fn merge(
        &mut self,
        table: &Relation,
        fields: &[Field],
        (key, is_as_spelled): (&[usize], bool),
        rows: Values<'_>,
    ) -> Result<()> {
        let name = |at: &usize| quote_name(&fields[*at].column.name);
        let others = (0..fields.len()).filter(|at| !key.contains(at) || has_spellings(&fields[*at]));
        let (fixed, others): (Vec<_>, Vec<_>) = others.partition(|at| is_generated_always(&fields[*at]));
        let list = |columns: &[usize], item: &dyn Fn(String) -> String| {
            Vec::from_iter(columns.iter().map(name).map(item)).join(", ")
        };
        let mut action = match others.is_empty() {
            true => "NOTHING".into(),
            false => format!("UPDATE SET {}", list(&others, &|name| format!("{name} = EXCLUDED.{name}"))),
        };
        let spelled = Vec::from_iter(
            key.iter().map(|at| &fields[*at]).filter(|key| is_as_spelled && has_spellings(key)),
        );
        for (at, name) in spelled.iter().map(|field| quote_name(&field.column.name)).enumerate() {
            // The cast fails. That of a constant would fail already when the statement is planned.
            action += &format!(
                " {} CASE WHEN t.{name}::text COLLATE \"C\" = EXCLUDED.{name}::text THEN true \
                 ELSE ('{SPELLING_GUARD}' || t.{name}::text)::boolean END",
                if at == 0 { "WHERE" } else { "AND" }
            );
        }
        if !fixed.is_empty() {
            self.remove_renumbered(table, fields, (key, &fixed), &rows)?;
        }
        let ending = format!(" ON CONFLICT ({}) DO {action}", list(key, &|name| name));
        self.insert(table, fields, rows, &ending).map_err(|error| {
            match error.message().contains(SPELLING_GUARD) {
                true => other_spelling(&spelled, "make it text with a deterministic collation"),
                false => error,
            }
        })
    }

    /// No update can set the `fixed` identity columns, so a row that has other values there is deleted and inserted.
    fn remove_renumbered(
        &mut self,
        table: &Relation,
        fields: &[Field],
        (key, fixed): (&[usize], &[usize]),
        rows: &Values<'_>,
    ) -> Result<()> {
        let both = [key, fixed].concat();
        let (columns, all) = (&mut picked(rows.columns, &both), picked(fields, &both));
        let (keys, mut matches) = self.conditions(&all, Values { columns, rows: rows.rows }, true)?;
        let same = matches.split_off(key.len()).join(" AND ");
        let differ = format!("{} AND NOT ({same})", matches.join(" AND "));
        let parameters: Vec<_> = self.buffers.iter().map(|text| Parameter::Text(text)).collect();
        let sql = format!("SELECT FROM {} t, {keys} WHERE {differ} LIMIT 1", quoted(table));
        if self.connection.execute_with(&sql, &parameters)? == 0 {
            return Ok(());
        }
        if !super::constraints::read(&mut self.connection, table)?.referenced.is_empty() {
            return Err(Error::bad_input(format!(
                "column '{}': it is GENERATED ALWAYS, so a row that others may refer to cannot get another value",
                fields[fixed[0]].column.name
            ))
            .with_remedy("make it GENERATED BY DEFAULT"));
        }
        self.run(&format!("DELETE FROM {} t USING {keys} WHERE {differ}", quoted(table)), &all)
    }

    pub fn copy(&mut self, table: &Relation, fields: &[Field], rows: Values<'_>) -> Result<()> {
        check(fields, &rows)?;
        let kinds = Vec::from_iter(fields.iter().map(|field| kind(&field.column)));
        let (columns, zone) = (rows.columns, self.zone);
        let may_pack = rows.rows.len() >= PACKED_ROWS_MIN
            && fields.iter().all(|field| field.column.type_id as u32 != NAME_OID);
        let packings = kinds.iter().zip(&*columns).map(|(kind, values)| Packing::of(kind, values, rows.rows));
        let sql = format!("COPY {} ({}) FROM STDIN", quoted(table), names(fields));
        match may_pack.then(|| packings.collect::<Option<Vec<_>>>()).flatten() {
            Some(packings) => {
                // Another type of the same size would take the bytes for other values.
                if self.trusts_columns {
                    self.compare_types(table, fields)?;
                }
                self.connection.start_copy(&format!("{sql} (FORMAT binary)"))?;
                self.send_pieces((COPY_HEADER, &COPY_TRAILER), rows.rows, |row, piece| {
                    piece.extend((packings.len() as u16).to_be_bytes());
                    packings.iter().zip(&*columns).for_each(|(one, values)| one.write(values, row, piece));
                })?
            }
            None => {
                let mut line = String::new();
                self.connection.start_copy(&sql)?;
                self.send_pieces((b"", b""), rows.rows, |row, piece| {
                    line.clear();
                    for (kind, values) in kinds.iter().zip(&mut *columns) {
                        write_field(kind, values, row, zone, &mut line);
                        line.push('\t');
                    }
                    line.pop();
                    line.push('\n');
                    piece.extend_from_slice(line.as_bytes());
                })?
            }
        }
        self.connection.end_copy().map_err(|error| self.with_column(error, fields))
    }

    fn send_pieces(
        &mut self,
        (header, trailer): (&[u8], &[u8]),
        rows: &[u32],
        mut write: impl FnMut(usize, &mut Vec<u8>),
    ) -> Result<()> {
        let mut piece = header.to_vec();
        for row in rows {
            write(*row as usize, &mut piece);
            if piece.len() >= COPY_PIECE_BYTES {
                self.connection.send_copy_data(&piece)?;
                piece.clear();
            }
        }
        piece.extend_from_slice(trailer);
        self.connection.send_copy_data(&piece)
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
        let (table, names, values, arrays) =
            (quoted(table), names(fields), values.join(", "), arrays.join(", "));
        self.run(
            &format!(
                "INSERT INTO {table} AS t ({names}) OVERRIDING SYSTEM VALUE SELECT {values} FROM (SELECT {arrays}) k{ending}"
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
        self.conditions(key, keys, as_written).map(|(table, matches)| (table, matches.join(" AND ")))
    }

    /// As [`Self::keys`], with a condition for each column.
    fn conditions(
        &mut self,
        key: &[Field],
        keys: Values<'_>,
        as_written: bool,
    ) -> Result<(String, Vec<String>)> {
        let (mut arrays, mut names, mut matches) = (Vec::new(), String::new(), Vec::new());
        self.buffers.resize(key.len(), String::new());
        for (at, (field, cells)) in key.iter().zip(keys.columns).enumerate() {
            check_type(field)?;
            let (kind, own) = (kind(&field.column), bare_type(&field.column));
            let mut column = format!("t.{}", quote_name(&field.column.name));
            let is_text = field.ty == Type::String;
            let (sent, fits, cast): (&str, fn(&str) -> bool, &str) = match kind {
                Kind::Int(_) => ("int8", |text| text.trim().parse::<i64>().is_ok(), "int8"),
                Kind::Uuid => ("uuid", |text| uuid(text).is_some(), "uuid"),
                // The modifier rounds, as it did when the row was written.
                Kind::Numeric | Kind::Time | Kind::Timestamp | Kind::TimestampTz if as_written => {
                    (&own, has_no_nul, &field.column.type_name)
                }
                _ if as_written && field.column.type_name.starts_with("interval") => {
                    ("text", has_no_nul, &field.column.type_name)
                }
                Kind::Numeric if is_text => (&own, is_number, &own),
                Kind::Date if is_text && !as_written => (&own, is_date, &own),
                _ if kind.is_text() || own == "citext" => (&own, has_no_nul, &own),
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
            let narrowing = if as_written { None } else { Narrowing::of(field, kind == Kind::Numeric)? };
            let condition = |value: String| match (narrowing, &field.column.type_name) {
                (Some(Narrowing::Truncated(micros)), _) => {
                    format!("{column} BETWEEN {value} AND {value} + interval '{micros} microseconds'")
                }
                (Some(Narrowing::Rounded(scale)), _) => Narrowing::rounds_to(&column, &value, scale),
                (Some(Narrowing::Near { scale, digits }), _) => {
                    Narrowing::is_near(&column, &value, scale, digits)
                }
                // Without an index, the server can hash by the equality.
                (Some(Narrowing::Floated { digits }), _) if field.ty == Type::Double => {
                    format!(
                        "{} AND {column}::float8 = {value}::float8",
                        Narrowing::floats_to(&column, &value, digits)
                    )
                }
                (Some(Narrowing::Floated { digits }), _) => Narrowing::floats_to(&column, &value, digits),
                // An insert drops the spaces beyond the length, but the cast drops any letters.
                (_, bounded)
                    if as_written && bounded.starts_with("character varying(") && bounded.ends_with(')') =>
                {
                    format!("{column} = k.c{at}::{bounded} AND rtrim({column}) = rtrim(k.c{at})")
                }
                _ => format!("{column} = {value}"),
            };
            let mut found = condition(format!("k.c{at}::{cast}"));
            if kind == Kind::TimestampTz
                && !as_written
                && let Some(delays) = second_passes(cells, keys.rows, self.zone)
            {
                self.buffers.push(delays);
                arrays.push(format!("${}::int8[]", self.buffers.len()));
                names += &format!("s{at}, ");
                let later = condition(format!("(k.c{at}::{cast} + k.s{at} * interval '1 second')"));
                found = format!("({found} OR {later})");
            }
            matches.push(found);
        }
        Ok((format!("unnest({}) WITH ORDINALITY AS k ({names}place)", arrays.join(", ")), matches))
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
                (None, true) => {
                    let rest = refusal.context.split_once(&format!(", column {name}")).map(|parts| parts.1);
                    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(':'))
                }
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

fn names(fields: &[Field]) -> String {
    Vec::from_iter(fields.iter().map(|field| quote_name(&field.column.name))).join(", ")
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

fn is_number(text: &str) -> bool {
    text.len() < 1000 && !text.contains(char::is_alphabetic) && text.parse::<f64>().is_ok()
}

fn is_date(text: &str) -> bool {
    flott_types::text::parse_date(text).is_some() && !text.starts_with("0000")
}

fn check_type(Field { column, ty }: &Field) -> Result<()> {
    // Hexadecimal digits in a column of text would be another value.
    let is_bytes_as_text =
        *ty == Type::Bytes && matches!(kind(column), Kind::Text | Kind::Char | Kind::Json | Kind::Jsonb);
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
            return Err(Error::bad_input(format!("column '{name}': PostgreSQL cannot store NUL in text"))
                .with_remedy("remove it with REPLACE(text, CHR(0), '')"));
        }
    }
    Ok(())
}
