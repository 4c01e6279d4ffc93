//! A batch received from another executor, not yet decoded.

use std::sync::Arc;

use flott_dataflow::batch::{BatchDecoder, ErasedBatch};
use flott_schema::Result;

use super::body::decompress;
use super::header::{Compression, FrameHeader, HEADER_BYTES};
use super::peer::Peer;

/// A batch as received from another executor, with its checksum verified.
pub struct RemoteFrame {
    body: Vec<u8>,
    compression: Compression,
    plain_bytes: u32,
    pub(super) peer: Arc<Peer>,
}

impl RemoteFrame {
    /// The fraction of the channel's credit that the frame uses.
    pub(crate) fn credit_share(&self) -> f32 {
        self.wire_bytes() as f32 / self.peer.window_bytes as f32
    }

    pub(super) fn new(header: &FrameHeader, body: Vec<u8>, peer: Arc<Peer>) -> Self {
        RemoteFrame { body, compression: header.compression, plain_bytes: header.detail, peer }
    }

    /// The credit that the frame uses, in bytes.
    pub(crate) fn wire_bytes(&self) -> u32 {
        (self.body.len() + HEADER_BYTES) as u32
    }

    /// Decodes the batch.
    pub(crate) fn decode(&self, decoder: BatchDecoder) -> Result<Box<dyn ErasedBatch>> {
        decoder(&decompress(&self.body, self.compression, self.plain_bytes)?)
    }
}
