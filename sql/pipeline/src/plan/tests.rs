//! Plans from PostgreSQL to PostgreSQL, whose dialect asks no server.

use flott_cdc::follow::SourceTable;
use flott_connector_base::mirror::{Ddl, Described, Field};
use flott_types::Type;

use super::drift::{between, fits};
use super::evolve::Evolution;
use super::*;
use crate::definition::tests::{pipeline, table};

const EVOLVE: &str = "pipeline:\n  schema.change.behavior: evolve";

fn plan(more: &str, tables: &[SourceTable]) -> Plan {
    let pipeline = pipeline(more);
    Plan::new(
        &pipeline,
        &*pipeline.sink.open(None).unwrap(),
        tables.iter().map(|table| (table.clone(), 0)).collect(),
    )
    .unwrap()
}

/// The DDL for a target that was made for `old`, and whether it is read again for that.
fn steps(more: &str, old: &str, new: &str) -> (String, bool) {
    let (pipeline, old, new) = (pipeline(more), table("s.t", old), table("s.t", new));
    let (mirror, renamed) = (pipeline.sink.open(None).unwrap(), between(&old, &new).renamed);
    let [before, now] = [old, new].map(|table| plan(more, &[table]).targets.remove(0));
    let first = Evolution::new(&*mirror, &pipeline.policy, &before);
    let known = first.steps(None).unwrap().known(&before);
    let found =
        Described { columns: before.columns.clone(), keys: vec![before.key.clone()], ..Described::default() };
    let steps = Evolution { wanted: &now, known: Some(&known), renamed: &renamed, ..first }
        .steps(Some(found))
        .unwrap();
    let text = |ddl: &Ddl| match ddl {
        Ddl::Add(field) => format!("add {} {}", field.name, field.native),
        Ddl::Retype(field, _) => format!("retype {} {}", field.name, field.native),
        Ddl::Rename(old, new) => format!("rename {old} {new}"),
        Ddl::Drop(name) => format!("drop {name}"),
        other => panic!("{other:?}"),
    };
    (Vec::from_iter(steps.ddl.iter().map(text)).join(", "), steps.reread.is_some())
}

#[test]
fn lenient_columns_only_grow_and_evolving_ones_follow() {
    let (short, long) = ("id integer, a character varying(5)", "id integer, a character varying(9)");
    for (old, new, lenient, evolving) in [
        ("id integer", "id integer, a text", ("add a text", false), ("add a text", false)),
        ("id integer, a text", "id integer", ("", false), ("drop a", false)),
        ("id integer, a text", "id integer, b text", ("add b text", false), ("rename a b", true)),
        ("id integer", "no integer", ("rename id no", true), ("rename id no", true)),
        ("id integer", "id bigint", ("retype id bigint", false), ("retype id bigint", false)),
        (short, long, ("retype a character varying(9)", false), ("retype a character varying(9)", false)),
        (long, short, ("", false), ("drop a, add a character varying(5)", true)),
        (
            "id integer, a bigint",
            "id integer, a numeric(10,2)",
            ("retype a numeric(21,2)", false),
            ("drop a, add a numeric(10,2)", true),
        ),
        (
            "id integer, a date",
            "id integer, a integer",
            ("retype a text", true),
            ("drop a, add a integer", true),
        ),
    ] {
        for (more, (ddl, rereads)) in [("", lenient), (EVOLVE, evolving)] {
            assert_eq!(steps(more, old, new), (ddl.into(), rereads), "{old} to {new} with {more:?}");
        }
    }
}

#[test]
fn a_lenient_column_becomes_text_only_if_no_other_type_serves() {
    let (local, instant) = ("timestamp(6) without time zone", "timestamp(6) with time zone");
    for (old, new, expected) in [
        ("date", local, local),
        ("date", instant, instant),
        (local, "date", ""),
        (local, instant, instant),
        (instant, local, local),
        ("json", "jsonb", "jsonb"),
        ("bigint", "numeric", "numeric"),
        ("numeric", "numeric(10,2)", ""),
        ("numeric(10,2)", "numeric(50,2)", "numeric(50,2)"),
        ("numeric(10,2)", "numeric(50,1)", "text"),
        ("character varying(5)[]", "character varying(9)[]", "character varying(9)[]"),
        ("character varying(5)[]", "text[]", "text[]"),
        ("character varying(5)", "text", "text"),
        ("integer[]", "bigint[]", "bigint[]"),
        ("bigint[]", "smallint[]", ""),
        ("integer[]", "text[]", "text"),
        ("time(0) without time zone", "time without time zone", "time without time zone"),
        ("time(6) without time zone", "time(0) with time zone", "text"),
        ("bit(3)", "bit varying(4)", "bit varying(4)"),
        ("bit(3)", "bit varying(2)", "text"),
        ("text", "bytea", "bytea"),
        ("bytea", "text", ""),
        ("bytea", "integer", ""),
    ] {
        let (ddl, _) = steps("", &format!("id integer, a {old}"), &format!("id integer, a {new}"));
        assert_eq!(ddl.trim_start_matches("retype a "), expected, "{old} to {new}");
    }
}

