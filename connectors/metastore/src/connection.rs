//! One connection: Thrift's binary protocol, bare, in frames, or in the frames of SASL.

use std::io::{self, BufReader, Cursor, Read, Write};
use std::time::Duration;

use flott_connector_base::net::{Socket, lost};
use flott_connector_base::retry::transient;
use flott_hadoop::kerberos::Sasl;
use flott_schema::{Error, ErrorCode, Result};
use thrift::protocol::{
    TBinaryInputProtocol, TBinaryOutputProtocol, TInputProtocol, TMessageIdentifier, TMessageType,
    TOutputProtocol,
};

use crate::settings::{Kerberos, Settings};
use crate::wire::Struct;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const ANSWER_BYTES_MAX: u64 = 256 << 20;
/// The kinds of SASL's messages.
const START: u8 = 1;
const OK: u8 = 2;
const COMPLETE: u8 = 5;

pub enum Answer {
    /// The result is field 0. Any other field is an exception.
    Reply(Struct),
    /// The server has failed outside of the call's contract: its kind of failure, and its message.
    Failure(i64, String),
}

pub struct Connection {
    /// For messages.
    pub server: String,
    transport: Transport,
    sequence: i32,
}

struct Transport {
    socket: BufReader<Socket>,
    is_framed: bool,
    /// Set if frames are signed or encrypted.
    seal: Option<Sasl>,
    frame: Cursor<Vec<u8>>,
}

impl Connection {
    pub fn open(settings: &Settings, host: &str, port: u16) -> Result<Self> {
        let socket = BufReader::new(Socket::connect(host, port, CONNECT_TIMEOUT.min(settings.timeout))?);
        let is_framed = settings.is_framed || settings.kerberos.is_some();
        let transport = Transport { socket, is_framed, seal: None, frame: Cursor::default() };
        let server = format!("the Hive metastore at {host}:{port}");
        let mut connection = Connection { server, transport, sequence: 0 };
        if let Some(kerberos) = &settings.kerberos {
            connection.log_in(kerberos, host)?;
        }
        let timed = connection.transport.socket.get_ref().set_timeout(settings.timeout);
        timed.map_err(|error| lost(&connection.server, &error))?;
        Ok(connection)
    }

    fn log_in(&mut self, kerberos: &Kerberos, host: &str) -> Result<()> {
        let login = flott_hadoop::hdfs::settings().login;
        let (mut sasl, token) = Sasl::start(&login, &kerberos.server, host, kerberos.weakest)?;
        let Connection { server, transport, .. } = self;
        let broken = |error: io::Error| lost(server, &error).at("the Kerberos login");
        transport.send(&[START], Sasl::MECHANISM.as_bytes()).map_err(broken)?;
        transport.send(&[OK], &token).map_err(broken)?;
        loop {
            let mut status = [0];
            transport.socket.read_exact(&mut status).map_err(broken)?;
            let message = transport.receive().map_err(broken)?;
            match status {
                [COMPLETE] if sasl.is_complete() => break,
                [OK] => {
                    let answer = sasl.answer(&message)?;
                    transport
                        .send(&[if sasl.is_complete() { COMPLETE } else { OK }], &answer)
                        .map_err(broken)?;
                }
                _ => {
                    return Err(Error::configuration(format!(
                        "{server} refuses the Kerberos login: {}",
                        String::from_utf8_lossy(&message)
                    ))
                    .with_code(ErrorCode::AccessDenied)
                    .about(&*server)
                    .with_remedy("check hive.metastore.kerberos.principal, and see its log"));
                }
            }
        }
        transport.seal = sasl.is_sealed().then_some(sasl);
        Ok(())
    }

    /// Whether the server has neither closed an idle connection nor sent anything.
    pub fn is_usable(&self) -> bool {
        let tcp = self.transport.socket.get_ref().tcp();
        let peeked = tcp.set_nonblocking(true).and_then(|()| tcp.peek(&mut [0]));
        peeked.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
            && tcp.set_nonblocking(false).is_ok()
    }

    /// After an error the connection is of no more use.
    pub fn call(&mut self, method: &str, arguments: &Struct) -> Result<Answer> {
        self.exchange(method, arguments).map_err(|error| {
            let why = match error {
                thrift::Error::Transport(error) => error.message,
                thrift::Error::Protocol(error) => format!("its answer is not understood: {}", error.message),
                other => other.to_string(),
            };
            transient(format!(
                "{} did not answer {method}: {why}; check that it runs and has no other hive.metastore.sasl.enabled, and see its log",
                self.server
            ))
        })
    }

    fn exchange(&mut self, method: &str, arguments: &Struct) -> thrift::Result<Answer> {
        self.sequence = self.sequence.wrapping_add(1);
        let mut request = Vec::new();
        let mut out = TBinaryOutputProtocol::new(&mut request, true);
        out.write_message_begin(&TMessageIdentifier::new(method, TMessageType::Call, self.sequence))?;
        arguments.write(&mut out)?;
        self.transport.request(&request)?;
        let mut input = TBinaryInputProtocol::new((&mut self.transport).take(ANSWER_BYTES_MAX), true);
        let head = input.read_message_begin()?;
        let mut answer = Struct::read(&mut input, 0)?;
        match head.message_type {
            TMessageType::Reply if head.sequence_number == self.sequence => Ok(Answer::Reply(answer)),
            TMessageType::Exception => {
                Ok(Answer::Failure(answer.number(2).unwrap_or(0), answer.text(1).unwrap_or_default()))
            }
            _ => Err(io::Error::other("the answer is that to another call").into()),
        }
    }
}

impl Transport {
    fn request(&mut self, message: &[u8]) -> io::Result<()> {
        match &mut self.seal {
            Some(sasl) => {
                let token = sasl.seal(message).map_err(io::Error::other)?;
                self.send(&[], &token)
            }
            None if self.is_framed => self.send(&[], message),
            None => self.socket.get_mut().write_all(message),
        }
    }

    fn send(&mut self, head: &[u8], frame: &[u8]) -> io::Result<()> {
        self.socket.get_mut().write_all(&[head, &(frame.len() as u32).to_be_bytes(), frame].concat())
    }

    fn receive(&mut self) -> io::Result<Vec<u8>> {
        let (mut length, mut frame) = ([0; 4], Vec::new());
        self.socket.read_exact(&mut length)?;
        let length = u64::from(u32::from_be_bytes(length));
        if length > ANSWER_BYTES_MAX {
            return Err(io::Error::other(format!("a frame has {length} bytes, more than 256 MiB")));
        }
        let read = (&mut self.socket).take(length).read_to_end(&mut frame)?;
        if read as u64 == length { Ok(frame) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
    }
}

impl Read for Transport {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if !self.is_framed {
            return self.socket.read(buffer);
        }
        if self.frame.position() == self.frame.get_ref().len() as u64 {
            let frame = self.receive()?;
            self.frame = Cursor::new(match &mut self.seal {
                Some(sasl) => sasl.open(&frame).map_err(io::Error::other)?,
                None => frame,
            });
        }
        self.frame.read(buffer)
    }
}
