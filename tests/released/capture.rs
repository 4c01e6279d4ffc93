//! A capture goes on from the snapshots of the third version, and writes the upserts that they hold.

use std::fs::read_to_string;
use std::process::Command;
use std::time::{Duration, Instant};

use super::sql::{WAYS, Way};
use super::{THIRD, sample, snapshot_in, unpack};
use crate::process::{Started, flott, pause, root, run};
use crate::servers::database::Product;

const DEADLINE: Duration = Duration::from_secs(60);
const WRITTEN: &str = "TABLE copies ORDER BY 1; TABLE totals ORDER BY 1";
const WANTED: &str = "TABLE orders ORDER BY 1;
    SELECT customer, count(*), sum(amount), max(amount) FROM orders GROUP BY 1 ORDER BY 1";

/// The snapshot was taken after so many rounds of changes.
fn goes_on(way: Way, rounds: u32) {
    let Some(server) = Product::Postgres.own("") else { return };
    let (database, folder) = (server.database().named("postgres"), tempfile::tempdir().unwrap());
    unpack(&sample(THIRD, "capture.tar.gz"), folder.path());
    let frozen = folder.path().join(way.form);

    // The snapshot's place is in segment 20 of the log. The slot is made before it, and new changes come after it.
    server.stop();
    run(Command::new(root().join("tests/released/postgres_identity.sh")).arg(server.data()).arg("1F"))
        .succeeded();
    server.start();
    for script in [sample(THIRD, "sql/shop.sql"), frozen.join("written.sql")] {
        database.run(&read_to_string(script).unwrap());
    }
    for round in 1..=rounds {
        database.run(&format!("CALL change({round})"));
    }
    database.run("CREATE PUBLICATION flott_shop FOR TABLE orders WITH (publish_via_partition_root = true)");
    database.rows("SELECT pg_create_logical_replication_slot('shop', 'pgoutput')");
    database.rows(&"SELECT pg_create_restore_point('filler'); SELECT pg_switch_wal();".repeat(2));
    // The slot lacks these rounds, so only held upserts can make up the difference.
    assert_ne!(database.rows(WRITTEN), database.rows(WANTED));
    database.run("CALL change(5)");

    let mut command = flott(&["sql", "-p", way.parallelism, "-Dexecution.checkpointing.interval=200 ms"]);
    command.args(["-Dexecution.checkpointing.dir=new", &format!("-Dstate.backend.type={}", way.backend)]);
    command.args(["--var", &format!("PORT={}", database.address.port())]);
    command.arg("-f").arg(sample(THIRD, "sql/capture.sql")).arg("-s").arg(snapshot_in(&frozen));
    let job = Started::new(command.current_dir(&folder).env("TMPDIR", folder.path()));
    let (wanted, began) = (database.rows(WANTED), Instant::now());
    while database.rows(WRITTEN) != wanted && began.elapsed() < DEADLINE {
        pause(began);
    }
    job.signal(libc::SIGINT);
    let said = job.wait().stderr;
    assert_eq!(database.rows(WRITTEN), wanted, "{said}");
}

#[test]
fn from_a_canonical_savepoint() {
    goes_on(WAYS[0], 2);
}

#[test]
fn from_a_native_savepoint() {
    goes_on(WAYS[1], 3);
}

#[test]
fn from_an_incremental_checkpoint() {
    goes_on(WAYS[2], 4);
}
