//! Servers that are killed, silent or locked, or that forget their oplog. Most need a server of their own.

use std::time::Duration;

use flott_connector_kit::Proxy;
use serde_json::json;

use super::support::{KEY, fails, print_all, printed};
use crate::databases::mirror::{self, Change, Origin, Row, Store};
use crate::servers::certificates::Identity;
use crate::servers::database::PASSWORD;
use crate::servers::mongodb::{self, Database};
use crate::servers::sql::Script;

impl Origin for Database {
    fn source(&self) -> String {
        let options = self.cdc("source");
        format!(
            "CREATE TEMPORARY TABLE source (_id BIGINT, amount BIGINT, note STRING, {KEY}) WITH ({options});"
        )
    }

    fn apply(&self, changes: &[Change]) -> Result<(), String> {
        let statements = changes.iter().map(|change| match change {
            Change::Put(Row { id, amount, note }) => {
                let note = note.as_ref().map_or("None".into(), |note| json!(note).to_string());
                format!("pymongo.UpdateOne({{'_id': {id}}}, {{'$set': {{'amount': {amount}, 'note': {note}}}}}, True),")
            }
            Change::Delete(id) => format!("pymongo.DeleteOne({{'_id': {id}}}),"),
        });
        self.try_python(&format!("_ = db.source.bulk_write([{}])", String::from_iter(statements))).map(drop)
    }
}

impl Store for Database {
    fn job(&self) -> String {
        let options = self.table("copy");
        format!(
            "CREATE TABLE copy (id BIGINT, amount BIGINT, note STRING, PRIMARY KEY (id) NOT ENFORCED) WITH ({options});
             INSERT INTO copy SELECT * FROM source;"
        )
    }

    fn kill(&self) {
        self.server.process.kill();
    }

    fn start(&self) {
        self.server.process.start();
    }

    fn rows(&self) -> Vec<Row> {
        let lines = self.python(
            r"'\n'.join('%d|%d|%s' % (it['_id'], it['amount'], it['note'] or '') for it in db.copy.find())",
        );
        lines.lines().map(Row::parse).collect()
    }
}

#[test]
fn a_collection_is_mirrored_through_kills() {
    let Some(db) = mongodb::own_database("rs0", "") else { return };
    db.python("db.create_collection('source')");
    mirror::upserts_from(&db, &db);
}

#[test]
fn the_sinks_memory_stays_flat() {
    // The last checkpoint needs quick writes, so the server has no other load and no oplog.
    let Some(db) = mongodb::own_database("", "") else { return };
    let mut proxy = Proxy::to(db.server.address);
    mirror::memory_stays_flat(&db.through(proxy.address()).job(), &mut proxy, 64);
}

#[test]
fn a_silent_server_is_noticed_and_waited_for() {
    let Some(db) = mongodb::database() else { return };
    db.python("db.c.insert_one({'_id': 1})");
    let proxy = Proxy::to(db.server.address);
    let impatient = "=500&connectTimeoutMS=500&serverSelectionTimeoutMS=100";
    let options = db.through(proxy.address()).cdc("c").replace("=500", impatient);
    let mut script = Script::start(&print_all(&format!("_id INT, {KEY}"), &options));
    script.wait_for("+I[1]");
    proxy.hold(true);
    db.python("db.c.insert_one({'_id': 2})");
    script.wait_for("retrying");
    proxy.hold(false);
    script.wait_for("+I[2]");
}

#[test]
fn a_snapshot_outlasts_the_oplog_and_a_stopped_job_does_not() {
    let Some(db) = mongodb::own_database("rs0", "--oplogSize 1 --syncdelay 1") else { return };
    db.python(
        "
        db.c.insert_many({'_id': n} for n in range(3000))
        now = lambda: db.command('hello')['operationTime']
        def forgets(time):
            db.noise.replace_one({}, {'text': str(now()) * 8000}, True)
            client.admin.command('fsync')
            return client.local.oplog.rs.find_one({}, ['ts'])['ts'] > time
        ",
    );
    let proxy = Proxy::to(db.server.address);
    proxy.delay_requests(Duration::from_millis(10));
    let job = |chunk: u32| {
        let options = format!(
            "{}, 'scan.incremental.snapshot.chunk.size' = '{chunk}'",
            db.through(proxy.address()).cdc("c")
        );
        print_all(&format!("_id INT, {KEY}"), &options)
    };
    let mut script = Script::start(&job(1));
    script.wait_for("+I[0]");
    db.python("start = now()");
    script.eventually(|_| db.python("forgets(start)"), "True");
    script.wait_for_checkpoint();
    assert!(script.lines().len() < 3000);
    script.restore_as(&job(1000));
    script.wait_for("+I[2999]");
    script.kill();
    db.python("start = now()");
    crate::servers::sql::eventually(|| db.python("forgets(start)"), "True");
    script.restore();
    let error = script.wait().stderr;
    assert!(error.contains("the oplog no longer holds") && error.contains("without its state"), "{error}");
}

