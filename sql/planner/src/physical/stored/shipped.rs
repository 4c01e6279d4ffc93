//! The plan that executors get: the stored one, the options of its tables, and whose state each operator takes.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flott_expr::{Expr, ExprKind};
use flott_schema::{Error, Result};
use flott_syntax::Span;
use flott_table::lookup::MissRetry;
use flott_table::stateful::Inherited;
use flott_types::Column;
use flott_types::connector::{TableConnector, TableInfo};
use serde::{Deserialize, Serialize};

use super::bytes::{damaged, decode, encode};
use super::form::StoredPlan;
use super::tables::Tables;
use crate::letter_scan::LetterConnector;
use crate::lookup::{Hint, LookupTable};
use crate::physical::plan::Plan;
use crate::table::{Sink, Source, of_table};

#[derive(Serialize, Deserialize)]
struct Shipped {
    plan: StoredPlan,
    sources: Vec<ShippedSource>,
    lookups: Vec<ShippedLookup>,
    sinks: Vec<ShippedSink>,
    inherited: BTreeMap<usize, Inherited>,
    #[serde(default)]
    lines: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct Table {
    name: String,
    columns: Vec<Column>,
    metadata: Vec<Column>,
    primary_key: Vec<usize>,
    partitioned_by: Vec<usize>,
    options: BTreeMap<String, String>,
    zone: String,
}

#[derive(Serialize, Deserialize)]
struct ShippedSource {
    table: Table,
    watermark: Option<Expr>,
    watermark_options: BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize)]
struct ShippedLookup {
    table: Table,
    threads: usize,
    timeout_ms: i64,
    /// The delay and the number of retries.
    on_miss: Option<(i64, u32)>,
}

#[derive(Serialize, Deserialize)]
struct ShippedSink {
    /// With the declared key.
    table: Table,
    overwrites: Option<Vec<Option<Expr>>>,
    not_null: Vec<usize>,
}

impl Table {
    fn of(info: &TableInfo) -> Self {
        let TableInfo { name, columns, metadata, primary_key, partitioned_by, options, zone } = info.clone();
        Table { name, columns, metadata, primary_key, partitioned_by, options, zone: zone.name().into() }
    }

    fn open(self, all: &[Arc<dyn TableConnector>]) -> Result<(TableInfo, &Arc<dyn TableConnector>)> {
        let Table { name, columns, metadata, primary_key, partitioned_by, options, zone } = self;
        let wanted = options.get("connector").map_or("", String::as_str);
        let connector = all.iter().find(|connector| connector.name() == wanted).ok_or_else(|| {
            Error::configuration(format!(
                "table '{name}' needs the connector '{wanted}', which this program lacks"
            ))
        })?;
        let zone = zone.parse().map_err(damaged)?;
        Ok((TableInfo { name, columns, metadata, primary_key, partitioned_by, options, zone }, connector))
    }
}

impl ShippedSink {
    fn of(sink: &Sink) -> Self {
        let info = &sink.info;
        let constants = |fixed: &Vec<Option<_>>| {
            let typed = fixed.iter().cloned().zip(&info.partitioned_by);
            typed.map(|(value, at)| Some(Expr::literal(value?, info.columns[*at].ty.clone()))).collect()
        };
        ShippedSink {
            table: Table { primary_key: sink.declared_key.clone(), ..Table::of(info) },
            overwrites: sink.overwrites.as_ref().map(constants),
            not_null: sink.not_null.clone(),
        }
    }

    fn open(self, connectors: &[Arc<dyn TableConnector>]) -> Result<Sink> {
        let value = |constant: Option<Expr>| match constant?.kind {
            ExprKind::Literal(literal) => Some(literal.array().clone()),
            _ => None,
        };
        let (info, connector) = self.table.open(connectors)?;
        let overwrites = self.overwrites.map(|fixed| fixed.into_iter().map(value).collect());
        Ok(Sink { not_null: self.not_null, ..Sink::open(info, &**connector, overwrites, Span::empty())? })
    }
}

