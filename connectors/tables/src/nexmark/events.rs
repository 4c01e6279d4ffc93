//! Writes events straight into columns. Strings are views on the generator's static text.

use std::ptr::NonNull;
use std::sync::Arc;

use arrow_array::builder::make_view;
use arrow_array::{
    ArrayRef, Int32Array, Int64Array, NullArray, StringViewArray, StructArray, TimestampMillisecondArray,
};
use arrow_buffer::{ArrowNativeType, BooleanBuffer, Buffer, NullBuffer, ScalarBuffer};
use arrow_schema::{DataType, Fields};
use flott_connectors::nexmark::{Bid, Event, Generator};
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::Result;
use flott_types::Column;

/// The values of `event_type`.
const PERSON: usize = 0;
const AUCTION: usize = 1;
const BID: usize = 2;
const FIELDS_MAX: usize = 10;

/// The values of one field; empty if it is skipped.
#[derive(Default)]
struct Values<T> {
    values: Vec<T>,
    /// The previous batch's values.
    lent: Option<Buffer>,
}

impl<T: ArrowNativeType> Values<T> {
    /// Reuses the previous buffer if it is free again, since most of it is already zero or will be overwritten.
    fn begin(&mut self, rows: usize) {
        self.values = self.lent.take().and_then(|lent| lent.into_vec().ok()).unwrap_or_default();
        self.values.resize(rows, T::default());
    }

    #[inline(always)]
    fn set(&mut self, row: usize, value: impl FnOnce() -> T) {
        if let Some(slot) = self.values.get_mut(row) {
            *slot = value();
        }
    }

    fn finish(&mut self, stale: &[usize]) -> ScalarBuffer<T> {
        stale.iter().for_each(|row| self.set(*row, T::default));
        self.lent.insert(Buffer::from_vec(std::mem::take(&mut self.values))).clone().into()
    }
}

/// The column of one kind of event.
#[derive(Default)]
struct Kind {
    /// Empty if the column is skipped.
    fields: Fields,
    numbers: [Values<i64>; FIELDS_MAX],
    texts: [Values<u128>; FIELDS_MAX],
    /// One bit per row, for this batch and the previous one.
    present: Vec<u64>,
    previous: Vec<u64>,
    filled: Vec<usize>,
    stale: Vec<usize>,
    pool: &'static [u8],
}

impl Kind {
    fn begin(&mut self, rows: usize) {
        self.previous = std::mem::replace(&mut self.present, vec![0; rows.div_ceil(64)]);
        for (at, field) in self.fields.iter().enumerate() {
            match field.data_type() {
                DataType::Null => {}
                DataType::Utf8View => self.texts[at].begin(rows),
                _ => self.numbers[at].begin(rows),
            }
        }
    }

    #[inline(always)]
    fn number(&mut self, row: usize, field: usize, value: i64) {
        self.numbers[field].set(row, || value);
    }

    #[inline(always)]
    fn text(&mut self, row: usize, field: usize, text: &str) {
        let offset = text.as_ptr().addr().wrapping_sub(self.pool.as_ptr().addr());
        self.texts[field].set(row, || text.len() as u128 | (offset as u128) << 96);
    }

    fn finish(&mut self, rows: usize, buffers: &Arc<[Buffer]>) -> Result<ArrayRef> {
        if self.fields.is_empty() {
            return Ok(Arc::new(NullArray::new(rows)));
        }
        // Old strings under nulls would count towards the size of the batch.
        set_bits(
            self.previous.iter().zip(&self.present).map(|(previous, present)| previous & !present),
            &mut self.stale,
        );
        set_bits(self.present.iter().copied(), &mut self.filled);
        let bits = Buffer::from_iter(self.present.iter().map(|word| word.to_le()));
        let nulls = Some(NullBuffer::new(BooleanBuffer::new(bits, 0, rows)));
        let columns = self.fields.iter().enumerate().map(|(at, field)| -> ArrayRef {
            match field.data_type() {
                DataType::Null => Arc::new(NullArray::new(rows)),
                DataType::Utf8View => {
                    complete(&mut self.texts[at].values, &self.filled, self.pool);
                    let views = self.texts[at].finish(&self.stale);
                    // SAFETY: each view is zero or from `complete`, of a slice of the ASCII text that is buffer 0.
                    Arc::new(unsafe { StringViewArray::new_unchecked(views, buffers.clone(), nulls.clone()) })
                }
                DataType::Int64 => {
                    Arc::new(Int64Array::new(self.numbers[at].finish(&self.stale), nulls.clone()))
                }
                _ => Arc::new(TimestampMillisecondArray::new(
                    self.numbers[at].finish(&self.stale),
                    nulls.clone(),
                )),
            }
        });
        let columns = columns.collect();
        Ok(Arc::new(StructArray::try_new(self.fields.clone(), columns, nulls)?))
    }
}

