//! Brokers started by the benchmark. Their CPU time is not counted.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rdkafka::ClientConfig;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use tempfile::TempDir;

use crate::Result;

pub const PARTITIONS: i32 = 4;

/// Overrides the script's options, which favor fast startup, so that the broker can handle load.
const JAVA: &str = "-XX:TieredStopAtLevel=4 -Xms1g -Xmx1g";
/// Removes deleted topics from disk immediately: each holds over a gigabyte.
const SETTINGS: &str = "log.segment.delete.delay.ms=100";

pub struct Broker {
    pub address: String,
    /// Exits when its input closes, even if this process is killed.
    script: Child,
    folder: TempDir,
}

/// One of the project's scripts.
pub fn script(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/lib").join(name)
}

impl Broker {
    pub fn start() -> Result<Self> {
        let (port, controller_port) = (flott_ports::port(), flott_ports::port());
        let folder = tempfile::tempdir()?;
        let script = Command::new(script("kafka.sh"))
            .arg("serve")
            .env("TMPDIR", folder.path())
            .env("KAFKA_PORT", port.to_string())
            .env("KAFKA_CONTROLLER_PORT", controller_port.to_string())
            .env("KAFKA_SETTINGS", SETTINGS)
            .env("_JAVA_OPTIONS", JAVA)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let mut broker = Broker { address: String::new(), script, folder };
        let mut said = String::new();
        BufReader::new(broker.script.stdout.take().ok_or("no output")?).read_line(&mut said)?;
        let address = said.trim().strip_prefix("KAFKA_BOOTSTRAP_SERVERS=").ok_or("there is no broker")?;
        broker.address = address.into();
        Ok(broker)
    }

    /// Client settings for this broker.
    pub fn client(&self) -> ClientConfig {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", &self.address);
        config
    }

    /// Creates topics.
    pub fn create(&self, topics: &[&str]) -> Result<()> {
        let new: Vec<_> =
            topics.iter().map(|topic| NewTopic::new(topic, PARTITIONS, TopicReplication::Fixed(1))).collect();
        let admin: AdminClient<DefaultClientContext> = self.client().create()?;
        let made = wait(admin.create_topics(&new, &AdminOptions::new()))??;
        made.into_iter()
            .try_for_each(|topic| topic.map(drop).map_err(|(name, code)| format!("{name}: {code}")))?;
        Ok(())
    }

    /// Deletes topics, and their data.
    pub fn delete(&self, topics: &[&str]) -> Result<()> {
        let admin: AdminClient<DefaultClientContext> = self.client().create()?;
        wait(admin.delete_topics(topics, &AdminOptions::new()))??;
        Ok(())
    }

    /// Suspends or resumes the broker.
    pub fn signal(&self, signal: libc::c_int) -> Result<()> {
        let files = fs::read_dir(self.folder.path())?.next().ok_or("the broker has no files")??.path();
        let pid: libc::pid_t = fs::read_to_string(files.join("pid"))?.trim().parse()?;
        // SAFETY: touches no memory. The pid is that of the broker started by `start`.
        match unsafe { libc::kill(pid, signal) } {
            0 => Ok(()),
            _ => Err(std::io::Error::last_os_error().into()),
        }
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        // A suspended broker would not exit.
        let _ = self.signal(libc::SIGCONT);
        drop(self.script.stdin.take());
        let _ = self.script.wait();
    }
}

fn wait<F: Future>(answer: F) -> Result<F::Output> {
    Ok(tokio::runtime::Builder::new_current_thread().build()?.block_on(answer))
}
