//! The leader's side: copies the state to storage soon after each change.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::time::Duration;

use flott_schema::error::Result;
use flott_schema::job::ProgramDigest;
use flott_storage::Storage;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use super::{Copies, CopyId, Fence, KEY, entries_of};
use crate::journal::raft::{Group, seal};
use crate::machine::ClusterState;
use crate::machine::persist::encode_state;
use crate::programs::Programs;
use crate::service::{CoordinatorError, Handle};

/// The minimum interval between copies.
const PAUSE: Duration = Duration::from_millis(500);
/// Copying takes at most `1 / SHARE` of the time, so slow storage gets fewer copies.
const SHARE: u32 = 10;
/// The interval for successor checks while nothing changes, and for retries.
const WATCH: Duration = Duration::from_secs(5);
/// Older copies kept in case the newest is corrupt.
const OLDER_KEPT: usize = 1;

/// What this coordinator has copied since it began to lead.
#[derive(Debug, Default)]
struct CopyProgress {
    place: Option<CopyId>,
    /// The time of the last successor check.
    looked: Option<Instant>,
    /// The programs in storage; `None` until listed.
    programs: Option<BTreeSet<ProgramDigest>>,
    is_failing: bool,
}

/// The outcome of writing a copy.
#[derive(Debug, PartialEq, Eq)]
enum Written {
    Done,
    /// This coordinator has not received a program yet: the copy must be repeated.
    WithoutProgram,
    /// Another coordinator of the group now leads.
    Overtaken,
    /// Another cluster has recovered from the copies.
    Passed,
}

impl Copies {
    /// Writes copies whenever this coordinator leads, until it stops. Stops the coordinator if another
    /// cluster has recovered from them.
    pub async fn keep(self, fence: Fence, handle: Handle, group: Group, programs: Programs) {
        let mut roles = handle.watch_role();
        let mut kept = CopyProgress::default();
        loop {
            let term = roles.borrow_and_update().term();
            let turn = match term {
                Some(term) => self.turn(term, &fence, &handle, &group, &programs, &mut kept).await,
                None => {
                    kept = CopyProgress::default();
                    ControlFlow::Continue(WATCH)
                }
            };
            let ControlFlow::Continue(pause) = turn else {
                tracing::error!(
                    folder = self.folder,
                    "this coordinator is shutting down: another one has taken over from the copy of its metadata"
                );
                let _ = handle.stop().await;
                return;
            };
            tokio::select! {
                () = sleep(pause) => {}
                () = fence.seen() => kept.looked = None,
                changed = roles.changed() => if changed.is_err() { return },
            }
        }
    }

    /// Copies new state or checks for a successor. Returns the delay until the next round, or breaks on a
    /// successor.
    async fn turn(
        &self,
        term: u64,
        fence: &Fence,
        handle: &Handle,
        group: &Group,
        programs: &Programs,
        kept: &mut CopyProgress,
    ) -> ControlFlow<(), Duration> {
        let own = group.own();
        let place = CopyId { term, entries: own.applied };
        if kept.place == Some(place) {
            if kept.looked.is_some_and(|looked| looked.elapsed() < WATCH) {
                return ControlFlow::Continue(PAUSE);
            }
            kept.looked = Some(Instant::now());
            let fence = fence.clone();
            let is_passed = spawn_blocking(move || fence.is_passed()).await;
            return if let Ok(Ok(true)) = is_passed {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(PAUSE)
            };
        }
        // Read the state after its log position, so that it covers everything up to there.
        let state = match handle.read("a copy of the metadata", ClusterState::clone).await {
            Ok(state) => state,
            Err(CoordinatorError::Stopped) => return ControlFlow::Continue(Duration::ZERO),
            Err(_) => return ControlFlow::Continue(PAUSE),
        };
        let leader = (own.id, group.address());
        let (copies, files, mut known) = (self.clone(), programs.clone(), kept.programs.take());
        let began = Instant::now();
        let writing = spawn_blocking(move || {
            let written = copies.write(place, &state, &files, &mut known, leader);
            (written, known)
        });
        let Ok((written, known)) = writing.await else { return ControlFlow::Continue(WATCH) };
        (kept.programs, kept.looked) = (known, Some(began));
        let pause = (began.elapsed() * SHARE).clamp(PAUSE, WATCH);
        match written {
            Ok(Written::Passed) => return ControlFlow::Break(()),
            Ok(Written::Done) => {
                (kept.place, kept.is_failing) = (Some(place), false);
                fence.note_copied(place.entries);
            }
            Ok(Written::Overtaken) => {}
            Ok(Written::WithoutProgram) => return ControlFlow::Continue(WATCH.max(pause)),
            Err(error) => {
                if !std::mem::replace(&mut kept.is_failing, true) {
                    tracing::error!(%error, "the metadata cannot be copied to the storage; retrying");
                }
                return ControlFlow::Continue(WATCH.max(pause));
            }
        }
        ControlFlow::Continue(pause)
    }

    /// Writes a copy, after the programs that it references. `known`: programs already stored. `leader`: id
    /// and address of this coordinator.
    fn write(
        &self,
        place: CopyId,
        state: &ClusterState,
        programs: &Programs,
        known: &mut Option<BTreeSet<ProgramDigest>>,
        (id, address): (u64, Option<String>),
    ) -> Result<Written> {
        let before = self.list()?;
        match before.last() {
            Some(newest) if newest.succeeds(place.term) => return Ok(Written::Passed),
            Some(newest) if newest.term > place.term => return Ok(Written::Overtaken),
            _ => {}
        }
        let (folder, shelf) = (Storage::open(&self.folder)?, self.programs()?);
        shelf.create()?;
        if known.is_none()
            && let Some(address) = address
        {
            self.note_leader(id, &address)?;
        }
        let known = match known {
            Some(known) => known,
            // Earlier leaders may have left unused programs.
            None => {
                known.insert(entries_of(&shelf)?.iter().filter_map(|entry| entry.name.parse().ok()).collect())
            }
        };
        let mut written = Written::Done;
        for digest in state.programs().keys() {
            if known.contains(digest) {
                continue;
            }
            if !programs.contains(*digest) {
                written = Written::WithoutProgram;
                continue;
            }
            shelf.put_file(&digest.to_string(), &programs.path(*digest))?;
            known.insert(*digest);
        }
        folder.put_atomic(&place.to_string(), &seal(KEY, &encode_state(state)?))?;
        // The uploads may have taken minutes: do not delete what a successor needs.
        if self.list()?.last() != Some(&place) {
            return Ok(Written::Overtaken);
        }
        let unneeded: Vec<ProgramDigest> =
            known.iter().filter(|digest| !state.needs_program(digest)).copied().collect();
        known.retain(|digest| !unneeded.contains(digest));
        let unneeded: Vec<String> = unneeded.iter().map(ProgramDigest::to_string).collect();
        let older = before.iter().rev().filter(|before| **before != place).skip(OLDER_KEPT);
        let older: Vec<String> = older.map(CopyId::to_string).collect();
        for (folder, names) in [(&folder, older), (&shelf, unneeded)] {
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            if let Some((_, error)) = folder.delete_all(&names) {
                tracing::debug!(%error, "old copies were not deleted");
            }
        }
        Ok(written)
    }
}
