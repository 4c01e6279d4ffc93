//! A connection to one protocol of a ResourceManager or NodeManager. Calls are sequential.

use std::hash::{BuildHasher, RandomState};
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use flott_net::tcp;
use prost::Message;

use super::fault::Fault;
use super::frame::{ANSWER_BYTES_MAX, answer, request};
use super::handshake::{Handshake, Step};
use crate::messages::rpc::{CallHeader, Token};

/// Timeout for connecting.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long each read and write may take.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// A connection over `S`, which enforces its own timeouts.
pub struct Connection<S = TcpStream> {
    stream: S,
    protocol: &'static str,
    client: [u8; 16],
    calls: i32,
}

impl Connection {
    /// Connects to `host:port` and authenticates with `token`.
    pub fn open(address: &str, protocol: &'static str, token: &Token) -> Result<Self, Fault> {
        let stream = tcp::connect(address, CONNECT_TIMEOUT)?;
        tcp::set_timeout(&stream, SILENCE_MAX)?;
        Connection::over(stream, protocol, token, random(), &nonce())
    }
}

impl<S: Read + Write> Connection<S> {
    /// Opens a connection over an unused stream; see [`Handshake::begin`].
    pub fn over(
        mut stream: S,
        protocol: &'static str,
        token: &Token,
        client: [u8; 16],
        nonce: &str,
    ) -> Result<Self, Fault> {
        let (mut handshake, first) = Handshake::begin(protocol, token, &client, nonce);
        stream.write_all(&first)?;
        loop {
            match handshake.receive(&receive(&mut stream)?)? {
                Step::Ask(frame) => stream.write_all(&frame)?,
                Step::Ready(frame) => {
                    stream.write_all(&frame)?;
                    return Ok(Connection { stream, protocol, client, calls: 0 });
                }
            }
        }
    }

    /// Calls `method` and waits for the response.
    pub fn call<T: Message + Default>(&mut self, method: &str, message: &impl Message) -> Result<T, Fault> {
        // Negative call ids are reserved.
        self.calls = self.calls.checked_add(1).unwrap_or(0);
        let header = CallHeader {
            method_name: method.into(),
            declaring_class_protocol_name: self.protocol.into(),
            client_protocol_version: 1,
        };
        let messages = [header.encode_length_delimited_to_vec(), message.encode_length_delimited_to_vec()];
        self.stream.write_all(&request(self.calls, &self.client, &messages))?;
        answer(&receive(&mut self.stream)?)
    }
}

fn receive(stream: &mut impl Read) -> Result<Vec<u8>, Fault> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let length = u32::from_be_bytes(length) as usize;
    if length > ANSWER_BYTES_MAX {
        return Err(Fault::Garbled(format!("it has {length} bytes; is this a port of Hadoop's RPC?")));
    }
    // Grow with the bytes received, not with the declared length.
    let mut frame = Vec::new();
    stream.take(length as u64).read_to_end(&mut frame)?;
    match frame.len() == length {
        true => Ok(frame),
        false => Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
    }
}

/// A unique value: hasher keys are random and differ each time.
fn random() -> [u8; 16] {
    let number = || RandomState::new().hash_one(std::process::id()).to_be_bytes();
    let mut bytes = [0; 16];
    bytes[..8].copy_from_slice(&number());
    bytes[8..].copy_from_slice(&number());
    bytes
}

fn nonce() -> String {
    flott_schema::encoding::hex(&[random(), random()].concat())
}
