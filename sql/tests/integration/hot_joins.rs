//! Joins and sinks whose keys have many rows.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use crate::harness::{BATCH, FOUR_TASKS, STREAMING, TINY_BUDGET, Way, check_all, in_each_way, same_rows};

/// Each order changes twice. Two thirds of them have the same product.
const SHOP: &str = "
    CREATE TABLE t (id BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '1000000',
      'fields.id.kind' = 'sequence', 'fields.id.start' = '0', 'fields.id.end' = '899');
    CREATE VIEW orders AS SELECT id, version, 'product ' || CAST(NULLIF(GREATEST(MOD(id + version / 600, 15), 10), 14) AS STRING) AS product,
      CAST(version AS DECIMAL(20, 2)) AS amount, ARRAY[id, version] AS tags
    FROM (SELECT MOD(id, 300) AS id, MAX(id) AS version FROM t GROUP BY MOD(id, 300));
    CREATE VIEW products AS SELECT 'product ' || CAST(k AS STRING) AS name, price
    FROM (SELECT 9 + MOD(id / 100, 4) AS k, MAX(id) AS price FROM t WHERE MOD(id, 100) = 0 GROUP BY 9 + MOD(id / 100, 4));";

#[test]
fn chains_of_outer_joins_with_a_hot_key_give_the_batch_result() {
    let queries = [
        "SELECT o.id, o.amount, o.tags, p.price, q.price FROM orders o
         LEFT JOIN products p ON o.product = p.name LEFT JOIN products q ON o.product = q.name AND o.version > q.price + 200",
        "SELECT o.amount > 700, p.name FROM orders o FULL JOIN products p ON o.product = p.name",
    ];
    let tiny = Way { batch_rows: 50, ..TINY_BUDGET };
    check_all("hot joins", &queries, |query| {
        let wanted = BATCH.table(SHOP, query)?;
        in_each_way(query, &[&STREAMING, &FOUR_TASKS, &tiny], &|way| {
            same_rows(&wanted, &way.table(SHOP, query)?)
        })
    });
}

/// The checkpoint was taken in the middle of the input. `output.txt` has the tables that the job leaves.
#[test]
fn a_checkpoint_with_all_rows_of_a_key_in_one_value_restores() {
    let folder = Path::new(flott_testing::crate_folder()).join("tests/released/lists");
    for (backend, tasks, ttl) in [("rocksdb", "1", "0"), ("hashmap", "2", "0"), ("rocksdb", "2", "1h")] {
        let output = Command::new(env!("CARGO_BIN_EXE_flott-sql"))
            .args(["-p", tasks, "--var", "RATE=100000", "-s", "checkpoint", "-f", "job.sql"])
            .args([
                "-D",
                &format!("state.backend.type={backend}"),
                "-D",
                &format!("table.exec.state.ttl={ttl}"),
            ])
            .env_remove(flott::client::COORDINATOR_VARIABLE)
            .current_dir(&folder)
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let mut latest = BTreeMap::new();
        for line in String::from_utf8_lossy(&output.stdout).lines() {
            let (table, row) = (line.split([':', '>']).next().unwrap(), &line[line.find('[').unwrap()..]);
            let key = format!("{table} {}", &row[..2]);
            latest.insert(key, line.contains("> +").then(|| format!("{table} {row}\n")));
        }
        let found: String = latest.into_values().flatten().collect();
        assert_eq!(found, std::fs::read_to_string(folder.join("output.txt")).unwrap(), "{backend} {tasks}");
    }
}
