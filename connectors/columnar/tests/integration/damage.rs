//! Corrupt files, with changed or missing bytes. Reading must end promptly, with records or an error, and use
//! bounded memory.

use std::alloc::{GlobalAlloc, Layout, System};
use std::path::Path;
use std::rc::Rc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use flott_columnar::{OrcColumns, ParquetColumns};
use flott_dataflow::context::{OperatorContext, Settings, TaskContext};
use flott_dataflow::source::{Assignment, Source, SourceReader, SplitEnumerator};
use flott_schema::{ErrorKind, Result};

/// Memory limit for a file of a few kilobytes, however corrupt.
const MEMORY_MAX: usize = 1100 << 20;
const FILES_PER_SAMPLE: u64 = 300;

/// Tracks current and peak allocated bytes.
struct Counting;

static NOW: AtomicUsize = AtomicUsize::new(0);
static PEAK: AtomicUsize = AtomicUsize::new(0);

// SAFETY: delegates everything to the system allocator.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let now = NOW.fetch_add(layout.size(), Ordering::Relaxed) + layout.size();
        PEAK.fetch_max(now, Ordering::Relaxed);
        // SAFETY: the caller upholds the contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        NOW.fetch_sub(layout.size(), Ordering::Relaxed);
        // SAFETY: the caller upholds the contract.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn read<S: Source>(source: &S) -> Result<usize> {
    source.check()?;
    let task = TaskContext::new("job", "vertex", 0, 1, 128, Settings::default());
    let mut reader = source.reader(&OperatorContext::new(Rc::new(task), "operator", "uid"))?;
    let mut enumerator = source.enumerator(1)?;
    while let Assignment::Split(split) = enumerator.next_split(0)? {
        reader.add_split(split)?;
    }
    let mut cx = Context::from_waker(Waker::noop());
    let mut count = 0;
    loop {
        match reader.read(1000, &mut cx)? {
            Poll::Ready(Some(batch)) => count += batch.len(),
            Poll::Ready(None) => return Ok(count),
            Poll::Pending => {}
        }
    }
}

/// The xorshift64* generator.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        (self.0.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 33) as usize % bound
    }
}

fn damaged(whole: &[u8], random: &mut Random) -> Vec<u8> {
    let mut bytes = whole.to_vec();
    if random.below(8) == 0 {
        bytes.truncate(1 + random.below(whole.len() - 1));
    }
    for _ in 0..random.below(4) {
        // Favor the tail, which locates everything else.
        let reach = if random.below(2) == 0 { bytes.len() } else { bytes.len().min(2000) };
        let at = bytes.len() - 1 - random.below(reach);
        bytes[at] = match random.below(3) {
            0 => 0xff,
            1 => bytes[at] ^ (1 << random.below(8)),
            _ => random.below(256) as u8,
        };
    }
    bytes
}

#[test]
fn a_damaged_file_ends_in_an_error_or_in_records() {
    // It counts all allocations, and silences the panics that the readers catch.
    #[expect(clippy::redundant_closure, reason = "it names the test")]
    flott_testing::alone(|| read_damaged_files());
}

fn read_damaged_files() {
    std::panic::set_hook(Box::new(|_| {}));
    let samples = Path::new(flott_testing::crate_folder()).join("testdata");
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("file");
    let names = [
        "pyarrow.parquet",
        "spark.parquet",
        "duckdb.parquet",
        "uncompressed.orc",
        "zlib.orc",
        "snappy.orc",
        "zstd.orc",
        "lz4.orc",
    ];
    let (mut refused, mut read_whole) = (0, 0);
    for name in names {
        let whole = std::fs::read(samples.join(name)).unwrap();
        for seed in 1..=FILES_PER_SAMPLE {
            std::fs::write(&path, damaged(&whole, &mut Random(seed))).unwrap();
            PEAK.store(NOW.load(Ordering::Relaxed), Ordering::Relaxed);
            let start = Instant::now();
            let outcome = if name.ends_with(".orc") {
                read(&OrcColumns::new(&path))
            } else {
                read(&ParquetColumns::new(&path))
            };
            match outcome {
                Ok(_) => read_whole += 1,
                Err(error) => {
                    refused += 1;
                    assert!(
                        matches!(error.kind(), ErrorKind::BadInput | ErrorKind::Io),
                        "{name}, seed {seed}: {error:?}"
                    );
                }
            }
            assert!(start.elapsed() < Duration::from_secs(10), "{name}, seed {seed}: {:?}", start.elapsed());
            let peak = PEAK.load(Ordering::Relaxed);
            assert!(peak < MEMORY_MAX, "{name}, seed {seed}: {} MiB", peak >> 20);
        }
    }
    assert!(refused > 200 && read_whole > 200, "{refused} refused, {read_whole} read");
}
