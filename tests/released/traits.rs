//! Properties of released types that a private field or a hidden item can take away. The step `api` checks all types.

use std::panic::{RefUnwindSafe, UnwindSafe};

use flott_connector_base::write::Writer;
use flott_connectors::bad_record::Undecodable;
use flott_connectors::files::{Decoded, FileReader, Line, LineDecoder};

struct Lengths;

impl LineDecoder for Lengths {
    type Record = usize;

    fn decode(&mut self, line: Line<'_>) -> Result<Decoded<usize>, Undecodable> {
        Ok(Decoded::Record(line.bytes.len()))
    }
}

const fn crosses_threads<T: Send + Sync>() {}
const fn crosses_panics<T: UnwindSafe + RefUnwindSafe + Unpin>() {}

const _: () = {
    crosses_threads::<FileReader<Lengths>>();
    crosses_threads::<Writer>();
    crosses_panics::<Writer>();
};

#[test]
fn a_line_decoder_may_be_boxed() {
    let mut decoder: Box<dyn LineDecoder<Record = usize>> = Box::new(Lengths);
    assert!(matches!(decoder.decode(Line { bytes: b"abc", terminator: b"\n" }), Ok(Decoded::Record(3))));
}
