//! `flott sql --check`, as a user runs it.

use std::io::Write;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use serde_json::Value;

const TABLES: &str = "\
CREATE TABLE orders (id BIGINT, buyer STRING, amount INT, place ROW<city STRING, geo ROW<lat DOUBLE>>, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'datagen');
CREATE TABLE sink (id BIGINT, n BIGINT) WITH ('connector' = 'blackhole');";

fn flott(folder: &Path, arguments: &[&str], input: &[u8]) -> Output {
    let mut child = Command::new(env!("CARGO_BIN_EXE_flott"))
        .arg("sql")
        .args(arguments)
        .current_dir(folder)
        .env("XDG_STATE_HOME", folder.join("state"))
        .env_remove("FLOTT_COORDINATOR")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    child.stdin.take().unwrap().write_all(input).unwrap();
    child.wait_with_output().unwrap()
}

/// The report on a script from standard input, after `TABLES`. It must leave its folder empty.
#[track_caller]
fn report(script: &str) -> Value {
    let folder = tempfile::tempdir().unwrap();
    let output = flott(folder.path(), &["--check", "--json", "-e", TABLES, "-f", "-"], script.as_bytes());
    let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    assert_eq!(output.status.code(), Some(i32::from(report["ok"] == false)));
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    report
}

/// Each finding is `kind@text`, with the text that starts at its place.
#[track_caller]
fn expect(script: &str, list: &str, wanted: &[&str]) {
    let report = report(script);
    let shown = |finding: &Value| {
        let number = |field: &str| finding[field].as_u64().unwrap() as usize - 1;
        assert_ne!(finding["remedy"], "");
        let rest: String =
            script.lines().nth(number("line")).unwrap().chars().skip(number("column")).collect();
        format!("{}@{rest}", finding["kind"].as_str().unwrap())
    };
    let found: Vec<_> = report[list].as_array().unwrap().iter().map(shown).collect();
    let is_same =
        found.len() == wanted.len() && found.iter().zip(wanted).all(|(one, start)| one.starts_with(start));
    assert!(is_same, "{script}\nwanted {wanted:#?}\nfound {found:#?}\n{report:#}");
    assert!(list == "obstacles" || report["ok"] == true, "{report:#}");
}

#[test]
fn all_obstacles_of_a_statement_are_listed() {
    expect(
        "SELECT frob(amout), UPPER(byer), ts + buyer FROM orders WHERE nope > 1;
         SELECT a.idd, twiddle(b.x) FROM orders a JOIN absent b ON a.nothing = b.y JOIN gone c ON c.z = a.id;
         INSERT INTO nowhere SELECT (SELECT MAX(k) FROM orders), wrong FROM orders;
         INSERT INTO sink SELECT typo FROM orders;",
        "obstacles",
        &[
            "unknown-name@frob",
            "unknown-name@amout",
            "unknown-name@byer",
            "type-error@ts +",
            "unknown-name@nope",
            "unknown-name@idd",
            "unknown-name@twiddle",
            "unknown-name@absent",
            "unknown-name@nothing",
            "unknown-name@gone",
            "unknown-name@nowhere",
            "unknown-name@k)",
            "unknown-name@wrong",
            "invalid-statement@sink",
            "unknown-name@typo",
        ],
    );
}

#[test]
fn one_cause_is_one_obstacle() {
    expect(
        "CREATE VIEW v AS SELECT id, amout, frob(ts) AS t FROM orders;
         SELECT SUM(amount), MAX(t + INTERVAL '1' DAY) FROM v GROUP BY id;
         CREATE VIEW w AS SELECT FROM;
         SELECT COUNT(*) FROM TUMBLE(TABLE w, DESCRIPTOR(t), INTERVAL '1' HOUR) GROUP BY window_start, window_end;
         DROP VIEW w;
         CREATE TABLE copy WITH ('connector' = 'print') AS SELECT lost FROM orders;
         INSERT INTO copy VALUES (1);
         CREATE FUNCTION f 'a.B';
         SELECT f(id) FROM orders;
         CREATE TABLE late (a INT, t STRING, WATERMARK FOR t AS t) WITH ('connector' = 'datagen');
         SELECT a, b FROM late;",
        "obstacles",
        &[
            "unknown-name@amout", "unknown-name@frob", "syntax-error@FROM;", "unknown-name@lost", "syntax-error@'a.B'",
            "type-error@t AS t", "unknown-name@b FROM",
        ],
    );
}

