//! `flott sql`, as users run it.

mod cluster;
mod event_time;
mod files;
mod functions;
mod older_scripts;
mod prompt;
mod scripts;
mod state_folder;
mod table_api;

fn sql(arguments: &[&str]) -> std::process::Command {
    crate::process::flott(&[&["sql"], arguments].concat())
}
