//! Sends each request of a pipeline to its node, and follows redirections.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use flott_connector_base::retry::transient;
use flott_schema::{Error, ErrorKind, Result};
use redis::{ServerError, Value, cmd};

use super::connection::{Connection, ask, open, open_alone};
use super::errors::{lost, refused};
use super::failover::Sentinels;
use super::pipeline::Pipeline;
use super::restarts;
use super::server::{Address, Mode, Server};
use super::topology::{completed, masters};

const REDIRECTIONS_MAX: usize = 8;
/// The lowest limit that a server can have for a value.
const SMALL_BYTES: usize = 1 << 20;

/// Moves on with each search for the masters, so that one node with a stale view cannot mislead for long.
static SEARCHES: AtomicUsize = AtomicUsize::new(0);

/// What a sink asks of its connections.
pub struct Writer {
    /// How many replicas must confirm each pipeline.
    pub replicas: u32,
    /// Each node drops the other connections that have it.
    pub name: Option<String>,
}

/// Connections to the masters. After a failure it finds them again, and connects again.
pub struct Client {
    server: Arc<Server>,
    writer: Option<Writer>,
    nodes: Vec<Node>,
    /// For each slot, a position in `nodes`.
    owners: Vec<u32>,
    is_stale: bool,
    sentinels: Sentinels,
    /// The requests that were sent ahead.
    sent: Vec<Step>,
}

struct Node {
    address: Address,
    connection: Option<Connection>,
    unsent: Vec<u8>,
    /// Why the rest of this round gets no answers.
    failure: Option<Error>,
    /// Its role may have changed, or its name may lead elsewhere by now.
    is_suspect: bool,
}

/// A request on its way to a node.
#[derive(Clone, Copy)]
struct Step {
    request: usize,
    node: usize,
    /// The node is importing the slot.
    is_asking: bool,
}

impl Client {
    /// Also logs in, so that a wrong password shows before the first row.
    pub fn connect(server: Arc<Server>, writer: Option<Writer>) -> Result<Self> {
        let mut client = Client {
            server,
            writer,
            nodes: Vec::new(),
            owners: Vec::new(),
            is_stale: true,
            sentinels: Sentinels::default(),
            sent: Vec::new(),
        };
        client.find_masters()?;
        if !client.is_cluster() {
            client.nodes[0].connect(&client.server, client.writer.as_ref())?;
        }
        Ok(client)
    }

    pub fn is_cluster(&self) -> bool {
        self.server.mode == Mode::Cluster
    }

    /// Sends what a pipeline has so far, so that the server works while it grows. [`Self::run`] must follow.
    pub fn send_ahead(&mut self, pipeline: &Pipeline) -> Result<()> {
        if self.is_stale && self.sent.is_empty() {
            self.find_masters()?;
        }
        let mut sent = std::mem::take(&mut self.sent);
        let done = sent.len();
        let node = |request| self.owners[pipeline.slot(request)] as usize;
        sent.extend((done..pipeline.len()).map(|request| Step {
            request,
            node: node(request),
            is_asking: false,
        }));
        self.send(pipeline, &sent[done..]);
        self.sent = sent;
        Ok(())
    }

    /// For each request its first error, or else its last answer. Those of one key run in their order.
    ///
    /// A request whose connection failed may have run.
    pub fn run(&mut self, pipeline: &Pipeline) -> Result<Vec<Result<Value>>> {
        self.send_ahead(pipeline)?;
        let mut answers = Vec::from_iter((0..pipeline.len()).map(|_| Ok(Value::Nil)));
        let sent = std::mem::take(&mut self.sent);
        let mut steps = self.receive(pipeline, &sent, &mut answers);
        for _ in 0..REDIRECTIONS_MAX {
            if !steps.is_empty() {
                self.send(pipeline, &steps);
                steps = self.receive(pipeline, &steps, &mut answers);
            }
        }
        for step in steps {
            answers[step.request] = Err(transient(format!(
                "the nodes of {} disagree on slot {}; check it with redis-cli --cluster check",
                self.server.describe(),
                pipeline.slot(step.request)
            )));
        }
        Ok(answers)
    }

