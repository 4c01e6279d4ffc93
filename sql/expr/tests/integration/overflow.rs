//! A number beyond its type is an error, and only where the types allow it.

use arrow_array::{Int64Array, TimestampMillisecondArray};
use flott_expr::is_assignable;

use super::*;

#[test]
fn the_last_value_fits_and_the_next_fails() {
    let nines = "9".repeat(38);
    for (sql, last, value, next) in [
        ("CAST(s AS INT) + 1", "2147483646", "2147483647", "2147483647"),
        ("CAST(s AS BIGINT) - 1", "-9223372036854775807", "-9223372036854775808", "-9223372036854775808"),
        ("CAST(s AS BIGINT) / -1", "-9223372036854775807", "9223372036854775807", "-9223372036854775808"),
        ("-CAST(s AS TINYINT)", "-127", "127", "-128"),
        ("ROUND(CAST(s AS INT), -1)", "2147483644", "2147483640", "2147483645"),
        ("ROUND(CAST(s AS DECIMAL(38, 0)), -1)", "5", "10", &nines),
        ("ROUND(CAST(s AS DOUBLE), -308)", "1.4e308", "1.0E308", "1.5e308"),
        ("SIGN(CAST(s AS DECIMAL(2, 2)))", "0", "0.00", "0.01"),
        ("CAST(s AS DECIMAL(38, 0)) / 2", "1", "0.500000", &nines),
        ("YEAR(CAST(s AS INT) * INTERVAL '1' YEAR)", "178956970", "178956970", "178956971"),
        ("SECOND(CAST(s AS DOUBLE) * INTERVAL '2' SECOND)", "1.5", "3", "NaN"),
        (
            "TIMESTAMPDIFF(SECOND, DATE '1970-01-01', CAST(s AS DATE))",
            "2038-01-19",
            "2147472000",
            "2038-01-20",
        ),
        ("CAST(CAST(s AS DOUBLE) AS TINYINT)", "-128.9", "-128", "-129"),
        (
            "CAST(CAST(s AS DOUBLE) AS BIGINT)",
            "-9223372036854775808",
            "-9223372036854775808",
            "9223372036854775808",
        ),
        ("CAST(CAST(s AS DOUBLE) AS FLOAT)", "Infinity", "Infinity", "1e39"),
        ("CAST(s AS FLOAT)", "Infinity", "Infinity", "1e39"),
        ("CAST(CAST(s AS DECIMAL(3, 2)) AS DECIMAL(2, 1))", "9.94", "9.9", "9.95"),
        ("CAST(ARRAY[CAST(s AS INT)] AS ARRAY<TINYINT>)", "127", "[127]", "128"),
    ] {
        let table = Table::of_texts(vec![last, next]);
        let error = table.select(sql, "TRUE").expect_err(sql);
        assert!(error.message().contains("does not fit"), "{error}");
        assert_eq!(table.values(&format!("IF(s = '{last}', {sql}, NULL)")), [value, "NULL"], "{sql}");
        if sql.starts_with("CAST") && sql.ends_with(')') {
            assert_eq!(table.values(&format!("TRY_{sql}")), [value, "NULL"], "{sql}");
        }
    }
}

#[test]
fn an_offset_cannot_push_an_instant_out_of_range() {
    let table =
        Table { zone: "America/New_York".parse().unwrap(), ..Table::of_texts(vec!["2262-04-11 23:00:00"]) };
    for sql in ["CAST(s AS TIMESTAMP_LTZ(9))", "CAST(CAST(s AS TIMESTAMP(9)) AS TIMESTAMP_LTZ(9))"] {
        assert!(table.select(sql, "TRUE").unwrap_err().message().contains("out of range"), "{sql}");
        assert_eq!(table.values(&format!("TRY_{sql}")), ["NULL"]);
    }
}

fn extremes() -> Table {
    let numbers = Int64Array::new(vec![1, i64::MAX].into(), Some(vec![true, false].into()));
    let times = TimestampMillisecondArray::from(vec![0, i64::MAX]);
    Table::of_texts(vec!["a", "b"]).with("n", Type::BigInt, Arc::new(numbers)).with(
        "t",
        Type::Timestamp(3),
        Arc::new(times),
    )
}

#[test]
fn null_and_unselected_rows_do_not_overflow() {
    let table = extremes();
    for sql in ["n + n", "n * 2", "CAST(n AS INT) + 1", "CAST(n AS DECIMAL(1, 0)) + 1"] {
        assert_eq!(table.values(sql), ["2", "NULL"], "{sql}");
    }
    for sql in ["YEAR(t + INTERVAL '1' SECOND)", "YEAR(CAST(t AS DATE))"] {
        assert!(table.select(sql, "TRUE").is_err(), "{sql}");
        assert_eq!(table.values(&format!("IF(s = 'a', {sql}, 0)")), ["1970", "0"]);
    }
}

#[test]
fn types_rule_overflow_out() {
    let can_fail = |sql| extremes().bind(sql).unwrap().can_fail();
    for sql in [
        "0.908 * n",
        "n / 2",
        "n % -1",
        "ROUND(n)",
        "CAST(ASCII(s) AS BIGINT) * 2",
        "t - INTERVAL '4' SECOND",
    ] {
        assert!(!can_fail(sql), "{sql}");
    }
    for sql in ["n + 1", "n / -1", "ABS(n)", "CAST(n AS INT)", "t + ASCII(s) * INTERVAL '1' SECOND"] {
        assert!(can_fail(sql), "{sql}");
    }
}

#[test]
fn sinks_take_some_types_without_a_cast() {
    let ty = |name: &str| Table::default().bind(&format!("CAST(NULL AS {name})")).unwrap().ty;
    for (from, to, forth, back) in [
        ("INT", "BIGINT", true, false),
        ("BIGINT", "DECIMAL(5, 1)", true, false),
        ("DECIMAL(24, 3)", "DECIMAL(23, 3)", true, true),
        ("FLOAT", "DOUBLE", true, false),
        ("INT", "STRING", false, false),
        ("INT", "BOOLEAN", false, false),
        ("TIMESTAMP(3)", "DATE", true, false),
        ("TIMESTAMP(3)", "TIMESTAMP_LTZ(6)", true, true),
        ("ARRAY<INT>", "ARRAY<BIGINT>", true, false),
        ("MAP<STRING, INT>", "MAP<STRING, DOUBLE>", true, false),
        ("ROW<a INT>", "ROW<b BIGINT>", true, false),
        ("ROW<a INT>", "ROW<a INT, b INT>", false, false),
    ] {
        let (from, to) = (ty(from), ty(to));
        assert_eq!((is_assignable(&from, &to), is_assignable(&to, &from)), (forth, back), "{from}, {to}");
        assert!(is_assignable(&Type::Null, &to));
        assert!(!forth || Expr::column(0, from).cast(&to).is_ok());
    }
}

#[test]
fn nanoseconds_compare_with_a_constant_beyond_their_range() {
    let table = Table::of_texts(vec!["2262-04-11 23:00:00.000000001"]);
    for ty in ["TIMESTAMP(9)", "TIMESTAMP_LTZ(9)"] {
        for (test, holds) in [
            ("< TIMESTAMP '9999-12-31 23:59:59'", "TRUE"),
            ("= '9999-12-31 00:00:00'", "FALSE"),
            ("BETWEEN DATE '0001-01-01' AND DATE '9999-12-31'", "TRUE"),
            ("> TIMESTAMP '2262-04-11 23:00:00'", "TRUE"),
        ] {
            assert_eq!(table.values(&format!("CAST(s AS {ty}) {test}")), [holds], "{ty} {test}");
        }
    }
}