/// Keeps the first bytes of a word.
static MASKS: [u128; 13] = {
    let mut masks = [0; 13];
    let mut bytes = 0;
    while bytes < masks.len() {
        masks[bytes] = (1 << (8 * bytes)) - 1;
        bytes += 1;
    }
    masks
};

fn set_bits(words: impl Iterator<Item = u64>, rows: &mut Vec<usize>) {
    rows.clear();
    for (at, mut word) in words.enumerate() {
        while word != 0 {
            rows.push(at * 64 + word.trailing_zeros() as usize);
            word &= word - 1;
        }
    }
}

/// Adds the first bytes to views that have only a length and an offset. In a loop this short, the cache misses
/// on the text overlap.
#[inline(never)]
fn complete(views: &mut [u128], rows: &[usize], pool: &[u8]) {
    for row in rows {
        let Some(view) = views.get_mut(*row) else { return };
        let (len, offset) = (*view as u32 as usize, (*view >> 96) as usize);
        *view = match (pool[offset..].first_chunk().copied().map(u128::from_le_bytes), MASKS.get(len)) {
            (Some(head), Some(mask)) => len as u128 | (head & mask) << 32,
            (Some(head), None) => *view | u128::from(head as u32) << 32,
            (None, _) => make_view(&pool[offset..][..len], 0, offset as u32),
        };
    }
}

pub struct Events {
    types: Vec<i32>,
    kinds: [Kind; 3],
    buffers: Arc<[Buffer]>,
}

impl Events {
    /// `columns` are the table's four, with the type `NULL` for whatever is skipped.
    pub fn new(columns: &[Column]) -> Self {
        let pool = Generator::text();
        let kinds = [PERSON, AUCTION, BID].map(|kind| match columns[kind + 1].ty.arrow() {
            DataType::Struct(fields) => Kind { fields, pool, ..Kind::default() },
            _ => Kind::default(),
        });
        // SAFETY: the text is static and immutable.
        let buffer =
            unsafe { Buffer::from_custom_allocation(NonNull::from(pool).cast(), pool.len(), Arc::new(())) };
        Events { types: Vec::new(), kinds, buffers: [buffer].into() }
    }

    pub fn batch(&mut self, generator: &mut Generator, max: usize) -> Result<ChangeBatch> {
        let rows = generator.remaining().min(max as u64) as usize;
        self.kinds.iter_mut().for_each(|kind| kind.begin(rows));
        // Every row is a bid until it turns out otherwise.
        self.types = vec![BID as i32; rows];
        self.kinds[BID].present.fill(u64::MAX);
        for row in 0..rows {
            generator.visit(
                self,
                |events, bid| events.bid(row, bid),
                |events, event| events.other(row, event),
            );
        }
        let mut columns: Vec<ArrayRef> = vec![Arc::new(Int32Array::from(std::mem::take(&mut self.types)))];
        for kind in &mut self.kinds {
            columns.push(kind.finish(rows, &self.buffers)?);
        }
        ChangeBatch::new(rows, columns)
    }

    #[inline(always)]
    fn bid(&mut self, row: usize, bid: &Bid) {
        let to = &mut self.kinds[BID];
        to.number(row, 0, bid.auction);
        to.number(row, 1, bid.bidder);
        to.number(row, 2, bid.price);
        to.text(row, 3, &bid.channel);
        to.text(row, 4, &bid.url);
        to.number(row, 5, bid.date_time);
        to.text(row, 6, &bid.extra);
    }

    fn mark(&mut self, row: usize, kind: usize) -> &mut Kind {
        self.types[row] = kind as i32;
        self.kinds[BID].present[row / 64] &= !(1 << (row % 64));
        self.kinds[kind].present[row / 64] |= 1 << (row % 64);
        &mut self.kinds[kind]
    }

    #[inline(never)]
    fn other(&mut self, row: usize, event: &Event) {
        match event {
            Event::Bid(bid) => self.bid(row, bid),
            Event::Person(person) => {
                let to = self.mark(row, PERSON);
                to.number(row, 0, person.id);
                to.text(row, 1, &person.name);
                to.text(row, 2, &person.email_address);
                to.text(row, 3, &person.credit_card);
                to.text(row, 4, &person.city);
                to.text(row, 5, &person.state);
                to.number(row, 6, person.date_time);
                to.text(row, 7, &person.extra);
            }
            Event::Auction(auction) => {
                let to = self.mark(row, AUCTION);
                to.number(row, 0, auction.id);
                to.text(row, 1, &auction.item_name);
                to.text(row, 2, &auction.description);
                to.number(row, 3, auction.initial_bid);
                to.number(row, 4, auction.reserve);
                to.number(row, 5, auction.date_time);
                to.number(row, 6, auction.expires);
                to.number(row, 7, auction.seller);
                to.number(row, 8, auction.category);
                to.text(row, 9, &auction.extra);
            }
        }
    }
}
