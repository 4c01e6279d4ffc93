//! A program of the Table API on a cluster of processes.

use std::collections::BTreeSet;
use std::process::Command;

use crate::cluster_support::{Cluster, http_get};
use crate::process::{example_text, run};

fn rows(printed: &str) -> BTreeSet<String> {
    printed.lines().filter_map(|line| Some(line.split_once("+I")?.1.to_owned())).collect()
}

#[test]
fn a_job_from_sql_to_a_process_function_and_back_gives_its_embedded_result() {
    let program = example_text("card_alerts");
    let wanted = rows(&run(Command::new(&program).env_remove("FLOTT_COORDINATOR")).succeeded());
    assert_eq!(wanted.len(), 3);
    let cluster = Cluster::start(2);
    // Executors first plan by themselves, and after the savepoint get the stored plans.
    let job = cluster.submit(&["-p", "2", "-Dexecution.checkpointing.interval=200 ms"], &[&program, "100"]);
    let checkpoints = format!("/jobs/{job}/checkpoints");
    cluster.until("no checkpoint", |_| http_get(&cluster.address, &checkpoints).contains("COMPLETED"));
    let folder = tempfile::tempdir().unwrap();
    let stopped = run(cluster.flott(&["stop", &job, "--json", "-p"]).arg(folder.path())).succeeded();
    let stopped: serde_json::Value = serde_json::from_str(&stopped).unwrap();
    let job = cluster.submit(&["-p", "2", "-s", stopped["savepoint"].as_str().unwrap()], &[&program]);
    cluster.wait_for(&job, "FINISHED");
    let logs = run(Command::new("grep").args(["-rhF", "+I"]).arg(cluster.logs())).succeeded();
    assert_eq!(rows(&logs), wanted);
    cluster.stop();
}
