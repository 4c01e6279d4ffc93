//! A session on a local Hadoop: time to the first running job, and to recover from a killed container.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::{Client, DEADLINE, Figure, ROUNDS, Result};

pub fn measure() -> Result<Vec<Figure>> {
    let ports = [(); 15].map(|()| flott_ports::port().to_string()).join(" ");
    let (mut hadoop, line) = first_line(script("lib/hadoop.sh").arg("serve").env("HADOOP_PORTS", ports))?;
    let conf = Path::new(line.strip_prefix("HADOOP_CONF_DIR=").ok_or("Hadoop does not start")?);
    // The first round uploads the binary.
    let rounds = round(conf).and_then(|_| (0..ROUNDS).map(|_| round(conf)).collect::<Result<Vec<_>>>());
    // Closes Hadoop's stdin, which stops it.
    hadoop.wait()?;
    let (starts, recoveries) = rounds?.into_iter().unzip();
    Ok(vec![
        Figure::new("YARN: command to first job RUNNING, median", median(starts), "ms", 5_000.0),
        Figure::new("YARN: replacement registered to RUNNING, median", median(recoveries), "ms", 1_000.0),
    ])
}

fn round(conf: &Path) -> Result<(f64, f64)> {
    let (mut client, home) = (Client::new(String::new())?, tempfile::tempdir()?);
    client.token = Some(std::fs::read_to_string("/proc/sys/kernel/random/uuid")?.trim().into());
    let mut session = script("yarn-session.sh");
    session.envs(client.token_variable());
    session
        .args(["-n", "1", "-jm", "256m", "-tm", "512m"])
        .env("HADOOP_CONF_DIR", conf)
        .env("FLOTT_BIN", &client.flott);
    session.env("XDG_STATE_HOME", home.path()).env("FLOTT_CONFIG_DIR", home.path());
    let started = Instant::now();
    let (mut session, address) = first_line(&mut session)?;
    client.address = address.trim_start_matches("http://").into();
    let figures = start_and_recovery(&client, conf, started);
    signal(session.id(), libc::SIGINT);
    session.wait()?;
    figures
}

fn start_and_recovery(client: &Client, conf: &Path, started: Instant) -> Result<(f64, f64)> {
    let (job, _) = client.submit(1, "endless")?;
    let start_ms = client.until_running(&job, 1, started)?;
    let worker = || -> Result<Value> {
        Ok(serde_json::from_str::<Value>(&client.get("/taskmanagers")?)?["taskmanagers"][0]["id"].clone())
    };
    let old = [worker()?, Value::Null];
    signal(worker_process(conf).ok_or("no worker runs in a container")?, libc::SIGKILL);
    while old.contains(&worker()?) {
        if started.elapsed() > DEADLINE {
            return Err("the worker is not replaced".into());
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    Ok((start_ms, client.until_running(&job, 1, Instant::now())?))
}

/// The worker process running under this Hadoop's directory.
fn worker_process(conf: &Path) -> Option<u32> {
    let root = conf.parent()?;
    let found = std::fs::read_dir("/proc").ok()?.flatten().find(|entry| {
        std::fs::read_link(entry.path().join("cwd")).is_ok_and(|folder| folder.starts_with(root))
            && std::fs::read(entry.path().join("cmdline"))
                .is_ok_and(|line| line.starts_with(b"./flott\0worker\0"))
    });
    found?.file_name().to_str()?.parse().ok()
}

fn signal(process: u32, signal: i32) {
    // SAFETY: `kill` takes only integers.
    unsafe { libc::kill(process.cast_signed(), signal) };
}

fn script(name: &str) -> Command {
    Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts").join(name))
}

fn first_line(command: &mut Command) -> Result<(Child, String)> {
    let (mut child, mut line) =
        (command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?, String::new());
    BufReader::new(child.stdout.as_mut().ok_or("no output")?).read_line(&mut line)?;
    Ok((child, line.trim().into()))
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}
