//! Scans and lookups, from SQL.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::{Value, json};

use super::gateway::{Gateway, Request};
use super::support::{failure, fill, numbers, printed};
use crate::servers::search::{self, Index};

const SHOWN: &str = "CREATE TABLE shown (a STRING, b INT) WITH ('connector' = 'print');";

/// Counts the documents that the server sends.
fn counting(index: &Index) -> (Gateway, Arc<AtomicUsize>) {
    let sent = Arc::new(AtomicUsize::new(0));
    let counted = sent.clone();
    let gateway = Gateway::start(index, None, move |request: Request| {
        let answer = request.forward();
        counted.fetch_add(answer.1["hits"]["hits"].as_array().map_or(0, Vec::len), Ordering::SeqCst);
        Some(answer)
    });
    (gateway, sent)
}

/// The rows of [`SHOWN`], from the values of `b` for each `a`.
fn expected(groups: &[(&str, &[i32])]) -> Vec<String> {
    let mut rows =
        Vec::from_iter(groups.iter().flat_map(|(a, all)| all.iter().map(move |b| format!("{a}, {b}"))));
    rows.sort();
    rows
}

#[test]
fn filters_reach_the_server_and_drop_no_row() {
    let Some(index) = search::index() else { return };
    let fields = json!({"n": {"type": "integer"}, "words": {"type": "text"}, "price": {"type": "long"},
        "ratio": {"type": "float"}, "seen": {"type": "date", "format": "yyyy-MM-dd HH:mm:ss"},
        "name": {"type": "text", "fields": {"keyword": {"type": "keyword", "ignore_above": 8}}}});
    index.create(
        &json!({"settings": {"number_of_shards": 3}, "mappings": {"dynamic": false, "properties": fields}}),
    );
    let usual =
        |n| json!({"n": n, "words": "x", "name": "x", "price": 1, "ratio": 0, "seen": "2020-01-01 00:00:00"});
    let special = [
        json!({"n": 0, "words": "The Oak", "name": "The Oak", "price": 10.5, "ratio": 0.1, "seen": "2024-01-01 00:00:01"}),
        json!({"n": 1, "words": "the oak", "name": "A very long name", "price": 10.2, "ratio": 0.1000000001, "late": 7}),
    ];
    fill(&index, special.into_iter().chain((2..200).map(usual)));
    index.request(
        "PUT",
        &format!("/{}/_mapping", index.name),
        r#"{"properties": {"late": {"type": "long"}}}"#,
    );
    let (gateway, sent) = counting(&index);
    let read = |cases: &[(&str, &[i32])]| {
        let insert = |(at, (filter, _)): (usize, &(&str, _))| {
            format!("INSERT INTO shown SELECT '{at}', n FROM t WHERE {filter};")
        };
        let rows = printed(&format!(
            "CREATE TABLE t (n INT, words STRING, name STRING, price DECIMAL(5, 1), ratio DOUBLE, seen TIMESTAMP(0), late INT)
             WITH ({}, 'scan.fetch-size' = '30'); {SHOWN} {}",
            index.through(gateway.address).options("elasticsearch-7"),
            String::from_iter(cases.iter().enumerate().map(insert))
        ));
        let names = Vec::from_iter((0..cases.len()).map(|at| at.to_string()));
        assert_eq!(
            rows,
            expected(&Vec::from_iter(names.iter().zip(cases).map(|(name, case)| (&**name, case.1))))
        );
        sent.swap(0, Ordering::SeqCst)
    };
    let narrow = read(&[
        ("name = 'The Oak'", &[0]),
        ("price > 10.4", &[0]),
        ("ratio > 0.1E0", &[1]),
        ("seen > TIMESTAMP '2024-01-01 00:00:00'", &[0]),
        ("n IN (5, 7) OR n > 198", &[5, 7, 199]),
    ]);
    assert!(narrow < 20, "{narrow} documents were sent");
    read(&[("words = 'The Oak'", &[0]), ("name = 'A very long name'", &[1]), ("late = 7", &[1])]);
}

