//! The sink: keys, refused rows and repeated requests.

use super::support::{KEY, fails};
use crate::servers::mongodb;
use crate::servers::sql::{Script, run_sql};

#[test]
fn the_primary_key_becomes_the_id_and_stays_data() {
    let Some(db) = mongodb::database() else { return };
    db.python(
        "
        for name in 'merged', 'replaced':
            db[name].insert_many([{'_id': 'plain', 'own': 1}, {'_id': 'other', 'n': 0}])
        db.moved.insert_one({'_id': 1, 'region': 'old'})
        ",
    );
    let (table, rows) = (
        |name| db.table(name),
        r#"('plain', 1), ('63932a00da01604af329e33c', 2), ('{"_value": true}', 3),
        ('63932A00DA01604AF329E33C', 5)"#,
    );
    run_sql(&format!(
        r#"SET 'table.local-time-zone' = 'Europe/Berlin';
        CREATE TABLE merged (_id STRING, n INT, {KEY}) WITH ({}, 'sink.skip-bad-rows' = 'true');
        CREATE TABLE replaced (k STRING, n INT, PRIMARY KEY (k) NOT ENFORCED)
          WITH ({}, 'sink.write-mode' = 'replace', 'sink.extended-json' = 'false');
        CREATE TABLE pairs (a STRING, b BIGINT, n INT, PRIMARY KEY (b, a) NOT ENFORCED) WITH ({});
        CREATE TABLE bare (_id INT, {KEY}) WITH ({});
        CREATE TABLE moved (_id INT, region STRING, {KEY}) PARTITIONED BY (region) WITH ({});
        CREATE TABLE once (n BIGINT, keys BIGINT, PRIMARY KEY (n) NOT ENFORCED) WITH ({});
        CREATE TABLE times (_id TIMESTAMP(0), other TIMESTAMP(0), {KEY}) WITH ({}, 'sink.skip-bad-rows' = 'true');
        EXECUTE STATEMENT SET BEGIN
        INSERT INTO times VALUES (TIMESTAMP '2024-03-31 03:30:00', TIMESTAMP '2024-03-31 02:30:00'),
          (TIMESTAMP '2024-03-31 02:30:00', TIMESTAMP '2000-01-01 00:00:00'),
          (TIMESTAMP '2024-03-31 02:00:00', TIMESTAMP '2000-01-01 00:00:00');
        INSERT INTO merged VALUES {rows}, ('{{"_value": {{"$ne": null}}}}', 4);
        INSERT INTO replaced VALUES {rows};
        INSERT INTO pairs VALUES ('63932a00da01604af329e33c', 1, 1);
        INSERT INTO bare VALUES (1);
        INSERT INTO moved VALUES (1, 'new');
        INSERT INTO once SELECT n, COUNT(*) FROM (SELECT k, COUNT(*) AS n FROM (VALUES (1), (1), (1)) AS v(k) GROUP BY k) GROUP BY n;
        END;"#,
        table("merged"), table("replaced"), table("pairs"), table("bare"), table("moved"), table("once"),
        table("times"),
    ))
    .succeeded();
    db.python(
        r#"
        def check(name, *expected):
            assert (found := [*db[name].find().sort('_id')]) == [*expected], found
        other, text = {'_id': 'other', 'n': 0}, '63932A00DA01604AF329E33C'
        check('merged', {'_id': text, 'n': 5}, other, {'_id': 'plain', 'own': 1, 'n': 1}, {'_id': ObjectId(text), 'n': 2}, {'_id': True, 'n': 3})
        check('replaced', {'_id': text, 'k': text, 'n': 5}, other, *({'_id': id, 'k': k, 'n': n} for id, k, n in
          [('plain', 'plain', 1), ('{"_value": true}', '{"_value": true}', 3), (ObjectId(text), text.lower(), 2)]))
        assert db.pairs.find_one({'_id': {'b': 1, 'a': text.lower()}, 'b': 1, 'n': 1}), [*db.pairs.find()]
        check('times', dict.fromkeys(['_id', 'other'], datetime(2024, 3, 31, 1, 30)))
        check('bare', {'_id': 1})
        check('moved', {'_id': 1, 'region': 'new'})
        check('once', {'_id': 3, 'n': 3, 'keys': 1})
        "#,
    );
}

