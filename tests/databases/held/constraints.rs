//! Copies whose tables have the constraints of their source.

use crate::servers::database::{Database, Product};
use crate::servers::sql::Script;

/// Children come first, so the job must find the order itself.
const TABLES: [(&str, &str); 2] = [("orders", "buyer INT"), ("users", "email STRING, boss INT")];

fn create(db: &Database, on_delete: &str) {
    db.run(&format!(
        "CREATE TABLE users (id INT PRIMARY KEY, email VARCHAR(40) NOT NULL UNIQUE, boss INT, FOREIGN KEY (boss) REFERENCES users (id));
         CREATE TABLE orders (id INT PRIMARY KEY, buyer INT NOT NULL, FOREIGN KEY (buyer) REFERENCES users (id) {on_delete})"
    ));
}

fn log_old_rows(db: &Database, tables: &[&str]) {
    for table in tables.iter().filter(|_| db.product == Product::Postgres) {
        db.run(&format!("ALTER TABLE {table} REPLICA IDENTITY FULL"));
    }
}

fn contents(db: &Database) -> Vec<String> {
    db.rows("SELECT * FROM users ORDER BY id; SELECT * FROM orders ORDER BY id")
}

fn copy(product: Product, on_delete: &str) {
    let Some((source, target)) = product.database().zip(product.database()) else { return };
    create(&source, on_delete);
    create(&target, on_delete);
    log_old_rows(&source, &["users", "orders"]);
    source.run(
        "INSERT INTO users VALUES (3, 'c', NULL), (2, 'b', 3), (1, 'a', 2); INSERT INTO orders VALUES (1, 1), (2, 2), (3, 3)",
    );
    let declare = |(name, columns): (&str, &str)| {
        let columns = format!("id INT PRIMARY KEY NOT ENFORCED, {columns}");
        let (from, to) = (source.cdc(name), target.jdbc(name));
        format!(
            "CREATE TABLE {name} ({columns}) WITH ({from}); CREATE TABLE {name}_copy ({columns}) WITH ({to});"
        )
    };
    let inserts = TABLES.map(|(name, _)| format!("INSERT INTO {name}_copy SELECT * FROM {name};")).concat();
    let mut script =
        Script::start(&format!("{} EXECUTE STATEMENT SET BEGIN {inserts} END", TABLES.map(declare).concat()));
    for transaction in [
        "SELECT 1",
        // A swap through a third value.
        "UPDATE users SET email = 'x' WHERE id = 1; UPDATE users SET email = 'a' WHERE id = 2; UPDATE users SET email = 'b' WHERE id = 1",
        // A new row takes over the value and the children of one that goes.
        "INSERT INTO users VALUES (9, 'x', 2); UPDATE orders SET buyer = 9 WHERE buyer = 1; DELETE FROM users WHERE id = 1;
         UPDATE users SET email = 'b' WHERE id = 9",
        // A cycle of references.
        "INSERT INTO users VALUES (4, 'd', NULL), (5, 'e', 4); UPDATE users SET boss = 5 WHERE id = 4; INSERT INTO orders VALUES (4, 4)",
        "UPDATE users SET boss = NULL WHERE id = 4; DELETE FROM orders WHERE id = 4; DELETE FROM users WHERE id = 5;
         DELETE FROM users WHERE id = 4",
        // A parent that is replaced must not take its children along in the copy.
        "DELETE FROM orders WHERE id = 1; DELETE FROM users WHERE id = 9; INSERT INTO users VALUES (9, 'z', NULL);
         INSERT INTO orders VALUES (1, 9)",
    ] {
        source.run(&format!("BEGIN; {transaction}; COMMIT"));
        script.eventually(|_| contents(&target), contents(&source));
    }
}

#[test]
fn a_postgres_copy_obeys_unique_indexes_and_foreign_keys() {
    copy(Product::Postgres, "");
    copy(Product::Postgres, "ON DELETE CASCADE");
}

#[test]
fn a_mysql_copy_obeys_unique_indexes_and_foreign_keys() {
    copy(Product::Mysql, "");
    copy(Product::Mysql, "ON DELETE CASCADE");
}

#[test]
fn referenced_rows_hand_a_unique_foreign_key_on() {
    let Some((source, target)) = Product::Postgres.database().zip(Product::Postgres.database()) else {
        return;
    };
    for db in [&source, &target] {
        db.run(
            "CREATE TABLE desks (id INT PRIMARY KEY); INSERT INTO desks SELECT generate_series(1, 21);
             CREATE TABLE staff (id INT PRIMARY KEY, desk INT NOT NULL UNIQUE REFERENCES desks);
             CREATE TABLE badges (owner INT REFERENCES staff)",
        );
    }
    log_old_rows(&source, &["staff"]);
    source.run("INSERT INTO staff SELECT id, id FROM desks WHERE id <= 20");
    let columns = "id INT PRIMARY KEY NOT ENFORCED, desk INT";
    let mut script = Script::start(&format!(
        "CREATE TABLE staff ({columns}) WITH ({}); CREATE TABLE mirror ({columns}) WITH ({}); INSERT INTO mirror SELECT * FROM staff",
        source.cdc("staff"),
        target.jdbc("staff")
    ));
    let moved = || target.value("SELECT COUNT(*) || ' ' || COALESCE(SUM(desk - id), 0) FROM staff");
    script.eventually(|_| moved(), "20 0");
    let moves = (1..=20).rev().map(|id| format!("UPDATE staff SET desk = desk + 1 WHERE id = {id};"));
    source.run(&format!("BEGIN; {} COMMIT", String::from_iter(moves)));
    script.eventually(|_| moved(), "20 20");
}

