//! Change capture: the join of snapshot and stream, restores, patterns, and what a stream cannot tell.

use std::collections::BTreeMap;
use std::time::Duration;

use flott_connector_kit::Proxy;

use super::support::{IMAGES, KEY, fails, print_all};
use crate::servers::mongodb;
use crate::servers::sql::Script;

const FULL: &str = "'scan.full-changelog' = 'true'";
const AS_ROWS: &str = "'scan.read-changelog-as-append-only.enabled' = 'true'";

#[test]
fn the_job_of_the_book_keeps_its_totals() {
    let Some(db) = mongodb::database() else { return };
    let page = include_str!("../../../docs/book/mongodb.md");
    let sql = page.split("```sql").nth(1).and_then(|rest| rest.split("```").next()).unwrap();
    let sql = sql
        .replace("localhost:27017", &db.server.address.to_string())
        .replace("'shop'", &format!("'{}'", db.name));
    db.python(
        "
        order = lambda city, price: {'buyer': {'city': city}, 'price': Decimal128(price)}
        db.orders.insert_many([order('Kiel', '1.50'), order('Kiel', '2'), order('Ulm', '4')])
        ",
    );
    let totals =
        |_: &Script| db.python("[(it['_id'], str(it['revenue'])) for it in db.totals.find().sort('_id')]");
    let mut script = Script::start(&sql.replace("'10 s'", "'200 ms'"));
    script.eventually(totals, "[('Kiel', '3.50'), ('Ulm', '4.00')]");
    script.kill();
    // The lookup of the second update finds nothing.
    db.python(
        "
        db.orders.update_one({'buyer.city': 'Ulm'}, {'$set': {'buyer.city': 'Bonn'}})
        db.orders.update_one({'price': 2}, {'$set': {'price': 3}})
        db.orders.delete_one({'price': 3})
        ",
    );
    script.restore();
    script.eventually(totals, "[('Bonn', '4.00'), ('Kiel', '1.50')]");
}

/// Changes as rows pass no operator that could repair them.
#[test]
fn the_full_changelog_is_exact_while_transactions_change_a_snapshot() {
    let Some(db) = mongodb::database() else { return };
    db.python(&format!(
        "
        import random
        dice = random.Random(1)
        ids = [kind(n) for kind in (int, str, lambda n: {{'k': n}}) for n in range(100)]
        db.create_collection('c', {IMAGES}).insert_many({{'_id': id, 'k': k, 'v': 0}} for k, id in enumerate(ids))
        def change(session):
            for k in dice.sample(range(len(ids)), 7):
                if dice.random() < .3:
                    db.c.delete_one({{'_id': ids[k]}}, session=session)
                else:
                    db.c.update_one({{'_id': ids[k]}}, {{'$set': {{'k': k}}, '$inc': {{'v': 1}}}}, True, session=session)
        "
    ));
    let proxy = Proxy::to(db.server.address);
    proxy.delay_requests(Duration::from_millis(3));
    let small = "'scan.incremental.snapshot.chunk.size' = '4', 'batch.size' = '3'";
    let mut script = Script::start(&format!(
        "SET 'parallelism.default' = '1';
         CREATE TABLE t (kind STRING METADATA FROM 'row_kind' VIRTUAL, k INT, v INT) WITH ({}, {FULL}, {AS_ROWS}, {small});
         CREATE TABLE o (kind STRING, k INT, v INT) WITH ('connector' = 'print'); INSERT INTO o SELECT * FROM t;",
        db.through(proxy.address()).cdc("c")
    ));
    for lines in 0..20 {
        script.wait_for_lines(1 + lines * 12);
        db.python("with client.start_session() as session: session.with_transaction(change)");
    }
    let expected = db.python("{it['k']: it['v'] for it in db.c.find().sort('k')}");
    let folded = |script: &Script| {
        let mut rows = BTreeMap::<i32, i32>::new();
        for line in script.lines().iter().filter_map(|line| line.strip_prefix("+I[")?.strip_suffix(']')) {
            let [kind, k, v] = Vec::from_iter(line.split(", "))[..] else { panic!("{line}") };
            let (k, v) = (k.parse().unwrap(), v.parse().unwrap());
            match kind {
                "+I" | "+U" => assert_eq!(rows.insert(k, v), None, "{line}"),
                _ => assert_eq!(rows.remove(&k), Some(v), "{line}"),
            }
        }
        format!("{rows:?}")
    };
    script.eventually(folded, expected);
}

