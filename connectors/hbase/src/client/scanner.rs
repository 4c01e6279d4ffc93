//! Scans, region by region. The server cuts wide rows into pieces, which are joined here.

use std::borrow::Cow;

use flott_schema::{Error, Result};

use super::cell::{row_of, take};
use super::messages::{RegionSpecifier, Scan, ScanRequest, ScanResponse};
use super::regions::Region;
use super::{Client, Fault};

/// An answer ends with the cell that passes this size.
const ANSWER_BYTES: u64 = 2 << 20;
const ROW_BYTES_MAX: usize = 512 << 20;

/// Takes the whole rows of one answer, each as a cell block, and says whether to go on. There may be none.
type Take<'a> = dyn FnMut(&[&[u8]]) -> Result<bool> + 'a;

impl Client {
    /// Reads from `scan.start` to `scan.stop`, whichever regions lie between.
    pub fn scan(&mut self, mut scan: Scan, rows_per_call: u32, take: &mut Take<'_>) -> Result<()> {
        loop {
            let region = self.locate(&scan.start)?;
            let is_last = region.end.is_empty() || !scan.stop.is_empty() && scan.stop <= region.end;
            if !self.scan_region(&region, scan.clone(), rows_per_call, take)? || is_last {
                return Ok(());
            }
            scan.start.clone_from(&region.end);
        }
    }

    /// False if `take` has ended it.
    pub(super) fn scan_region(
        &mut self,
        region: &Region,
        scan: Scan,
        rows: u32,
        take: &mut Take<'_>,
    ) -> Result<bool> {
        let mut request = ScanRequest {
            region: Some(RegionSpecifier::named(&region.name)),
            scan: Some(Scan { answer_bytes: ANSWER_BYTES, ..scan }),
            rows,
            sequence: Some(0),
            takes_partials: true,
            takes_heartbeats: true,
            ..ScanRequest::default()
        };
        let mut joiner = Joiner::default();
        loop {
            let answer = self.call::<ScanResponse>(region, "Scan", &request)?;
            let ScanResponse { scanner, has_more, has_more_in_region, .. } = answer.message;
            (request.region, request.scan, request.scanner) = (None, None, request.scanner.or(scanner));
            request.sequence = request.sequence.map(|sequence| sequence + 1);
            // The server then closes the scanner itself.
            let has_ended = has_more == Some(false) || has_more_in_region == Some(false);
            let whole = joiner.join(&answer.message, answer.cells(), has_ended);
            let whole = whole.ok_or_else(|| Fault::malformed(&region.server).error())?;
            let goes_on = if joiner.pieces.len() > ROW_BYTES_MAX {
                Err(Error::configuration(format!("{} has a row of over 512 MiB", self.table.describe()))
                    .with_remedy("declare fewer columns"))
            } else {
                take(&Vec::from_iter(whole.iter().map(|row| &row[..])))
            };
            if has_ended {
                return goes_on;
            }
            if !matches!(goes_on, Ok(true)) {
                // If this fails, the scanner's lease expires.
                let _ = self.call::<()>(
                    region,
                    "Scan",
                    &ScanRequest { rows: 0, closes: true, sequence: None, ..request },
                );
                return goes_on;
            }
        }
    }
}

#[derive(Default)]
struct Joiner {
    /// Of a row that may have more.
    pieces: Vec<u8>,
}

impl Joiner {
    /// The rows that an answer completes. A piece that is marked as partial may well be its row's last.
    fn join<'a>(
        &mut self,
        answer: &ScanResponse,
        mut block: &'a [u8],
        has_ended: bool,
    ) -> Option<Vec<Cow<'a, [u8]>>> {
        let mut whole = Vec::with_capacity(answer.cells_per_row.len());
        for (at, count) in answer.cells_per_row.iter().enumerate().filter(|(_, count)| **count > 0) {
            let (piece, is_partial) = (take(&mut block, *count)?, answer.is_partial.get(at) == Some(&true));
            if !self.pieces.is_empty() && row_of(&self.pieces) != row_of(piece) {
                whole.extend(self.finish());
            }
            if self.pieces.is_empty() && !is_partial {
                whole.push(piece.into());
            } else {
                self.pieces.extend_from_slice(piece);
                whole.extend(if is_partial { None } else { self.finish() });
            }
        }
        whole.extend(if has_ended { self.finish() } else { None });
        Some(whole)
    }

    fn finish(&mut self) -> Option<Cow<'static, [u8]>> {
        (!self.pieces.is_empty()).then(|| std::mem::take(&mut self.pieces).into())
    }
}

#[cfg(test)]
mod tests {
    use super::super::cell::{Kind, cells, column, write};
    use super::*;

    #[test]
    fn a_row_is_whole_at_its_last_piece_at_the_next_row_or_at_the_end() {
        let mut joiner = Joiner::default();
        let mut join = |pieces: &[(&str, bool)], has_ended| {
            let (mut block, mut answer) = (Vec::new(), ScanResponse::default());
            for (row, is_partial) in pieces {
                write(&mut block, row.as_bytes(), &column("f", "q"), 1, Kind::Put, |_| ());
                answer.cells_per_row.push(1);
                answer.is_partial.push(*is_partial);
            }
            let rows = joiner.join(&answer, &block, has_ended).unwrap();
            Vec::from_iter(
                rows.iter().map(|row| String::from_iter(cells(row).map(|cell| cell.row[0] as char))),
            )
            .join(" ")
        };
        assert_eq!(join(&[("a", false), ("b", true)], false), "a");
        assert_eq!(join(&[], false), "");
        assert_eq!(join(&[("b", false), ("c", true)], false), "bb");
        assert_eq!(join(&[("d", true)], false), "c");
        assert_eq!(join(&[], true), "d");
    }
}
