//! Compares with the answers of a real Flink, kept in `../functions`.

use std::collections::BTreeMap;
use std::fs;

use arrow_array::Int32Array;
use regex::Regex;

use super::*;

const FOLDER: &str = "tests/functions";
const OVERFLOWS: &str = "  overflows: ";
const ROWS: usize = 7;
/// Enough copies of the rows to fill more than one word of a bitmap.
const COPIES: usize = 10;

/// The rows as sliced columns, and each row as constants.
fn inputs(zone: ZoneId) -> (Table, Vec<Table>) {
    let columns: BTreeMap<String, (String, Texts)> =
        serde_json::from_str(include_str!("../functions/columns.json")).unwrap();
    let empty = Table { zone, ..Table::default() };
    let mut rows = vec![empty.clone(); ROWS];
    for (id, row) in (0..).zip(&mut rows) {
        row.names.push("id".into());
        row.exprs.push(Expr::bigint(id));
    }
    let mut table =
        empty.with("id", Type::Int, Arc::new(Int32Array::from_iter_values(0..(ROWS * COPIES) as i32)));
    for (name, (ty, values)) in columns {
        let texts: Texts = values.iter().cycle().take(ROWS * (COPIES + 2)).cloned().collect();
        let (ty, column) =
            Table { zone, ..Table::of_texts(texts) }.column(&format!("CAST(s AS {ty})"), "TRUE").unwrap();
        for (row, value) in rows.iter_mut().zip(values) {
            row.names.push(name.clone());
            row.exprs
                .push(value.map_or(Expr::null(Type::Null), |text| Expr::string(&text)).cast(&ty).unwrap());
        }
        table = table.with(&name, ty, column.slice(ROWS, ROWS * COPIES));
    }
    (table, rows)
}

/// The type and the values, which every way of computing them must agree on.
fn answer(sql: &str, (table, rows): &(Table, Vec<Table>)) -> Result<(String, Texts)> {
    let (ty, all) = table.select(sql, "TRUE").inspect_err(|_| {
        assert!(table.bind(sql).map_or(true, |expr| expr.can_fail()), "{sql} claims that it cannot fail");
    })?;
    let folded: Texts = rows
        .iter()
        .flat_map(|row| row.select(sql, "TRUE").map_or_else(|error| refused(error, sql), |(_, texts)| texts))
        .collect();
    assert!(
        all.chunks(ROWS).all(|copy| copy == folded),
        "{sql}: folded {folded:?}, but over columns {all:?}"
    );
    let thirds: Texts = all.iter().step_by(3).cloned().collect();
    assert_eq!(table.select(sql, "id % 3 = 0").unwrap().1, thirds, "{sql} after a filter");
    let branch = table.select(&format!("CASE WHEN id % 3 = 0 THEN {sql} END"), "TRUE").unwrap().1;
    assert!(branch.iter().step_by(3).eq(&thirds), "{sql} in a branch");
    assert_eq!(table.select(sql, "id < 0").unwrap().1, [], "{sql} on no rows");
    Ok((ty.to_string(), folded))
}

/// The rows that overflow, and the expression with those ruled out. Each must also fail within a column.
fn without_overflows(sql: &str, (table, rows): &(Table, Vec<Table>)) -> (Vec<usize>, String) {
    let overflows = |table: &Table, sql: &str| {
        table.select(sql, "TRUE").is_err_and(|error| error.message().contains("does not fit"))
    };
    let found: Vec<usize> = (0..ROWS).filter(|row| overflows(&rows[*row], sql)).collect();
    if found.is_empty() {
        return (found, sql.into());
    }
    assert!(table.bind(sql).unwrap().can_fail(), "{sql} claims that it cannot fail");
    for row in &found {
        assert!(overflows(table, &format!("CASE WHEN id % {ROWS} = {row} THEN {sql} END")), "{sql}: {row}");
    }
    let others = found.iter().map(|row| format!("id % {ROWS} <> {row}")).collect::<Vec<_>>().join(" AND ");
    let guarded = format!("CASE WHEN {others} THEN {sql} END");
    assert_eq!(table.values_where(sql, &others), table.values_where(&guarded, &others), "{sql}");
    if sql.starts_with("CAST(") {
        assert_eq!(table.values(&format!("TRY_{sql}")), table.values(&guarded), "TRY_{sql}");
    }
    (found, guarded)
}

/// An array index below 1 gives null from a column, but is refused as a constant.
fn refused(error: Error, sql: &str) -> Texts {
    assert!(error.message().contains("an array has no item"), "{sql}: {error}");
    vec![None]
}

