//! Merges small files before they appear: `plan` chooses which, and `merge` does it exactly once.

mod merge;
mod plan;

pub use merge::Merger;
pub use plan::{Compaction, Rule, Written, groups};
