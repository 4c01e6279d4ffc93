//! Compares numbers that are held as text, because no `DECIMAL` has enough digits for them.

use std::cmp::Ordering;

use super::{Function, function};

pub(super) const FUNCTIONS: &[Function] = &[function("$COMPARE_NUMERALS", "STRING, STRING -> INT", |call| {
    let (one, other) = (call.text(0), call.text(1));
    call.numbers(|row| compare(one(row), other(row)).map(|order| Some(order as i64)).ok_or("it is no number"))
})
.fallible()];

/// In the order of PostgreSQL's `numeric`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    NegativeInfinity,
    Negative,
    Zero,
    Positive,
    Infinity,
    NaN,
}

/// The class, and the size: the number of places before the point, and the digits without zeros at either end.
fn parse(text: &str) -> Option<(Class, (i64, Vec<u8>))> {
    let text = text.trim();
    let (unsigned, is_negative) = (text.strip_prefix(['-', '+']).unwrap_or(text), text.starts_with('-'));
    let without_size = |class| Some((class, Default::default()));
    match unsigned {
        "NaN" => return without_size(Class::NaN),
        "Infinity" if is_negative => return without_size(Class::NegativeInfinity),
        "Infinity" => return without_size(Class::Infinity),
        _ => {}
    }
    let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let ((whole, fraction), exponent) =
        (mantissa.split_once('.').unwrap_or((mantissa, "")), exponent.parse::<i32>().ok()?);
    let digits = [whole, fraction].concat();
    (!digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit())).then_some(())?;
    let Some(zeros) = digits.find(|digit| digit != '0') else { return without_size(Class::Zero) };
    let size = (whole.len() as i64 - zeros as i64 + i64::from(exponent), digits.trim_matches('0').into());
    Some((if is_negative { Class::Negative } else { Class::Positive }, size))
}

fn compare(one: &str, other: &str) -> Option<Ordering> {
    let ((class, size), (other_class, other_size)) = (parse(one)?, parse(other)?);
    let by_size = size.cmp(&other_size);
    Some(class.cmp(&other_class).then(if class == Class::Negative { by_size.reverse() } else { by_size }))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn special_values_have_their_places_and_other_text_has_none() {
        let sorted = ["-Infinity", "-1e400", "-0.0", "1e-400", "1e400", "Infinity", "NaN"];
        assert!(sorted.is_sorted_by(|one, other| compare(one, other) == Some(Ordering::Less)));
        for text in ["", ".", "-", "1e", "1.2.3", "--1", "$1", "1e99999999999"] {
            assert_eq!(compare(text, "1"), None, "{text}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(47), ..Default::default() })]
        #[test]
        fn short_numbers_compare_as_doubles_do(texts in prop::array::uniform2("[-+]?[019]{1,3}(\\.[019]{0,3})?(E-?[0-2])?")) {
            let [one, other] = texts.each_ref().map(|text| text.parse::<f64>().unwrap());
            prop_assert_eq!(compare(&texts[0], &texts[1]), one.partial_cmp(&other));
        }
    }
}
