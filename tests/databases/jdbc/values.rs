//! Every ordinary type, in both directions and in both of the server's forms.

use flott_connector_base::columns::Builder;
use flott_postgres::client::{Bytes, Connection, Settings};
use flott_postgres::values::{Decoder, Kind};
use flott_types::{Type, ZoneId};

use super::support::{FAST, numbers, printed, refused};
use crate::servers::database::{self, Database};
use crate::servers::sql::run_sql;

const TYPES: &str = "CREATE TYPE mood AS ENUM ('sad', 'o''k'); CREATE DOMAIN short AS varchar(3);
    CREATE TYPE pair AS (a int, b text)";

/// The server's type, the declared one, and two values.
const COLUMNS: &[(&str, &str, &str, &str)] = &[
    ("bool", "BOOLEAN", "true", "false"),
    ("int2", "SMALLINT", "-32768", "32767"),
    ("int4", "BIGINT", "-2147483648", "7"),
    ("int8", "BIGINT", "9223372036854775807", "-9223372036854775808"),
    ("int4", "DOUBLE", "2000000000", "-1"),
    ("int4", "DECIMAL(12, 2)", "100", "0"),
    ("int2", "BOOLEAN", "1", "0"),
    ("float4", "FLOAT", "1.1", "NaN"),
    ("float8", "DOUBLE", "1e-300", "-Infinity"),
    ("numeric(38, 10)", "DECIMAL(38, 10)", "-9999999999999999999999999999.9999999999", "0.0000000001"),
    ("numeric(9, 2)", "DECIMAL(9, 2)", "10000.50", "-0.05"),
    ("numeric", "STRING", "0.000012300", "NaN"),
    ("text", "STRING", "it''s \"a\"; `b` \\N \\ {,}\t\r\n中文", ""),
    ("varchar(4)", "STRING", "NULL", "\\."),
    ("char(3)", "STRING", "ab", "abc"),
    ("bytea", "BYTES", "\\x005c27ff", ""),
    ("date", "DATE", "0001-01-01", "9999-12-31"),
    ("time(3)", "TIME(3)", "23:59:59.999", "00:00"),
    ("timestamp", "TIMESTAMP(6)", "1969-12-31 23:59:59.999999", "2024-03-10 02:30"),
    ("timestamptz", "TIMESTAMP_LTZ(6)", "2024-11-03 05:30:00.000001Z", "1900-01-01Z"),
    ("timestamptz", "TIMESTAMP(3)", "2024-06-01 12:00:00.123Z", "2024-01-01Z"),
    ("timestamp", "TIMESTAMP_LTZ(3)", "2024-06-01 12:00:00.123", "2024-01-01"),
    ("timestamptz", "STRING", "infinity", "2024-01-01 00:00+05"),
    ("uuid", "STRING", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "00000000-0000-0000-0000-000000000000"),
    ("json", "STRING", "{\"a\":  [1]}", "null"),
    ("jsonb", "STRING", "{\"a\": \"\\n\"}", "[]"),
    ("mood", "STRING", "o''k", "sad"),
    ("short", "STRING", "abc", "中"),
    ("pair", "STRING", "(1,\"a b\")", "(,)"),
    ("interval", "STRING", "1 year -2 days 00:00:01.5", "0"),
    ("inet", "STRING", "10.0.0.1", "::1/64"),
    ("money", "DECIMAL(12, 2)", "-1234.5", "0"),
    ("bit(3)", "STRING", "101", "000"),
    ("timetz", "STRING", "10:00+02", "24:00Z"),
    ("int4[]", "ARRAY<INT>", "{1,NULL,3}", "{}"),
    ("varchar(9)[]", "ARRAY<STRING>", "{\"a,\\\"\\\\\",\"NULL\",NULL,\"\"}", "{中}"),
    ("numeric(5, 1)[][]", "ARRAY<ARRAY<DECIMAL(5, 1)>>", "{{1.5,2},{3,NULL}}", "{}"),
    ("mood[]", "ARRAY<STRING>", "{sad}", "{NULL}"),
    ("inet[]", "ARRAY<STRING>", "{10.0.0.1,NULL}", "{}"),
    ("bytea[]", "ARRAY<BYTES>", "{\"\\\\x00ff\"}", "{}"),
    ("int4[]", "STRING", "[0:1]={1,2}", "{}"),
];

