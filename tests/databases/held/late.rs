//! What a replaced task sends late overwrites nothing.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use flott_connector_kit::{Proxy, Server};

use super::{create_tables, result};
use crate::cluster_support::{Cluster, kill};
use crate::process::run;
use crate::servers::sql::{Script, eventually};
use crate::servers::{database, redis};

fn signal(process: i32, signal: i32) {
    // SAFETY: touches no memory. The pid belongs to this test's own cluster.
    assert_eq!(unsafe { libc::kill(process, signal) }, 0);
}

#[test]
fn an_executor_that_wakes_after_its_successor_writes_nothing() {
    let Some(redis) = redis::start("") else { return };
    let (mut proxy, input) = (Proxy::to(redis.address), tempfile::tempdir().unwrap());
    let add = |name: &str| {
        std::fs::write(input.path().join(".new"), "1\n").unwrap();
        std::fs::rename(input.path().join(".new"), input.path().join(name)).unwrap();
    };
    let cluster = Cluster::prepare(2).with(&["heartbeat.interval=1 s", "heartbeat.timeout=10 s"]).started();
    let job = format!(
        "CREATE TABLE numbers (n INT) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv',
           'source.monitor-interval' = '100 ms');
         CREATE TABLE total (k STRING, v STRING) WITH ('connector' = 'redis', 'url' = 'redis://{}', 'command' = 'set');
         INSERT INTO total SELECT 'sum', CAST(SUM(n) AS STRING) FROM numbers",
        input.path().display(),
        proxy.address()
    );
    add("1.csv");
    run(&mut cluster.flott(&["sql", "-d", "-p", "1", "-e", &job])).succeeded();
    redis.wait_for("GET sum", "1");

    // The writer keeps repeating the sum 2.
    proxy.take_away();
    add("2.csv");
    let executor = cluster.executors()[0];
    let parent = std::fs::read_to_string(format!("/proc/{executor}/status")).unwrap();
    let is_parent = |name: &&str| parent.contains(&format!("PPid:\t{}\n", cluster.process(name)));
    let worker = ["worker-1", "worker-2"].into_iter().find(is_parent).expect("an executor has a worker");
    let retries = || {
        let logs = cluster.logs().join(worker).read_dir().unwrap().flatten();
        logs.filter_map(|log| std::fs::read_to_string(log.path()).ok()).any(|log| log.contains("retrying"))
    };
    eventually(retries, true);
    [executor, cluster.process(worker)].into_iter().for_each(|process| signal(process, libc::SIGSTOP));
    proxy.give_back();
    add("3.csv");
    redis.wait_for("GET sum", "3");

    // Its worker still sleeps, so nobody tells it. The pause between retries is at most 2 s.
    signal(executor, libc::SIGCONT);
    std::thread::sleep(Duration::from_secs(4));
    assert_eq!(redis.show("GET sum"), "\"3\"");
    kill(cluster.process(worker));
}

#[test]
fn redis_drops_the_connection_of_an_earlier_attempt() {
    let Some(redis) = redis::start("") else { return };
    let mut script = Script::start(&format!(
        "CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '20');
         CREATE TABLE total (k STRING, v STRING) WITH ({}, 'command' = 'set', 'sink.parallelism' = '1');
         INSERT INTO total SELECT 'count', CAST(COUNT(*) AS STRING) FROM numbers",
        redis.options()
    ));
    script.eventually(|_| redis.show("EXISTS count"), "1");
    let clients = redis.show("CLIENT LIST");
    let at = clients.find("name=flott-").expect("the writer has a name");
    let name = clients[at + "name=".len()..].split(' ').next().unwrap();

    // Stands for a proxy that still has a request of the attempt. The writer must then connect again.
    let mut earlier = TcpStream::connect(redis.address).unwrap();
    earlier.set_read_timeout(Some(Duration::from_secs(90))).unwrap();
    write!(earlier, "CLIENT SETNAME {name}\r\nCLIENT KILL TYPE normal\r\n").unwrap();
    let mut answers = String::new();
    earlier.read_to_string(&mut answers).expect("the server hangs up");
    assert!(answers.starts_with("+OK\r\n:"), "{answers}");
}

#[test]
fn a_task_that_writes_key_by_key_commits_nothing_after_its_successor() {
    let Some(db) = database::postgres() else { return };
    create_tables(&db);
    // An updating query over a bounded table does not commit with other sinks.
    let mut script = Script::start(&format!(
        "CREATE TABLE endless (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '1');
         CREATE TABLE slow (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '10', 'number-of-rows' = '100000');
         CREATE TABLE nowhere (n INT) WITH ('connector' = 'blackhole');
         CREATE TABLE total (k BIGINT PRIMARY KEY NOT ENFORCED, a BIGINT) WITH ({});
         EXECUTE STATEMENT SET BEGIN INSERT INTO nowhere SELECT n FROM endless; INSERT INTO total SELECT 1, COUNT(*) FROM slow; END",
        db.jdbc("result")
    ));
    script.eventually(|_| result(&db).len(), 1);
    db.run("UPDATE flott_checkpoints SET attempt = 'the next one'");
    let before = result(&db);
    assert!(script.wait().failed_with(1).contains("another attempt of this task has taken its row"));
    assert_eq!(result(&db), before);
}
