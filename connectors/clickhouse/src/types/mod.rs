//! ClickHouse's types (`kind`, `number`), and their values in RowBinary: `encode` writes them, `input` finds their
//! ends, `decode` reads them, and `literal` spells them in SQL.

mod decode;
mod encode;
mod input;
mod kind;
mod literal;
mod number;
#[cfg(test)]
mod tests;

pub use decode::decode;
pub use encode::{DAY_SECONDS, Encoder, instant, offsets, put_string, put_zero};
pub use input::Input;
pub use kind::{Kind, Zones};
pub use literal::literal;
pub use number::Number;