    /// Fails if the sentinels have replaced the master that took the last pipeline. Its writes may be lost then.
    pub fn confirm_master(&mut self) -> Result<()> {
        if self.server.mode != Mode::Sentinel {
            return Ok(());
        }
        let Some(master) = self.sentinels.settled_master(&self.server)? else { return Ok(()) };
        let written = &self.nodes[self.owners[0] as usize].address;
        if *written == master {
            return Ok(());
        }
        self.is_stale = true;
        Err(transient(format!("the sentinels have moved the master from {written} to {master}")))
    }

    /// Like [`Self::run`], if all succeed.
    pub fn run_all(&mut self, pipeline: &Pipeline) -> Result<Vec<Value>> {
        self.run(pipeline)?.into_iter().collect()
    }

    fn send(&mut self, pipeline: &Pipeline, steps: &[Step]) {
        for step in steps {
            let unsent = &mut self.nodes[step.node].unsent;
            if step.is_asking {
                unsent.extend_from_slice(b"*1\r\n$6\r\nASKING\r\n");
            }
            unsent.extend_from_slice(pipeline.bytes(step.request));
        }
        for (at, node) in self.nodes.iter_mut().enumerate().filter(|(_, node)| !node.unsent.is_empty()) {
            // A new connection would answer for what the failed one was sent.
            if node.failure.is_none() {
                node.failure = node.connect(&self.server, self.writer.as_ref()).err();
            }
            if let Some(Err(error)) =
                node.connection.as_mut().map(|open| open.send_packed_command(&node.unsent))
            {
                let (error, own) = (lost(&node.address, &error), steps.iter().filter(|step| step.node == at));
                // The server hangs up on a value above its limit.
                let hint = match own.map(|step| pipeline.bytes(step.request).len()).max() {
                    Some(bytes @ SMALL_BYTES..) => {
                        format!(", and that its proto-max-bulk-len allows {bytes} bytes")
                    }
                    _ => String::new(),
                };
                node.fail(error.reworded(format!("{}{hint}", error.message())));
            }
            node.unsent.clear();
        }
    }

    /// Returns the requests that were sent elsewhere.
    fn receive(&mut self, pipeline: &Pipeline, steps: &[Step], answers: &mut [Result<Value>]) -> Vec<Step> {
        let mut redirected = Vec::new();
        for step in steps {
            let replies = pipeline.replies(step.request) + usize::from(step.is_asking);
            answers[step.request] = match self.nodes[step.node].receive(replies) {
                Ok(Value::ServerError(error)) => match self.redirect(step, &error) {
                    Some(next) => {
                        redirected.push(next);
                        continue;
                    }
                    None => Err(self.nodes[step.node].refusal(&error)),
                },
                answer => answer,
            };
        }
        for (at, node) in self.nodes.iter_mut().enumerate() {
            let mut own = steps.iter().filter(|step| step.node == at).peekable();
            if let Some(Writer { replicas: replicas @ 1.., .. }) = self.writer
                && own.peek().is_some()
                && let Err(error) = node.wait_for_replicas(replicas, &self.server)
            {
                for step in own {
                    answers[step.request] =
                        std::mem::replace(&mut answers[step.request], Ok(Value::Nil)).and(Err(copy(&error)));
                }
                node.is_suspect = true;
            }
            if std::mem::take(&mut node.is_suspect) | node.failure.take().is_some() {
                (node.connection, self.is_stale) = (None, true);
            }
        }
        redirected
    }

    fn redirect(&mut self, step: &Step, error: &ServerError) -> Option<Step> {
        if !self.is_cluster() || !["MOVED", "ASK"].contains(&error.code()) {
            return None;
        }
        let address = Address::parse(error.details()?.split_once(' ')?.1)?;
        let node = self.node(completed(address, &self.nodes[step.node].address));
        self.is_stale |= error.code() == "MOVED";
        Some(Step { node, is_asking: error.code() == "ASK", ..*step })
    }

