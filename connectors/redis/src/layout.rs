//! Where a table's columns are in Redis: the commands, and what each takes from a row.

use flott_connector_base::options::Options;
use flott_dataflow::notices;
use flott_schema::{Error, Result};
use flott_types::Column;
use flott_types::connector::TableInfo;

use crate::client::MODES;

/// Joins the columns of a whole row.
pub const SEPARATOR: u8 = 1;

/// What a key holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holds {
    Text,
    /// A hash with a row in each field.
    Fields,
    /// A hash whose fields and values alternate in the columns.
    Pairs,
    /// A hash that is one row.
    Row,
    Members,
    Scores,
    List,
    Stream,
    /// Nothing that can be read back.
    Other,
}

/// What a row does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It replaces what is at its place, and its retraction removes that.
    Put,
    /// It adds a number, and its retraction subtracts that.
    Count,
    /// It adds an item each time.
    Append,
    /// It cannot be retracted, but may be repeated.
    Apply,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Of a hash, set or sorted set.
    Member,
    Value,
}

#[derive(Clone, Copy, Debug)]
pub struct Command {
    pub name: &'static str,
    pub holds: Holds,
    pub effect: Effect,
    /// What follows the key, both in the command and in the table.
    pub roles: &'static [Role],
}

/// The values of the option `command`.
const COMMANDS: [(&str, Command); 29] = {
    use Effect::{Append, Apply, Count, Put};
    use Holds::{Fields, List, Members, Other, Pairs, Row, Scores, Stream, Text};
    use Role::{Member, Value};
    const fn of(name: &'static str, holds: Holds, effect: Effect, roles: &'static [Role]) -> Command {
        Command { name, holds, effect, roles }
    }
    let (set, hset) = (of("SET", Text, Put, &[Value]), of("HSET", Fields, Put, &[Member, Value]));
    let (sadd, zadd) = (of("SADD", Members, Put, &[Member]), of("ZADD", Scores, Put, &[Value, Member]));
    let (rpush, xadd) = (of("RPUSH", List, Append, &[Value]), of("XADD", Stream, Append, &[]));
    [
        ("set", set),
        ("get", set),
        ("hset", hset),
        ("hget", hset),
        ("hmset", of("HSET", Pairs, Put, &[])),
        ("hgetall", of("HSET", Row, Put, &[])),
        ("sadd", sadd),
        ("sismember", sadd),
        ("smembers", sadd),
        ("zadd", zadd),
        ("zscore", zadd),
        ("lpush", of("LPUSH", List, Append, &[Value])),
        ("rpush", rpush),
        ("lrange", rpush),
        ("xadd", xadd),
        ("xread", xadd),
        ("xrange", xadd),
        ("publish", of("PUBLISH", Other, Append, &[Value])),
        ("pfadd", of("PFADD", Other, Apply, &[Value])),
        ("incrby", of("INCRBY", Text, Count, &[Value])),
        ("decrby", of("DECRBY", Text, Count, &[Value])),
        ("incrbyfloat", of("INCRBYFLOAT", Text, Count, &[Value])),
        ("hincrby", of("HINCRBY", Fields, Count, &[Member, Value])),
        ("hincrbyfloat", of("HINCRBYFLOAT", Fields, Count, &[Member, Value])),
        ("zincrby", of("ZINCRBY", Scores, Count, &[Value, Member])),
        ("del", of("DEL", Other, Apply, &[])),
        ("hdel", of("HDEL", Other, Apply, &[Member])),
        ("srem", of("SREM", Other, Apply, &[Member])),
        ("zrem", of("ZREM", Other, Apply, &[Member])),
    ]
};

/// One word of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    Column(usize),
    Fixed(String),
    /// All columns, between separators.
    Joined,
    /// All columns, as an object.
    Json,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Use {
    Write,
    Read,
}

#[derive(Clone)]
pub struct Layout {
    pub command: Command,
    pub columns: Vec<Column>,
    /// Precedes a key that is a column.
    pub prefix: String,
    pub key: Part,
    /// One for each of the command's roles.
    pub parts: Vec<Part>,
    /// The columns of pairs, of a row's hash or of a stream's entry.
    pub rest: Vec<usize>,
}

