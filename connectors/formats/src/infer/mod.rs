//! Infers columns and options from samples of text and from the schemas of files. No I/O.
//!
//! What is ambiguous stays text. The formats' own readers then read the files.

mod csv;
mod header;
mod json;
mod schemas;
mod values;

use flott_schema::{Error, Result};

pub use csv::csv;
pub use json::{json, json_with_options};
pub use schemas::{arrow, avro};
pub use values::plain_type;

const COLUMNS_MAX: usize = 2000;
/// SQL's types may be nested 32 deep.
const DEPTH_MAX: usize = 30;

fn check_width(columns: usize) -> Result<()> {
    match columns {
        0 => Err(Error::bad_input("there is no record to infer columns from")),
        1..=COLUMNS_MAX => Ok(()),
        _ => Err(Error::bad_input(format!("there are more than {COLUMNS_MAX} columns"))
            .with_remedy("declare those that you need with CREATE TABLE")),
    }
}
