//! Finds the values that a change lacks. Without this, a placeholder or a null would be stored in their place.

use std::collections::BTreeMap;

use flott_connectors::OnBadRecord;
use flott_connectors::change::untyped::{Members, Row, has_bytes};
use flott_dataflow::columnar::RowKind;
use flott_schema::Result;
use flott_types::Type;

use crate::Declared;
use crate::columns::Builder;

/// What Debezium writes for a long value that the database has not logged.
const UNAVAILABLE: &str = "__debezium_unavailable_value";
/// The same as text or bytes, in Base64, as an `hstore`, and as an item of UUIDs.
const PLACEHOLDERS: [&str; 4] = [
    UNAVAILABLE,
    "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==",
    r#"{"__debezium_unavailable_value":"__debezium_unavailable_value"}"#,
    "b68a35a7-17ad-35b3-af2a-ae46edb4545a",
];

#[derive(Clone)]
pub struct Gaps {
    /// The columns that the query reads. `None` for all that are decoded.
    pub read: Option<Vec<String>>,
    /// The positions of the primary key.
    pub key: Vec<usize>,
    /// Whether the table's own writer leaves out nulls.
    omits_nulls: bool,
    /// Whether each column has had a value. One that never had may be missing in the database.
    has_had_value: Vec<bool>,
    /// Whether a row has had a null as a member, which shows that its writer leaves none out.
    spells_nulls: bool,
    /// The table of Maxwell's last insert.
    table: String,
    /// The columns of text or bytes in which that row had a value.
    long_columns: Vec<usize>,
    /// The columns with bytes, at any depth, that might all have been hexadecimal digits so far.
    pub(super) maybe_hex: Vec<usize>,
    /// For such a column, its first value of four digits.
    short_hex: BTreeMap<usize, String>,
}

impl Gaps {
    pub fn new(format: &Declared<'_>, omits_nulls: bool) -> Result<Self> {
        Ok(Gaps {
            // Such a table decodes also the columns that no query reads.
            read: (format.on_bad_record()? != OnBadRecord::Fail).then(Vec::new),
            key: (0..format.columns.len()).filter(|at| format.in_key[*at]).collect(),
            omits_nulls,
            has_had_value: vec![false; format.columns.len()],
            spells_nulls: false,
            table: String::new(),
            long_columns: Vec::new(),
            maybe_hex: Vec::new(),
            short_hex: BTreeMap::new(),
        })
    }

    fn is_read(&self, name: &String) -> bool {
        self.read.as_ref().is_none_or(|read| read.contains(name))
    }

    /// Whether the rows of one change, from `first` on, pass all checks for certain.
    #[inline]
    pub fn has_none(&self, rows: &Builder, first: usize) -> bool {
        let last = rows.len() - 1;
        for (at, column) in rows.children.iter().enumerate() {
            if is_placeholder(column, last) && self.is_read(&rows.names[at]) {
                return false;
            }
        }
        // An update has two rows.
        for at in &self.key {
            if is_null(&rows.children[*at], first) || is_null(&rows.children[*at], last) {
                return false;
            }
        }
        self.maybe_hex
            .iter()
            .all(|at| [first, last].iter().all(|row| !may_have_bytes(&rows.children[*at], *row)))
    }

