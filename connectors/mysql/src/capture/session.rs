//! A capture from its start to its end, over any number of connections.

use std::time::{Duration, Instant};

use flott_cdc::{Capture, Startup};
use flott_connector_base::retry::{Backoff, Retry};
use flott_dataflow::notices;
use flott_schema::Result;

use super::dump::Dump;
use super::log::Log;
use super::options::MySql;
use super::server::Server;
use super::{history, snapshot, start};

const CHECKPOINT_POLL: Duration = Duration::from_millis(10);
const SLOW_CHECKPOINT: Duration = Duration::from_secs(30);
/// A session that lasts so long has overcome the failure before it.
const HEALTHY: Duration = Duration::from_secs(45);

pub fn run(capture: &Capture<MySql>) -> Result<()> {
    let (output, stop) = (&capture.output, capture.output.stop());
    output.disconnected();
    // A checkpoint may have come before the server answered.
    let is_fresh = output.progress().position.is_none();
    let progress = Retry::default().run(stop, || start::start(capture))?;
    output.advance(move |sent| sent.clone_from(&progress))?;
    if capture.startup() == Startup::Initial && is_fresh {
        await_checkpoint(capture)?;
    }
    let mut backoff = Backoff::new(Retry::default());
    loop {
        let (before, started) = (output.progress(), Instant::now());
        let ended = session(capture);
        output.disconnected();
        let after = output.progress();
        let has_moved =
            before.sent != after.sent || before.tables != after.tables || before.position != after.position;
        if has_moved || started.elapsed() > HEALTHY {
            backoff.reset();
        }
        match ended {
            Ok(()) if capture.startup() == Startup::Snapshot => return Ok(()),
            Ok(()) => {}
            Err(error) => backoff.wait(error, stop)?,
        }
    }
}

/// If the job failed before a checkpoint has its start position, nothing would tell which of the rows that it has
/// written were deleted meanwhile. A source does not know when the first checkpoint is due, so the wait has a
/// limit until one has begun.
fn await_checkpoint(capture: &Capture<MySql>) -> Result<()> {
    if !capture.takes_checkpoints {
        return Ok(());
    }
    if capture.attempt > 0 && !capture.is_restored {
        notices::say(
            "'mysql-cdc' starts anew, since no checkpoint has its position; a sink that was written before may keep rows that were deleted meanwhile",
        );
    }
    let (started, output) = (Instant::now(), &capture.output);
    let mut has_warned = false;
    while output.completed(|progress| progress.position.is_some()) != Some(true) {
        let wait = capture.settings[0].checkpoint_wait;
        if wait.is_zero() || started.elapsed() > wait && !output.has_met_barrier() {
            break;
        }
        if started.elapsed() > SLOW_CHECKPOINT && !std::mem::replace(&mut has_warned, true) {
            notices::say(
                "'mysql-cdc' sends no rows until a checkpoint completes; see why none does, or set 'scan.startup.checkpoint-wait' = '0 s'",
            );
        }
        output.stop().sleep(CHECKPOINT_POLL)?;
    }
    Ok(())
}

/// Goes on from what was sent. It ends without an error after a bounded read, or to plan the snapshot anew.
fn session(capture: &Capture<MySql>) -> Result<()> {
    let mut server = Server::open(&capture.settings[0].login)?;
    let mut progress = capture.output.progress();
    let stored = progress
        .position
        .clone()
        .filter(|_| !capture.settings.iter().any(|table| table.accepts_restored_server));
    let follow = |position| Dump::follow(&mut server, position, &progress.sent, capture.output.stop());
    let mut dump = progress.position.as_mut().map(follow).transpose()?;
    stored.iter().try_for_each(|position| history::check(&mut server, position, capture.output.stop()))?;
    let mut log = Log::new(capture, server, progress)?;
    snapshot::run(&mut log, dump.as_mut())?;
    let Some(dump) = &mut dump else { return Ok(()) };
    if capture.output.is_replaying() && !log.must_replan {
        let end = log.server.mark()?.position;
        log.read(dump, Some(&end))?;
        if log.position().order() >= end.order() {
            capture.output.end_replay()?;
        }
    }
    log.read(dump, None)
}
