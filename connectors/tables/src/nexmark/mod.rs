//! `nexmark`: the benchmark's events, with the options of its Flink connector.

mod events;

use std::sync::Arc;

use flott_connectors::lanes::{Lane, Pace};
use flott_connectors::nexmark::{Generator, LAST_EVENT_NUMBER, NexmarkConfig};
use flott_dataflow::api::{ChangeStream, StreamEnv};
use flott_schema::{Error, ErrorKind, Result};
use flott_types::connector::{Scan, ScanRequest, TableConnector, TableInfo};
use flott_types::text::parse_timestamp;
use flott_types::{Column, Type};

use crate::generated::{Fill, Generated};
use crate::options::{Node, OptionSpec, Options, check_metadata};
use flott_formats::columns::pruned;

const OPTIONS: &[OptionSpec] = &[
    OptionSpec::new("events.num", "The table ends after this many events. 0 is no end.").default("0"),
    OptionSpec::new("first-event.rate", "Events per second of event time.").default("10000"),
    OptionSpec::new("next-event.rate", "Must equal `first-event.rate`."),
    OptionSpec::new("rate.limited", "Whether events are emitted no faster than that rate.").default("false"),
    OptionSpec::new("max-emit-speed", "`false` limits the rate too.").default("true"),
    OptionSpec::new("keep-alive", "Only `false`."),
    OptionSpec::new("person.proportion", "The weight of persons among the events.").default("1"),
    OptionSpec::new("auction.proportion", "The weight of auctions.").default("3"),
    OptionSpec::new("bid.proportion", "The weight of bids.").default("46"),
    OptionSpec::new("person.avg-size", "The average bytes of a person.").default("200"),
    OptionSpec::new("auction.avg-size", "The average bytes of an auction.").default("500"),
    OptionSpec::new("bid.avg-size", "The average bytes of a bid.").default("100"),
    OptionSpec::new("bid.hot-ratio.auctions", "All but one in N bids are for a hot auction.").default("2"),
    OptionSpec::new("bid.hot-ratio.bidders", "All but one in N bids have a hot bidder.").default("4"),
    OptionSpec::new("auction.hot-ratio.sellers", "All but one in N auctions have a hot seller.").default("4"),
    OptionSpec::new("seed", "The seed of the random values. Flott's own.").default("0"),
    OptionSpec::new(
        "base-time",
        "The first event's time, as epoch milliseconds or a timestamp. By default, when the scan first \
         starts. Flott's own.",
    ),
    OptionSpec::new("scan.push-down", "`false` generates unread fields too. Flott's own.").default("true"),
    OptionSpec::new("scan.parallelism", "Tasks that generate."),
];

pub struct Nexmark;

struct Table {
    node: Node,
    columns: Vec<Column>,
    config: NexmarkConfig,
    base_time_ms: Option<i64>,
    is_paced: bool,
    skips_fields: bool,
}

impl TableConnector for Nexmark {
    fn name(&self) -> &'static str {
        "nexmark"
    }

    fn options(&self) -> Vec<&'static [OptionSpec]> {
        vec![OPTIONS]
    }

    fn scan(&self, table: &TableInfo) -> Result<Box<dyn Scan>> {
        check_metadata(table, &[])?;
        check_columns(&table.columns)?;
        let options = Options::declared(&table.options, self.options())?;
        let time = |text: &str| text.parse().ok().or_else(|| parse_timestamp(text, 3));
        let base_time_ms = options.parsed("base-time", "epoch milliseconds or a timestamp", time)?;
        let table = Table {
            node: Node::new(table, &options, "scan")?,
            columns: table.columns.clone(),
            config: NexmarkConfig { base_time_ms: base_time_ms.unwrap_or(0), ..config(&options)? },
            base_time_ms,
            is_paced: options.flag("rate.limited")? | (options.boolean("max-emit-speed")? == Some(false)),
            skips_fields: options.flag("scan.push-down")?,
        };
        table.config.validate().map_err(|error| Error::from(error).with_kind(ErrorKind::Configuration))?;
        Ok(Box::new(table))
    }
}

