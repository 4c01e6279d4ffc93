//! `auto-compaction`: each format, kills, and files that wait for later checkpoints.

use super::place::{BATCH, Place, census, numbers};
use crate::servers::sql::Script;

const NONE: [&str; 0] = [];

#[test]
fn merged_files_of_each_format_hold_the_same_rows() {
    let place = Place::local();
    let formats = [
        "csv csv.header=true",
        "csv csv.header=true compression=gzip",
        "json compression=zstd",
        "avro",
        "parquet",
    ];
    let columns = "(n INT, s STRING, t TIMESTAMP(3), d DECIMAL(9, 2), a ARRAY<INT>)";
    let row = "n, 'a,\"' || CHR(10) || n, TIMESTAMP '1969-12-31 23:59:59.123', CAST(n AS DECIMAL(9, 2)), ARRAY[n, 1]";
    let (mut tables, mut inserts, mut queries) = (String::new(), String::new(), Vec::new());
    for (at, format) in formats.iter().enumerate() {
        let options = format!(
            "format={format} auto-compaction=true sink.rolling-policy.file-size=1 compaction.file-size=1mb sink.file-prefix=day"
        );
        tables += &place.table(&format!("t{at}"), columns, &options);
        inserts += &format!("INSERT INTO t{at} SELECT {row} FROM numbers;");
        let is_same =
            "s = 'a,\"' || CHR(10) || n AND t = TIMESTAMP '1969-12-31 23:59:59.123' AND d = n AND a[1] = n";
        queries.push(census(&format!("t{at} WHERE {is_same}"), 100).0);
    }
    place
        .run(&format!("{tables}{} EXECUTE STATEMENT SET BEGIN {inserts} END;", numbers(100, 500)))
        .succeeded();
    for at in 0..formats.len() {
        let files = place.files(&format!("t{at}"));
        assert!(files.len() == 1 && files[0].matches('-').count() == 4, "one merged file: {files:?}");
        assert!(files[0].starts_with("day-"), "{files:?}");
    }
    let refusal = place.run(&format!("{BATCH}{tables}INSERT OVERWRITE t0 SELECT * FROM t1;")).failed_with(1);
    assert!(refusal.contains("remove 'sink.file-prefix'"), "{refusal}");
    let text = std::fs::read_to_string(place.path("t0").join(&place.files("t0")[0])).unwrap();
    assert!(text.starts_with("n,s,t,d,a\n") && text.matches("n,s").count() == 1, "{text}");
    assert_eq!(place.rows(&format!("{BATCH}{tables}"), &queries.join(" UNION ALL ")), ["100 100 5050"; 5]);
}

/// Each run has a fault and a parallelism, and starts from the checkpoint of the one before.
pub fn compacts_exactly_once(place: &Place, options: &str, runs: &[(&str, u32)]) {
    let options = format!("{options} auto-compaction=true sink.partition-commit.policy.kind=success-file");
    let table = place.table("c", "(n INT, d INT) PARTITIONED BY (d)", &options);
    let job = format!("{table}{} INSERT INTO c SELECT n, n / 7 % 2 FROM numbers;", numbers(900, 300));
    for (fault, tasks) in runs {
        let ended = place.resume(&job, *tasks, fault);
        // On a slow machine, few checkpoints fit into the job.
        if ended.code.is_some() {
            ended.succeeded();
            break;
        }
    }
    let (query, all) = census("c", 900);
    assert_eq!(place.rows(&format!("{BATCH}{table}"), &query), all);
    assert_eq!(place.files("c").iter().filter(|name| name.ends_with("_SUCCESS")).count(), 2);
    let unfinished: Vec<_> = place.hidden("c").into_iter().filter(|name| name.contains(".merg")).collect();
    assert_eq!(unfinished, NONE);
}

#[test]
fn compaction_is_exactly_once_through_kills_and_rescaling() {
    let runs = [
        ("sink.rename=kill@3", 3),
        ("sink.renamed=kill@4", 2),
        ("sink.sync=kill@17", 4),
        ("sink.committed=kill@2", 2),
        ("", 3),
    ];
    compacts_exactly_once(&Place::local(), "format=parquet", &runs);
    compacts_exactly_once(&Place::local(), "format=csv compaction.max-delay=250ms", &runs);
}

#[test]
fn failed_attempts_of_a_job_leave_no_file_behind() {
    let place = Place::local();
    let table = place.table("t", "(n INT)", "format=json auto-compaction=true");
    let restarts = crate::servers::sql::RESTARTS;
    let job = format!("{restarts} SET 'sink.committer.retries' = '0'; {table}{}", numbers(600, 500));
    let ended = place.resume(
        &(job + "INSERT INTO t SELECT n FROM numbers;"),
        3,
        "sink.rename=eio@1,sink.sync=eio@12",
    );
    assert!(ended.code == Some(0) && ended.stderr.contains("Input/output error"), "{ended:?}");
    let (query, all) = census("t", 600);
    assert_eq!((place.rows(&format!("{BATCH}{table}"), &query), place.hidden("t")), (all.into(), vec![]));
}

#[test]
fn small_files_wait_for_their_partition_to_end() {
    let place = Place::local();
    let options = "format=csv auto-compaction=true compaction.max-delay=36500d \
        sink.partition-commit.policy.kind=success-file sink.partition-commit.trigger=partition-time \
        sink.partition-commit.delay=1d";
    let events = "(n INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)";
    let tables = place.table("e", events, "format=csv source.monitor-interval=20ms")
        + &place.table("t", "(n INT, dt STRING) PARTITIONED BY (dt)", options);
    place.write("e/0.csv", "0,2024-01-01 00:00:00\n");
    let insert =
        "SET 'parallelism.default' = '1'; INSERT INTO t SELECT n, DATE_FORMAT(ts, 'yyyy-MM-dd') FROM e;";
    let mut script = Script::start(&(tables + insert));
    let held = || place.hidden("t").iter().filter(|name| name.contains(".part-")).count();
    for n in 1..4 {
        script.eventually(|_| held(), n);
        script.wait_for_checkpoint();
        assert_eq!(place.files("t").len(), n, "nothing is visible");
        place.write(&format!("e/{n}.csv"), &format!("{n},2024-01-0{} 01:00:00\n", 1 + n / 3));
    }
    script.eventually(|_| place.path("t/dt=2024-01-01/_SUCCESS").exists(), true);
    let mut files = place.files("t/dt=2024-01-01");
    files.retain(|name| name.contains("part-"));
    assert_eq!(files.len(), 1, "{files:?}");
    assert_eq!(std::fs::read_to_string(place.path("t/dt=2024-01-01").join(&files[0])).unwrap(), "0\n1\n2\n");
    // The next day's file is in the checkpoint, and a restored job holds it no longer.
    script.wait_for_checkpoint();
    assert_eq!(held(), 1);
    script.restore();
    script.eventually(|_| (held(), place.files("t/dt=2024-01-02").len()), (0, 1));
}

#[test]
fn a_job_without_compaction_goes_on_with_it() {
    let place = Place::local();
    let table = |options| place.table("t", "(n INT)", &format!("format=csv {options}"));
    let job =
        |options| format!("{}{} INSERT INTO t SELECT n FROM numbers;", table(options), numbers(400, 400));
    assert_eq!(place.resume(&job(""), 2, "sink.renamed=kill@1").code, None);
    place.resume(&job("auto-compaction=true"), 2, "").succeeded();
    let (query, all) = census("t", 400);
    assert_eq!(place.rows(&format!("{BATCH}{}", table("")), &query), all);
}
