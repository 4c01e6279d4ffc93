//! Between a table of the metastore and one with columns and options.

use flott_metastore::{Field, Table};
use flott_schema::{Error, Result};
use flott_types::Column;
use flott_types::catalog::DescribedTable;
use flott_types::connector::TableInfo;

use crate::layout::STORED;
use crate::options::*;
use crate::text::is_on;
use crate::types;

/// Parameters that describe the files as they were when Hive last looked.
pub const STATISTICS: [&str; 6] =
    ["COLUMN_STATS_ACCURATE", "numRows", "rawDataSize", "numFiles", "totalSize", "numFilesErasureCoded"];

/// Whether a parameter is an option, and not a note of the metastore or a name with another meaning here.
fn is_property(key: &str) -> bool {
    let notes = ["transient_lastDdlTime", "last_modified_by", "last_modified_time", "EXTERNAL", "comment"];
    let prefixes =
        [FACTS, "hive.storage.", "hive.serde.", "spark.sql.sources.schema", "spark.sql.statistics."];
    let reserved = ["connector", LOCATION, EXTERNAL, TableInfo::NOT_NULL, TableInfo::ZONE];
    !(STATISTICS.iter().chain(&notes).chain(&reserved).any(|note| *note == key)
        || prefixes.iter().any(|prefix| key.starts_with(prefix))
        || is_of_catalog(key))
}

/// The columns and comments of a table, without options.
pub fn columns_of(table: &Table, precision: u8) -> Result<DescribedTable> {
    let fields = || table.storage.columns.iter().chain(&table.partition_keys);
    let column = |Field { name, type_name, .. }: &Field| {
        let ty = types::parse(type_name, precision).ok_or_else(|| {
            Error::unsupported(format!(
                "the column `{name}` has the type {type_name}, which is not supported"
            ))
            .with_remedy("copy the table in Hive to one without it")
        })?;
        Ok(Column::new(name, ty))
    };
    let columns: Vec<Column> = fields().map(column).collect::<Result<_>>()?;
    let partitioned_by = (table.storage.columns.len()..columns.len()).collect();
    let mut described = DescribedTable::new(TableInfo {
        name: table.name.clone(),
        columns,
        partitioned_by,
        ..TableInfo::default()
    });
    described.comment = table.parameters.get("comment").cloned();
    described.column_comments =
        fields().filter_map(|field| Some((field.name.clone(), field.comment.clone()?))).collect();
    Ok(described)
}

/// All that the connector needs to know of a table, but for the metastore's address.
pub fn options_of(table: &Table) -> Given {
    let (storage, mut options) = (&table.storage, table.parameters.clone());
    options.retain(|key, _| is_property(key));
    options.extend(
        storage.serde.parameters.iter().map(|(key, value)| (format!("{SERDE_PROPERTY}{key}"), value.clone())),
    );
    let classes = [&storage.serde.class, &storage.input_format, &storage.output_format]
        .map(|class| class.clone().unwrap_or("none".into()));
    match STORED.iter().find(|stored| classes == [stored.serde, stored.input, stored.output]) {
        Some(stored) => options.extend([(FILE_FORMAT.into(), stored.name.into())]),
        None => {
            options.extend([SERDE, INPUT_FORMAT, OUTPUT_FORMAT].map(String::from).into_iter().zip(classes))
        }
    }
    let keys: Vec<&str> = table.partition_keys.iter().map(|key| &*key.name).collect();
    let padded = storage.columns.iter().chain(&table.partition_keys).flat_map(|column| {
        types::padded(&column.type_name).into_iter().map(|path| column.name.clone() + &path)
    });
    let padded = padded.collect::<Vec<_>>().join(",");
    let facts = [
        (PADDED, &*padded),
        ("connector", "hive"),
        (EXTERNAL, if is_on(&table.parameters, "EXTERNAL") { "true" } else { "" }),
        (DATABASE, &table.database),
        (NAME, &table.name),
        (FOLDER, storage.location.as_deref().unwrap_or_default()),
        (PARTITIONED_BY, &keys.join(",")),
        (CLUSTERED_BY, &storage.bucket_columns.join(",")),
    ];
    options.extend(
        facts
            .into_iter()
            .filter(|(_, value)| !value.is_empty())
            .map(|(key, value)| (key.into(), value.into())),
    );
    options
}

