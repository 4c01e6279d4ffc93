//! Random queries give one table in batch and streaming mode, with one task and four, with rules and without, and with a time to live.
//!
//! `FLOTT_SQL_SEEDS=100..5000` or `FLOTT_SQL_SEEDS=17` chooses the seeds.

use std::fs;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::grammar::{DISORDER_SECONDS, Grammar, TABLES};
use crate::harness::{
    BATCH, EXPIRING, FOUR_TASKS, NO_RULES, STREAMING, TINY_BUDGET, check_all, in_each_way, same_rows,
};

pub fn seeds(count: u64) -> Vec<u64> {
    let text = std::env::var("FLOTT_SQL_SEEDS").unwrap_or_else(|_| format!("0..{count}"));
    let number = |text: &str| text.parse::<u64>().expect("FLOTT_SQL_SEEDS is a number or FIRST..END");
    match text.split_once("..") {
        Some((first, end)) => (number(first)..number(end)).collect(),
        None => vec![number(&text)],
    }
}

#[test]
fn random_queries_agree_in_every_way() {
    let (seeds, empty) = (seeds(40), AtomicUsize::new(0));
    check_all("random queries", &seeds, |&seed| {
        let folder = tempfile::tempdir().unwrap();
        let mut grammar = Grammar(seed);
        let mut setup = String::new();
        for table in TABLES {
            let path = folder.path().join(table);
            fs::write(&path, grammar.rows()).unwrap();
            setup += &format!(
                "CREATE TABLE {table} (k INT, n BIGINT, s STRING, ts TIMESTAMP(3),
                   WATERMARK FOR ts AS ts - INTERVAL '{DISORDER_SECONDS}' SECOND)
                 WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv', 'csv.null-literal' = '-');",
                path.display()
            );
        }
        let sql = grammar.query();
        let title = format!("FLOTT_SQL_SEEDS={seed}\n{sql}");
        let wanted = BATCH.table(&setup, &sql).map_err(|error| format!("{title}\n  [batch] {error}"))?;
        empty.fetch_add(usize::from(wanted.len() == 1), Ordering::Relaxed);
        in_each_way(&title, &[&STREAMING, &FOUR_TASKS, &NO_RULES, &TINY_BUDGET, &EXPIRING], &|way| {
            same_rows(&wanted, &way.table(&setup, &sql)?)
        })
    });
    let empty = empty.into_inner();
    assert!(empty <= 3 + seeds.len() / 3, "{empty} empty results prove too little");
}
