//! Samples the call stacks of tasks for a flame graph.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use flott_schema::Result;
use flott_schema::stats::SampledStack;

use crate::metrics::{TaskMetrics, Wait};
use crate::stacks::capture::{Capture, HANDLER};

const SAMPLING: Duration = Duration::from_secs(2);
/// Not a multiple of the pump's quantum, to avoid sampling in lockstep with it.
const PAUSE: Duration = Duration::from_micros(7_300);
/// Frames from here outwards are the same for all tasks.
const ROOT: &str = "run_quantum";
const NAME_BYTES_MAX: usize = 256;

/// Blocks for two seconds, plus the time to read the program's symbols.
pub fn sample(tasks: &[Arc<TaskMetrics>]) -> Result<Vec<SampledStack>> {
    let capture = Capture::install()?;
    let mut captured = Vec::new();
    let mut counts: BTreeMap<(Vec<String>, bool), u32> = BTreeMap::new();
    let begun = Instant::now();
    while begun.elapsed() < SAMPLING {
        for task in tasks {
            if let Some(stack) = capture.stack_of(&task.running) {
                captured.push(stack);
                continue;
            }
            let wait = match task.waits_for() {
                Some(Wait::Idle) => "(idle)",
                Some(Wait::Backpressured | Wait::Blocked) => "(back-pressured)",
                None => "(waiting for the slot's thread)",
            };
            *counts.entry((vec![wait.into()], false)).or_default() += 1;
        }
        std::thread::sleep(PAUSE);
    }
    let mut names = HashMap::new();
    for (addresses, on_cpu) in captured {
        let frames =
            addresses.iter().flat_map(|at| names.entry(*at).or_insert_with(|| functions_at(*at)).clone());
        *counts.entry((of_task(frames.collect()), on_cpu)).or_default() += 1;
    }
    // Parsed debug information is large, and counts against the job's memory.
    backtrace::clear_symbol_cache();
    Ok(counts.into_iter().map(|((frames, on_cpu), count)| SampledStack { frames, on_cpu, count }).collect())
}

/// The functions at an address: several if calls were inlined, innermost first.
fn functions_at(address: usize) -> Vec<String> {
    let mut names = Vec::new();
    backtrace::resolve(std::ptr::without_provenance_mut(address), |symbol| {
        let Some(name) = symbol.name().map(|name| format!("{name:#}")) else { return };
        // Line tables have no path for an inlined function; use its file name as the module.
        let is_bare = name.split('<').next().is_some_and(|front| !front.is_empty() && !front.contains("::"));
        names.push(match symbol.filename().and_then(|file| file.file_stem()).filter(|_| is_bare) {
            Some(module) => format!("{}::{name}", module.display()),
            None => name,
        });
    });
    names.iter_mut().for_each(|name| name.truncate(name.floor_char_boundary(NAME_BYTES_MAX)));
    if names.is_empty() { vec!["(no symbol)".into()] } else { names }
}

/// Cuts off the signal handler and the runtime, and puts the outermost frame first.
fn of_task(frames: Vec<String>) -> Vec<String> {
    let start = frames.iter().rposition(|name| name.ends_with(HANDLER)).map_or(0, |at| at + 2);
    let mut own: Vec<String> =
        frames.into_iter().skip(start).take_while(|name| !name.ends_with(ROOT)).collect();
    own.reverse();
    own
}