#[test]
fn a_text_key_finds_the_type_of_id_that_the_collection_has() {
    let Some(db) = mongodb::database() else { return };
    let ids = "
        from bson import Binary
        digits = lambda n: f'{n:024x}'
        dashed = lambda n: f'00000000-0000-0000-0000-{n:012x}'
        uuid = lambda n: Binary(n.to_bytes(16), 4)";
    db.python(&format!(
        "{ids}
        db.other.insert_many([{{'_id': make(n), 'n': 0}} for make in (digits, uuid) for n in (1, 2)])
        db.mixed.insert_many([{{'_id': id, 'n': 0}} for id in (digits(1), ObjectId(digits(2)), uuid(1), dashed(2))])
        "
    ));
    let keys = (1..=3).flat_map(|n| [format!("{n:024x}"), format!("00000000-0000-0000-0000-{n:012x}")]);
    let rows = Vec::from_iter(keys.map(|key| format!("('{key}', 1)"))).join(", ");
    let write = |name| {
        format!(
            "CREATE TABLE {name} (_id STRING, n INT, {KEY}) WITH ({}); INSERT INTO {name} VALUES {rows};",
            db.table(name)
        )
    };
    run_sql(&["other", "mixed", "fresh"].map(write).concat()).succeeded();
    db.python(&format!(
        "{ids}
        def check(name, *ids):
            found = [*db[name].find()]
            assert len(found) == 6 and all(db[name].find_one({{'_id': id, 'n': 1}}) for id in ids), found
        check('other', *(make(n) for make in (digits, uuid) for n in (1, 2, 3)))
        check('mixed', digits(1), ObjectId(digits(2)), ObjectId(digits(3)), uuid(1), dashed(2), dashed(3))
        check('fresh', *(id for n in (1, 2, 3) for id in (ObjectId(digits(n)), dashed(n))))
        "
    ));
}

#[test]
fn refused_rows_are_named_and_the_others_written() {
    let Some(db) = mongodb::database() else { return };
    db.python(
        "
        db.create_collection('c', validator={'n': {'$gte': 0}}).create_index('n', unique=True)
        db.c.insert_many([{'_id': 0, 'n': 0}, {'_id': 7, 'n': 7}])
        ",
    );
    let script = |options: &str, rows: &str| {
        format!(
            "CREATE TABLE t (_id INT, n INT, s STRING, {KEY}) WITH ({}, 'sink.buffer-flush.interval' = '1 h' {options});
             SET 'parallelism.default' = '1';
             INSERT INTO t SELECT k, n, REPEAT('x', mb * 1048576) FROM (VALUES {rows}) AS v(k, n, mb);",
            db.table("c")
        )
    };
    fails(&script("", "(1, 0, 0)"), &["refuses the row", "E11000", "sink.dead-letter.path"]);
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("bad");
    // The row 6 takes the value that the row 7 gives up after it. The rows 4 and 5 need two commands.
    let rows = "(1, 0, 0), (2, -1, 0), (3, 3, 16), (4, 4, 9), (5, 5, 9), (6, 7, 0), (7, 8, 0)";
    run_sql(&script(&format!(", 'sink.dead-letter.path' = '{}'", path.display()), rows)).succeeded();
    let found = db.python("[(it['_id'], it['n']) for it in db.c.find({}, ['n']).sort('_id')]");
    assert_eq!(found, "[(0, 0), (4, 4), (5, 5), (6, 7), (7, 8)]");
    let bad = std::fs::read_to_string(path).unwrap();
    assert!(
        bad.lines().count() == 3 && ["E11000", "validation", "16 MB"].iter().all(|why| bad.contains(why)),
        "{bad:.2000}"
    );
}

