//! Merges the pieces of a column from which many batches will be gathered.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{BinaryViewType, ByteViewType, StringViewType};
use arrow_array::{Array, ArrayRef, GenericByteViewArray};
use arrow_buffer::{Buffer, NullBufferBuilder};
use arrow_schema::DataType;

use flott_schema::Result;

use crate::row::arrow_error;

const BUFFER_BYTES_MAX: usize = if cfg!(test) { 100 } else { 1 << 30 };
/// A view holds up to this many bytes itself.
const INLINE_BYTES: u32 = 12;

/// There must be a piece.
pub fn merged(pieces: Vec<ArrayRef>) -> Result<ArrayRef> {
    match pieces[0].data_type() {
        _ if pieces.len() == 1 => Ok(pieces[0].clone()),
        DataType::Utf8View => Ok(merged_views::<StringViewType>(pieces)),
        DataType::BinaryView => Ok(merged_views::<BinaryViewType>(pieces)),
        _ => arrow_select::concat::concat(&Vec::from_iter(pieces.iter().map(|piece| &**piece)))
            .map_err(arrow_error),
    }
}

/// Merges the buffers too, since each batch that is gathered from a column lists them all.
fn merged_views<T: ByteViewType>(pieces: Vec<ArrayRef>) -> ArrayRef {
    let rows = pieces.iter().map(|piece| piece.len()).sum();
    let buffers_of_all = pieces.iter().flat_map(|piece| piece.as_byte_view::<T>().data_buffers().iter());
    let mut bytes_left: usize = buffers_of_all.map(Buffer::len).sum();
    let (mut views, mut nulls) = (Vec::with_capacity(rows), NullBufferBuilder::new(rows));
    let (mut buffers, mut last) = (Vec::new(), Vec::with_capacity(bytes_left.min(BUFFER_BYTES_MAX)));
    for piece in pieces {
        let piece = piece.as_byte_view::<T>();
        let append = |buffer: &Buffer| {
            if last.len() + buffer.len() > BUFFER_BYTES_MAX {
                last.shrink_to_fit();
                buffers.push(Buffer::from_vec(std::mem::replace(
                    &mut last,
                    Vec::with_capacity(bytes_left.min(BUFFER_BYTES_MAX)),
                )));
            }
            let place = (buffers.len() as u128) << 64 | (last.len() as u128) << 96;
            last.extend_from_slice(buffer);
            bytes_left -= buffer.len();
            place
        };
        let places: Vec<u128> = piece.data_buffers().iter().map(append).collect();
        // A long view is its length, its prefix, the number of its buffer and its offset there.
        views.extend(piece.views().iter().map(|view| match places.get((view >> 64) as u32 as usize) {
            _ if *view as u32 <= INLINE_BYTES => *view,
            Some(place) => (view & !(u128::from(u32::MAX) << 64)) + place,
            None => 0,
        }));
        match piece.nulls() {
            Some(own) => nulls.append_buffer(own),
            None => nulls.append_n_non_nulls(piece.len()),
        }
    }
    buffers.push(Buffer::from_vec(last));
    // SAFETY: each view is empty, inline and unchanged, or points to a copy of its bytes.
    Arc::new(unsafe { GenericByteViewArray::<T>::new_unchecked(views.into(), buffers, nulls.finish()) })
}

#[cfg(test)]
mod tests {
    use arrow_array::StringViewArray;

    use super::*;

    #[test]
    fn merged_strings_are_valid_and_unchanged() {
        let text =
            |row: usize| (!row.is_multiple_of(11)).then(|| format!("{row:é>width$}", width = row % 23));
        let piece = |part: usize| {
            Arc::new(StringViewArray::from_iter((part * part..(part + 1) * (part + 1)).map(text)))
        };
        let all = merged((0..12).map(|part| piece(part) as ArrayRef).collect()).unwrap();
        all.to_data().validate_full().unwrap();
        assert_eq!(all.as_string_view(), &StringViewArray::from_iter((0..144).map(text)));
    }
}
