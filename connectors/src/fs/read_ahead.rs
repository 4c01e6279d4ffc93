//! Turns many small reads of a remote file into few large requests.
//!
//! Each sequential run of reads (a text file has one, a Parquet row group one per column) has a window, which doubles with each request. A read
//! elsewhere starts a small window, so footers and pruned columns cost little.

use std::collections::VecDeque;
use std::io;

const WINDOW_BYTES_MIN: usize = 128 << 10;
const WINDOW_BYTES_MAX: usize = 8 << 20;
/// Total over all windows of a file.
const HELD_BYTES_MAX: usize = 64 << 20;

/// The cached ranges of one file, oldest first.
#[derive(Default)]
pub struct ReadAhead {
    windows: VecDeque<(u64, Vec<u8>)>,
}

impl ReadAhead {
    /// Reads at `offset` of a file of `length` bytes; `fetch(offset, count)` returns exactly `count` bytes of it.
    pub fn read_at(
        &mut self,
        buffer: &mut [u8],
        offset: u64,
        length: u64,
        fetch: impl FnOnce(u64, usize) -> io::Result<Vec<u8>>,
    ) -> io::Result<usize> {
        if offset >= length || buffer.is_empty() {
            return Ok(0);
        }
        let end = |(start, bytes): &(u64, Vec<u8>)| start + bytes.len() as u64;
        if let Some((start, bytes)) =
            self.windows.iter().rfind(|window| (window.0..end(window)).contains(&offset))
        {
            return io::Read::read(&mut &bytes[(offset - start) as usize..], buffer);
        }
        let continued = self.windows.iter().position(|window| end(window) == offset);
        let before = continued.and_then(|at| self.windows.remove(at)).map_or(0, |(_, bytes)| bytes.len());
        // A fair share, so that the columns of a wide file do not evict each other.
        let grown = (2 * before).min(HELD_BYTES_MAX / 2 / (self.windows.len() + 1));
        let count = grown.max(buffer.len()).clamp(WINDOW_BYTES_MIN, WINDOW_BYTES_MAX);
        let bytes = fetch(offset, (count as u64).min(length - offset) as usize)?;
        let read = io::Read::read(&mut &bytes[..], buffer);
        self.windows.push_back((offset, bytes));
        while self.windows.iter().map(|(_, bytes)| bytes.len()).sum::<usize>() > HELD_BYTES_MAX {
            self.windows.pop_front();
        }
        read
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interleaved_runs_get_their_bytes_with_few_requests() {
        let file: Vec<u8> = (0..6_000_000_u32).map(|at| (at % 251) as u8).collect();
        let (mut cache, mut requests) = (ReadAhead::default(), 0);
        let mut runs = [0..2_000_000, 2_000_000..4_000_000, 4_000_000..6_000_000];
        while runs.iter().any(|run| !run.is_empty()) {
            for run in runs.iter_mut().filter(|run| run.start < run.end) {
                let mut buffer = [0; 5_000];
                let fetch = |offset, count| {
                    requests += 1;
                    Ok(file[offset as usize..][..count].to_vec())
                };
                let count = cache.read_at(&mut buffer, run.start as u64, file.len() as u64, fetch).unwrap();
                assert!(count > 0 && buffer[..count] == file[run.start..][..count]);
                run.start += count;
            }
        }
        assert!(requests <= 15, "{requests}");
    }
}
