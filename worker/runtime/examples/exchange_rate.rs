//! Measures events per CPU-second of a keyed sum, in one executor and in two that exchange records over TCP.
//!
//! Run `nice -n -10 cargo run --release -p flott-runtime --example exchange_rate [EVENTS [local|split|split
//! tls|split lz4|split zstd|mixed]]` on an idle machine. Both executors are in this process, so its CPU time
//! covers both, including the kernel's work for the connection. *split*: sources in one executor and sums in
//! the other, so every record is sent; *split tls*: the same over encrypted connections, with the overhead
//! relative to *split*; *mixed*: sources and sums in both, so half the records are sent.
//!
//! Not in `benches/`, which builds all of Flott with RocksDB: this builds only the worker.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use flott_dataflow::api::StreamEnv;
use flott_dataflow::batch::Batch;
use flott_dataflow::context::OperatorContext;
use flott_dataflow::program::{Program, RuntimeMode};
use flott_dataflow::sink::{NothingToCommit, Sink, SinkWriter};
use flott_dataflow::source::{Assignment, Boundedness, ReadBatch, Source, SourceReader, SplitEnumerator};
use flott_runtime::exchange::{Compression, Exchange, ExchangeOptions, handshake};
use flott_runtime::{Worker, WorkerHandle};
use flott_schema::control::{Placement, TaskState, ToCoordinator, ToWorker, WorkerHost};
use flott_schema::ids::{AttemptId, JobId, SlotId, TaskId, WorkerId};
use flott_schema::job::JobSpec;
use flott_schema::{Error, Result};
use flott_security::issue::Authority;
use flott_security::{Files, Tls};
use tokio::sync::mpsc;

/// The allocator of user programs.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const JOB: JobId = JobId(1);
const PARALLELISM: u32 = 2;
/// Runs of each kind; the best counts.
const ROUNDS: u32 = 3;
const DEADLINE: Duration = Duration::from_secs(30);

/// Events `(key, value)` with 10,000 keys.
#[derive(Clone)]
struct Events {
    each: u64,
}

impl Source for Events {
    type Record = (u64, u64);
    type Split = u64;
    type Enumerator = Shares;
    type Reader = Generator;

    fn boundedness(&self) -> Boundedness {
        Boundedness::Bounded
    }

    fn enumerator(&self, parallelism: u32) -> Result<Shares> {
        Ok(Shares { left: parallelism, each: self.each })
    }

    fn reader(&self, _ctx: &OperatorContext) -> Result<Generator> {
        Ok(Generator { left: 0, state: 1 })
    }
}

struct Shares {
    left: u32,
    each: u64,
}

impl SplitEnumerator for Shares {
    type Split = u64;

    fn next_split(&mut self, _subtask: u32) -> Result<Assignment<u64>> {
        Ok(match self.left.checked_sub(1) {
            Some(left) => {
                self.left = left;
                Assignment::Split(self.each)
            }
            None => Assignment::NoMore,
        })
    }
}

struct Generator {
    left: u64,
    state: u64,
}

impl SourceReader for Generator {
    type Record = (u64, u64);
    type Split = u64;

    fn add_split(&mut self, events: u64) -> Result<()> {
        self.left = events;
        Ok(())
    }

    fn read(&mut self, max_records: usize, _cx: &mut Context<'_>) -> Result<ReadBatch<(u64, u64)>> {
        let count = self.left.min(max_records as u64);
        self.left -= count;
        let records = (0..count).map(|_| {
            self.state = self.state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            ((self.state >> 33) % 10_000, self.state >> 50)
        });
        let records: Vec<_> = records.collect();
        Ok(Poll::Ready((!records.is_empty()).then(|| Batch::of(records))))
    }

    fn snapshot(&self) -> Vec<u64> {
        vec![self.left]
    }
}

/// A sink that discards its input.
#[derive(Clone)]
struct Nowhere;

impl Sink<(u64, u64)> for Nowhere {
    type Committable = ();
    type Writer = Nowhere;
    type Committer = NothingToCommit;

    fn writer(&self, _ctx: &OperatorContext) -> Result<Nowhere> {
        Ok(Nowhere)
    }

    fn committer(&self, _ctx: &OperatorContext) -> Result<NothingToCommit> {
        Ok(NothingToCommit)
    }
}

