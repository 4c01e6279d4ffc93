//! The program `flott-sql`, as users run it.

#[path = "shell/cluster.rs"]
mod cluster;
#[path = "../../tests/cluster_support/mod.rs"]
mod cluster_support;
#[path = "shell/process.rs"]
mod process;
#[path = "shell/prompt.rs"]
mod prompt;
#[path = "shell/scripts.rs"]
mod scripts;
