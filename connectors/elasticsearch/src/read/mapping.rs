//! How an index can be searched for the values of a column.

use std::collections::{BTreeMap, BTreeSet};

use flott_schema::Result;
use flott_types::{Column, Type};
use serde_json::{Map, Value, json};

use crate::http::{Answer, Client, Request, path_segment};

#[derive(Clone, Debug, PartialEq)]
pub enum Field {
    /// Holds whole texts of up to so many characters. It may be a part of the column's field, as `name.keyword` is.
    Keyword {
        path: String,
        chars_max: u64,
    },
    /// Holds words. Also any field of a user who may not see the mapping.
    Words,
    /// Holds integers of so many bits, and cuts off fractions.
    Integer {
        bits: u32,
    },
    Float,
    Boolean,
    Date,
    /// No query is sure to find a value.
    Opaque,
}

pub struct Mapping {
    /// For each column.
    pub fields: Vec<Field>,
    /// Whether the name is that of one index, and not an alias or pattern.
    pub is_plain_index: bool,
}

impl Mapping {
    /// `None` if the user may not see it.
    pub fn fetch(
        client: &mut Client,
        index: &str,
        columns: &[Column],
        what: &str,
    ) -> Result<Option<Mapping>> {
        let Some(indices) = mappings(client, index, what)? else { return Ok(None) };
        let mut mapping = Mapping::new(&indices, index, columns);
        mapping.follow_settings(client, index, what)?;
        Ok(Some(mapping))
    }

    /// An index may limit the length of all its keywords. Its mode `logsdb` does so by default.
    fn follow_settings(&mut self, client: &mut Client, index: &str, what: &str) -> Result<()> {
        const LIMIT: &str = "index.mapping.ignore_above";
        if !self.fields.iter().any(|field| matches!(field, Field::Keyword { .. })) {
            return Ok(());
        }
        let path =
            format!("/{}/_settings/{LIMIT}?include_defaults=true&flat_settings=true", path_segment(index));
        let indices: Map<String, Value> = match client.send(&Request::get(&path))? {
            Answer { status: 400..=405, .. } => return Ok(()),
            answer => answer.parsed(what)?,
        };
        let limit = |index: &Value| {
            index["settings"][LIMIT].as_str().or(index["defaults"][LIMIT].as_str())?.parse().ok()
        };
        let least = indices.values().filter_map(limit).min().unwrap_or(u64::MAX);
        for field in &mut self.fields {
            if let Field::Keyword { chars_max, .. } = field {
                *chars_max = least.min(*chars_max);
            }
        }
        Ok(())
    }

    pub fn new(indices: &Map<String, Value>, index: &str, columns: &[Column]) -> Mapping {
        let agreed = |column: &Column| {
            let mut fields = indices.values().filter_map(|index| field(&index["mappings"], &column.name));
            fields.next().filter(|first| fields.all(|other| other == *first)).unwrap_or(Field::Opaque)
        };
        let is_plain_index = indices.len() == 1 && indices.contains_key(index);
        Mapping { fields: columns.iter().map(agreed).collect(), is_plain_index }
    }
}

/// Of each index. `None` if the user may not see them.
fn mappings(client: &mut Client, index: &str, what: &str) -> Result<Option<Map<String, Value>>> {
    match client.send(&Request::get(&format!("/{}/_mapping", path_segment(index))))? {
        Answer { status: 403, .. } => Ok(None),
        answer => answer.parsed(what).map(Some),
    }
}

/// The milliseconds in a unit of each date field that takes numbers, by its path. All indices must agree on it.
pub fn epochs(client: &mut Client, index: &str, what: &str) -> Result<BTreeMap<String, i64>> {
    let Some(indices) = mappings(client, index, what)? else { return Ok(BTreeMap::new()) };
    let (mut units, mut unread) =
        (BTreeMap::new(), Vec::from_iter(indices.values().map(|index| (String::new(), &index["mappings"]))));
    while let Some((path, spec)) = unread.pop() {
        for (name, spec) in spec["properties"].as_object().into_iter().flatten() {
            unread.push((format!("{path}{name}."), spec));
            let mut formats = spec["format"].as_str().unwrap_or("epoch_millis").split("||").map(str::trim);
            // A format such as `yyyyMMdd` would take the digits first.
            let unit = match formats.find(|format| format.starts_with("epoch_") || !reads_as_iso(format)) {
                _ if spec["type"] != "date" && spec["type"] != "date_nanos" => None,
                Some("epoch_millis") => Some(1),
                Some("epoch_second") => Some(1000),
                _ => None,
            };
            let agreed = units.entry(format!("{path}{name}")).or_insert(unit);
            *agreed = unit.filter(|_| *agreed == unit);
        }
    }
    Ok(units.into_iter().filter_map(|(path, unit)| Some((path, unit?))).collect())
}

/// Whether an index may have a number or an object where these columns have a `STRING`.
pub fn may_spell_numbers(client: &mut Client, index: &str, columns: &[Column], what: &str) -> Result<bool> {
    fn within(parent: &Value, columns: &[Column]) -> bool {
        columns.iter().any(|Column { name, ty }| {
            spells(name.split('.').fold(parent, |spec, step| &spec["properties"][step]), ty)
        })
    }
    fn spells(spec: &Value, ty: &Type) -> bool {
        const TEXTS: [&str; 6] = ["keyword", "text", "wildcard", "date", "ip", "binary"];
        match ty {
            Type::String => {
                !spec.is_null()
                    && !spec["type"]
                        .as_str()
                        .is_some_and(|own| own.split('_').any(|word| TEXTS.contains(&word)))
            }
            Type::Array(item) => spells(spec, item),
            Type::Row(fields) => within(spec, fields),
            Type::Map(_, value) => {
                spec["properties"].as_object().is_some_and(|all| all.values().any(|one| spells(one, value)))
            }
            _ => false,
        }
    }
    let indices = mappings(client, index, what)?.unwrap_or_default();
    let roots = || indices.values().map(|index| root(&index["mappings"]));
    if roots().any(|root| within(root, columns)) {
        return Ok(true);
    }
    let mut paths = BTreeSet::new();
    roots().for_each(|root| add_texts(root, "", columns, &mut paths));
    Ok(!paths.is_empty() && has_inexact_numbers(client, index, paths, what)?)
}