fn list(item: impl Fn(usize, &(&str, &str, &str, &str)) -> String) -> String {
    COLUMNS.iter().enumerate().map(|(at, column)| item(at, column)).collect::<Vec<_>>().join(", ")
}

#[test]
fn values_come_back_as_they_were_read() {
    let Some(db) = database::postgres() else { return };
    db.run(&format!(
        "{TYPES}; CREATE TABLE given (id int PRIMARY KEY, {}); INSERT INTO given VALUES (1, {}), (2, {}); INSERT INTO given VALUES (3)",
        list(|at, column| format!("c{at} {}", column.0)),
        list(|_, column| format!("'{}'", column.2)),
        list(|_, column| format!("'{}'", column.3)),
    ));
    let (typed, texts) =
        (list(|at, column| format!("c{at} {}", column.1)), list(|at, _| format!("c{at} STRING")));
    let mut script = "SET 'table.local-time-zone' = 'America/New_York';".to_string();
    let mut inserts = String::new();
    let copies =
        [("appended", &typed, ""), ("upserted", &typed, "PRIMARY KEY NOT ENFORCED"), ("as_text", &texts, "")];
    for (name, columns, key) in copies {
        db.run(&format!("CREATE TABLE {name} (LIKE given INCLUDING ALL)"));
        script += &format!("CREATE TABLE {name} (id INT {key}, {columns}) WITH ({});", db.jdbc(name));
        script += &format!("CREATE TABLE for_{name} (id INT {key}, {columns}) WITH ({});", db.jdbc("given"));
        inserts += &format!("INSERT INTO {name} SELECT * FROM for_{name};");
    }
    run_sql(&format!("{script} EXECUTE STATEMENT SET BEGIN {inserts} END;")).succeeded();
    for (name, ..) in copies {
        assert_eq!(
            db.rows(&format!("SELECT * FROM {name} ORDER BY id")),
            db.rows("SELECT * FROM given ORDER BY id")
        );
    }
}

/// One column that needs the text form gives it to all, so each has a table of its own.
#[test]
fn many_rows_are_appended_as_few_are() {
    let Some(db) = database::postgres() else { return };
    let more = [
        ("numeric", "DECIMAL(38, 0)", "99999999999999999999999999999999999999", "0"),
        (
            "numeric",
            "DECIMAL(38, 37)",
            "-9.9999999999999999999999999999999999999",
            "0.0000000000000000000000000000000000001",
        ),
        ("numeric(9, 3)", "DECIMAL(9, 3)", "100000", "0.010"),
        ("numeric(9, 1)", "DECIMAL(12, 4)", "-10000", "0"),
        ("timestamp(0)", "TIMESTAMP(0)", "0001-01-01", "9999-12-31 23:59:59"),
        ("float8", "DOUBLE", "-0", "NaN"),
        ("numeric", "STRING", "-0.000012300", "1234567890123456789012345678901234567"),
        ("date", "STRING", "0001-01-01", "2024-02-29"),
        ("date", "STRING", "0001-01-01 BC", "2024-02-29"),
        ("timestamp", "STRING", "1969-12-31 23:59:59.999999", "2024-01-01"),
        ("timestamptz", "STRING", "1900-01-01 00:00:00.5+05", "9999-12-31 23:59:59Z"),
    ];
    let columns = Vec::from_iter(COLUMNS.iter().chain(&more).enumerate());
    let (mut tables, mut inserts) =
        ("SET 'table.local-time-zone' = 'America/New_York';".to_string(), String::new());
    db.run(TYPES);
    for (at, (ty, declared, one, other)) in &columns {
        db.run(&format!(
            "CREATE TABLE given{at} (c {ty}); CREATE TABLE copy{at} (c {ty});
             INSERT INTO given{at} SELECT c FROM (VALUES ('{one}'::{ty}), ('{other}'), (NULL)) v (c), generate_series(1, 50)"
        ));
        for name in [format!("given{at}"), format!("copy{at}")] {
            tables += &format!("CREATE TABLE {name} (c {declared}) WITH ({});", db.jdbc(&name));
        }
        inserts += &format!("INSERT INTO copy{at} SELECT * FROM given{at};");
    }
    run_sql(&format!("{tables} SET 'parallelism.default' = '1'; {inserts}")).succeeded();
    for (at, (ty, declared, ..)) in columns {
        let rows =
            |name: &str| db.rows(&format!("SELECT c::text, count(*) FROM {name}{at} GROUP BY 1 ORDER BY 1"));
        assert_eq!(rows("copy"), rows("given"), "{ty} as {declared}");
    }
}