#[test]
fn a_server_that_is_set_back_is_refused() {
    let Some(db) = mongodb::own_database("rs0", "") else { return };
    let backup = tempfile::tempdir().unwrap();
    db.python("db.c.insert_one({'_id': 1})");
    let mut script = Script::start(&print_all(&format!("_id INT, {KEY}"), &db.cdc("c")));
    script.wait_for("+I[1]");
    db.server.process.back_up(backup.path());
    db.python("db.c.insert_one({'_id': 2})");
    script.wait_for("+I[2]");
    // The position leaves that change behind.
    db.python("db.other.insert_one({})");
    std::thread::sleep(Duration::from_secs(2));
    script.wait_for_checkpoint();
    script.restore();
    script.wait_for_checkpoint();
    script.kill();
    db.server.process.set_back(backup.path());
    db.python("db.other.insert_one({})");
    script.restore();
    let error = script.wait().stderr;
    assert!(error.contains("has lost changes that the job has read"), "{error}");
}

#[test]
fn a_new_shard_key_loses_no_document() {
    let Some(config) = mongodb::own_database("rs0", "--configsvr") else { return };
    let router = flott_ports::address();
    let (db, shard, port) = (config.through(router), config.server.address, router.port());
    db.python(&format!(
        "
        import subprocess
        program = client.admin.command('getCmdLineOpts')['argv'][0][:-1] + 's'
        options = '--configdb rs0/{shard} --bind_ip 127.0.0.1 --port {port} --nounixsocket'.split()
        router = subprocess.Popen(['setpriv', '--pdeathsig', 'KILL', program, *options], stdout=subprocess.DEVNULL)
        client = pymongo.MongoClient('{router}', timeoutMS=120_000, serverSelectionTimeoutMS=120_000)
        db = client[db.name]
        client.admin.command('transitionFromDedicatedConfigServer')
        for collection in db.c, db.copy:
            client.admin.command('shardCollection', collection.full_name, key={{'g': 1}})
        db.c.insert_many({{'_id': n, 'g': n}} for n in range(3))
        def change(session):
            db.c.delete_many({{'_id': {{'$lt': 2}}}}, session=session)
            db.c.insert_one({{'_id': 1, 'g': 8}}, session=session)
        "
    ));
    let mut script = Script::start(&format!(
        "CREATE TABLE c (_id INT, g INT, {KEY}) WITH ({});
         CREATE TABLE copy (_id INT, g INT, {KEY}) PARTITIONED BY (g) WITH ({}); INSERT INTO copy SELECT * FROM c;",
        db.cdc("c"),
        db.table("copy")
    ));
    let copied = |_: &Script| db.python("sorted((it['_id'], it['g']) for it in db.copy.find())");
    script.eventually(copied, "[(0, 0), (1, 1), (2, 2)]");
    db.python("db.c.update_one({'_id': 2, 'g': 2}, {'$set': {'g': 9}}); client.start_session().with_transaction(change)");
    script.eventually(copied, "[(1, 8), (2, 9)]");
}

#[test]
fn a_standalone_server_with_logins_and_tls() {
    let (folder, authority) = (tempfile::tempdir().unwrap(), Identity::authority("authority"));
    let file = |name: &str, text: String| {
        std::fs::write(folder.path().join(name), text).unwrap();
        folder.path().join(name).display().to_string()
    };
    let trusted = file("authority.pem", authority.certificate());
    let [own, client] =
        ["server", "client"].map(|name| file(name, authority.sign(name, "127.0.0.1").whole()));
    let options = format!("--auth --tlsMode preferTLS --tlsCertificateKeyFile {own} --tlsCAFile {trusted}");
    let Some(db) = mongodb::own_database("", &options) else { return };
    db.python(&format!(
        "
        client.admin.command('createUser', 'root', pwd='root', roles=['root'])
        root = pymongo.MongoClient(*client.address, directConnection=True, username='root', password='root')
        root[db.name].c.insert_one({{'_id': 1}})
        right = {{'resource': {{'db': db.name, 'collection': 'c'}}, 'actions': ['find']}}
        root.admin.command('createRole', 'finder', privileges=[right], roles=[])
        root.admin.command('createUser', 'me', pwd='{PASSWORD}', roles=['finder'])
        root['$external'].command('createUser', 'CN=client', roles=[{{'role': 'readWrite', 'db': db.name}}])
        "
    ));
    let tls =
        format!("tls=true&tlsCAFile={trusted}&tlsCertificateKeyFile={client}&serverSelectionTimeoutMS=2000&");
    let table = |login: &str, query: &str| {
        db.table("c").replace("://", &format!("://{login}")).replace("/?", &format!("/?{query}"))
    };
    let insert = |options: String| {
        format!("CREATE TABLE t (_id INT, {KEY}) WITH ({options}); INSERT INTO t VALUES (2);")
    };
    let me = format!("me:{}@", PASSWORD.replace(';', "%3B").replace('&', "%26").replace('=', "%3D"));
    assert!(printed(&insert(table("", &format!("{tls}authMechanism=MONGODB-X509&")))).is_empty());
    assert_eq!(printed(&print_all("_id INT", &table(&me, &tls))), ["1", "2"]);
    fails(&insert(table(&me, &tls)), &["not authorized", "'readWrite'"]);
    fails(&insert(table("me:wrong@", &tls)), &["the login is refused"]);
    fails(
        &insert(table(&me, &tls.replace(&format!("tlsCAFile={trusted}&"), ""))),
        &["not trusted", "tlsCAFile"],
    );

    let cdc = format!("{}, 'username' = 'me', 'password' = '{PASSWORD}'", db.cdc("c"));
    assert_eq!(
        printed(&print_all("_id INT", &format!("{cdc}, 'scan.startup.mode' = 'snapshot'"))),
        ["1", "2"]
    );
    fails(&print_all(&format!("_id INT, {KEY}"), &cdc), &["no replica set", "--replSet"]);
}
