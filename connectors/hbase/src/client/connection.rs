//! A connection to a region server, with one call at a time.

use std::io::{self, Read, Write};

use flott_connector_base::net::{Socket, lost};
use flott_hadoop::kerberos::Sasl;
use flott_schema::encoding::write_varint;
use flott_schema::{Error, Result};
use prost::Message;

use super::cell::sized;
use super::fault::Fault;
use super::messages::{CellBlock, ConnectionHeader, Exception, RequestHeader, ResponseHeader, User, Version};
use super::settings::{Kerberos, Settings};

const SIMPLE: &[u8] = b"HBas\0\x50";
const KERBEROS: &[u8] = b"HBas\0\x51";
/// In place of a token's length: the server has no Kerberos.
const SWITCH_TO_SIMPLE: i32 = -88;
/// Servers choose their behaviour by it, such as to cut an answer that is too large.
const CLIENT_VERSION: &str = "2.2.0";
const ANSWER_BYTES_MAX: u32 = 512 << 20;
const TOKEN_BYTES_MAX: u32 = 1 << 20;

pub struct Connection {
    socket: Socket,
    address: String,
    /// Set if it signs or encrypts.
    sasl: Option<Sasl>,
    call: u32,
    timeout_ms: u32,
    /// Set from a call's first byte to its answer, and for good after a failure between them.
    pub is_in_call: bool,
}

/// The message of an answer, and its cell block.
pub struct Answer<M> {
    pub message: M,
    frame: Vec<u8>,
    cells_at: usize,
}

impl<M> Answer<M> {
    pub fn cells(&self) -> &[u8] {
        &self.frame[self.cells_at..]
    }
}

impl Connection {
    pub fn open(address: &str, settings: &Settings) -> Result<Self, Fault> {
        let parsed = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
        let (host, port) = parsed.ok_or_else(|| Fault::malformed(address))?;
        let socket = Socket::connect(host, port, settings.connect_timeout).map_err(|error| {
            error.at("HBase names its region servers itself, and each host of the job must reach them")
        })?;
        let timeout_ms = settings.call_timeout.as_millis().min(i32::MAX as u128) as u32;
        let mut connection = Connection {
            socket,
            address: address.into(),
            sasl: None,
            call: 0,
            timeout_ms,
            is_in_call: false,
        };
        connection.socket.set_timeout(settings.call_timeout).map_err(|error| connection.lost(&error))?;
        match &settings.kerberos {
            Some(kerberos) => connection.log_in(host, kerberos)?,
            None => connection.write(SIMPLE)?,
        }
        let header = ConnectionHeader {
            user: settings.kerberos.is_none().then(|| User { name: flott_hadoop::user() }),
            service: "ClientService".into(),
            codec: "org.apache.hadoop.hbase.codec.KeyValueCodec".into(),
            version: Version { version: CLIENT_VERSION.into(), url: "flott".into(), ..Version::default() },
        };
        connection.send_frame(&[&header.encode_to_vec()])?;
        Ok(connection)
    }

    fn log_in(&mut self, host: &str, kerberos: &Kerberos) -> Result<(), Fault> {
        let (mut sasl, token) = Sasl::start(&kerberos.login, &kerberos.server, host, kerberos.weakest)?;
        self.write(&[KERBEROS, &framed(&[&token])].concat())?;
        while !sasl.is_complete() {
            let challenge = self.challenge().map_err(|error| self.lost(&error))??;
            self.send_frame(&[&sasl.answer(&challenge)?])?;
        }
        self.sasl = sasl.is_sealed().then_some(sasl);
        Ok(())
    }

