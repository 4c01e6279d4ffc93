//! Schemas, whose fields have ids, and their SQL types.

use flott_schema::{Error, Result};
use flott_types::connector::TableInfo;
use flott_types::{Column, Type};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::Unknown;

/// A type of Iceberg.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "Json", into = "Json")]
pub enum Kind {
    Boolean,
    Int,
    Long,
    Float,
    Double,
    /// Precision and scale.
    Decimal(u8, u8),
    Date,
    Time,
    Timestamp,
    TimestampTz,
    TimestampNs,
    TimestampTzNs,
    String,
    Uuid,
    Fixed(u32),
    Binary,
    Struct(Vec<Field>),
    List(Box<Field>),
    Map(Box<Field>, Box<Field>),
    /// A type without a counterpart in SQL, such as `variant`.
    Other(String),
}

const PLAIN: [(&str, Kind); 14] = [
    ("boolean", Kind::Boolean),
    ("int", Kind::Int),
    ("long", Kind::Long),
    ("float", Kind::Float),
    ("double", Kind::Double),
    ("date", Kind::Date),
    ("time", Kind::Time),
    ("timestamp", Kind::Timestamp),
    ("timestamptz", Kind::TimestampTz),
    ("timestamp_ns", Kind::TimestampNs),
    ("timestamptz_ns", Kind::TimestampTzNs),
    ("string", Kind::String),
    ("uuid", Kind::Uuid),
    ("binary", Kind::Binary),
];

/// A column, a field of a struct, the element of a list, or the key or value of a map.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Field {
    pub id: i32,
    pub name: String,
    pub required: bool,
    #[serde(rename = "type")]
    pub kind: Kind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doc: Option<String>,
    /// The value in files that were written before the field was added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub initial_default: Option<Json>,
    #[serde(flatten)]
    pub unknown: Unknown,
}

impl Field {
    pub fn new(id: i32, name: &str, required: bool, kind: Kind) -> Self {
        let (name, unknown) = (name.to_string(), Unknown::new());
        Field { id, name, required, kind, doc: None, initial_default: None, unknown }
    }

    /// The field of `column`, which is at `path` as in [`TableInfo::not_null`]. Its ids follow `last_id`.
    pub fn of(column: &Column, path: &[usize], not_null: &[Vec<usize>], last_id: &mut i32) -> Result<Self> {
        *last_id += 1;
        Self::with_id(*last_id, column, path, not_null, last_id)
    }

    fn with_id(
        id: i32,
        column: &Column,
        path: &[usize],
        not_null: &[Vec<usize>],
        last_id: &mut i32,
    ) -> Result<Self> {
        let mut below = |columns: &[Column]| fields_of(columns, path, not_null, last_id);
        let refuse = |remedy: &str| {
            let Column { name, ty } = column;
            Err(Error::configuration(format!("`{name}` is {ty}, which Iceberg cannot store; {remedy}")))
        };
        let kind = match &column.ty {
            Type::Boolean => Kind::Boolean,
            Type::TinyInt | Type::SmallInt | Type::Int => Kind::Int,
            Type::BigInt => Kind::Long,
            Type::Float => Kind::Float,
            Type::Double => Kind::Double,
            Type::Decimal(precision, scale) => Kind::Decimal(*precision, *scale),
            Type::String => Kind::String,
            Type::Bytes => Kind::Binary,
            Type::Date => Kind::Date,
            Type::Time(_) => Kind::Time,
            Type::Timestamp(0..=6) => Kind::Timestamp,
            Type::TimestampLtz(0..=6) => Kind::TimestampTz,
            Type::Timestamp(_) | Type::TimestampLtz(_) => return refuse("use a precision of at most 6"),
            Type::Row(columns) => Kind::Struct(below(columns)?),
            Type::Array(item) => {
                Kind::List(below(&[Column::new("element", *item.clone())])?.remove(0).into())
            }
            Type::Map(key, value) => {
                let mut both =
                    below(&[Column::new("key", *key.clone()), Column::new("value", *value.clone())])?;
                Kind::Map(Field { required: true, ..both.remove(0) }.into(), both.remove(0).into())
            }
            Type::Null | Type::IntervalDayTime | Type::IntervalYearMonth => return refuse("cast it"),
        };
        Ok(Field::new(id, &column.name, not_null.iter().any(|other| other == path), kind))
    }
}

