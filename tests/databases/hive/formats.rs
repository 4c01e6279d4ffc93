//! Every type in every format, in both directions.

use serde_json::json;

use super::support::database;

const COLUMNS: [&str; 18] = [
    "b boolean",
    "t tinyint",
    "s smallint",
    "i int",
    "l bigint",
    "f float",
    "d double",
    "m decimal(5,2)",
    "w decimal(38,10)",
    "x string",
    "v varchar(3)",
    "c char(4)",
    "y binary",
    "dt date",
    "ts timestamp",
    "a array<int>",
    "p map<string,timestamp>",
    "r struct<n:decimal(4,1),o:array<string>>",
];
const ROWS: [&str; 3] = [
    concat!(
        "true,-128,32767,-2147483648,9223372036854775807,1.5,1.0E300,-123.45,1234567890123456789012345678.0123456789,",
        r#"名\,'"`;\n\\,abc,ab,AAE=,1969-12-31,2024-02-29 23:59:59.123456789,1|\N|3,k;1969-12-31 23:59:58.5|j;\N,0.5|p;q"#
    ),
    r"false,0,0,0,0,NaN,-Infinity,0,0,,,x,,0001-01-03,1970-01-01 00:00:00,\N,\N,\N|\N",
    r"\N",
];

#[test]
fn what_hive_writes_is_read_and_what_is_written_hive_reads() {
    let Some(db) = database() else { return };
    let escaped = json!({"escape.delim": "\\", "serialization.escape.crlf": "true"});
    let create = |table, format| {
        db.hive(
            "create",
            table,
            json!({"columns": COLUMNS, "keys": ["origin string"], "format": format, "serde": escaped}),
        )
    };
    create("original", "textfile");
    for format in ["textfile", "parquet", "orc"] {
        db.hive(
            "write",
            "original",
            json!({"values": [format], "format": format, "serde": escaped, "rows": ROWS}),
        );
    }
    create("as_text", "textfile");
    create("as_parquet", "parquet");
    let printed = db.run(
        "INSERT INTO as_text SELECT * FROM original; INSERT INTO as_parquet SELECT * FROM original;
        SELECT l, f, m, w, CHAR_LENGTH(x), c, y, dt, ts, a, p, r.o FROM original WHERE b",
    );
    let first = concat!(
        "9223372036854775807|1.5|-123.45|1234567890123456789012345678.0123456789|8|ab|x'0001'|1969-12-31|",
        "2024-02-29 23:59:59.123456789|[1, NULL, 3]|{k=1969-12-31 23:59:58.500000000, j=NULL}|[p, q]"
    );
    assert_eq!(printed[printed.len() - 3..], [first; 3]);
    let original = db.read("original");
    assert_eq!(original.len(), 9);
    assert_eq!(db.read("as_text"), original);
    assert_eq!(db.read("as_parquet"), original);
}

#[test]
fn nested_chars_are_read_without_their_padding() {
    let Some(db) = database() else { return };
    let columns = ["a array<char(3)>", "p map<char(3),char(2)>", "r struct<s:string,c:array<char(4)>>"];
    db.hive("create", "codes", json!({"columns": columns, "keys": ["f string"], "format": "textfile"}));
    for format in ["textfile", "parquet", "orc"] {
        db.hive(
            "write",
            "codes",
            json!({"values": [format], "format": format, "rows": [r"a|\N,k;v,s |c;d"]}),
        );
    }
    let lines = db.sorted(
        "SELECT CONCAT_WS('-', a[1], p['k'], r.s, ARRAY_JOIN(r.c, ''), f) AS line FROM codes WHERE ARRAY_CONTAINS(a, 'a')",
    );
    assert_eq!(lines, ["a-v-s -cd-orc", "a-v-s -cd-parquet", "a-v-s -cd-textfile"]);
}

