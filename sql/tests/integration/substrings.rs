//! Joins on a text that contains another, against the same joins with a condition that no search understands.

use crate::harness::{BATCH, FOUR_TASKS, STREAMING, TINY_BUDGET, check_all, in_each_way, same_rows};

/// Some texts and words are NULL, empty, or longer than a point. The words come after the texts, and `changing` revises them.
const TABLES: &str = "
    CREATE TABLE numbers (id BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '1000000',
      'fields.id.kind' = 'sequence', 'fields.id.start' = '0', 'fields.id.end' = '799');
    CREATE VIEW texts AS SELECT id, MOD(id, 2) AS k, CASE MOD(id, 50) WHEN 0 THEN NULL WHEN 1 THEN ''
      ELSE 'https://é.example/' || MOD(id * 7, 1000) || '/中' || MOD(id, 90) END AS s FROM numbers WHERE id < 150;
    CREATE VIEW words AS SELECT id, MOD(id, 2) AS k, CASE WHEN id = 700 THEN '' ELSE CASE MOD(id, 7) WHEN 0 THEN NULL
      WHEN 1 THEN '中' || (id / 7) WHEN 2 THEN 'https://é.example/' || id WHEN 3 THEN '/' || id || '_中' WHEN 4 THEN '%/' || id || '/%'
      ELSE CAST(id AS STRING) END END AS s FROM numbers WHERE id >= 150;
    CREATE VIEW changing AS SELECT MOD(id, 300) AS id, MIN(k) AS k, MAX(s) AS s FROM words GROUP BY MOD(id, 300);";

#[test]
fn a_search_finds_each_text_that_contains_a_word() {
    let conditions = [
        "a.s LIKE '%' || b.s || '%'",
        "a.s LIKE b.s OR ENDSWITH(a.s, b.s)",
        "POSITION(b.s IN a.s) > 0 AND a.id + 400 < b.id",
        "a.k = b.k AND (INSTR(a.s, b.s) <> 0 OR a.id + 700 = b.id)",
        "RIGHT(a.s, CHAR_LENGTH(b.s)) = b.s",
        "a.s LIKE '%' || b.s",
        // The part cannot be computed for one word, which the other condition rules out.
        "a.id * b.id * (b.id - 400) <> 0 AND ENDSWITH(a.s, CAST(MOD(900, b.id - 400) AS STRING))",
    ];
    let forms = [
        "SELECT a.id, b.id FROM texts a FULL JOIN words b ON ?",
        "SELECT a.id FROM texts a WHERE NOT EXISTS (SELECT * FROM words b WHERE b.id <> 700 AND (?))",
        "SELECT b.id FROM words b WHERE EXISTS (SELECT * FROM texts a WHERE ?)",
        "SELECT a.id, b.id FROM changing b LEFT JOIN texts a ON ?",
    ];
    let all = forms.iter().flat_map(|form| conditions.map(|on| (*form, on))).enumerate();
    let cases = Vec::from_iter(all.step_by(if flott_testing::is_long() { 1 } else { 2 }));
    check_all("substrings", &cases, |(at, (form, on))| {
        let wanted = BATCH.table(TABLES, &form.replace('?', &format!("CAST({on} AS STRING) = 'TRUE'")))?;
        let (query, way) = (form.replace('?', on), [&STREAMING, &FOUR_TASKS, &TINY_BUDGET][at % 3]);
        assert!(wanted.len() > 1, "{query} gives only its header");
        in_each_way(&query, &[&BATCH, way], &|way| same_rows(&wanted, &way.table(TABLES, &query)?))
    });
}
