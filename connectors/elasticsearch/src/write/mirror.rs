//! Elasticsearch and OpenSearch as the target of a pipeline. Each table is an index, and each row a document.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use flott_connector_base::columns::{Builder, Cells, size_bytes};
use flott_connector_base::mirror::{
    Ddl, Described, Field, Layout, Mirror, MirrorClient, Origin, Prepared, TableName, Traits,
};
use flott_connector_base::options::Options;
use flott_connector_base::retry::{Backoff, Retry, Stop};
use flott_connector_base::write::WriteClient;
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::{Error, ErrorKind, Result};
use flott_types::Type;
use serde_json::{Map, Value, json};
use ureq::http::Method;

use super::bulk::{Bulk, Operation};
use super::index_name::flaw;
use crate::http::{Client, Cluster, Request, path_segment};
use crate::id::write_value;
use crate::options::{GROUPS, json};

const REQUEST_BYTES: usize = 4 << 20;
/// A client keeps the buffer of its last request, so that of a large one is dropped.
const KEPT_BYTES_MAX: usize = 32 << 10;
/// Joins the parts of a key. Within a text, it and the escape are escaped.
const DELIMITER: char = '_';
/// Fields that each document has.
const RESERVED: [&str; 9] =
    ["_id", "_index", "_source", "_type", "_routing", "_version", "_seq_no", "_field_names", "_ignored"];

/// `given` are the options of a table, without its index.
pub fn mirror(given: &BTreeMap<String, String>) -> Result<Arc<dyn Mirror>> {
    let mut options = given.clone();
    options.insert("json.timestamp-format.standard".into(), "ISO-8601".into());
    let cluster = Arc::new(Cluster::new(&Options::declared(&options, GROUPS.into())?)?);
    Ok(Arc::new(Search { options: Arc::new(options), cluster }))
}

#[derive(Clone)]
struct Search {
    options: Arc<BTreeMap<String, String>>,
    cluster: Arc<Cluster>,
}

impl Mirror for Search {
    fn traits(&self) -> Traits {
        Traits {
            interval: Duration::from_millis(20),
            snapshot_rows: 10_000,
            renames_columns: false,
            retypes_keys: false,
            retypes_values: false,
            ..Traits::default()
        }
    }

    fn name(&self, name: &TableName, _is_routed: bool) -> Result<(TableName, String)> {
        let index = name.to_string().to_lowercase();
        match flaw(&index).or(index.contains(['{', '}']).then_some("has a brace")) {
            Some(why) => Err(Error::configuration(format!("the name of the index '{index}' {why}"))
                .with_remedy("give it another with a route")),
            None => Ok((TableName::new("", &index), index)),
        }
    }

    fn stored(&self, field: &Field, _key_parts: usize) -> Result<(Field, Option<&'static str>)> {
        if RESERVED.contains(&&*field.name) || field.name.contains('.') {
            let why = if field.name.contains('.') {
                "would become an object"
            } else {
                "has a name that the server needs"
            };
            return Err(Error::configuration(format!("the column '{}' {why}", field.name))
                .with_remedy("give it another name with a projection"));
        }
        let (ty, native, loss) = match field.ty.clone() {
            ty @ Type::Boolean => (ty, "boolean", None),
            Type::TinyInt | Type::SmallInt | Type::Int | Type::BigInt => (Type::BigInt, "long", None),
            ty @ (Type::Float | Type::Double) => (ty, "double", Some("NaN and infinity")),
            ty @ Type::Decimal(..) => (ty, "double", None),
            ty @ (Type::Date | Type::Timestamp(_) | Type::TimestampLtz(_)) => (ty, "date", None),
            ty @ Type::Bytes => (ty, "binary", None),
            _ => (Type::String, "text", None),
        };
        Ok((Field::new(&field.name, ty, native), loss))
    }

    fn id_form(&self, key: &[Field]) -> Option<String> {
        Some(id_form(key.iter()))
    }

    fn connect(&self, _writer: usize) -> Result<Box<dyn MirrorClient>> {
        Ok(Box::new(Session {
            search: self.clone(),
            client: Client::new(&self.cluster),
            indices: Prepared::default(),
        }))
    }

    fn scan(&self, table: &Layout, each: &mut dyn FnMut(ChangeBatch) -> Result<()>) -> Result<()> {
        let (index, mut client) = (&table.name.table, Client::new(&self.cluster));
        client
            .send(&Request::post(&format!("/{}/_refresh", path_segment(index)), ""))?
            .success(&self.cluster.describe(index))?;
        crate::opensearch().lookup(&table.declared(&self.options, &[("index", index)]))?.load(each)
    }
}

struct Session {
    search: Search,
    client: Client,
    indices: Prepared<Box<dyn WriteClient>>,
}

/// Text is mapped as the server would map it unasked.
fn properties(fields: &[Field]) -> Value {
    let mapping = |field: &Field| match &*field.native {
        "text" => json!({"type": "text", "fields": {"keyword": {"type": "keyword", "ignore_above": 256}}}),
        other => json!({"type": other}),
    };
    Map::from_iter(fields.iter().map(|field| (field.name.clone(), mapping(field)))).into()
}

/// Indices hold it, so its spelling is frozen.
fn id_form<'a>(key: impl Iterator<Item = &'a Field>) -> String {
    let part = |field: &Field| match field.ty {
        Type::Decimal(_, scale) => format!("{} DECIMAL(.., {scale})", field.name),
        ref ty => format!("{} {ty}", field.name),
    };
    Vec::from_iter(key.map(part)).join(", ")
}

