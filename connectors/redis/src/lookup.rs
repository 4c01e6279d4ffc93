//! Lookups: one `MGET` or one pipeline for a batch of keys.

use std::sync::Arc;

use flott_connector_base::columns::{Cells, Rows, pruned};
use flott_connector_base::options::Options;
use flott_connectors::bad_record::excerpt;
use flott_dataflow::columnar::{ChangeBatch, RowKind};
use flott_schema::{Error, ErrorKind, Result};
use flott_types::connector::TableInfo;
use flott_types::lookup::{Found, KeyLookup, LookupClient};
use flott_types::{Column, Type};
use redis::Value;

use crate::client::{Client, Pipeline, Server, unexpected};
use crate::layout::{Holds, Layout, Part, Role, SEPARATOR, Use};
use crate::values::{Codec, utf8};

#[derive(Clone)]
pub struct RedisLookup {
    server: Arc<Server>,
    layout: Layout,
    codec: Codec,
    /// The columns whose values the join gives.
    given: Vec<usize>,
    /// The positions in `given` of the key and the member. Without a member, the whole collection is read.
    key: Option<usize>,
    member: Option<usize>,
    /// With the type `NULL` for what is not decoded.
    decoded: Vec<Column>,
}

impl RedisLookup {
    pub fn new(
        table: &TableInfo,
        options: &Options<'_>,
        given: &[usize],
        needed: &[Vec<usize>],
    ) -> Result<Self> {
        let layout = Layout::new(table, options, Use::Read)?;
        if matches!(layout.command.holds, Holds::Pairs | Holds::Stream | Holds::Other) {
            return Err(Error::configuration("this table cannot be looked up").with_remedy(
                "set 'command' to 'get', 'hget', 'hgetall', 'sismember', 'zscore' or 'lrange'",
            ));
        }
        let position = |part: &Part| given.iter().position(|at| *part == Part::Column(*at));
        let (key, member) = (position(&layout.key), layout.part(Role::Member).and_then(position));
        if key.is_none() && (member.is_none() || matches!(layout.key, Part::Column(_))) {
            let wanted = match layout.key {
                Part::Column(at) => layout.names(&[at]),
                _ => layout.names(&layout.place()),
            };
            return Err(Error::configuration("Redis finds rows only by their key")
                .with_remedy(format!("add an equality with {wanted} to the join")));
        }
        // The planner would count on one row for each key.
        let finds_many = member.is_none() && !matches!(layout.command.holds, Holds::Text | Holds::Row);
        if finds_many && matches!(layout.key, Part::Column(at) if table.primary_key == [at]) {
            return Err(Error::configuration(format!(
                "the join finds several rows for each {}",
                layout.names(&table.primary_key)
            ))
            .with_remedy("remove the table's PRIMARY KEY, or also join on the field or member"));
        }
        let mut decoded = pruned(&table.columns, needed);
        key.into_iter().chain(member).for_each(|at| decoded[given[at]].ty = Type::Null);
        let (server, codec) = (Arc::new(Server::new(options)?), Codec::new(options, layout.plain_columns())?);
        Ok(RedisLookup { server, layout, codec, given: given.into(), key, member, decoded })
    }

    /// The key in Redis of one row of the join.
    fn spell_key(&mut self, given: &mut [Cells], row: usize, key: &mut Vec<u8>) {
        key.clear();
        match (&self.layout.key, self.key) {
            (Part::Fixed(text), _) => key.extend_from_slice(text.as_bytes()),
            (_, at) => {
                key.extend_from_slice(self.layout.prefix.as_bytes());
                key.extend_from_slice(self.codec.encode(&mut given[at.unwrap_or(0)], row));
            }
        }
    }

