//! The files in `tests/slt`, whose answers `scripts/flink-answers.sh` took from Flink. Those in
//! `tests/slt/duckdb` have DuckDB's answers, since Flink refuses many of their queries.
//!
//! `FLOTT_SLT=ranks` or `FLOTT_SLT=ranks.slt:12` runs only the records whose place contains that text.

use std::fs;

use sqllogictest::{
    Condition, DefaultColumnType, ExpectedError, QueryExpect, Record, SortMode, StatementExpect,
};

use crate::harness::{
    BATCH, FOUR_TASKS, SINGLE_ROWS, STREAMING, TINY_BUDGET, Way, check_all, in_each_way, same_rows,
};

const FOLDER: &str = "tests/slt";

struct Case {
    place: String,
    /// The tables, and the file's statements so far.
    setup: String,
    sql: String,
    ways: Vec<&'static Way>,
    wanted: Wanted,
}

enum Wanted {
    Table { lines: Vec<String>, is_ordered: bool },
    Refusal(ExpectedError),
}

fn read(name: &str) -> String {
    fs::read_to_string(format!("{FOLDER}/{name}"))
        .unwrap()
        .replace("${DATA}", &format!("file://{}/{FOLDER}/data", flott_testing::crate_folder()))
}

fn cases_of(name: &str) -> Vec<Case> {
    let mut setup = read("tables.sql");
    let mut cases = Vec::new();
    for record in sqllogictest::parse_with_name::<DefaultColumnType>(&read(name), name).unwrap() {
        let (loc, conditions, sql, wanted) = match record {
            Record::Statement { sql, expected: StatementExpect::Ok, .. } => {
                setup += &format!("{sql};\n");
                continue;
            }
            Record::Statement { loc, conditions, sql, expected: StatementExpect::Error(error), .. } => {
                (loc, conditions, sql, Wanted::Refusal(error))
            }
            Record::Query {
                loc,
                conditions,
                sql,
                expected: QueryExpect::Results { results, sort_mode, .. },
                ..
            } => {
                let is_ordered = sort_mode != Some(SortMode::RowSort);
                (loc, conditions, sql, Wanted::Table { lines: results, is_ordered })
            }
            Record::Comment(_) | Record::Newline | Record::Condition(_) => continue,
            other => panic!("{name}: unsupported record {other}"),
        };
        let mut ways = vec![&BATCH, &STREAMING, &SINGLE_ROWS, &FOUR_TASKS, &TINY_BUDGET];
        // Their plans are large, and the random queries try such plans in the other ways.
        ways.truncate(if name.starts_with("duckdb/") { 2 } else { ways.len() });
        for condition in conditions {
            ways.retain(|way| match &condition {
                Condition::OnlyIf { label } => label == way.mode,
                Condition::SkipIf { label } => label != way.mode,
            });
        }
        assert!(!ways.is_empty(), "{loc} never runs");
        if ways.len() > 2 && !flott_testing::is_long() {
            // The first way, and the others in turn.
            ways = vec![ways[0], ways[1 + cases.len() % (ways.len() - 1)]];
        }
        cases.push(Case { place: loc.to_string(), setup: setup.clone(), sql, ways, wanted });
    }
    cases
}

fn check(case: &Case, way: &Way) -> Result<(), String> {
    match &case.wanted {
        Wanted::Table { lines, is_ordered } => {
            let found = way.table(&case.setup, &case.sql)?;
            same_rows(lines, &found)?;
            if *is_ordered && found != *lines { Err(format!("wrong order: {found:?}")) } else { Ok(()) }
        }
        Wanted::Refusal(pattern) => {
            let message = way.execute(&case.setup, &case.sql)?.err().ok_or("not refused")?;
            // The message quotes the statement, which must not be what matches.
            let reason = case.sql.lines().fold(message.clone(), |rest, line| rest.replace(line, ""));
            if pattern.is_match(&reason, None) {
                Ok(())
            } else {
                Err(format!("wanted {pattern}, found: {message}"))
            }
        }
    }
}

#[test]
fn queries_answer_as_flink_does() {
    let filter = std::env::var("FLOTT_SLT").unwrap_or_default();
    let names = |folder: &'static str| {
        let entries = fs::read_dir(format!("{FOLDER}/{folder}")).unwrap();
        entries.map(move |entry| format!("{folder}{}", entry.unwrap().file_name().display()))
    };
    let cases: Vec<Case> = names("")
        .chain(names("duckdb/"))
        .filter(|name| name.ends_with(".slt"))
        .flat_map(|name| cases_of(&name))
        .filter(|case| case.place.contains(&filter))
        .collect();
    let refusals = cases.iter().filter(|case| matches!(case.wanted, Wanted::Refusal(_))).count();
    let runs: usize = cases.iter().map(|case| case.ways.len()).sum();
    println!("{} queries and {refusals} refusals, in {runs} runs", cases.len() - refusals);
    check_all("records", &cases, |case| {
        in_each_way(&format!("{}\n{}", case.place, case.sql), &case.ways, &|way| check(case, way))
    });
}
