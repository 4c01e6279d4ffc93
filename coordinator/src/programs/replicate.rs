//! Replication of programs between group members.

use flott_schema::error::Error;
use flott_schema::job::ProgramDigest;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::error::ProgramError;
use super::files::{Programs, READ_BYTES_MAX};
use crate::copies::Copies;
use crate::journal::raft::Network;

const PART_BYTES: u32 = 1 << 20;

impl Programs {
    /// Copies a stored program to the other members. Returns when a majority has it; the rest receive it in
    /// the background or on demand.
    pub async fn replicate(&self, digest: ProgramDigest) -> Result<(), ProgramError> {
        let Some((network, others)) = self.peers().others() else { return Ok(()) };
        let members = others.len() + 1;
        // Concurrent uploads of a program send it once: the second learns on its first part that the peer has
        // it.
        let turn = self.turn(digest);
        let _turn = turn.lock().await;
        let (own, mut stored, mut reason) = (self.peers().own_id, 1, String::new());
        let mut sending: FuturesUnordered<_> = others
            .into_iter()
            .map(|address| {
                // A spawned task keeps sending after a majority is reached.
                tokio::spawn(send(self.clone(), network.clone(), own, address, digest))
            })
            .collect();
        while stored * 2 <= members {
            match sending.next().await {
                Some(Ok(Ok(()))) => stored += 1,
                Some(Ok(Err(failure))) => reason = failure,
                Some(Err(failure)) => reason = failure.to_string(),
                None => return Err(ProgramError::NoMajority { digest, stored, members, reason }),
            }
        }
        Ok(())
    }

    /// Sends a stored program to a joining coordinator.
    pub async fn send_to(&self, address: &str, digest: ProgramDigest) -> Result<(), String> {
        let Some((network, _)) = &self.peers().group else { return Ok(()) };
        let turn = self.turn(digest);
        let _turn = turn.lock().await;
        send(self.clone(), network.clone(), self.peers().own_id, address.to_string(), digest).await
    }

    /// Fetches a missing program from the other members. A member that was offline during the upload lacks
    /// it.
    pub async fn fetch(&self, digest: ProgramDigest) -> Result<(), ProgramError> {
        if self.contains(digest) {
            return Ok(());
        }
        let turn = self.turn(digest);
        let _turn = turn.lock().await;
        if self.contains(digest) {
            return Ok(());
        }
        let mut failed = None;
        let others: Vec<(Network, String)> = match self.peers().others() {
            Some((network, others)) => others.into_iter().map(|other| (network.clone(), other)).collect(),
            None => Vec::new(),
        };
        for (network, address) in &others {
            match self.fetch_from(network, address, digest).await {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(error) => {
                    tracing::debug!(address, %digest, %error, "program not fetched");
                    failed.get_or_insert(error);
                }
            }
        }
        if let Some(copies) = self.peers().copies.clone()
            && self.fetch_copy(copies, digest).await?
        {
            return Ok(());
        }
        // A local storage error is more informative than a peer lacking the program.
        Err(failed.unwrap_or(ProgramError::Unknown(digest)))
    }

    /// Fetches the copy from storage; returns whether there is one.
    async fn fetch_copy(&self, copies: Copies, digest: ProgramDigest) -> Result<bool, ProgramError> {
        let unread = move |error: Error| tracing::debug!(%digest, %error, "no copy of a program");
        let fetching = self.aside(move |programs| {
            let Some(parts) = copies.program(digest).map_err(unread).ok().flatten() else { return Ok(false) };
            let mut upload = programs.upload()?;
            for part in parts {
                let Ok(part) = part.map_err(unread) else { return Ok(false) };
                upload.write(&part)?;
            }
            upload.finish_as(programs, Some(digest)).map(|_| true)
        });
        fetching.await
    }

    /// Fetches the program from a member; returns whether the member has it.
    async fn fetch_from(
        &self,
        network: &Network,
        address: &str,
        digest: ProgramDigest,
    ) -> Result<bool, ProgramError> {
        let mut upload = self.upload()?;
        loop {
            let read =
                network.read_program(address, digest, upload.size_bytes(), PART_BYTES.min(READ_BYTES_MAX));
            let (part, size) = match read.await {
                Ok(read) => read,
                Err(reason) => {
                    tracing::debug!(reason, "cannot fetch the program from that coordinator");
                    return Ok(false);
                }
            };
            if part.is_empty() && upload.size_bytes() < size {
                return Ok(false);
            }
            upload = upload.write_aside(part).await?;
            if upload.size_bytes() >= size {
                return upload.finish(self, Some(digest)).await.map(|_| true);
            }
        }
    }
}

/// Reads a part of a program on a blocking thread.
async fn read_aside(
    programs: &Programs,
    digest: ProgramDigest,
    offset: u64,
) -> Result<(Vec<u8>, u64), String> {
    let read = programs.aside(move |programs| programs.read(digest, offset, PART_BYTES));
    read.await.map_err(|error| error.to_string())
}

/// Sends a program to a member, part by part.
async fn send(
    programs: Programs,
    network: Network,
    own: u64,
    address: String,
    digest: ProgramDigest,
) -> Result<(), String> {
    let from = programs.new_sender(own);
    let (mut offset, mut has_begun_again) = (0, false);
    loop {
        let (part, size) = read_aside(&programs, digest, offset).await?;
        let next = offset + part.len() as u64;
        let is_last = next >= size;
        // A member that already has the program reports so on the first part.
        let is_stored = match network.store_program(&address, from, digest, offset, part, is_last).await {
            Ok(is_stored) => is_stored,
            // The connection broke, or the member dropped the partial upload.
            Err(reason) if offset > 0 && !has_begun_again => {
                tracing::debug!(address, %digest, reason, "resending a program");
                (offset, has_begun_again) = (0, true);
                continue;
            }
            Err(reason) => return Err(reason),
        };
        if is_stored {
            return Ok(());
        }
        if is_last {
            return Err(format!("coordinator {address} received the whole program but did not store it"));
        }
        offset = next;
    }
}