#[test]
fn it_goes_on_after_syntax_errors() {
    expect(
        "CREATE TABLE t (a TEXT, b MAP<STRING, DATETIME>, c INT,) WITH ('connector' = 'pulsar');
         SELECT a, c || nofn(b) FROM t
         ;SELECT 1 FROM orders WHERE id = 1
         INSERT INTO sink SELECT x, 1 FROM orders;
         EXECUTE STATEMENT SET BEGIN
           INSERT INTO sink SELEC 1, 2;
           INSERT INTO sink SELECT y, 1 FROM orders;
         END;
         SELECT '${DAY}', ${COLUMN} FROM orders;",
        "obstacles",
        &[
            "unknown-name@TEXT",
            "unknown-name@DATETIME",
            "syntax-error@) WITH",
            "missing-feature@'connector'",
            "unknown-name@nofn",
            "syntax-error@INSERT",
            "unknown-name@x,",
            "syntax-error@SELEC ",
            "unknown-name@y,",
            "unknown-name@${DAY}",
            "unknown-name@${COLUMN}",
        ],
    );
}

#[test]
fn a_definition_counts_after_text_that_is_no_statement() {
    let script = "## tables\nCREATE VIEW a AS SELECT * FROM orders\nCREATE VIEW b AS SELECT id FROM a;\nSELECT id FROM b";
    expect(script, "obstacles", &["syntax-error@##", "syntax-error@VIEW b"]);
}

#[test]
fn all_bad_options_are_listed_and_the_columns_still_count() {
    let table = "CREATE TABLE k (a INT) WITH ('connector' = 'kafka', 'topic' = 't', 'properties.bootstrap.servers' = 'a:1',
           'format' = 'avro-glue',
           'avro-glue.region' = 'x',
           'scan.startup.mode' = 'oldest',
           'colour' = 'red');";
    expect(
        &format!("{table}\nSELECT b FROM k; SELECT a FROM k;\nSET 'table.exec.state.ttl' = 'long';"),
        "obstacles",
        &[
            "missing-feature@'format'",
            "bad-option@'scan.startup",
            "bad-option@'colour'",
            "unknown-name@b FROM",
            "bad-option@SET",
        ],
    );
    // A run never looks at the options of a table that it does not use.
    expect(&table.replace("'kafka'", "'kinesis'"), "warnings", &["unused-table@'connector'"]);
}

#[test]
fn sets_and_patterns_list_all_their_obstacles() {
    expect(
        "EXECUTE STATEMENT SET BEGIN
           INSERT INTO sink SELECT 1, 2 FROM HOP(TABLE orders, DESCRIPTOR(ts), INTERVAL '1' SECOND, INTERVAL '1' DAY);
           INSERT INTO sink SELECT typo, 1 FROM orders;
           INSERT INTO sink SELECT 1, 2 FROM CUMULATE(TABLE orders, DESCRIPTOR(ts), INTERVAL '1' SECOND, INTERVAL '1' DAY);
         END;
         SELECT * FROM orders MATCH_RECOGNIZE (ORDER BY ts MEASURES A.idd AS a, frob(B.id) AS b
           PATTERN (A B) DEFINE A AS A.nope > 1, B AS NEXT(B.id) > 1);",
        "obstacles",
        &[
            "invalid-statement@HOP", "unknown-name@typo", "invalid-statement@CUMULATE", "unknown-name@idd", "unknown-name@frob",
            "unknown-name@nope", "missing-feature@NEXT",
        ],
    );
}

#[test]
fn a_time_to_live_allows_a_join_without_an_equality() {
    let join = "SELECT a.id FROM orders a JOIN orders b ON a.id = b.id OR a.buyer < b.buyer";
    assert_eq!(report(join)["ok"], false);
    assert_eq!(report(&join.replace('<', "="))["ok"], true);
    assert_eq!(report(&format!("SET 'table.exec.state.ttl' = '1 min'; {join}"))["ok"], true);
}

