//! A pattern that is one class or a run of it, such as `[^0-9]` or `\s+`. Starting an engine for each match costs more than the scan.

use std::ops::Range;

use regex_syntax::hir::{Class, Hir, HirKind, Repetition};

pub(super) struct ClassPattern {
    bytes: [bool; 256],
    is_run: bool,
}

impl ClassPattern {
    /// The class must have all characters outside ASCII, or none.
    pub fn of(hir: &Hir) -> Option<Self> {
        let (kind, is_run) = match hir.kind() {
            HirKind::Repetition(Repetition { min: 1, max: None, greedy: true, sub }) => (sub.kind(), true),
            kind => (kind, false),
        };
        let HirKind::Class(Class::Unicode(class)) = kind else { return None };
        let mut bytes = [false; 256];
        for range in class.ranges() {
            (range.end().is_ascii() || range.start() <= '\u{80}' && range.end() == char::MAX).then_some(())?;
            bytes[range.start() as usize..=(range.end() as usize).min(255)].fill(true);
        }
        Some(ClassPattern { bytes, is_run })
    }

    /// The first match at or after `from`.
    #[inline]
    pub fn find(&self, text: &str, from: usize) -> Option<Range<usize>> {
        let has = |byte: &u8| self.bytes[usize::from(*byte)];
        let start = from + text.as_bytes()[from..].iter().position(has)?;
        let goes_on = |byte: &&u8| if self.is_run { has(byte) } else { **byte & 0xc0 == 0x80 };
        Some(start..start + 1 + text.as_bytes()[start + 1..].iter().take_while(goes_on).count())
    }
}
