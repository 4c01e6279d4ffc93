//! Values as text, the way Flink prints them.

use arrow_array::Array;

use crate::{Type, Tz};

/// Appends a value as `CAST(.. AS STRING)` spells it; a null is `NULL`.
pub fn write_value(_column: &dyn Array, _ty: &Type, _row: usize, _zone: Tz, _text: &mut String) {
    todo!()
}
