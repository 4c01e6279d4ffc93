//! Finds the texts that contain a part, as a suffix array does. Each suffix of a text is a point, and a part is the range of
//! the suffixes that start with it.
//!
//! A text stands between two bytes that no UTF-8 has, so a part can also ask for its start or its end.

/// So many bytes of a suffix make its point.
const BYTES: usize = 15;
pub const POINT_BITS: usize = 8 * BYTES;
const START: u8 = 0xfe;
const END: u8 = 0xff;

/// What a text must do with a value of the other side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextTest {
    Contains,
    EndsWith,
    /// Without an escape character.
    Like,
}

fn prepended(byte: u8, point: i128) -> i128 {
    i128::from(byte) << (POINT_BITS - 8) | point >> 8
}

fn starts_char(byte: u8) -> bool {
    byte & 0xc0 != 0x80
}

/// Visits the point of the whole text. With `inner`, those of its other suffixes come first.
pub fn visit_suffixes(text: &str, inner: bool, mut visit: impl FnMut(i128)) {
    let bytes = &text.as_bytes()[..if inner { text.len() } else { text.len().min(BYTES) }];
    let mut point = prepended(END, 0);
    for byte in bytes.iter().rev() {
        point = prepended(*byte, point);
        if inner && starts_char(*byte) {
            visit(point);
        }
    }
    visit(prepended(START, point));
}

/// Whether the range of a part needs more than the points of whole texts.
pub fn is_inner([low, _]: [i128; 2]) -> bool {
    (low >> (POINT_BITS - 8)) as u8 != START
}

/// A text that passes the test has a point in this range. Of a long part the end counts, since URLs and ids start alike.
pub fn range_of(test: TextTest, value: &str) -> [i128; 2] {
    let (is_first, part, is_last) = match test {
        TextTest::Contains => (false, value, false),
        TextTest::EndsWith => (false, value, true),
        TextTest::Like => {
            let last = value.matches(['%', '_']).count();
            let parts = value.split(['%', '_']).enumerate().map(|(at, part)| (at == 0, part, at == last));
            parts
                .max_by_key(|(is_first, part, is_last)| (part.len(), *is_first, *is_last))
                .unwrap_or_default()
        }
    };
    if part.is_empty() {
        return [prepended(START, 0), prepended(END, 0) - 1];
    }
    let room = BYTES - usize::from(is_last);
    let (is_first, part) = match part.len() < room {
        true => (is_first, part),
        false => (false, &part[part.ceil_char_boundary(part.len() - room)..]),
    };
    let bytes = is_first.then_some(START).into_iter().chain(part.bytes()).chain(is_last.then_some(END));
    [0, (1 << POINT_BITS) - 1]
        .map(|rest| bytes.clone().rev().fold(rest, |point, byte| prepended(byte, point)))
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
        let ([low, high], mut is_found) = (range_of(test, value), false);
        visit_suffixes(text, is_inner([low, high]), |point| is_found |= (low..=high).contains(&point));
        is_found
    }

    #[test]
    fn a_text_that_passes_has_a_point_in_the_range() {
        let (mut random, letters) = (Random(1), ['a', 'b', '\0', 'é', '中', '😀', '\\', '%', '_']);
        for _ in 0..20_000 {
            let chars = Vec::from_iter((0..random.below(24)).map(|_| letters[random.below(letters.len())]));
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
        for pattern in ["%shoe%", "example%", "%shop", "%x%/items/1235", "https://shop.example/items/1234/%"]
        {
            assert!(!is_found("https://shop.example/items/1234", TextTest::Like, pattern), "{pattern}");
        }
    }
}
