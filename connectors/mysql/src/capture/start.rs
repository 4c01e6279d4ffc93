//! The progress that an attempt starts with: the position of its startup mode, and the tables that it has yet to read.

use std::collections::BTreeSet;
use std::sync::Arc;

use flott_cdc::{Capture, Startup};
use flott_connector_base::retry::Stop;
use flott_dataflow::notices;
use flott_schema::{Error, Result};

use super::check::check;
use super::dump::START_ANEW;
use super::options::{MySql, Start};
use super::progress::{Copied, Position, Progress};
use super::server::Server;
use super::{catalog, history, zone};

pub fn start(capture: &Capture<MySql>) -> Result<Progress> {
    let server = &mut Server::open(&capture.settings[0].login)?;
    let all = catalog::tables(server, &capture.tables)?;
    check(server, capture, &all)?;
    let (mut progress, startup, stop) = (capture.output.progress(), capture.startup(), capture.output.stop());
    if capture.settings.iter().all(|settings| settings.zone.is_some())
        && let Some(before) = progress.zone.take()
        // Earlier versions knew only this zone.
        && progress.zones.is_empty()
        && capture.settings.iter().any(|settings| settings.zone != before.parse().ok())
    {
        notices::say(&format!(
            "'server-time-zone' is new, and earlier rows were read in {before}; if the two differ, results by TIMESTAMP columns are wrong: {START_ANEW}"
        ));
    }
    if progress.zone.is_none() && capture.settings.iter().any(|settings| settings.zone.is_none()) {
        let found = zone::find(server, capture.tables[0].zone)?;
        progress.zone = Some(found.ok_or_else(|| zone::unknown(server))?.to_string());
    }
    zone::keep(server, capture, &all, &mut progress)?;
    let is_fresh = progress.position.is_none();
    if is_fresh && startup != Startup::Snapshot {
        let start = &capture.settings[0].start;
        progress.position = Some(position(server, startup, start, stop)?);
        progress.skips_before_ms = start.time_ms;
    }
    // A table that is created from now on is in the log.
    let all = catalog::tables(server, &capture.tables)?;
    Arc::make_mut(&mut progress.tables).retain(|id, _| capture.tables.iter().any(|scan| scan.id == *id));
    let copied =
        if matches!(startup, Startup::Initial | Startup::Snapshot) { Copied::Nothing } else { Copied::All };
    let mut names = BTreeSet::new();
    for scan in &capture.tables {
        // A restored job may name other tables than before.
        progress.tables_of(&scan.id).retain(|name, _| catalog::matches(scan, name));
        for listed in catalog::selected(scan, &all) {
            progress.tables_of(&scan.id).entry(listed.name.clone()).or_insert(copied.clone());
            names.insert(listed.name.clone());
        }
    }
    // From an earlier position, the look ahead would be long, and is often not needed.
    if is_fresh && matches!(startup, Startup::Initial | Startup::Latest) {
        catalog::learn(server, &mut progress, names.into_iter().collect(), stop)?;
    }
    server.connection.quit();
    Ok(progress)
}

fn position(server: &mut Server, startup: Startup, start: &Start, stop: &Stop) -> Result<Position> {
    match (startup, &start.gtids, &start.file) {
        (Startup::Specific, Some(gtids), _) if server.has_gtids() => {
            let purged = if server.is_mariadb { Default::default() } else { server.gtids("gtid_purged")? };
            Ok(Position { gtids: Some(gtids.clone().completed(&purged)), ..server.at("", 0) })
        }
        (Startup::Specific, _, Some((file, offset))) => Ok(server.at(file, *offset)),
        (Startup::Specific, ..) => {
            Err(Error::configuration(format!("{} has no GTIDs to start from", server.name()))
                .with_remedy("give a file and an offset, or set gtid_mode = ON"))
        }
        (Startup::Earliest | Startup::Timestamp, ..) => {
            let files: Vec<_> = server.files()?.into_iter().map(|(file, _)| server.at(&file, 4)).collect();
            let (mut first, mut end) = (0, if start.time_ms.is_some() { files.len() } else { 0 });
            while first + 1 < end {
                let middle = first.midpoint(end);
                match Some(begun_ms(server, &files[middle], stop)? + 1000) <= start.time_ms {
                    true => first = middle,
                    false => end = middle,
                }
            }
            if let (Some(oldest), Some(start_ms)) =
                (files.first().filter(|oldest| oldest.order().0 > 1), start.time_ms)
                && begun_ms(server, oldest, stop)? > start_ms
            {
                notices::say(&format!(
                    "the log of {} begins after 'scan.startup.timestamp-millis'; earlier changes were purged",
                    server.name()
                ));
            }
            files.into_iter().nth(first).map_or_else(|| server.latest(), Ok)
        }
        _ => server.latest(),
    }
}

fn begun_ms(server: &Server, file: &Position, stop: &Stop) -> Result<i64> {
    Ok(i64::from(history::head(server, file, stop)?.0) * 1000)
}