/// The metastore's form of a table, without its name.
pub fn table_of(described: &DescribedTable) -> Result<Table> {
    let mut table = Table { table_type: Table::MANAGED.into(), ..Table::default() };
    (table.storage.columns, table.partition_keys) = fields_of(described)?;
    set(&mut table, FILE_FORMAT, None)?;
    apply(&mut table, &Given::new(), &described.info.options)?;
    table.parameters.extend(described.comment.clone().map(|comment| ("comment".into(), comment)));
    Ok(table)
}

/// The columns in the files, and the partition keys.
pub fn fields_of(table: &DescribedTable) -> Result<(Vec<Field>, Vec<Field>)> {
    let TableInfo { columns, partitioned_by, .. } = &table.info;
    let field = |at: usize| {
        let column = &columns[at];
        let comment = table.column_comments.get(&column.name).cloned();
        Ok(Field { name: column.name.to_lowercase(), type_name: types::name(column)?, comment })
    };
    let stored = (0..columns.len()).filter(|at| !partitioned_by.contains(at));
    Ok((
        stored.map(field).collect::<Result<_>>()?,
        partitioned_by.iter().copied().map(field).collect::<Result<_>>()?,
    ))
}

/// Makes the changes that lead from some options to others.
pub fn apply(table: &mut Table, before: &Given, after: &Given) -> Result<()> {
    let mut changed: Vec<&String> =
        before.keys().chain(after.keys()).filter(|key| before.get(*key) != after.get(*key)).collect();
    // Single classes override those of the format.
    changed.sort_by_key(|key| *key != FILE_FORMAT);
    changed.into_iter().try_for_each(|key| set(table, key, after.get(key).map(String::as_str)))
}

fn set(table: &mut Table, key: &str, value: Option<&str>) -> Result<()> {
    let put = |map: &mut Given, key: &str, value: Option<&str>| match value {
        Some(value) => map.insert(key.into(), value.into()),
        None => map.remove(key),
    };
    let invalid = |wanted: &str| {
        Error::configuration(format!(
            "the option '{key}' is '{}', but must be {wanted}",
            value.unwrap_or_default()
        ))
    };
    let storage = &mut table.storage;
    match (key, value) {
        (FILE_FORMAT, _) => {
            let stored =
                STORED.iter().find(|stored| stored.name.eq_ignore_ascii_case(value.unwrap_or("textfile")));
            let stored = stored.ok_or_else(|| invalid("'textfile', 'parquet' or 'orc'"))?;
            storage.serde.class = Some(stored.serde.into());
            (storage.input_format, storage.output_format) =
                (Some(stored.input.into()), Some(stored.output.into()));
        }
        (SERDE, Some(class)) => storage.serde.class = Some(class.into()),
        (INPUT_FORMAT, Some(class)) => storage.input_format = Some(class.into()),
        (OUTPUT_FORMAT, Some(class)) => storage.output_format = Some(class.into()),
        (LOCATION, Some(location)) => storage.location = Some(location.into()),
        (EXTERNAL | "EXTERNAL", _) => {
            let is_external =
                value.unwrap_or("false").to_lowercase().parse().map_err(|_| invalid("'true' or 'false'"))?;
            table.table_type = if is_external { Table::EXTERNAL } else { Table::MANAGED }.into();
            put(&mut table.parameters, "EXTERNAL", is_external.then_some("TRUE"));
        }
        _ if is_property(key) || key == "comment" => _ = put(&mut table.parameters, key, value),
        _ => match key.strip_prefix(SERDE_PROPERTY) {
            // Hive 2 reads only the misspelled name, and Hive 3 only the other.
            Some("collection.delim" | "colelction.delim") => {
                put(&mut storage.serde.parameters, "collection.delim", value);
                put(&mut storage.serde.parameters, "colelction.delim", value);
            }
            Some(key) => _ = put(&mut storage.serde.parameters, key, value),
            None => {}
        },
    }
    Ok(())
}
