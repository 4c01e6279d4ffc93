//! A table with a key on the server: its upserts and deletes.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use flott_connector_base::columns::{Cells, picked};
use flott_connector_base::write::collisions::{Act, Collisions, Hazard, Rounding};
use flott_connector_base::write::is_delete;
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::{Error, Result};
use flott_types::Type;

use super::options::TableWrite;
use crate::driver::{Connection, Field, Relation, Values};
use crate::table::quoted;

pub struct Keyed {
    pub relation: Relation,
    /// One for each declared column.
    pub fields: Vec<Field>,
    pub key: Vec<usize>,
    collisions: Collisions,
    /// One for each column of the key.
    roundings: Vec<Option<Rounding>>,
}

impl Keyed {
    pub fn find(connection: &mut dyn Connection, write: &TableWrite) -> Result<Self> {
        let (table, key) = (&write.table, write.key.clone());
        let relation = table.relation(connection)?;
        let fields =
            table.columns.iter().map(|column| table.field(&relation, column)).collect::<Result<Vec<_>>>()?;
        let names: Vec<&str> = key.iter().map(|at| &*fields[*at].column.name).collect();
        let is_ours = |unique: &Vec<usize>| {
            let theirs: BTreeSet<&str> = unique.iter().map(|at| &*relation.columns[*at].name).collect();
            theirs == names.iter().copied().collect()
        };
        if !relation.is_view && !relation.unique_keys.iter().any(is_ours) {
            let names = names.iter().map(|name| connection.quote_name(name)).collect::<Vec<_>>().join(", ");
            return Err(Error::configuration(format!(
                "{} has no unique index on the declared PRIMARY KEY, which upserts need",
                table.describe()
            ))
            .with_remedy(format!(
                "declare the table's own key, or run: ALTER TABLE {} ADD UNIQUE ({names})",
                quoted(connection, &relation.schema, &relation.name)
            )));
        }
        let roundings = key.iter().map(|at| connection.rounding(&fields[*at])).collect();
        Ok(Keyed { relation, fields, key, collisions: write.collisions.clone(), roundings })
    }

    /// Its schema and its name.
    pub fn name(&self) -> (&str, &str) {
        (&self.relation.schema, &self.relation.name)
    }

    fn cells(&self, rows: &ChangeBatch) -> Result<Vec<Cells>> {
        self.fields.iter().zip(rows.columns()).map(|(field, values)| Cells::new(&field.ty, values)).collect()
    }

    /// The positions of the deletes, and of the upserts. Writers that lock keys in this order do not deadlock.
    pub fn in_order(&self, rows: &ChangeBatch) -> Result<(Vec<u32>, Vec<u32>)> {
        let (keys, mut order) = (picked(&self.cells(rows)?, &self.key), Vec::from_iter(0..rows.len() as u32));
        order.sort_by(|one, other| {
            let mut orders = keys.iter().map(|key| compare(key, *one as usize, *other as usize));
            orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
        });
        Ok(order.into_iter().partition(|row| is_delete(rows.kinds().get(*row as usize))))
    }

    /// The key of each row as bytes, which do not depend on the order in which its columns are declared.
    pub fn identities(&self, rows: &ChangeBatch) -> Result<impl Fn(u32) -> Vec<u8> + use<>> {
        let mut key = self.key.clone();
        key.sort_by_key(|at| &self.fields[*at].column.name);
        let columns = picked(&self.cells(rows)?, &key);
        Ok(move |row: u32| {
            let mut bytes = Vec::new();
            columns.iter().for_each(|column| column.write_identity(row as usize, &mut bytes));
            bytes
        })
    }

    /// The keys of the rows, and their fields. A unique index takes any number of nulls, so those are refused.
    fn keys(&self, rows: &ChangeBatch, positions: &[u32]) -> Result<(Vec<Cells>, Vec<Field>)> {
        let (keys, fields) = (picked(&self.cells(rows)?, &self.key), picked(&self.fields, &self.key));
        match keys.iter().position(|key| positions.iter().any(|row| key.is_null(*row as usize))) {
            Some(at) => {
                Err(Error::bad_input(format!("the key's column '{}' is null", fields[at].column.name)))
            }
            None => Ok((keys, fields)),
        }
    }