    /// Adds the command for one row of the join.
    fn ask(&mut self, key: &[u8], given: &mut [Cells], row: usize, out: &mut Pipeline) {
        let Layout { command, columns, rest, .. } = &self.layout;
        match (command.holds, self.member.map(|at| self.codec.encode(&mut given[at], row))) {
            (Holds::Fields, Some(field)) => out.command("HGET", key, 1).word(field),
            (Holds::Members, Some(member)) => out.command("SISMEMBER", key, 1).word(member),
            (Holds::Scores, Some(member)) => out.command("ZSCORE", key, 1).word(member),
            (Holds::Fields, None) => out.command("HGETALL", key, 0),
            (Holds::Members, None) => out.command("SMEMBERS", key, 0),
            (Holds::Scores, None) => out.command("ZRANGE", key, 3).word(b"0").word(b"-1").word(b"WITHSCORES"),
            (Holds::List, _) => out.command("LRANGE", key, 2).word(b"0").word(b"-1"),
            (Holds::Row, _) => {
                let start = out.command("HMGET", key, rest.len());
                rest.iter().fold(start, |out, at| out.word(columns[*at].name.as_bytes()))
            }
            _ => out.command("GET", key, 0),
        };
    }

    /// Appends the rows of one answer.
    fn decode(&mut self, answer: &Value, rows: &mut Rows) -> Result<(), String> {
        let holds = self.layout.command.holds;
        match answer {
            Value::Nil | Value::Int(0) => Ok(()),
            Value::Int(_) => self.row(&[], rows),
            Value::BulkString(_) => self.row(&[(Role::Value, answer)], rows),
            Value::Array(values) if holds == Holds::Row => {
                if values.iter().any(|value| *value != Value::Nil) {
                    for (at, value) in self.layout.rest.iter().zip(values) {
                        if let Value::BulkString(bytes) = value {
                            column(&mut self.codec, bytes, *at, rows)?;
                        }
                    }
                    rows.close(RowKind::Insert);
                }
                Ok(())
            }
            Value::Array(items) => match self.layout.command.roles {
                [role] => items.iter().try_for_each(|item| self.row(&[(*role, item)], rows)),
                _ => items.as_chunks().0.iter().try_for_each(|[member, value]| {
                    self.row(&[(Role::Member, member), (Role::Value, value)], rows)
                }),
            },
            _ => Err(unexpected("a lookup").message().into()),
        }
    }

    fn row(&mut self, words: &[(Role, &Value)], rows: &mut Rows) -> Result<(), String> {
        // A word with the whole row repeats the others.
        let whole = words
            .iter()
            .position(|(role, _)| matches!(self.layout.part(*role), Some(Part::Joined | Part::Json)));
        for (role, word) in whole.map_or(words, |at| &words[at..=at]) {
            let Value::BulkString(bytes) = word else { return Err(unexpected("a lookup").message().into()) };
            match self.layout.part(*role) {
                // Redis 7.0 writes the score 19.99 as 19.989999999999998.
                Some(Part::Column(at))
                    if (self.layout.command.holds, *role) == (Holds::Scores, Role::Value)
                        && matches!(self.decoded[*at].ty, Type::Decimal(..))
                        && let Ok(score) = utf8(bytes)?.parse::<f64>() =>
                {
                    column(&mut self.codec, score.to_string().as_bytes(), *at, rows)?
                }
                Some(Part::Column(at)) => column(&mut self.codec, bytes, *at, rows)?,
                Some(Part::Json) => return self.codec.json.decode(utf8(bytes)?, rows),
                _ => {
                    for (at, text) in
                        bytes.split(|byte| *byte == SEPARATOR).take(self.decoded.len()).enumerate()
                    {
                        if text != b"null" || self.decoded[at].ty == Type::String {
                            column(&mut self.codec, text, at, rows)?;
                        }
                    }
                }
            }
        }
        rows.close(RowKind::Insert);
        Ok(())
    }

    /// Gives the rows their keys, and drops those that differ in another column of the join.
    fn complete(&self, mut rows: Rows, mut owners: Vec<u32>, keys: &ChangeBatch) -> Result<Found> {
        let (mut columns, own_keys) = (rows.finish()?.columns, keys.take(owners.clone())?);
        let mut kept = Vec::from_iter(0..owners.len());
        for (at, (column, wanted)) in self.given.iter().zip(own_keys.columns()).enumerate() {
            let found = std::mem::replace(&mut columns[*column], wanted.clone());
            if ![self.key, self.member].contains(&Some(at)) {
                let both = Cells::new(
                    &self.layout.columns[*column].ty,
                    &arrow_select::concat::concat(&[&found, wanted])?,
                )?;
                kept.retain(|row| both.are_equal(*row, owners.len() + row));
            }
        }
        let mut rows = ChangeBatch::new(owners.len(), columns)?;
        if kept.len() < owners.len() {
            owners = kept.iter().map(|row| owners[*row]).collect();
            rows = rows.take(kept.into_iter().map(|row| row as u32).collect())?;
        }
        Ok(Found { rows, keys: owners })
    }
}