/// Adds the fields with terms that these columns read as `STRING`.
fn add_texts(parent: &Value, prefix: &str, columns: &[Column], paths: &mut BTreeSet<String>) {
    for Column { name, ty } in columns {
        let spec = name.split('.').fold(parent, |spec, step| &spec["properties"][step]);
        match if let Type::Array(item) = ty { item } else { ty } {
            Type::String if matches!(mapped(spec, name), Field::Keyword { .. } | Field::Words) => {
                paths.insert(format!("{prefix}{name}"));
            }
            Type::Row(fields) => add_texts(spec, &format!("{prefix}{name}."), fields, paths),
            _ => {}
        }
    }
}

/// Whether these fields may have a term that a double would spell otherwise, such as `19.90`.
fn has_inexact_numbers(
    client: &mut Client,
    index: &str,
    paths: BTreeSet<String>,
    what: &str,
) -> Result<bool> {
    // A last zero, an exponent, many digits, or a size at which Java writes an exponent.
    const INEXACT: &str =
        r"-?([0-9]+\.[0-9]+0|[0-9.]+[eE][\-+]?[0-9]{1,3}|[0-9]+\.[0-9]{9,}|[0-9]{8,}\.[0-9]+|0\.000[0-9]+)";
    let queries = Vec::from_iter(paths.into_iter().map(|path| json!({"regexp": {path: INEXACT}})));
    let query = json!({"bool": {"should": queries}});
    let body = json!({"query": query, "size": 1, "terminate_after": 1, "timeout": "1s", "_source": false});
    let found: Value =
        match client.send(&Request::post(&format!("/{}/_search", path_segment(index)), &body.to_string()))? {
            // The server may forbid such queries.
            Answer { status: 400, .. } => return Ok(true),
            answer => answer.parsed(what)?,
        };
    Ok(found["timed_out"] == true || !found["hits"]["hits"][0].is_null())
}

fn root(mappings: &Value) -> &Value {
    // Version 6 has the document type in between.
    let typed = || mappings.as_object()?.values().find(|inner| inner["properties"].is_object());
    if mappings["properties"].is_object() { mappings } else { typed().unwrap_or(mappings) }
}

/// `None` if no document has the field.
fn field(mappings: &Value, name: &str) -> Option<Field> {
    let root = root(mappings);
    let mut spec = root;
    for step in name.split('.') {
        if spec["type"] == "nested" || spec["enabled"] == false {
            return Some(Field::Opaque);
        }
        spec = &spec["properties"][step];
    }
    let maps_all =
        matches!(root["dynamic"].as_str(), None | Some("true" | "strict")) && root["dynamic"] != false;
    match spec {
        _ if !root["runtime"][name].is_null() => Some(Field::Opaque),
        Value::Null if maps_all && !name.contains('.') => None,
        _ => Some(mapped(spec, name)),
    }
}

fn mapped(spec: &Value, name: &str) -> Field {
    let is_indexed = |spec: &Value| spec["index"] != false;
    let keyword = |spec: &Value, path: String| {
        let chars_max = spec["ignore_above"].as_u64().unwrap_or(u64::MAX);
        (spec["type"] == "keyword" && is_indexed(spec)).then_some(Field::Keyword { path, chars_max })
    };
    match spec["type"].as_str().unwrap_or_default() {
        "keyword" => keyword(spec, name.into()).unwrap_or(Field::Opaque),
        "text" | "match_only_text" => {
            let mut parts = spec["fields"].as_object().into_iter().flatten();
            // Another analyzer may make other words of the same text.
            let has_words = is_indexed(spec)
                && (spec["search_analyzer"].is_null() || spec["search_analyzer"] == spec["analyzer"]);
            let whole = parts.find_map(|(part, spec)| keyword(spec, format!("{name}.{part}")));
            whole.unwrap_or(if has_words { Field::Words } else { Field::Opaque })
        }
        _ if !is_indexed(spec) => Field::Opaque,
        "byte" => Field::Integer { bits: 8 },
        "short" => Field::Integer { bits: 16 },
        "integer" => Field::Integer { bits: 32 },
        "long" => Field::Integer { bits: 64 },
        "float" | "double" => Field::Float,
        "boolean" => Field::Boolean,
        "date" if spec["format"].as_str().is_none_or(|formats| formats.split("||").all(reads_as_iso)) => {
            Field::Date
        }
        _ => Field::Opaque,
    }
}

/// Whether a format gives a text that a column takes the same instant, with UTC for no zone.
fn reads_as_iso(format: &str) -> bool {
    let time = format.trim().strip_prefix("yyyy-MM-dd").or(format.trim().strip_prefix("uuuu-MM-dd"));
    match time.map(|time| time.trim_start_matches([' ', '\'', 'T'])) {
        Some(time) => time.is_empty() || time.starts_with("HH:mm:ss"),
        None => ["date", "strict_date", "epoch_"].iter().any(|named| format.trim().starts_with(named)),
    }
}
