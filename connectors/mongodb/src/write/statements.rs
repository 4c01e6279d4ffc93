//! A row as a statement of a write command, with Flink's rule for `_id`.

use flott_connector_base::columns::Cells;
use flott_types::{Column, Type, text};
use mongodb::bson::spec::ElementType;
use mongodb::bson::{Bson, doc};

use crate::values::{Encoder, Out, object_id, unwrapped};

#[derive(Clone, Copy, PartialEq)]
pub enum Statement {
    Insert,
    Upsert,
    Delete,
    /// Deletes the row's document if it has another shard key, since the upsert would not find it.
    Evict,
}

impl Statement {
    /// The command, and its field with the statements.
    pub fn command(self) -> (&'static str, &'static str) {
        match self {
            Statement::Insert => ("insert", "documents"),
            Statement::Upsert => ("update", "updates"),
            Statement::Delete | Statement::Evict => ("delete", "deletes"),
        }
    }
}

#[derive(Clone)]
pub struct Layout {
    /// Without a key, the last is a generated `_id`.
    pub columns: Vec<Column>,
    pub key: Vec<usize>,
    /// Without `_id`.
    pub shard_key: Vec<usize>,
    pub merges: bool,
    pub encoder: Encoder,
    /// Whether a key must not find the document of another spelling, as it would under a collation.
    pub is_as_spelled: bool,
}

impl Layout {
    /// The column that is the whole key, if it is text.
    pub fn text_key(&self) -> Option<usize> {
        let [at] = self.key[..] else { return None };
        (self.columns[at].ty == Type::String).then_some(at)
    }

    pub fn may_change_shard(&self) -> bool {
        !self.shard_key.iter().all(|at| self.key.contains(at))
    }

    /// Appends the statement's fields. `own_id` replaces Flink's `_id`. The error says why the row cannot be stored.
    pub fn write(
        &self,
        statement: Statement,
        cells: &[Cells],
        (row, own_id): (usize, Option<&Bson>),
        out: &mut Out,
    ) -> Result<(), String> {
        if statement == Statement::Insert {
            let id = cells.last().and_then(|ids| object_id(ids.text(row))).ok_or("it has no id")?;
            out.field(ElementType::ObjectId, "_id", &id);
            return self.fields(cells, row, out);
        }
        let filter = out.document("q");
        match own_id {
            Some(id) => out.extend(&doc! { "_id": id })?,
            None => self.id(cells, row, out)?,
        }
        if self.is_as_spelled {
            self.spelling(cells, row, out)?;
        }
        match statement {
            Statement::Upsert => self.shard_filter(cells, row, out)?,
            Statement::Evict => {
                let (none, same) = (out.begin(ElementType::Array, "$nor"), out.document("0"));
                self.shard_filter(cells, row, out)?;
                out.end(same);
                out.end(none);
            }
            _ => {}
        }
        out.end(filter);
        if statement != Statement::Upsert {
            // Several shards may have the id.
            out.field(ElementType::Int32, "limit", &i32::from(self.shard_key.is_empty()).to_le_bytes());
            return Ok(());
        }
        let (update, set) = (out.document("u"), self.merges.then(|| out.document("$set")));
        self.fields(cells, row, out)?;
        set.into_iter().chain([update]).for_each(|start| out.end(start));
        out.field(ElementType::Boolean, "upsert", &[1]);
        Ok(())
    }

    fn fields(&self, cells: &[Cells], row: usize, out: &mut Out) -> Result<(), String> {
        let mut fields = self.columns.iter().zip(cells).filter(|(column, _)| column.name != "_id");
        fields.try_for_each(|(column, cells)| self.encoder.value(&column.name, cells, row, out))
    }

    fn shard_filter(&self, cells: &[Cells], row: usize, out: &mut Out) -> Result<(), String> {
        self.shard_key
            .iter()
            .try_for_each(|at| self.encoder.equals(&self.columns[*at].name, &cells[*at], row, out))
    }

    /// Patterns ignore collations. An upsert that finds nothing then fails as a duplicate.
    fn spelling(&self, cells: &[Cells], row: usize, out: &mut Out) -> Result<(), String> {
        let others = self.key.iter().filter(|at| cells[**at].ty == Type::String).map(|at| {
            let path =
                if self.key.len() == 1 { "_id".into() } else { format!("_id.{}", self.columns[*at].name) };
            let escaped = |letter: char| match letter {
                _ if letter.is_ascii() && !letter.is_ascii_alphanumeric() => {
                    format!("\\x{:02x}", letter as u8)
                }
                _ => letter.to_string(),
            };
            let text = match unwrapped(cells[*at].text(row)).filter(|_| self.encoder.unwraps) {
                Some(Bson::String(text)) => text,
                _ => cells[*at].text(row).into(),
            };
            doc! { path: { "$regex": format!("\\A(?!{}\\z)", String::from_iter(text.chars().map(escaped))) } }
        });
        out.extend(&doc! { "$and": [{ "$nor": Vec::from_iter(others) }] })
    }

    fn id(&self, cells: &[Cells], row: usize, out: &mut Out) -> Result<(), String> {
        for (name, cells) in self.key.iter().map(|at| (&self.columns[*at].name, &cells[*at])) {
            match cells.ty {
                _ if cells.is_null(row) => return Err(format!("its key '{name}' is null")),
                Type::Timestamp(digits) | Type::TimestampLtz(digits)
                    if cells.word(row) % (text::units_per_second(digits) / 1000) != 0 =>
                {
                    return Err(format!("its key '{name}' is finer than the milliseconds that a date holds"));
                }
                Type::Timestamp(digits) if self.encoder.is_skipped(cells.word(row), digits) => {
                    return Err(format!(
                        "its key '{name}' is a time that the session's clocks skip (set \
                         'table.local-time-zone' = 'UTC', or declare it as TIMESTAMP_LTZ)"
                    ));
                }
                _ => {}
            }
        }
        if let [at] = self.key[..] {
            match object_id(cells[at].text(row)) {
                Some(id) => out.field(ElementType::ObjectId, "_id", &id),
                None => self.encoder.equals("_id", &cells[at], row, out)?,
            }
            return Ok(());
        }
        let id = out.document("_id");
        self.key
            .iter()
            .try_for_each(|at| self.encoder.value(&self.columns[*at].name, &cells[*at], row, out))?;
        out.end(id);
        Ok(())
    }
}