fn column(codec: &mut Codec, bytes: &[u8], at: usize, rows: &mut Rows) -> Result<(), String> {
    codec.decode(bytes, &mut rows.row.children[at]).map_err(|why| format!("`{}`: {why}", rows.row.names[at]))
}

impl KeyLookup for RedisLookup {
    fn connect(&self) -> Result<Box<dyn LookupClient>> {
        let client = Client::connect(self.server.clone(), None)?;
        Ok(Box::new(Fetcher {
            pipeline: Pipeline::new(client.is_cluster()),
            client,
            lookup: self.clone(),
            key: Vec::new(),
        }))
    }
}

struct Fetcher {
    client: Client,
    pipeline: Pipeline,
    lookup: RedisLookup,
    key: Vec<u8>,
}

impl Fetcher {
    /// The answer to one command with the keys of these rows, which are not none.
    fn ask_at_once(&mut self, name: &str, given: &mut [Cells], rows: &[usize]) -> Result<Value> {
        self.pipeline.truncate(0);
        for (done, row) in rows.iter().enumerate() {
            self.lookup.spell_key(given, *row, &mut self.key);
            if done == 0 {
                self.pipeline.command(name, &self.key, rows.len() - 1)
            } else {
                self.pipeline.word(&self.key)
            };
        }
        self.client.run_all(&self.pipeline)?.pop().ok_or_else(|| unexpected(name))
    }

    /// `None` if a key seems to be of another type, which `MGET` takes for missing.
    fn strings(&mut self, given: &mut [Cells], count: usize) -> Result<Option<Vec<Value>>> {
        let values = self.ask_at_once("MGET", given, &Vec::from_iter(0..count))?.into_sequence();
        let values = values.ok().filter(|values| values.len() == count).ok_or_else(|| unexpected("MGET"))?;
        let missing = Vec::from_iter((0..count).filter(|row| values[*row] == Value::Nil));
        Ok((missing.is_empty() || self.ask_at_once("EXISTS", given, &missing)? == Value::Int(0))
            .then_some(values))
    }

    fn answers(&mut self, given: &mut [Cells], count: usize) -> Result<Vec<Result<Value>>> {
        if self.lookup.layout.command.holds == Holds::Text
            && !self.client.is_cluster()
            && count > 1
            && let Some(values) = self.strings(given, count)?
        {
            return Ok(values.into_iter().map(Ok).collect());
        }
        self.pipeline.truncate(0);
        for row in 0..count {
            self.lookup.spell_key(given, row, &mut self.key);
            self.lookup.ask(&self.key, given, row, &mut self.pipeline);
        }
        self.client.run(&self.pipeline)
    }
}

impl LookupClient for Fetcher {
    fn fetch(&mut self, keys: &ChangeBatch) -> Result<Found> {
        let types = self.lookup.given.iter().map(|at| &self.lookup.layout.columns[*at].ty);
        let mut given =
            types.zip(keys.columns()).map(|(ty, array)| Cells::new(ty, array)).collect::<Result<Vec<_>>>()?;
        let (mut rows, mut owners) = (Rows::new(&self.lookup.decoded), Vec::with_capacity(keys.len()));
        for (row, answer) in self.answers(&mut given, keys.len())?.into_iter().enumerate() {
            match answer.and_then(|answer| self.lookup.decode(&answer, &mut rows).map_err(Error::bad_input)) {
                Ok(()) => owners.resize(rows.len(), row as u32),
                Err(error) if error.kind() == ErrorKind::BadInput => {
                    self.lookup.spell_key(&mut given, row, &mut self.key);
                    return Err(Error::bad_input(format!(
                        "the key {} does not fit the table: {}",
                        excerpt(&self.key),
                        error.message()
                    )));
                }
                Err(error) => return Err(error),
            }
        }
        self.lookup.complete(rows, owners, keys)
    }
}
