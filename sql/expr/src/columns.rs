//! Reads and builds columns by their layout rather than their type, which keeps kernels few.
//!
//! Throughout this crate an array of one row stands for that value in every row.

use std::sync::Arc;

use arrow_array::builder::GenericByteViewBuilder;
use arrow_array::cast::AsArray;
use arrow_array::types::*;
use arrow_array::{Array, ArrayRef, BooleanArray, PrimitiveArray, UInt32Array, make_array};
use arrow_buffer::{ArrowNativeType, BooleanBuffer, Buffer, NullBuffer, ScalarBuffer};
use arrow_schema::{ArrowError, DataType, TimeUnit};
use flott_types::Type;

/// What kernels compute in: `i64` for integers and times, `f64` for floats and `i128` for decimals.
pub(crate) trait Number: ArrowNativeType {
    /// Copies only if the column is narrower.
    fn read(column: &dyn Array) -> ScalarBuffer<Self>;

    /// The caller checks that the values of valid rows fit the type.
    fn build(ty: &Type, values: Vec<Self>, nulls: Option<NullBuffer>) -> ArrayRef;
}

pub(crate) fn native<T: ArrowNativeType>(column: &dyn Array) -> ScalarBuffer<T> {
    let data = column.to_data();
    ScalarBuffer::new(data.buffers()[0].clone(), data.offset(), data.len())
}

fn convert<A: Copy, B: ArrowNativeType>(values: &[A], each: impl Fn(A) -> B) -> Buffer {
    Buffer::from_vec(values.iter().map(|value| each(*value)).collect())
}

impl Number for i64 {
    fn read(column: &dyn Array) -> ScalarBuffer<i64> {
        match column.data_type().primitive_width() {
            Some(1) => convert(&native::<i8>(column), i64::from).into(),
            Some(2) => convert(&native::<i16>(column), i64::from).into(),
            Some(4) => convert(&native::<i32>(column), i64::from).into(),
            Some(_) => native(column),
            None => column.as_boolean().values().iter().map(i64::from).collect(),
        }
    }

    fn build(ty: &Type, values: Vec<i64>, nulls: Option<NullBuffer>) -> ArrayRef {
        let values = match ty.arrow().primitive_width() {
            Some(1) => convert(&values, |value| value as i8),
            Some(2) => convert(&values, |value| value as i16),
            Some(4) => convert(&values, |value| value as i32),
            _ => Buffer::from_vec(values),
        };
        primitive(ty, values, nulls)
    }
}

impl Number for f64 {
    fn read(column: &dyn Array) -> ScalarBuffer<f64> {
        match column.data_type() {
            DataType::Float64 => native(column),
            DataType::Float32 => convert(&native::<f32>(column), f64::from).into(),
            _ => convert(&i64::read(column), |value| value as f64).into(),
        }
    }

    fn build(ty: &Type, values: Vec<f64>, nulls: Option<NullBuffer>) -> ArrayRef {
        let values = if *ty == Type::Float {
            convert(&values, |value| value as f32)
        } else {
            Buffer::from_vec(values)
        };
        primitive(ty, values, nulls)
    }
}

impl Number for i128 {
    fn read(column: &dyn Array) -> ScalarBuffer<i128> {
        match column.data_type() {
            DataType::Decimal128(..) => native(column),
            _ => convert(&i64::read(column), i128::from).into(),
        }
    }

    fn build(ty: &Type, values: Vec<i128>, nulls: Option<NullBuffer>) -> ArrayRef {
        match ty {
            Type::Decimal(..) => primitive(ty, Buffer::from_vec(values), nulls),
            _ => i64::build(ty, values.iter().map(|value| *value as i64).collect(), nulls),
        }
    }
}