#[test]
fn one_of_many_rows_that_does_not_fit_is_named() {
    let Some(db) = database::postgres() else { return };
    db.run("CREATE TABLE t (n int2, s varchar(2), d numeric(3, 1), u uuid)");
    let tables = format!(
        "{}; CREATE TABLE t (n BIGINT, s STRING, d DECIMAL(9, 2), u STRING) WITH ({});",
        numbers(100, FAST),
        db.jdbc("t")
    );
    for (row, column) in [
        ("IF(n = 50, 65536, n), '', 0, REPEAT('a', 32)", "'n'"),
        ("n, CAST(n AS STRING), 0, REPEAT('a', 32)", "'s'"),
        ("n, '', n, REPEAT('a', 32)", "'d'"),
        ("n, '', 0, REPEAT(IF(n = 50, 'x', 'a'), 32)", "'u'"),
    ] {
        refused(&format!("{tables} INSERT INTO t SELECT {row} FROM numbers"), &[&format!("column {column}")]);
    }
}

#[test]
fn loose_declarations_read_the_right_values() {
    let Some(db) = database::postgres() else { return };
    db.run(
        "CREATE TABLE t AS SELECT timestamptz '2024-06-01 12:00:00.1239Z' a, timestamp '2024-06-01 12:00' b, 2.345 c,
         '42'::text d, true e, 0.1::float4 f, 7.00 g, date '2024-02-29' h",
    );
    let columns = "a TIMESTAMP(3), b TIMESTAMP_LTZ(0), c DECIMAL(3, 2), d INT, e STRING, f DECIMAL(12, 10), g TINYINT, h TIMESTAMP(0)";
    let table = format!(
        "SET 'table.local-time-zone' = 'Asia/Shanghai'; CREATE TABLE t ({columns}) WITH ({})",
        db.jdbc("t")
    );
    let query = "SELECT CONCAT_WS('|', CAST(a AS STRING), CAST(b AS STRING), CAST(c AS STRING), CAST(d + 1 AS STRING), e,
        CAST(f AS STRING), CAST(g AS STRING), CAST(h AS STRING)) FROM t";
    let row = "2024-06-01 20:00:00.123|2024-06-01 12:00:00|2.35|43|true|0.1000000000|7|2024-02-29 00:00:00";
    assert_eq!(printed(&table, "s STRING", query), [row]);
}

