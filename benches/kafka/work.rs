//! The workloads. Each runs in its own process, to isolate its CPU time and memory.

use std::fs;
use std::io::Read;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use flott::kafka::sink::DeliveryGuarantee;
use serde::{Deserialize, Serialize};

use crate::broker::{PARTITIONS, script};
use crate::topic::Topic;
use crate::{Result, bare, job};

/// More than twice what any workload takes on a 2026 machine.
const LIMIT: Duration = Duration::from_secs(600);
const LOOK: Duration = Duration::from_millis(20);
/// A script's exit code when a prerequisite is missing.
const LEFT_OUT: i32 = 77;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Work {
    /// The client alone.
    Bare { from: Topic },
    /// The client, and a parser.
    BareOrders { from: Topic },
    /// Flott, to a blackhole.
    Read { from: Topic },
    /// Flott, from topic to topic, exactly once.
    Copy { from: Topic, to: Topic },
    /// The same, at least once; ends only when told to.
    CopyAtLeastOnce { from: Topic, to: Topic, ends: bool },
    /// Flink, to a blackhole, or from topic to topic.
    Flink { from: Topic, to: Option<Topic>, warm_up: u64 },
}

/// A workload's result; the Flink job prints the same format.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Sample {
    /// 0 unless the workload counts records itself.
    pub records: u64,
    pub cpu_seconds: f64,
    pub wall_seconds: f64,
    pub peak_bytes: u64,
}

impl Work {
    /// Runs the workload in this process.
    pub fn run(&self) -> Result<Sample> {
        let (began, cpu_before) = (Instant::now(), cpu_seconds());
        let records = match self {
            Work::Bare { from } => bare::count(from)?,
            Work::BareOrders { from } => bare::count_orders(from)?,
            Work::Read { from } => job::to_blackhole(from)?,
            Work::Copy { from, to } => {
                job::to_topic(from, to, DeliveryGuarantee::ExactlyOnce, true).map(|()| 0)?
            }
            Work::CopyAtLeastOnce { from, to, ends } => {
                job::to_topic(from, to, DeliveryGuarantee::AtLeastOnce, *ends).map(|()| 0)?
            }
            Work::Flink { .. } => return Err("Flink has a process of its own".into()),
        };
        Ok(Sample {
            records,
            cpu_seconds: cpu_seconds() - cpu_before,
            wall_seconds: began.elapsed().as_secs_f64(),
            peak_bytes: status_bytes("/proc/self/status", "VmHWM:"),
        })
    }

    fn command(&self) -> Result<Command> {
        let Work::Flink { from, to, warm_up } = self else {
            let mut command = Command::new(std::env::current_exe()?);
            command.args(["--work", &serde_json::to_string(self)?]);
            return Ok(command);
        };
        let mut command = Command::new(script("flink-kafka.sh"));
        command.args(["run", &from.servers, &from.topic, &PARTITIONS.to_string(), &warm_up.to_string()]);
        command.arg(job::CHECKPOINTS.as_millis().to_string());
        command.args(to.iter().map(|to| &to.topic));
        Ok(command)
    }

    /// Starts the workload in a child process.
    pub fn start(&self) -> Result<Running> {
        let mut command = self.command()?;
        // SAFETY: the call touches no memory. It makes the child exit with this process, for example on
        // Ctrl-C.
        unsafe {
            command.pre_exec(|| match libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL) {
                0 => Ok(()),
                _ => Err(std::io::Error::last_os_error()),
            })
        };
        let process = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
        Ok(Running { process, work: self.clone() })
    }

    /// Runs the workload in a child process. `None` if a prerequisite is missing.
    pub fn measure(&self) -> Result<Option<Sample>> {
        self.start()?.end()
    }
}

/// A workload process, killed on drop.
pub struct Running {
    process: Child,
    work: Work,
}

impl Running {
    /// Its memory use.
    pub fn resident_bytes(&self) -> u64 {
        status_bytes(&format!("/proc/{}/status", self.process.id()), "VmRSS:")
    }

    /// See [`Work::measure`].
    pub fn end(mut self) -> Result<Option<Sample>> {
        let status = self.wait()?;
        if status.code() == Some(LEFT_OUT) {
            return Ok(None);
        }
        if !status.success() {
            return Err(format!("{:?} ended with {status}", self.work).into());
        }
        let mut printed = String::new();
        // The process has exited, and one line fits in the pipe.
        self.process.stdout.take().ok_or("nothing is printed")?.read_to_string(&mut printed)?;
        let line = printed.lines().last().unwrap_or_default();
        Ok(Some(
            serde_json::from_str(line)
                .map_err(|error| format!("{:?} printed {line:?}: {error}", self.work))?,
        ))
    }

    fn wait(&mut self) -> Result<ExitStatus> {
        let began = Instant::now();
        while began.elapsed() < LIMIT {
            if let Some(status) = self.process.try_wait()? {
                return Ok(status);
            }
            sleep(LOOK);
        }
        Err(format!("{:?} is not done after {LIMIT:?}", self.work).into())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// User and system time of all threads so far.
fn cpu_seconds() -> f64 {
    // SAFETY: getrusage fills the struct that it is given.
    let usage = unsafe {
        let mut usage = std::mem::zeroed::<libc::rusage>();
        libc::getrusage(libc::RUSAGE_SELF, &raw mut usage);
        usage
    };
    let seconds = |time: libc::timeval| time.tv_sec as f64 + time.tv_usec as f64 / 1e6;
    seconds(usage.ru_utime) + seconds(usage.ru_stime)
}

fn status_bytes(path: &str, field: &str) -> u64 {
    let status = fs::read_to_string(path).unwrap_or_default();
    let line = status.lines().find(|line| line.starts_with(field)).unwrap_or_default();
    line.split_whitespace().nth(1).and_then(|kilobytes| kilobytes.parse::<u64>().ok()).unwrap_or(0) << 10
}
