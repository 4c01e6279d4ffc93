//! Functions from a jar that was compiled against Flink. `scripts/lib/function-tools.sh answers` wrote `java.jsonl`.

use serde_json::Value;

use super::{FOLDER, fails, folded, rows, session, tool};

#[test]
fn functions_answer_as_in_flink() {
    let Some(jar) = tool("jar") else { return };
    let (mut session, mut queries) = (session(""), 0);
    for line in std::fs::read_to_string(format!("{FOLDER}/java.jsonl")).unwrap().lines() {
        let answer: Value = serde_json::from_str(line).unwrap();
        assert!(answer["error"].is_null(), "{line}");
        let sql = answer["sql"].as_str().unwrap().replace("${JAR}", &jar);
        let outcome = session.execute(&sql).unwrap_or_else(|error| panic!("{sql}\n{error}")).pop().unwrap();
        let Some(wanted) = answer["rows"].as_array() else { continue };
        let mut wanted = Vec::from_iter(wanted.iter().map(Value::to_string));
        let found = folded(&outcome, |values| serde_json::to_string(values).unwrap());
        wanted.sort();
        assert_eq!(found, wanted, "{sql}");
        for (at, column) in outcome.columns.iter().enumerate() {
            assert_eq!(answer["names"][at], column.name, "{sql}");
            assert_eq!(
                flott_hosts::parse_type(answer["types"][at].as_str().unwrap()).unwrap(),
                column.ty,
                "{sql}"
            );
        }
        queries += 1;
    }
    assert!(queries > 15);
}

#[test]
fn an_accumulator_keeps_its_comparator_and_finds_its_tuples() {
    let Some(jar) = tool("jar") else { return };
    let setup = format!(
        "SET 'table.exec.batch-size' = '1'; CREATE FUNCTION best AS 'shop.Shop$Best' USING JAR '{jar}'"
    );
    let sql = "SELECT best(z, n) FROM (VALUES ('a', 1), ('b', 3), ('a', 1), ('c', 2)) AS v (z, n)";
    assert_eq!(rows(&mut session(&setup), sql), ["b of 3"]);
}

#[test]
fn a_record_that_is_not_public_has_the_order_of_its_components() {
    let Some(jar) = tool("jar") else { return };
    let session = &mut session(&format!("CREATE FUNCTION back AS 'shop.Shop$Back' USING JAR '{jar}'"));
    let sql = "SELECT trip.a, trip.b FROM (SELECT CAST(back(ROW('Oslo', 'Rome')) AS ROW<a STRING, b STRING>) AS trip)";
    assert_eq!(rows(session, sql), ["Rome | Oslo!"]);
}

#[test]
fn a_bad_function_fails_its_job_with_its_name_and_stack() {
    let Some(jar) = tool("jar") else { return };
    let create = |name: &str| format!("CREATE FUNCTION my_{name} AS 'shop.Shop${name}';");
    let mut session =
        session(&["Bad", "Next", "Async", "Absent", "Primitive", "Unstorable"].map(create).concat());
    let session = &mut session;
    fails(session, "SELECT my_bad('')", &["function 'my_bad'", "no jar has the class 'shop.Shop$Bad'"]);
    fails(session, "ADD JAR 'absent.jar'", &["cannot load absent.jar"]);
    session.execute(&format!("SET 'pipeline.jars' = 'file://{jar}'")).unwrap();
    assert_eq!(
        rows(session, "SELECT my_next(), my_next(), my_bad('') FROM (VALUES (1), (2))"),
        ["1 | 3 | 1", "2 | 4 | 1"]
    );
    let stack = "shop.Shop$Bad.eval(Shop.java:";
    fails(session, "SELECT my_bad('throw')", &["function 'my_bad'", "no stock", stack, "Caused by"]);
    fails(
        session,
        "SELECT my_bad('type')",
        &["function 'my_bad'", "text (java.lang.String), which is no value of INT"],
    );
    fails(session, "SELECT my_bad('halt')", &["function 'my_bad'", "exit status: 7"]);
    fails(session, "SELECT my_bad(1)", &["cannot be applied to (INT); it accepts (STRING)"]);
    fails(session, "SELECT my_primitive(ARRAY[1, CAST(NULL AS INT)])", &["NULL for a primitive int"]);
    fails(
        session,
        "SELECT my_unstorable('thread')",
        &["function 'my_unstorable'", "holds a java.lang.Thread"],
    );
    fails(session, "SELECT my_unstorable('cycle')", &["function 'my_unstorable'", "has a cycle"]);
    fails(session, "SELECT my_absent()", &["no jar has the class"]);
    fails(session, "SELECT my_async()", &["not supported", "AsyncScalarFunction"]);
    let small = "SET 'table.exec.function.memory' = '128 mb'; SELECT my_bad('grow')";
    fails(session, small, &["function 'my_bad'", "table.exec.function.memory"]);
    let quick = "SET 'table.exec.function.timeout' = '1 s'; SELECT my_bad('loop')";
    fails(session, quick, &["function 'my_bad'", "a call took more than"]);
}

#[test]
fn nexmarks_class_runs_without_a_jar_or_java() {
    let setup = "SET 'env.java.home' = '/absent';
        CREATE FUNCTION count_char AS 'com.github.nexmark.flink.udf.CountChar' USING JAR 'absent.jar'";
    assert_eq!(rows(&mut session(setup), "SELECT count_char('banana', 'a')"), ["3"]);
    fails(
        &mut session("SET 'env.java.home' = '/absent'; CREATE FUNCTION f AS 'a.F'"),
        "SELECT f()",
        &["need a JDK"],
    );
}
