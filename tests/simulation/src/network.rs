//! Connections that behave as TCP's do. Each keeps its order, and they overtake one another. A lost packet is a delay, a
//! partition holds data back, and a reset loses what was on its way.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::sync::Arc;

use flott_security::{Dialer, Dialing, Reader, Writer};
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex, split};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use crate::chance;

const BUFFER_BYTES: usize = 1 << 16;
/// Connections that a frozen process has not accepted.
const BACKLOG: usize = 128;

#[derive(Debug, Default)]
pub struct Conditions {
    /// From one host to another.
    pub cut: BTreeSet<(String, String)>,
    pub delay_max_ms: u64,
    /// Per thousand packets.
    pub losses: u64,
    pub resets: u64,
}

/// Hosts are named by their addresses.
#[derive(Debug, Default)]
pub struct Network {
    pub conditions: watch::Sender<Conditions>,
    listeners: watch::Sender<BTreeMap<String, mpsc::Sender<(Reader, Writer)>>>,
}

impl Network {
    pub fn listen(&self, host: &str) -> mpsc::Receiver<(Reader, Writer)> {
        let (listener, accepted) = mpsc::channel(BACKLOG);
        self.listeners.send_modify(|listeners| drop(listeners.insert(host.into(), listener)));
        accepted
    }

    pub fn dialer(self: &Arc<Self>, host: &str) -> Arc<dyn Dialer> {
        Arc::new(Interface { network: self.clone(), host: host.into() })
    }

    /// Takes the time of one packet. Returns false if it resets its connection.
    async fn travel(&self, way: &(String, String)) -> bool {
        let Conditions { delay_max_ms, losses, resets, .. } = *self.conditions.borrow();
        let retransmission_ms = if chance::below(1_000) < losses { 1_000 } else { 0 };
        sleep(chance::millis(1 + delay_max_ms + retransmission_ms)).await;
        if self.conditions.borrow().cut.contains(way) {
            let _ = self.conditions.subscribe().wait_for(|now| !now.cut.contains(way)).await.is_ok();
        }
        chance::below(1_000) >= resets
    }

    async fn relay(&self, way: &(String, String), mut from: Reader, mut to: Writer) {
        let mut buffer = Vec::with_capacity(BUFFER_BYTES);
        while let Ok(length) = from.read_buf(&mut buffer).await
            && self.travel(way).await
            && length > 0
            && to.write_all(&buffer).await.is_ok()
        {
            buffer.clear();
        }
    }
}

#[derive(Debug)]
struct Interface {
    network: Arc<Network>,
    host: String,
}

fn pipe() -> [(Reader, Writer); 2] {
    <[_; 2]>::from(duplex(BUFFER_BYTES))
        .map(split)
        .map(|(reader, writer)| (Box::new(reader) as _, Box::new(writer) as _))
}

impl Dialer for Interface {
    fn dial(&self, address: &str) -> Dialing {
        let network = self.network.clone();
        let (there, back) =
            ((self.host.clone(), address.to_string()), (address.to_string(), self.host.clone()));
        Box::pin(async move {
            if !(network.travel(&there).await && network.travel(&back).await) {
                return Err(ErrorKind::ConnectionReset.into());
            }
            let ([client, near], [far, server]) = (pipe(), pipe());
            if network
                .listeners
                .borrow()
                .get(&there.1)
                .is_none_or(|listener| listener.try_send(server).is_err())
            {
                return Err(ErrorKind::ConnectionRefused.into());
            }
            // Not a task of the process: what it has sent outlives it.
            tokio::spawn(async move {
                tokio::select! {
                    () = network.relay(&there, near.0, far.1) => {}
                    () = network.relay(&back, far.0, near.1) => {}
                }
            });
            Ok(client)
        })
    }
}
