//! Messages that are the bytes of one value.

use std::marker::PhantomData;

use derive_where::derive_where;
use flott_dataflow::batch::Record;
use flott_schema::Result;

use crate::bad_record::Undecodable;
use crate::message::{MessageDecoder, MessageEncoder, MessageFormat, Taken};

/// A message is the bytes of one value: a `Vec<u8>` verbatim, a number at full width (big-endian by default),
/// a `bool` as 0 or 1. Matches Flink's `raw` format; for strings see [`TextMessages`](super::TextMessages).
///
/// ```
/// use flott_connectors::text::RawMessages;
/// let pictures = RawMessages::<Vec<u8>>::new();
/// let readings = RawMessages::<f32>::new().little_endian(true);
/// ```
#[derive_where(Clone)]
pub struct RawMessages<T> {
    little_endian: bool,
    value: PhantomData<fn() -> T>,
}

impl<T> RawMessages<T> {
    /// Uses big-endian numbers.
    pub fn new() -> Self {
        RawMessages { little_endian: false, value: PhantomData }
    }

    /// Whether numbers are little-endian. Default: no.
    pub fn little_endian(mut self, yes: bool) -> Self {
        self.little_endian = yes;
        self
    }
}

impl<T> Default for RawMessages<T> {
    fn default() -> Self {
        Self::new()
    }
}

/// A value whose raw bytes are a message.
pub trait RawValue: Sized {
    /// Decodes a value; an error says why the bytes are invalid.
    fn from_bytes(bytes: &[u8], little_endian: bool) -> Result<Self, Undecodable>;
    /// Appends the bytes of the value.
    fn append_to(&self, little_endian: bool, message: &mut Vec<u8>);
}

impl RawValue for Vec<u8> {
    fn from_bytes(bytes: &[u8], _little_endian: bool) -> Result<Self, Undecodable> {
        Ok(bytes.to_vec())
    }

    fn append_to(&self, _little_endian: bool, message: &mut Vec<u8>) {
        message.extend_from_slice(self);
    }
}

impl RawValue for bool {
    fn from_bytes(bytes: &[u8], _little_endian: bool) -> Result<Self, Undecodable> {
        match bytes {
            [0] => Ok(false),
            [1] => Ok(true),
            [other] => Err(Undecodable(format!("byte {other} where a bool has 0 or 1"))),
            _ => Err(wrong_width(bytes, "bool", 1)),
        }
    }

    fn append_to(&self, _little_endian: bool, message: &mut Vec<u8>) {
        message.push(u8::from(*self));
    }
}

macro_rules! numbers {
    ($($number:ident)*) => {
        $(impl RawValue for $number {
            #[inline]
            fn from_bytes(bytes: &[u8], little_endian: bool) -> Result<Self, Undecodable> {
                let exact = bytes
                    .try_into()
                    .map_err(|_| wrong_width(bytes, stringify!($number), size_of::<$number>()))?;
                Ok(if little_endian { $number::from_le_bytes(exact) } else { $number::from_be_bytes(exact) })
            }

            #[inline]
            fn append_to(&self, little_endian: bool, message: &mut Vec<u8>) {
                message.extend(if little_endian { self.to_le_bytes() } else { self.to_be_bytes() });
            }
        })*
    };
}

numbers! { i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 }

#[cold]
fn wrong_width(bytes: &[u8], name: &str, width: usize) -> Undecodable {
    Undecodable(format!("{} bytes where a value of type {name} has {width}", bytes.len()))
}

impl<T: RawValue + Record> MessageFormat for RawMessages<T> {
    type Record = T;
    type Decoder = RawMessages<T>;

    fn decoder(&self) -> Result<RawMessages<T>> {
        Ok(self.clone())
    }
}

impl<T: RawValue + 'static> MessageDecoder for RawMessages<T> {
    type Record = T;

    #[inline]
    fn decode(&mut self, message: &[u8], records: &mut Vec<T>) -> Result<Taken, Undecodable> {
        records.push(T::from_bytes(message, self.little_endian)?);
        Ok(Taken::Yes)
    }
}

impl<T: RawValue + 'static> MessageEncoder<T> for RawMessages<T> {
    #[inline]
    fn encode(&mut self, record: &T, message: &mut Vec<u8>) -> Result<Taken> {
        record.append_to(self.little_endian, message);
        Ok(Taken::Yes)
    }
}
