//! A connection on which the server sends its log.

use std::fmt::Display;
use std::hash::{BuildHasher, RandomState};
use std::ops::ControlFlow;
use std::time::Duration;

use flott_connector_base::retry::{Stop, transient};
use flott_schema::{Error, Result};
use mysql_common::constants::Command;

use super::binlog::event::{self, Event, Header};
use super::binlog::gtid::GtidSet;
use super::progress::{Position, Sent, TransactionId};
use super::server::Server;
use crate::client::Connection;

/// How often a wait looks whether the task has ended.
const POLL: Duration = Duration::from_millis(200);
const MOMENT: Duration = Duration::from_millis(1);
pub const HEARTBEAT: Duration = Duration::from_millis(500);
const SILENCE_MAX: Duration = Duration::from_secs(30);
const KEPT_BYTES: usize = 1 << 20;
const FIRST_OFFSET: u64 = 4;
const NON_BLOCKING: u16 = 1;
const THROUGH_GTIDS: u16 = 4;

pub const START_ANEW: &str = "empty the job's sinks and start it without its state";
pub const RIGHT_SERVER: &str = "connect to that server";

pub struct Dump {
    connection: Connection,
    stop: Stop,
    /// For messages.
    start: String,
    has_checksums: bool,
    /// The last event; empty at the end.
    event: Vec<u8>,
    /// Whether `event` has yet to be taken.
    is_received: bool,
    follows: bool,
}

impl Dump {
    /// Waits for new events at the end of the log. It first checks that the log has `position`, and forgets its file
    /// if the GTIDs decide. The server must also have the transactions of which rows were `sent`.
    pub fn follow(server: &mut Server, position: &mut Position, sent: &[Sent], stop: &Stop) -> Result<Dump> {
        let is_same = position.server == server.identity;
        let gtids = position.gtids.clone().filter(|gtids| {
            server.has_gtids() && !(gtids.is_empty() && is_same && !position.file.is_empty())
        });
        let Some(gtids) = gtids else {
            let name = server.name().to_string();
            if !is_same {
                return Err(Error::configuration(format!(
                    "{name} is not the server whose log was read, and without GTIDs {position} means nothing there; {RIGHT_SERVER}, or {START_ANEW}; gtid_mode = ON allows a failover"
                )));
            }
            if !server.files()?.iter().any(|(file, size)| *file == position.file && position.offset <= *size)
            {
                return Err(gone(&name, &position.to_string()));
            }
            return Dump::open(server, position, true, stop);
        };
        let partly_sent = sent.iter().filter_map(|sent| match &sent.transaction {
            TransactionId::Global(gtid) => Some(gtid),
            TransactionId::Next => None,
        });
        let lacks = |server: &Server, has: &dyn Display, read: &GtidSet| {
            Err(transient(format!(
                "{} has the GTIDs '{has}', but the job has read '{read}'; let a replica catch up, or if the transactions are lost, {START_ANEW}",
                server.name()
            )))
        };
        let mut read = gtids.clone();
        if server.is_mariadb {
            // It checks the position itself.
            for gtid in partly_sent {
                let state = server.global("gtid_binlog_state")?;
                read.add(gtid);
                if !gtid.is_in_state(&state) {
                    return lacks(server, &state, &read);
                }
            }
        } else {
            // This comes first, since another server's purged log must not lead to a snapshot of that server.
            let executed = server.gtids("gtid_executed")?;
            partly_sent.for_each(|gtid| read.add(gtid));
            if !executed.includes(&read) {
                return lacks(server, &executed, &read);
            }
            if !gtids.includes(&server.gtids("gtid_purged")?) {
                return Err(gone(server.name(), &format!("the GTIDs '{gtids}'")));
            }
        }
        *position = Position { gtids: Some(gtids), ..server.at("", 0) };
        Dump::open(server, position, true, stop)
    }

    /// By the file, if `position` has one. Unless it `follows`, it ends with the log.
    pub fn open(server: &Server, position: &Position, follows: bool, stop: &Stop) -> Result<Dump> {
        let mut connection = Server::open_same(&server.login, &server.identity)?;
        let period = HEARTBEAT.as_nanos();
        connection.execute(&format!(
            "SET @master_binlog_checksum = 'NONE', @source_binlog_checksum = 'NONE', @master_heartbeat_period = {period}, \
             @source_heartbeat_period = {period}, @mariadb_slave_capability = 4"
        ))?;
        // Two readers with one id would end each other, and scripts are copied with their ids.
        let id = (RandomState::new().hash_one(()) as u32 >> 1 | 1 << 30).to_le_bytes();
        let flags = if follows { 0 } else { NON_BLOCKING };
        match position.gtids.as_ref().filter(|_| position.file.is_empty()) {
            Some(gtids) if !server.is_mariadb => {
                let (set, flags) = (gtids.encode(), (flags | THROUGH_GTIDS).to_le_bytes());
                let size = (set.len() as u32).to_le_bytes();
                let request = [&flags[..], &id, &[0; 4], &FIRST_OFFSET.to_le_bytes(), &size, &set].concat();
                connection.send(Command::COM_BINLOG_DUMP_GTID, &request)?;
            }
            gtids => {
                if let Some(gtids) = gtids {
                    connection.execute(&format!("SET @slave_connect_state = '{gtids}'"))?;
                }
                let offset = u32::try_from(position.offset.max(FIRST_OFFSET)).map_err(|_| {
                    Error::configuration(format!(
                        "the protocol cannot start at {position}, beyond 4 GiB; {START_ANEW}"
                    ))
                })?;
                let request =
                    [&offset.to_le_bytes()[..], &flags.to_le_bytes(), &id, position.file.as_bytes()];
                connection.send(Command::COM_BINLOG_DUMP, &request.concat())?;
            }
        }
        connection.set_timeout(POLL)?;
        let (stop, start) = (stop.clone(), position.to_string());
        Ok(Dump {
            connection,
            stop,
            start,
            has_checksums: false,
            event: Vec::new(),
            is_received: false,
            follows,
        })
    }