    fn challenge(&mut self) -> io::Result<Result<Vec<u8>, Fault>> {
        let socket = &mut self.socket;
        if read_number(socket)? != 0 {
            let (class, trace) = (read_frame(socket, TOKEN_BYTES_MAX)?, read_frame(socket, TOKEN_BYTES_MAX)?);
            let class = String::from_utf8_lossy(&class).into();
            return Ok(Err(Fault::of(&Exception { class, trace }, &self.address)));
        }
        match read_number(socket)? {
            length if length as i32 == SWITCH_TO_SIMPLE => {
                Ok(Err(Error::configuration(format!("HBase at {} has no Kerberos", self.address))
                    .with_remedy("set 'properties.hbase.security.authentication' = 'simple'")
                    .into()))
            }
            length => read_bytes(socket, length, TOKEN_BYTES_MAX).map(Ok),
        }
    }

    pub fn send(&mut self, method: &str, request: &[u8], cells: &[u8]) -> Result<(), Fault> {
        (self.is_in_call, self.call) = (true, (self.call + 1) % i32::MAX as u32);
        let header = RequestHeader {
            call: self.call,
            method: method.into(),
            has_request: true,
            cells: (!cells.is_empty()).then_some(CellBlock { length: cells.len() as u32 }),
            // The server drops a call that we no longer wait for, which could otherwise undo later ones.
            timeout_ms: self.timeout_ms,
        };
        let mut head = header.encode_length_delimited_to_vec();
        write_varint(request.len() as u64, &mut head);
        Ok(self.send_frame(&[&head, request, cells])?)
    }

    pub fn receive<M: Message + Default>(&mut self) -> Result<Answer<M>, Fault> {
        let mut frame = read_frame(&mut self.socket, ANSWER_BYTES_MAX).map_err(|error| self.lost(&error))?;
        let malformed = || Fault::malformed(&self.address);
        let mut rest = &frame[..];
        if let Some(sasl) = &mut self.sasl {
            frame = sasl.open(&frame)?;
            rest = sized(&mut &frame[..])
                .filter(|inner| inner.len() + 4 == frame.len())
                .ok_or_else(malformed)?;
        }
        let header = ResponseHeader::decode_length_delimited(&mut rest).map_err(|_| malformed())?;
        self.is_in_call = header.call != self.call;
        if let Some(exception) = &header.exception {
            let fault = Fault::of(exception, &self.address);
            // The server closes the connection after some exceptions.
            self.is_in_call |= !fault.is_busy;
            return Err(fault);
        }
        let message =
            M::decode_length_delimited(&mut rest).ok().filter(|_| !self.is_in_call).ok_or_else(malformed)?;
        Ok(Answer { message, cells_at: frame.len() - rest.len(), frame })
    }

    fn send_frame(&mut self, parts: &[&[u8]]) -> Result<()> {
        let mut frame = framed(parts);
        if let Some(sasl) = &mut self.sasl {
            frame = framed(&[&sasl.seal(&frame)?]);
        }
        self.write(&frame)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<()> {
        self.socket.write_all(bytes).map_err(|error| self.lost(&error))
    }

    fn lost(&self, error: &io::Error) -> Error {
        lost(&format!("HBase at {}", self.address), error)
    }
}

fn framed(parts: &[&[u8]]) -> Vec<u8> {
    let length: usize = parts.iter().map(|part| part.len()).sum();
    [&[&(length as u32).to_be_bytes()[..]], parts].concat().concat()
}

/// Reads bytes that follow their length.
pub fn read_frame(socket: &mut Socket, limit: u32) -> io::Result<Vec<u8>> {
    let length = read_number(socket)?;
    read_bytes(socket, length, limit)
}

fn read_number(socket: &mut Socket) -> io::Result<u32> {
    let mut bytes = [0; 4];
    socket.read_exact(&mut bytes).map(|()| u32::from_be_bytes(bytes))
}

fn read_bytes(socket: &mut Socket, length: u32, limit: u32) -> io::Result<Vec<u8>> {
    if length > limit {
        return Err(io::Error::other(format!(
            "an answer of {length} bytes is above the limit of {limit}; check the port"
        )));
    }
    let mut bytes = vec![0; length as usize];
    socket.read_exact(&mut bytes).map(|()| bytes)
}
