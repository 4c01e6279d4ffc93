//! Internal to Flott: only what the offered crates re-export is stable.
//!
//! Fault injection: points on the snapshot path where a test can kill the process or fail a write.
//!
//! * [`point`], [`write`], [`halves`]: the hooks placed in the code
//! * `plan`: parses `FLOTT_FAULTS` and decides the action at a point; pure
//! * `strike`: finds this process's role, injects faults and writes markers
//!
//! Callers: every room. Not allowed here: fault injection in a build for users. So
//! everything is behind `debug_assertions`, and points are no-ops in release builds. A feature would do the
//! same, but would recompile the whole engine between a test and a run. The crate depends on nothing in
//! Flott, so that every room may call it.

#[cfg(any(test, debug_assertions))]
mod plan;
#[cfg(debug_assertions)]
mod strike;

/// The environment variable that holds the plan, see `plan`. If it is unset, no faults are injected.
pub const VARIABLE: &str = "FLOTT_FAULTS";

/// A point at which the process may be killed or delayed.
#[inline]
pub fn point(name: &'static str) {
    // An infallible step ignores injected errors.
    let _ = write(name);
}

/// A point at a write, which may also fail with the error that the plan specifies.
#[inline]
pub fn write(name: &'static str) -> std::io::Result<()> {
    #[cfg(debug_assertions)]
    return strike::at(name);
    #[cfg(not(debug_assertions))]
    {
        let _ = name;
        Ok(())
    }
}

/// Splits bytes into two writes with a point between them. In builds without fault injection the first part
/// has all bytes.
#[inline]
pub fn halves(bytes: &[u8]) -> (&[u8], &[u8]) {
    let first = if cfg!(debug_assertions) { bytes.len() / 2 } else { bytes.len() };
    bytes.split_at(first)
}
