//! The simulated time, and what happened at it.

use std::fmt::Display;
use std::sync::LazyLock;

use tokio::time::Instant;

static BEGAN: LazyLock<Instant> = LazyLock::new(Instant::now);

pub fn elapsed_ms() -> u64 {
    BEGAN.elapsed().as_millis() as u64
}

pub fn note(what: impl Display) {
    println!("{:>7} {what}", elapsed_ms());
}

/// Stamps the logs of the simulated processes.
pub fn stamp(writer: &mut tracing_subscriber::fmt::format::Writer<'_>) -> std::fmt::Result {
    write!(writer, "{:>7}", elapsed_ms())
}