impl StoredPlan {
    /// The plan as text, for executors that connect its tables themselves.
    pub fn pack(&self) -> Result<String> {
        Ok(STANDARD.encode(encode(self)?))
    }

    pub fn unpack(text: &str) -> Result<Self> {
        Self::read(&STANDARD.decode(text).map_err(damaged)?)
    }
}

impl Plan {
    /// Whether an operator takes over state that another statement has written.
    pub fn has_edited_state(&self) -> bool {
        self.signatures().into_iter().enumerate().any(|(at, own)| {
            matches!(self.inherited.get(&at), Some(Inherited::State { layout, lineage }) if (layout, lineage) != (&own.0, &own.1))
        })
    }

    /// Makes its operators refuse any state that another statement has written.
    pub fn withdraw_consent(&mut self) {
        self.settings.accepts_changed_query = false;
        self.inherited.clear();
    }

    /// The plan as text for executors. It holds the secrets of its tables.
    pub fn pack(&self) -> Result<String> {
        let (plan, tables) = self.stored();
        let source = |source: &Rc<Source>| ShippedSource {
            table: Table::of(&source.info),
            watermark: source.watermark.clone(),
            watermark_options: source.watermark_options.clone(),
        };
        let lookup = |table: &Rc<LookupTable>| ShippedLookup {
            table: Table::of(&table.info),
            threads: table.hint.threads,
            timeout_ms: table.hint.timeout_ms,
            on_miss: table.hint.on_miss.map(|retry| (retry.delay_ms, retry.retries)),
        };
        Ok(STANDARD.encode(encode(&Shipped {
            plan,
            sources: tables.sources.iter().map(source).collect(),
            lookups: tables.lookups.iter().map(lookup).collect(),
            sinks: self.sinks().map(ShippedSink::of).collect(),
            inherited: self.inherited.clone(),
            lines: self.lines.clone(),
        })?))
    }

    /// The plan that [`pack`](Self::pack) wrote. It asks no catalog and no statistics.
    pub fn unpack(text: &str, connectors: &[Arc<dyn TableConnector>]) -> Result<Plan> {
        let Shipped { plan, sources, lookups, sinks, inherited, lines } =
            decode(&STANDARD.decode(text).map_err(damaged)?)?;
        plan.check()?;
        let connectors = &[connectors, &[Arc::new(LetterConnector) as _]].concat();
        let facts = &plan.tables;
        if [sources.len(), lookups.len(), sinks.len()]
            != [&facts.sources, &facts.lookups, &facts.sinks].map(Vec::len)
        {
            return Err(damaged("it lacks tables"));
        }
        let source = |ShippedSource { table, watermark, watermark_options }| {
            let (info, connector) = table.open(connectors)?;
            let source =
                Source::open(info.clone(), &**connector, watermark, watermark_options, &plan.settings);
            Ok(Rc::new(source.map_err(of_table(&info, Span::empty()))?))
        };
        // A hint's name keeps its table apart from those with other hints.
        let lookup = |(at, ShippedLookup { table, threads, timeout_ms, on_miss }): (usize, _)| {
            let (info, connector) = table.open(connectors)?;
            let on_miss = on_miss.map(|(delay_ms, retries)| MissRetry { delay_ms, retries });
            let hint = Hint { table: at.to_string(), threads, timeout_ms, on_miss, ..Hint::default() };
            Ok(Rc::new(LookupTable { info, connector: connector.clone(), hint, span: Span::empty() }))
        };
        let tables = Tables {
            sources: sources.into_iter().map(source).collect::<Result<_>>()?,
            lookups: lookups.into_iter().enumerate().map(lookup).collect::<Result<_>>()?,
            uses: facts.uses.clone(),
        };
        let sinks = sinks.into_iter().map(|sink| sink.open(connectors)).collect::<Result<_>>()?;
        Ok(Plan { inherited, lines, ..plan.connect(tables, sinks, plan.settings.clone()) })
    }
}
