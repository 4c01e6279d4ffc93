//! Upserts and deletes by key, one transaction for each request.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use flott_connector_base::columns::{Cells, picked};
use flott_connector_base::write::{Destination, Refused, WriteClient, is_delete};
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::{Error, Result};
use flott_types::Type;

use super::TableWrite;
use super::target::Target;
use crate::Values;
use crate::table::quoted;

pub struct Upserts(pub TableWrite);

impl Destination for Upserts {
    fn describe(&self) -> String {
        self.0.table.describe()
    }

    fn connect(&self) -> Result<Box<dyn WriteClient>> {
        let (target, key) = (Target::connect(&self.0.table)?, self.0.key.clone());
        let (relation, connection) = (&target.relation, &*target.connection);
        let names: Vec<&str> = key.iter().map(|at| &*target.fields[*at].column.name).collect();
        let is_ours = |unique: &Vec<usize>| {
            let theirs: BTreeSet<&str> = unique.iter().map(|at| &*relation.columns[*at].name).collect();
            theirs == names.iter().copied().collect()
        };
        if !relation.is_view && !relation.unique_keys.iter().any(is_ours) {
            let names = names.iter().map(|name| connection.quote_name(name)).collect::<Vec<_>>().join(", ");
            return Err(Error::configuration(format!(
                "{} has no unique index on the declared PRIMARY KEY, which upserts need",
                self.describe()
            ))
            .with_remedy(format!(
                "declare the table's own key, or run: ALTER TABLE {} ADD UNIQUE ({names})",
                quoted(connection, &relation.schema, &relation.name)
            )));
        }
        Ok(Box::new(Client { target, key }))
    }
}

struct Client {
    target: Target,
    key: Vec<usize>,
}

impl WriteClient for Client {
    fn write(&mut self, rows: &ChangeBatch) -> Result<Vec<Refused>> {
        let mut cells = self.target.cells(rows)?;
        let (mut keys, key_fields) = (picked(&cells, &self.key), picked(&self.target.fields, &self.key));
        let mut order = Vec::from_iter(0..rows.len() as u32);
        // Writers that lock keys in the same order do not deadlock.
        order.sort_by(|one, other| {
            let mut orders = keys.iter().map(|key| compare(key, *one as usize, *other as usize));
            orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
        });
        let (deletes, upserts): (Vec<u32>, Vec<u32>) =
            order.into_iter().partition(|row| is_delete(rows.kinds().get(*row as usize)));
        // A unique index takes any number of nulls, so each update would add a row.
        let has_null = |key: &Cells| (0..rows.len()).any(|row| key.is_null(row));
        if let Some(at) = keys.iter().position(has_null) {
            return Err(Error::bad_input(format!(
                "the key's column '{}' is null",
                key_fields[at].column.name
            )));
        }
        self.target.transaction(|Target { connection, relation, fields }| {
            // Deletes come first: they free unique values, and the server may take two of our keys for one.
            if !deletes.is_empty() {
                connection.delete(relation, &key_fields, Values { columns: &mut keys, rows: &deletes })?;
            }
            if !upserts.is_empty() {
                connection.upsert(
                    relation,
                    fields,
                    &self.key,
                    Values { columns: &mut cells, rows: &upserts },
                )?;
            }
            Ok(Vec::new())
        })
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
