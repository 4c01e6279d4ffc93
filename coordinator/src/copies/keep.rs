//! The leader's part: the state goes to the storage soon after it has changed.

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

/// Time between two copies at least.
const PAUSE: Duration = Duration::from_millis(500);
/// A copy may take this part of the time at most: a slow storage gets fewer.
const SHARE: u32 = 10;
/// How often it is looked for a successor while nothing changes, and how soon what has failed is tried again.
const WATCH: Duration = Duration::from_secs(5);
/// Older copies that stay beside the newest, in case that is damaged.
const OLDER_KEPT: usize = 1;

/// What this coordinator has copied since it began to lead.
#[derive(Debug, Default)]
struct Kept {
    place: Option<CopyId>,
    /// When it was last looked for a successor.
    looked: Option<Instant>,
    /// Programs that are there; nothing: it is yet to be seen.
    programs: Option<BTreeSet<ProgramDigest>>,
    is_failing: bool,
}

/// What came of a copy.
#[derive(Debug, PartialEq, Eq)]
enum Written {
    Done,
    /// A program is still on its way to this coordinator: the copy is to be repeated.
    WithoutProgram,
    /// Another coordinator of the group leads by now.
    Overtaken,
    /// Another cluster has gone on from the copies.
    Passed,
}

impl Copies {
    /// Keeps copies while this coordinator leads, until it has stopped. Where another cluster has gone on from them, it is stopped.
    pub async fn keep(self, fence: Fence, handle: Handle, group: Group, programs: Programs) {
        let mut roles = handle.watch_role();
        let mut kept = Kept::default();
        loop {
            let term = roles.borrow_and_update().term();
            let turn = match term {
                Some(term) => self.turn(term, &fence, &handle, &group, &programs, &mut kept).await,
                None => {
                    kept = Kept::default();
                    ControlFlow::Continue(WATCH)
                }
            };
            let ControlFlow::Continue(pause) = turn else {
                tracing::error!(
                    folder = self.folder,
                    "this coordinator ends: another one has gone on from the copy of its metadata"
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

    /// Copies what is new, or looks for a successor; gives the time until the next turn, or ends with a successor.
    async fn turn(
        &self,
        term: u64,
        fence: &Fence,
        handle: &Handle,
        group: &Group,
        programs: &Programs,
        kept: &mut Kept,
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
        // Read after its place, so that nothing up to there is missing.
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
                    tracing::error!(%error, "the metadata cannot be copied to the storage; it is tried again");
                }
                return ControlFlow::Continue(WATCH.max(pause));
            }
        }
        ControlFlow::Continue(pause)
    }

    /// Writes a copy, after the programs that it names. `known`: programs that are there. `leader`: id and address of this coordinator.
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
            // Leaders before may have left some that nobody needs.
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
        // Programs may have taken minutes: what a successor needs is not this one's to delete.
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
                tracing::debug!(%error, "old copies are still there");
            }
        }
        Ok(written)
    }
}