#[test]
fn aliases_keep_their_filters_and_bad_documents_are_named_or_skipped() {
    let Some(index) = search::index() else { return };
    let named = |suffix: &str| index.named(&format!("{}-{suffix}", index.name));
    let alias = index.named(&format!("{}.odd", index.name));
    for (suffix, numbers) in [("a", [1, 2]), ("b", [3, 4])] {
        let filter = json!({"filter": {"terms": {"n": [1, 3]}}});
        named(suffix).create(
            &json!({"mappings": {"properties": {"n": {"type": "long"}}}, "aliases": {&alias.name: filter}}),
        );
        fill(&named(suffix), numbers.map(|n| json!({"n": n, "size": if n == 4 { 1000 } else { 1 }})));
    }
    named("empty").create(&json!({}));
    let table = |name: &str, index: &Index, more: &str| {
        format!("CREATE TABLE {name} (n INT, size TINYINT) WITH ({}{more});", index.options("opensearch"))
    };
    let rows = printed(&format!(
        "{} {} {} {SHOWN} INSERT INTO shown SELECT 'alias', n FROM odd; INSERT INTO shown SELECT 'pattern', n FROM every;
         INSERT INTO shown SELECT 'skipping', n FROM lenient; INSERT INTO shown SELECT 'limit', 0 FROM every LIMIT 1;",
        table("odd", &alias, ""),
        table("every", &named("*"), ""),
        table("lenient", &named("*"), ", 'scan.skip-bad-rows' = 'true'"),
    ));
    assert_eq!(
        rows,
        expected(&[
            ("alias", &[1, 3]),
            ("pattern", &[1, 2, 3, 4]),
            ("skipping", &[1, 2, 3]),
            ("limit", &[0])
        ])
    );
    for (index, parts) in
        [(named("b"), ["document \"1\"", "TINYINT"]), (named("c"), ["no such index", "create the index"])]
    {
        let error = failure(&format!("{} SELECT * FROM t;", table("t", &index, "")));
        assert!(parts.iter().all(|part| error.contains(part)), "{error}");
    }
}

#[test]
fn a_lookup_names_skips_or_sets_aside_a_bad_document() {
    let Some(index) = search::index() else { return };
    fill(&index, [1, 1, 1000, 1].iter().enumerate().map(|(n, size)| json!({"n": n, "size": size})));
    let script = |more: &str, column: &str| {
        format!(
            "CREATE TABLE t (n INT PRIMARY KEY NOT ENFORCED, size TINYINT) WITH ({}{more}); {} {SHOWN}
             INSERT INTO shown SELECT 'found', {column} FROM numbers AS k JOIN t FOR SYSTEM_TIME AS OF k.now ON t.n = k.n;",
            index.options("opensearch"),
            numbers(3)
        )
    };
    assert!(failure(&script("", "t.size")).contains("document \"2\""));
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("bad");
    for more in
        [", 'scan.skip-bad-rows' = 'true'", &format!(", 'scan.dead-letter.path' = '{}'", path.display())]
    {
        assert_eq!(printed(&script(more, "t.n")), expected(&[("found", &[1, 3])]));
    }
    assert_eq!(std::fs::read_to_string(path).unwrap().lines().count(), 1);
}