#[test]
fn a_repeated_request_appends_nothing_twice() {
    let Some(db) = mongodb::database() else { return };
    // The server writes, and then says that it was interrupted.
    db.python(
        "
        db.c.create_index('n', unique=True, partialFilterExpression={'n': 0})
        data = {'failCommands': ['insert'], 'appName': db.name, 'writeConcernError': {'code': 64, 'errmsg': 'late'}}
        client.admin.command('configureFailPoint', 'failCommand', mode={'times': 2}, data=data)
        ",
    );
    let options = db.table("c").replace("/?", &format!("/?appName={}&", db.name));
    let table = format!("CREATE TABLE t (n INT) WITH ({options});");
    run_sql(&format!("{table} INSERT INTO t VALUES (1), (1), (2);")).succeeded();
    assert_eq!(db.python("sorted(it['n'] for it in db.c.find({'_id': {'$type': 'objectId'}}))"), "[1, 1, 2]");
    assert_eq!(
        db.python("client.admin.command('configureFailPoint', 'failCommand', mode='off')['count']"),
        "2"
    );
    fails(&format!("{table} INSERT INTO t VALUES (0), (0);"), &["refuses the row", "E11000"]);
}

#[test]
fn a_write_that_outlives_its_job_undoes_no_later_one() {
    let Some(db) = mongodb::database() else { return };
    db.python(
        "
        hang = lambda mode: client.admin.command('configureFailPoint', 'hangDuringBatchUpdate', mode=mode, data={'nss': db.c.full_name})
        hanging = lambda: len(client.admin.command('currentOp', ns=db.c.full_name, op='update')['inprog'])
        hang('alwaysOn')
        ",
    );
    let job = |v: i32| {
        let table = db.table("c");
        format!("CREATE TABLE t (_id INT, v INT, {KEY}) WITH ({table}); INSERT INTO t VALUES (1, {v});")
    };
    let mut script = Script::start(&job(1));
    script.eventually(|_| db.python("hanging()"), "1");
    script.restore_from(&job(2), None);
    script.wait_for("an earlier write is still running");
    assert_eq!(db.python("hanging()"), "1");
    db.python("hang('off')");
    script.wait().succeeded();
    assert_eq!(db.python("[*db.c.find()]"), "[{'_id': 1, 'v': 2}]");
}

#[test]
fn keys_that_a_collation_takes_for_one_are_refused() {
    let Some(db) = mongodb::database() else { return };
    db.python(
        "for name in 'one', 'two': db.create_collection(name, collation={'locale': 'en', 'strength': 2})",
    );
    for (name, key) in [("one", "k"), ("two", "k, same")] {
        let table = format!(
            "CREATE TABLE t (k STRING, same INT, n INT, PRIMARY KEY ({key}) NOT ENFORCED) WITH ({});",
            db.table(name)
        );
        let rows = |n: i32| format!(r"('Änn (a.*)\', 0, {n}), ('63932a00da01604af329e33c', 0, {n})");
        run_sql(&format!("{table} INSERT INTO t VALUES {}; INSERT INTO t VALUES {}", rows(1), rows(2)))
            .succeeded();
        let other = |hint: &str| format!(r"{table} INSERT INTO t {hint} VALUES ('änn (a.*)\', 0, 3)");
        fails(&other(""), &["the collection has a collation"]);
        let numbers = || db.python(&format!("sorted(one['n'] for one in db.{name}.find())"));
        assert_eq!(numbers(), "[2, 2]");
        run_sql(&other("/*+ OPTIONS('sink.on-key-collision' = 'overwrite') */")).succeeded();
        assert_eq!(numbers(), "[2, 3]");
    }
}
