//! The columns of a batch, downcast once.

use arrow_array::cast::AsArray;
use arrow_array::types::*;
use arrow_array::{Array, FixedSizeBinaryArray, RecordBatch, StringArray, StringViewArray};
use arrow_array::{ArrayRef, BinaryArray, BinaryViewArray, BooleanArray, Float16Array};
use arrow_buffer::{NullBuffer, i256};
use arrow_schema::{DataType, Fields, TimeUnit};

use super::binding::Binding;
use super::error::ValueError;

/// The values of a column.
pub struct Column<'a> {
    /// The null mask.
    pub nulls: Option<&'a NullBuffer>,
    /// The non-null values.
    pub values: Values<'a>,
}

/// Values by their type.
pub enum Values<'a> {
    Null,
    Bool(&'a BooleanArray),
    I8(&'a [i8]),
    I16(&'a [i16]),
    I32(&'a [i32]),
    I64(&'a [i64]),
    U8(&'a [u8]),
    U16(&'a [u16]),
    U32(&'a [u32]),
    U64(&'a [u64]),
    F16(&'a Float16Array),
    F32(&'a [f32]),
    F64(&'a [f64]),
    Text(&'a StringArray),
    TextView(&'a StringViewArray),
    Bytes(&'a BinaryArray),
    BytesView(&'a BinaryViewArray),
    FixedBytes(&'a FixedSizeBinaryArray),
    /// Days since the epoch.
    Date(&'a [i32]),
    TimeMs(&'a [i32]),
    TimeUs(&'a [i64]),
    TimeNs(&'a [i64]),
    /// Time since the epoch, its unit, and whether it is known to be UTC.
    Timestamp(&'a [i64], TimeUnit, bool),
    /// Unscaled values and their scale.
    Decimal(&'a [i128], i8),
    LargeDecimal(&'a [i256], i8),
    List {
        offsets: &'a [i32],
        items: Box<Column<'a>>,
    },
    Map {
        offsets: &'a [i32],
        keys: Box<Column<'a>>,
        values: Box<Column<'a>>,
    },
    Struct {
        fields: Vec<FieldColumn<'a>>,
        is_complete: bool,
    },
}

/// A field of a record, or of a struct in it.
pub struct FieldColumn<'a> {
    /// The name in the record type.
    pub key: &'a str,
    /// The name in the file.
    pub name: &'a str,
    /// The type in the file.
    pub data_type: &'a DataType,
    pub column: Column<'a>,
}

impl<'a> Column<'a> {
    /// The rows of a batch, as a column of structs.
    pub fn of_batch(batch: &'a RecordBatch, binding: &'a Binding) -> Result<Self, ValueError> {
        let fields = batch.schema_ref().fields();
        Ok(Column { nulls: None, values: structs(fields, batch.columns(), binding)? })
    }

    /// The values of an array.
    pub fn new(array: &'a dyn Array, binding: &'a Binding) -> Result<Self, ValueError> {
        let values = match array.data_type() {
            DataType::Null => Values::Null,
            DataType::Boolean => Values::Bool(array.as_boolean()),
            DataType::Int8 => Values::I8(array.as_primitive::<Int8Type>().values()),
            DataType::Int16 => Values::I16(array.as_primitive::<Int16Type>().values()),
            DataType::Int32 => Values::I32(array.as_primitive::<Int32Type>().values()),
            DataType::Int64 => Values::I64(array.as_primitive::<Int64Type>().values()),
            DataType::UInt8 => Values::U8(array.as_primitive::<UInt8Type>().values()),
            DataType::UInt16 => Values::U16(array.as_primitive::<UInt16Type>().values()),
            DataType::UInt32 => Values::U32(array.as_primitive::<UInt32Type>().values()),
            DataType::UInt64 => Values::U64(array.as_primitive::<UInt64Type>().values()),
            DataType::Float16 => Values::F16(array.as_primitive::<Float16Type>()),
            DataType::Float32 => Values::F32(array.as_primitive::<Float32Type>().values()),
            DataType::Float64 => Values::F64(array.as_primitive::<Float64Type>().values()),
            DataType::Utf8 => Values::Text(array.as_string::<i32>()),
            DataType::Utf8View => Values::TextView(array.as_string_view()),
            DataType::Binary => Values::Bytes(array.as_binary::<i32>()),
            DataType::BinaryView => Values::BytesView(array.as_binary_view()),
            DataType::FixedSizeBinary(_) => Values::FixedBytes(array.as_fixed_size_binary()),
            DataType::Date32 => Values::Date(array.as_primitive::<Date32Type>().values()),
            DataType::Time32(TimeUnit::Millisecond) => {
                Values::TimeMs(array.as_primitive::<Time32MillisecondType>().values())
            }
            DataType::Time64(TimeUnit::Microsecond) => {
                Values::TimeUs(array.as_primitive::<Time64MicrosecondType>().values())
            }
            DataType::Time64(TimeUnit::Nanosecond) => {
                Values::TimeNs(array.as_primitive::<Time64NanosecondType>().values())
            }
            DataType::Timestamp(unit, zone) => {
                let values: &[i64] = match unit {
                    TimeUnit::Second => array.as_primitive::<TimestampSecondType>().values(),
                    TimeUnit::Millisecond => array.as_primitive::<TimestampMillisecondType>().values(),
                    TimeUnit::Microsecond => array.as_primitive::<TimestampMicrosecondType>().values(),
                    TimeUnit::Nanosecond => array.as_primitive::<TimestampNanosecondType>().values(),
                };
                Values::Timestamp(values, *unit, zone.is_some())
            }
            DataType::Decimal128(_, scale) => {
                Values::Decimal(array.as_primitive::<Decimal128Type>().values(), *scale)
            }
            DataType::Decimal256(_, scale) => {
                Values::LargeDecimal(array.as_primitive::<Decimal256Type>().values(), *scale)
            }
            DataType::List(_) => {
                let list = array.as_list::<i32>();
                let binding = if let Binding::Items(items) = binding { &**items } else { &Binding::AsIs };
                let items = Box::new(Column::new(list.values(), binding)?);
                Values::List { offsets: list.value_offsets(), items }
            }
            DataType::Map(..) => {
                let map = array.as_map();
                let (keys, values) = match binding {
                    Binding::Entries(keys, values) => (&**keys, &**values),
                    _ => (&Binding::AsIs, &Binding::AsIs),
                };
                Values::Map {
                    offsets: map.value_offsets(),
                    keys: Box::new(Column::new(map.keys(), keys)?),
                    values: Box::new(Column::new(map.values(), values)?),
                }
            }
            DataType::Struct(fields) => structs(fields, array.as_struct().columns(), binding)?,
            other => return Err(ValueError::column_type(format!("columns of type {other} cannot be read"))),
        };
        Ok(Column { nulls: array.nulls(), values })
    }

    /// Whether the value of this row is null.
    #[inline]
    pub fn is_null(&self, row: usize) -> bool {
        self.nulls.is_some_and(|nulls| nulls.is_null(row)) || matches!(self.values, Values::Null)
    }
}

fn structs<'a>(
    fields: &'a Fields,
    arrays: &'a [ArrayRef],
    binding: &'a Binding,
) -> Result<Values<'a>, ValueError> {
    let column = |index: usize, key: Option<&'a str>, binding: &'a Binding| -> Result<_, ValueError> {
        let (field, array) = (&fields[index], &arrays[index]);
        let column = Column::new(array, binding);
        let column = column.map_err(|error| error.in_column(field.name(), field.data_type()))?;
        let name = field.name().as_str();
        Ok(FieldColumn { key: key.unwrap_or(name), name, data_type: field.data_type(), column })
    };
    Ok(match binding {
        Binding::Fields { found, is_complete } => {
            let found = found.iter().filter(|bound| bound.column < arrays.len());
            let found = found.map(|bound| column(bound.column, Some(&bound.name), &bound.binding));
            Values::Struct { fields: found.collect::<Result<_, _>>()?, is_complete: *is_complete }
        }
        _ => {
            let all = (0..arrays.len()).map(|index| column(index, None, &Binding::AsIs));
            Values::Struct { fields: all.collect::<Result<_, _>>()?, is_complete: false }
        }
    })
}
