//! Runs a job of `benches/sql/streams.py` as a circuit with one worker: `flott-circuits JOB FOLDER STEP [rows]`.
//!
//! A transaction takes STEP changes. With `rows`, the final table is printed as CSV.

mod circuits;
mod input;

use std::collections::HashMap;
use std::error::Error;
use std::path::Path;

use dbsp::{IndexedZSetReader, Runtime, ZWeight};

use crate::circuits::Job;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn run<J: Job>(folder: &Path, step: usize, prints: bool) -> Result<()> {
    let (mut circuit, (job, output)) = Runtime::init_circuit(1, |circuit| {
        let (job, rows) = J::build(circuit);
        Ok((job, rows.accumulate_output()))
    })?;
    let mut table = HashMap::<String, ZWeight>::new();
    job.feed(folder, step, &mut || {
        circuit.transaction()?;
        let changes = output.concat();
        if prints {
            for (row, (), weight) in changes.iter() {
                *table.entry(J::show(&row)).or_default() += weight;
            }
        }
        Ok(())
    })?;
    for (row, copies) in table {
        (0..usize::try_from(copies)?).for_each(|_| println!("{row}"));
    }
    // Freeing the state is no part of the job.
    std::process::exit(0)
}

fn main() -> Result<()> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [job, folder, step, more @ ..] = &arguments[..] else {
        return Err("usage: flott-circuits JOB FOLDER STEP [rows]".into());
    };
    let run = match job.as_str() {
        "joins" => run::<circuits::Joins>,
        "status" => run::<circuits::Status>,
        "leaders" => run::<circuits::Leaders>,
        _ => return Err(format!("no job is named '{job}'; there are joins, status and leaders").into()),
    };
    run(Path::new(folder), step.parse()?, more == ["rows"])
}
