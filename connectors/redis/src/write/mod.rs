//! The sink. `encode` makes the commands of a row, and `expiry` those of its key's lifetime.

mod encode;
mod expiry;
mod owners;
mod plan;
mod send;

pub use plan::RedisWrite;
