//! Pages, limits, expiry and access.

use serde_json::{Value, json};

use super::Gateway;
use crate::cluster_support::Cluster;
use crate::process::{flott, run};
use crate::servers::sql::eventually;

const TICKS: &str = "CREATE TABLE ticks (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '10');";

#[test]
fn a_large_result_waits_for_its_reader_and_a_page_can_be_fetched_again() {
    let gateway = Gateway::start(&[]);
    let session = gateway.open();
    let operation = gateway.execute(
        &session,
        "CREATE TABLE t (n INT) WITH ('connector' = 'datagen', 'fields.n.kind' = 'sequence', 'fields.n.start' = '1',
           'fields.n.end' = '20000', 'rows-per-second' = '1000000');
         SELECT n, REPEAT(CAST(n AS STRING), 200) FROM t",
    );
    let first = gateway.pages(&operation).find(|page| page["results"]["data"] != json!([])).unwrap();
    assert_eq!(gateway.rows(&session, "SELECT 1"), Ok(json!([[1]])));
    assert_eq!(gateway.get(&format!("{operation}/status"))["status"], "RUNNING");
    assert_eq!(gateway.call("GET", &format!("{operation}/result/999"), Value::Null).0, 400);
    let uri = first["nextResultUri"].as_str().unwrap();
    assert!(gateway.get(uri) == gateway.get(uri));
    let pages = std::iter::successors(Some(first), |page| Some(gateway.get(page["nextResultUri"].as_str()?)));
    let rows = pages.flat_map(|page| page["results"]["data"].as_array().unwrap().clone());
    assert!(rows.map(|row| row["fields"][0].as_i64().unwrap()).eq(1..=20_000));
}

#[test]
fn twenty_sessions_have_their_own_tables_and_limits_refuse_more() {
    let gateway = &Gateway::start(&["-Dsql-gateway.session.max-num=20"]);
    let sessions = [(); 20].map(|()| gateway.open());
    std::thread::scope(|scope| {
        for (n, session) in sessions.iter().enumerate() {
            scope.spawn(move || {
                assert_eq!(
                    gateway.rows(session, &format!("CREATE VIEW v AS SELECT {n}; SELECT * FROM v")),
                    Ok(json!([[n]]))
                )
            });
        }
    });
    assert_eq!(gateway.call("POST", "/v2/sessions", json!({})).0, 429);
    let submit = |statement: &str| {
        gateway.call("POST", &format!("{}/statements", sessions[0]), json!({"statement": statement})).0
    };
    assert_eq!(submit(&" ".repeat(17 << 20)), 413);
    assert_eq!([(); 33].map(|()| submit("SELECT 1"))[31..], [200, 429]);
    assert!(
        gateway
            .rows(&sessions[1], "SET 's3.secret-key' = 'mine'")
            .unwrap_err()
            .contains("all sessions share")
    );
    gateway.call("DELETE", &sessions[0], Value::Null);
    gateway.open();
}

#[test]
fn a_query_ends_without_its_client_or_its_gateway_and_an_insert_goes_on() {
    let cluster = Cluster::prepare(1).with(&["worker.slots=2"]).started();
    let gateway = Gateway::start(&["-m", &cluster.address, "-Dsql-gateway.query.idle-timeout=10s"]);
    let (session, savepoints) = (gateway.open(), tempfile::tempdir().unwrap());
    let insert = format!(
        "{TICKS} CREATE TABLE sink (n INT) WITH ('connector' = 'blackhole'); INSERT INTO sink SELECT * FROM ticks"
    );
    let job = gateway.rows(&session, &insert).unwrap()[0][0].as_str().unwrap().to_string();
    eventually(|| cluster.jobs()[0]["tasks"]["running"].clone(), json!(1));
    let start_query = || {
        gateway.pages(&gateway.execute(&session, "SELECT * FROM ticks")).next().unwrap()["jobID"]
            .as_str()
            .unwrap()
            .to_string()
    };
    cluster.wait_for(&start_query(), "CANCELED");
    assert!(
        gateway
            .rows(&session, "SHOW JOBS")
            .unwrap()
            .as_array()
            .unwrap()
            .iter()
            .any(|row| row[0] == job && row[2] == "RUNNING")
    );
    let stop = format!(
        "SET 'execution.checkpointing.savepoint-dir' = '{}'; STOP JOB '{job}' WITH SAVEPOINT",
        savepoints.path().display()
    );
    assert!(gateway.rows(&session, &stop).unwrap().to_string().contains("/savepoint-"));
    let failure =
        gateway.rows(&session, "INSERT INTO sink SELECT * FROM ticks; DROP TABLE missing").unwrap_err();
    assert!(failure.contains("was submitted before, and goes on"), "{failure}");
    let query = start_query();
    gateway.process.into_inner().inspect(|process| process.signal(libc::SIGTERM)).unwrap().wait().succeeded();
    cluster.wait_for(&query, "CANCELED");
}