impl SinkWriter<(u64, u64)> for Nowhere {
    type Committable = ();

    fn write(&mut self, batch: Batch<(u64, u64)>) -> Result<()> {
        std::hint::black_box(batch);
        Ok(())
    }

    fn prepare_commit(&mut self, _end_of_input: bool) -> Result<Vec<()>> {
        Ok(Vec::new())
    }
}

fn program(events: u64) -> Result<Program> {
    let env = StreamEnv::new();
    env.set_parallelism(PARALLELISM).set_runtime_mode(RuntimeMode::Streaming);
    let events = env.add_source(Events { each: events / u64::from(PARALLELISM) }, "events");
    events.key_by(|(key, _)| *key).sum(|(_, value)| value).sink_to(Nowhere, "nowhere");
    env.compile("keyed sum")
}

/// An executor: its task runtime and its data port.
struct Executor {
    orders: mpsc::Sender<ToWorker>,
    handle: WorkerHandle,
    host: WorkerHost,
}

/// Transport settings.
#[derive(Clone)]
struct Way {
    compression: Compression,
    tls: Option<Tls>,
}

/// The TLS credentials of both executors.
fn tls() -> Result<Tls> {
    let folder = tempfile::tempdir()?;
    let (authority, kept) = Authority::new()?;
    let issued = authority.issue(&["localhost".into()], 1)?;
    let write = |name: &str, text: String| -> Result<Vec<String>> {
        let path = folder.path().join(name);
        std::fs::write(&path, text)?;
        Ok(vec![path.display().to_string()])
    };
    let keystore = write("own.pem", issued.certificate + &issued.key)?;
    let truststore = write("authority.pem", kept.certificate)?;
    Tls::internal(Files { section: "security.ssl.internal".into(), keystore, truststore })
}

async fn start(worker: WorkerId, way: Way, reports: mpsc::Sender<ToCoordinator>) -> Result<Executor> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let data_address = listener.local_addr()?.to_string();
    let (incoming, accepted) = mpsc::channel(8);
    let is_encrypted = way.tls.is_some();
    actix::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let handshake = match is_encrypted {
                true => None,
                false => match handshake::read(&mut stream, DEADLINE).await {
                    Ok(handshake) => Some(handshake),
                    Err(_) => continue,
                },
            };
            let Ok(stream) = stream.into_std() else { continue };
            if incoming.send((handshake, stream)).await.is_err() {
                return;
            }
        }
    });
    let Way { compression, tls } = way;
    let options = ExchangeOptions { compression, tls, ..ExchangeOptions::new(JOB, worker) };
    let exchange = Exchange::start(options, accepted)?;
    let (orders, inbox) = mpsc::channel(8);
    let (service, handle) = Worker::start(flott_runtime::WorkerOptions::new(worker, PARALLELISM), reports);
    actix::spawn(service.with_exchange(exchange).run(inbox));
    Ok(Executor { orders, handle, host: WorkerHost { worker, data_address } })
}

/// CPU time of this process so far.
fn cpu_time() -> Result<Duration> {
    // SAFETY: all zeros are a valid `rusage`, and the call fills it.
    let usage = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        if libc::getrusage(libc::RUSAGE_SELF, &raw mut usage) != 0 {
            return Err(std::io::Error::last_os_error().into());
        }
        usage
    };
    let time = |value: libc::timeval| {
        Duration::from_secs(value.tv_sec as u64) + Duration::from_micros(value.tv_usec as u64)
    };
    Ok(time(usage.ru_utime) + time(usage.ru_stime))
}

