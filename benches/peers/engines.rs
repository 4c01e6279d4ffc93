//! The list of engines.

use crate::engine::Engine;

/// All measured engines. A new engine module needs one entry here and a `mod` line in `main.rs`.
static ENGINES: &[&[Engine]] =
    &[crate::flott::ENGINES, crate::hand::ENGINES, crate::renoir::ENGINES, crate::timely::ENGINES];

pub fn engines() -> impl Iterator<Item = &'static Engine> {
    ENGINES.iter().copied().flatten()
}
