//! Servers with their default settings, and servers that restart, lose their log, or are replaced.

use flott_connector_kit::Proxy;

use super::job::{self, COLUMNS, fails, following, mirrors};
use super::{log, schema, snapshot, start, values};
use crate::servers::database::{Database, Own, Product};
use crate::servers::sql::eventually;

/// The log has no names of columns.
fn works_with_defaults(server: &Own) {
    start::starts_where_it_is_told(&server.database());
    values::sends_every_type_both_ways(&server.database());
    schema::follows_columns_by_name(&server.database());
    snapshot::is_exact_under_writes(&server.database(), snapshot::KEYS[0]);
    log::holds_xa_rows_until_their_commit(&server.database());
    snapshot::waits_for_a_commit_that_queries_do_not_see(&server.database());
    outlives_a_crash_and_names_a_purge(server);
}

#[test]
fn mysql_needs_neither_gtids_nor_names_in_its_log() {
    let Some(server) = Product::Mysql.own("--gtid-mode=OFF --binlog-row-metadata=MINIMAL") else { return };
    works_with_defaults(&server);
}

#[test]
fn mariadb_needs_no_metadata_in_its_log_and_may_compress_it() {
    let options = "--binlog-row-metadata=NO_LOG --log-bin-compress --log-bin-compress-min-len=10 --binlog-checksum=NONE";
    let Some(server) = Product::Mariadb.own(options) else { return };
    works_with_defaults(&server);
}

/// Leaves only a new file.
fn purge(database: &Database) {
    database.run("FLUSH BINARY LOGS");
    let files = || database.rows("SHOW BINARY LOGS");
    let newest = files().pop().unwrap();
    let purge = format!("PURGE BINARY LOGS TO '{}'", newest.split('|').next().unwrap());
    // A file stays while a reader has it open.
    eventually(|| database.try_rows(&purge).map(|_| files().len()), Ok(1));
}

fn outlives_a_crash_and_names_a_purge(server: &Own) {
    let database = server.database();
    let mut job = following(&database, "");
    database.run("INSERT INTO t VALUES (2, 'before'); FLUSH LOGS");
    server.kill();
    server.start();
    database.run("UPDATE t SET v = 'after'");
    mirrors(&mut job, &database, "SELECT * FROM t");
    // The position moves on while the table is idle.
    database.run("CREATE TABLE other (id INT)");
    purge(&database);
    (0..2).for_each(|_| job.wait_for_checkpoint());
    job.restore();
    database.run("DELETE FROM t WHERE id = 1");
    job.eventually(|job| job.lines(), ["-D[1, after]"]);
    job.kill();
    database.run("DELETE FROM t");
    purge(&database);
    job.restore();
    fails(&mut job, &["was purged", "start it without its state"]);
}

#[test]
fn a_server_that_is_set_back_is_refused_although_it_has_used_the_gtids_again() {
    for server in [Product::Mysql, Product::Mariadb].into_iter().filter_map(|product| product.own("")) {
        let (database, backup) = (server.database(), tempfile::tempdir().unwrap());
        let mut job = following(&database, "");
        server.back_up(backup.path());
        // This restore loses nothing.
        (0..2).for_each(|_| job.wait_for_checkpoint());
        job.kill();
        server.set_back(backup.path());
        database.run("INSERT INTO t VALUES (2, 'lost')");
        job.restore();
        job.wait_for("+I[2, lost]");
        job.wait_for_checkpoint();
        job.kill();
        server.set_back(backup.path());
        database.run("INSERT INTO t VALUES (3, 'skipped'); INSERT INTO t VALUES (4, 'new')");
        job.restore();
        fails(&mut job, &["has lost transactions that the job has read"]);
        job.restore_as(&job::text(&database, COLUMNS, ", 'scan.accept-restored-server' = 'true'"));
        job.wait_for("+I[4, new]");
    }
}

#[test]
fn a_server_that_lacks_a_transaction_of_which_rows_were_sent_is_refused() {
    let Some(database) = job::alone(Product::Mysql) else { return };
    let forget = format!("{}; SET GLOBAL gtid_purged = 'BEFORE'", reset(&database));
    refuses_a_lost_transaction(&database, "gtid_executed", &forget);
}

