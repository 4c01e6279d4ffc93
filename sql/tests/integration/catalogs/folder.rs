//! Catalogs in a folder. Each `Shell` stands for another process.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use tempfile::tempdir;

use super::shell::{Shell, one_row};

fn open_as(name: &str, catalog: &Path, secrets: &Path) -> Shell {
    let (catalog, secrets) = (catalog.display(), secrets.display());
    Shell::new(&format!(
        "CREATE CATALOG {name} WITH ('type' = 'filesystem', 'path' = '{catalog}', 'secrets.path' = '{secrets}');
        USE CATALOG {name}"
    ))
}

fn open(folder: &Path) -> Shell {
    open_as("c", &folder.join("catalog"), &folder.join("private"))
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

fn contents(folder: &Path) -> String {
    files(folder).iter().map(|file| fs::read_to_string(file).unwrap()).collect()
}

#[test]
fn definitions_outlive_the_shell_as_they_were() {
    let folder = tempdir().unwrap();
    let mut first = open(folder.path());
    first.run(&format!(
        r"CREATE DATABASE shop COMMENT 'it''s ours' WITH ('a' = 'b'); USE shop; CREATE TABLE numbers {};
        CREATE TABLE tricky (
            a AS - -n, b AS 'it''''s \' || '--' /* why */ || U&'\0041', `c``` AS MAP['k', ARRAY[1, 2]]['k'][2],
            d AS CAST(NULL AS ARRAY<ARRAY<INT>>), e AS TRIM(LEADING FROM ' x'), f AS x'41', g AS 1.5e1, h AS `n`>=1
        ) LIKE numbers;
        CREATE TABLE types (
            a BOOLEAN, b TINYINT, c SMALLINT NOT NULL, d FLOAT, e DOUBLE, f DECIMAL(20, 2), g BYTES, h DATE, i TIME(3),
            j TIMESTAMP(9), k TIMESTAMP_LTZ(3) METADATA FROM 'it''s' VIRTUAL, l INTERVAL DAY TO SECOND,
            m INTERVAL YEAR, n ROW<`a``b` MAP<STRING, INT NOT NULL>> METADATA, p AS PROCTIME() COMMENT '现在',
            WATERMARK FOR k AS k - INTERVAL '1:2' MINUTE TO SECOND, PRIMARY KEY (c) NOT ENFORCED
        ) PARTITIONED BY (h) WITH ('connector' = 'kafka', 'a''b' = '${{x}}; --');
        CREATE FUNCTION letters AS 'com.github.nexmark.flink.udf.CountChar';
        CREATE VIEW `default`.v (x, y) AS SELECT n, letters('aa', 'a')
            FROM numbers /*+ OPTIONS('fields.n.start' = '2', 'fields.n.end' = '2') */;
        CREATE TEMPORARY TABLE passing (n INT)",
        one_row(1)
    ));
    let mut second = open(folder.path());
    for sql in
        ["SHOW CREATE TABLE tricky", "SHOW CREATE TABLE types", "DESC types", "DESC DATABASE EXTENDED shop"]
    {
        assert_eq!(second.run(&format!("USE shop; {sql}")), first.run(sql));
    }
    assert_eq!(second.run("SELECT * FROM tricky"), first.run("SELECT * FROM tricky"));
    assert_eq!(second.run("SELECT b FROM tricky"), [r"it''s \--A"]);
    assert_eq!(second.run("SHOW TABLES"), ["numbers", "tricky", "types"]);
    let mut renamed = open_as("other", &folder.path().join("catalog"), &folder.path().join("private"));
    assert_eq!(renamed.run("SELECT x, y FROM v"), ["2|2"]);

    second.run("ALTER TABLE numbers RENAME TO moved; DROP TABLE tricky");
    assert_eq!(first.run("SHOW TABLES"), ["moved", "passing", "types"]);
    assert_eq!(renamed.run("DROP DATABASE shop CASCADE; SHOW DATABASES"), ["default"]);
    first.refuses(&[("SELECT * FROM moved", "unknown database `shop`")]);
}

#[test]
fn names_stay_data() {
    let folder = tempdir().unwrap();
    let mut names =
        ["..", "../up", "/", "a.b", "a.table.json", "A", "a", "%41", "订单 表", "é;'", "\0", ".lock"];
    let mut shell = open(folder.path());
    for (n, name) in names.iter().enumerate() {
        shell.run(&format!("CREATE DATABASE `{name}`; CREATE VIEW `{name}`.`{name}` AS SELECT 1 AS c{n}"));
    }
    let mut shell = open(folder.path());
    for (n, name) in names.iter().enumerate() {
        assert_eq!(shell.run(&format!("SHOW TABLES IN `{name}`")), [*name]);
        assert!(shell.text(&format!("DESCRIBE `{name}`.`{name}`")).starts_with(&format!("c{n}|")));
    }
    names.sort_unstable();
    assert_eq!(shell.run("SHOW DATABASES NOT LIKE 'default'"), names);
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    let long = "n".repeat(300);
    shell.refuses(&[
        (&format!("CREATE TABLE {long} (n INT)"), "too long for a file"),
        (&format!("SELECT * FROM {long}"), "unknown table"),
    ]);
}

#[test]
fn a_damaged_file_is_named_and_hides_no_other() {
    let folder = tempdir().unwrap();
    let mut shell = open(folder.path());
    shell.run(&format!("CREATE TABLE good {}; CREATE TABLE bad LIKE good", one_row(1)));
    let file = folder.path().join("catalog/default.db/bad.table.json");
    let whole = fs::read_to_string(&file).unwrap();
    let cut = (0..whole.trim_end().len()).map(|length| whole[..length].into());
    let others =
        ["{\"version\": 1}".into(), whole.replace("INT", "IN T"), whole.replace("\"sql\"", "\"options\"")];
    for text in cut.chain(others) {
        fs::write(&file, text).unwrap();
        shell.refuses(&[("DESCRIBE bad", "bad.table.json is damaged")]);
    }
    fs::write(&file, r#"{"version": 2, "sql": {}}"#).unwrap();
    shell.refuses(&[
        ("SELECT * FROM bad", "has version 2: use a newer Flott"),
        ("CREATE TABLE bad (n INT)", "exists"),
    ]);
    assert_eq!(shell.run("SHOW TABLES"), ["bad", "good"]);
    assert_eq!(shell.run("SELECT * FROM good"), ["1"]);
    assert_eq!(shell.run("DROP TABLE bad; SHOW TABLES"), ["good"]);
}

#[test]
fn shells_that_write_at_once_lose_no_change() {
    let folder = tempdir().unwrap();
    std::thread::scope(|scope| {
        for writer in 0..4 {
            let folder = folder.path();
            scope.spawn(move || {
                let mut shell = open(folder);
                shell.run("CREATE TABLE IF NOT EXISTS t (id INT)");
                for n in 0..10 {
                    assert!(
                        shell.run(&format!("ALTER TABLE t ADD c{writer}_{n} INT; DESCRIBE t")).len() > n + 1
                    );
                }
            });
        }
    });
    assert_eq!(open(folder.path()).run("DESCRIBE t").len(), 41);
}

#[test]
fn secrets_go_to_the_private_store() {
    let folder = tempdir().unwrap();
    let (catalog, private) = (folder.path().join("catalog"), folder.path().join("private"));
    // The test can see this value at work, and its key makes it a secret.
    let secret = "'fields.token.start' = '4711', 'fields.token.end' = '4711'";
    open(folder.path()).run(&format!(
        "CREATE TABLE t (token INT) WITH ('connector' = 'datagen', 'fields.token.kind' = 'sequence', {secret});
        CREATE VIEW v AS SELECT * FROM t /*+ OPTIONS({}) */;
        CREATE VIEW plain AS SELECT -- 'password' = 'hunter2'
            * FROM t WHERE token = token;
        CREATE DATABASE d WITH ('password' = 'hunter2');
        CREATE TABLE d.u (n INT) WITH ('password' = 'hunter2', 'url' = 'jdbc:mysql://ann:hunter2@db/shop',
            'base-url' = 'jdbc:postgresql://db/?password=hunter2', 'properties.sasl.jaas.config' = 'hunter2',
            'avro-confluent.basic-auth.user-info' = 'ann:hunter2', 'other.password' = '${{env:OTHER}}')",
        secret.replace("4711", "815")
    ));
    let stored = contents(&catalog);
    assert!(["hunter2", "\"4711", "'815"].iter().all(|secret| !stored.contains(secret)), "{stored}");
    for path in files(&private).iter().chain([&private]) {
        assert_eq!(fs::metadata(path).unwrap().permissions().mode() & 0o077, 0, "{path:?}");
    }

    let mut shell = open(folder.path());
    assert_eq!(shell.run("SELECT * FROM t, v"), ["4711|815"]);
    let shown = shell.text("SHOW CREATE TABLE d.u") + &shell.text("SHOW CREATE VIEW v");
    assert!(
        !shown.contains("hunter2") && !shown.contains("815") && shown.contains("${env:OTHER}"),
        "{shown}"
    );

    let mut stranger = open_as("c", &catalog, &folder.path().join("elsewhere"));
    stranger.run("DESCRIBE t; SHOW CREATE VIEW plain; ALTER TABLE t SET ('rows-per-second' = '100')");
    stranger.refuses(&[(
        "SELECT * FROM t",
        "option 'fields.token.end': its value is in the private store of another",
    )]);
    stranger.refuses(&[("SELECT * FROM v", "in the private store of another")]);
    assert_eq!(shell.run("ALTER TABLE t RENAME TO moved; SELECT * FROM moved"), ["4711"]);

    // A copy of a file shares its secrets, and must not take them along.
    fs::copy(catalog.join("default.db/moved.table.json"), catalog.join("default.db/copy.table.json"))
        .unwrap();
    assert_eq!(shell.run("DROP TABLE copy; SELECT * FROM moved"), ["4711"]);
    shell.run(
        "ALTER TABLE d.u SET ('password' = 'new'); DROP DATABASE d CASCADE; DROP TABLE moved; DROP VIEW v",
    );
    assert_eq!(contents(&private), "");

    let mut careless = open_as("c", &catalog, &catalog.join("private"));
    careless
        .refuses(&[("CREATE TABLE w (n INT) WITH ('password' = 'hunter2')", "inside the catalog's folder")]);
    assert!(!contents(&catalog).contains("hunter2"));
}

#[test]
fn references_are_filled_in_at_each_use() {
    let folder = tempdir().unwrap();
    let file = folder.path().join("number");
    let mut shell = open(folder.path());
    shell.run(&format!(
        "CREATE TABLE t {}",
        one_row(9).replace('9', &format!("${{file:{}}}", file.display()))
    ));
    shell.refuses(&[("SELECT * FROM t", "table 'c.default.t': option 'fields.n.end': cannot read the file")]);
    for number in ["5", "6"] {
        fs::write(&file, format!("{number}\n")).unwrap();
        assert_eq!(shell.run("SELECT * FROM t"), [number]);
    }
}

#[test]
fn a_catalog_store_keeps_catalogs() {
    let folder = tempdir().unwrap();
    let root = folder.path().display();
    let setup = format!(
        "SET 'table.catalog-store.kind' = 'file'; SET 'table.catalog-store.file.path' = 'file://{root}/store'"
    );
    Shell::new(&setup).run(&format!(
        "CREATE CATALOG c WITH ('type' = 'filesystem', 'path' = '{root}/c'); CREATE TABLE c.`default`.t {}",
        one_row(1)
    ));
    let mut shell = Shell::new(&setup);
    assert_eq!(shell.run("SHOW CATALOGS"), ["c", "default_catalog"]);
    assert_eq!(shell.run("SELECT * FROM c.`default`.t"), ["1"]);
    shell.run("DROP CATALOG c");
    assert_eq!(Shell::new(&setup).run("SHOW CATALOGS"), ["default_catalog"]);
}

#[test]
fn the_files_of_version_1_still_open() {
    let sample = Path::new(flott_testing::crate_folder()).join("tests/released/catalog-v1");
    let mut shell = open_as("frozen", &sample.join("catalog"), &sample.join("private"));
    assert_eq!(shell.run("SHOW TABLES IN `商店.Shop`"), ["Orders/2026", "hinted"]);
    assert_eq!(shell.run("SELECT * FROM totals, `商店.Shop`.hinted"), ["14|2|8"]);
    assert_eq!(shell.run("DESC DATABASE EXTENDED `商店.Shop`")[2..], ["comment|ours", "option:owner|ann"]);
    let store = sample.join("store");
    let mut shell = Shell::new(&format!(
        "SET 'table.catalog-store.kind' = 'file'; SET 'table.catalog-store.file.path' = '{}'",
        store.display()
    ));
    assert_eq!(shell.run("USE CATALOG scratch; SHOW CURRENT DATABASE"), ["work"]);
}
