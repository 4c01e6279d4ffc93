//! PostgreSQL's values in Flott's columns, for scans and for the log.
//!
//! `binary` and `text` read the two forms of a value, and `fit` puts what they read into the declared type. So both forms
//! give the same values. `encode` writes the text form, and `packed` the binary one.

mod arrays;
mod binary;
mod decoder;
pub mod encode;
mod fit;
mod kind;
pub(crate) mod packed;
#[cfg(test)]
mod tests;
mod text;

pub use binary::copy_row;
pub use decoder::{Decoder, text_form};
pub use kind::Kind;