/// A field stays in the mapping for ever, and in each document until that is written again.
fn request(name: &TableName, ddl: &Ddl) -> Option<(Method, String, String)> {
    let path = format!("/{}", path_segment(&name.table));
    Some(match ddl {
        Ddl::Create(new) => {
            let key = new.key.iter().filter_map(|name| new.columns.iter().find(|own| own.name == *name));
            let meta = json!({"comment": new.comment, "key": id_form(key)});
            let mappings = json!({"_meta": meta, "properties": properties(&new.columns)});
            (Method::PUT, path, json!({"settings": new.options, "mappings": mappings}).to_string())
        }
        Ddl::Add(field) | Ddl::Retype(field, _) => (
            Method::PUT,
            path + "/_mapping",
            json!({"properties": properties(std::slice::from_ref(field))}).to_string(),
        ),
        Ddl::Rename(..) | Ddl::Drop(_) => return None,
        Ddl::DropTable => (Method::DELETE, path, String::new()),
    })
}

fn with_ids(table: &Layout, rows: &ChangeBatch) -> Result<ChangeBatch> {
    let cells = |at: &usize| Cells::new(&table.columns[*at].ty, &rows.columns()[*at]);
    let (mut key, mut ids, mut id) = (
        table.key.iter().map(cells).collect::<Result<Vec<_>>>()?,
        Builder::new(&Type::String),
        String::new(),
    );
    for row in 0..rows.len() {
        id.clear();
        for part in &mut key {
            match part.ty {
                Type::String if table.key.len() > 1 => {
                    id += &part.text(row).replace('\\', "\\\\").replace(DELIMITER, "\\_")
                }
                // The source takes -0 for the same key.
                Type::Float | Type::Double if part.float(row) == 0.0 => id += "0.0",
                Type::Bytes => part.write(row, 'T', &mut id),
                _ => write_value(part, row, &mut id),
            }
            id.push(DELIMITER);
        }
        ids.text(&id[..id.len() - 1]);
    }
    ChangeBatch::new(rows.len(), [rows.columns(), &[ids.finish()?]].concat())?
        .with_kinds(rows.kinds().clone())
}

impl MirrorClient for Session {
    fn describe(&mut self, name: &TableName) -> Result<Option<Described>> {
        let answer = self.client.send(&Request::get(&format!("/{}/_mapping", path_segment(&name.table))))?;
        if answer.status == 404 {
            return Ok(None);
        }
        let indices: BTreeMap<String, Value> = answer.parsed(&self.search.cluster.describe(&name.table))?;
        let mappings = indices.into_values().next_back().unwrap_or_default()["mappings"].take();
        let field = |(name, mapping): (&String, &Value)| {
            let native = mapping["type"].as_str().unwrap_or("object");
            let ty = match native {
                "text" | "keyword" | "wildcard" => Type::String,
                "long" => Type::BigInt,
                "double" => Type::Double,
                "boolean" => Type::Boolean,
                "date" => Type::Timestamp(6),
                _ => Type::Bytes,
            };
            Field::new(name, ty, native)
        };
        Ok(Some(Described {
            columns: mappings["properties"].as_object().into_iter().flatten().map(field).collect(),
            keys: vec![Vec::new()],
            comment: mappings["_meta"]["comment"].as_str().unwrap_or_default().into(),
            id_form: mappings["_meta"]["key"].as_str().map(String::from),
        }))
    }

    fn statement(&mut self, name: &TableName, ddl: &Ddl) -> Result<String> {
        Ok(request(name, ddl)
            .map(|(method, path, body)| format!("{method} {path} {body}"))
            .unwrap_or_default())
    }

    fn alter(&mut self, name: &TableName, ddl: &Ddl) -> Result<()> {
        let Some((method, path, body)) = request(name, ddl) else { return Ok(()) };
        let answer = self.client.send_once(&Request { method, ..Request::post(&path, &body) })?;
        answer.success(&self.search.cluster.describe(&name.table)).map(drop)
    }

    fn write(&mut self, table: &Arc<Layout>, rows: &ChangeBatch, _origin: Origin) -> Result<()> {
        let Session { search, client, indices } = self;
        let bulk = indices.get(table, || {
            let options = Options::declared(&search.options, GROUPS.into())?;
            let bulk = Bulk {
                cluster: search.cluster.clone(),
                index: table.name.table.clone(),
                is_dynamic: false,
                document_type: "_doc".into(),
                expects_version_6: false,
                operation: Operation::Replace,
                columns: table.columns.clone(),
                json: json(&options, &table.columns)?,
                max_bytes: Arc::new(AtomicUsize::new(REQUEST_BYTES)),
            };
            bulk.connect_with(client.clone())
        })?;
        let (mut unsent, mut backoff) = (with_ids(table, rows)?, Backoff::new(Retry::default()));
        // A busy server rejects single documents.
        while let mut refused = bulk.write(&unsent)?
            && !refused.is_empty()
        {
            unsent = unsent.take(refused.iter().map(|one| one.row).collect())?;
            let worst = refused.iter().position(|one| one.error.kind() != ErrorKind::Io).unwrap_or(0);
            backoff.wait(refused.swap_remove(worst).error, &Stop::default())?;
        }
        if size_bytes(rows) > KEPT_BYTES_MAX {
            indices.forget(&table.name);
        }
        Ok(())
    }
}
