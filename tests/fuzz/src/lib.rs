//! The targets of `scripts/fuzz.sh`. Each must read or refuse any bytes, without a panic and in bounded time and memory.
//!
//! An input that has broken one goes to `found/TARGET`, where a test replays it.

mod binary;
mod formats;
mod sql;

pub struct Target {
    pub name: &'static str,
    /// Returns whether the input was accepted.
    pub read: fn(&[u8]) -> bool,
    /// Valid inputs to start from.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

pub const TARGETS: &[Target] = &[
    sql::SQL,
    formats::JSON,
    formats::CSV,
    formats::AVRO,
    binary::KAFKA,
    binary::PGOUTPUT,
    binary::FRAMES,
    binary::MANIFESTS,
];

/// A file of the workspace.
fn sample(path: &str) -> Vec<u8> {
    std::fs::read(format!("{}/../../{path}", env!("CARGO_MANIFEST_DIR"))).expect("the sample is checked in")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_accepted_and_findings_stay_fixed() {
        for Target { name, read, seeds } in TARGETS {
            for (number, seed) in seeds().iter().enumerate() {
                assert!(read(seed), "seed {number} of {name}");
            }
            for file in std::fs::read_dir(format!("{}/found/{name}", env!("CARGO_MANIFEST_DIR")))
                .into_iter()
                .flatten()
            {
                read(&std::fs::read(file.unwrap().path()).unwrap());
            }
        }
    }
}
