//! The source's tables, and the numbered transactions that change them.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use crate::chaos_support::runs::Random;
use crate::servers::database::{Database, Product};

/// Keys are below it.
const KEYS: u64 = 60;
/// The transactions that the sinks may lack. On a slow machine the backlog would otherwise grow without end.
const AHEAD_MAX: usize = 50;

fn value(random: &mut Random, bound: u64) -> String {
    if random.below(12) == 0 { "NULL".into() } else { random.below(bound).to_string() }
}

fn row(random: &mut Random, id: u64) -> String {
    format!("({id}, {}, {})", value(random, 10), value(random, 100))
}

/// Equal for equal seeds. `clock` holds the number of the last transaction.
pub fn create_tables(db: &Database, seed: u64) {
    let mut random = Random(seed);
    let mut sql =
        "CREATE TABLE clock (id BIGINT PRIMARY KEY, n BIGINT); INSERT INTO clock VALUES (0, 0);".to_string();
    for table in ["t", "u"] {
        let rows =
            Vec::from_iter((0..KEYS).filter(|id| id % 4 != 3).map(|id| row(&mut random, id))).join(", ");
        sql += &format!(
            "CREATE TABLE {table} (id BIGINT PRIMARY KEY, g BIGINT, v BIGINT); INSERT INTO {table} VALUES {rows};"
        );
    }
    // The changes of `u` come without their old rows.
    if db.product == Product::Postgres {
        sql += "ALTER TABLE t REPLICA IDENTITY FULL; ALTER TABLE clock REPLICA IDENTITY FULL";
    }
    db.run(&sql);
}

/// Its effect depends only on the tables.
fn change(random: &mut Random) -> String {
    let (table, id, other) = (random.one_of(&["t", "u"]), random.below(KEYS), random.below(KEYS));
    let group = random.below(10);
    match random.below(12) {
        0..3 => {
            format!("DELETE FROM {table} WHERE id = {id}; INSERT INTO {table} VALUES {}", row(random, id))
        }
        3 => format!("DELETE FROM {table} WHERE id = {id}"),
        4 | 5 => format!("UPDATE {table} SET g = {} WHERE id = {id}", value(random, 10)),
        6 | 7 => format!("UPDATE {table} SET v = {} WHERE id = {id}", value(random, 100)),
        8 => format!("UPDATE {table} SET v = MOD(v + {id}, 100) WHERE g = {group}"),
        9 => format!("UPDATE {table} SET g = MOD(g + 1, 10) WHERE MOD(id, 10) = {group}"),
        10 => {
            format!("DELETE FROM {table} WHERE id = {other}; UPDATE {table} SET id = {other} WHERE id = {id}")
        }
        // A state that no commit has.
        _ => format!("UPDATE {table} SET v = v + 1000; UPDATE {table} SET v = v - 1000"),
    }
}

fn transaction(random: &mut Random, number: usize) -> String {
    let mut statements = Vec::from_iter((0..=random.below(4)).map(|_| change(random)));
    let (first, last) = match random.below(4) {
        0 => ("DELETE FROM clock".into(), format!("INSERT INTO clock VALUES (0, {number})")),
        1 => (
            "INSERT INTO clock VALUES (1, -1)".into(),
            format!("DELETE FROM clock WHERE id = 1; UPDATE clock SET n = {number}"),
        ),
        _ => (format!("UPDATE clock SET n = {number}"), change(random)),
    };
    statements.insert(0, first);
    format!("BEGIN; {}; {last}; COMMIT;", statements.join("; "))
}

/// Commits one transaction after another until it is over, and returns them. The first has the number 1.
pub fn write(db: &Database, seed: u64, shown: &AtomicUsize, is_over: &AtomicBool) -> Vec<String> {
    let (mut session, mut random, mut done) = (db.session(), Random(!seed), Vec::new());
    while !is_over.load(Ordering::Relaxed) {
        if done.len() < shown.load(Ordering::Relaxed) + AHEAD_MAX {
            done.push(transaction(&mut random, done.len() + 1));
            session.run(&done[done.len() - 1]);
        }
        std::thread::sleep(Duration::from_millis(random.below(80)));
    }
    done
}
