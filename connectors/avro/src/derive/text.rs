//! Renders a type's deserialization shape as schema JSON.

use std::collections::HashMap;

use flott_dataflow::types::{Shape, VariantShape};
use serde_json::Value as Json;

/// Returns the schema JSON. The root type is named `full`, and nested types share its namespace.
pub fn text(shape: &Shape, full: &str) -> Result<String, String> {
    let (space, name) = full.rsplit_once('.').unwrap_or(("", full));
    let mut writer = Writer { known: HashMap::new(), space: (!space.is_empty()).then_some(space) };
    match without_wrapping(shape) {
        Shape::Struct { name: own, fields } => writer.record(own, name, fields),
        Shape::Enum { name: own, variants } => writer.choice(own, name, variants),
        other => writer.write(other),
    }
}

fn quoted(text: &str) -> String {
    Json::from(text).to_string()
}

fn without_wrapping(shape: &Shape) -> &Shape {
    if let Shape::NewtypeStruct { inner, .. } = shape { without_wrapping(inner) } else { shape }
}

/// Writes schemas, defining each named type at its first use.
struct Writer<'a> {
    /// Maps a type's Rust name to its schema name and content.
    known: HashMap<&'a str, (&'a str, Content<'a>)>,
    /// The namespace, until it has been written.
    space: Option<&'a str>,
}

#[derive(Clone, Copy, PartialEq)]
enum Content<'a> {
    Fields(&'a [(String, Shape)]),
    Variants(&'a [(String, VariantShape)]),
}

type Text = Result<String, String>;

impl<'a> Writer<'a> {
    /// The start of a definition, or just the name if the type is already defined.
    fn define(
        &mut self,
        own: &'a str,
        name: &'a str,
        content: Content<'a>,
    ) -> Result<Result<String, String>, String> {
        match self.known.get(own) {
            Some((name, before)) if *before == content => return Ok(Err(quoted(name))),
            Some(_) => return Err(format!("it holds two different types called {own}")),
            None => self.known.insert(own, (name, content)),
        };
        let space =
            self.space.take().map_or_else(String::new, |space| format!(",\"namespace\":{}", quoted(space)));
        Ok(Ok(format!("\"name\":{}{space}", quoted(name))))
    }

    fn write(&mut self, shape: &'a Shape) -> Text {
        let plain = |word: &str| Ok(quoted(word));
        match shape {
            Shape::Unit => plain("null"),
            Shape::Bool => plain("boolean"),
            Shape::I8 | Shape::I16 | Shape::I32 | Shape::U8 | Shape::U16 => plain("int"),
            Shape::I64 | Shape::U32 | Shape::U64 => plain("long"),
            Shape::F32 => plain("float"),
            Shape::F64 => plain("double"),
            Shape::Char | Shape::Str => plain("string"),
            Shape::Bytes => plain("bytes"),
            Shape::I128 | Shape::U128 => Err("Avro has no numbers of 128 bits".into()),
            Shape::Option(inner) => self.optional(without_wrapping(inner)),
            Shape::Seq(items) => Ok(format!("{{\"type\":\"array\",\"items\":{}}}", self.write(items)?)),
            Shape::Map(keys, values) if matches!(without_wrapping(keys), Shape::Str) => {
                Ok(format!("{{\"type\":\"map\",\"values\":{}}}", self.write(values)?))
            }
            Shape::Map(..) => Err("the keys of Avro's maps are text".into()),
            Shape::Tuple(_) | Shape::TupleStruct { .. } => {
                Err("Avro has no tuples and no lists of a fixed length; use a struct or a Vec".into())
            }
            Shape::NewtypeStruct { inner, .. } => self.write(inner),
            Shape::Struct { name, fields } => self.record(name, name, fields),
            Shape::Enum { name, variants } => self.choice(name, name, variants),
            Shape::Recursive(name) => match self.known.get(name.as_str()) {
                Some((name, _)) => Ok(quoted(name)),
                None => Err(format!("it contains itself as {name}")),
            },
            Shape::Unknown(why) => Err(format!("what it reads is not known beforehand: {why}")),
        }
    }

    fn optional(&mut self, inner: &'a Shape) -> Text {
        let inner = match inner {
            // Nested options collapse into one.
            Shape::Option(inner) => return self.optional(without_wrapping(inner)),
            Shape::Unit => return Ok(quoted("null")),
            inner => self.write(inner)?,
        };
        // Unions cannot nest.
        Ok(match inner.strip_prefix('[') {
            Some(branches) => format!("[\"null\",{branches}"),
            None => format!("[\"null\",{inner}]"),
        })
    }

    fn record(&mut self, own: &'a str, name: &'a str, fields: &'a [(String, Shape)]) -> Text {
        let head = match self.define(own, name, Content::Fields(fields))? {
            Ok(head) => head,
            Err(known) => return Ok(known),
        };
        let fields = fields.iter().map(|(name, shape)| {
            let is_optional = matches!(without_wrapping(shape), Shape::Option(_));
            let default = if is_optional { ",\"default\":null" } else { "" };
            let shape = self.write(shape).map_err(|why| format!("field '{name}': {why}"))?;
            Ok(format!("{{\"name\":{},\"type\":{shape}{default}}}", quoted(name)))
        });
        let fields: Vec<String> = fields.collect::<Result<_, String>>()?;
        Ok(format!("{{\"type\":\"record\",{head},\"fields\":[{}]}}", fields.join(",")))
    }

    fn choice(&mut self, own: &'a str, name: &'a str, variants: &'a [(String, VariantShape)]) -> Text {
        if variants.iter().all(|(_, content)| *content == VariantShape::Unit) {
            let head = match self.define(own, name, Content::Variants(variants))? {
                Ok(head) => head,
                Err(known) => return Ok(known),
            };
            // It is unknown which of a variant's names gets serialized.
            let symbols: Vec<&str> = variants.iter().flat_map(|(names, _)| names.split('|')).collect();
            return Ok(format!("{{\"type\":\"enum\",{head},\"symbols\":{}}}", Json::from(symbols)));
        }
        let branches = variants.iter().map(|(variant, content)| match content {
            VariantShape::Struct(fields) => self.record(variant, variant, fields),
            VariantShape::Newtype(inner) => match without_wrapping(inner) {
                Shape::Struct { name, fields } if name == variant => self.record(name, name, fields),
                Shape::Recursive(name)
                    if self.known.get(name.as_str()).is_some_and(|(name, _)| name == variant) =>
                {
                    Ok(quoted(variant))
                }
                _ => Err(format!(
                    "{own}::{variant} has to hold a struct called {variant} to be distinguished from the others"
                )),
            },
            VariantShape::Unit if variant == "Null" => Ok(quoted("null")),
            _ => Err(format!("{own}::{variant} has to be a struct to be distinguished from the others")),
        });
        let branches: Vec<String> = branches.collect::<Result<_, String>>()?;
        Ok(format!("[{}]", branches.join(",")))
    }
}
