//! Tables that are named by the path of their files, as in `FROM 'orders.csv'`.

use std::collections::BTreeMap;

use flott_schema::{Error, Result};
use flott_syntax::ast::ObjectName;
use flott_types::Column;

use super::text::{quoted, with_clauses};
use crate::secrets;

const TYPE: &str = "infer.type.";

/// The path, if the name is written as a string.
pub fn path_in(name: &ObjectName) -> Option<&str> {
    let [only] = &name.0[..] else { return None };
    only.as_ident().filter(|ident| ident.quote_style == Some('\'')).map(|ident| &*ident.value)
}

/// The `CREATE TABLE` for the files, or for the state of a snapshot or a job.
pub fn definition(path: &str, options: &BTreeMap<String, String>) -> Result<String> {
    let in_home = path
        .strip_prefix("~/")
        .zip(std::env::home_dir())
        .map(|(rest, home)| home.join(rest).display().to_string());
    let client = || crate::cluster::client(&flott::process_configuration()?, "'job:ID' needs");
    if let Some((columns, mut options)) =
        crate::state::definition(in_home.as_deref().unwrap_or(path), options, client)?
    {
        options.values_mut().for_each(|value| *value = secrets::escape(value));
        let columns =
            Vec::from_iter(columns.iter().map(|Column { name, ty }| format!("{} {ty}", quoted(name))));
        return Ok(with_clauses(
            &format!("CREATE TABLE `state` (\n  {}\n)", columns.join(",\n  ")),
            None,
            &options,
        ) + ";");
    }
    let mut table =
        flott_filesystem::infer(in_home.as_deref().unwrap_or(path), options.clone()).map_err(with_advice)?;
    table.options.values_mut().for_each(|value| *value = secrets::escape(value));
    let mut stems = path.rsplit('/').filter_map(|part| part.split(['.', '*', '?', '[']).next());
    let name = stems.find(|stem| !stem.is_empty()).unwrap_or("files");
    let mut types = Vec::from_iter(table.columns.iter().map(|column| column.ty.to_string()));
    for (key, ty) in options.iter().filter(|(key, _)| key.starts_with(TYPE)) {
        let names = || table.columns.iter().map(|column| &*column.name);
        let at = names().position(|name| name == &key[TYPE.len()..]).ok_or_else(|| {
            Error::configuration(format!("the option '{key}' names no column of '{path}'"))
                .with_remedy(format!("the columns are {}", Vec::from_iter(names()).join(", ")))
        })?;
        if !ty.chars().all(|letter| letter.is_alphanumeric() || " _,()<>`".contains(letter)) {
            return Err(Error::configuration(format!("the option '{key}' must be a type, such as STRING")));
        }
        types[at].clone_from(ty);
    }
    table.options.retain(|key, _| !key.starts_with("infer."));
    let columns = Vec::from_iter(
        table.columns.iter().zip(types).map(|(Column { name, .. }, ty)| format!("{} {ty}", quoted(name))),
    );
    let mut head = format!("CREATE TABLE {} (\n  {}\n)", quoted(name), columns.join(",\n  "));
    if !table.partitioned_by.is_empty() {
        let keys = Vec::from_iter(table.partitioned_by.iter().map(|at| quoted(&table.columns[*at].name)));
        head += &format!("\nPARTITIONED BY ({})", keys.join(", "));
    }
    Ok(with_clauses(&head, None, &table.options) + ";")
}

/// Says where an option goes, if the error suggests one.
pub fn with_advice(error: Error) -> Error {
    match error.to_string() {
        text if ["'csv.", "'json.", "'infer.", "'encoding'"].iter().any(|option| text.contains(option)) => {
            error.reworded(format!("{text}\noptions follow the path: 'PATH' /*+ OPTIONS('key' = 'value') */"))
        }
        _ => error,
    }
}
