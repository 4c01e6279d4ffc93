//! Flink's generic tables and views, which it keeps in parameters that begin with `flink.`, as statements.

use flott_metastore::Table;
use flott_schema::{Error, Result};
use flott_types::catalog::Definition;

use super::views::{create_view, quoted};

pub fn is_generic(table: &Table) -> bool {
    let has = |key: &str| table.parameters.contains_key(key);
    match table.parameters.get("is_generic") {
        Some(flag) => flag.eq_ignore_ascii_case("true"),
        None => has("flink.connector") || has("flink.connector.type") || has("flink.schema.0.name"),
    }
}

fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

pub fn read(table: &Table) -> Result<Definition> {
    let get = |key: &str| table.parameters.get(&format!("flink.{key}")).map(String::as_str);
    // Flink 1.10 has the longer name.
    let schema = if get("schema.0.name").is_some() { "schema" } else { "generic.table.schema" };
    let of_schema = |key: String| get(&format!("{schema}.{key}"));
    let names = (0..).map_while(|at| of_schema(format!("{at}.name")));
    if table.table_type == Table::VIEW {
        return create_view(table, names);
    }
    let required = |key: String| {
        let missing = || {
            Error::configuration(format!("the parameter 'flink.{schema}.{key}' is missing"))
                .with_remedy("create the table again")
        };
        of_schema(key.clone()).ok_or_else(missing)
    };
    required("0.name".into())?;
    let mut parts = Vec::new();
    for (at, name) in names.enumerate() {
        let part = |key: &str| of_schema(format!("{at}.{key}"));
        let mut column = match part("expr") {
            Some(expression) => format!("{} AS {expression}", quoted(name)),
            None => format!("{} {}", quoted(name), required(format!("{at}.data-type"))?),
        };
        if let Some(key) = part("metadata") {
            column += &format!(
                " METADATA FROM {}{}",
                literal(key),
                if part("virtual") == Some("true") { " VIRTUAL" } else { "" }
            );
        }
        column.extend(
            part("comment").filter(|text| !text.is_empty()).map(|text| format!(" COMMENT {}", literal(text))),
        );
        parts.push(column);
    }
    if let Some(time) = of_schema("watermark.0.rowtime".into()) {
        parts.push(format!(
            "WATERMARK FOR {} AS {}",
            quoted(time),
            required("watermark.0.strategy.expr".into())?
        ));
    }
    if let Some(key) = of_schema("primary-key.columns".into()) {
        parts.push(format!(
            "PRIMARY KEY ({}) NOT ENFORCED",
            key.split(',').map(quoted).collect::<Vec<_>>().join(", ")
        ));
    }
    let mut statement = format!("CREATE TABLE {} (\n  {}\n)", quoted(&table.name), parts.join(",\n  "));
    let comment = get("comment").or(table.parameters.get("comment").map(String::as_str));
    statement
        .extend(comment.filter(|text| !text.is_empty()).map(|text| format!(" COMMENT {}", literal(text))));
    let keys: Vec<String> =
        (0..).map_while(|at| get(&format!("partition.keys.{at}.name"))).map(quoted).collect();
    if !keys.is_empty() {
        statement += &format!(" PARTITIONED BY ({})", keys.join(", "));
    }
    let option = |(key, value): (&String, &String)| {
        let key =
            key.strip_prefix("flink.").filter(|key| !["comment", "is_generic", "snapshot"].contains(key))?;
        let is_option =
            ![&*format!("{schema}."), "partition.keys."].iter().any(|prefix| key.starts_with(prefix));
        is_option.then(|| format!("{} = {}", literal(key), literal(value)))
    };
    let options: Vec<String> = table.parameters.iter().filter_map(option).collect();
    Ok(Definition::new(format!("{statement} WITH (\n  {}\n)", options.join(",\n  ")), false))
}