#[test]
fn it_says_where_it_gives_up() {
    let report = report(&"SELECT 1 FROM orders WHERE id = 1\n".repeat(110));
    assert!(report["obstacles"].to_string().contains("after 100 missing semicolons"), "{report:#}");
}

#[test]
fn a_time_to_live_does_not_bound_a_pattern() {
    let report = report(
        "SET 'table.exec.state.ttl' = '1 h';
         SELECT * FROM orders MATCH_RECOGNIZE (ORDER BY ts MEASURES A.id AS a PATTERN (A B) DEFINE A AS A.id > 1);",
    );
    assert!(report["warnings"][0]["remedy"].to_string().contains("WITHIN"), "{report:#}");
}

#[test]
fn what_flink_has_is_no_typo() {
    let statements = [
        "CREATE MATERIALIZED TABLE m FRESHNESS = INTERVAL '1' MINUTE AS SELECT 1",
        "CREATE OR ALTER MATERIALIZED TABLE m AS SELECT 1",
        "ALTER MATERIALIZED TABLE m SUSPEND",
        "SHOW MATERIALIZED TABLES",
        "CREATE TEMPORARY MODEL m INPUT (a STRING) OUTPUT (b STRING) WITH ('provider' = 'openai')",
        "DESCRIBE MODEL m",
        "SHOW CREATE MODEL m",
        "DROP CONNECTION c",
        "COMPILE PLAN 'p.json' FOR INSERT INTO sink VALUES (1, 2)",
        "EXECUTE PLAN 'p.json'",
        "UPDATE sink SET n = 1",
        "DELETE FROM sink",
        "TRUNCATE TABLE sink",
        "DESCRIBE JOB 'a'",
        "SHOW PROCEDURES",
        "SET 'table.exec.emit.early-fire.enabled' = 'true'",
        "SELECT * FROM orders /*+ OPTIONS('scan.auto-commit' = 'true') */",
        "SELECT * FROM ML_PREDICT(TABLE orders, MODEL m, DESCRIPTOR(buyer))",
        "CREATE CATALOG p WITH ('type' = 'paimon')",
    ];
    expect(&statements.join(";\n"), "obstacles", &statements.map(|_| "missing-feature@"));
}

#[test]
fn warnings_are_at_their_place() {
    expect(
        "SET 'table.exec.mini-batch.enabled' = 'true';
         EXPLAIN SELECT a.id FROM orders a
           JOIN orders b ON a.id = b.id;
         EXPLAIN WITH o AS (
           SELECT buyer, COUNT(*) FROM orders GROUP BY buyer) SELECT * FROM o;
         SET 'table.exec.state.ttl' = '1 d';
         SELECT buyer, COUNT(*) FROM orders GROUP BY buyer;",
        "warnings",
        &["ignored@SET", "unbounded-state@orders b", "unbounded-state@SELECT buyer"],
    );
}

#[test]
fn it_asks_no_server_and_writes_no_file() {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    server.set_nonblocking(true).unwrap();
    let at = server.local_addr().unwrap();
    let script = format!(
        "SET 'execution.runtime-mode' = 'batch';
         SET 'table.catalog-store.kind' = 'file'; SET 'table.catalog-store.file.path' = 'store';
         CREATE CATALOG f WITH ('type' = 'filesystem', 'path' = 'folder');
         CREATE TABLE f.`default`.j (a INT) WITH ('connector' = 'jdbc', 'url' = 'jdbc:mysql://{at}/d', 'table-name' = 'j');
         CREATE TABLE o WITH ('connector' = 'filesystem', 'path' = 'o', 'format' = 'csv') AS
           SELECT x.a FROM f.`default`.j x JOIN f.`default`.j y ON x.a = y.a;
         CREATE CATALOG i WITH ('type' = 'iceberg', 'catalog-type' = 'rest', 'uri' = 'http://{at}');
         CREATE CATALOG l WITH ('type' = 'iceberg', 'catalog-type' = 'hadoop', 'warehouse' = 'lake');
         CREATE CATALOG p WITH ('type' = 'jdbc', 'base-url' = 'jdbc:postgresql://{at}', 'default-database' = 'd', 'username' = 'u', 'password' = 'p');
         USE CATALOG i; USE shop;
         CREATE TABLE made (a INT);
         INSERT INTO made SELECT SUM(x) FROM sales GROUP BY y;
         DROP TABLE old;"
    );
    expect(&script, "notes", &["not-checked@INSERT", "not-checked@DROP"]);
    assert!(server.accept().is_err());
}

