//! The read and write halves of a connection. Frames move directly between socket and buffers, or through
//! TLS.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{ErrorKind, IoSlice, Result};
use std::pin::Pin;
use std::task::{Context, Poll};

use flott_security::{Encrypted, Stream};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf, ReadHalf, WriteHalf};
use tokio::net::TcpStream;

/// Maximum frames per write.
const FRAMES_AT_ONCE: usize = 64;
/// Size of the TLS send buffer.
const ENCRYPTED_BYTES: usize = 256 << 10;

/// A connection whose halves are used concurrently.
pub(super) enum Line {
    Plain(TcpStream),
    Encrypted { reader: ReadHalf<Encrypted>, writer: WriteHalf<Encrypted> },
}

impl Line {
    pub fn new(stream: Stream) -> Self {
        match stream {
            Stream::Plain(stream) => Line::Plain(stream),
            Stream::Encrypted(mut stream) => {
                stream.keep_at_most(ENCRYPTED_BYTES);

                let (reader, writer) = tokio::io::split(*stream);
                Line::Encrypted { reader, writer }
            }
        }
    }

    pub fn halves(&mut self) -> (Input<'_>, Output<'_>) {
        match self {
            Line::Plain(stream) => (Input::Plain(stream), Output::Plain(stream)),
            Line::Encrypted { reader, writer, .. } => (Input::Encrypted(reader), Output::Encrypted(writer)),
        }
    }

    /// Ends the connection at once, even where another process still holds a copy of the descriptor.
    pub fn hang_up(self) {
        match self {
            Line::Plain(stream) => flott_host::hang_up(&stream),
            Line::Encrypted { reader, writer } => flott_host::hang_up(reader.unsplit(writer).socket()),
        }
    }
}

/// The read half.
pub(super) enum Input<'a> {
    Plain(&'a TcpStream),
    Encrypted(&'a mut ReadHalf<Encrypted>),
}

impl Input<'_> {
    /// Reads the available bytes. If there are none, waits and sets `waited`. Returns 0 at end of stream.
    pub async fn read(&mut self, buffer: &mut [u8], waited: &mut bool) -> Result<usize> {
        match self {
            Input::Plain(stream) => loop {
                match stream.try_read(buffer) {
                    Err(error) if error.kind() == ErrorKind::WouldBlock => {
                        *waited = true;
                        stream.readable().await?;
                    }
                    done => return done,
                }
            },
            Input::Encrypted(reader) => {
                let mut room = ReadBuf::new(buffer);
                poll_fn(|context| read_all(reader, context, &mut room)).await
            }
        }
    }
}

/// Reads all available bytes: TLS returns one 16 KiB record at a time, and a partial frame is moved between
/// reads.
fn read_all(
    reader: &mut ReadHalf<Encrypted>,
    context: &mut Context<'_>,
    room: &mut ReadBuf<'_>,
) -> Poll<Result<usize>> {
    loop {
        let before = room.filled().len();
        match Pin::new(&mut *reader).poll_read(context, room) {
            Poll::Ready(Ok(())) if room.filled().len() > before && room.remaining() > 0 => {}
            Poll::Ready(Ok(())) => return Poll::Ready(Ok(room.filled().len())),
            Poll::Ready(Err(error)) if before == 0 => return Poll::Ready(Err(error)),
            Poll::Pending if before == 0 => return Poll::Pending,
            // The next read reports the error again.
            Poll::Ready(Err(_)) | Poll::Pending => return Poll::Ready(Ok(before)),
        }
    }
}

/// The write half.
pub(super) enum Output<'a> {
    Plain(&'a TcpStream),
    Encrypted(&'a mut WriteHalf<Encrypted>),
}

impl Output<'_> {
    /// Writes part of `frames`, skipping `written` bytes of the first. Returns the number of bytes written.
    pub async fn write(&mut self, frames: &VecDeque<Vec<u8>>, written: usize) -> Result<usize> {
        match self {
            Output::Plain(stream) => loop {
                match with_slices(frames, written, |slices| stream.try_write_vectored(slices)) {
                    Err(error) if error.kind() == ErrorKind::WouldBlock => stream.writable().await?,
                    done => return done,
                }
            },
            Output::Encrypted(writer) => {
                poll_fn(|context| {
                    with_slices(frames, written, |slices| {
                        Pin::new(&mut **writer).poll_write_vectored(context, slices)
                    })
                })
                .await
            }
        }
    }

    /// Flushes any data that TLS has buffered.
    pub async fn flush(&mut self) -> Result<()> {
        match self {
            Output::Plain(_) => Ok(()),
            Output::Encrypted(writer) => writer.flush().await,
        }
    }
}

fn with_slices<T>(frames: &VecDeque<Vec<u8>>, written: usize, write: impl FnOnce(&[IoSlice<'_>]) -> T) -> T {
    let mut slices = [IoSlice::new(&[]); FRAMES_AT_ONCE];
    let mut count = 0;
    for (slice, frame) in slices.iter_mut().zip(frames) {
        *slice = IoSlice::new(if count == 0 { &frame[written..] } else { frame });
        count += 1;
    }
    write(&slices[..count])
}
