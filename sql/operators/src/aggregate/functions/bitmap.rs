//! The aggregates of bitmaps.
//!
//! The state is a row count, the length of a bitmap, that bitmap in Roaring's portable format, and a log of the values
//! since. The log is folded in when it is as long as the bitmap.

use roaring::RoaringBitmap;

use flott_schema::{Error, Result};
use flott_types::Type;

use super::lists::fields;
use super::numbers::DistinctCount;
use super::words::{add_i64, i64_at, set_size, size_at};
use crate::aggregate::Aggregate;
use crate::aggregate::function::{Definition, Growth, Kept, Retraction};
use crate::row::token::{NULL, items, put_bytes, put_int, take_bytes, take_int, take_null};

pub const FUNCTIONS: &[Definition] = &[
    define::<{ Bits::Build as usize }, false>("Bitmap.Build", &["BITMAP_BUILD_AGG"]),
    define::<{ Bits::And as usize }, false>("Bitmap.And", &["BITMAP_AND_AGG"]),
    define::<{ Bits::Or as usize }, false>("Bitmap.Or", &["BITMAP_OR_AGG"]),
    define::<{ Bits::Xor as usize }, false>("Bitmap.Xor", &["BITMAP_XOR_AGG"]),
    define::<{ Bits::Build as usize }, true>("BitmapCardinality.Build", &["BITMAP_BUILD_CARDINALITY_AGG"]),
    define::<{ Bits::And as usize }, true>("BitmapCardinality.And", &["BITMAP_AND_CARDINALITY_AGG"]),
    define::<{ Bits::Or as usize }, true>("BitmapCardinality.Or", &["BITMAP_OR_CARDINALITY_AGG"]),
    define::<{ Bits::Xor as usize }, true>("BitmapCardinality.Xor", &["BITMAP_XOR_CARDINALITY_AGG"]),
];

/// The parameters are constants, because a function pointer cannot capture values.
const fn define<const BITS: usize, const COUNTS: bool>(
    id: &'static str,
    names: &'static [&'static str],
) -> Definition {
    let result = |ty: &Type| {
        let is_taken = if Bits::ALL[BITS] == Bits::Build { *ty == Type::Int } else { ty.is_bitmap() };
        is_taken.then(|| if COUNTS { Type::BigInt } else { Type::bitmap() })
    };
    Definition {
        usage: if matches!(Bits::ALL[BITS], Bits::Build) { "(an INT)" } else { "(a BITMAP)" },
        growth: Growth::Always,
        retraction: match Bits::ALL[BITS] {
            Bits::Build if COUNTS => Retraction::BySet(|_| Ok(Box::new(DistinctCount { is_nullable: true }))),
            Bits::Xor => Retraction::Same,
            _ => Retraction::Replay(Kept::Distinct),
        },
        ..Definition::new(id, names, result, |_| {
            Ok(Box::new(Bitmaps { bits: Bits::ALL[BITS], counts: COUNTS }))
        })
    }
}

/// How a bitmap takes in a row.
#[derive(Clone, Copy, PartialEq)]
pub enum Bits {
    /// It adds an INT.
    Build,
    And,
    Or,
    Xor,
}

impl Bits {
    const ALL: [Bits; 4] = [Bits::Build, Bits::And, Bits::Or, Bits::Xor];
}

const ROWS: usize = 0;
const LENGTH: usize = 8;
const HEADER: usize = 12;
const LOG_BYTES_MIN: usize = 256;

pub struct Bitmaps {
    pub bits: Bits,
    /// Whether the result is the cardinality.
    pub counts: bool,
}

fn read(bytes: &[u8]) -> Result<RoaringBitmap> {
    RoaringBitmap::deserialize_from(bytes)
        .map_err(|error| Error::bad_input(format!("a BITMAP is damaged: {error}")))
}

