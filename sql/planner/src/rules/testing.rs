//! Binds queries over tables of known sizes, and shows a tree in one line, for the tests of rules.

use std::sync::Arc;

use flott_dataflow::api::{ChangeStream, StreamEnv};
use flott_expr::Expr;
use flott_schema::{Error, Result};
use flott_syntax::{Action, NewObject, Sources, TableDefinition, ast};
use flott_types::connector::{Scan, ScanRequest, TableConnector, TableInfo};
use flott_types::statistics::{ColumnStatistics, Statistics};

use super::rewrite::Rewrite;
use crate::bind::{Binder, last_name};
use crate::exprs::all_of;
use crate::logical::{Op, Rel};
use crate::{Catalog, Object, Planner, PlannerSettings};

/// Each table `t` has the columns `t1`, `t2`, `t3` and the event time `tt`. These are its rows, and the greatest values
/// of its numbers, which start at 1.
const TABLES: [(&str, &str); 5] = [
    ("a", "1000000 1000000 10000 100"),
    ("b", "10000 10000 100 50"),
    ("c", "100 100 10 10"),
    ("d", "4000000 1000000 10000 100"),
    ("e", "40000 10000 100 1000"),
];

struct Sized {
    numbers: Vec<f64>,
    is_bounded: bool,
}

impl Scan for Sized {
    fn is_bounded(&self) -> bool {
        self.is_bounded
    }

    fn build(&self, _env: &StreamEnv, _request: ScanRequest) -> Result<ChangeStream> {
        Err(Error::internal("this table is only planned"))
    }

    fn statistics(&self) -> Option<Statistics> {
        assert!(self.is_bounded, "a stream was asked for its size");
        let column = |most: &f64| {
            let mut column = ColumnStatistics::default();
            column.range = Some((1.0, *most));
            column
        };
        Some(Statistics::new(self.numbers[0], self.numbers[1..].iter().map(column).collect()))
    }

    fn is_rereadable(&self) -> bool {
        true
    }
}

struct Connector {
    is_bounded: bool,
}

impl TableConnector for Connector {
    fn name(&self) -> &'static str {
        "sized"
    }

    fn scan(&self, table: &TableInfo) -> Result<Box<dyn Scan>> {
        let numbers = table.options["size"].split(' ').map(|number| number.parse().unwrap()).collect();
        Ok(Box::new(Sized { numbers, is_bounded: self.is_bounded }))
    }
}

impl Catalog for Vec<TableDefinition> {
    fn find(&self, name: &ast::ObjectName) -> Result<Object<'_>> {
        Ok(Object::Table(self.iter().find(|table| last_name(&table.name) == last_name(name)).unwrap()))
    }

    fn function(&self, _name: &str) -> Option<&'static str> {
        None
    }
}

pub fn with_planner<T>(query: &str, is_batch: bool, work: impl FnOnce(&Planner<'_>, &ast::Query) -> T) -> T {
    let create = |(t, size): (&str, &str)| {
        format!(
            "CREATE TABLE {t} ({t}1 INT, {t}2 INT, {t}3 INT, {t}t TIMESTAMP(3), WATERMARK FOR {t}t AS {t}t)
             WITH ('connector' = 'sized', 'size' = '{size}');"
        )
    };
    let (mut tables, mut found) = (Vec::new(), None);
    for command in Sources::default().commands("test", &(TABLES.map(create).concat() + query)).unwrap() {
        match command.action {
            Action::Create(ref creation) if let NewObject::Table(table) = &creation.object => {
                tables.push(table.clone())
            }
            Action::Query(query) => found = Some(query),
            _ => panic!("expected a query"),
        }
    }
    let settings = PlannerSettings { is_batch, ..PlannerSettings::default() };
    let connectors: [Arc<dyn TableConnector>; 1] = [Arc::new(Connector { is_bounded: is_batch })];
    let planner = Planner { catalog: &tables, connectors: &connectors, settings: &settings };
    work(&planner, &found.unwrap())
}

fn bound(query: &str, is_batch: bool) -> Rel {
    with_planner(query, is_batch, |planner, query| {
        super::decorrelation::remove(Binder::new(planner).result(query).unwrap(), planner.settings).unwrap()
    })
}

pub fn batch(query: &str) -> Rel {
    bound(query, true)
}

pub fn stream(query: &str) -> Rel {
    bound(query, false)
}

/// Filters are in brackets, and projections are left out.
pub fn outline(rel: &Rel) -> String {
    let inputs: Vec<String> = rel.inputs.iter().map(outline).collect();
    let names: Vec<String> =
        rel.inputs.iter().flat_map(|input| &input.fields).map(|field| field.name.clone()).collect();
    let tested = |conditions: &[Expr]| {
        all_of(conditions).map_or(String::new(), |all| format!("[{}]", all.show(&names)))
    };
    match &rel.op {
        Op::Scan(source) => source.info.name.clone(),
        Op::Values(_) => "values".into(),
        Op::Calc { filter, .. } => format!("{}{}", inputs[0], tested(filter)),
        Op::Join { outer, on } => {
            let kind = ["join", "left", "right", "full"][usize::from(outer[0]) + 2 * usize::from(outer[1])];
            let timed = if rel.is_regular_join() { "" } else { "timed " };
            format!("({} {timed}{kind}{} {})", inputs[0], tested(on), inputs[1])
        }
        Op::SemiJoin { kind, on } => format!("({} {kind:?}{} {})", inputs[0], tested(on), inputs[1]),
        Op::Group { .. } => format!("group({})", inputs[0]),
        Op::Rank { .. } => format!("rank({})", inputs[0]),
        Op::Window(_) => format!("window({})", inputs[0]),
        _ => format!("({})", inputs.join(", ")),
    }
}

pub fn apply(rule: Rewrite, rel: &mut Rel) {
    rule.apply("under test", rel, &PlannerSettings { is_batch: rel.is_batch, ..PlannerSettings::default() });
}

/// Each case is a query and its outline after the rules. An empty one says that they change nothing.
#[track_caller]
pub fn check(rules: &[Rewrite], bind: fn(&str) -> Rel, cases: &[(&str, &str)]) {
    let mut report = String::new();
    for (query, wanted) in cases {
        let mut rel = bind(query);
        let before = outline(&rel);
        rules.iter().for_each(|rule| apply(*rule, &mut rel));
        let after = outline(&rel);
        if *wanted != if after == before { "" } else { &after } {
            report += &format!("\n{query}\n  before {before}\n  after  {after}\n  wanted {wanted}");
        }
    }
    assert!(report.is_empty(), "{report}");
}
