//! Cuts a result into rows.
//!
//! A server that fails after its status appends the error to the rows, where RowBinary would read it as values. So each
//! row begins with a zero, and the last bytes are held back until the answer has ended in order.

use std::io::Read;
use std::ops::Range;

use flott_connector_base::net::lost;
use flott_connector_base::retry::transient;
use flott_schema::{Error, Result};

use super::Fault;
use crate::types::{Input, Kind, Zones};

/// Longer than the text of an error.
const HELD_BACK_BYTES: usize = 64 << 10;
const READ_BYTES: usize = 128 << 10;
const ROW_BYTES_MAX: usize = 256 << 20;

/// The expression that each row must begin with.
pub const MARK: &str = "toUInt8(0)";

pub struct Answer<R> {
    body: R,
    what: String,
    /// Those of a row, without its mark.
    kinds: Vec<Kind>,
    /// Set while names and types are still to come.
    header: Option<Zones>,
    bytes: Vec<u8>,
    at: usize,
    has_ended: bool,
}

impl<R: Read> Answer<R> {
    pub fn new(body: R, what: &str, kinds: Vec<Kind>, header: Option<Zones>) -> Self {
        Answer { body, what: what.into(), kinds, header, bytes: Vec::new(), at: 0, has_ended: false }
    }

    pub fn next_row(&mut self) -> Result<Option<&[u8]>> {
        loop {
            let end = self.bytes.len().saturating_sub(if self.has_ended { 0 } else { HELD_BACK_BYTES });
            if self.header.is_none()
                && let Some(row) = self.row(self.at..end)?
            {
                self.at = row.end;
                return Ok(Some(&self.bytes[row]));
            }
            if self.has_ended {
                return Ok(None);
            }
            self.fill()?;
        }
    }

    /// The first row in this range, if it is complete.
    fn row(&self, range: Range<usize>) -> Result<Option<Range<usize>>> {
        let Some([mark, row @ ..]) = self.bytes.get(range.clone()) else { return Ok(None) };
        if *mark != 0 {
            return Err(self.failure(range.start));
        }
        let mut input = Input(row);
        let is_complete = self.kinds.iter().all(|kind| input.value(kind).is_some());
        Ok(is_complete.then(|| range.start + 1..range.end - input.0.len()))
    }

    fn fill(&mut self) -> Result<()> {
        self.bytes.drain(..std::mem::take(&mut self.at));
        if self.bytes.len() > ROW_BYTES_MAX {
            let (what, most) = (&self.what, ROW_BYTES_MAX >> 20);
            return Err(Error::configuration(format!("{what} has a row of over {most} MB"))
                .with_remedy("select fewer columns"));
        }
        // Doubling keeps the search for the end of a large row linear.
        let wanted = READ_BYTES.max(self.bytes.len());
        match self.body.by_ref().take(wanted as u64).read_to_end(&mut self.bytes) {
            Ok(read) => self.has_ended = read < wanted,
            Err(error) => {
                let fault = Fault::within(&self.bytes[self.bytes.len().saturating_sub(HELD_BACK_BYTES)..]);
                return Err(fault.map_or_else(|| lost(&self.what, &error), |fault| fault.error(&self.what)));
            }
        }
        self.read_header()?;
        let mut at = self.at;
        while self.has_ended && at < self.bytes.len() {
            at = self.row(at..self.bytes.len())?.ok_or_else(|| self.failure(at))?.end;
        }
        Ok(())
    }

    fn read_header(&mut self) -> Result<()> {
        let Some(zones) = self.header else { return Ok(()) };
        let (mut input, count) = (Input(&self.bytes), self.kinds.len() + 1);
        let is_header = input.length() == Some(count);
        let texts = (0..2 * count).map(|_| input.string().filter(|_| is_header)).collect::<Option<Vec<_>>>();
        let Some(texts) = texts else { return if self.has_ended { Err(self.failure(0)) } else { Ok(()) } };
        let kinds = texts[count + 1..].iter().map(|name| Kind::parse(&String::from_utf8_lossy(name), zones));
        if !kinds.zip(&self.kinds).all(|(found, wanted)| found.as_ref() == Some(wanted)) {
            return Err(transient(format!("{}: the types of its columns have changed", self.what)));
        }
        (self.at, self.header) = (self.bytes.len() - input.0.len(), None);
        Ok(())
    }

    #[cold]
    fn failure(&self, at: usize) -> Error {
        // A cut row may have swallowed the start of the error.
        let fault = Fault::within(&self.bytes[at..]).or_else(|| Fault::within(&self.bytes));
        let foreign =
            || format!("{}: the answer is cut off, or not that of ClickHouse; check 'url'", self.what);
        fault.map_or_else(|| transient(foreign()), |fault| fault.error(&self.what))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const ERROR: &[u8] = b"\r\n__exception__\r\nCode: 395. DB::Exception: thrown\n";

    struct Cut;

    impl Read for Cut {
        fn read(&mut self, _: &mut [u8]) -> std::io::Result<usize> {
            Err(std::io::ErrorKind::UnexpectedEof.into())
        }
    }

    fn rows(body: impl Read, header: Option<Zones>) -> (Vec<Vec<u8>>, Result<()>) {
        let (mut answer, mut rows) =
            (Answer::new(body, "t", vec![Kind::Date, Kind::String], header), Vec::new());
        loop {
            match answer.next_row() {
                Ok(Some(row)) => rows.push(row.to_vec()),
                end => return (rows, end.map(drop)),
            }
        }
    }

    #[test]
    fn no_part_of_an_error_becomes_a_row_wherever_it_begins() {
        let (row, all) = (b"\x01\x02\x03abc", b"\0\x01\x02\x03abc".repeat(30_000));
        assert!(matches!(rows(&*all, None), (rows, Ok(())) if rows.len() == 30_000));
        for end in (0..8).chain(READ_BYTES - 8..READ_BYTES).chain(all.len() - 8..=all.len()) {
            let body = [&all[..end], ERROR].concat();
            for (rows, end) in [rows(&*body, None), rows(body.chain(Cut), None)] {
                assert!(rows.iter().all(|found| found == row));
                assert!(end.unwrap_err().message().contains("Code: 395"));
            }
        }
    }

    #[test]
    fn a_header_with_other_types_is_refused() {
        let body = |ty: &str| format!("\x03\x01m\x01a\x01b\x05UInt8\x04{ty}\x06String\0\x01\x02\0");
        assert_eq!(rows(body("Date").as_bytes(), Some(Zones::UTC)).0, [[1, 2, 0]]);
        assert!(rows(body("Int8").as_bytes(), Some(Zones::UTC)).1.unwrap_err().message().contains("changed"));
    }

    proptest! {
        #[test]
        fn no_answer_panics(body in prop::collection::vec(prop_oneof![0..4u8, any::<u8>()], 0..64), has_header: bool) {
            _ = rows(&*body, has_header.then_some(Zones::UTC));
        }
    }
}
