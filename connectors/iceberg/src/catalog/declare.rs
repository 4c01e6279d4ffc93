//! From a declaration in SQL to an Iceberg table.

use flott_schema::{Error, Result};
use flott_types::catalog::DescribedTable;
use flott_types::connector::TableInfo;

use super::backend::Properties;
use super::options::is_no_property;
use crate::spec::{Field, NewTable, PartitionField, PartitionSpec, Schema, Transform};

pub const PARTITIONING: &str = "partitioning";
pub(super) const FORMAT_VERSION: &str = "format-version";

/// Properties that commits and procedures read as numbers. A wrong one would stop every writer.
const NUMBERS: [&str; 10] = [
    "commit.retry.num-retries",
    "commit.retry.min-wait-ms",
    "commit.retry.max-wait-ms",
    "commit.retry.total-timeout-ms",
    "commit.manifest.target-size-bytes",
    "commit.manifest.min-count-to-merge",
    "history.expire.max-snapshot-age-ms",
    "history.expire.min-snapshots-to-keep",
    "write.metadata.previous-versions-max",
    "write.target-file-size-bytes",
];

/// `catalog` has the catalog's options.
pub fn new_table(table: &DescribedTable, catalog: &Properties) -> Result<NewTable> {
    let under = |prefix: &str| -> Properties {
        catalog
            .iter()
            .filter_map(|(key, value)| Some((key.strip_prefix(prefix)?.into(), value.clone())))
            .collect()
    };
    let mut table = table.clone();
    let given = std::mem::replace(&mut table.info.options, under("table-default."));
    table.info.options.extend(given.into_iter().chain(under("table-override.")));
    let mut schema = Schema::of(&table.info)?;
    for field in &mut schema.fields {
        field.doc = table.column_comments.get(&field.name).cloned();
    }
    let spec = PartitionSpec { id: 0, fields: partition_fields(&table.info, &schema)? };
    let location = table.info.options.get("location").cloned();
    Ok(NewTable {
        schema,
        spec,
        format_version: format_version(&table.info)?,
        properties: properties(&table)?,
        location,
    })
}

pub fn format_version(table: &TableInfo) -> Result<u8> {
    match table.options.get(FORMAT_VERSION).map(|version| version.trim()) {
        Some("1") => Ok(1),
        Some("2") | None => Ok(2),
        Some(other) => Err(Error::configuration(format!(
            "'{FORMAT_VERSION}' is '{other}', but only '1' and '2' can be written"
        ))),
    }
}

pub fn properties(table: &DescribedTable) -> Result<Properties> {
    let own = table.info.options.iter().filter(|(key, _)| !is_no_property(key));
    let (prefixed, plain): (Vec<_>, Vec<_>) = own.partition(|(key, _)| key.starts_with("property."));
    let all = prefixed.into_iter().chain(plain);
    let mut all: Properties = all
        .map(|(key, value)| (key.strip_prefix("property.").unwrap_or(key).into(), value.clone()))
        .collect();
    all.extend(table.comment.clone().map(|comment| ("comment".into(), comment)));
    match all.iter().find(|(key, value)| NUMBERS.contains(&key.as_str()) && value.parse::<u64>().is_err()) {
        Some((key, value)) => {
            Err(Error::configuration(format!("'{key}' is '{value}', but must be a whole number")))
        }
        None => Ok(all),
    }
}

/// The fields of `PARTITIONED BY` and of the option, numbered as in a new table.
pub fn partition_fields(table: &TableInfo, schema: &Schema) -> Result<Vec<PartitionField>> {
    let plain = table.partitioned_by.iter().map(|at| (Transform::Identity, table.columns[*at].name.clone()));
    let hidden = table.options.get(PARTITIONING).map_or(Ok(Vec::new()), |text| parse_partitioning(text))?;
    let mut fields: Vec<PartitionField> = Vec::new();
    for (id, (transform, column)) in (PartitionField::FIRST_ID..).zip(plain.chain(hidden)) {
        let refuse = |why: String| {
            Error::configuration(format!(
                "the table cannot be partitioned by {transform} of `{column}`: {why}"
            ))
        };
        let source = schema.column(&column).ok_or_else(|| refuse("there is no such column".into()))?;
        if !transform.accepts(&source.kind) {
            return Err(refuse(format!("that is not defined for {}", source.kind)));
        }
        let name = partition_name(source, &transform);
        let is_time = |one: &Transform| {
            matches!(one, Transform::Year | Transform::Month | Transform::Day | Transform::Hour)
        };
        let repeats = |other: &PartitionField| {
            other.name == name
                || other.source_id == source.id && is_time(&other.transform) && is_time(&transform)
        };
        if fields.iter().any(repeats) {
            return Err(refuse("it repeats another partition field; keep the finer one".into()));
        }
        if transform != Transform::Identity && schema.column(&name).is_some() {
            return Err(refuse(format!("the column `{name}` has the name of that field; rename it")));
        }
        fields.push(PartitionField::new(source.id, id, &name, transform));
    }
    Ok(fields)
}

fn partition_name(source: &Field, transform: &Transform) -> String {
    match transform {
        Transform::Identity => source.name.clone(),
        Transform::Bucket(_) => format!("{}_bucket", source.name),
        Transform::Truncate(_) => format!("{}_trunc", source.name),
        other => format!("{}_{other}", source.name),
    }
}

fn split_outside(text: &str) -> Vec<&str> {
    let (mut is_quoted, mut depth) = (false, 0);
    let parts = text.split(|letter| {
        is_quoted ^= letter == '`';
        depth += i32::from(letter == '(' && !is_quoted) - i32::from(letter == ')' && !is_quoted);
        letter == ',' && !is_quoted && depth == 0
    });
    parts.map(str::trim).collect()
}

fn parse_partitioning(text: &str) -> Result<Vec<(Transform, String)>> {
    let field = |text: &str| {
        let (name, rest) = text.strip_suffix(')')?.split_once('(')?;
        let name = name.trim().to_ascii_lowercase();
        let (transform, column) = match split_outside(rest)[..] {
            [column] => (name.trim_end_matches('s').to_string(), column),
            [number, column] if number.parse::<u32>().is_ok() => (format!("{name}[{number}]"), column),
            [column, number] => (format!("{name}[{number}]"), column),
            _ => return None,
        };
        let quoted = column.strip_prefix('`').and_then(|column| column.strip_suffix('`'));
        let known =
            Some(transform.into()).filter(|one| !matches!(one, Transform::Unknown(_) | Transform::Void));
        Some((known?, quoted.map_or(column.into(), |column| column.replace("``", "`"))))
    };
    let parts = split_outside(text).into_iter().filter(|part| !part.is_empty());
    parts.map(field).collect::<Option<_>>().ok_or_else(|| {
        Error::configuration(format!(
            "'{PARTITIONING}' is '{text}', but must be a list such as 'day(ts), bucket(16, id)'; the functions are year, month, day, hour, bucket and truncate"
        ))
    })
}