#[test]
fn lookups_find_all_exact_matches_however_the_key_is_mapped() {
    let Some(index) = search::index() else { return };
    let fields = json!({"words": {"type": "text"}, "hidden": {"type": "keyword", "index": false},
        "name": {"type": "text", "fields": {"keyword": {"type": "keyword", "ignore_above": 8}}}});
    index.create(&json!({"settings": {"number_of_shards": 2}, "mappings": {"properties": fields}}));
    let texts = ["Oak", "oak", "Oak tree", "a very long \"名\"", "?!", "Oak", "Oak"];
    let document =
        |(n, text)| json!({"n": n, "name": text, "words": text, "hidden": text, "odd": n % 2 == 1});
    fill(&index, texts.iter().enumerate().map(document));
    let insert = |label: &str, on: &str| {
        format!(
            "INSERT INTO shown SELECT '{label}', t.n FROM wanted AS k JOIN t FOR SYSTEM_TIME AS OF k.now ON {on};"
        )
    };
    let rows = printed(&format!(
        "CREATE TABLE t (n INT, name STRING, words STRING, hidden STRING, odd BOOLEAN) WITH ({}, 'scan.fetch-size' = '2');
         CREATE VIEW wanted AS SELECT *, PROCTIME() AS now
           FROM (VALUES ('Oak', FALSE), ('a very long \"名\"', TRUE), ('?!', TRUE), ('tree', TRUE)) AS v (name, odd);
         {SHOWN} EXECUTE STATEMENT SET BEGIN {} {} {} {} {} END;",
        index.options("opensearch"),
        insert("name", "t.name = k.name"),
        insert("words", "t.words = k.name"),
        insert("hidden", "t.hidden = k.name"),
        insert("pair", "t.name = k.name AND t.odd = k.odd"),
        insert("full", "t.name = k.name").replace("JOIN t", "JOIN t /*+ OPTIONS('lookup.cache' = 'FULL', 'lookup.full-cache.periodic-reload.interval' = '1 h') */"),
    ));
    let all = &[0, 3, 4, 5, 6][..];
    assert_eq!(
        rows,
        expected(&[("name", all), ("words", all), ("hidden", all), ("full", all), ("pair", &[0, 3, 6])])
    );
}

#[test]
fn a_primary_key_is_found_by_id_before_a_refresh_and_by_search_under_another_id() {
    let Some(index) = search::index() else { return };
    index.create(&json!({"settings": {"refresh_interval": -1}}));
    // The id 1 belongs to another key, and the keys from 1,000 on have other ids.
    fill(&index, [0, 999].into_iter().chain(1000..1600).map(|n| json!({"n": n, "words": format!("n {n}")})));
    index.request("PUT", &format!("/{}/_doc/700", index.name), &json!({"n": 700}).to_string());
    let lookup = |label: &str, on: &str| {
        format!(
            "INSERT INTO shown SELECT '{label}', t.n FROM numbers AS k JOIN t FOR SYSTEM_TIME AS OF k.now ON {on};"
        )
    };
    let rows = printed(&format!(
        "CREATE TABLE t (n INT PRIMARY KEY NOT ENFORCED, words STRING) WITH ({}); {} {SHOWN}
         EXECUTE STATEMENT SET BEGIN {} {} END;",
        index.options("opensearch"),
        numbers(1700),
        lookup("id", "t.n = k.n"),
        lookup("words", "t.words = 'n ' || CAST(k.n AS STRING)"),
    ));
    let searched = Vec::from_iter(999..1600);
    assert_eq!(rows, expected(&[("id", &[700]), ("id", &searched), ("words", &searched)]));
    let stats: Value = index.request("GET", &format!("/{}/_stats/search", index.name), "");
    let searches = stats["_all"]["total"]["search"]["query_total"].as_u64().unwrap();
    assert!(searches < 200, "{searches} searches");
}