    /// For the open row. Hexadecimal digits are also valid Base64, of other bytes.
    pub fn check_base64(
        &mut self,
        rows: &Builder,
        image: Row<'_>,
        schema: Option<&str>,
    ) -> Result<(), String> {
        let mut found = None;
        if self.maybe_hex.iter().any(|at| may_have_bytes(&rows.children[*at], rows.len())) {
            image.each_member(|name, value| {
                let Some(at) = self.maybe_hex.iter().position(|at| rows.names[*at] == name) else { return };
                let column = self.maybe_hex[at];
                let mut texts = Vec::new();
                add_texts_of_bytes(&rows.children[column].ty, value, &mut texts);
                let values = || texts.iter().copied().filter(|digits| !digits.is_empty());
                let is_hex = |digits: &str| {
                    digits.len().is_multiple_of(2)
                        && digits.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
                };
                if !values().all(is_hex)
                    || schema.is_some_and(|it| has_bytes(it, name))
                    || !self.is_read(&rows.names[column])
                {
                    self.maybe_hex.remove(at);
                    return;
                }
                // Of all groups of four letters in Base64, one in 256 has only such digits. So it takes two of them.
                let mut is_first =
                    |digits: &str| self.short_hex.entry(column).or_insert_with(|| digits.into()) == digits;
                if values().any(|digits| digits.len() != 4 || !is_first(digits)) {
                    found = Some(name.to_string());
                }
            })?;
        }
        found.map_or(Ok(()), |name| {
            Err(format!(
                "the bytes of `{name}` may be in hexadecimal or in Base64; set 'debezium-json.binary.handling.mode' \
                 as in Debezium, to 'hex' or 'bytes'"
            ))
        })
    }