#[test]
fn a_value_that_does_not_fit_is_named_or_set_aside() {
    let Some(db) = database::postgres() else { return };
    db.run(
        "CREATE TABLE t (id int8 PRIMARY KEY, day date, amount numeric);
         INSERT INTO t VALUES (1, '2024-01-01', 1), (2, 'infinity', 2), (3, NULL, 'NaN'), (5000000000, NULL, 4)",
    );
    let table = |more: &str| {
        format!("CREATE TABLE t (id INT, `day` DATE, amount DECIMAL(5, 0)) WITH ({}{more})", db.jdbc("t"))
    };
    refused(&format!("{}; SELECT id FROM t;", table("")), &["column 'id'", "5000000000", "INT"]);
    refused(&format!("{}; SELECT amount FROM t;", table("")), &["column 'amount'", "NaN"]);
    refused(
        &format!("{}; SELECT `day` FROM t;", table("").replace("DATE", "INT")),
        &["'day' is date", "declare it DATE"],
    );
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("bad");
    let lenient = table(&format!(", 'scan.dead-letter.path' = '{}'", path.display()));
    assert_eq!(printed(&lenient, "id INT", "SELECT id FROM t"), ["1"]);
    assert_eq!(std::fs::read_to_string(path).unwrap().lines().count(), 3);
}

fn connect(db: &Database) -> Connection {
    let (host, port, password) = (db.address.ip().to_string(), db.address.port(), Some(db.password.clone()));
    let (database, user) = (db.name.clone(), db.user.clone());
    Connection::connect(&Settings { host, port, database, user, password, ..Settings::default() }).unwrap()
}

/// A snapshot reads one form and the log may have the other. If they differed, retractions would miss.
#[test]
fn binary_and_text_forms_give_the_same_values() {
    let Some(db) = database::postgres() else { return };
    db.run(TYPES);
    let mut connection = connect(&db);
    let mut values: Vec<String> = COLUMNS
        .iter()
        .flat_map(|column| [column.2, column.3].map(|value| format!("'{value}'::{}", column.0)))
        .collect();
    for exponent in -22..40 {
        values.extend(
            ["1", "-99995", "123456789012345678"].map(|digits| format!("{digits}e{exponent}::numeric")),
        );
    }
    values.extend(
        ["'infinity'::date", "'0001-01-01 BC'::timestamp", "'10000-01-01'::date", "'24:00'::time"]
            .map(String::from),
    );
    let scalars = [
        Type::Boolean,
        Type::TinyInt,
        Type::BigInt,
        Type::Float,
        Type::Double,
        Type::Decimal(10, 2),
        Type::Decimal(38, 18),
        Type::String,
        Type::Bytes,
        Type::Date,
        Type::Time(0),
        Type::Timestamp(3),
        Type::Timestamp(9),
        Type::TimestampLtz(6),
    ];
    let array = |item: &Type| Type::Array(Box::new(item.clone()));
    let types: Vec<Type> = scalars.iter().flat_map(|ty| [ty.clone(), array(ty), array(&array(ty))]).collect();
    let (zone, mut fitting) = ("Europe/Berlin".parse::<ZoneId>().unwrap(), 0);
    for value in values {
        let sql = format!("SELECT {value}");
        let oid = connection.describe(&sql).unwrap()[0].1;
        let (kind, mut binary) = (Kind::of(&mut connection, oid).unwrap(), Vec::new());
        let text = connection.query(&sql).unwrap()[0][0].clone().unwrap();
        let keep = |row: &[u8]| {
            binary = Bytes(&row[2..]).value().unwrap().unwrap().to_vec();
            Ok(())
        };
        connection.binary_rows(&sql, &[], &[("value", oid)], keep).unwrap();
        for ty in &types {
            let Some(mut decoder) = Decoder::new(&kind, ty, zone).filter(Decoder::has_binary) else {
                continue;
            };
            let (mut one, mut other) = (Builder::new(ty), Builder::new(ty));
            let one = decoder.binary(&binary, &mut one).ok().map(|()| one.finish().unwrap());
            let other = decoder.text(text.as_bytes(), &mut other).ok().map(|()| other.finish().unwrap());
            assert_eq!(one, other, "{value} as {ty}");
            fitting += usize::from(one.is_some());
        }
    }
    assert!(fitting > 1000, "{fitting}");
}
