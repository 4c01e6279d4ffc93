//! The quick way through usual records of JSON and CSV. It appends only values that are present and read, and leaves the
//! others to [`Builder::pad`](crate::columns::Builder::pad). At anything unusual it gives up, and the general decoder
//! reads the record again, so that one alone defines results and errors.

mod json;
mod search;
mod shape;
#[cfg(test)]
mod tests;
mod values;

pub use json::{General, Outline, Outlined, Quick};
pub use search::{CHUNK, bits_of, find};
pub use values::Scalars;
