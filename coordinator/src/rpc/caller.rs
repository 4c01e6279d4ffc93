//! A caller of the control port, and the state of its connection.

use std::cell::Cell;
use std::net::SocketAddr;
use std::rc::Rc;

use tokio::sync::watch;

/// Per-connection state.
pub(super) struct Caller {
    pub peer: SocketAddr,
    /// Whether its hello was accepted.
    pub admitted: Rc<Cell<bool>>,
    /// Whether the caller uses plaintext where TLS is required. It gets only a plaintext error.
    pub is_plain: Cell<bool>,
    /// Whether it has registered a worker, which it may do once.
    pub registered: Cell<bool>,
    pub state: watch::Sender<State>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum State {
    Open,
    /// Close once the caller has read its response.
    Parting,
    /// Close immediately.
    Closing,
    Ended,
}

impl Caller {
    pub(super) fn new(peer: SocketAddr) -> Self {
        Caller {
            peer,
            admitted: Rc::new(Cell::new(false)),
            is_plain: Cell::new(false),
            registered: Cell::new(false),
            state: watch::Sender::new(State::Open),
        }
    }

    /// Closes the connection once the caller has read its response, or had time to.
    pub(super) fn part(&self) {
        self.advance(State::Parting);
    }

    /// Closes the connection.
    pub(super) fn close(&self) {
        self.advance(State::Closing);
    }

    /// Whether the connection has closed.
    pub(super) fn has_ended(&self) -> bool {
        *self.state.borrow() == State::Ended
    }

    /// Waits for the end of the connection.
    pub(super) async fn ended(&self) {
        self.reach(State::Ended).await;
    }

    pub(super) fn advance(&self, to: State) {
        self.state.send_if_modified(|state| {
            let forward = *state < to;
            *state = to.max(*state);
            forward
        });
    }

    pub(super) async fn reach(&self, wanted: State) {
        // The sender is in `self`, so this cannot fail.
        let _ = self.state.subscribe().wait_for(|state| *state >= wanted).await;
    }
}
