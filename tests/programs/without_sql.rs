//! The `flott` command without SQL and its connectors. It has a third of the size, for a test that ships it through TLS in Java.

fn main() -> std::process::ExitCode {
    // SAFETY: no thread has been started yet.
    unsafe { flott::commands::main(clap::Command::new("sql")) }
}
