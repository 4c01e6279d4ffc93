//! A program of the Table API on a cluster of processes.

use std::collections::BTreeSet;
use std::process::Command;

use crate::cluster_support::Cluster;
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
    let job = cluster.submit(&["-p", "2"], &[&program]);
    cluster.wait_for(&job, "FINISHED");
    let logs = run(Command::new("grep").args(["-rhF", "+I"]).arg(cluster.logs())).succeeded();
    assert_eq!(rows(&logs), wanted);
    cluster.stop();
}