/// Siblings are numbered before their children, as catalogs do when they create a table.
fn fields_of(
    columns: &[Column],
    path: &[usize],
    not_null: &[Vec<usize>],
    last_id: &mut i32,
) -> Result<Vec<Field>> {
    let first = *last_id + 1;
    *last_id += columns.len() as i32;
    let field =
        |(at, column)| Field::with_id(first + at as i32, column, &[path, &[at]].concat(), not_null, last_id);
    columns.iter().enumerate().map(field).collect()
}

impl Kind {
    /// The SQL type that it is read as.
    pub fn sql(&self) -> Result<Type> {
        Ok(match self {
            Kind::Boolean => Type::Boolean,
            Kind::Int => Type::Int,
            Kind::Long => Type::BigInt,
            Kind::Float => Type::Float,
            Kind::Double => Type::Double,
            Kind::Decimal(precision, scale) => Type::Decimal(*precision, *scale),
            Kind::Date => Type::Date,
            Kind::Time => Type::Time(3),
            Kind::Timestamp => Type::Timestamp(6),
            Kind::TimestampTz => Type::TimestampLtz(6),
            Kind::TimestampNs => Type::Timestamp(9),
            Kind::TimestampTzNs => Type::TimestampLtz(9),
            Kind::String => Type::String,
            Kind::Uuid | Kind::Fixed(_) | Kind::Binary => Type::Bytes,
            Kind::Struct(fields) => Type::Row(columns_of(fields)?),
            Kind::List(element) => Type::Array(element.kind.sql()?.into()),
            Kind::Map(key, value) => Type::Map(key.kind.sql()?.into(), value.kind.sql()?.into()),
            Kind::Other(name) => {
                return Err(Error::unsupported(format!("Iceberg's type {name} is not supported"))
                    .with_remedy("declare the table by hand, without that column"));
            }
        })
    }

    /// The fields directly in it.
    pub fn children(&self) -> Vec<&Field> {
        match self {
            Kind::Struct(fields) => fields.iter().collect(),
            Kind::List(element) => vec![element],
            Kind::Map(key, value) => vec![key, value],
            _ => Vec::new(),
        }
    }

    pub fn is_nested(&self) -> bool {
        matches!(self, Kind::Struct(_) | Kind::List(_) | Kind::Map(..))
    }

    fn named(name: &str) -> Kind {
        let inside = |open: &str, close: char| name.strip_prefix(open)?.strip_suffix(close);
        let decimal = || {
            let (precision, scale) = inside("decimal(", ')')?.split_once(',')?;
            let (precision, scale) = (precision.trim().parse().ok()?, scale.trim().parse().ok()?);
            ((1..=38).contains(&precision) && scale <= precision).then_some(Kind::Decimal(precision, scale))
        };
        let fixed = || inside("fixed[", ']')?.trim().parse().ok().map(Kind::Fixed);
        let plain = PLAIN.into_iter().find(|plain| plain.0 == name).map(|plain| plain.1);
        plain.or_else(decimal).or_else(fixed).unwrap_or_else(|| Kind::Other(name.into()))
    }
}

fn columns_of(fields: &[Field]) -> Result<Vec<Column>> {
    let column = |field: &Field| match field.kind.sql() {
        Ok(ty) => Ok(Column::new(&field.name, ty)),
        Err(error) => Err(error.at(format!("`{}`", field.name))),
    };
    fields.iter().map(column).collect()
}

impl std::fmt::Display for Kind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Kind::Decimal(precision, scale) => write!(f, "decimal({precision}, {scale})"),
            Kind::Fixed(length) => write!(f, "fixed[{length}]"),
            Kind::Other(name) => f.write_str(name),
            Kind::List(element) => write!(f, "list<{}>", element.kind),
            Kind::Map(key, value) => write!(f, "map<{}, {}>", key.kind, value.kind),
            Kind::Struct(fields) => {
                let fields: Vec<_> = fields.iter().map(|one| format!("{}: {}", one.name, one.kind)).collect();
                write!(f, "struct<{}>", fields.join(", "))
            }
            plain => f.write_str(PLAIN.iter().find(|one| one.1 == *plain).map_or("", |one| one.0)),
        }
    }
}

impl TryFrom<Json> for Kind {
    type Error = String;