    /// Fails for a bad key. Leaves out the deletes and updates of rows that other keys have written.
    fn admitted(
        &self,
        (keys, fields): (&[Cells], &[Field]),
        positions: &[u32],
        act: Act,
    ) -> Result<Vec<u32>> {
        let hazards =
            self.collisions.hazards((keys, &self.roundings), positions.iter().map(|row| (*row, act)));
        if let Some((_, hazard)) =
            hazards.iter().find(|(_, hazard)| act == Act::Upsert || *hazard == Hazard::LosesDigits)
        {
            let columns = fields.iter().map(|Field { column, .. }| (&*column.name, &*column.type_name));
            return Err(self.collisions.error(*hazard, columns.zip(&self.roundings)));
        }
        let mut left_out = hazards.iter().map(|(row, _)| row).peekable();
        Ok(positions.iter().copied().filter(|row| left_out.next_if_eq(&row).is_none()).collect())
    }

    /// For rows that are appended in place of an upsert.
    pub fn check_keys(&self, rows: &ChangeBatch, positions: &[u32]) -> Result<()> {
        let (keys, fields) = self.keys(rows, positions)?;
        self.admitted((&keys, &fields), positions, Act::Upsert).map(drop)
    }

    /// Like the others, it takes at least one position.
    pub fn delete(
        &self,
        connection: &mut dyn Connection,
        rows: &ChangeBatch,
        positions: &[u32],
    ) -> Result<()> {
        let (mut keys, fields) = self.keys(rows, positions)?;
        match &self.admitted((&keys, &fields), positions, Act::Delete)?[..] {
            [] => Ok(()),
            rows => connection.delete(&self.relation, &fields, Values { columns: &mut keys, rows }),
        }
    }

    pub fn upsert(
        &self,
        connection: &mut dyn Connection,
        rows: &ChangeBatch,
        positions: &[u32],
    ) -> Result<()> {
        self.upsert_before(connection, rows, positions, false)
    }

    /// If deletes follow, a row that spells a key differently may be among them.
    pub fn upsert_before(
        &self,
        connection: &mut dyn Connection,
        rows: &ChangeBatch,
        positions: &[u32],
        deletes_follow: bool,
    ) -> Result<()> {
        let (keys, fields) = self.keys(rows, positions)?;
        self.admitted((&keys, &fields), positions, if deletes_follow { Act::TakeOver } else { Act::Upsert })?;
        let values = Values { columns: &mut self.cells(rows)?, rows: positions };
        let written = match self.collisions.refuses_spellings() && !deletes_follow {
            true => connection.upsert_as_spelled(&self.relation, &self.fields, &self.key, values),
            false => connection.upsert(&self.relation, &self.fields, &self.key, values),
        };
        // These keys have no rows after all, so the deletes of former keys must be sent when they are repeated.
        written.inspect_err(|_| _ = self.admitted((&keys, &fields), positions, Act::Delete))
    }

    pub fn update(
        &self,
        connection: &mut dyn Connection,
        assignments: &str,
        rows: &ChangeBatch,
        positions: &[u32],
    ) -> Result<()> {
        let (mut keys, fields) = self.keys(rows, positions)?;
        match &self.admitted((&keys, &fields), positions, Act::Update)?[..] {
            [] => Ok(()),
            rows => {
                connection.update(&self.relation, assignments, &fields, Values { columns: &mut keys, rows })
            }
        }
    }
}

#[inline]
fn compare(column: &Cells, one: usize, other: usize) -> Ordering {
    match column.ty {
        Type::String | Type::Bytes => column.bytes(one).cmp(column.bytes(other)),
        Type::Decimal(..) => column.decimal(one).cmp(&column.decimal(other)),
        Type::Float | Type::Double => column.float(one).total_cmp(&column.float(other)),
        _ => column.word(one).cmp(&column.word(other)),
    }
}
