//! Statements as applications and tools write them.

use proptest::prelude::*;

use super::*;

fn parse(text: &str) -> Statement {
    Scope { database: "shop", lowers_names: false, sql_mode: SqlMode::STRICT }.parse(text)
}

fn name(database: &str, table: &str) -> TableName {
    TableName { database: database.into(), table: table.into() }
}

fn created(text: &str) -> Layout {
    let Statement::Create { body: Body::Columns(layout), .. } = parse(text) else { panic!("{text}") };
    layout
}

fn shown(layout: &Layout) -> String {
    let column = |column: &Definition| {
        let charset = column.charset.as_ref().map(|name| format!(" {name}")).unwrap_or_default();
        format!("{} {}{charset}", column.name, column.type_text())
    };
    layout.columns.iter().map(column).collect::<Vec<_>>().join("; ")
}

fn altered(alterations: &str) -> Option<String> {
    let Statement::Alter(_, alterations) = parse(&format!("alter table t {alterations}")) else { panic!() };
    created("CREATE TABLE t (a INT, b TEXT) CHARSET latin1").altered(&alterations).as_ref().map(shown)
}

#[test]
fn a_table_is_read_without_its_keys_and_comments() {
    let layout = created(
        "/* tool */ CREATE TABLE `shop`.`t` ( -- first, x INT
           `id` SERIAL, # unsigned
           `key` ENUM('a,b', 'it''s', 'x\\\\ ') COLLATE gbk_bin NOT NULL DEFAULT 'a,b' COMMENT 'unsigned (',
           n DOUBLE PRECISION (5,2) UNSIGNED /*!80023 INVISIBLE */,
           g INT AS (CAST(n AS UNSIGNED)), 名 CHARACTER VARYING(3),
           PRIMARY KEY (id, n), CONSTRAINT c CHECK (n > 0)
         ) ENGINE=InnoDB /*!40101 DEFAULT CHARSET=utf8mb4 */",
    );
    let wanted = "id bigint unsigned; key enum(a,b,it's,x\\) gbk; n double(5,2) unsigned; g int; 名 varchar(3) utf8mb4";
    assert_eq!(shown(&layout), wanted);
}

#[test]
fn alterations_apply_as_in_the_server() {
    for (alterations, wanted) in [
        ("ADD (c INT, d CHAR(2)), ALGORITHM=INSTANT", "a int; b text latin1; c int; d char(2) latin1"),
        ("CHANGE a b INT, CHANGE b a BLOB", "b int; a blob"),
        ("DROP a, ADD a BIGINT", "b text latin1; a bigint"),
        ("RENAME COLUMN a TO z, ADD c BIT AFTER z", "z int; c bit; b text latin1"),
        ("MODIFY B TEXT FIRST, DEFAULT CHARACTER SET = gbk", "B text gbk; a int"),
        ("CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_bin", "a int; b text utf8mb4"),
        (
            "ADD UNIQUE KEY k (a, b(3)), DROP PRIMARY KEY, ALTER a DROP DEFAULT, ORDER BY a, b",
            "a int; b text latin1",
        ),
        ("ADD COLUMN IF NOT EXISTS a TEXT, DROP COLUMN IF EXISTS c", "a int; b text latin1"),
    ] {
        assert_eq!(altered(alterations).as_deref(), Some(wanted), "{alterations}");
    }
    for not_understood in [
        "ADD c INT AFTER missing",
        "ADD a INT",
        "ADD SYSTEM VERSIONING",
        "ADD c ENUM(x'61')",
        "ADD c SET('\u{fffd}')",
    ] {
        assert_eq!(altered(not_understood), None, "{not_understood}");
    }
}

#[test]
fn a_dropped_index_is_named() {
    for (text, index) in [
        ("ALTER TABLE t DROP PRIMARY KEY", "PRIMARY"),
        ("ALTER TABLE t DROP KEY IF EXISTS `k`, DROP FOREIGN KEY f", "k"),
        ("ALTER TABLE t RENAME INDEX k TO other", "k"),
        ("drop index k on shop.t algorithm = inplace", "k"),
    ] {
        assert_eq!(
            parse(text),
            Statement::Alter(name("shop", "t"), vec![Alteration::DropIndex(index.into())])
        );
    }
}

#[test]
fn a_write_names_the_tables_that_it_may_change() {
    let writes =
        |text| matches!(parse(text), Statement::Write(tables) if tables.contains(&name("shop", "t")));
    for text in [
        "insert ignore into t values (1)",
        "UPDATE a JOIN (SELECT 1 FROM b WHERE TRUE) s JOIN shop.t SET t.x = 1",
        "WITH c AS (SELECT 1 WHERE TRUE) DELETE FROM `t`",
        "LOAD DATA INFILE 'f' INTO TABLE `t`",
        "SET STATEMENT max_statement_time = 1 FOR DELETE FROM t",
    ] {
        assert!(writes(text), "{text}");
    }
    for text in [
        "REPLACE INTO percona.checksums SELECT * FROM t",
        "UPDATE other.t SET t = 1",
        "DELETE FROM a WHERE t",
    ] {
        assert!(!writes(text), "{text}");
    }
    assert_eq!(parse("DROP /*!40005 TEMPORARY */ TABLE IF EXISTS `t`"), Statement::Other);
    assert_eq!(
        Scope { database: "", lowers_names: true, sql_mode: SqlMode::STRICT }.parse("truncate Shop.T"),
        Statement::Truncate(name("shop", "t"))
    );
}

#[test]
fn only_some_changes_of_a_type_keep_its_values() {
    let widens = |(old, new): &(&str, &str)| {
        let [old, new] = [old, new].map(|ty| Definition::of("c", ty, None).unwrap());
        old.widens_to(&new)
    };
    let wider = [
        ("int(11)", "bigint"),
        ("char(3)", "text"),
        ("decimal(5,2)", "decimal(7,3)"),
        ("enum('a')", "enum('b','a')"),
    ];
    let other = [
        ("bigint", "int"),
        ("varchar(200)", "tinytext"),
        ("text", "varchar(9)"),
        ("datetime(3)", "datetime"),
        ("binary(2)", "binary(3)"),
        ("datetime", "timestamp"),
    ];
    assert!(wider.iter().all(widens) && !other.iter().any(widens));
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), cases: 2000, ..ProptestConfig::default() })]

    #[test]
    fn no_statement_panics(
        text in "(ALTER TABLE t|CREATE TABLE t|RENAME TABLE|UPDATE|XA COMMIT|)( (ADD|DROP|CHANGE|MODIFY|a|b|INT|AFTER|FIRST|TO|CHARSET|/\\*!?|\\*/|--|[(),.'`\\\\中]|\\PC)){0,14}"
    ) {
        if let Statement::Alter(_, alterations) = parse(&text) {
            created("CREATE TABLE t (a INT, b TEXT)").altered(&alterations);
        }
    }
}
