//! JSON lines for sinks.

use serde::Serialize;

use flott_schema::{Error, Result};

use crate::file_sink::Encoder;
use crate::leaves::{Changed, Leaves};

/// One JSON value per line. JSON has no NaN or infinities, so they are written as the strings `"NaN"`,
/// `"Infinity"` and `"-Infinity"`, which [`JsonLines`](super::JsonLines) reads back as numbers.
#[derive(Clone, Copy, Debug, Default)]
pub struct JsonEncoder;

/// Writes non-finite numbers as strings.
#[derive(Clone, Copy)]
struct AllNumbers;

impl Leaves for AllNumbers {
    #[inline]
    fn float(self, value: f64) -> Option<&'static str> {
        if value.is_finite() {
            return None;
        }
        Some(match (value.is_nan(), value > 0.0) {
            (true, _) => "NaN",
            (false, true) => "Infinity",
            (false, false) => "-Infinity",
        })
    }
}

impl<T: Serialize> Encoder<T> for JsonEncoder {
    fn encode(&mut self, records: &[T], _first_of_file: bool, bytes: &mut Vec<u8>) -> Result<()> {
        for record in records {
            if !super::quick::write(record, bytes) {
                serde_json::to_writer(&mut *bytes, &Changed(record, AllNumbers)).map_err(|error| {
                    Error::user(format!(
                        "a {} cannot be written as JSON: {error}",
                        std::any::type_name::<T>()
                    ))
                })?;
            }
            bytes.push(b'\n');
        }
        Ok(())
    }
}