/// Under a collation all changes pass, also those that a later chunk repeats.
#[test]
fn aggregates_are_right_although_changes_repeat_the_snapshot() {
    let Some(db) = mongodb::database() else { return };
    db.python(&format!(
        "
        db.create_collection('c', {IMAGES}, collation={{'locale': 'en'}})
        db.c.insert_many({{'_id': 'aB'[n % 2] + f'{{n:03}}', 'v': n}} for n in range(120))
        "
    ));
    let proxy = Proxy::to(db.server.address);
    proxy.delay_requests(Duration::from_millis(10));
    let mut script = Script::start(&format!(
        "CREATE TABLE upserts (_id STRING, v INT, {KEY}) WITH ({}, 'scan.incremental.snapshot.chunk.size' = '2');
         CREATE TABLE images WITH ({FULL}) LIKE upserts;
         CREATE TABLE totals (_id INT, n BIGINT, v INT, {KEY}) WITH ({});
         EXECUTE STATEMENT SET BEGIN
         INSERT INTO totals SELECT 1, COUNT(*), SUM(v) FROM upserts;
         INSERT INTO totals SELECT 2, COUNT(*), SUM(v) FROM images; END;",
        db.through(proxy.address()).cdc("c"),
        db.table("totals")
    ));
    script.eventually(|_| db.python("db.totals.count_documents({})"), "2");
    db.python("db.c.update_many({}, {'$inc': {'v': 1}}); db.c.delete_many({'v': {'$gt': 100}}); db.c.insert_one({'_id': 'z', 'v': 7})");
    let totals = |_: &Script| db.python("[(it['n'], it['v']) for it in db.totals.find()]");
    script.eventually(totals, "[(101, 5057), (101, 5057)]");
}

#[test]
fn a_restore_goes_on_inside_a_transaction_and_joins_large_events() {
    let Some(db) = mongodb::database() else { return };
    // Its key is the highest, or the snapshot might still be under way, and read the transaction's documents.
    db.python(&format!(
        "db.create_collection('c', {IMAGES}).insert_one({{'_id': 999, 'v': 0, 'large': 'x' * 9_000_000}})"
    ));
    let proxy = Proxy::to(db.server.address);
    let options = format!("{}, {FULL}, {AS_ROWS}, 'batch.size' = '1'", db.through(proxy.address()).cdc("c"));
    let mut script =
        Script::start(&format!("SET 'parallelism.default' = '1'; {}", print_all("_id INT, v INT", &options)));
    script.wait_for("+I[999, 0]");
    proxy.delay_requests(Duration::from_millis(200));
    db.python(
        "
        with client.start_session() as session:
            session.with_transaction(lambda it: db.c.insert_many(({'_id': n, 'v': n} for n in range(400)), session=it))
        db.c.update_one({'_id': 999}, {'$inc': {'v': 1}})
        ",
    );
    script.wait_for("+I[1, 1]");
    script.wait_for_checkpoint();
    script.kill();
    let before = script.lines().iter().filter(|line| line.starts_with("+I[")).count() - 1;
    proxy.delay_requests(Duration::ZERO);
    script.restore();
    script.wait_for("+I[999, 1]");
    let after = Vec::from_iter(script.lines().into_iter().filter(|line| line.starts_with("+I[")));
    let first = 402 - after.len();
    assert!((2..=before).contains(&first) && first < 400, "{before} rows, then {after:?}");
    let rest =
        (first..400).map(|n| format!("+I[{n}, {n}]")).chain(["+I[999, 0]".into(), "+I[999, 1]".into()]);
    assert_eq!(after, Vec::from_iter(rest));
}

