//! What the planner learns of the sink: the changes that it wants, and its exchange.

use std::sync::Arc;

use flott_connector_base::options::{Node, Options};
use flott_connector_base::write::{Buffering, UpsertSink};
use flott_dataflow::api::ChangeStream;
use flott_dataflow::columnar::KeyColumn;
use flott_dataflow::notices;
use flott_schema::{Error, Result};
use flott_types::connector::{Changelog, Delivery, TableInfo, Write};

use super::encode::Encoding;
use super::expiry::Expiry;
use super::send::Target;
use crate::client::Server;
use crate::layout::{Effect, Holds, Layout, Part, Use};
use crate::values::Codec;

pub struct RedisWrite {
    sink: UpsertSink,
    /// Rows with the same values here go to one task. Without any, rows stay in theirs.
    exchange: Vec<usize>,
    /// The columns by which rows replace each other.
    place: Vec<usize>,
    /// The columns of each field and its value, if the delete of a row of `hmset` removes them.
    pairs: Vec<[usize; 2]>,
    changelog: Changelog,
    delivery: Delivery,
    expires: bool,
    node: Node,
    notice: Option<String>,
}

impl RedisWrite {
    pub fn new(table: &TableInfo, options: &Options<'_>) -> Result<Self> {
        let encoding = encoding(table, options)?;
        let (layout, command) = (&encoding.layout, encoding.layout.command);
        let (place, name) = (layout.place(), &table.name);
        if let Some(at) = place.iter().find(|at| table.columns[**at].ty.is_nested()) {
            let column = layout.names(&[*at]);
            return Err(Error::configuration(format!(
                "the nested column {column} cannot name a key, field or member"
            ))
            .with_remedy("make it a STRING"));
        }
        let changelog = match command.effect {
            Effect::Count => Changelog::Retract,
            Effect::Append if command.holds == Holds::Stream => Changelog::Append,
            Effect::Put | Effect::Append | Effect::Apply => Changelog::Upsert,
        };
        let repeats = format!("{} is not idempotent", command.name);
        let instead = if command.effect == Effect::Count {
            "let the query sum, and write with 'set', 'hset' or 'zadd'"
        } else {
            "give each row an id by which readers drop repeats"
        };
        let notice = (!encoding.is_idempotent()).then(|| {
            format!("table '{name}' may get a row twice after a failure, since {repeats}; {instead}")
        });
        let guarantees = [("at-least-once", false), ("exactly-once", true), ("none", false)];
        let delivery = match options.choice("sink.delivery-guarantee", &guarantees)? {
            Some(true) if !encoding.is_idempotent() => {
                return Err(Error::configuration(format!(
                    "exactly once is not possible, since {repeats}; {instead}"
                )));
            }
            Some(true) if encoding.replaces() => Delivery::AfterCheckpoint,
            Some(true) => {
                return Err(options.invalid(
                    "sink.delivery-guarantee",
                    "'at-least-once', unless rows replace and delete each other",
                ));
            }
            None if encoding.replaces() && encoding.is_idempotent() => Delivery::AfterCheckpointIfPossible,
            _ if encoding.replaces() => Delivery::Immediate,
            _ => Delivery::Unstated,
        };
        let exchange = match command.effect {
            Effect::Put if command.holds != Holds::Pairs => place.clone(),
            Effect::Put | Effect::Append => layout.columns_of(&layout.key),
            Effect::Count | Effect::Apply => Vec::new(),
        };
        // Where only the last change of a place counts, the others are not sent.
        let key = if encoding.replaces() { place.clone() } else { Vec::new() };
        let place = if command.effect == Effect::Put { place } else { Vec::new() };
        let usual = Buffering::default();
        let buffering = Buffering {
            max_rows: options
                .number("sink.buffer-flush.max-rows", 0, 1 << 20)?
                .filter(|rows| *rows > 0)
                .unwrap_or(usual.max_rows),
            interval: options.duration("sink.buffer-flush.interval")?.unwrap_or(usual.interval),
            ..usual
        };
        let has_pairs = command.holds == Holds::Pairs && !encoding.ignores_deletes;
        let pairs = if has_pairs { layout.rest.as_chunks().0.into() } else { Vec::new() };
        let expires = encoding.expiry.is_some();
        let target = Target {
            server: Arc::new(Server::new(options)?),
            replicas: options.number("sink.wait-replicas", 0, 1000)?.unwrap_or(0),
            encoding,
            name: None,
        };
        let (sink, on_bad_row) =
            (UpsertSink::new(Arc::new(target), table.columns.clone(), key), options.on_bad_row("sink")?);
        let node = Node::new(table, options, "sink")?;
        Ok(RedisWrite {
            sink: UpsertSink { buffering, on_bad_row, ..sink }.fenced(delivery),
            exchange,
            place,
            pairs,
            changelog,
            delivery,
            expires,
            node,
            notice,
        })
    }
}

pub(super) fn encoding(table: &TableInfo, options: &Options<'_>) -> Result<Encoding> {
    let layout = Layout::new(table, options, Use::Write)?;
    let (command, keeps_existing) = (layout.command, options.flag("set.if.absent")?);
    if keeps_existing && (command.effect != Effect::Put || matches!(command.holds, Holds::Pairs | Holds::Row))
    {
        return Err(
            options.invalid("set.if.absent", "'false', unless the 'command' is 'set', 'hset' or 'zadd'")
        );
    }
    if command.holds == Holds::Stream && matches!(&layout.key, Part::Fixed(name) if name.contains(';')) {
        return Err(options.invalid("stream", "one stream for writing"));
    }
    Ok(Encoding {
        codec: Codec::new(options, layout.plain_columns())?,
        expiry: Expiry::new(options, table.zone_id())?
            .filter(|_| !["DEL", "PUBLISH"].contains(&command.name)),
        keeps_existing,
        ignores_deletes: options.flag("ignoreDelete")?,
        max_length: options.number("stream.max-length", 1, i64::MAX)?.map(|length| length.to_string()),
        layout,
    })
}

impl Write for RedisWrite {
    fn changelog(&self) -> Changelog {
        self.changelog
    }

    /// Scripts mostly declare no key, or the key of Redis alone for all fields of its hash.
    fn key(&self) -> Option<Vec<usize>> {
        Some(self.place.clone())
    }

    fn named_values(&self) -> Vec<[usize; 2]> {
        self.pairs.clone()
    }

    /// The fence reaches only the task with the same number. A repeat would bring an expired key back.
    fn needs_repair(&self) -> bool {
        !self.expires
    }

    fn delivery(&self) -> Delivery {
        self.delivery
    }

    fn build(&self, input: ChangeStream, uid: &str) -> Result<()> {
        self.notice.iter().for_each(|notice| notices::say(notice));
        let (sink, name) = (self.sink.clone(), &self.node.name);
        let exchange = Vec::from_iter(self.exchange.iter().map(|at| KeyColumn::Nullable(*at)));
        let sink = if exchange.is_empty() {
            input.sink_to(sink, name)
        } else {
            input.key_by(&exchange).sink_to(sink, name)
        };
        self.node.sink(sink, uid);
        Ok(())
    }
}