    fn node(&mut self, address: Address) -> usize {
        self.nodes.iter().position(|node| node.address == address).unwrap_or_else(|| {
            self.nodes.push(Node {
                address,
                connection: None,
                unsent: Vec::new(),
                failure: None,
                is_suspect: false,
            });
            self.nodes.len() - 1
        })
    }

    fn find_masters(&mut self) -> Result<()> {
        let mut informants = Vec::from_iter(&self.server.seeds);
        if self.is_cluster() {
            informants.extend(
                self.nodes.iter().map(|node| &node.address).filter(|one| !self.server.seeds.contains(one)),
            );
        }
        let first = SEARCHES.fetch_add(1, Ordering::Relaxed) % informants.len();
        informants.rotate_left(first);
        let masters = masters(&self.server, informants.into_iter())?;
        self.nodes.retain(|node| masters.iter().any(|(address, _)| *address == node.address));
        // The first node answers for slots that nobody has.
        self.owners = vec![0; if self.is_cluster() { Pipeline::SLOTS } else { 1 }];
        for (address, slots) in masters {
            let node = self.node(address) as u32;
            slots.for_each(|slot| self.owners[slot] = node);
        }
        self.is_stale = false;
        Ok(())
    }
}

impl Node {
    fn connect(&mut self, server: &Server, writer: Option<&Writer>) -> Result<()> {
        if self.connection.is_some() {
            return Ok(());
        }
        let open = || match writer.and_then(|writer| writer.name.as_deref()) {
            Some(name) => open_alone(server, &self.address, name),
            None => open(server, &self.address),
        };
        let mut connection = open()?;
        // Proxies may hang up on `INFO`.
        if writer.is_some() && restarts::check(&mut connection, &self.address).is_err() {
            connection = open()?;
        }
        self.connection = Some(connection);
        // Otherwise each retry would write the same rows again while the replicas are away.
        if let Some(&Writer { replicas: replicas @ 1.., .. }) = writer {
            self.wait_for_replicas(replicas, server).inspect_err(|_| self.connection = None)?;
        }
        Ok(())
    }

    fn fail(&mut self, error: Error) {
        (self.connection, self.failure) = (None, Some(error));
    }

    #[cold]
    fn failure(&self) -> Error {
        self.failure.as_ref().map_or_else(|| Error::internal("Redis was not asked"), copy)
    }

    /// The first of so many answers that is an error, or else the last.
    #[inline]
    fn receive(&mut self, replies: usize) -> Result<Value> {
        let mut kept = Value::Nil;
        for _ in 0..replies {
            let Some(connection) = &mut self.connection else { return Err(self.failure()) };
            match connection.recv_response() {
                Ok(_) if matches!(kept, Value::ServerError(_)) => {}
                Ok(answer) => kept = answer,
                Err(error) => {
                    self.fail(lost(&self.address, &error));
                    return Err(self.failure());
                }
            }
        }
        Ok(kept)
    }

    fn refusal(&mut self, error: &ServerError) -> Error {
        let error = refused(&self.address, error);
        self.is_suspect |= error.kind() == ErrorKind::Io;
        error
    }

    fn wait_for_replicas(&mut self, wanted: u32, server: &Server) -> Result<()> {
        let Some(connection) = &mut self.connection else { return Err(self.failure()) };
        let time_ms = (server.answer_timeout.as_millis() as u64 / 2).clamp(1, 5000);
        match ask(connection, &self.address, cmd("WAIT").arg(wanted).arg(time_ms)) {
            Ok(Value::Int(count)) if count >= wanted.into() => Ok(()),
            // A master that has become a replica refuses the command.
            Err(error) if !error.message().contains("replica instances") => Err(error),
            _ => Err(transient(format!(
                "fewer than {wanted} replicas of Redis at {} confirm its writes; check them, or lower 'sink.wait-replicas'",
                self.address
            ))),
        }
    }
}

fn copy(error: &Error) -> Error {
    error.reworded(error.message())
}