#[test]
fn sessions_and_statements_expire() {
    let gateway =
        Gateway::start(&["-Dsql-gateway.session.max-num=1", "-Dsql-gateway.session.idle-timeout=10s"]);
    let session = gateway.open();
    let request = json!({"statement": format!("{TICKS} SELECT * FROM ticks"), "executionTimeout": 100});
    let answer = gateway.call("POST", &format!("{session}/statements"), request).1;
    let status = format!("{session}/operations/{}/status", answer["operationHandle"].as_str().unwrap());
    eventually(|| gateway.get(&status), json!({"status": "TIMEOUT"}));
    // This write takes longer than the session may be idle.
    let folder = tempfile::tempdir().unwrap();
    let sink =
        format!("'connector' = 'filesystem', 'format' = 'csv', 'path' = '{}'", folder.path().display());
    gateway.execute(
        &session,
        &format!(
            "CREATE TABLE t WITH ({sink}) AS SELECT * FROM ticks /*+ OPTIONS('number-of-rows' = '120') */"
        ),
    );
    eventually(|| gateway.call("POST", "/v2/sessions", json!({})).0, 200);
    let count = format!("SELECT COUNT(*) AS n FROM '{}'", folder.path().display());
    assert_eq!(run(&mut flott(&["sql", "-e", &count])).succeeded(), "n\n120\n");
    assert_eq!(gateway.call("GET", &session, Value::Null).0, 404);
}

#[test]
fn without_tokens_it_serves_only_the_loopback_and_no_other_site() {
    let refused =
        run(&mut flott(&["sql-gateway", "-Dsql-gateway.endpoint.rest.bind-address=0.0.0.0"])).failed_with(2);
    assert!(refused.contains("security.token"), "{refused}");
    let gateway = Gateway::start(&[]);
    for header in [("origin", "http://example.test"), ("host", "example.test")] {
        assert_eq!(gateway.call_with("POST", "/v2/sessions", header, json!({})).0, 403);
    }
}

#[test]
fn a_session_needs_the_role_to_operate_and_belongs_to_its_user() {
    const SECRET: &str = "0123456789abcdef0123456789abcdef";
    let folder = tempfile::tempdir().unwrap();
    let users = folder.path().join("users").display().to_string();
    let [ada, bob, eve] = [("ada", "operate"), ("bob", "operate"), ("eve", "see")].map(|(name, role)| {
        run(&mut flott(&["cluster", "token", &users, name, "--role", role])).succeeded().trim().to_string()
    });
    let mut gateway = Gateway::start(&[
        &format!("-Dsecurity.token={SECRET}"),
        &format!("-Dcoordinator.users-file={users}"),
    ]);
    gateway.token = ada;
    let session = gateway.open();
    let shown = format!("{} {}", gateway.get(&session), gateway.rows(&session, "SET").unwrap());
    assert!(shown.contains("parallelism.default") && !shown.contains(SECRET), "{shown}");
    for (token, status) in [("wrong".into(), 401), (eve, 403), (bob, 404)] {
        gateway.token = token;
        assert_eq!(gateway.call("GET", &session, Value::Null).0, status);
    }
}

#[test]
fn an_error_has_its_code_for_a_client_that_asks() {
    let gateway = Gateway::start(&[]);
    let operation = gateway.execute(&gateway.open(), "SELECT * FROM nowhere");
    let plain = gateway.pages(&operation).next().unwrap();
    assert_eq!(Vec::from_iter(plain.as_object().unwrap().keys()), ["errors"]);
    let detailed =
        |path: &str| gateway.call_with("GET", path, ("Flott-Error-Details", "true"), json!(null)).1;
    let error =
        json!({"code": "unknown-table", "subject": "nowhere", "remedy": "define it with CREATE TABLE"});
    assert_eq!(
        detailed(&format!("{operation}/result/0")),
        json!({"errors": plain["errors"], "error": error})
    );
    assert_eq!(detailed("/v2/sessions/none")["error"], json!({"code": "not-found"}));
}

#[test]
fn the_role_sql_uses_given_tables_and_its_own_folder_only() {
    let folder = tempfile::tempdir().unwrap();
    let (place, users) = (folder.path().display(), folder.path().join("users").display().to_string());
    let token = run(&mut flott(&["cluster", "token", &users, "ada", "--role", "sql"])).succeeded();
    std::fs::create_dir(folder.path().join("ada")).unwrap();
    let given = format!(
        "CREATE TABLE given (n INT) WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '{place}/given.csv');"
    );
    for (name, text) in [("ada/own.csv", "n\n1\n"), ("given.csv", "2\n"), ("init.sql", &given)] {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    let mut gateway = Gateway::start(&[
        "-Dsecurity.token=0123456789abcdef0123456789abcdef",
        &format!("-Dcoordinator.users-file={users}"),
        &format!("-Dsql-gateway.allowed-folders={place}/${{user}}"),
        &format!("--init={place}/init.sql"),
    ]);
    gateway.token = token.trim().into();
    let session = gateway.open();
    assert_eq!(gateway.rows(&session, "SELECT * FROM given"), Ok(json!([[2]])));
    assert_eq!(gateway.rows(&session, &format!("SELECT * FROM '{place}/ada/own.csv'")), Ok(json!([[1]])));
    for sql in [
        format!("SELECT * FROM '{place}/given.csv'"),
        format!("SELECT * FROM '{place}/ada/../given.csv'"),
        format!("CREATE TEMPORARY VIEW v AS SELECT * FROM '{place}/given.csv'; SELECT * FROM v"),
        format!("SELECT * FROM given /*+ OPTIONS('path' = '{users}') */"),
        format!("SELECT * FROM given WITH ('path' = '{users}')"),
        format!("SELECT * FROM '{place}/ada/own.csv' /*+ OPTIONS('path' = '{users}') */"),
        "SELECT * FROM 'job:3f9a'".into(),
        "SET 'python.executable' = 'other'".into(),
    ] {
        assert!(gateway.rows(&session, &sql).unwrap_err().contains("the role 'sql' may not"), "{sql}");
    }
}
