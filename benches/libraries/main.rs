//! Flott's Avro, JSON, dynamic Protobuf, Parquet decoder and matcher of groups beside the crates that could replace them.
//! `docs/libraries.md` has the results.
//!
//! `cargo bench -p flott-benches --features libraries --bench libraries -- [avro|groups|json|manifests|protobuf|parquet|behaviour]`

mod avro;
mod behaviour;
mod groups;
mod json;
mod manifests;
mod measure;
mod orders;
mod protobuf;
mod scans;

#[global_allocator]
static ALLOCATOR: flott::MiMalloc = flott::MiMalloc;

fn main() -> Result<(), String> {
    let parts: [(&str, fn()); 7] = [
        ("avro", avro::run),
        ("groups", groups::run),
        ("json", json::run),
        ("manifests", manifests::run),
        ("protobuf", protobuf::run),
        ("parquet", scans::run),
        ("behaviour", behaviour::run),
    ];
    let names = parts.map(|part| part.0);
    let chosen: Vec<String> = std::env::args().skip(1).filter(|word| word != "--bench").collect();
    if let Some(unknown) = chosen.iter().find(|word| !names.contains(&word.as_str())) {
        return Err(format!("'{unknown}' is not one of: {}", names.join(", ")));
    }
    println!("work | Flott, ns of CPU per record | crate | its ns | ratio (lowest to highest round)");
    for (name, run) in parts {
        if chosen.is_empty() || chosen.iter().any(|word| word == name) {
            run();
        }
    }
    Ok(())
}