pub(crate) fn primitive(ty: &Type, values: Buffer, nulls: Option<NullBuffer>) -> ArrayRef {
    fn of<T: ArrowPrimitiveType>(ty: DataType, values: Buffer, nulls: Option<NullBuffer>) -> ArrayRef {
        Arc::new(PrimitiveArray::<T>::new(values.into(), nulls).with_data_type(ty))
    }
    let build = match ty.arrow() {
        DataType::Int8 => of::<Int8Type>,
        DataType::Int16 => of::<Int16Type>,
        DataType::Int32 => of::<Int32Type>,
        DataType::Float32 => of::<Float32Type>,
        DataType::Float64 => of::<Float64Type>,
        DataType::Decimal128(..) => of::<Decimal128Type>,
        DataType::Date32 => of::<Date32Type>,
        DataType::Time32(_) => of::<Time32MillisecondType>,
        DataType::Timestamp(TimeUnit::Millisecond, _) => of::<TimestampMillisecondType>,
        DataType::Timestamp(TimeUnit::Microsecond, _) => of::<TimestampMicrosecondType>,
        DataType::Timestamp(..) => of::<TimestampNanosecondType>,
        _ => of::<Int64Type>,
    };
    build(ty.arrow(), values, nulls)
}

pub(crate) fn booleans(values: BooleanBuffer, nulls: Option<NullBuffer>) -> ArrayRef {
    Arc::new(BooleanArray::new(values, nulls))
}

/// No buffer if every row is valid, so that later loops take their fast path.
pub(crate) fn to_nulls(valid: BooleanBuffer) -> Option<NullBuffer> {
    Some(NullBuffer::new(valid)).filter(|nulls| nulls.null_count() > 0)
}

fn spread(bits: &BooleanBuffer, rows: usize) -> BooleanBuffer {
    match bits.len() == rows {
        true => bits.clone(),
        false if bits.value(0) => BooleanBuffer::new_set(rows),
        false => BooleanBuffer::new_unset(rows),
    }
}

pub(crate) fn valid_rows(column: &dyn Array, rows: usize) -> BooleanBuffer {
    column.logical_nulls().map_or_else(|| BooleanBuffer::new_set(rows), |nulls| spread(nulls.inner(), rows))
}

/// The rows of a boolean column that have this value.
pub(crate) fn rows_with(value: bool, column: &dyn Array, rows: usize) -> BooleanBuffer {
    let bits = column.as_boolean().values();
    let bits = if value { bits.clone() } else { !bits };
    match column.nulls() {
        Some(nulls) => spread(&(&bits & nulls.inner()), rows),
        None => spread(&bits, rows),
    }
}

pub(crate) fn covers(all: &BooleanBuffer, some: &BooleanBuffer) -> bool {
    all.ptr_eq(some)
        || all
            .bit_chunks()
            .iter_padded()
            .zip(some.bit_chunks().iter_padded())
            .all(|(all, some)| some & !all == 0)
}

/// The same values with other nulls. Nested columns may only gain nulls.
pub(crate) fn with_nulls(column: &ArrayRef, nulls: Option<NullBuffer>) -> ArrayRef {
    if column.data_type().is_null() {
        return column.clone();
    }
    assert!(nulls.as_ref().is_none_or(|nulls| nulls.len() == column.len()));
    // SAFETY: the length is checked above, and Arrow requires well-formed values under nulls too.
    make_array(unsafe { column.to_data().into_builder().nulls(nulls).build_unchecked() })
}

/// A field of a column of rows, null where the row is. Copies no values.
pub(crate) fn field(rows: &ArrayRef, at: usize) -> Option<ArrayRef> {
    if rows.data_type().is_null() {
        return Some(rows.clone());
    }
    let field = rows.as_struct_opt()?.columns().get(at)?;
    Some(match (rows.nulls(), field.nulls()) {
        (None, _) => field.clone(),
        (Some(outer), Some(inner)) if covers(outer.inner(), inner.inner()) => field.clone(),
        (outer, inner) => with_nulls(field, NullBuffer::union(outer, inner)),
    })
}

pub(crate) fn broadcast(column: &ArrayRef, rows: usize) -> Result<ArrayRef, ArrowError> {
    match column.len() == rows {
        true => Ok(column.clone()),
        false => arrow_select::take::take(column, &UInt32Array::from(vec![0; rows]), None),
    }
}

/// A column of one value. By default Arrow reserves kilobytes for it, and a query can have 100,000 constants.
pub(crate) fn single<T: ByteViewType>(value: &T::Native) -> ArrayRef {
    let mut builder = GenericByteViewBuilder::<T>::with_capacity(1).with_fixed_block_size(1);
    builder.append_value(value);
    Arc::new(builder.finish())
}