impl Layout {
    pub fn new(table: &TableInfo, options: &Options<'_>, purpose: Use) -> Result<Self> {
        let (mut command, mut order) =
            (command(table, options, purpose)?, Vec::from_iter(0..table.columns.len()));
        let is_row =
            options.choice("value.data.structure", &[("column", false), ("row", true)])? == Some(true);
        let whole = options
            .choice("format", &[("json", ())])?
            .map(|()| Part::Json)
            .or(is_row.then_some(Part::Joined));
        let fixed = options.text(if command.holds == Holds::Stream { "stream" } else { "additional-key" });
        let is_keyed_row =
            command.holds == Holds::Row || command.holds == Holds::Text && whole == Some(Part::Json);
        let is_keyed_value = command.holds == if fixed.is_some() { Holds::Fields } else { Holds::Text };
        match table.primary_key[..] {
            // Other tables go by position alone.
            [key] if is_keyed_row || is_keyed_value && options.given("command").is_none() => {
                order[..=key].rotate_right(1)
            }
            [_, _, ..] if is_keyed_row => {
                return Err(Error::configuration(
                    "a key of Redis is one column; join those of the PRIMARY KEY into one with CONCAT",
                ));
            }
            _ => {}
        }
        match command.holds {
            Holds::Scores if fixed.is_some() && order.len() > 1 => order.swap(0, 1),
            Holds::Fields | Holds::Stream => {}
            _ if fixed.is_some() => {
                return Err(options
                    .invalid("additional-key", "left out, unless each row is in one hash or sorted set"));
            }
            Holds::Pairs if order.len() == 3 => command = named("hset"),
            _ => {}
        }
        if whole.is_some()
            && (command.roles.is_empty()
                || command.effect == Effect::Count
                || fixed.is_some() && command.holds == Holds::Scores)
        {
            return Err(Error::configuration("this 'command' cannot store a row as one value")
                .with_remedy("remove 'format' and 'value.data.structure'"));
        }
        let mut unused = order.into_iter();
        let mut next = || unused.next().map(Part::Column).ok_or_else(|| misfit(command, fixed.is_some()));
        let key = fixed.map_or_else(&mut next, |key| Ok(Part::Fixed(key.into())))?;
        let parts = (1..=command.roles.len()).map(|place| match &whole {
            Some(whole) if place == command.roles.len() => Ok(whole.clone()),
            _ => next(),
        });
        let (parts, mut rest) = (parts.collect::<Result<_>>()?, Vec::from_iter(unused));
        match (command.holds, rest.first()) {
            (Holds::Pairs | Holds::Row | Holds::Stream, None) => {
                return Err(misfit(command, fixed.is_some()));
            }
            (Holds::Pairs, _) if rest.len() % 2 == 1 => return Err(misfit(command, false)),
            (Holds::Pairs | Holds::Row | Holds::Stream, _) | (_, None) => {}
            _ if whole.is_some() => rest.clear(),
            _ if purpose == Use::Read => return Err(misfit(command, fixed.is_some())),
            (_, Some(first)) => {
                let (name, why) = (&table.columns[*first].name, misfit(command, fixed.is_some()));
                notices::say(&format!(
                    "table '{}' does not write its columns from '{name}' on: {}",
                    table.name,
                    why.message()
                ));
                rest.clear();
            }
        }
        let prefix = options.text("key.prefix").unwrap_or_default().into();
        Ok(Layout { command, columns: table.columns.clone(), prefix, key, parts, rest })
    }

    pub fn part(&self, role: Role) -> Option<&Part> {
        self.parts.get(self.command.roles.iter().position(|own| *own == role)?)
    }

    /// The columns that go into a part.
    pub fn columns_of(&self, part: &Part) -> Vec<usize> {
        match part {
            Part::Column(at) => vec![*at],
            Part::Fixed(_) => Vec::new(),
            Part::Joined | Part::Json => (0..self.columns.len()).collect(),
        }
    }

    /// The columns that say where a row is, in ascending order.
    pub fn place(&self) -> Vec<usize> {
        let parts = [&self.key].into_iter().chain(self.part(Role::Member));
        let mut place = Vec::from_iter(parts.flat_map(|part| self.columns_of(part)));
        place.extend(self.rest.iter().step_by(2).filter(|_| self.command.holds == Holds::Pairs));
        place.sort_unstable();
        place.dedup();
        place
    }

    /// The columns that are stored outside of JSON.
    pub fn plain_columns(&self) -> impl Iterator<Item = &Column> {
        let parts = self.parts.iter().chain([&self.key]).filter(|part| **part != Part::Json);
        parts
            .flat_map(|part| self.columns_of(part))
            .chain(self.rest.iter().copied())
            .map(|at| &self.columns[at])
    }

    /// For messages.
    pub fn names(&self, columns: &[usize]) -> String {
        Vec::from_iter(columns.iter().map(|at| format!("`{}`", self.columns[*at].name))).join(", ")
    }
}

fn named(name: &str) -> Command {
    COMMANDS.iter().find(|known| known.0 == name).unwrap_or(&COMMANDS[0]).1
}

/// From `command`, or else from Alibaba Cloud's `mode`, or else from what the other options leave possible.
fn command(table: &TableInfo, options: &Options<'_>, purpose: Use) -> Result<Command> {
    if let Some(command) = options.choice("command", &COMMANDS)? {
        return Ok(command);
    }
    let has = |key| options.given(key).is_some();
    let is_row = !has("additional-key") && (purpose == Use::Read || options.flag("flattenHash")?);
    let hash = if is_row { "hgetall" } else { "hset" };
    let types =
        [("STRING", "set"), ("HASHMAP", hash), ("LIST", "lpush"), ("SET", "sadd"), ("SORTEDSET", "zadd")];
    let by_mode =
        if options.choice("mode", &MODES).is_ok() { None } else { options.choice("mode", &types)? };
    Ok(named(match by_mode {
        None | Some("set") if has("additional-key") => "hset",
        Some(name) => name,
        None if has("stream") => "xadd",
        None if has("format") || table.columns.len() == 2 => "set",
        None => {
            return Err(
                options.invalid("command", "one such as 'set' or 'hset', or 'hgetall' for a row as one hash")
            );
        }
    }))
}

fn misfit(command: Command, has_fixed_key: bool) -> Error {
    let columns = match (command.holds, command.roles) {
        (Holds::Fields, _) if has_fixed_key => "the field and the value",
        (Holds::Scores, _) if has_fixed_key => "the member and the score",
        (Holds::Fields, _) => "the key, the field and the value",
        (Holds::Scores, _) => "the key, the score and the member",
        (Holds::Pairs, _) => "the key, and then fields and values in turn",
        (Holds::Row | Holds::Stream, _) => "the key and at least one more",
        (_, []) => "the key alone",
        (_, [Role::Member]) => "the key and the member",
        _ => "the key and the value",
    };
    Error::configuration(format!("the columns for {} are {columns}", command.name))
        .with_remedy("declare these, or store a row as one hash with 'command' = 'hgetall'")
}
