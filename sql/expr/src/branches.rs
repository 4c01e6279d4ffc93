//! Merges the branches of a conditional into one column.

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, new_null_array};
use arrow_buffer::{ArrowNativeType, BooleanBuffer, Buffer, NullBuffer};
use arrow_schema::ArrowError;
use flott_types::Type;

use crate::columns::{booleans, native, primitive, rows_with, to_nulls, valid_rows};
use crate::views::{is_inline, strings};

/// The rows that take their value from a column.
pub(crate) type Branch = (BooleanBuffer, ArrayRef);

/// Merges disjoint branches. Rows that belong to none get any value.
pub(crate) fn merge(ty: &Type, rows: usize, mut branches: Vec<Branch>) -> Result<ArrayRef, ArrowError> {
    if branches.len() < 2 || *ty == Type::Null {
        return Ok(branches.pop().map_or_else(|| new_null_array(&ty.arrow(), 1), |(_, column)| column));
    }
    // The largest branch is copied whole, and the others overwrite their rows.
    branches.sort_by_cached_key(|(taken, _)| rows - taken.count_set_bits());
    let gather = |bits: &dyn Fn(&ArrayRef) -> BooleanBuffer| {
        branches
            .iter()
            .fold(BooleanBuffer::new_unset(rows), |all, (taken, column)| &all | &(taken & &bits(column)))
    };
    let nulls = to_nulls(gather(&|column| valid_rows(column, rows)));
    let values = match (ty, ty.arrow().primitive_width()) {
        (Type::Boolean, _) => return Ok(booleans(gather(&|column| rows_with(true, column, rows)), nulls)),
        (Type::String, _) => return Ok(merge_strings(rows, &branches, nulls)),
        (_, Some(4)) => overlay::<i32>(rows, &branches, |_, value| value),
        (_, Some(8)) => overlay::<i64>(rows, &branches, |_, value| value),
        (_, Some(16)) => overlay::<i128>(rows, &branches, |_, value| value),
        _ => {
            let mut picks = vec![(0, 0); rows];
            for (at, (taken, column)) in branches.iter().enumerate() {
                let last = column.len() - 1;
                taken.set_indices().for_each(|row| picks[row] = (at, row.min(last)));
            }
            let columns: Vec<&dyn Array> = branches.iter().map(|(_, column)| &**column).collect();
            return arrow_select::interleave::interleave(&columns, &picks);
        }
    };
    Ok(primitive(ty, values, nulls))
}

/// `adjust` sees the values of all branches but the first, with the position of the branch.
fn overlay<T: ArrowNativeType>(rows: usize, branches: &[Branch], adjust: impl Fn(usize, T) -> T) -> Buffer {
    let first = native::<T>(&branches[0].1);
    let mut merged = if first.len() == rows { first.to_vec() } else { vec![first[0]; rows] };
    for (at, (taken, column)) in branches.iter().enumerate().skip(1) {
        let values = &*native::<T>(column);
        taken.set_indices().for_each(|row| merged[row] = adjust(at, values[row.min(values.len() - 1)]));
    }
    Buffer::from_vec(merged)
}

fn merge_strings(rows: usize, branches: &[Branch], nulls: Option<NullBuffer>) -> ArrayRef {
    let (mut buffers, mut shifts) = (Vec::new(), Vec::new());
    for (_, column) in branches {
        shifts.push((buffers.len() as u128) << 64);
        buffers.extend_from_slice(column.as_string_view().data_buffers());
    }
    let views =
        overlay(rows, branches, |at, view: u128| if is_inline(view) { view } else { view + shifts[at] });
    // SAFETY: each view comes from a column of strings, and follows its buffer to the new position.
    unsafe { strings(views.into(), buffers, nulls) }
}
