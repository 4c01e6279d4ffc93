//! Turns each `-0.0` in a value into `0.0`, as a stored key does.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float32Type, Float64Type};
use arrow_array::{Array, ArrayRef, make_array};
use arrow_schema::DataType;

use super::{Function, function};
use crate::kernel::Output;

pub(super) const FUNCTIONS: &[Function] =
    &[function("$POSITIVE_ZEROS", "ANY -> SAME", |call| positive_zeros(&call.columns[0]))];

fn positive_zeros(column: &ArrayRef) -> Output {
    Ok(match column.data_type() {
        DataType::Float32 => {
            Arc::new(column.as_primitive::<Float32Type>().unary::<_, Float32Type>(|value| value + 0.0))
        }
        DataType::Float64 => {
            Arc::new(column.as_primitive::<Float64Type>().unary::<_, Float64Type>(|value| value + 0.0))
        }
        ty if ty.is_nested() => {
            let (data, mut parts) = (column.to_data(), Vec::new());
            for part in data.child_data() {
                parts.push(positive_zeros(&make_array(part.clone()))?.to_data());
            }
            make_array(data.into_builder().child_data(parts).build()?)
        }
        _ => column.clone(),
    })
}
