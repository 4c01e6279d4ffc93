//! All groups of a pattern by SQL's `REGEXP_EXTRACT`, beside the crate `regex`, which only finds their positions.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{ArrayRef, StringViewArray};
use flott_dataflow::columnar::ChangeBatch;
use flott_expr::{Expr, Program};
use flott_types::{Type, ZoneId};
use regex::Regex;

use crate::measure::compare;
use crate::orders::{COUNT, scattered};

const PATTERNS: [(&str, &str); 3] = [
    ("anchored", r#"^([^ ]+) [^ ]+ [^ ]+ \[[^\]]+\] "([^ ]+) ([^ ]+) [^"]*" ([0-9]+)"#),
    ("lazy", r#"(.*?) - - \[(.*?)\] "(.*?)" (.*?) "#),
    ("searching", r#""(GET|POST) /shop/([0-9]+)/item/([0-9]+)"#),
];

fn line(row: usize) -> String {
    let [host, shop, item, bytes] =
        [(1, 256), (2, 50), (3, 20_000), (4, 3000)].map(|(column, limit)| scattered(row, column, limit));
    format!(
        r#"10.0.{host}.7 - - [01/Jan/2026:10:00:00 +0000] "GET /shop/{shop}/item/{item} HTTP/1.1" 200 {bytes} "-" "Mozilla/5.0 (X11)""#
    )
}

pub fn run() {
    let lines = StringViewArray::from_iter_values((0..COUNT).map(line));
    for (name, pattern) in PATTERNS {
        let regex = Regex::new(pattern).unwrap();
        let extract = |group: usize| {
            let group = Expr::bigint(group as i64);
            Expr::call("REGEXP_EXTRACT", vec![Expr::column(0, Type::String), Expr::string(pattern), group])
                .unwrap()
        };
        let program =
            Program::new(None, &Vec::from_iter((1..regex.captures_len()).map(extract)), ZoneId::UTC).unwrap();
        // The matches of a column are remembered, so each round has another.
        let ours = || {
            let column: ArrayRef = Arc::new(lines.clone());
            program.run(&ChangeBatch::new(COUNT, vec![column]).unwrap(), 0).unwrap()
        };
        let mut places = regex.capture_locations();
        let theirs = || {
            let mut parts = Vec::with_capacity(COUNT * places.len());
            for line in lines.iter().flatten() {
                regex.captures_read(&mut places, line).unwrap();
                parts.extend(
                    (1..places.len())
                        .filter_map(|group| places.get(group))
                        .map(|(start, end)| &line[start..end]),
                );
            }
            parts
        };
        compare((&format!("groups of a log line, {name}"), "regex"), COUNT, ours, theirs, |ours, theirs| {
            let row =
                |row: usize| ours.columns().iter().map(move |column| column.as_string_view().value(row));
            (0..COUNT).flat_map(row).eq(theirs)
        });
    }
}
