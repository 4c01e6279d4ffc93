//! Notices a server that was set back, as to a backup. It gives the GTIDs of its lost transactions to new ones.

use std::ops::ControlFlow;

use flott_connector_base::retry::Stop;
use flott_schema::{Error, Result};

use super::binlog::event::Event;
use super::binlog::gtid::GtidSet;
use super::dump::{Dump, START_ANEW};
use super::progress::{Position, file_number};
use super::server::Server;

/// When a file of the log was begun, and the transactions before it.
pub fn head(server: &Server, file: &Position, stop: &Stop) -> Result<(u32, Option<GtidSet>)> {
    let (mut seconds, mut earlier) = (0, None);
    Dump::scan(server, file, stop, |header, event, _| {
        match event {
            Event::Format => seconds = header.seconds,
            Event::EarlierGtids(gtids) => earlier = Some(gtids),
            Event::Begin { .. } => return Ok(ControlFlow::Break(())),
            _ => {}
        }
        Ok(if earlier.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    })?;
    Ok((seconds, earlier))
}

/// Fails if the GTIDs up to `position` may have another meaning by now.
pub fn check(server: &mut Server, position: &Position, stop: &Stop) -> Result<()> {
    let Some(read) =
        position.gtids.as_ref().filter(|_| server.has_gtids() && position.server == server.identity)
    else {
        return Ok(());
    };
    // A replica that catches up gets the same transactions again.
    let own = read.issued_by(&server.identity);
    if own.is_empty() {
        return Ok(());
    }
    match is_set_back(server, position, &own, stop) {
        Ok(true) => Err(Error::configuration(format!(
            "{} has lost transactions that the job has read, up to {position}, as by the restore of a backup",
            server.name()
        ))
        .with_remedy(format!(
            "{START_ANEW}; if all were replayed from its log, set 'scan.accept-restored-server'"
        ))),
        // A file was purged meanwhile. The GTIDs tell whether that matters.
        Err(error) if error.subject() == Some(flott_cdc::LOST_LOG) => Ok(()),
        other => other.map(drop),
    }
}

fn is_set_back(server: &mut Server, position: &Position, read: &GtidSet, stop: &Stop) -> Result<bool> {
    let (files, own) = (server.files()?, file_number(&position.file));
    let is_purged = files.first().is_none_or(|(file, _)| own < file_number(file));
    if position.file_seconds == 0 || is_purged {
        return Ok(false);
    }
    if files.iter().any(|(file, size)| *file == position.file && position.offset <= *size)
        && head(server, &server.at(&position.file, 0), stop)?.0 == position.file_seconds
    {
        return Ok(false);
    }
    // A log that was only reset has gone on from these.
    if !server.is_mariadb && server.gtids("gtid_purged")?.includes(read) {
        return Ok(false);
    }
    // A restored server begins a new file.
    for (file, _) in &files {
        let (seconds, earlier) = head(server, &server.at(file, 0), stop)?;
        if seconds > position.file_seconds {
            return Ok(earlier.is_some_and(|earlier| !earlier.includes(read)));
        }
    }
    Ok(false)
}
