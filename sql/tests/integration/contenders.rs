//! Tops of overlapping windows, against plans that copy every row for each window.

use crate::harness::{BATCH, STREAMING, Way, check_all, in_each_way, same_rows};
use crate::pairs::rows;

#[test]
fn the_top_of_a_window_does_not_miss_the_rows_that_are_dropped_before_it() {
    let windows = [
        "HOP(TABLE t, DESCRIPTOR(ts), INTERVAL '2' SECOND, INTERVAL '21' SECOND)",
        "CUMULATE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' SECOND, INTERVAL '10' SECOND)",
    ];
    // One task decides ties by arrival.
    let tops = [
        ("window_start, window_end ORDER BY x DESC", "TRUE", 3),
        ("s, window_end, window_start ORDER BY x, k DESC", "TRUE", 2),
        ("window_start, window_end, s ORDER BY ts DESC", "TRUE", 1),
        ("window_start, window_end ORDER BY ts", "TRUE", 1),
        ("window_start, window_end ORDER BY x", "MOD(id + SECOND(window_end), 3) = 0", 2),
        ("window_start, window_end ORDER BY ABS(x - SECOND(window_end))", "TRUE", 2),
        ("s ORDER BY window_end DESC, x", "TRUE", 9),
    ];
    let query = |window, (over, filter, limit)| {
        let numbered = format!(
            "SELECT *, ROW_NUMBER() OVER (PARTITION BY {over}) AS n FROM TABLE({window}) WHERE {filter}"
        );
        format!("SELECT id, window_end, n FROM ({numbered}) WHERE n <= {limit}")
    };
    let queries = windows.map(|window| tops.map(|top| query(window, top))).concat();
    check_all("tops of windows", &queries, |query| {
        let wanted = rows(&STREAMING, "SET 'table.optimizer.rules-enabled' = 'false';", query)?;
        assert!(wanted.len() > 10, "{query}");
        in_each_way(query, &[&STREAMING, &Way { tasks: 1, ..BATCH }], &|way| {
            same_rows(&wanted, &rows(way, "", query)?)
        })
    });
}