fn config(options: &Options<'_>) -> Result<NexmarkConfig> {
    let usual = NexmarkConfig::default();
    let rate = options.number("first-event.rate", 1, LAST_EVENT_NUMBER)?.unwrap_or(usual.events_per_second);
    if options.number("next-event.rate", 1, LAST_EVENT_NUMBER)?.is_some_and(|next| next != rate) {
        return Err(options.invalid("next-event.rate", "equal to 'first-event.rate': the rate cannot vary"));
    }
    options.choice("keep-alive", &[("false", ())])?;
    let mut config = NexmarkConfig {
        events_per_second: rate,
        event_count: options.number("events.num", 0, LAST_EVENT_NUMBER)?.unwrap_or(0),
        seed: options.number("seed", 0, u64::MAX)?.unwrap_or(0),
        ..usual
    };
    for (key, low, value) in [
        ("person.proportion", 0, &mut config.person_proportion),
        ("auction.proportion", 0, &mut config.auction_proportion),
        ("bid.proportion", 0, &mut config.bid_proportion),
        ("bid.hot-ratio.auctions", 1, &mut config.hot_auction_ratio),
        ("bid.hot-ratio.bidders", 1, &mut config.hot_bidder_ratio),
        ("auction.hot-ratio.sellers", 1, &mut config.hot_seller_ratio),
    ] {
        *value = options.number(key, low, 1_000_000)?.unwrap_or(*value);
    }
    for (key, value) in [
        ("person.avg-size", &mut config.person_average_bytes),
        ("auction.avg-size", &mut config.auction_average_bytes),
        ("bid.avg-size", &mut config.bid_average_bytes),
    ] {
        *value = options.bytes(key)?.map_or(*value, |bytes| bytes.try_into().unwrap_or(u32::MAX));
    }
    Ok(config)
}

/// Columns and fields go by position; their names are free.
fn check_columns(columns: &[Column]) -> Result<()> {
    let row = |names: &str| {
        let ty = |name| match name {
            "dateTime" | "expires" => Type::Timestamp(3),
            "id" | "initialBid" | "reserve" | "seller" | "category" | "auction" | "bidder" | "price" => {
                Type::BigInt
            }
            _ => Type::String,
        };
        Type::Row(names.split(' ').map(|name| Column::new(name, ty(name))).collect())
    };
    let wanted = [
        Column::new("event_type", Type::Int),
        Column::new("person", row("id name emailAddress creditCard city state dateTime extra")),
        Column::new(
            "auction",
            row("id itemName description initialBid reserve dateTime expires seller category extra"),
        ),
        Column::new("bid", row("auction bidder price channel url dateTime extra")),
    ];
    fn fit(given: &[Column], wanted: &[Column]) -> bool {
        given.len() == wanted.len()
            && given.iter().zip(wanted).all(|(given, wanted)| match (&given.ty, &wanted.ty) {
                (Type::Row(given), Type::Row(wanted)) => fit(given, wanted),
                (Type::TimestampLtz(3), Type::Timestamp(3)) => true,
                (given, wanted) => given == wanted,
            })
    }
    if fit(columns, &wanted) {
        return Ok(());
    }
    let wanted = wanted.map(|column| format!("{} {}", column.name, column.ty)).join(", ");
    Err(Error::configuration(format!("a nexmark table must have these columns: {wanted}")))
}

impl Scan for Table {
    fn is_bounded(&self) -> bool {
        self.config.event_count > 0
    }

    fn build(&self, env: &StreamEnv, request: ScanRequest) -> Result<ChangeStream> {
        let columns =
            if self.skips_fields { pruned(&self.columns, &request.needed) } else { self.columns.clone() };
        let (config, base_time_ms) = (self.config.clone(), self.base_time_ms);
        let open = move |lane: &Lane, start_ms| {
            let config = NexmarkConfig { base_time_ms: base_time_ms.unwrap_or(start_ms), ..config.clone() };
            let mut generator = Generator::new(&config, lane.first, lane.step, lane.count)?;
            generator.seek(lane.next())?;
            let period = config.person_proportion + config.auction_proportion + config.bid_proportion;
            let mut events = events::Events::new(&columns, period as usize);
            Ok(Fill(Box::new(move |_, max| events.batch(&mut generator, max))))
        };
        let source = Generated {
            rows: self.is_bounded().then_some(self.config.event_count),
            pace: self
                .is_paced
                .then_some(Pace { per_second: self.config.events_per_second as f64, backlog: None }),
            open: Arc::new(open),
        };
        Ok(self.node.source(env, source, request))
    }
}
