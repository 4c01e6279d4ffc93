//! Files without a table: a guess loses no row and changes no value.

use crate::harness::BATCH;

/// The table of a query, in which `FILE` is a file with this name and content, or its error.
fn read(name: &str, content: impl AsRef<[u8]>, query: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join(name);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(&path, content).unwrap();
    let query = query
        .replace("FILE", &format!("'{}'", path.display()))
        .replace("FOLDER", &folder.path().display().to_string());
    BATCH.table("", &query).map_or_else(|error| error, |lines| lines.join("\n"))
}

#[test]
fn files_as_people_save_them_give_the_rows_of_a_clean_one() {
    let query = "SELECT * FROM FILE ORDER BY 1";
    let clean = read("a.csv", "id,city\n1,Köln\n2,Zürich\n", query);
    assert!(clean.ends_with("1 | Köln\n2 | Zürich"), "{clean}");
    let saved: [(&str, &[u8]); 5] = [
        ("a.csv", "# site A, room 2, rack 7\n# by hand\nid,city\n1,Köln\n2,Zürich\n".as_bytes()),
        ("a.csv", "id,city\r1,Köln\r2,Zürich\r".as_bytes()),
        ("a.csv", b"id,city\r\n1,K\xf6ln\r\n2,Z\xfcrich\r\n"),
        (
            "a.json",
            "[\n  {\n    \"id\": 1,\n    \"city\": \"Köln\"\n  },\n  {\"id\": 2,\n \"city\": \"Zürich\"}\n]"
                .as_bytes(),
        ),
        ("a.json", "{\n\"id\": 1, \"city\": \"Köln\"\n}\n{\n\"id\": 2, \"city\": \"Zürich\"}".as_bytes()),
    ];
    for (name, content) in saved {
        assert_eq!(read(name, content, query), clean, "{}", String::from_utf8_lossy(content));
    }
}

#[test]
fn what_is_ambiguous_names_the_option_that_settles_it() {
    let rows = "1001,12A,2026-01-05,4.50\n1002,17,2026-01-05,3.50\n1003,18,2026-01-06,2.00\n";
    let (count, settled) = (
        "SELECT COUNT(*) AS n FROM FILE",
        "SELECT COUNT(*) AS n FROM FILE /*+ OPTIONS('csv.header' = 'false') */",
    );
    let said = read("a.csv", rows, count);
    assert!(said == "n BIGINT\n3" || said.contains("csv.header"), "{said}");
    assert_eq!(read("a.csv", rows, settled), "n BIGINT\n3");
    for (content, rows) in [
        ("tags\nred\nblue;green\nred;blue\ngreen;red\n", 4),
        ("1,Alpha,Drama|War\n2,Beta,Comedy|Crime\n3,Gamma,Drama|Crime\n", 3),
    ] {
        let said = read("a.csv", content, count);
        assert!(said == format!("n BIGINT\n{rows}") || said.contains("'csv."), "{said}");
    }
}

#[test]
fn a_file_that_would_lose_rows_is_refused() {
    for (name, content, cause) in [
        ("a.csv", "a,b,c,,\n1,2,3,7,8\n4,5,6,9,9\n", "csv.skip-lines"),
        ("a.csv", "name,qty\nBob,2\nCy,3\n\nid,x,y\n1,2,3\n2,3,4\n3,4,5\n4,5,6\n", "csv.skip-lines"),
        ("a.csv", "Alice,NA,Paris\nBob,25,Rome\nCy,30,Oslo\n", "csv.header"),
        ("a.csv", "country,2019,2020\nDE,2010,2050\nFR,1999,2100\n", "csv.header"),
        ("a.csv", "Preis\n1,50\n2,75\n3,10\n", "csv.field-delimiter"),
        ("a.json", "[\n{\"a\":1},\n{\"a\":2},\n", "ends inside its array"),
    ] {
        let said = read(name, content, "SELECT * FROM FILE");
        assert!(said.contains(cause), "{content}: {said}");
    }
}

#[test]
fn values_keep_their_digits() {
    for value in ["192.168.100.200", "555.123.456", "12E345", "1E-999", "99999999999999.99"] {
        assert_eq!(
            read("a.csv", format!("n,v\n1,{value}\n"), "SELECT v FROM FILE"),
            format!("v STRING\n{value}")
        );
    }
    let parcels = "id,weight,shelves\n1,1.250,\"1,2\"\n2,2.375,3\n";
    assert!(
        read("a.csv", parcels, "SELECT SUM(CAST(weight AS DECIMAL(10, 3))) FROM FILE").ends_with("3.625")
    );
    assert!(
        read("a.csv", "land,2023,2024\nPeru,1.5,2.5\nChad,3.5,4.5\n", "SELECT SUM(`2024`) FROM FILE")
            .contains("\n7")
    );
    let late = "{\"id\":1,\"zip\":20095}\n".repeat(200) + "{\"id\":0,\"zip\":\"01067\"}\n";
    let query = |more: &str| {
        format!("SELECT zip FROM FILE /*+ OPTIONS('infer.sample-size' = '1 kb'{more}) */ WHERE id = 0")
    };
    assert!(read("a.json", &late, &query("")).contains("infer.type"));
    assert_eq!(read("a.json", &late, &query(", 'infer.type.zip' = 'STRING'")), "zip STRING\n01067");
}

#[test]
fn a_folder_before_the_wildcard_is_a_column_too() {
    let read = read(
        "region=north/shop=a/1.csv",
        "n\n1\n",
        "SELECT region, shop, n FROM 'FOLDER/region=north/*/*.csv'",
    );
    assert!(read.ends_with("north | a | 1"), "{read}");
}
