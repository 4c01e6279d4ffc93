//! Reserves loopback ports for the servers that tests and benchmarks start.
//!
//! A port that was bound and closed again can go to any other socket before its server starts, or while the server restarts. A reserved port
//! stays bound, without listening, until this process exits. Linux then never picks it for another socket and refuses connections to it, but a
//! server that sets `SO_REUSEADDR`, as those of Rust, Java and Go do, can listen on it.

use std::net::{Ipv4Addr, SocketAddr};

use socket2::{Domain, Socket, Type};

/// A reserved address on which nothing listens.
pub fn address() -> SocketAddr {
    let reserve = || {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into())?;
        socket.set_reuse_address(true)?;
        let address = socket.local_addr()?.as_socket();
        std::mem::forget(socket);
        std::io::Result::Ok(address)
    };
    reserve().expect("the loopback has a free port").expect("it is an IP address")
}

/// The port of a new [`address`].
pub fn port() -> u16 {
    address().port()
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn no_other_socket_gets_a_reserved_port() {
        let reserved: Vec<u16> = (0..100).map(|_| port()).collect();
        for _ in 0..5_000 {
            let other = TcpListener::bind("127.0.0.1:0").unwrap();
            assert!(!reserved.contains(&other.local_addr().unwrap().port()));
        }
    }

    #[test]
    fn a_server_can_start_on_it_again_and_again() {
        let address = address();
        for _ in 0..2 {
            assert!(TcpStream::connect(address).is_err());
            let _server = TcpListener::bind(address).unwrap();
            TcpStream::connect(address).unwrap();
        }
    }
}
