//! How a table's columns lie in HBase: one is the row key, and each `ROW` is a family, whose fields are qualifiers.

use flott_connector_base::options::Options;
use flott_schema::{Error, Result};
use flott_types::connector::TableInfo;
use flott_types::{Column, Type};

use crate::client::messages::Family;

const FAMILY_BYTES_MAX: usize = i8::MAX as usize;

pub struct Layout {
    pub columns: Vec<Column>,
    /// The position of the row key.
    pub key: usize,
    /// In the order of HBase's answers.
    pub qualifiers: Vec<Qualifier>,
    pub null_string: String,
}

pub struct Qualifier {
    pub family: String,
    pub name: String,
    /// Positions in the table and in the family's row.
    pub column: usize,
    pub field: usize,
    pub is_nullable: bool,
}

impl Layout {
    pub fn new(table: &TableInfo, options: &Options<'_>) -> Result<Self> {
        let (mut keys, mut qualifiers, required) = (Vec::new(), Vec::new(), table.not_null());
        for (column, Column { name: family, ty }) in table.columns.iter().enumerate() {
            let Type::Row(fields) = ty else {
                check_type(family, ty)?;
                keys.push(column);
                continue;
            };
            if family.len() > FAMILY_BYTES_MAX || fields.is_empty() {
                return Err(Error::configuration(format!(
                    "the family '{family}' needs a name of at most 127 bytes, and a field"
                )));
            }
            for (field, Column { name, ty }) in fields.iter().enumerate() {
                check_type(&format!("{family}.{name}"), ty)?;
                let is_nullable = !required.contains(&vec![column, field]);
                qualifiers.push(Qualifier {
                    family: family.clone(),
                    name: name.clone(),
                    column,
                    field,
                    is_nullable,
                });
            }
        }
        let [key] = keys[..] else {
            let names = Vec::from_iter(keys.iter().map(|at| &*table.columns[*at].name)).join("', '");
            let found = if keys.is_empty() { "none".into() } else { format!("'{names}'") };
            return Err(Error::configuration(format!(
                "an HBase table needs one column that is no ROW, its row key, but this has {found}"
            ))
            .with_remedy("declare it like (rowkey STRING, family ROW<qualifier INT, other STRING>)"));
        };
        if !table.primary_key.is_empty() && table.primary_key != [key] {
            let name = &table.columns[key].name;
            return Err(Error::configuration("the key of an HBase table is its row key")
                .with_remedy(format!("declare PRIMARY KEY ({name})")));
        }
        qualifiers.sort_by(|one, other| one.id().cmp(&other.id()));
        let null_string = options.required("null-string-literal")?.into();
        Ok(Layout { columns: table.columns.clone(), key, qualifiers, null_string })
    }

    pub fn key_type(&self) -> &Type {
        &self.columns[self.key].ty
    }

    /// The qualifiers of each family.
    pub fn by_family(&self) -> impl Iterator<Item = &[Qualifier]> {
        self.qualifiers.chunk_by(|one, other| one.family == other.family)
    }

    /// What a read asks for. A row exists for the table if it has any of these.
    pub fn families(&self) -> Vec<Family> {
        let family = |all: &[Qualifier]| Family {
            name: all[0].family.clone().into(),
            qualifiers: all.iter().map(|qualifier| qualifier.name.clone().into()).collect(),
        };
        self.by_family().map(family).collect()
    }
}

impl Qualifier {
    pub fn id(&self) -> (&[u8], &[u8]) {
        (self.family.as_bytes(), self.name.as_bytes())
    }

    /// Whether it is among the columns to decode.
    pub fn is_in(&self, columns: &[Column]) -> bool {
        matches!(&columns[self.column].ty, Type::Row(fields) if fields[self.field].ty != Type::Null)
    }
}

fn check_type(name: &str, ty: &Type) -> Result<()> {
    let remedy = match ty {
        Type::Timestamp(4..) | Type::TimestampLtz(4..) => {
            "HBase's cells have milliseconds; declare the precision 3"
        }
        Type::Null | Type::Array(_) | Type::Map(..) | Type::Row(_) => {
            "a cell holds one value; declare it as STRING or BYTES"
        }
        _ => return Ok(()),
    };
    Err(Error::configuration(format!("the column '{name}' is {ty}, but {remedy}")))
}