#[test]
fn a_key_that_ignores_case_follows_its_spelling() {
    let collation =
        "CREATE COLLATION folded (provider = icu, locale = 'und-u-ks-level2', deterministic = false);";
    for (product, before, ty) in
        [(Product::Postgres, collation, "TEXT COLLATE folded"), (Product::Mysql, "", "VARCHAR(9)")]
    {
        let Some((source, target)) = product.database().zip(product.database()) else { return };
        let create = format!("{before} CREATE TABLE names (name {ty} PRIMARY KEY, v INT)");
        source.run(&format!("{create}; INSERT INTO names VALUES ('ann', 1), ('BOB', 2)"));
        log_old_rows(&source, &["names"]);
        target.run(&create);
        let columns = "name STRING PRIMARY KEY NOT ENFORCED, v INT";
        let mut script = Script::start(&format!(
            "CREATE TABLE names ({columns}) WITH ({}); CREATE TABLE copy ({columns}) WITH ({}); INSERT INTO copy SELECT * FROM names",
            source.cdc("names"),
            target.jdbc("names")
        ));
        let rows = |_: &Script| target.rows("SELECT * FROM names ORDER BY v");
        script.eventually(rows, ["ann|1", "BOB|2"]);
        source.run("UPDATE names SET name = CASE v WHEN 1 THEN 'ANN' ELSE 'bob' END");
        script.eventually(rows, ["ANN|1", "bob|2"]);
    }
}

#[test]
fn a_parent_that_moves_between_two_inserts_keeps_its_children() {
    let Some(db) = Product::Postgres.database() else { return };
    super::create_tables(&db);
    db.run("CREATE TABLE child (k BIGINT REFERENCES result ON DELETE CASCADE); INSERT INTO t VALUES (1, 0, 1), (2, 1, 1)");
    let job = super::keeping(
        &db,
        "SELECT id, v FROM t WHERE g = 0; INSERT INTO `result` SELECT id, -v FROM t WHERE g = 1; END",
    );
    let mut script =
        Script::start(&job.replacen("INSERT INTO", "EXECUTE STATEMENT SET BEGIN INSERT INTO", 1));
    script.eventually(|_| super::result(&db), ["1|1", "2|-1"]);
    db.run("INSERT INTO child VALUES (1), (2); UPDATE t SET g = 1 - g");
    script.eventually(|_| super::result(&db), ["1|-1", "2|1"]);
    assert_eq!(db.value("SELECT COUNT(*) FROM child"), "2");
}

#[test]
fn parents_swap_unique_dates_and_decimals() {
    for product in [Product::Postgres, Product::Mysql] {
        let Some((source, target)) = product.database().zip(product.database()) else { return };
        let create = "CREATE TABLE rates (id INT PRIMARY KEY, since DATE NOT NULL UNIQUE, rate DECIMAL(5, 2) NOT NULL UNIQUE)";
        source.run(&format!(
            "{create}; INSERT INTO rates VALUES (1, '2026-01-01', 1.5), (2, '2024-02-29', -2)"
        ));
        log_old_rows(&source, &["rates"]);
        target.run(&format!(
            "{create}; CREATE TABLE loans (rate INT, FOREIGN KEY (rate) REFERENCES rates (id))"
        ));
        let columns = "id INT PRIMARY KEY NOT ENFORCED, since DATE, rate DECIMAL(5, 2)";
        let mut script = Script::start(&format!(
            "CREATE TABLE rates ({columns}) WITH ({}); CREATE TABLE copy ({columns}) WITH ({}); INSERT INTO copy SELECT * FROM rates",
            source.cdc("rates"),
            target.jdbc("rates")
        ));
        let rows = |_: &Script| target.rows("SELECT * FROM rates ORDER BY id");
        script.eventually(rows, ["1|2026-01-01|1.50", "2|2024-02-29|-2.00"]);
        source.run("BEGIN; DELETE FROM rates; INSERT INTO rates VALUES (2, '2026-01-01', 1.5), (1, '2024-02-29', -2); COMMIT");
        script.eventually(rows, ["1|2024-02-29|-2.00", "2|2026-01-01|1.50"]);
    }
}
