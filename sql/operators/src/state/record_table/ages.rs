//! How the memory of a table is spread over ages. An age is the operator's count of touches since a row's last one.

const SAMPLES: usize = 256;

/// Samples by bytes, so that one large value weighs no more than its size.
pub struct Ages {
    samples: Vec<(u64, usize)>,
    sample_bytes: usize,
}

impl Ages {
    pub fn new(table_bytes: usize) -> Self {
        Ages { samples: Vec::new(), sample_bytes: table_bytes / SAMPLES }
    }

    #[inline]
    pub fn add(&mut self, age: u64, bytes: usize) {
        match self.samples.last_mut() {
            Some(last) if last.1 < self.sample_bytes => *last = (age, last.1 + bytes),
            _ => self.samples.push((age, bytes)),
        }
    }

    pub fn bytes(&self) -> usize {
        self.samples.iter().map(|(_, bytes)| bytes).sum()
    }

    /// The least age in the oldest of so many parts.
    pub fn oldest_part(mut self, parts: usize) -> Option<u64> {
        let (wanted, mut older) = (self.bytes() / parts, 0);
        self.samples.sort_unstable();
        self.samples.into_iter().rev().find_map(|(age, bytes)| {
            older += bytes;
            (older >= wanted).then_some(age)
        })
    }
}