fn write(mut bitmap: RoaringBitmap, to: &mut Vec<u8>) -> Result<()> {
    bitmap.optimize();
    bitmap.serialize_into(to).map_err(|error| Error::internal(format!("cannot write a BITMAP: {error}")))
}

impl Bitmaps {
    fn apply(&self, bitmap: Option<RoaringBitmap>, other: RoaringBitmap) -> RoaringBitmap {
        match (bitmap, self.bits) {
            (None, _) => other,
            (Some(bitmap), Bits::And) => bitmap & other,
            (Some(bitmap), Bits::Xor) => bitmap ^ other,
            (Some(bitmap), Bits::Or | Bits::Build) => bitmap | other,
        }
    }

    fn folded(&self, state: &[u8]) -> Result<RoaringBitmap> {
        let (settled, log) = state[HEADER..].split_at(size_at(state, LENGTH));
        let mut bitmap = (!settled.is_empty()).then(|| read(settled)).transpose()?;
        if self.bits == Bits::Build {
            let mut values = Vec::from_iter(log.as_chunks().0.iter().map(|value| u32::from_le_bytes(*value)));
            values.sort_unstable();
            return Ok(self.apply(bitmap, values.into_iter().collect()));
        }
        for other in items(log) {
            bitmap = Some(self.apply(bitmap, read(other)?));
        }
        Ok(bitmap.unwrap_or_default())
    }

    fn settle(state: &mut Vec<u8>, bitmap: RoaringBitmap) -> Result<()> {
        state.truncate(HEADER);
        write(bitmap, state)?;
        let length = state.len() - HEADER;
        set_size(state, LENGTH, length);
        Ok(())
    }

    fn settle_if_due(&self, state: &mut Vec<u8>) -> Result<()> {
        if state.len() > 2 * size_at(state, LENGTH) + LOG_BYTES_MIN {
            let bitmap = self.folded(state)?;
            Self::settle(state, bitmap)?;
        }
        Ok(())
    }

    #[inline]
    fn change(&self, state: &mut Vec<u8>, mut value: &[u8], sign: i64) -> Result<()> {
        if self.bits != Bits::Build {
            value = fields(value);
            if take_null(&mut value) {
                return Ok(());
            }
        }
        state.resize(state.len().max(HEADER), 0);
        if add_i64(state, ROWS, sign) <= 0 {
            state.clear();
            return Ok(());
        }
        match self.bits {
            Bits::Build => state.extend_from_slice(&(take_int(&mut value) as u32).to_le_bytes()),
            _ => put_bytes(take_bytes(&mut value), state),
        }
        self.settle_if_due(state)
    }
}

impl Aggregate for Bitmaps {
    fn add(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        self.change(state, value, 1)
    }

    /// Only for XOR, which undoes itself.
    fn retract(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        self.change(state, value, -1)
    }

    fn combine(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        add_i64(state, ROWS, i64_at(later, ROWS));
        let (settled, log) = later[HEADER..].split_at(size_at(later, LENGTH));
        match self.bits {
            _ if settled.is_empty() => {}
            // Many values are cheaper as a bitmap than in the log.
            Bits::Build => match read(settled)? {
                many if 4 * many.len() as usize > state.len() => {
                    let bitmap = self.folded(state)? | many;
                    Self::settle(state, bitmap)?;
                }
                few => state.extend(few.iter().flat_map(u32::to_le_bytes)),
            },
            _ => put_bytes(settled, state),
        }
        state.extend_from_slice(log);
        self.settle_if_due(state)
    }

    fn result(&self, state: &[u8], to: &mut Vec<u8>) -> Result<()> {
        if state.is_empty() {
            to.push(NULL);
        } else if self.counts {
            put_int(self.folded(state)?.len() as i64, to);
        } else {
            let mut bytes = Vec::new();
            write(self.folded(state)?, &mut bytes)?;
            put_int(1, to);
            put_bytes(&bytes, to);
        }
        Ok(())
    }
}