    fn try_from(json: Json) -> Result<Self, String> {
        if let Json::String(name) = &json {
            return Ok(Kind::named(name));
        }
        let part = |name: &str| -> Result<Box<Field>, String> {
            let id = json[format!("{name}-id")].as_i64().and_then(|id| i32::try_from(id).ok());
            let id = id.ok_or_else(|| format!("a type lacks its {name}-id"))?;
            let required = name == "key" || json[format!("{name}-required")] == true;
            Ok(Field::new(id, name, required, json[name].clone().try_into()?).into())
        };
        match json["type"].as_str() {
            Some("struct") => {
                Vec::deserialize(&json["fields"]).map(Kind::Struct).map_err(|why| why.to_string())
            }
            Some("list") => Ok(Kind::List(part("element")?)),
            Some("map") => Ok(Kind::Map(part("key")?, part("value")?)),
            _ => Err(format!("{json} is not a type")),
        }
    }
}

impl From<Kind> for Json {
    fn from(kind: Kind) -> Json {
        match kind {
            Kind::Struct(fields) => json!({"type": "struct", "fields": fields}),
            Kind::List(item) => {
                json!({"type": "list", "element-id": item.id, "element": item.kind, "element-required": item.required})
            }
            Kind::Map(key, value) => json!({
                "type": "map", "key-id": key.id, "key": key.kind,
                "value-id": value.id, "value": value.kind, "value-required": value.required,
            }),
            plain => plain.to_string().into(),
        }
    }
}

/// One version of a table's columns.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Schema {
    #[serde(rename = "schema-id", default)]
    pub id: i32,
    pub fields: Vec<Field>,
    /// The primary key.
    #[serde(rename = "identifier-field-ids", default, skip_serializing_if = "Vec::is_empty")]
    pub identifier_ids: Vec<i32>,
    #[serde(flatten)]
    unknown: Unknown,
}

impl Schema {
    pub fn new(id: i32, fields: Vec<Field>, identifier_ids: Vec<i32>) -> Self {
        Schema { id, fields, identifier_ids, unknown: Unknown::from_iter([("type".into(), "struct".into())]) }
    }

    /// The schema of a new table.
    pub fn of(table: &TableInfo) -> Result<Self> {
        let mut schema =
            Schema::new(0, fields_of(&table.columns, &[], &table.not_null(), &mut 0)?, Vec::new());
        schema.set_key(&table.primary_key)?;
        Ok(schema)
    }

    /// Makes the columns at these positions the identifier fields, which are required.
    pub fn set_key(&mut self, key: &[usize]) -> Result<()> {
        self.identifier_ids.clear();
        for at in key {
            let field = &mut self.fields[*at];
            if field.kind.is_nested() || matches!(field.kind, Kind::Float | Kind::Double) {
                return Err(Error::configuration(format!(
                    "`{}` is {}, which Iceberg does not allow in a primary key",
                    field.name, field.kind
                ))
                .with_remedy("choose other columns"));
            }
            field.required = true;
            self.identifier_ids.push(field.id);
        }
        Ok(())
    }

    pub fn columns(&self) -> Result<Vec<Column>> {
        columns_of(&self.fields)
    }

    pub fn column(&self, name: &str) -> Option<&Field> {
        self.fields.iter().find(|field| field.name == name)
    }

    /// The field with this id, at any depth.
    pub fn field(&self, id: i32) -> Option<&Field> {
        self.all_fields().find(|field| field.id == id)
    }

    pub fn highest_id(&self) -> i32 {
        self.all_fields().map(|field| field.id).max().unwrap_or(0)
    }

    fn all_fields(&self) -> impl Iterator<Item = &Field> {
        let mut open: Vec<&Field> = self.fields.iter().collect();
        std::iter::from_fn(move || open.pop().inspect(|field| open.extend(field.kind.children())))
    }

    /// The paths of the required fields, as [`TableInfo::not_null`] has them.
    pub fn not_null(&self) -> Vec<Vec<usize>> {
        fn collect(fields: Vec<&Field>, path: &[usize], found: &mut Vec<Vec<usize>>) {
            for (at, field) in fields.into_iter().enumerate() {
                let path = [path, &[at]].concat();
                found.extend(field.required.then(|| path.clone()));
                collect(field.kind.children(), &path, found);
            }
        }
        let mut found = Vec::new();
        collect(self.fields.iter().collect(), &[], &mut found);
        found
    }
}
