//! The lifecycle of one caller's connection.

use std::rc::Rc;
use std::time::Duration;

use capnp::message::ReaderOptions;
use capnp_rpc::twoparty::VatNetwork;
use capnp_rpc::{RpcSystem, new_client, rpc_twoparty_capnp};
use flott_schema::wire::generated::control_capnp::coordinator;
use flott_security::{Accepted, Reader, Stream, Writer};
use tokio::io::{BufReader, BufWriter};
use tokio::net::TcpStream;
use tokio::time::sleep;
use tokio_util::compat::{TokioAsyncReadCompatExt, TokioAsyncWriteCompatExt};

use super::caller::{Caller, State};
use super::cluster::Bootstrap;
use super::guard::Guarded;
use super::server::Server;

/// Maximum message size for a cluster member: 8 Mi words are 64 MiB.
const MESSAGE_WORDS_MAX: usize = 8 << 20;

/// How long a rejected caller has to read the reason.
const PARTING_MS: u64 = 1_000;

/// Serves a caller until it disconnects or is rejected.
pub(super) async fn serve(server: Rc<Server>, stream: TcpStream, caller: Rc<Caller>) {
    let host_lost =
        super::hosts::watch_connection(&stream, Duration::from_millis(server.options.host_timeout_ms));
    let reason = match open(&server, stream, &caller).await {
        Ok(stream) => tokio::select! {
            reason = converse(&server, stream.split(), &caller) => reason,
            () = host_lost => "its host acknowledges no packet".into(),
        },
        Err(reason) => {
            server.refuse(&caller, &reason);
            reason
        }
    };
    tracing::debug!(peer = %caller.peer, reason, "connection to the control port ended");
    caller.advance(State::Ended);
}

async fn open(server: &Server, stream: TcpStream, caller: &Caller) -> Result<Stream, String> {
    stream.set_nodelay(true).map_err(|error| error.to_string())?;
    let Some(tls) = &server.options.tls else { return Ok(Stream::Plain(stream)) };
    match tls.accept(stream).await.map_err(|failure| failure.text)? {
        Accepted::Encrypted(stream) => Ok(stream),
        Accepted::Plain(stream) => {
            caller.is_plain.set(true);
            Ok(Stream::Plain(stream))
        }
    }
}

pub(super) async fn converse(
    server: &Rc<Server>,
    (reader, writer): (Reader, Writer),
    caller: &Rc<Caller>,
) -> String {
    let reader = BufReader::new(Guarded::new(reader, caller.admitted.clone()));
    let options = *ReaderOptions::new().traversal_limit_in_words(Some(MESSAGE_WORDS_MAX));
    let network = VatNetwork::new(
        reader.compat(),
        BufWriter::new(writer).compat_write(),
        rpc_twoparty_capnp::Side::Server,
        options,
    );
    let bootstrap: coordinator::Client =
        new_client(Bootstrap { server: server.clone(), caller: caller.clone() });
    let mut rpc = RpcSystem::new(Box::new(network), Some(bootstrap.client));
    let hello_late = sleep(Duration::from_millis(server.options.hello_timeout_ms));
    let parting = async {
        caller.reach(State::Parting).await;
        tokio::select! {
            () = caller.reach(State::Closing) => {}
            () = sleep(Duration::from_millis(PARTING_MS)) => {}
        }
    };
    tokio::pin!(hello_late, parting);
    let mut greeted = false;
    loop {
        tokio::select! {
            ended = &mut rpc => {
                let reason = match ended {
                    Ok(()) => "it was closed".to_string(),
                    Err(error) => error.to_string(),
                };
                if !caller.admitted.get() && *caller.state.borrow() == State::Open {
                    server.refuse(caller, "it disconnected or sent an invalid call before authenticating");
                }
                return reason;
            }
            () = &mut parting => return "this side closed it".into(),
            () = &mut hello_late, if !greeted => {
                greeted = true;
                if !caller.admitted.get() {
                    server.refuse(caller, "it did not say hello in time");
                    return "no hello".into();
                }
            }
        }
    }
}
