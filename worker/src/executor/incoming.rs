//! Connections from other executors, which the worker accepts and hands over.

use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::path::Path;

use flott_schema::wire::from_bytes;
use flott_schema::{Error, Result};
use tokio::sync::mpsc;

use crate::fd_passing;
use flott_runtime::exchange::{Handshake, Incoming};

/// Maximum queued connections.
const CONNECTIONS_MAX: usize = 64;

/// Receives connections from the socket at `path` on a dedicated thread. The receiver closes with the socket.
/// The streams are non-blocking.
pub fn incoming(path: &Path) -> Result<mpsc::Receiver<Incoming>> {
    let mut socket =
        UnixStream::connect(path).map_err(|error| Error::io(format!("socket {}", path.display()), error))?;
    let (sender, receiver) = mpsc::channel(CONNECTIONS_MAX);
    let thread = std::thread::Builder::new().name("flott-incoming".into());
    let take = move || {
        while let Ok(Some((message, descriptor))) = fd_passing::receive(&mut socket) {
            let stream = TcpStream::from(descriptor);
            // A TLS connection arrives without its handshake.
            let handshake = match message.is_empty() {
                true => Ok(None),
                false => from_bytes::<Handshake>(&message).map(Some),
            };
            match handshake {
                Ok(handshake) if stream.set_nonblocking(true).is_ok() => {
                    if sender.blocking_send((handshake, stream)).is_err() {
                        return;
                    }
                }
                Ok(_) => tracing::warn!("a connection was lost while it was handed over"),
                Err(error) => tracing::warn!("a connection came without its handshake: {error}"),
            }
        }
    };
    thread.spawn(take).map_err(|error| Error::io("thread for connections", error))?;
    Ok(receiver)
}
