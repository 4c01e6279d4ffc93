//! Collects the rows of a query in batches of the declared table.

use std::sync::Arc;

use arrow_array::{ArrayRef, NullArray};
use flott_connector_base::columns::{BATCH_BYTES, Builder};
use flott_connectors::bad_record::{BadRecords, Place, Undecodable};
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::{Error, Result};
use flott_types::{Column, Type};

use crate::table::Table;
use crate::{Field, Misfit, Relation, Row};

pub struct Rows {
    /// What the query selects.
    pub fields: Vec<Field>,
    /// One for each value of a row.
    builders: Vec<Builder>,
    /// For each declared column, its field if it is read.
    places: Vec<Option<usize>>,
    origin: String,
    len: usize,
    bytes: usize,
}

impl Rows {
    /// Those of `columns` that have the type `NULL` are not read.
    pub fn new(table: &Table, relation: &Relation, columns: &[Column]) -> Result<Self> {
        let (fields, builders, places) = Default::default();
        let mut rows = Rows { fields, builders, places, origin: table.describe(), len: 0, bytes: 0 };
        for column in columns {
            let field = (column.ty != Type::Null).then(|| table.field(relation, column)).transpose()?;
            let place = field.map(|field| rows.select(field));
            rows.places.push(place);
        }
        Ok(rows)
    }

    /// Adds a field, and returns its position.
    pub fn select(&mut self, field: Field) -> usize {
        self.builders.push(Builder::new(&field.ty));
        self.fields.push(field);
        self.fields.len() - 1
    }

    /// Expects the position of a lookup's key after the fields.
    pub fn with_position(mut self) -> Self {
        self.builders.push(Builder::new(&Type::BigInt));
        self
    }

    /// A query needs a field, also to count rows.
    pub fn select_any(&mut self, relation: &Relation) -> Result<()> {
        if self.fields.is_empty() {
            let column = relation.columns.get(relation.primary_key.first().copied().unwrap_or(0));
            let none = || Error::configuration(format!("{} has no columns", self.origin));
            self.select(Field { column: column.ok_or_else(none)?.clone(), ty: Type::Null });
        }
        Ok(())
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    #[inline]
    pub fn is_full(&self, max_rows: usize) -> bool {
        self.len >= max_rows || self.bytes >= BATCH_BYTES
    }

    #[inline]
    pub fn push(&mut self, row: &mut dyn Row, bad_rows: &mut BadRecords) -> Result<()> {
        if let Err(misfit) = row.decode(&mut self.builders) {
            return self.reject(misfit, row.bytes(), bad_rows);
        }
        self.len += 1;
        self.bytes += row.bytes().len();
        Ok(())
    }

    #[cold]
    fn reject(&mut self, misfit: Misfit, raw: &[u8], bad_rows: &mut BadRecords) -> Result<()> {
        self.builders.iter_mut().for_each(|builder| builder.truncate(self.len));
        let name = self.fields.get(misfit.field).map_or("", |field| &field.column.name);
        let why = format!("column '{name}': {}", misfit.why);
        if bad_rows.fails() {
            return Err(Error::bad_input(format!("{}, {why}", self.origin))
                .with_remedy("declare another type, such as STRING, or set 'scan.dead-letter.path'"));
        }
        bad_rows.reject(Place { origin: &self.origin, line: None, offset: None }, &Undecodable(why), raw)
    }

    /// Takes the rows: as the declared table, and as they were selected.
    pub fn finish(&mut self) -> Result<(ChangeBatch, Vec<ArrayRef>)> {
        let selected = self.builders.iter_mut().map(Builder::finish).collect::<Result<Vec<_>>>()?;
        let len = std::mem::take(&mut self.len);
        self.bytes = 0;
        let column = |place: &Option<usize>| match place {
            Some(at) => selected[*at].clone(),
            None => Arc::new(NullArray::new(len)) as _,
        };
        Ok((ChangeBatch::new(len, self.places.iter().map(column).collect())?, selected))
    }
}
