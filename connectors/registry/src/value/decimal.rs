//! Fixed-point decimals.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Maximum precision, as in SQL.
const DIGITS_MAX: usize = 38;
/// Maximum digits after the point.
const SCALE_MAX: u32 = 38;

/// A decimal number of up to 38 digits, such as an amount of money. `12.50` and `12.5` are equal.
#[derive(Clone, Copy, Default)]
pub struct Decimal {
    // Two halves, because an `i128` would make every value larger.
    high: i64,
    low: u64,
    scale: u32,
}

impl Decimal {
    /// `unscaled` with the point moved to the left by `scale` digits: 1250 and 2 are 12.50. `None` beyond 38 digits.
    pub fn new(unscaled: i128, scale: u32) -> Option<Self> {
        let fits = unscaled.unsigned_abs() < 10u128.pow(DIGITS_MAX as u32) && scale <= SCALE_MAX;
        fits.then_some(Decimal { high: (unscaled >> 64) as i64, low: unscaled as u64, scale })
    }

    /// The unscaled value.
    pub fn unscaled(self) -> i128 {
        (i128::from(self.high) << 64) | i128::from(self.low)
    }

    /// Digits after the point.
    pub fn scale(self) -> u32 {
        self.scale
    }

    /// The number of digits in the unscaled value.
    pub fn digits(self) -> usize {
        self.unscaled().unsigned_abs().checked_ilog10().map_or(1, |log| log as usize + 1)
    }

    /// Parses an unscaled value in big-endian two's complement; `None` beyond 38 digits.
    pub fn from_bytes(bytes: &[u8], scale: u32) -> Option<Self> {
        let filling = if bytes.first().is_some_and(|byte| *byte >= 0x80) { 0xff } else { 0 };
        let (above, kept) = bytes.split_at(bytes.len().saturating_sub(16));
        let mut all = [filling; 16];
        all[16 - kept.len()..].copy_from_slice(kept);
        let fits =
            above.iter().all(|byte| *byte == filling) && (above.is_empty() || (all[0] ^ filling) < 0x80);
        fits.then(|| Decimal::new(i128::from_be_bytes(all), scale)).flatten()
    }

    /// Appends the unscaled value in that encoding: in as few bytes as possible, or in `size` bytes if it
    /// fits.
    pub fn put_bytes(self, size: Option<usize>, bytes: &mut Vec<u8>) -> Option<()> {
        let number = self.unscaled();
        let all = number.to_be_bytes();
        let filling = if number < 0 { 0xff } else { 0 };
        // A leading byte is redundant if the next one carries the sign.
        let needless =
            (0..15).take_while(|at| all[*at] == filling && (all[*at + 1] ^ filling) < 0x80).count();
        let shortest = &all[needless..];
        if let Some(size) = size {
            bytes.extend(std::iter::repeat_n(filling, size.checked_sub(shortest.len())?));
        }
        bytes.extend(shortest);
        Some(())
    }

    /// The same number at another scale; `None` if that is lossy or needs too many digits.
    pub fn rescale(self, scale: u32) -> Option<Self> {
        let unscaled = self.unscaled();
        if scale >= self.scale {
            return Decimal::new(unscaled.checked_mul(10i128.checked_pow(scale - self.scale)?)?, scale);
        }
        let by = 10i128.pow(self.scale - scale);
        (unscaled % by == 0).then(|| Decimal::new(unscaled / by, scale)).flatten()
    }

    /// The nearest float.
    pub fn to_f64(self) -> f64 {
        // Converting via text rounds only once.
        self.to_string().parse().unwrap_or(f64::NAN)
    }

    /// Strips trailing zeros.
    fn shortest(self) -> (i128, u32) {
        let (mut unscaled, mut scale) = (self.unscaled(), self.scale);
        while scale > 0 && unscaled % 10 == 0 {
            unscaled /= 10;
            scale -= 1;
        }
        (unscaled, scale)
    }
}

impl PartialEq for Decimal {
    fn eq(&self, other: &Self) -> bool {
        self.shortest() == other.shortest()
    }
}

impl Eq for Decimal {}

impl std::hash::Hash for Decimal {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.shortest().hash(state);
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unscaled = self.unscaled();
        let digits = format!("{:0>1$}", unscaled.unsigned_abs(), self.scale as usize + 1);
        let (whole, fraction) = digits.split_at(digits.len() - self.scale as usize);
        let sign = if unscaled < 0 { "-" } else { "" };
        let point = if fraction.is_empty() { "" } else { "." };
        write!(f, "{sign}{whole}{point}{fraction}")
    }
}

impl fmt::Debug for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A decimal parse error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a decimal number of up to {DIGITS_MAX} digits, such as -12.50")]
pub struct NoDecimal(String);

impl FromStr for Decimal {
    type Err = NoDecimal;

    fn from_str(text: &str) -> Result<Self, NoDecimal> {
        let parse = || {
            let (sign, number) = match text.as_bytes().first()? {
                b'-' => (-1, &text[1..]),
                b'+' => (1, &text[1..]),
                _ => (1, text),
            };
            let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
            let mut unscaled = 0i128;
            for digit in whole.bytes().chain(fraction.bytes()) {
                let digit = digit.is_ascii_digit().then(|| i128::from(digit - b'0'))?;
                unscaled = unscaled.checked_mul(10)?.checked_add(digit)?;
            }
            let is_number = !whole.is_empty() || !fraction.is_empty();
            is_number.then(|| Decimal::new(sign * unscaled, fraction.len().try_into().ok()?)).flatten()
        };
        parse().ok_or_else(|| NoDecimal(text.chars().take(60).collect()))
    }
}

impl Serialize for Decimal {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match serializer.is_human_readable() {
            true => serializer.collect_str(self),
            false => (self.high, self.low, self.scale).serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Decimal {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        use serde::de::Error;
        if deserializer.is_human_readable() {
            return deserializer.deserialize_str(Text);
        }
        let (high, low, scale) = Deserialize::deserialize(deserializer)?;
        let decimal = Decimal { high, low, scale };
        Decimal::new(decimal.unscaled(), scale)
            .ok_or_else(|| D::Error::custom("a decimal has too many digits"))
    }
}

/// A decimal in text, or a plain number.
struct Text;

impl serde::de::Visitor<'_> for Text {
    type Value = Decimal;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a decimal number, such as \"12.50\"")
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Decimal, E> {
        text.parse().map_err(E::custom)
    }

    fn visit_i64<E: serde::de::Error>(self, number: i64) -> Result<Decimal, E> {
        Decimal::new(number.into(), 0).ok_or_else(|| E::custom("too many digits"))
    }

    fn visit_u64<E: serde::de::Error>(self, number: u64) -> Result<Decimal, E> {
        Decimal::new(number.into(), 0).ok_or_else(|| E::custom("too many digits"))
    }

    fn visit_f64<E: serde::de::Error>(self, number: f64) -> Result<Decimal, E> {
        // A float's shortest representation is the intended decimal.
        self.visit_str(&number.to_string())
    }
}