#[test]
fn a_folder_catalog_is_read_and_left_as_it_is() {
    let folder = tempfile::tempdir().unwrap();
    let catalog = "CREATE CATALOG c WITH ('type' = 'filesystem', 'path' = 'c'); USE CATALOG c;";
    let run = |flags: &[&str], sql: &str| {
        flott(folder.path(), flags, format!("{catalog}{sql}").as_bytes()).status.code()
    };
    assert_eq!(run(&[], "CREATE VIEW v AS SELECT 1 AS a"), Some(0));
    assert_eq!(run(&["--check"], "SELECT a FROM v; DROP VIEW v; CREATE VIEW w AS SELECT 1"), Some(0));
    assert_eq!(run(&["--check"], "DROP VIEW v; SELECT a FROM v"), Some(1));
    assert_eq!(run(&[], "DESCRIBE v; CREATE VIEW w AS SELECT 1"), Some(0));
}

#[test]
fn no_password_is_shown() {
    let script = "CREATE TABLE a (x INT) WITH ('connector' = 'jdbc', 'url' = 'jdbc:db2://u:hunter2@h/d', 'pasword' = 'hunter2');
        SELECT y FROM a; -- 'password' = 'hunter2'
        CREATE TABLE b (x INT) WITH ('password' = hunter2, 'secret' \"hunter2\");
        CREATE TABLE c (x INT) WITH ('password = 'hunter2', 'a = 'b');
        CREATE CATALOG d WITH ('type' = 'jdbc', 'base-url' = 'jdbc:db2://h?password=hunter2');";
    for flags in [&["--check"][..], &["--check", "--json"]] {
        let output = flott(&std::env::temp_dir(), flags, script.as_bytes());
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(text.contains("pasword") && !text.contains("hunter2"), "{text}");
    }
}

#[test]
fn files_stand_alone_unless_they_need_earlier_ones() {
    let folder = tempfile::tempdir().unwrap();
    let job = "\u{feff}-- 订单\r\nINSERT INTO sink\r\nSELECT id, amout FROM orders;\r\n";
    let utf16: Vec<u8> = job.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (name, bytes) in [("a.sql", TABLES.as_bytes()), ("b.sql", TABLES.as_bytes()), ("job.sql", &utf16)] {
        std::fs::write(folder.path().join(name), bytes).unwrap();
    }
    let text = |arguments: &[&str]| String::from_utf8(flott(folder.path(), arguments, b"").stdout).unwrap();
    assert_eq!(text(&["--check", "a.sql", "b.sql"]), "no obstacles and no warnings in 4 statements\n");
    let obstacle = "job.sql:3:12: error: unknown name: unknown column 'amout'\n    SELECT id, amout FROM orders;\n               ^\n    \
        remedy: did you mean 'amount'?\n\n";
    assert_eq!(
        text(&["--check", "-i", "a.sql", "job.sql"]),
        format!("{obstacle}1 obstacle and no warnings in 3 statements\n")
    );
    let all = text(&["--check", "a.sql", "b.sql", "job.sql", "absent.sql"]);
    assert!(
        all.starts_with(obstacle) && all.contains("absent.sql:1:1") && all.contains("2 obstacles"),
        "{all}"
    );
}

#[test]
fn a_name_that_the_binder_finds_at_its_second_try_is_no_obstacle() {
    let script = "CREATE TABLE d (id BIGINT, p AS PROCTIME()) WITH ('connector' = 'filesystem', 'path' = 'd', 'format' = 'csv');
        SELECT o.id FROM orders o JOIN d FOR SYSTEM_TIME AS OF p AS d ON o.id = d.id";
    expect(script, "obstacles", &[]);
}

#[test]
fn what_it_accepts_runs() {
    let script = "SET execution.runtime-mode = batch; SET sql-client.execution.result-mode = tableau;
        CREATE TABLE t (a INT) DISTRIBUTED BY HASH(a) INTO 4 BUCKETS WITH ('connector' = 'blackhole');
        ALTER TABLE t MODIFY DISTRIBUTION INTO 2 BUCKETS; ALTER TABLE t DROP DISTRIBUTION;
        ANALYZE TABLE t COMPUTE STATISTICS FOR ALL COLUMNS;
        DESCRIBE FUNCTION EXTENDED upper;
        CREATE VIEW v AS SELECT CAST(ROW('Oslo', ROW(59)) AS ROW<city STRING, geo ROW<lat INT>>) AS place;
        SELECT city, v.city, lat, geo.lat, E'a\\';b' FROM v;";
    assert_eq!(report(script)["ok"], true);
    let output = flott(&std::env::temp_dir(), &[], script.as_bytes());
    assert!(String::from_utf8_lossy(&output.stdout).contains("Oslo\tOslo\t59\t59\ta';b"), "{output:?}");
}

#[test]
fn a_check_and_a_run_give_the_same_code_subject_and_remedy() {
    let folder = tempfile::tempdir().unwrap();
    let read = |options: &str| format!("CREATE TABLE t (a INT) WITH ({options}); SELECT * FROM t");
    let kafka = "'connector' = 'kafka', 'topic' = 't', 'properties.bootstrap.servers' = 'localhost:1', 'format' = 'json'";
    let both = report(&read(&format!("{kafka}, 'value.format' = 'csv'")))["obstacles"].to_string();
    assert!(both.contains("left out where 'value.format' is set"), "{both}");
    for (script, code, subject) in [
        ("SELECT amout FROM orders", "unknown-column", "amout"),
        ("SELECT * FROM order5", "unknown-table", "order5"),
        ("SELECT frob(1)", "unknown-function", "frob"),
        ("USE CATALOG far", "unknown-catalog", "far"),
        ("CREATE TABLE t (a STRNG)", "unknown-name", "STRNG"),
        ("SELECT id FROM orders a, orders b", "ambiguous-column", "id"),
        ("SELECT SQRT(ts) FROM orders", "type-mismatch", "SQRT"),
        ("SELECT UPPER('a', 'b')", "invalid-arguments", "UPPER"),
        (&read(kafka), "missing-option", "properties.group.id"),
        ("INSERT INTO sink SELECT id, buyer FROM orders", "sink-column-type", "n"),
        ("CREATE TABLE sink (a INT)", "already-exists", "sink"),
        ("DELETE FROM orders", "unsupported", "DELETE"),
        (&read("'connector' = 'kafak'"), "unknown-connector", "kafak"),
        (&read("'connector' = 'filesystem', 'format' = 'csv'"), "missing-option", "path"),
        (&read("'connector' = 'datagen', 'number-of-row' = '1'"), "unknown-option", "number-of-row"),
    ] {
        let found = report(script)["obstacles"][0].take();
        let stderr = flott(folder.path(), &["-o", "json", "-e", TABLES, "-e", script], b"").stderr;
        let ran: Value =
            serde_json::from_str(str::from_utf8(&stderr).unwrap().lines().last().unwrap()).unwrap();
        for error in [&found, &ran["error"]] {
            assert_eq!([&error["code"], &error["subject"]], [code, subject], "{error}");
        }
        assert_eq!(found["remedy"], ran["error"]["remedy"], "{script}");
    }
}

#[test]
fn the_users_own_words_decide_no_kind() {
    expect("SELECT `not supported` FROM orders", "obstacles", &["unknown-name@`not"]);
    expect(
        "SELECT forecast FROM (SELECT id, amount AS forecast FROM orders) GROUP BY id",
        "obstacles",
        &["invalid-statement@forecast"],
    );
}