    /// For each open row of Maxwell. With `NOBLOB`, an insert is whole, and an update lacks the long values that stay.
    pub fn check_long_values(
        &mut self,
        rows: &Builder,
        (kind, image): (RowKind, Row<'_>),
        table: &str,
        remedy: &str,
    ) -> Result<(), String> {
        let is_null = |at: &usize| is_null(&rows.children[*at], rows.len());
        if !self.spells_nulls && (0..rows.children.len()).any(|at| is_null(&at)) {
            Row { changed: None, ..image }.each_member(|_, value| self.spells_nulls |= value == "null")?;
        }
        if kind == RowKind::Insert {
            let is_long =
                |at: &usize| matches!(rows.children[*at].ty, Type::String | Type::Bytes) && !is_null(at);
            table.clone_into(&mut self.table);
            self.long_columns.clear();
            self.long_columns.extend((0..rows.children.len()).filter(is_long));
        } else if kind == RowKind::UpdateAfter
            && self.spells_nulls
            && !self.omits_nulls
            && self.table == table
        {
            let nulls = self.long_columns.iter().filter(|at| is_null(at));
            return self.check_present(nulls.map(|at| &rows.names[*at]).collect(), image, remedy);
        }
        Ok(())
    }

    /// For the open row, which is a new one.
    pub fn check_placeholders(&self, rows: &Builder) -> Result<(), String> {
        let found =
            rows.names.iter().zip(&rows.children).filter(|(_, column)| is_placeholder(column, rows.len()));
        found.map(|(name, _)| name).find(|name| self.is_read(name)).map_or(Ok(()), |name| {
            Err(format!(
                "the update lacks the long value of `{name}`; give the table REPLICA IDENTITY FULL, \
                 let Debezium reselect the column, or leave it out of the query"
            ))
        })
    }

    /// For the open row. All rows without their key would replace each other.
    pub fn check_key(&self, rows: &Builder, image: Row<'_>) -> Result<(), String> {
        for name in
            self.key.iter().filter(|at| is_null(&rows.children[**at], rows.len())).map(|at| &rows.names[*at])
        {
            let (mut is_there, mut similar) = (false, None);
            image.each_member(|own, _| match own == name {
                true => is_there = true,
                false if own.eq_ignore_ascii_case(name) => similar = Some(own.to_string()),
                false => {}
            })?;
            match similar {
                _ if is_there => {}
                Some(own) => {
                    return Err(format!(
                        "the row has `{own}`, but the primary key is declared `{name}`; names must have the same case"
                    ));
                }
                None if self.omits_nulls => {}
                None => {
                    return Err(format!(
                        "the row lacks `{name}` of the primary key; declare the key that the database logs"
                    ));
                }
            }
        }
        Ok(())
    }

    /// For each open row of a tool that may leave out unchanged columns. With a `remedy`, that is an error.
    pub fn check_columns(
        &mut self,
        rows: &Builder,
        image: Row<'_>,
        remedy: Option<&str>,
    ) -> Result<(), String> {
        let mut lost = Vec::new();
        for (at, column) in rows.children.iter().enumerate() {
            self.has_had_value[at] |= column.has_value(rows.len());
            if remedy.is_some() && !self.omits_nulls && self.has_had_value[at] && is_null(column, rows.len())
            {
                lost.push(&rows.names[at]);
            }
        }
        self.check_present(lost, image, remedy.unwrap_or_default())
    }

    /// Fails unless a row has those of some columns that are read.
    fn check_present(&self, mut lost: Vec<&String>, image: Row<'_>, remedy: &str) -> Result<(), String> {
        if !lost.is_empty() {
            // Members usually come in the order of the columns, so most are found at the end.
            lost.reverse();
            image.each_member(|own, _| {
                if let Some(at) = lost.iter().rposition(|name| *name == own) {
                    lost.remove(at);
                }
            })?;
        }
        let name = lost.iter().rfind(|name| self.is_read(name));
        name.map_or(Ok(()), |name| Err(format!("the update lacks `{name}`; {remedy}")))
    }
}

pub(super) fn holds_bytes(ty: &Type) -> bool {
    match ty {
        Type::Array(item) | Type::Map(_, item) => holds_bytes(item),
        Type::Row(fields) => fields.iter().any(|field| holds_bytes(&field.ty)),
        _ => *ty == Type::Bytes,
    }
}

/// Whether a value is bytes, or has some within. Only the last collection of a column is looked into.
fn may_have_bytes(column: &Builder, row: usize) -> bool {
    column.has_value(row)
        && match column.ty {
            Type::Row(_) => column.children.iter().any(|field| may_have_bytes(field, row)),
            Type::Array(_) | Type::Map(..) if row + 1 == column.len() => {
                column.children.last().is_some_and(|items| {
                    (items.len().saturating_sub(column.last_len())..items.len())
                        .any(|item| may_have_bytes(items, item))
                })
            }
            _ => holds_bytes(&column.ty),
        }
}

/// Other values stay unparsed, so a number such as `1e999` hides none.
fn add_texts_of_bytes<'a>(ty: &Type, json: &'a str, texts: &mut Vec<&'a str>) {
    match ty {
        Type::Bytes => texts.extend(json.trim_ascii().strip_circumfix('"', '"')),
        Type::Array(item) => {
            let Ok(mut items) = Members::of_list(json) else { return };
            while let Ok(Some(one)) = items.next_element() {
                add_texts_of_bytes(item, one, texts);
            }
        }
        Type::Map(..) | Type::Row(_) => {
            let Ok(mut members) = Members::of_object(json) else { return };
            while let Ok(Some((name, one))) = members.next_field() {
                let own = match ty {
                    Type::Row(fields) => {
                        fields.iter().find(|field| field.name == name).map(|field| &field.ty)
                    }
                    Type::Map(_, item) => Some(&**item),
                    _ => None,
                };
                own.inspect(|ty| add_texts_of_bytes(ty, one, texts));
            }
        }
        _ => {}
    }
}

#[inline]
fn is_null(column: &Builder, row: usize) -> bool {
    !column.has_value(row) && !matches!(column.ty, Type::Null)
}

/// `row` is the column's last, if it has a value there.
#[inline]
fn is_placeholder(column: &Builder, row: usize) -> bool {
    let is_text = |column: &Builder| {
        column.last_long().is_some_and(|last| PLACEHOLDERS.iter().any(|text| text.as_bytes() == last))
    };
    match column.ty {
        Type::String | Type::Bytes => is_text(column) && column.has_value(row),
        Type::Array(_) | Type::Map(..) if column.has_value(row) => match column.last_len() {
            1 => matches!(column.children[0].ty, Type::String | Type::Bytes) && is_text(&column.children[0]),
            // An array of numbers has one for each byte.
            len => {
                len == UNAVAILABLE.len()
                    && column.children[0].ends_with_words(UNAVAILABLE.bytes().map(i64::from))
            }
        },
        _ => false,
    }
}