#[test]
fn odd_text_is_read_as_hive_reads_it() {
    let Some(db) = database() else { return };
    let columns = [
        "i int",
        "b boolean",
        "m decimal(3,1)",
        "v varchar(2)",
        "d date",
        "p map<int,string>",
        "r struct<x:int,y:string>",
    ];
    let serde = json!({"field.delim": "\t", "collection.delim": ",", "mapkey.delim": ":", "serialization.null.format": "NULL"});
    db.hive("create", "odd", json!({"columns": columns, "format": "textfile", "serde": serde}));
    db.hive("create", "copy", json!({"columns": columns, "format": "parquet"}));
    let lines = [
        "-1.9\tTRUE\t1.25\t名字名\t2024-01-31\t1:a,1:b,x:c,2,3:d:e\t1,a,more\textra",
        " 1\t1\t100\t\\N\tsoon\tNULL\tx",
        "2147483648\tNULL\t 1e1 \tNULL\t2024-01-31 10:00:00\t4:NULL\t,\r",
        "",
        "+7\tfalse\t1e1",
    ];
    let folder = db.server.warehouse().join(format!("{}.db/odd", db.name));
    std::fs::write(folder.join("000000_0"), lines.join("\n")).unwrap();
    std::fs::write(folder.join("_SUCCESS"), "1").unwrap();
    std::fs::write(folder.join(".hidden"), "2").unwrap();
    db.run("INSERT INTO `copy` SELECT * FROM odd");
    assert_eq!((db.read("copy"), db.read("odd").len()), (db.read("odd"), lines.len()));
}

#[test]
fn headers_compression_and_added_columns_are_heeded() {
    let Some(db) = database() else { return };
    db.hive("create", "old", json!({"columns": ["id int"], "keys": ["f string"], "format": "parquet"}));
    for format in ["textfile", "parquet", "orc"] {
        db.hive("write", "old", json!({"values": [format], "format": format, "rows": ["1"]}));
    }
    let lines = db.sorted(
        r"ALTER TABLE `old` ADD note STRING;
        SET 'table.sql-dialect' = 'hive';
        CREATE TABLE headed (id INT, note STRING) ROW FORMAT DELIMITED FIELDS TERMINATED BY '\t'
          TBLPROPERTIES ('skip.header.line.count' = '1', 'compression' = 'gzip');
        SET 'table.sql-dialect' = 'default';
        INSERT INTO headed SELECT id, COALESCE(note, f) FROM `old`;
        SELECT CAST(id AS STRING) || note AS line FROM headed",
    );
    assert_eq!(lines, ["1orc", "1parquet", "1textfile"]);
    // Hive's engine skips the header, not its formats.
    assert!(db.read("headed").contains(&r#"{"id":null,"note":"note"}"#.into()));
    db.refuses("INSERT INTO headed VALUES (1, 'a' || CHR(9))", "has the table's delimiter '\\t'");
}

#[test]
fn tables_that_would_give_wrong_rows_are_refused() {
    let Some(db) = database() else { return };
    for (table, mut command, statement, words) in [
        (
            "acid",
            json!({"format": "orc", "parameters": {"transactional": "true", "transactional_properties": "insert_only"}}),
            "SELECT * FROM acid",
            "it is transactional",
        ),
        ("rc", json!({"format": "rcfile"}), "SELECT * FROM rc", "RCFileInputFormat is not supported"),
        ("orc", json!({"format": "orc"}), "INSERT INTO orc VALUES (1)", "ORC cannot be written"),
        (
            "hashed",
            json!({"format": "parquet", "buckets": ["id"]}),
            "INSERT INTO hashed VALUES (1)",
            "it has buckets",
        ),
    ] {
        command["columns"] = json!(["id int"]);
        db.hive("create", table, command);
        db.refuses(statement, words);
    }
}

#[test]
fn timestamps_keep_their_wall_clock_and_may_be_far_away() {
    let Some(db) = database() else { return };
    let (uri, name) = (db.server.uri(), &db.name);
    db.hive("create", "t", json!({"columns": ["ts timestamp"], "format": "parquet"}));
    db.hive("write", "t", json!({"rows": ["9999-12-31 00:00:00"]}));
    let lines = db.sorted(&format!(
        "SET 'table.local-time-zone' = 'Asia/Shanghai'; INSERT INTO t VALUES (TIMESTAMP '2024-01-31 03:00:00');
        CREATE CATALOG far WITH ('type' = 'hive', 'uri' = '{uri}', 'timestamp-precision' = '3');
        SELECT ts AS line FROM far.{name}.t"
    ));
    assert_eq!(lines, ["2024-01-31 03:00:00.000", "9999-12-31 00:00:00.000"]);
    assert_eq!(db.read("t"), [r#"{"ts":"2024-01-31 03:00:00"}"#, r#"{"ts":"9999-12-31 00:00:00"}"#]);
    db.refuses("SELECT * FROM t", "outside the years 1678 to 2261");
}
