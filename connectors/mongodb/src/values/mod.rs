//! Between BSON and columns. Nothing here does I/O.

mod decimal;
mod decode;
mod encode;
mod json;
mod order;
#[cfg(test)]
mod tests;

pub use decimal::to_decimal128;
pub use decode::{Decoder, Dialect};
pub use encode::{Encoder, Out, check_types, object_id, unwrapped};
pub use json::{relaxed, shown};
pub use order::compare;
#[cfg(test)]
pub use tests::seeded;
