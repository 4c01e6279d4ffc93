//! HDFS and YARN with Kerberos, HTTPS and a real KDC.

use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::process::{Started, example, example_text, run};
use crate::servers::hadoop::{Server, restart_name_node, start};

/// The maximum lifetime of a delegation token: enough to start a container on a busy machine.
const TOKEN_LIFE: Duration = Duration::from_secs(40);

/// The user ann, with a ticket cache of her own.
struct Ann<'a> {
    server: &'a Server,
    home: TempDir,
}

impl<'a> Ann<'a> {
    fn new(server: &'a Server) -> Self {
        Ann { server, home: tempfile::tempdir().unwrap() }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.server.folder.with_file_name("kerberos").join(name)
    }

    fn own(&self, mut command: Command) -> Command {
        command
            .env("HADOOP_CONF_DIR", &self.server.folder)
            .env("KRB5_CONFIG", self.file("krb5.conf"))
            .env("KRB5CCNAME", self.home.path().join("tickets"))
            .env("XDG_STATE_HOME", self.home.path())
            .env(
                "FLOTT_PROPERTIES",
                format!(
                    "flink.hadoop.ssl.client.truststore.location: {}",
                    self.file("authority.pem").display()
                ),
            );
        command
    }

    fn flott(&self, words: &str) -> Command {
        let word = |word: &str| match word {
            "KEYTAB" => format!("-Dsecurity.kerberos.login.keytab={}", self.file("ann.keytab").display()),
            "test_job" | "word_count" => example_text(word),
            word => word.into(),
        };
        // The DataNode needs a processor second for 10 MB.
        let mut command = Command::new(example("flott_without_sql"));
        command.args(words.split_whitespace().map(word)).env_remove("FLOTT_COORDINATOR");
        self.own(command)
    }

    fn kinit(&self, lifetime: &str) {
        run(self
            .own(Command::new("kinit"))
            .args(["-l", lifetime, "-kt"])
            .arg(self.file("ann.keytab"))
            .arg("ann"))
        .succeeded();
    }
}

/// In this order, so that the executable is uploaded before tokens become too short for that on a busy machine.
#[test]
fn jobs_run_with_a_ticket_or_a_keytab() {
    let Some(server) = flott_testing::or_skip(start(&[("HADOOP_SECURE", "1")])) else { return };
    a_login_that_fails_names_the_cause_and_the_remedy(&Ann::new(&server));
    with_a_ticket_containers_use_a_delegation_token(&Ann::new(&server));
    let life = TOKEN_LIFE.as_millis();
    let settings =
        ["max-lifetime", "renew-interval"].map(|key| format!("dfs.namenode.delegation.token.{key}={life}"));
    restart_name_node(&server, &settings.join("\n"));
    with_a_keytab_a_session_outlives_its_tokens(&Ann::new(&server));
}

fn with_a_keytab_a_session_outlives_its_tokens(ann: &Ann) {
    let session = Started::new(&mut ann.flott("yarn-session KEYTAB -s 1 -jm 256 -tm 512m"));
    let address = session.next_line();
    let begun = Instant::now();
    let settings = "-Dexecution.checkpointing.interval=1s -Dexecution.checkpointing.dir=hdfs:///checkpoints -Drestart-strategy.type=none";
    let submitted = run(&mut ann
        .flott(&format!("run -d --json -m {address} -p 1 {settings} test_job counted hdfs:///counted")))
    .succeeded();
    let submitted: serde_json::Value = serde_json::from_str(submitted.lines().next().unwrap()).unwrap();
    let job = submitted["job"].as_str().unwrap();
    std::thread::sleep((TOKEN_LIFE + Duration::from_secs(10)).saturating_sub(begun.elapsed()));

    // A second container starts, and reads the checkpoint.
    run(&mut ann.flott(&format!("rescale -m {address} {job} -p 2"))).succeeded();
    run(&mut ann.flott(&format!("stop -m {address} {job} --savepoint-path hdfs:///savepoints"))).succeeded();
    let top =
        run(&mut ann.flott("run KEYTAB word_count --mode batch --input hdfs:///counted --top 1")).succeeded();
    // A small number occurs once as a record, and once as the count of each of ten keys.
    assert!(top.trim().ends_with("11"), "{top}");
    session.signal(libc::SIGINT);
    session.wait();
}

fn with_a_ticket_containers_use_a_delegation_token(ann: &Ann) {
    ann.kinit("1h");
    let input = ann.home.path().join("in.txt");
    std::fs::write(&input, "pear pear plum\n").unwrap();
    let small = "-Dcoordinator.memory=256m -Dworker.memory=512m -p 1";
    let job = format!("word_count --mode batch --input {} --output hdfs:///counts.txt", input.display());
    let ended = run(&mut ann.flott(&format!("run --target yarn-application {small} {job}")));
    assert!(
        ended.code == Some(0) && ended.stderr.contains("when its delegation token expires"),
        "{}",
        ended.stderr
    );
    let words = run(&mut ann.flott("run word_count --mode batch --input hdfs:///counts.txt")).succeeded();
    assert!(words.contains("pear") && words.contains("plum"), "{words}");
}

fn a_login_that_fails_names_the_cause_and_the_remedy(ann: &Ann) {
    let refused = |command: &mut Command, words: [&str; 2]| {
        let said = run(command);
        assert!(
            said.code != Some(0) && words.iter().all(|word| said.stderr.contains(word)),
            "{}",
            said.stderr
        );
    };
    let session = |flags: &str| ann.flott(&format!("yarn-session -d {flags}"));
    refused(&mut session(""), ["No Kerberos credentials", "kinit"]);
    refused(&mut session("-Dsecurity.kerberos.login.keytab=/no/such"), ["/no/such", "No such file"]);
    refused(&mut session("KEYTAB -Dsecurity.kerberos.login.principal=ben"), ["ben", "klist -k"]);
    refused(session("KEYTAB").env_remove("FLOTT_PROPERTIES"), ["certificate", "truststore.location"]);
    ann.kinit("1s");
    std::thread::sleep(Duration::from_secs(3));
    refused(&mut session(""), ["expired", "kinit"]);
}
