//! A SQL job counts the records of a topic in PostgreSQL, through faults of the cluster and an upgrade of its script.

use std::time::{Duration, Instant};

use super::faults::strike;
use super::group;
use crate::chaos_support::runs::{Plan, Random};
use crate::chaos_support::{Verdict, await_checkpoint};
use crate::process::{pause, run};
use crate::servers::sql::RESTARTS;
use crate::servers::{database, kafka};

const ROUND: u64 = 200;

#[test]
fn each_record_is_counted_once() {
    let (Some(kafka), Some(database)) = (kafka::broker(), database::postgres()) else { return };
    let plan = Plan::or("2 1 1");
    let (topic, folder) = (kafka.topic("payments", 2), tempfile::tempdir().unwrap());
    database.run("CREATE TABLE counts (id bigint PRIMARY KEY, seen bigint)");
    let script = folder.path().join("job.sql").display().to_string();
    let text = format!(
        "{RESTARTS} SET 'execution.checkpointing.interval' = '1 s';
        SET 'execution.checkpointing.tolerable-failed-checkpoints' = '100000';
        SET 'execution.checkpointing.dir' = '{place}'; SET 'execution.checkpointing.savepoint-dir' = '{place}';
        CREATE TABLE payments (id BIGINT) WITH ('connector' = 'kafka', 'topic' = '{topic}', 'format' = 'json',
            'properties.bootstrap.servers' = '{}', 'scan.startup.mode' = 'earliest-offset');
        CREATE TABLE counts (id BIGINT PRIMARY KEY NOT ENFORCED, seen BIGINT) WITH ({});
        INSERT INTO counts SELECT id, COUNT(*) FROM payments GROUP BY id;",
        kafka.address,
        database.jdbc("counts"),
        place = folder.path().display(),
    );
    std::fs::write(&script, text).unwrap();
    let (cluster, mut random) = (group(plan.workers).started(), Random(plan.seed));
    run(&mut cluster.flott(&["sql", "-d", "-p", "2", "-f", &script])).succeeded();
    let job = cluster.jobs()[0]["jid"].as_str().unwrap().to_string();
    await_checkpoint(&cluster, &job);
    let send = |partition, ids: std::ops::Range<u64>| {
        kafka.send(&topic, partition, ids.map(|id| format!("{{\"id\": {id}}}")))
    };
    for number in 0..plan.faults {
        send(number as i32 % 2, number * ROUND..(number + 1) * ROUND);
        strike(&cluster, &plan, number, &mut random);
    }
    // The first may have begun before the last fault.
    await_checkpoint(&cluster, &job);
    await_checkpoint(&cluster, &job);
    run(&mut cluster.flott(&["upgrade", &job, &script])).succeeded();

    // Each id comes once more, which shows its state.
    let (ids, sent) = (0..plan.faults * ROUND, Instant::now());
    send(0, ids.clone());
    while database.value("SELECT count(*) FROM counts WHERE seen >= 2") != ids.end.to_string()
        && sent.elapsed() < Duration::from_secs(120)
    {
        pause(sent);
    }
    let rows = database.rows("SELECT id || ' ' || seen - 1 FROM counts WHERE seen > 1");
    let found = rows
        .iter()
        .filter_map(|row| row.split_once(' '))
        .map(|(id, seen)| (id.to_string(), seen.parse().unwrap()));
    let mut verdict = Verdict::default();
    verdict.check(found.collect(), ids.map(|id| id.to_string()));
    verdict.passes(plan.faults);
    cluster.stop();
}
