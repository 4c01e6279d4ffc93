//! A sum of floats without rounding, so that a value which is subtracted again leaves no trace.
//!
//! It is one of Shewchuk's expansions: floats of rising magnitude whose bits do not overlap. Most sums need one or two.

use crate::row::token::{put_int, take_int};

/// Larger values could overflow an expansion. They have one of their own, in multiples of `HUGE_UNIT`.
const HUGE: f64 = 1e280;
const HUGE_UNIT: f64 = (1u128 << 100) as f64;

#[derive(Default)]
pub struct ExactSum {
    /// Of the ordinary values, and of the huge ones.
    expansions: [Vec<f64>; 2],
    /// The number of values that are infinite, infinite and negative, or NaN.
    others: [i64; 3],
}

#[inline]
fn grow(expansion: &mut Vec<f64>, mut sum: f64) {
    let mut kept = 0;
    for at in 0..expansion.len() {
        let (one, other) = (sum, expansion[at]);
        sum = one + other;
        let of_other = sum - one;
        expansion[kept] = (one - (sum - of_other)) + (other - of_other);
        kept += usize::from(expansion[kept] != 0.0);
    }
    expansion.truncate(kept);
    if sum != 0.0 {
        expansion.push(sum);
    }
}

/// The nearest float, and the even one of two.
#[inline]
fn rounded(expansion: &[f64]) -> f64 {
    let (mut rest, mut sum) = (expansion.iter().rev(), 0.0);
    while let Some(part) = rest.next() {
        let before = sum;
        sum += part;
        let lost = part - (sum - before);
        if lost != 0.0 {
            // What looks like a tie is none if more follows in its direction.
            let further = sum + 2.0 * lost;
            let goes_on = rest.next().is_some_and(|next| (*next < 0.0) == (lost < 0.0));
            return if goes_on && further - sum == 2.0 * lost { further } else { sum };
        }
    }
    sum
}

impl ExactSum {
    /// `sign` is 1 or -1.
    #[inline]
    pub fn add(&mut self, value: f64, sign: i64) {
        match value {
            _ if value.abs() < HUGE => grow(&mut self.expansions[0], value * sign as f64),
            _ if value.is_finite() => grow(&mut self.expansions[1], value / HUGE_UNIT * sign as f64),
            _ => self.others[if value.is_nan() { 2 } else { usize::from(value < 0.0) }] += sign,
        }
    }

    #[inline]
    pub fn value(&self) -> f64 {
        match self.others {
            [0, 0, 0] => rounded(&self.expansions[0]) + rounded(&self.expansions[1]) * HUGE_UNIT,
            [_, 0, 0] => f64::INFINITY,
            [0, _, 0] => f64::NEG_INFINITY,
            _ => f64::NAN,
        }
    }

    pub fn merge(&mut self, other: &ExactSum) {
        for (expansion, parts) in self.expansions.iter_mut().zip(&other.expansions) {
            parts.iter().for_each(|part| grow(expansion, *part));
        }
        self.others.iter_mut().zip(other.others).for_each(|(count, more)| *count += more);
    }

    pub fn clear(&mut self) {
        self.expansions.iter_mut().for_each(Vec::clear);
        self.others = [0; 3];
    }

    pub fn save(&self, to: &mut Vec<u8>) {
        self.others.iter().for_each(|count| put_int(*count, to));
        for expansion in &self.expansions {
            put_int(expansion.len() as i64, to);
            expansion.iter().for_each(|part| put_int(part.to_bits() as i64, to));
        }
    }

    pub fn load(&mut self, from: &mut &[u8]) {
        self.others = [(); 3].map(|()| take_int(from));
        for expansion in &mut self.expansions {
            expansion.clear();
            expansion.extend((0..take_int(from)).map(|_| f64::from_bits(take_int(from) as u64)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Random;

    #[test]
    fn a_sliding_sum_is_the_nearest_float_to_the_true_one() {
        let (mut random, mut sum, mut exact) = (Random(1), ExactSum::default(), 0i128);
        let mut value = || (random.below(1 << 20) as i128 - (1 << 19)) << random.below(100);
        let values: Vec<i128> = (0..5000).map(|_| value()).collect();
        for (at, value) in values.iter().enumerate() {
            let left = at.checked_sub(5).map_or(0, |at| values[at]);
            exact += value - left;
            sum.add(*value as f64, 1);
            sum.add(left as f64, -1);
            assert_eq!(sum.value(), exact as f64);
        }
    }

    #[test]
    fn extreme_values_leave_no_trace() {
        for extreme in [f64::MAX, -1e279, f64::INFINITY, f64::NEG_INFINITY, f64::NAN] {
            let mut sum = ExactSum::default();
            [0.1, extreme, extreme].into_iter().for_each(|value| sum.add(value, 1));
            assert_eq!(sum.value().to_string(), (extreme + extreme).to_string());
            (0..2).for_each(|_| sum.add(extreme, -1));
            assert_eq!(sum.value(), 0.1);
        }
    }
}