#[test]
fn mariadb_is_refused_too_if_another_server_has_used_the_lost_number() {
    let Some(database) = job::alone(Product::Mariadb) else { return };
    let forget = "RESET MASTER; SET GLOBAL gtid_binlog_state = 'BEFORE';
        SET SESSION server_id = 4242; INSERT INTO t VALUES (0, 'other')";
    refuses_a_lost_transaction(&database, "gtid_binlog_state", forget);
}

/// In `forget`, `BEFORE` stands for the value of `variable` before the transaction.
fn refuses_a_lost_transaction(database: &Database, variable: &str, forget: &str) {
    let proxy = Proxy::to(database.address);
    let mut job = following(&database.through(proxy.address()), "");
    let before = database.value(&format!("SELECT @@{variable}"));
    proxy.limit(Some(100_000));
    database.run(&format!("INSERT INTO t SELECT n + 2, REPEAT('x', 200) FROM {}", job::numbers(4)));
    job.wait_for_lines(100);
    proxy.hold(true);
    job.wait_for_checkpoint();
    job.kill();
    assert!(job.lines().len() < 10_000, "the transaction has ended");
    database.run(&forget.replace("BEFORE", &before));
    job.restore_as(&job::text(database, COLUMNS, ""));
    job.wait_for("but the job has read");
    job.wait_for("or if the transactions are lost");
}

/// The statement that makes MySQL forget its log and its GTIDs.
fn reset(database: &Database) -> &'static str {
    if database.value("SELECT @@version").starts_with("8.0") {
        "RESET MASTER"
    } else {
        "RESET BINARY LOGS AND GTIDS"
    }
}

#[test]
fn gtids_carry_a_job_over_a_failover() {
    for product in [Product::Mariadb, Product::Mysql] {
        let (Some(primary), Some(replica)) =
            (product.own(""), product.own("--server-id=2 --log-slave-updates"))
        else {
            return;
        };
        let old = primary.database();
        let new = replica.database().named(&old.name);
        let (admin, port) = (new.named("mysql"), old.address.port());
        admin.run(&format!("SET sql_log_bin = 0; CREATE DATABASE {}", old.name));
        admin.run(&match product {
            Product::Mariadb => format!(
                "RESET MASTER; SET GLOBAL gtid_slave_pos = '{}';
                 CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {port}, MASTER_USER = 'root', MASTER_USE_GTID = slave_pos;
                 START SLAVE",
                old.value("SELECT @@gtid_binlog_pos")
            ),
            _ => format!(
                "{}; SET GLOBAL gtid_purged = '{}';
                 CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, SOURCE_USER = 'root', SOURCE_AUTO_POSITION = 1;
                 START REPLICA",
                reset(&old),
                old.value("SELECT @@gtid_executed")
            ),
        });
        let proxy = Proxy::to(old.address);
        let address = proxy.address();
        let mut job = following(&old.through(address), "");
        old.run("INSERT INTO t VALUES (2, 'read')");
        job.wait_for("+I[2, read]");
        drop(proxy);
        old.run("UPDATE t SET v = 'unread' WHERE id = 1");
        eventually(|| new.try_rows("SELECT v FROM t WHERE id = 1"), Ok(vec!["unread".to_string()]));
        if product == Product::Mysql {
            // A third origin, with a gap.
            let origin = "3e11fa47-71ca-11e1-9e33-c80aa9429562";
            new.run(&format!(
                "SET gtid_next = '{origin}:5'; INSERT INTO t VALUES (5, 'gap'); SET gtid_next = AUTOMATIC"
            ));
        }
        new.run("STOP REPLICA; INSERT INTO t VALUES (3, 'promoted')");
        let _proxy = Proxy::between(address, new.address);
        mirrors(&mut job, &new, "SELECT * FROM t");
        job.wait_for_checkpoint();
        job.restore_as(&job::text(&new, COLUMNS, ""));
        new.run("DELETE FROM t WHERE id = 2");
        job.eventually(|job| job.lines(), ["-D[2, read]"]);
        drop(job);
        if product == Product::Mysql {
            snapshot::waits_for_a_commit_that_queries_do_not_see(&primary.database());
            start::starts_where_it_is_told(&primary.database());
            outlives_a_crash_and_names_a_purge(&primary);
        }
    }
}