    /// Whether the next event has arrived.
    pub fn has_event(&self) -> bool {
        self.is_received || self.connection.has_packet()
    }

    /// Whether it arrives in a moment. TLS gives only 16 KiB at a time, even if the server has sent more.
    pub fn has_event_soon(&mut self) -> Result<bool> {
        self.connection.set_timeout(MOMENT)?;
        self.receive()?;
        self.connection.set_timeout(POLL)?;
        Ok(self.is_received)
    }

    pub fn error_code(&self) -> Option<u16> {
        self.connection.error_code()
    }

    /// The next event without its checksum; `None` at the end.
    pub fn next_event(&mut self) -> Result<Option<&[u8]>> {
        let mut silence = Duration::ZERO;
        self.receive()?;
        while !std::mem::take(&mut self.is_received) {
            self.stop.check()?;
            silence += POLL;
            if silence > SILENCE_MAX {
                return Err(
                    self.broken(&format!("has sent no heartbeat for {SILENCE_MAX:?}; check the network"))
                );
            }
            self.receive()?;
        }
        Ok(Some(&*self.event).filter(|event| !event.is_empty()))
    }

    /// Waits for the next event, at most for the connection's timeout.
    fn receive(&mut self) -> Result<()> {
        if self.is_received {
            return Ok(());
        }
        self.event.clear();
        self.event.shrink_to(KEPT_BYTES);
        match self.connection.poll_packet() {
            Ok(Some([0, event @ ..])) => match event::verified(event, &mut self.has_checksums) {
                Some(event) => self.event.extend_from_slice(event),
                None => {
                    return Err(
                        self.broken("sent an event with a wrong checksum; check its log with mysqlbinlog")
                    );
                }
            },
            Ok(Some([0xfe, ..])) if !self.follows => {}
            Ok(Some(_)) => return Err(self.broken("has stopped sending its log")),
            Ok(None) => return Ok(()),
            Err(error) => return Err(self.explained(error)),
        }
        self.is_received = true;
        Ok(())
    }

    fn broken(&self, what_happened: &str) -> Error {
        transient(format!("{} {what_happened}", self.connection.server()))
    }

    fn explained(&self, error: Error) -> Error {
        match self.error_code() {
            // MariaDB's words for a replica that lags behind the one before.
            Some(1236) if error.message().contains("not in the master's binlog") => transient(format!(
                "{}; let a replica catch up, or if the transactions are lost, {START_ANEW}",
                error.message()
            )),
            Some(1236) => Error::configuration(format!(
                "{}; {}",
                error.message(),
                gone("the server", &self.start).message()
            ))
            .about(flott_cdc::LOST_LOG),
            _ => error,
        }
    }

    /// Shows events to `look`, to the end of the log or until it breaks.
    pub fn scan(
        server: &Server,
        from: &Position,
        stop: &Stop,
        mut look: impl FnMut(Header, Event<'_>, &[u8]) -> Result<ControlFlow<()>>,
    ) -> Result<()> {
        let mut dump = Dump::open(server, from, false, stop)?;
        while let Some(bytes) = dump.next_event()? {
            let (header, event) = event::parse(bytes).ok_or_else(|| malformed(bytes, from))?;
            if look(header, event, bytes)?.is_break() {
                break;
            }
            stop.check()?;
        }
        Ok(())
    }
}

pub fn gone(server: &str, position: &str) -> Error {
    Error::configuration(format!(
        "the binary log of {server} does not reach back to {position}: it was purged or reset, or never had it; {START_ANEW}, and raise binlog_expire_logs_seconds"
    ))
    .about(flott_cdc::LOST_LOG)
}

#[cold]
pub fn malformed(event: &[u8], position: &Position) -> Error {
    let code = Header::parse(event).map_or(0, |header| header.code);
    Error::configuration(format!(
        "an event of type {code} after {position} cannot be decoded; look at it with mysqlbinlog"
    ))
}