#[test]
fn a_sink_loses_the_rows_that_a_failed_snapshot_has_left() {
    let Some(db) = mongodb::database() else { return };
    db.python(&format!(
        "db.create_collection('c', {IMAGES}).insert_many({{'_id': n, 'v': 1}} for n in range(1000))"
    ));
    let proxy = Proxy::to(db.server.address);
    proxy.delay_requests(Duration::from_millis(50));
    let job = |chunk: u32| {
        let source = format!(
            "{}, 'scan.incremental.snapshot.chunk.size' = '{chunk}'",
            db.through(proxy.address()).cdc("c")
        );
        format!(
            "CREATE TABLE upserts (_id INT, v INT, {KEY}) WITH ({source});
             CREATE TABLE images WITH ({FULL}) LIKE upserts;
             CREATE TABLE a (_id INT, v INT, {KEY}) WITH ({});
             CREATE TABLE b WITH ('collection' = 'b') LIKE a;
             EXECUTE STATEMENT SET BEGIN
             INSERT INTO a SELECT * FROM upserts; INSERT INTO b SELECT * FROM images WHERE v = 1; END;",
            db.table("a")
        )
    };
    let mut script = Script::start(&job(1));
    script.eventually(|_| db.python("bool(db.a.find_one() and db.b.find_one())"), "True");
    script.kill();
    // As if it had written them after its last checkpoint.
    db.python(
        "
        for sink in db.a, db.b:
            sink.insert_many([{'_id': 998, 'v': 1}, {'_id': 999, 'v': 1}])
        db.c.update_one({'_id': 998}, {'$set': {'v': 2}})
        db.c.delete_one({'_id': 999})
        rows = lambda collection, **filter: [*collection.find(filter).sort('_id')]
        ",
    );
    proxy.delay_requests(Duration::ZERO);
    script.restore_as(&job(500));
    script
        .eventually(|_| db.python("rows(db.a) == rows(db.c), rows(db.b) == rows(db.c, v=1)"), "(True, True)");
    assert!(!script.stderr().contains("without a uid"), "{}", script.stderr());
}

#[test]
fn patterns_find_new_collections_and_a_drop_is_named() {
    let Some(db) = mongodb::database() else { return };
    let started = db.python(
        "
        for name in 'part_1', 'Part_1', 'other':
            db[name].insert_one({'_id': 1, 'v': name})
        db.added.insert_one({'_id': 7, 'v': 'old'})
        db.command('hello')['operationTime'].time * 1000
        ",
    );
    let job = |more: &str| {
        format!(
            "SET 'parallelism.default' = '1';
             CREATE TABLE t (_id INT, v STRING, name STRING METADATA FROM 'collection_name' VIRTUAL,
               changed TIMESTAMP_LTZ(3) METADATA FROM 'op_ts' VIRTUAL, {KEY}) WITH ({});
             CREATE TABLE o (name STRING, v STRING, is_change BOOLEAN) WITH ('connector' = 'print');
             INSERT INTO o SELECT name, v, changed > TO_TIMESTAMP_LTZ(0, 3) FROM t;",
            db.cdc(&format!(r"{}\.part_\d{more}", db.name))
        )
    };
    let mut script = Script::start(&job(""));
    script.wait_for("+I[part_1, part_1, false]");
    db.python(
        "db.other.drop(); db.Part_1.insert_one({'_id': 2}); db.part_2.insert_one({'_id': 1, 'v': 'new'})",
    );
    script.wait_for("+I[part_2, new, true]");
    assert_eq!(script.lines().iter().filter(|line| line.contains('[')).count(), 2, "{:?}", script.lines());
    // A restore reads what the pattern has gained, and nothing twice.
    script.wait_for_checkpoint();
    script.restore_as(&job("|added"));
    script.wait_for("+I[added, old, false]");
    db.python("db.added.insert_one({'_id': 8, 'v': 'new'})");
    script.wait_for("+I[added, new, true]");
    script.wait_for_checkpoint();
    assert_eq!(script.lines().iter().filter(|line| line.contains('[')).count(), 2, "{:?}", script.lines());
    db.python("db.part_2.rename('gone')");
    let error = script.wait().stderr;
    assert!(error.contains(".part_2' was renamed") && error.contains("'scan.on-drop'"), "{error}");

    // A drop ends the stream of one collection.
    let since = format!(
        "'scan.on-drop' = 'skip', 'scan.startup.mode' = 'timestamp', 'scan.startup.timestamp-millis' = '{started}'"
    );
    db.python("db.part_1.drop(); db.part_1.insert_one({'_id': 5, 'v': 'again'})");
    let columns = format!("_id INT, v STRING, {KEY}");
    Script::start(&print_all(&columns, &format!("{}, {since}", db.cdc("part_1")))).wait_for("+I[5, again]");
    let full = format!("{}, {FULL}", db.cdc("gone"));
    fails(&print_all(&columns, &full), &["needs the images", "collMod: \"gone\""]);
    db.python(&format!("db.gone.delete_one({{}}); db.command('collMod', 'gone', {IMAGES})"));
    fails(&print_all(&columns, &format!("{full}, {since}")), &["the delete of the _id 1", "has no image"]);
    fails(&print_all(&columns, &db.cdc("missing")), &[".missing'", "does not exist"]);
}
