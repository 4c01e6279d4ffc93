//! A backlog of changes, of which most cancel.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::process::Command;

use serde_json::json;
use tempfile::TempDir;

use crate::harness::{BATCH, STREAMING, Way, check_all, in_each_way, same_rows};

const CHANGES: usize = 9_000;

struct Orders {
    _folder: TempDir,
    changing: String,
    /// The same table at its end.
    last: String,
}

/// 300 orders come, change and go.
fn orders(steps: usize) -> Orders {
    let (folder, mut live, mut changes) = (tempfile::tempdir().unwrap(), BTreeMap::new(), String::new());
    for step in 0..steps {
        let id = step * step % 1009 % 300;
        let row = json!({"id": id, "customer": (id + step / 4000) % 40, "amount": step * 31 % 97});
        let (before, after) = (live.remove(&id), (step % 11 > 0).then_some(row));
        let op = match (&before, &after) {
            (None, None) => continue,
            (None, _) => "c",
            (_, None) => "d",
            _ => "u",
        };
        writeln!(changes, "{}", json!({"before": before, "after": after, "op": op})).unwrap();
        live.extend(after.map(|row| (id, row)));
    }
    let table = |name: &str, key: &str, format: &str, text: String| {
        let path = folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        format!(
            "CREATE TABLE orders (id INT, customer INT, amount INT{key})
             WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = '{format}');",
            path.display()
        )
    };
    let changing = table("changes", ", PRIMARY KEY (id) NOT ENFORCED", "debezium-json", changes);
    let last = table("last", "", "json", Vec::from_iter(live.values().map(ToString::to_string)).join("\n"));
    Orders { _folder: folder, changing, last }
}

#[test]
fn a_consolidated_backlog_gives_the_batch_result() {
    let queries = [
        "SELECT customer, COUNT(*), SUM(amount), MAX(amount), COUNT(DISTINCT amount) FROM orders GROUP BY customer",
        "SELECT o.id, p.amount FROM orders o LEFT JOIN orders p ON o.amount = p.id",
        "SELECT id FROM orders o WHERE amount > (SELECT AVG(amount) FROM orders p WHERE p.customer = o.customer)",
        "SELECT id, place FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY customer ORDER BY amount, id) AS place FROM orders)
         WHERE place <= 2",
        "SELECT id, SUM(amount) OVER (PARTITION BY customer ORDER BY id) FROM orders WHERE amount > 9",
    ];
    let orders = orders(CHANGES);
    check_all("consolidated queries", &queries, |query| {
        let wanted = BATCH.table(&orders.last, query)?;
        in_each_way(query, &[&STREAMING, &Way { name: "2 tasks", tasks: 2, ..STREAMING }], &|way| {
            same_rows(&wanted, &way.table(&orders.changing, query)?)
        })
    });
}

#[test]
fn totals_that_wait_for_their_many_partners_reach_them_all() {
    let setup = "CREATE TABLE t (id BIGINT, k AS MOD(id, 3)) WITH ('connector' = 'datagen', 'rows-per-second' = '100000000',
        'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '30000');";
    let query = "SELECT COUNT(*), SUM(MOD(id * total, 1009)) FROM t JOIN (SELECT k, SUM(id) AS total FROM t GROUP BY k) USING (k)";
    let wanted = BATCH.table(setup, query).unwrap();
    for tasks in [1, 2] {
        same_rows(&wanted, &Way { tasks, batch_rows: 2000, ..STREAMING }.table(setup, query).unwrap())
            .unwrap();
    }
}

/// How many changes a job drops depends on its speed, so this reads the shell's summary of its vertices.
#[test]
fn only_jobs_that_may_skip_states_have_the_step() {
    let orders = orders(20);
    let has_step = |setup: &str, key: &str, query: &str| {
        let sink = format!("CREATE TABLE o (id INT, amount INT{key}) WITH ('connector' = 'print');");
        let output = Command::new(env!("CARGO_BIN_EXE_flott-sql"))
            .args(["-e", &format!("{}{setup}{sink} INSERT INTO o {query}", orders.changing)])
            .env_remove(flott::client::COORDINATOR_VARIABLE)
            .output()
            .unwrap();
        let summary = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && summary.contains("Repair[0]"), "{summary}");
        summary.contains("Repair[0] -> Consolidate")
    };
    let join = "SELECT o.id, p.amount FROM orders o JOIN orders p ON o.amount = p.id";
    assert!(has_step("", "", join));
    assert!(!has_step("", "", "SELECT id, amount FROM orders"));
    assert!(!has_step("", "", "SELECT customer, SUM(amount) FROM orders GROUP BY customer"));
    assert!(!has_step("SET 'table.exec.state.ttl' = '1 h';", "", join));
    // This sink is written at once.
    assert!(!has_step("", ", PRIMARY KEY (id) NOT ENFORCED", join));
}

#[test]
fn the_order_of_a_list_does_not_depend_on_the_backlog() {
    let (orders, query) =
        (orders(CHANGES), "SELECT o.amount, list FROM orders o
         JOIN (SELECT customer, LISTAGG(CAST(MOD(amount, 3) AS STRING)) AS list FROM orders GROUP BY customer) g ON g.customer = o.id");
    let table = |way: &Way| way.table(&orders.changing, query).unwrap();
    same_rows(&table(&Way { batch_rows: 100, ..STREAMING }), &table(&STREAMING)).unwrap();
}
