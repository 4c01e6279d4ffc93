//! `flott apply`: makes the named jobs of a cluster equal to a folder of scripts.
//!
//! * `scripts`: the folder's scripts, their names and digests; `plan`: what to do for each; `command`: the command line

mod command;
mod plan;
mod scripts;

pub use command::{command, main};
