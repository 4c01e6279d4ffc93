//! The time zone of a scan, by default the server's. One whose `time_zone` is `SYSTEM` does not name it, but converts any instant.

use std::collections::BTreeMap;
use std::sync::Arc;

use flott_cdc::{Capture, Table};
use flott_schema::{Error, Result};
use flott_types::ZoneId;

use super::catalog::{self, Listed};
use super::dump::START_ANEW;
use super::log::reading;
use super::options::MySql;
use super::progress::Progress;
use super::server::Server;

const WEEK: i64 = 7 * 86_400;
/// The weeks from 1970 that a `TIMESTAMP` holds.
const WEEKS: i64 = i32::MAX as i64 / WEEK;
/// Tables of zones differ on older times from version to version.
const FIRST_WEEK: i64 = 20 * 52;
/// The zones whose weekly offsets agree differ at most in the hour of a change.
const CANDIDATES_MAX: usize = 40;

/// `None` if no zone has the server's offsets. Of several that have them, the session's comes first.
pub fn find(server: &mut Server, of_session: ZoneId) -> Result<Option<ZoneId>> {
    let connection = &mut server.connection;
    if let Some(zone) = connection.fixed_offset().map(ZoneId::Fixed).or(connection.server_zone().parse().ok())
    {
        return Ok(Some(zone));
    }
    let now: i64 =
        connection.query("SELECT UNIX_TIMESTAMP()")?.first().and_then(|row| row.parse(0)).unwrap_or_default();
    let instants = Vec::from_iter((1..WEEKS).map(|week| week * WEEK));
    let offsets = offsets(server, &instants)?;
    let misses = |zone: ZoneId, from: i64, to: i64| {
        let samples = instants.iter().zip(&offsets).filter(|(instant, _)| (from..to).contains(*instant));
        samples.filter(|(instant, offset)| zone.offset(**instant) != **offset).count()
    };
    let fixed = offsets.last().and_then(|offset| i32::try_from(*offset).ok()).map(ZoneId::Fixed);
    let all = [of_session].into_iter().chain(fixed).chain(chrono_tz::TZ_VARIANTS.map(ZoneId::Named));
    let mut candidates = Vec::from_iter(all.filter(|zone| misses(*zone, FIRST_WEEK * WEEK, now) == 0));
    candidates.sort_by_cached_key(|zone| misses(*zone, 0, i64::MAX));
    for zone in candidates.into_iter().take(CANDIDATES_MAX) {
        let changes = (FIRST_WEEK..now / WEEK).filter_map(|week| change_within(zone, week * WEEK));
        let edges = Vec::from_iter(changes.flat_map(|change| [change - 1, change]));
        if edges.iter().map(|instant| zone.offset(*instant)).eq(self::offsets(server, &edges)?) {
            return Ok(Some(zone));
        }
    }
    Ok(None)
}

pub fn unknown(server: &Server) -> Error {
    Error::configuration(format!("the time zone of {} is none that Flott knows", server.name()))
        .with_remedy("set 'server-time-zone', as in 'Europe/Berlin'")
}

/// Records the zone of each scan. It refuses a new one in which retractions would differ from the rows that were read.
pub fn keep(
    server: &mut Server,
    capture: &Capture<MySql>,
    all: &[Listed],
    progress: &mut Progress,
) -> Result<()> {
    let mut zones = BTreeMap::new();
    for (at, scan) in capture.tables.iter().enumerate() {
        let now = reading(capture, progress, at).zone;
        if let Some(before) = progress.zones.get(&scan.id).and_then(|zone| zone.parse::<ZoneId>().ok())
            && before != now
            && (0..WEEKS).any(|week| before.offset(week * WEEK) != now.offset(week * WEEK))
            && let Some(column) = zoned_column(server, scan, all)?
        {
            return Err(Error::configuration(format!(
                "the column {column} was read in the time zone {before}, and would have other values in {now}"
            ))
            .with_remedy(format!("set 'server-time-zone' to '{before}', or {START_ANEW}")));
        }
        zones.insert(scan.id.clone(), now.to_string());
    }
    progress.zones = Arc::new(zones);
    Ok(())
}

/// The first column that the scan converts between an instant and a wall-clock time.
fn zoned_column(server: &mut Server, scan: &Table, all: &[Listed]) -> Result<Option<String>> {
    for Listed { name, .. } in catalog::selected(scan, all) {
        let columns = catalog::columns(server, name)?;
        for (at, declared) in scan.columns.iter().enumerate() {
            let found = scan.position(at, columns.iter().map(|column| &*column.definition.name));
            if found.is_some_and(|at| columns[at].definition.description().kind.needs_zone(&declared.ty)) {
                return Ok(Some(format!("'{}' of '{name}'", declared.name)));
            }
        }
    }
    Ok(None)
}

/// The first second with another offset, in the week from `start`.
fn change_within(zone: ZoneId, start: i64) -> Option<i64> {
    let (mut before, mut after) =
        Some((start, start + WEEK)).filter(|week| zone.offset(week.0) != zone.offset(week.1))?;
    while before + 1 < after {
        let middle = before.midpoint(after);
        *if zone.offset(middle) == zone.offset(start) { &mut before } else { &mut after } = middle;
    }
    Some(after)
}

/// The session is in UTC.
fn offsets(server: &mut Server, instants: &[i64]) -> Result<Vec<i64>> {
    let offset = |instant: &i64| {
        format!(
            "TIMESTAMPDIFF(SECOND, FROM_UNIXTIME({instant}), CONVERT_TZ(FROM_UNIXTIME({instant}), '+00:00', @@GLOBAL.time_zone))"
        )
    };
    let mut all = Vec::new();
    for some in instants.chunks(500) {
        let rows = server
            .connection
            .query(&format!("SELECT {}", Vec::from_iter(some.iter().map(offset)).join(", ")))?;
        all.extend((0..some.len()).map(|at| rows.first().and_then(|row| row.parse(at)).unwrap_or(i64::MAX)));
    }
    Ok(all)
}
