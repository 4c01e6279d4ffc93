//! The program behind `flott sql`.

#[global_allocator]
static ALLOCATOR: flott::MiMalloc = flott::MiMalloc;

fn main() -> std::process::ExitCode {
    flott::internal::start_small();
    // SAFETY: no thread has been started yet.
    unsafe { flott_sql::shell::main() }
}
