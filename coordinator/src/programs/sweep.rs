//! Reconciles the store with the state: deletes unneeded programs and fetches missing ones.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use flott_schema::job::ProgramDigest;

use super::error::ProgramError;
use super::files::Programs;
use crate::service::{CoordinatorError, Handle};

/// Grace period for a program that the state does not list: it may have just been uploaded.
const UNKNOWN_KEPT: Duration = Duration::from_secs(3_600);
/// Time between two sweeps.
const SWEEP_INTERVAL: Duration = Duration::from_secs(300);

/// Unlists programs unused for `kept`, least recently used first, until the rest fit the budget. Does nothing
/// except on the leader.
pub(crate) async fn shed(
    handle: &Handle,
    total_max_bytes: u64,
    kept: Duration,
) -> Result<(), CoordinatorError> {
    if handle.role().term().is_none() {
        return Ok(());
    }
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    let unused_since_ms = since_epoch.saturating_sub(kept).as_millis() as u64;
    let unused = handle
        .read("programs", move |state| state.programs_to_shed(total_max_bytes, unused_since_ms))
        .await?;
    for digest in unused {
        match handle.remove_program(digest).await {
            Ok(()) => tracing::info!(%digest, total_max_bytes, "program removed: least recently used"),
            // The program was used by a new job or removed meanwhile.
            Err(CoordinatorError::ProgramInUse { .. } | CoordinatorError::UnknownProgram(_)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

impl Programs {
    /// Sweeps periodically and on role changes until the coordinator stops. `total_max_bytes` is the budget
    /// for all programs of the group.
    pub async fn keep_swept(self, handle: Handle, total_max_bytes: u64) {
        let mut roles = handle.watch_role();
        loop {
            let shed = shed(&handle, total_max_bytes, UNKNOWN_KEPT).await;
            match shed.and(self.sweep(&handle, UNKNOWN_KEPT).await) {
                Ok(()) => {}
                Err(CoordinatorError::Stopped) => return,
                Err(error) => tracing::warn!(%error, "the programs were not swept"),
            }
            // A new leader will soon be asked for programs.
            if let Ok(Err(_)) = tokio::time::timeout(SWEEP_INTERVAL, roles.changed()).await {
                return;
            }
        }
    }

    /// Deletes programs older than `kept` that are neither listed nor used by an open job, and fetches
    /// missing listed ones from the other members.
    pub async fn sweep(&self, handle: &Handle, kept: Duration) -> Result<(), CoordinatorError> {
        let here: Vec<ProgramDigest> = match self.aside(Programs::list).await {
            Ok(programs) => programs.into_iter().map(|program| program.digest).collect(),
            Err(error) => {
                tracing::warn!(%error, "the programs cannot be listed");
                return Ok(());
            }
        };
        let (superfluous, listed) = handle
            .read("programs", move |state| {
                let superfluous: Vec<_> =
                    here.into_iter().filter(|digest| !state.needs_program(digest)).collect();
                (superfluous, state.programs().keys().copied().collect::<Vec<_>>())
            })
            .await?;
        for digest in superfluous {
            let removed = self.aside(move |programs| {
                let is_old = programs.age(digest).is_some_and(|age| age >= kept);
                if is_old { programs.remove(digest) } else { Ok(false) }
            });
            match removed.await {
                Ok(false) => {}
                Ok(true) => tracing::info!(%digest, "program removed: no job needs it"),
                Err(error) => tracing::warn!(%error, "program not removed"),
            }
        }
        for digest in listed {
            if let Err(error) = self.fetch(digest).await {
                tracing::debug!(%digest, %error, "program missing here");
            }
        }
        Ok(())
    }

    /// Runs disk I/O on a blocking thread.
    pub(super) async fn aside<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> Result<T, ProgramError> + Send + 'static,
    ) -> Result<T, ProgramError> {
        let programs = self.clone();
        let path = self.directory().to_path_buf();
        match tokio::task::spawn_blocking(move || work(&programs)).await {
            Ok(outcome) => outcome,
            Err(error) => Err(ProgramError::Disk { path, reason: std::io::Error::other(error) }),
        }
    }

    fn age(&self, digest: ProgramDigest) -> Option<Duration> {
        let modified = std::fs::metadata(self.path(digest)).ok()?.modified().ok()?;
        // If the clock went backwards, the file counts as new.
        Some(SystemTime::now().duration_since(modified).unwrap_or(Duration::ZERO))
    }
}
