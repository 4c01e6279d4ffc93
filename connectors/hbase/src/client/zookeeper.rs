//! Asks ZooKeeper which server has `hbase:meta`. A session lasts for this one question.

use std::io::{self, Write};
use std::sync::atomic::Ordering;

use flott_connector_base::net::{Socket, lost};
use flott_connector_base::retry::transient;
use flott_schema::{Error, ErrorKind, Result};
use prost::Message;

use super::cell::{number, sized};
use super::connection::read_frame;
use super::messages::MetaServer;
use super::settings::{Settings, Table};

const GET_DATA: i32 = 4;
const GET_CHILDREN: i32 = 8;
const CLOSE: i32 = -11;
const NO_NODE: i32 = -101;
const NOT_ALLOWED: i32 = -102;
const SESSION_MS: u32 = 30_000;
/// Four times ZooKeeper's own default.
const FRAME_BYTES_MAX: u32 = 4 << 20;

/// `host:port`, from the first server of the quorum that answers.
pub fn meta_server(settings: &Settings, table: &Table) -> Result<String> {
    let mut failures = Vec::new();
    let servers = settings.quorum.iter().enumerate().cycle().skip(table.zookeeper.load(Ordering::Relaxed));
    for (at, (host, port)) in servers.take(settings.quorum.len()) {
        match Session::open(host, *port, settings)
            .and_then(|mut session| session.meta_server(&settings.parent, table))
        {
            Err(error) if error.kind() == ErrorKind::Io => failures.push(error.message().to_string()),
            found => return found.inspect(|_| table.zookeeper.store(at, Ordering::Relaxed)),
        }
    }
    Err(transient(format!(
        "ZooKeeper ('zookeeper.quorum') does not tell where HBase is: {}",
        failures.join("; ")
    )))
}

struct Session {
    socket: Socket,
    name: String,
}

impl Session {
    fn open(host: &str, port: u16, settings: &Settings) -> Result<Self> {
        let socket = Socket::connect(host, port, settings.connect_timeout)?;
        let mut session = Session { socket, name: format!("ZooKeeper at {host}:{port}") };
        // Version and last transaction, timeout, session, password, and that a read-only server will do.
        session.exchange(&[
            &[0; 12],
            &SESSION_MS.to_be_bytes(),
            &[0; 8],
            &16u32.to_be_bytes(),
            &[0; 16],
            &[1],
        ])?;
        Ok(session)
    }

    fn send(&mut self, fields: &[&[u8]]) -> io::Result<()> {
        let body = fields.concat();
        self.socket.write_all(&[&(body.len() as u32).to_be_bytes()[..], &body].concat())
    }

    fn exchange(&mut self, fields: &[&[u8]]) -> Result<Vec<u8>> {
        let answer = self.send(fields).and_then(|()| read_frame(&mut self.socket, FRAME_BYTES_MAX));
        answer.map_err(|error| lost(&self.name, &error))
    }

    /// `None` if there is no such node.
    fn ask(&mut self, operation: i32, path: &str) -> Result<Option<Vec<u8>>> {
        let length = (path.len() as u32).to_be_bytes();
        let answer =
            self.exchange(&[&[0, 0, 0, 1], &operation.to_be_bytes(), &length, path.as_bytes(), &[0]])?;
        // After the numbers of the call and of the transaction.
        let mut rest = answer.get(12..).unwrap_or_default();
        match number(&mut rest).map(|code| code as i32) {
            Some(0) => Ok(Some(rest.into())),
            Some(NO_NODE) => Ok(None),
            Some(NOT_ALLOWED) => Err(Error::configuration(format!("{} refuses to show {path}", self.name))
                .with_remedy("let everybody read it, as HBase does by default")),
            code => Err(transient(format!("{} fails with the code {}", self.name, code.unwrap_or_default()))),
        }
    }

    fn meta_server(&mut self, parent: &str, table: &Table) -> Result<String> {
        let path = format!("{parent}/meta-region-server");
        if let Some(node) = self.ask(GET_DATA, &path)? {
            return server(&node)
                .ok_or_else(|| transient(format!("{path} in {} names no server yet", self.name)));
        }
        let top = self.ask(GET_CHILDREN, "/")?.unwrap_or_default();
        let others = other_nodes(&top);
        // An empty ZooKeeper waits for HBase's first start.
        if others.is_empty() || !parent.is_empty() && self.ask(GET_DATA, parent)?.is_some() {
            return Err(transient(format!("{} has no {path}; start HBase's master", self.name)));
        }
        Err(table.unavailable(format!(
            "{} has no {path}; set 'zookeeper.znode.parent' to HBase's node, which may be one of {}",
            self.name,
            others.join(", ")
        )))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // Otherwise the session expires.
        let _ = self.send(&[&[0, 0, 0, 2], &CLOSE.to_be_bytes()]);
    }
}

/// The node has a mark and the writer's name before its message.
fn server(mut answer: &[u8]) -> Option<String> {
    let mut node = sized(&mut answer)?;
    if let Some(rest) = node.strip_prefix(&[0xff]) {
        node = rest;
        sized(&mut node)?;
    }
    let server = MetaServer::decode(node.strip_prefix(b"PBUF")?).ok()?.server;
    (!server.host.is_empty()).then(|| format!("{}:{}", server.host, server.port))
}

/// The first few children of the root, without ZooKeeper's own.
fn other_nodes(answer: &[u8]) -> Vec<String> {
    let mut names = answer.get(4..).unwrap_or_default();
    let names = std::iter::from_fn(|| sized(&mut names)).filter(|name| *name != b"zookeeper");
    names.take(20).map(|name| format!("/{}", String::from_utf8_lossy(name))).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const ANSWER: &[u8] = b"\0\0\0\x13\xff\0\0\0\x02idPBUF\x0a\x06\x0a\x02rs\x10\x07";

    proptest! {
        #![proptest_config(crate::connector::tests::seeded())]

        #[test]
        fn a_damaged_node_does_not_panic(at in 0..ANSWER.len(), byte: u8) {
            prop_assert_eq!(server(ANSWER), Some("rs:7".into()));
            prop_assert_eq!(server(&ANSWER[..at]), None);
            let mut damaged = ANSWER.to_vec();
            damaged[at] = byte;
            drop((server(&damaged), other_nodes(&damaged)));
        }
    }
}
