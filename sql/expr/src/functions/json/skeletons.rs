//! Reads documents that differ from an earlier one only in their scalars. A *skeleton* is all the text between those.
//!
//! Skeletons form a trie. A document that follows one to its end is valid, and a path leads to the same place in it.

use super::document::{Index, Value, scalar_end};
use super::path::Path;

/// The memory of all skeletons, and the largest document that gets one.
const BYTES_MAX: usize = 4 << 20;
const DOCUMENT_BYTES_MAX: usize = 16 << 10;
/// Steps that are tried at one place.
const CHOICES_MAX: usize = 12;
const NONE: u32 = u32::MAX;

/// Where a scalar is in its document, with its quotes.
pub(super) type Span = [u32; 2];

/// The text before a scalar, or after the last one.
struct Step {
    /// The start of `text`, and its bits among 16 bytes.
    head: u128,
    mask: u128,
    text: Box<[u8]>,
    is_last: bool,
    /// The first choice after the scalar. For a last step, the number of its skeleton.
    next: u32,
    /// The next choice at its own place.
    other: u32,
}

impl Step {
    fn new(text: &[u8], is_last: bool) -> Self {
        let head = u128::from_le_bytes(std::array::from_fn(|at| text.get(at).copied().unwrap_or(0)));
        let mask = !u128::MAX.unbounded_shl(8 * text.len() as u32);
        Step { head, mask, text: text.into(), is_last, next: NONE, other: NONE }
    }

    #[inline(always)]
    fn begins(&self, rest: &[u8]) -> bool {
        match rest.first_chunk() {
            Some(head) if u128::from_le_bytes(*head) & self.mask != self.head => false,
            Some(head) if self.text.len() <= head.len() => true,
            _ => rest.starts_with(&self.text),
        }
    }
}

/// The first document with a skeleton.
struct Sample {
    text: String,
    index: Index,
    scalars: Vec<Span>,
}

#[derive(Default)]
pub(super) struct Skeletons {
    steps: Vec<Step>,
    samples: Vec<Sample>,
    bytes: usize,
}

impl Skeletons {
    /// Appends the scalars of a document, and returns the number of its skeleton. Without one, it may have appended some.
    #[inline(never)]
    pub fn read(&self, text: &[u8], scalars: &mut Vec<Span>) -> Option<u32> {
        let (mut at, mut next) = (0, 0);
        loop {
            let step = self.steps.get(next as usize)?;
            let start = at + step.text.len();
            next = step.other;
            if !step.begins(text.get(at..)?) {
                continue;
            } else if step.is_last {
                if start == text.len() {
                    return Some(step.next);
                }
            } else if let Some(end) = scalar_end(text, start) {
                scalars.push([start as u32, end as u32]);
                (at, next) = (end, step.next);
            }
        }
    }

    /// Adds the skeleton of a valid document, if there is room.
    pub fn learn(&mut self, text: &str, root: Value<'_>) {
        if self.bytes > BYTES_MAX || text.len() > DOCUMENT_BYTES_MAX || root.is_scalar() || root.is_followed()
        {
            return;
        }
        let scalars = Vec::from_iter(root.scalars().map(Value::span));
        let (mut before, mut at) = (None, 0);
        for (number, [start, end]) in scalars.iter().chain([&[text.len() as u32; 2]]).enumerate() {
            before = self.step(before, &text.as_bytes()[at..*start as usize], number == scalars.len());
            at = *end as usize;
            if before.is_none() {
                return;
            }
        }
        if let Some(last) = before.map(|last| &mut self.steps[last]).filter(|last| last.next == NONE) {
            let mut index = Index::default();
            index.read(text);
            self.bytes += size_of::<Sample>() + text.len() + index.bytes() + size_of_val(&scalars[..]);
            last.next = self.samples.len() as u32;
            self.samples.push(Sample { text: text.into(), index, scalars });
        }
    }

    /// Finds or adds a step after another one, or at the start.
    fn step(&mut self, before: Option<usize>, text: &[u8], is_last: bool) -> Option<usize> {
        let (mut next, mut tried) = (before.map_or(0, |before| self.steps[before].next) as usize, None);
        for _ in 0..CHOICES_MAX {
            match self.steps.get(next) {
                Some(step) if *step.text == *text && step.is_last == is_last => return Some(next),
                Some(step) => (tried, next) = (Some(next), step.other as usize),
                None => {
                    let new = self.steps.len();
                    match (tried, before) {
                        (Some(tried), _) => self.steps[tried].other = new as u32,
                        (None, Some(before)) => self.steps[before].next = new as u32,
                        (None, None) => {}
                    }
                    self.bytes += size_of::<Step>() + text.len();
                    self.steps.push(Step::new(text, is_last));
                    return Some(new);
                }
            }
        }
        None
    }

    /// To which of a skeleton's scalars a simple path leads.
    #[inline(never)]
    pub fn place(&self, skeleton: u32, path: &Path) -> Option<u16> {
        let Sample { text, index, scalars } = &self.samples[skeleton as usize];
        scalars.binary_search(&path.follow(index.first(text))?.span()).ok()?.try_into().ok()
    }
}
