//! A declared table, and what its names mean on the server.

use std::sync::Arc;

use flott_connector_base::options::{Options, check_metadata};
use flott_connector_base::retry::Retry;
use flott_dataflow::key::stable_hash;
use flott_schema::nearest::{edit_distance, nearest};
use flott_schema::{Error, Result};
use flott_types::Column;
use flott_types::connector::TableInfo;

use crate::{Connection, Driver, Field, Relation, Server, Url};

#[derive(Clone)]
pub struct Table {
    pub server: Arc<dyn Server>,
    pub columns: Vec<Column>,
    pub retry: Retry,
    /// As written.
    name: String,
    /// What is read in place of the table, without brackets.
    query: Option<String>,
    place: String,
    /// Equal for tables that one connection can write.
    pub login: String,
}

/// What a scan or lookup reads.
pub struct Source {
    /// With the alias `t`.
    pub from: String,
    pub relation: Relation,
}

impl Table {
    pub fn new(info: &TableInfo, options: &Options<'_>, driver: &dyn Driver, url: &Url) -> Result<Self> {
        check_metadata(info, &[])?;
        let name = match options.text("scan.query") {
            Some(_) => options.text("table-name").unwrap_or(&info.name),
            None => options.required("table-name")?,
        };
        let within = name.strip_prefix(&format!("{}.", url.database));
        let name =
            within.filter(|rest| split_name(rest).is_some_and(|parts| parts.len() == 2)).unwrap_or(name);
        // Scripts for PostgreSQL put `(SELECT ..) alias` here.
        let inner = name.trim().strip_prefix('(').and_then(|rest| rest.rsplit_once(')')).map(|parts| parts.0);
        let inner = inner.filter(|query| query.to_ascii_lowercase().contains("select"));
        let query =
            options.text("scan.query").or(inner).map(|query| query.trim().trim_end_matches(';').into());
        if name.contains('\0') || info.columns.iter().any(|column| column.name.contains('\0')) {
            return Err(Error::configuration("no table or column of a database has NUL in its name"));
        }
        let (server, place) = (driver.server(url, info.zone_id())?, url.place());
        Ok(Table {
            server,
            columns: info.columns.clone(),
            retry: retry(options)?,
            name: name.into(),
            query,
            login: format!(
                "{} {place} {:?} {:?} {:x}",
                url.scheme,
                url.user,
                info.zone_id(),
                stable_hash(&(&url.mode, &url.parameters)) as u16
            ),
            place,
        })
    }

    pub fn describe(&self) -> String {
        format!("table '{}' at {}", self.name, self.place)
    }

    pub fn relation(&self, connection: &mut dyn Connection) -> Result<Relation> {
        find(connection, &self.name)?.ok_or_else(|| {
            let tables = connection.tables().unwrap_or_default();
            let short = |name: &str| name.rsplit('.').next().unwrap_or_default().to_string();
            let shorts: Vec<String> = tables.iter().map(|name| short(name)).collect();
            let near = misspelt(&short(&self.name), shorts.iter().map(String::as_str));
            let near = near.and_then(|near| tables.iter().find(|name| short(name) == near));
            let hint = near.map_or(String::new(), |name| format!(", perhaps to '{name}'"));
            Error::configuration(format!(
                "{} does not exist, or its user has no right to see it",
                self.describe()
            ))
            .with_remedy(format!("create it, or correct 'table-name'{hint}"))
        })
    }

    pub fn source(&self, connection: &mut dyn Connection) -> Result<Source> {
        let Some(query) = &self.query else {
            let relation = self.relation(connection)?;
            return Ok(Source {
                from: format!("{} t", quoted(connection, &relation.schema, &relation.name)),
                relation,
            });
        };
        // The line break ends a comment.
        let from = format!("({query}\n) t");
        let relation = Relation { columns: connection.columns(&from)?, is_view: true, ..Relation::default() };
        Ok(Source { from, relation })
    }

    /// The position on the server of the column with this name: the same name, or else the only one in another case.
    pub fn position(&self, relation: &Relation, name: &str) -> Result<usize> {
        let names = || relation.columns.iter().map(|column| column.name.as_str());
        let find = |name: &str| {
            let lower = name.to_lowercase();
            let mut alike = names().enumerate().filter(|other| other.1.to_lowercase() == lower);
            let only = alike.next().filter(|_| alike.next().is_none()).map(|found| found.0);
            names()
                .position(|other| other == name)
                .or(only)
                .or_else(|| names().position(|other| other == lower))
        };
        // Flink takes the columns of a query by position.
        let is_by_position = relation.name.is_empty()
            && relation.columns.len() == self.columns.len()
            && self.columns.iter().any(|column| find(&column.name).is_none());
        let declared = self.columns.iter().position(|column| is_by_position && column.name == name);
        declared.or_else(|| find(name)).ok_or_else(|| {
            let is_declared =
                |other: &str| self.columns.iter().any(|column| column.name.eq_ignore_ascii_case(other));
            let near = misspelt(name, names().filter(|other| !is_declared(other)));
            let hint = near.map_or(String::new(), |near| format!(", perhaps to '{near}'"));
            Error::configuration(format!("{} has no column '{name}'", self.describe()))
                .with_remedy(format!("add it there, or correct the declaration{hint}"))
        })
    }

    pub fn field(&self, relation: &Relation, column: &Column) -> Result<Field> {
        let found = &relation.columns[self.position(relation, &column.name)?];
        Ok(Field { column: found.clone(), ty: column.ty.clone() })
    }
}

/// The name that `name` may be a slip for. It may as well have been dropped, so most of it must agree.
fn misspelt<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let limit = (name.chars().count().saturating_sub(1) / 2).min(2);
    nearest(name, known).filter(|near| edit_distance(name, near) <= limit)
}

pub fn retry(options: &Options<'_>) -> Result<Retry> {
    let patience = options.duration("connection.max-retry-timeout")?.unwrap_or_default();
    Ok(Retry { patience, ..Retry::default() })
}

pub fn quoted(connection: &dyn Connection, schema: &str, name: &str) -> String {
    format!("{}.{}", connection.quote_name(schema), connection.quote_name(name))
}

/// Tries the name as SQL reads it, and then as it stands, since a table may have a dot or quotes in its name.
pub fn find(connection: &mut dyn Connection, name: &str) -> Result<Option<Relation>> {
    let parts = split_name(name).unwrap_or_default();
    let mut readings = match &parts[..] {
        [name] => vec![(None, name.as_str())],
        [schema, name] => vec![(Some(schema.as_str()), name.as_str())],
        _ => Vec::new(),
    };
    readings.extend(name.split_once('.').map(|(schema, name)| (Some(schema), name)));
    readings.push((None, name));
    readings.dedup();
    readings.into_iter().find_map(|(schema, name)| connection.table(schema, name).transpose()).transpose()
}

/// The parts between dots, each bare or in double quotes or backticks.
pub fn split_name(name: &str) -> Option<Vec<String>> {
    let (mut parts, mut chars) = (Vec::new(), name.trim().chars().peekable());
    loop {
        let mut part = String::new();
        match chars.next_if(|c| ['"', '`'].contains(c)) {
            Some(quote) => loop {
                match chars.next()? {
                    c if c == quote && chars.next_if_eq(&quote).is_none() => break,
                    c => part.push(c),
                }
            },
            None => part.extend(std::iter::from_fn(|| chars.next_if(|c| *c != '.'))),
        }
        parts.push(part);
        match chars.next() {
            Some('.') => {}
            other => return other.is_none().then_some(parts),
        }
    }
}
