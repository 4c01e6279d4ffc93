//! The order in which tasks read their splits makes no row late.

use std::fs;
use std::ops::Range;
use std::path::Path;

use super::sql;
use crate::process::{Started, run};
use crate::servers::sql::Script;

const MINUTES: &str =
    "SELECT MINUTE(window_start) AS m, COUNT(*) AS n FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MINUTE)
     GROUP BY window_start, window_end";
const VERSIONS: &str = "CREATE VIEW keyed AS SELECT YEAR(ts) AS k, ts FROM t;
    CREATE VIEW v AS SELECT k, ts FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS n FROM keyed) WHERE n = 1;";
const AS_OF: &str = "JOIN v FOR SYSTEM_TIME AS OF a.ts b ON a.k = b.k";
const MONITORED: &str = ", 'source.monitor-interval' = '100 ms'";

/// Each file has a row for each second, in order. They appear together.
fn add(root: &Path, name: &str, files: usize, seconds: Range<u32>) {
    let hidden = tempfile::tempdir_in(root.parent().unwrap()).unwrap().keep();
    let rows = String::from_iter(seconds.map(|at| format!("2026-01-01 00:{:02}:{:02}\n", at / 60, at % 60)));
    (0..files).for_each(|file| fs::write(hidden.join(format!("{file}.csv")), &rows).unwrap());
    fs::rename(hidden, root.join(name)).unwrap();
}

fn over(root: &Path, options: &str, query: &str) -> String {
    format!(
        "CREATE TABLE t (ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'filesystem', 'format' = 'csv',
           'path' = '{}'{options}); {query}",
        root.display()
    )
}

fn chaining(is_on: bool) -> String {
    format!("-Dpipeline.operator-chaining.enabled={is_on}")
}

#[test]
fn files_that_overlap_in_time_lose_no_row() {
    let root = tempfile::tempdir().unwrap();
    add(root.path(), "shops", 20, 0..180);
    let on_event = ", 'scan.watermark.emit.strategy' = 'on-event'";
    for (tasks, chains, options) in
        [("1", true, ""), ("3", true, ""), ("2", false, ""), ("1", true, on_event)]
    {
        let rows =
            run(&mut sql(&["-p", tasks, &chaining(chains), "-e", &over(root.path(), options, MINUTES)]));
        assert_eq!(rows.succeeded().matches("\t1200\n").count(), 3, "{tasks} tasks");
    }
}

#[test]
fn an_interval_join_with_a_second_time_compares_no_distant_rows() {
    let root = tempfile::tempdir().unwrap();
    add(root.path(), "shops", 2, 0..600);
    // It divides by zero for rows that are five minutes apart.
    let query = "SELECT a.ts FROM t a LEFT JOIN t b ON FLOOR(a.ts TO DAY) = FLOOR(b.ts TO DAY)
        AND 1 / (MINUTE(a.ts) - MINUTE(b.ts) - 5) = 0 AND b.ts BETWEEN a.ts - INTERVAL '1' SECOND AND a.ts";
    let rows = run(&mut sql(&["-p", "1", "-e", &over(root.path(), "", query)])).succeeded();
    assert_eq!(rows.matches("2026").count(), 4 * (600 + 599));
}

#[test]
fn a_view_over_files_keeps_the_versions_of_the_file_that_is_read_last() {
    let root = tempfile::tempdir().unwrap();
    add(root.path(), "a", 1, 10..20);
    add(root.path(), "b", 1, 0..10);
    let rows = run(&mut sql(&[
        "-p",
        "1",
        "-e",
        &over(root.path(), "", &format!("{VERSIONS} SELECT a.ts = b.ts AS same FROM keyed a {AS_OF}")),
    ]))
    .succeeded();
    assert_eq!(rows.matches("TRUE").count(), 20, "{rows}");
}

