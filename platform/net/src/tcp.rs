//! Opens blocking TCP connections.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr, TcpStream, ToSocketAddrs};
use std::sync::mpsc::sync_channel;
use std::time::{Duration, Instant};

/// `timeout` applies to each address of the host, and then to each read and write.
pub fn connect(address: impl ToSocketAddrs, timeout: Duration) -> io::Result<TcpStream> {
    let stream = first_reachable(address.to_socket_addrs()?.collect(), |_| timeout)?;
    set_timeout(&stream, timeout).map(|()| stream)
}

/// `deadline` covers the name's resolution and all its addresses. The time left applies to each read and write.
pub fn connect_by(host: &str, port: u16, deadline: Instant) -> io::Result<TcpStream> {
    let left = || deadline.saturating_duration_since(Instant::now()).max(Duration::from_millis(1));
    // An unresponsive address must leave time for the others.
    let stream = first_reachable(resolve(host, port, left())?, |untried| left() / untried)?;
    set_timeout(&stream, left()).map(|()| stream)
}

pub fn set_timeout(stream: &TcpStream, timeout: Duration) -> io::Result<()> {
    stream.set_read_timeout(Some(timeout)).and(stream.set_write_timeout(Some(timeout)))
}

fn first_reachable(addresses: Vec<SocketAddr>, timeout: impl Fn(u32) -> Duration) -> io::Result<TcpStream> {
    let mut connected = Err(io::Error::new(ErrorKind::NotFound, "the name has no address"));
    for (tried, address) in addresses.iter().enumerate() {
        let untried = (addresses.len() - tried) as u32;
        connected = connected.or_else(|_| TcpStream::connect_timeout(address, timeout(untried)));
    }
    connected.and_then(|stream| stream.set_nodelay(true).map(|()| stream))
}

/// The system's resolver takes no deadline, so it runs on a thread that can be left behind.
fn resolve(host: &str, port: u16, timeout: Duration) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(address, port)]);
    }
    let (name, (sender, receiver)) = ((host.to_string(), port), sync_channel(1));
    let work = move || drop(sender.send(name.to_socket_addrs().map(Vec::from_iter)));
    std::thread::Builder::new().name("resolve".into()).spawn(work)?;
    let late = |_| io::Error::new(ErrorKind::TimedOut, "its name was not resolved in time");
    receiver.recv_timeout(timeout).map_err(late)?
}
