//! Finds the texts that contain a part, as a suffix array does. Each suffix of a text is a point, and a part is the range of
//! the suffixes that start with it.
//!
//! The start of a text and its reversed end are points too, behind a byte that no UTF-8 has. URLs start and end alike, so
//! longer starts and ends are hashed.

use std::ops::BitOr;

use flott_dataflow::key::stable_hash;

/// So many bytes make a point.
const BYTES: usize = 15;
pub const POINT_BITS: usize = 8 * BYTES;
const HASHED_BYTES: [usize; 5] = [16, 20, 24, 32, 48];
/// The first bytes of the points of starts and ends. Those of their hashes are one more.
const START: u8 = 0xfa;
const END: u8 = 0xfc;

/// What a text must do with a value of the other side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextTest {
    Contains,
    EndsWith,
    /// Without an escape character.
    Like,
}

/// Where in a text parts are sought. A text needs only the points of those places.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Anchors {
    start: bool,
    end: bool,
    /// This takes a point for each character.
    pub inside: bool,
}

impl Anchors {
    const NONE: Anchors = Anchors { start: false, end: false, inside: false };
    pub const START: Anchors = Anchors { start: true, ..Anchors::NONE };
    pub const ALL: Anchors = Anchors { start: true, end: true, inside: true };
}

impl BitOr for Anchors {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Anchors {
            start: self.start | other.start,
            end: self.end | other.end,
            inside: self.inside | other.inside,
        }
    }
}

fn prepended(byte: u8, point: i128) -> i128 {
    i128::from(byte) << (POINT_BITS - 8) | point >> 8
}

fn starting_with(bytes: impl Iterator<Item = u8>) -> [i128; 2] {
    let (head, count) =
        bytes.take(BYTES).fold((0, 0), |(head, count), byte| (head << 8 | i128::from(byte), count + 1));
    let free_bits = POINT_BITS - 8 * count;
    [head << free_bits, ((head + 1) << free_bits) - 1]
}

/// The ranges of the texts that have these bytes at their start or at their end. The last is the narrowest.
fn ranges_at(mark: u8, bytes: &[u8]) -> impl Iterator<Item = [i128; 2]> {
    let plain = match mark {
        START => starting_with([mark].into_iter().chain(bytes.iter().copied())),
        _ => starting_with([mark].into_iter().chain(bytes.iter().rev().copied())),
    };
    let hashed = HASHED_BYTES.into_iter().filter(|count| *count <= bytes.len()).map(move |count| {
        let part = if mark == START { &bytes[..count] } else { &bytes[bytes.len() - count..] };
        [prepended(mark + 1, 0) | i128::from(stable_hash(part)); 2]
    });
    [plain].into_iter().chain(hashed)
}

pub fn visit_points(text: &str, anchors: Anchors, mut visit: impl FnMut(i128)) {
    for (mark, _) in
        [(START, anchors.start), (END, anchors.end)].into_iter().filter(|(_, is_sought)| *is_sought)
    {
        ranges_at(mark, text.as_bytes()).for_each(|[point, _]| visit(point));
    }
    let mut point = 0;
    for byte in text.bytes().rev().take_while(|_| anchors.inside) {
        point = prepended(byte, point);
        if byte & 0xc0 != 0x80 {
            visit(point);
        }
    }
}

/// A text that passes the test has a point in this range. That is for the start of a pattern, or else for its longest run.
pub fn range_of(test: TextTest, value: &str) -> (Anchors, [i128; 2]) {
    let (start, part, is_last) = match test {
        TextTest::Contains => ("", value, false),
        TextTest::EndsWith => ("", value, true),
        TextTest::Like => {
            let runs = || value.split(['%', '_']);
            let longest = runs().rev().enumerate().min_by_key(|(_, run)| std::cmp::Reverse(run.len()));
            let (from_end, longest) = longest.unwrap_or_default();
            (runs().next().unwrap_or_default(), longest, from_end == 0)
        }
    };
    let narrowest = |mark, run: &str| ranges_at(mark, run.as_bytes()).last().unwrap_or_default();
    if !start.is_empty() || part.is_empty() {
        (Anchors::START, narrowest(START, start))
    } else if is_last {
        (Anchors { end: true, ..Anchors::NONE }, narrowest(END, part))
    } else {
        let from = part.ceil_char_boundary(part.len().saturating_sub(BYTES));
        (Anchors { inside: true, ..Anchors::NONE }, starting_with(part[from..].bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Random;

    fn is_like(text: &[char], pattern: &[char]) -> bool {
        match pattern {
            [] => text.is_empty(),
            ['%', rest @ ..] => (0..=text.len()).any(|at| is_like(&text[at..], rest)),
            [first, rest @ ..] => {
                text.first().is_some_and(|own| own == first || *first == '_') && is_like(&text[1..], rest)
            }
        }
    }

    fn is_found(text: &str, test: TextTest, value: &str) -> bool {
        let ((anchors, [low, high]), mut is_found) = (range_of(test, value), false);
        visit_points(text, anchors, |point| is_found |= (low..=high).contains(&point));
        is_found
    }

    #[test]
    fn a_text_that_passes_has_a_point_in_the_range() {
        let (mut random, letters) = (Random(1), ['a', 'b', '\0', 'é', '中', '😀', '\\', '%', '_']);
        for _ in 0..20_000 {
            let chars = Vec::from_iter((0..random.below(30)).map(|_| letters[random.below(letters.len())]));
            let from = random.below(chars.len() + 1) * random.below(2);
            let to = chars.len() - random.below(chars.len() - from + 1) * random.below(2);
            let (text, part) = (String::from_iter(&chars), String::from_iter(&chars[from..to]));
            assert!(is_found(&text, TextTest::Contains, &part), "{text:?} {part:?}");
            assert!(
                !text.ends_with(&part) || is_found(&text, TextTest::EndsWith, &part),
                "{text:?} {part:?}"
            );
            for pattern in [format!("%{part}%"), format!("{part}%"), format!("%{part}"), part] {
                let passes = is_like(&chars, &Vec::from_iter(pattern.chars()));
                assert!(!passes || is_found(&text, TextTest::Like, &pattern), "{text:?} {pattern:?}");
            }
        }
    }

    #[test]
    fn other_texts_have_none() {
        for pattern in [
            "%shoe%",
            "example%",
            "%shop",
            "%shop.exemplo/items/1234",
            "%x%/items/1235",
            "https://shop.example/users/%",
        ] {
            assert!(!is_found("https://shop.example/items/1234", TextTest::Like, pattern), "{pattern}");
        }
    }
}
