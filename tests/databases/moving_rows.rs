//! A job whose rows move between two statements that write one table.

use std::path::Path;

use serde_json::json;

/// Fills `table (id INT, n INT)` with the ids 0 to 5, and `n` as `MOD(id, 2)`. Each row was the other statement's before.
pub fn between_statements(folder: &Path, table: &str) -> String {
    let row = |id: i32, parity: i32| json!({"id": id, "is_open": id % 2 == parity});
    let inserts = (0..6).map(|id| json!({"op": "c", "after": row(id, 0)}));
    let updates = (0..6).map(|id| json!({"op": "u", "before": row(id, 0), "after": row(id, 1)}));
    let path = folder.join("changes");
    std::fs::write(&path, String::from_iter(inserts.chain(updates).map(|change| format!("{change}\n"))))
        .unwrap();
    format!(
        "CREATE TEMPORARY TABLE changes (id INT PRIMARY KEY NOT ENFORCED, is_open BOOLEAN)
         WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'debezium-json');
         EXECUTE STATEMENT SET BEGIN INSERT INTO {table} SELECT id, 1 FROM changes WHERE is_open;
           INSERT INTO {table} SELECT id, 0 FROM changes WHERE NOT is_open; END;",
        path.display()
    )
}
