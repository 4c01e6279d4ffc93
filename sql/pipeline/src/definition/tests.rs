//! Files, and helpers for the tests of plans.

use flott_cdc::follow::{SourceColumn, SourceTable};
use flott_connector_base::mirror::Field;
use flott_types::Type;
use proptest::prelude::*;

use super::*;

const HEAD: &str = "source:\n  type: postgres\n  hostname: db\n  username: u\n  tables: shop.\\.*.\\.*\n\
    sink:\n  type: jdbc\n  url: jdbc:postgresql://copy/shop?user=u\n";

fn parsed(text: &str) -> Result<Pipeline> {
    Pipeline::new(&File::parse("p.yaml", text, &|_, value| Ok(value.into()))?)
}

/// From PostgreSQL to PostgreSQL. `more` goes on in the block `sink`.
pub fn pipeline(more: &str) -> Pipeline {
    parsed(&format!("{HEAD}{more}")).unwrap()
}

/// `columns` are like `id integer, note text`. The first is the key.
pub fn table(name: &str, columns: &str) -> SourceTable {
    let column = |(text, id): (&str, u32)| {
        let (name, native) = text.split_once(' ').unwrap();
        let ty = match native {
            "integer" => Type::Int,
            "bigint" => Type::BigInt,
            "numeric(10,2)" => Type::Decimal(10, 2),
            "date" => Type::Date,
            "bytea" => Type::Bytes,
            "timestamp(6) without time zone" => Type::Timestamp(6),
            "timestamp(6) with time zone" => Type::TimestampLtz(6),
            _ => Type::String,
        };
        SourceColumn {
            field: Field::new(name, ty, native),
            id,
            version: 1,
            is_filled: false,
            logged: native.into(),
        }
    };
    let ((schema, name), columns) =
        (name.split_once('.').unwrap(), Vec::from_iter(columns.split(", ").zip(1..).map(column)));
    SourceTable {
        name: TableName::new(schema, name),
        id: 1,
        columns_ever: columns.len() as u32,
        columns,
        key: vec![0],
        ..SourceTable::default()
    }
}

#[test]
fn a_mistake_is_named_with_its_line_and_column() {
    for (from, to, expected) in [
        ("hostname", "hostnam", "p.yaml:3:3: unknown option 'hostnam'; did you mean 'hostname'"),
        ("tables", "table", "p.yaml:5:3: unknown key 'table'; did you mean 'tables'"),
        ("postgres\n", "oracle\n", "p.yaml:2:9: Flott has no such type as 'oracle'"),
        ("  username: u", "  username: u\n  port: high", "p.yaml:5:9: "),
        (
            "  username: u",
            "  username: u\n  username: v",
            "p.yaml:5:3: 'username' is given twice, first at p.yaml:4:3",
        ),
        (
            "shop.\\.*.\\.*",
            "shop.public.*",
            "p.yaml:5:11: the pattern 'shop.public.*' has a part that matches nothing",
        ),
        ("shop.\\.*.\\.*", "public.a", "p.yaml:5:11: a pipeline reads one database"),
        ("sink:", "sinks:", "p.yaml:6:1: unknown key 'sinks'; did you mean 'sink'"),
        ("  type: jdbc", "\ttype: jdbc", "p.yaml:7:"),
        ("?user=u", "?user=u\n  exclude.schema.changes: [trunc]", "p.yaml:9:27: 'trunc' is no schema change"),
        (
            "?user=u",
            "?user=u\npipeline:\n  schema.change.behavior: strict",
            "p.yaml:10:27: 'schema.change.behavior' is 'strict'",
        ),
        (
            "?user=u",
            "?user=u\nroute:\n  - source-table: a.b",
            "p.yaml:10:5: 'route' lacks the key 'sink-table'",
        ),
        (
            "?user=u",
            "?user=u\ntransform:\n  - source-table: a.b\n    filter: n LIKE 'A.*'",
            "p.yaml:11:13: LIKE takes",
        ),
    ] {
        let error = parsed(&HEAD.replacen(from, to, 1)).err().expect(to).to_string();
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn patterns_are_those_of_flink_cdc() {
    let wanted = |tables: &str| {
        let pipeline = parsed(&HEAD.replace("shop.\\.*.\\.*", tables)).unwrap();
        let names = [
            ("a", "t_1"),
            ("a", "t_22"),
            ("a", "x.y"),
            ("b", "T_1"),
            ("b", "订单"),
            ("a", "flott_checkpoints"),
        ];
        Vec::from_iter(
            names
                .into_iter()
                .filter(|(schema, table)| pipeline.wants(&TableName::new(*schema, *table)))
                .map(|name| name.1),
        )
    };
    assert_eq!(wanted("shop.a.\\.*"), ["t_1", "t_22", "x.y"]);
    assert_eq!(wanted("shop.\\.*.t_[0-9]{1,1}, shop.b.订单"), ["t_1", "T_1", "订单"]);
    assert_eq!(wanted("shop.a.x[.]y"), ["x.y"]);
    assert_eq!(wanted("shop.a.\\.*\n  tables.exclude: a.t_\\d+"), ["x.y"]);
}

#[test]
fn by_default_nothing_in_the_target_is_dropped() {
    let allowed = |more: &str| {
        let policy = pipeline(more).policy;
        [Change::AddColumn, Change::TruncateTable, Change::DropTable].map(|change| policy.allows(change))
    };
    assert_eq!(allowed(""), [true, false, false]);
    assert_eq!(allowed("  exclude.schema.changes: [drop]"), [true, true, false]);
    assert_eq!(allowed("  exclude.schema.changes: []"), [true; 3]);
    assert_eq!(allowed("  include.schema.changes: [column, truncate.table]"), [true, true, false]);
    assert_eq!(allowed("pipeline:\n  schema.change.behavior: EVOLVE"), [true; 3]);
    assert_eq!(allowed("pipeline:\n  schema.change.behavior: ignore"), [false; 3]);
}

#[test]
fn a_projection_is_split_outside_of_quotes_and_brackets() {
    let one = |text: &str, name: Option<&str>| Item::One(text.into(), name.map(String::from));
    assert_eq!(
        rules::items("\\*, CAST(a AS INT), concat(a, ',') as `b,``c`, 'x AS y'"),
        [Item::All, one("CAST(a AS INT)", None), one("concat(a, ',')", Some("b,`c")), one("'x AS y'", None)]
    );
}

#[test]
fn the_file_that_a_cluster_stores_stays_readable() {
    let file: File = serde_json::from_str(include_str!("../../samples/file-1.json")).unwrap();
    let pipeline = Pipeline::new(&file).unwrap();
    assert_eq!(pipeline.routes[0].target(&TableName::new("a", "b")), Some(TableName::new("c", "b")));
}

proptest! {
    #[test]
    fn no_text_panics(at in 0..HEAD.len(), text in "[a:, \n\\\\.*\\[\\](){}'`$1中-]{0,16}") {
        let _ = parsed(&format!("{}{text}{}", &HEAD[..at], &HEAD[at..]));
        let quoted = text.replace('\'', "''");
        let rules = format!("route:\n- source-table: '{quoted}'\n  sink-table: '{quoted}'\ntransform:\n- source-table: a\n  projection: '{quoted}'");
        if let Ok(pipeline) = parsed(&format!("{HEAD}{rules}")) {
            pipeline.routes[0].target(&TableName::new("a", &text));
        }
    }
}
