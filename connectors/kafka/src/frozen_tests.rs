//! Checkpointed data must stay readable forever. `samples/stored.txt` has an immutable sample of each format;
//! a new format gets a new line.

use std::fmt::Debug;

use flott_dataflow::codec::{decode_value, encode_value};
use flott_dataflow::types::Shape;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The text of the named sample.
pub fn sample(name: &str) -> &'static str {
    let mut lines = include_str!("../samples/stored.txt").lines();
    lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).expect("there is a sample of this name")
}

/// The bytes of the named sample.
pub fn stored(name: &str) -> Vec<u8> {
    let digits = sample(name);
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap()).collect()
}

/// Checks a list item. The engine stores the item's type description with it and fills in fields added later,
/// which is how these types evolve.
#[track_caller]
pub fn check_item<T>(name: &str, value: &T)
where
    T: Serialize + DeserializeOwned + PartialEq + Debug + 'static,
{
    let mut bytes = Vec::new();
    encode_value(value, &mut bytes).unwrap();
    assert_eq!(bytes, stored(&format!("{name}.v1")));
    assert_eq!(decode_value::<T>(&bytes).unwrap(), *value);
    assert_eq!(Shape::of::<T>().canonical_text(), sample(&format!("{name}.type")));
}