/// Runs the job; `place` maps vertex and subtask index to a worker. Returns events per CPU-second and bytes
/// sent per event.
async fn run(
    events: u64,
    workers: u64,
    way: &Way,
    place: impl Fn(usize, u32) -> u64,
) -> Result<(f64, f64, f64)> {
    let program = Arc::new(program(events)?);
    let (sender, mut reports) = mpsc::channel(64);
    let mut executors = Vec::new();
    let mut metrics = Vec::new();
    for worker in 1..=workers {
        let executor = start(WorkerId(worker), way.clone(), sender.clone()).await?;
        metrics.push(executor.handle.add_program(JOB, program.clone()));
        executors.push(executor);
    }
    let mut tasks = Vec::new();
    for (number, vertex) in program.graph.vertices.iter().enumerate() {
        for subtask in 0..vertex.parallelism {
            let task = TaskId { vertex: vertex.id, subtask };
            let slot = SlotId { worker: WorkerId(place(number, subtask)), index: subtask };
            tasks.push(Placement { attempt: AttemptId { task, job_epoch: 0, attempt: 0 }, slot });
        }
    }
    let before = cpu_time()?;
    for executor in &executors {
        let order = ToWorker::Deploy {
            job: JOB,
            spec: Arc::new(JobSpec::embedded(program.graph.clone())),
            tasks: tasks.iter().filter(|task| task.slot.worker == executor.host.worker).copied().collect(),
            peers: tasks.clone().into(),
            hosts: executors.iter().map(|executor| executor.host.clone()).collect(),
            restore: None,
        };
        executor.orders.send(order).await.map_err(|_| Error::internal("an executor has ended"))?;
    }
    let mut finished = 0;
    while finished < tasks.len() {
        match reports.recv().await {
            Some(ToCoordinator::TaskState(report)) if report.state == TaskState::Finished => finished += 1,
            Some(ToCoordinator::TaskState(report)) => {
                if let Some(failure) = report.failure {
                    return Err(failure.to_error());
                }
            }
            _ => {}
        }
    }
    let spent = cpu_time()? - before;
    let tasks: Vec<_> = metrics.iter().flat_map(|metrics| metrics.stats(JOB)).collect();
    let bytes: u64 = tasks.iter().map(|task| task.bytes_out).sum();
    let batches: u64 = tasks.iter().map(|task| task.batches_out).sum();
    let rate = events as f64 / spent.as_secs_f64();
    Ok((rate, bytes as f64 / events as f64, events as f64 / batches as f64))
}

fn main() -> Result<()> {
    let events = match std::env::args().nth(1) {
        Some(events) => events.parse()?,
        None => 20_000_000,
    };
    let only = std::env::args().nth(2);
    let wanted = |name: &str| only.as_ref().is_none_or(|only| only == name);
    actix::System::new().block_on(async {
        println!(
            "{:<12} {:>18} {:>10} {:>12} {:>13}",
            "", "events/CPU-second", "of local", "bytes/event", "events/batch"
        );
        let plain = |compression| Way { compression, tls: None };
        let mut local = 0.0;
        for round in 0..if wanted("local") { ROUNDS } else { 0 } {
            let (rate, _, batch) = run(events, 1, &plain(Compression::None), |_, _| 1).await?;
            local = f64::max(local, rate);
            println!("{:<12} {rate:>18.0} {:>10} {:>12} {batch:>13.0}", format!("local {round}"), "", "");
        }
        let print = |name: &str, (rate, bytes, batch): (f64, f64, f64)| {
            println!("{name:<12} {rate:>18.0} {:>10.2} {bytes:>12.2} {batch:>13.0}", rate / local);
        };
        let split = async |way: &Way| run(events, 2, way, |vertex, _| vertex as u64 + 1).await;
        for (name, compression) in
            [("split", Compression::None), ("split lz4", Compression::Lz4), ("split zstd", Compression::Zstd)]
        {
            for _ in 0..if wanted(name) { ROUNDS } else { 0 } {
                print(name, split(&plain(compression)).await?);
            }
        }
        if wanted("split tls") {
            let ways = [plain(Compression::None), Way { compression: Compression::None, tls: Some(tls()?) }];
            let mut best = [0.0, 0.0];
            // Alternate, so that both variants run under the same machine conditions.
            for round in 0..2 * ROUNDS as usize {
                let ran = split(&ways[round % 2]).await?;
                best[round % 2] = f64::max(best[round % 2], ran.0);
                print(["split", "split tls"][round % 2], ran);
            }
            println!("TLS costs {:.1} % of the events per CPU-second", 100.0 * (1.0 - best[1] / best[0]));
        }
        for _ in 0..if wanted("mixed") { ROUNDS } else { 0 } {
            print(
                "mixed",
                run(events, 2, &plain(Compression::None), |_, subtask| u64::from(subtask) + 1).await?,
            );
        }
        Ok(())
    })
}