#[test]
fn types_and_values_are_flinks() {
    let strings = Regex::new(r"(VAR)?CHAR\(\d+\)").unwrap();
    let bytes = Regex::new(r"(VAR)?BINARY\(\d+\)").unwrap();
    let parse = |answer: &str| {
        (!answer.starts_with("error")).then(|| {
            let (ty, values) = answer.split_at(answer.find(" [").expect(answer));
            (
                bytes.replace_all(&strings.replace_all(ty, "STRING"), "BYTES").into_owned(),
                serde_json::from_str::<Texts>(values).unwrap(),
            )
        })
    };
    let (mut count, mut wrong) = (0, Vec::new());
    for path in fs::read_dir(FOLDER)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|end| end == "txt"))
    {
        let (text, mut tables) = (fs::read_to_string(path).unwrap(), inputs(ZoneId::UTC));
        let mut lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).peekable();
        while let Some(line) = lines.next() {
            if let Some(zone) = line.strip_prefix("zone ") {
                tables = inputs(zone.parse().unwrap());
                continue;
            }
            let (sql, mut expected) = line.split_once(" => ").expect(line);
            if let Some(difference) = lines.next_if(|next| next.starts_with("  differs: ")) {
                let ours = difference.split_once(" => ").expect(difference).1;
                assert_ne!(parse(ours), parse(expected), "{sql} does not differ");
                expected = ours;
            }
            let marked: Vec<usize> = lines
                .next_if(|next| next.starts_with(OVERFLOWS))
                .map_or(Vec::new(), |line| serde_json::from_str(&line[OVERFLOWS.len()..]).expect(line));
            let mut wanted = parse(expected);
            let (overflows, guarded) = match &mut wanted {
                Some((_, values)) => {
                    marked.iter().for_each(|row| values[*row] = None);
                    without_overflows(sql, &tables)
                }
                None => (Vec::new(), sql.to_string()),
            };
            let found = answer(&guarded, &tables);
            if overflows != marked {
                wrong.push(format!("{sql} overflows in rows {overflows:?}, not {marked:?}"));
            } else if found.as_ref().ok() != wanted.as_ref() {
                let found = found.map_or_else(
                    |error| format!("error: {}", error.message()),
                    |(ty, values)| format!("{ty} {}", serde_json::json!(values)),
                );
                wrong.push(format!("{sql}\n  expected {expected}\n  found    {found}"));
            }
            count += 1;
        }
    }
    assert!(wrong.is_empty(), "{} of {count} differ:\n{}", wrong.len(), wrong.join("\n"));
    assert!(count > 700, "only {count} expressions");
}

/// Whatever a signature lets through, its kernel must handle.
#[test]
fn no_arguments_make_a_function_panic() {
    let (table, _) = inputs("Europe/Berlin".parse().unwrap());
    let batch = table.batch().slice(0, ROWS);
    let args = [
        "NULL",
        "p",
        "i",
        "big",
        "odd",
        "fine",
        "huge",
        "s",
        "'DAY'",
        "dt",
        "tm",
        "ltz",
        "ts9",
        "big * INTERVAL '0.001' SECOND",
        "i * INTERVAL '1' MONTH",
        "x'ff'",
        "ARRAY[NULL]",
        "SPLIT(s, ',')",
        "MAP[1, s]",
        "ROW(i)",
        "TRY_PARSE_JSON(doc)",
        "BITMAP_BUILD(ARRAY[i])",
    ]
    .map(|sql| table.bind(sql).unwrap());
    let run = |expr: Result<Expr>| {
        let Ok(expr) = expr else { return };
        let sql = expr.show(&table.names);
        match Program::new(None, std::slice::from_ref(&expr), table.zone).unwrap().run(&batch, 0) {
            Ok(result) => {
                assert_eq!(*result.columns()[0].data_type(), expr.ty.arrow(), "{sql}");
                result.columns()[0].to_data().validate_full().unwrap();
            }
            Err(error) => assert!(expr.can_fail(), "{sql}: {error}"),
        }
    };
    let operators = ["+", "-", "*", "/", "=", "<", "||", "IS NOT DISTINCT FROM", "$ITEM", "$FLOOR", "$CEIL"];
    for name in flott_expr::function_names().into_iter().chain(operators) {
        run(Expr::call(name, Vec::new()));
        for a in &args {
            run(Expr::call(name, vec![a.clone()]));
            for b in &args {
                run(if name == "CAST" {
                    a.clone().cast(&b.ty)
                } else {
                    Expr::call(name, vec![a.clone(), b.clone()])
                });
                run(Expr::call(name, vec![a.clone(), b.clone(), args[3].clone()]));
            }
        }
    }
}
