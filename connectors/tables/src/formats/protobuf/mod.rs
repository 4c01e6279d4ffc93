//! `protobuf`. A descriptor set or a `.proto` file takes the place of Flink's Java class.

use flott_connectors::message::{MessageDecoder, MessageFormat};
use flott_protobuf::{ProtobufValues, Schema, Value};
use flott_schema::{Error, Result};

use super::Declared;

pub fn schema(format: &Declared<'_>) -> Result<Schema> {
    format.check_map_keys()?;
    format.options.choice(&format.key("read-default-values"), &[("false", ())])?;
    let class = format.options.required(&format.key("message-class-name"))?;
    let key = format.key("descriptor-set");
    let wanted =
        "the path of a .proto file, or of the output of protoc --include_imports --descriptor_set_out";
    let path = format.options.text(&key).ok_or_else(|| format.options.invalid(&key, wanted))?;
    let path = path.strip_prefix("file://").unwrap_or(path);
    let load = |name| match path.ends_with(".proto") {
        true => Schema::from_file(path, name),
        false => {
            let set = std::fs::read(path)
                .map_err(|error| Error::io(format!("the option '{key}': cannot read '{path}'"), error))?;
            Schema::from_descriptor_set(&set, name)
        }
    };
    // A Java name has its own package and an outer class.
    let schema = load(class).or_else(|_| load(class.rsplit(['.', '$']).next().unwrap_or(class)))?;
    // An empty message decodes to all fields. A misspelled column would otherwise be null, or be dropped.
    let mut empty = Vec::new();
    if ProtobufValues::with_schema(schema.clone()).decoder()?.decode(&[], &mut empty).is_ok()
        && let [Value::Record(fields)] = &empty[..]
        && let Some(column) = format.columns.iter().find(|column| fields.get(&column.name).is_none())
    {
        let names = fields.names().iter().collect::<Vec<_>>().join(", ");
        return Err(Error::configuration(format!(
            "{} has no field `{}`; it has {names}",
            schema.name(),
            column.name
        )));
    }
    Ok(schema)
}