#[test]
fn an_edited_temporal_join_keeps_its_versions_although_their_folder_has_grown() {
    let root = tempfile::tempdir().unwrap();
    let job = |more: u32| {
        let insert = format!(
            "{VERSIONS} CREATE TABLE shown (n BIGINT) WITH ('connector' = 'print');
             CREATE TABLE a (k BIGINT, n INT, ts AS TIMESTAMPADD(SECOND, n, TIMESTAMP '2026-02-01 00:00:00'), WATERMARK FOR ts AS ts)
               WITH ('connector' = 'datagen', 'rows-per-second' = '20', 'fields.k.min' = '2026', 'fields.k.max' = '2026',
                 'fields.n.kind' = 'sequence', 'fields.n.start' = '0', 'fields.n.end' = '999999');
             INSERT INTO shown SELECT SECOND(b.ts) + {more} FROM a {AS_OF}"
        );
        over(root.path(), "", &insert)
    };
    add(root.path(), "a", 1, 0..10);
    let mut script = Script::start(&job(100));
    script.wait_for("[109]");
    script.wait_for_checkpoint();
    add(root.path(), "b", 1, 0..1);
    script.restore_as(&job(200));
    script.wait_for("[209]");
}

#[test]
fn windows_over_a_monitored_folder_close_whole_whichever_tasks_get_files() {
    let idling = format!("{MONITORED}, 'scan.watermark.idle-timeout' = '1 ms'");
    for (tasks, chains, options) in [("1", true, &*idling), ("3", true, MONITORED), ("3", false, MONITORED)] {
        let root = tempfile::tempdir().unwrap();
        add(root.path(), "a", 1, 0..61);
        let job = Started::new(&mut sql(&[
            "-p",
            tasks,
            &chaining(chains),
            "-e",
            &over(root.path(), options, MINUTES),
        ]));
        assert_eq!([job.next_line(), job.next_line()], ["m\tn", "0\t60"]);
        add(root.path(), "b", 20, 61..121);
        assert_eq!(job.next_line(), format!("1\t{}", 1 + 20 * 59));
        add(root.path(), "c", 2, 121..181);
        assert_eq!(job.next_line(), format!("2\t{}", 20 + 2 * 59));
    }
}

#[test]
fn watermarks_advance_within_one_file_and_within_files_that_are_declared_ordered() {
    let root = tempfile::tempdir().unwrap();
    let marked = |is_ordered: &str| {
        let options = format!(
            ", 'scan.watermark.emit.strategy' = 'on-event', 'scan.watermark.ordered-splits' = '{is_ordered}'"
        );
        let query = over(root.path(), &options, "SELECT ts FROM t WHERE CURRENT_WATERMARK(ts) IS NOT NULL");
        run(&mut sql(&["-p", "1", "-e", &query]))
    };
    let count = |is_ordered| marked(is_ordered).succeeded().matches("2026").count();
    add(root.path(), "a", 1, 0..10);
    assert_eq!(count("false"), 9);
    add(root.path(), "b", 1, 10..20);
    assert_eq!([count("false"), count("true")], [0, 19]);
    assert!(marked("yes").stderr.contains("must be true or false"));
}

#[test]
fn generated_rows_are_not_late_after_a_scale_down() {
    let job = |tasks: u32, rate: u32| {
        format!(
            "SET 'parallelism.default' = '{tasks}'; SET 'pipeline.auto-watermark-interval' = '1 ms';
             CREATE TABLE t (id INT, ts AS TO_TIMESTAMP_LTZ(id * 100, 3), WATERMARK FOR ts AS ts) WITH ('connector' = 'datagen',
               'rows-per-second' = '{rate}', 'fields.id.kind' = 'sequence', 'fields.id.start' = '0', 'fields.id.end' = '29999');
             CREATE TABLE shown (m BIGINT, n BIGINT) WITH ('connector' = 'print'); INSERT INTO shown {MINUTES}"
        )
    };
    let mut first = Script::start(&job(3, 1));
    first.wait_for_checkpoint();
    first.kill();
    let checkpoint = first.last_checkpoint().unwrap();
    let rows = run(&mut sql(&["-s", checkpoint.to_str().unwrap(), "-e", &job(1, 1_000_000)])).succeeded();
    assert_eq!(rows.matches(", 600]").count(), 50, "{rows}");
}