#[test]
fn only_changes_that_keep_all_values_spare_a_second_read() {
    let old = table("s.t", "id integer, a integer");
    let rereads = |columns: &str, change: fn(&mut SourceTable)| {
        let mut new = table("s.t", columns);
        change(&mut new);
        between(&old, &new).needs_reread
    };
    let added = "id integer, a integer, b text";
    assert!(
        !rereads(added, |_| ())
            && !rereads("id integer", |_| ())
            && !rereads("id integer, a integer", |new| new.storage = 9)
    );
    assert!(rereads(added, |new| new.columns[2].is_filled = true) && rereads(added, |new| new.storage = 9));
    assert!(rereads(added, |new| new.columns_ever = 4) && rereads("id integer, b integer", |_| ()));
    assert!(rereads("id integer, a integer", |new| (new.storage, new.columns[1].version) = (9, 2)));
    assert!(
        rereads("id integer, a integer", |new| new.columns[1].id = 3)
            && rereads("id integer, a integer", |new| new.id = 2)
    );

    let logged =
        |names: &[&str]| Vec::from_iter(names.iter().map(|name| (name.to_string(), "integer".to_string())));
    assert!(fits(&old, &logged(&["id", "a"]), &[]) && fits(&old, &logged(&["id"]), &["a".into()]));
    assert!(!fits(&old, &logged(&["id"]), &[]) && !fits(&old, &logged(&["a", "id"]), &[]));
}

#[test]
fn shards_merge_and_other_tables_of_one_name_collide() {
    let tables = [table("a.t_1", "id integer, n integer"), table("a.t_2", "id integer, n bigint, s text")];
    let merged = plan("route:\n- source-table: a.t_\\.*\n  sink-table: all", &tables);
    let columns =
        Vec::from_iter(merged.targets[0].columns.iter().map(|one| format!("{} {}", one.name, one.ty)));
    assert_eq!(columns, ["id INT", "n BIGINT", "_shard STRING", "s STRING"]);
    assert_eq!(
        (merged.targets.len(), merged.targets[0].name.to_string(), &merged.targets[0].key[..]),
        (1, "public.all".into(), &["id".into(), "_shard".into()][..])
    );

    let differing = [
        table("a.t_1", "id integer, n integer, m numeric, j json, s text"),
        table("a.t_2", "id integer, n date, m bigint, j jsonb, s character varying(5)"),
    ];
    assert_eq!(
        plan("route:\n- source-table: a.t_\\.*\n  sink-table: all", &differing).targets[0].mixed,
        ["n", "j"]
    );
    assert!(merged.targets[0].mixed.is_empty());

    let colliding = plan("route:\n- source-table: a.(t)_\\.*\n  sink-table: b.$1", &tables);
    assert!(colliding.skipped[0].is_obstacle && colliding.skipped[0].why.contains("collides with 'a.t_1'"));
}

#[test]
fn a_table_that_is_not_copied_is_named() {
    let keyless = SourceTable { key: Vec::new(), ..table("a.log", "line text") };
    let tables = [
        keyless,
        table("a._t_gho", "id integer"),
        table(&format!("a.{}", "长".repeat(22)), "id integer"),
        table("a.t", "id integer"),
    ];
    let skipped = plan("transform:\n- source-table: a.t\n  projection: idd", &tables).skipped;
    let expected = [("no key", false), ("migration tool", false), ("63 bytes", true), ("p.yaml:11:15", true)];
    assert_eq!(skipped.len(), expected.len());
    for (one, (why, is_obstacle)) in skipped.iter().zip(expected) {
        assert!(one.why.contains(why) && one.is_obstacle == is_obstacle, "{one:?}");
    }
}

#[test]
fn long_numbers_are_known_in_each_dialect() {
    let field = |native: &str| Field::new("a", Type::String, native);
    for native in
        ["numeric", "numeric(50,2)", "decimal(50,2)", "Decimal(60, 10)", "Nullable(Decimal(60, 10))"]
    {
        assert!(types::is_long_number(&field(native)), "{native}");
    }
    assert!(!types::is_long_number(&field("numeric(50,2)[]")) && !types::is_long_number(&field("numeric[]")));
}
