//! Name mappings, which give field ids to the columns of files that were not written for Iceberg.

use arrow_schema::{DataType, Field, FieldRef, Fields};
use flott_schema::{Error, Result};
use serde::Deserialize;

use super::layout::with_id;
use crate::spec::TableMetadata;

const PROPERTY: &str = "schema.name-mapping.default";

#[derive(Deserialize)]
pub struct Mapped {
    #[serde(rename = "field-id")]
    id: Option<i32>,
    #[serde(default)]
    names: Vec<String>,
    #[serde(default)]
    fields: Vec<Mapped>,
}

pub fn of(table: &TableMetadata) -> Result<Vec<Mapped>> {
    let missing = || {
        Error::configuration("it has no field ids")
            .with_remedy(format!("set the table property '{PROPERTY}'"))
    };
    serde_json::from_str(table.property(PROPERTY).ok_or_else(missing)?)
        .map_err(|error| Error::configuration(format!("the table property '{PROPERTY}' is damaged: {error}")))
}

pub fn with_ids(fields: &Fields, mapping: &[Mapped]) -> Fields {
    fields.iter().map(|field| mapped(field, field.name(), mapping)).collect()
}

/// Writers have their own names for the parts of lists and maps.
fn mapped(field: &Field, name: &str, mapping: &[Mapped]) -> Field {
    let Some(found) = mapping.iter().find(|one| one.names.iter().any(|other| other == name)) else {
        return field.clone();
    };
    let part = |(field, name): (&FieldRef, &str)| mapped(field, name, &found.fields);
    let ty = match field.data_type() {
        DataType::Struct(fields) => DataType::Struct(with_ids(fields, &found.fields)),
        DataType::List(item) => DataType::List(part((item, "element")).into()),
        DataType::Map(entry, is_sorted) => match entry.data_type() {
            DataType::Struct(parts) => {
                let parts = DataType::Struct(parts.iter().zip(["key", "value"]).map(part).collect());
                DataType::Map(Field::clone(entry).with_data_type(parts).into(), *is_sorted)
            }
            _ => field.data_type().clone(),
        },
        plain => plain.clone(),
    };
    found.id.into_iter().fold(field.clone().with_data_type(ty), with_id)
}
