//! One connection: writes frames from its outbox to the socket, and dispatches the frames that it reads.

use std::collections::VecDeque;
use std::sync::Arc;

use flott_schema::{Error, Result};
use flott_security::Stream;
use tokio::net::TcpStream;

use super::header::{FrameHeader, HEADER_BYTES};
use super::line::{Input, Line, Output};
use super::peer::Peer;
use super::route::Router;

/// Size of the read buffer.
const READ_BYTES: usize = 256 << 10;
/// Consecutive reads before yielding the thread.
const READS_IN_A_ROW: usize = 8;
/// How much is allocated for a long body ahead of the bytes received.
const BODY_ROOM_BYTES: usize = 4 << 20;
/// A connection is lost if the remote host is unresponsive for this long.
const SILENCE: std::time::Duration = std::time::Duration::from_secs(30);

/// Disables send delays and enables dead-host detection. Buffer sizes are left to the kernel, which
/// auto-tunes them beyond the limit that can be requested here.
pub(super) fn prepare(stream: &TcpStream) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    flott_host::limit_silence(stream, SILENCE)?;
    flott_host::keep_alive(stream, SILENCE)
}

/// Moves frames both ways until the connection ends, and returns the reason. Closing the outbox also ends it;
/// the closer then knows the reason.
pub(super) async fn run(stream: Stream, peer: Arc<Peer>, router: Arc<Router>) -> Error {
    let mut line = Line::new(stream);
    let (input, output) = line.halves();
    let ended = tokio::select! {
        ended = write(output, &peer) => ended,
        ended = read(input, &peer, &router) => ended,
    };
    line.hang_up();
    let error = match ended {
        Ok(()) => Error::new(flott_schema::ErrorKind::Io, "it was closed"),
        Err(error) => error,
    };
    error.at(format!("connection to {}", peer.place()))
}

async fn write(mut output: Output<'_>, peer: &Peer) -> Result<()> {
    let failed = |error| Error::io("write", error);
    let mut frames: VecDeque<Vec<u8>> = VecDeque::new();
    // Bytes of the first frame already written.
    let mut written = 0;
    while peer.outbox.take(&mut frames).await {
        while !frames.is_empty() {
            match output.write(&frames, written).await.map_err(failed)? {
                0 => return Ok(()),
                bytes => written = drop_written(&mut frames, written + bytes),
            }
            // An always-writable socket must not starve the reading side.
            tokio::task::consume_budget().await;
        }
        output.flush().await.map_err(failed)?;
    }
    Ok(())
}

/// Drops fully written frames. Returns how many bytes of the next frame are written.
fn drop_written(frames: &mut VecDeque<Vec<u8>>, mut written: usize) -> usize {
    while let Some(first) = frames.front()
        && written >= first.len()
    {
        written -= first.len();
        frames.pop_front();
    }
    written
}

async fn read(mut input: Input<'_>, peer: &Arc<Peer>, router: &Router) -> Result<()> {
    let mut buffer = vec![0; READ_BYTES];
    let (mut start, mut end, mut reads) = (0, 0, 0);
    loop {
        while let Some(head) = buffer[start..end].first_chunk::<HEADER_BYTES>() {
            let head = *head;
            let header = FrameHeader::read(&head)?;
            let length = header.body_bytes as usize;
            let have = &buffer[start + HEADER_BYTES..end];
            let body = if let Some(body) = have.get(..length) {
                start += HEADER_BYTES + length;
                body.to_vec()
            } else if HEADER_BYTES + length > READ_BYTES / 2 {
                let begun = have.to_vec();
                (start, end) = (0, 0);
                match read_long(&mut input, begun, length).await? {
                    Some(body) => body,
                    None => return Ok(()),
                }
            } else {
                break;
            };
            header.check_body(&head, &body)?;
            router.dispatch(&header, body, peer)?;
        }
        buffer.copy_within(start..end, 0);
        (start, end) = (0, end - start);
        let mut waited = false;
        match input.read(&mut buffer[end..], &mut waited).await {
            Ok(0) => return Ok(()),
            Ok(bytes) => end += bytes,
            Err(error) => return Err(Error::io("read", error)),
        }
        if waited {
            reads = 0;
        }
        reads += 1;
        if reads == READS_IN_A_ROW {
            reads = 0;
            tokio::task::yield_now().await;
        }
    }
}

/// Reads the rest of a body directly into its final buffer; `None` if the connection ends first. The buffer
/// grows as bytes arrive, so that a declared length alone takes no memory.
async fn read_long(input: &mut Input<'_>, mut body: Vec<u8>, length: usize) -> Result<Option<Vec<u8>>> {
    let mut have = body.len();
    while have < length {
        if have == body.len() {
            body.resize(length.min(have + BODY_ROOM_BYTES.max(have)), 0);
        }
        match input.read(&mut body[have..], &mut false).await {
            Ok(0) => return Ok(None),
            Ok(bytes) => have += bytes,
            Err(error) => return Err(Error::io("read", error)),
        }
    }
    Ok(Some(body))
}