#[test]
fn each_form_that_the_server_maps_alike_gives_the_same_row() {
    let Some(index) = search::index() else { return };
    let fields = json!({"at": {"type": "date"}, "since": {"type": "date", "format": "epoch_second||date"}});
    index.create(&json!({"mappings": {"properties": fields}}));
    let forms = [
        json!({"host": {"name": "a", "port": 1}, "os.kind": "b", "tags": [{"n": 2}], "at": "2023-11-14T22:13:20", "since": "2023-11-14"}),
        json!({"host.name": "a", "host": {"port": [1]}, "os": {"kind": "b"}, "tags": {"n": 2}, "at": 1_700_000_000_000u64, "since": 1_700_000_000}),
        json!({"host.name": "a", "host.port": 1, "os.kind": "b", "tags.n": 2, "at": "1700000000000", "since": "2023-11-14"}),
    ];
    fill(&index, forms);
    let rows = printed(&format!(
        "CREATE TABLE t (host ROW<name STRING, port INT>, `os.kind` STRING, tags ARRAY<ROW<n INT>>, `at` TIMESTAMP(3), since DATE) WITH ({});
         {SHOWN} INSERT INTO shown SELECT CONCAT_WS(' ', t.host.name, `os.kind`, CAST(`at` AS STRING), CAST(since AS STRING)), t.host.port + tags[1].n FROM t",
        index.options("elasticsearch-7")
    ));
    assert_eq!(rows, ["a b 2023-11-14 22:13:20.000 2023-11-14, 3"; 3]);
}

#[test]
fn a_number_as_text_keeps_its_digits_and_a_date_has_its_whole_day() {
    let Some(index) = search::index() else { return };
    index.create(
        &json!({"mappings": {"properties": {"price": {"type": "double"}, "seen": {"type": "date"}}}}),
    );
    let document = r#"{"n": 1, "price": 12345678901234567890.10, "seen": 1704189600000}"#;
    index.request("PUT", &format!("/{}/_doc/1?refresh=true", index.name), document);
    let rows = printed(&format!(
        "CREATE TABLE t (n INT, price STRING, seen DATE) WITH ({}); {SHOWN}
         INSERT INTO shown SELECT price, n FROM t WHERE seen = DATE '2024-01-02'",
        index.options("elasticsearch-7")
    ));
    assert_eq!(rows, ["12345678901234567890.10, 1"]);
}

#[test]
fn a_number_in_a_text_field_keeps_its_digits() {
    for (mapped, price) in
        [("keyword", "19.90"), ("text", "19.90"), ("keyword", "12345678.5"), ("keyword", "1e3")]
    {
        let Some(index) = search::index() else { return };
        index.create(&json!({"mappings": {"properties": {"price": {"type": mapped}}}}));
        let document = format!(r#"{{"n": 1, "price": {price}, "other": true}}"#);
        index.request("PUT", &format!("/{}/_doc/1?refresh=true", index.name), &document);
        let rows = printed(&format!(
            "CREATE TABLE t (n INT, price STRING) WITH ({}); {SHOWN} INSERT INTO shown SELECT price, n FROM t",
            index.options("opensearch")
        ));
        assert_eq!(rows, [format!("{price}, 1")]);
    }
}

#[test]
fn a_lookup_finds_a_number_with_leading_zeros() {
    let Some(index) = search::index() else { return };
    index.create(&json!({"mappings": {"properties": {"code": {"type": "keyword"}}}}));
    let codes = ["7", "007", "70", "-007", "00", "00000000000000000007"];
    fill(&index, codes.iter().enumerate().map(|(n, code)| json!({"n": n, "code": code, "odd": n % 2 == 1})));
    let rows = printed(&format!(
        "CREATE TABLE t (n INT, code INT, odd BOOLEAN) WITH ({});
         CREATE VIEW wanted AS SELECT *, PROCTIME() AS now FROM (VALUES (7, TRUE), (-7, FALSE), (0, FALSE)) AS v (code, odd);
         {SHOWN} EXECUTE STATEMENT SET BEGIN
           INSERT INTO shown SELECT 'one', t.n FROM wanted AS k JOIN t FOR SYSTEM_TIME AS OF k.now ON t.code = k.code;
           INSERT INTO shown SELECT 'pair', t.n FROM wanted AS k JOIN t FOR SYSTEM_TIME AS OF k.now
             ON t.code = k.code AND t.odd = k.odd; END;",
        index.options("opensearch"),
    ));
    assert_eq!(rows, expected(&[("one", &[0, 1, 3, 4, 5]), ("pair", &[1, 4, 5])]));
}
