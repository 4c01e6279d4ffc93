//! Scans and lookups. The server's profiler shows what it was asked.

use super::support::{fails, print_all, printed};
use crate::servers::mongodb;

#[test]
fn parts_and_chunks_lose_no_id_of_any_type() {
    let Some(db) = mongodb::database() else { return };
    db.python(
        "
        kinds = [int, lambda n: n + .5, lambda n: 'aB'[n % 2] + str(n), lambda n: {'k': n}, lambda n: bytes([n]), lambda n: ObjectId()]
        ids = [kind(n) for kind in kinds for n in range(40)] + [MinKey(), None, float('nan'), True, datetime.now(), MaxKey()]
        db.create_collection('c', collation={'locale': 'en'}).insert_many({'_id': id, 'n': 100 + n} for n, id in enumerate(ids))
        db.create_collection('view', viewOn='c', pipeline=[{'$project': {'_id': 0}}])
        db.command('profile', 2)
        ",
    );
    let all = Vec::from_iter((100..346).map(|n| n.to_string()));
    let parts = format!("{}, 'scan.partition.size' = '500 b', 'scan.fetch-size' = '7'", db.table("c"));
    assert_eq!(printed(&print_all("n INT", &parts)), all);
    db.python("assert db.system.profile.count_documents({'op': 'query', 'command.min': {'$exists': 1}}) > 8");
    let chunks = "'scan.startup.mode' = 'snapshot', 'scan.incremental.snapshot.chunk.size' = '5'";
    assert_eq!(printed(&print_all("n INT", &format!("{}, {chunks}", db.cdc("c")))), all);
    assert_eq!(printed(&print_all("n INT", &db.table("view"))), all);
    fails(&print_all("n INT", &db.table("vew")), &[".vew'", "does not exist", "did you mean 'view'?"]);
}

#[test]
fn pushed_filters_keep_every_row_that_the_query_wants() {
    let Some(db) = mongodb::database() else { return };
    db.python(
        "
        id, noon = ObjectId('63932a00da01604af329e33c'), datetime(2024, 1, 1, 12)
        columns = {
          'w': [19.99, 0.07], 'i': [1, Int64(2), 2.0, Decimal128('3'), None], 'm': [Decimal128('1.005'), 1.014, 1, Decimal128('0.995'), 2],
          's': [id, str(id), 7, [None], 'A', 'a'], 'd': [float('nan'), 0.1, Decimal128('0.1'), -0.0, 5],
          't': [noon, noon + timedelta(seconds=.5), noon - timedelta(hours=8), Timestamp(1704110400, 1), datetime(2000, 1, 1)]}
        documents = [{name: value} for name, values in columns.items() for value in values]
        db.create_collection('c', collation={'locale': 'en', 'strength': 1}).insert_many(it | {'_id': n} for n, it in enumerate(documents))
        db.command('profile', 2)
        ",
    );
    let conditions = [
        "i = 2",
        "i <> 2",
        "i > 1 AND i < 3",
        "i IN (1, 3) OR m >= 2",
        "i IS NULL AND s IS NOT NULL",
        "w = 19.99",
        "w <= 0.07",
        "m = 1.01",
        "m <= 1.00",
        "s = '63932a00da01604af329e33c'",
        r#"s IN ('a', '{"_value": {"$numberInt": "7"}}')"#,
        "d = 0.1E0",
        "d > 1E0",
        "t = TIMESTAMP '2024-01-01 20:00:00'",
        "t <= TIMESTAMP '2024-01-01 12:00:00'",
    ];
    let rows = |policy: &str| {
        // Each has a table of its own, since a shared scan would get no filter.
        let table = |at| {
            format!(
                "CREATE TABLE t{at} (_id INT, i INT, m DECIMAL(5, 2), w DECIMAL(38, 18), s STRING, d DOUBLE, t TIMESTAMP(0))
                 WITH ({}, 'filter.handling.policy' = '{policy}', 'scan.fetch-size' = '{}');",
                db.table("c"),
                at + 50
            )
        };
        let insert =
            |(at, condition)| format!("INSERT INTO o SELECT {at}, _id FROM t{at} WHERE {condition};");
        printed(&format!(
            "SET 'table.local-time-zone' = 'Asia/Shanghai'; SET 'parallelism.default' = '1'; {}
             CREATE TABLE o (c INT, n INT) WITH ('connector' = 'print'); EXECUTE STATEMENT SET BEGIN {} END;",
            String::from_iter((0..conditions.len()).map(table)),
            String::from_iter(conditions.iter().enumerate().map(insert)),
        ))
    };
    let pushed = rows("always");
    db.python("assert (most := max(it['nreturned'] for it in db.system.profile.find({'op': 'query', 'ns': db.c.full_name}))) <= 6, most");
    assert_eq!(pushed, rows("never"));
    assert!(
        (0..conditions.len()).all(|at| pushed.iter().any(|row| row.starts_with(&format!("{at}, ")))),
        "{pushed:?}"
    );

    let limited = print_all("_id INT, i INT", &db.table("c")).replace("* FROM t;", "_id, 0 FROM t LIMIT 2;");
    assert_eq!(printed(&limited).len(), 2);
    assert_eq!(
        db.python("db.system.profile.find_one({'command.limit': 2})['command']['projection']"),
        "{'_id': 1}"
    );
}

#[test]
fn lookups_send_batches_and_match_exactly() {
    let Some(db) = mongodb::database() else { return };
    db.python(
        "
        db.c.insert_many({'_id': ObjectId(f'{n:024}'), 'n': [n, float(n)][n % 2], 'half': n // 2} for n in range(2, 1002))
        db.command('profile', 2)
        ",
    );
    let script = format!(
        "CREATE TABLE numbers (n INT, now AS PROCTIME()) WITH ('connector' = 'datagen', 'rows-per-second' = '1000000',
           'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '1200');
         CREATE TABLE c (_id STRING, n BIGINT, half INT) WITH ({});
         CREATE TABLE o (kind STRING, given INT, found BIGINT) WITH ('connector' = 'print');
         CREATE VIEW v AS SELECT n, n / 2 AS half, LPAD(CAST(n AS STRING), 24, '0') AS id, now FROM numbers;
         EXECUTE STATEMENT SET BEGIN
         INSERT INTO o SELECT 'id', v.n, c.n FROM v JOIN c FOR SYSTEM_TIME AS OF v.now ON c._id = v.id;
         INSERT INTO o SELECT 'many', v.n, c.n FROM v JOIN c FOR SYSTEM_TIME AS OF v.now ON c.half = v.n;
         INSERT INTO o SELECT 'pair', v.n, c.n FROM v JOIN c FOR SYSTEM_TIME AS OF v.now ON c._id = v.id AND c.half = v.half;
         END;",
        db.table("c")
    );
    let rows = |n: i32| [format!("id, {n}, {n}"), format!("many, {}, {n}", n / 2), format!("pair, {n}, {n}")];
    let mut expected = Vec::from_iter((2..1002).flat_map(rows));
    expected.sort();
    assert_eq!(printed(&script), expected);
    db.python("assert 3 <= (count := db.system.profile.count_documents({'op': 'query', 'ns': db.c.full_name})) < 100, count");
}
