//! Opens one connection: TLS, the login and the database.

use std::io::{self, Write};

use flott_net::socket::{Socket, encrypt};
use flott_net::tcp;
use flott_net::trust::Roots;
use flott_schema::{Error, ErrorCode, ErrorKind, Result};
use redis::{Cmd, Parser, RedisResult, Value, cmd};

use super::errors::{lost, refused};
use super::server::{Address, Login, Server};

pub struct Connection {
    socket: Socket,
    parser: Parser,
    /// After a failure, a late answer would pass for that of the next command.
    has_failed: bool,
}

impl Connection {
    pub fn send_packed_command(&mut self, bytes: &[u8]) -> RedisResult<()> {
        if self.has_failed {
            return Err(io::Error::from(io::ErrorKind::NotConnected).into());
        }
        Ok(self.socket.write_all(bytes).inspect_err(|_| self.has_failed = true)?)
    }

    pub fn recv_response(&mut self) -> RedisResult<Value> {
        self.parser.parse_value(&mut self.socket).inspect_err(|_| self.has_failed = true)
    }
}

/// A connection to a server with keys, which has loaded its data.
pub fn open(server: &Server, address: &Address) -> Result<Connection> {
    let mut connection = log_in(server, address, &server.login)?;
    if server.database != 0 {
        ask(&mut connection, address, cmd("SELECT").arg(server.database))?;
    }
    match exchange(&mut connection, &cmd("PING")).map_err(|error| lost(address, &error))? {
        Value::ServerError(error) if error.code() != "NOPERM" => return Err(refused(address, &error)),
        _ => {}
    }
    connection.socket.set_timeout(server.answer_timeout).map_err(|error| lost(address, &error.into()))?;
    Ok(connection)
}

/// Like [`open`], but the server drops all other connections with this name, and what they still carry.
pub fn open_alone(server: &Server, address: &Address, name: &str) -> Result<Connection> {
    let mut connection = open(server, address)?;
    // Proxies may hang up on `CLIENT`.
    if take_name(&mut connection, name).is_ok() { Ok(connection) } else { open(server, address) }
}

/// The server's refusals are ignored: a user may lack these commands.
fn take_name(connection: &mut Connection, name: &str) -> RedisResult<()> {
    if let Value::BulkString(clients) = exchange(connection, cmd("CLIENT").arg(&["LIST", "TYPE", "normal"]))?
    {
        for line in String::from_utf8_lossy(&clients).lines() {
            let field = |key: &str| line.split(' ').find_map(|field| field.strip_prefix(key));
            if let Some(id) = field("id=").filter(|_| field("name=") == Some(name)) {
                exchange(connection, cmd("CLIENT").arg(&["KILL", "ID", id]))?;
            }
        }
    }
    exchange(connection, cmd("CLIENT").arg(&["SETNAME", name])).map(drop)
}

/// A connection whose answers have the short deadline of connecting.
pub fn log_in(server: &Server, address: &Address, login: &Login) -> Result<Connection> {
    let mut connection =
        Connection { socket: connect(server, address)?, parser: Parser::new(), has_failed: false };
    if login.user.is_none() && login.password.is_none() {
        return Ok(connection);
    }
    let password = flott_schema::secrets::resolve(login.password.as_deref().unwrap_or_default())?;
    let answer = exchange(&mut connection, cmd("AUTH").arg(&login.user).arg(&*password));
    let Value::ServerError(error) = answer.map_err(|error| lost(address, &error))? else {
        return Ok(connection);
    };
    let (named, prefix) = (refused(address, &error), login.prefix);
    // The server's text may repeat the password.
    Err(match error.code() {
        _ if named.kind() == ErrorKind::Io => named,
        "ERR"
            if error.details().is_some_and(|text| {
                text.contains("without any password") || text.contains("no password")
            }) =>
        {
            Error::configuration(format!("Redis at {address} has no password"))
                .with_remedy(format!("remove '{prefix}password'"))
        }
        code => Error::configuration(format!("Redis at {address} refuses the login ({code})"))
            .with_remedy(format!("check '{prefix}username' and '{prefix}password'")),
    })
}

/// The answer to one command, unless it is an error.
pub fn ask(connection: &mut Connection, address: &Address, command: &Cmd) -> Result<Value> {
    match exchange(connection, command).map_err(|error| lost(address, &error))? {
        Value::ServerError(error) => Err(refused(address, &error)),
        answer => Ok(answer),
    }
}

pub fn exchange(connection: &mut Connection, command: &Cmd) -> RedisResult<Value> {
    connection.send_packed_command(&command.get_packed_command())?;
    connection.recv_response()
}

fn connect(server: &Server, address: &Address) -> Result<Socket> {
    let stream = tcp::connect((&*address.host, address.port), server.connect_timeout);
    let socket = Socket::Plain(stream.map_err(|error| lost(address, &error.into()))?);
    let Some(tls) = &server.tls else { return Ok(socket) };
    encrypt(socket, &address.host, tls, Some(Roots::system)).map_err(|error| {
        match (error.kind(), error.code()) {
            (ErrorKind::Io, _) => lost(address, &io::Error::other(error.to_string()).into()),
            (_, ErrorCode::TlsFailed) => {
                error.reworded(format!("Redis at {address}: {error} (see 'ssl.ca-file')"))
            }
            _ => error,
        }
    })
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_late_answer_is_not_taken_for_the_next() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = tcp::connect(listener.local_addr().unwrap(), Duration::from_millis(200)).unwrap();
        let mut connection =
            Connection { socket: Socket::Plain(stream), parser: Parser::new(), has_failed: false };
        assert!(exchange(&mut connection, &cmd("WAIT")).unwrap_err().is_timeout());
        let (mut server, _) = listener.accept().unwrap();
        server.write_all(b":1\r\n").unwrap();
        assert!(exchange(&mut connection, &cmd("INCR")).is_err());
    }
}
