//! Writes events straight into columns. Strings are views on the generator's static text.

use std::ptr::NonNull;
use std::sync::Arc;

use arrow_array::{
    ArrayRef, Int32Array, Int64Array, NullArray, StringViewArray, StructArray, TimestampMillisecondArray,
};
use arrow_buffer::{ArrowNativeType, BooleanBuffer, Buffer, NullBuffer, ScalarBuffer};
use arrow_schema::{DataType, Fields};
use flott_connectors::nexmark::{BidColumns, Event, Generator, begin_view, complete_view};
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
    /// Rows whose views are yet to be completed.
    filled: Vec<usize>,
    stale: Vec<usize>,
    pool: &'static [u8],
}

impl Kind {
    fn begin(&mut self, rows: usize) {
        self.filled.clear();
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
        self.texts[field].set(row, || begin_view(text, self.pool));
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
        let bits = Buffer::from_iter(self.present.iter().map(|word| word.to_le()));
        let nulls = Some(NullBuffer::new(BooleanBuffer::new(bits, 0, rows)));
        let columns = self.fields.iter().enumerate().map(|(at, field)| -> ArrayRef {
            match field.data_type() {
                DataType::Null => Arc::new(NullArray::new(rows)),
                DataType::Utf8View => {
                    let views = &mut self.texts[at].values;
                    self.filled.iter().for_each(|row| complete_view(&mut views[*row], self.pool));
                    let views = self.texts[at].finish(&self.stale);
                    // SAFETY: each view is zero or from `complete_view`, of a slice of the ASCII text that is buffer 0.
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

fn set_bits(words: impl Iterator<Item = u64>, rows: &mut Vec<usize>) {
    rows.clear();
    for (at, mut word) in words.enumerate() {
        while word != 0 {
            rows.push(at * 64 + word.trailing_zeros() as usize);
            word &= word - 1;
        }
    }
}

pub struct Events {
    /// Events after which the pattern of kinds repeats.
    period: usize,
    kinds: [Kind; 3],
    buffers: Arc<[Buffer]>,
}

impl Events {
    /// `columns` are the table's four, with the type `NULL` for whatever is skipped.
    pub fn new(columns: &[Column], period: usize) -> Self {
        let pool = Generator::text();
        let kinds = [PERSON, AUCTION, BID].map(|kind| match columns[kind + 1].ty.arrow() {
            DataType::Struct(fields) => Kind { fields, pool, ..Kind::default() },
            _ => Kind::default(),
        });
        // SAFETY: the text is static and immutable.
        let buffer =
            unsafe { Buffer::from_custom_allocation(NonNull::from(pool).cast(), pool.len(), Arc::new(())) };
        Events { period, kinds, buffers: [buffer].into() }
    }

    pub fn batch(&mut self, generator: &mut Generator, max: usize) -> Result<ChangeBatch> {
        // With whole periods each kind stays in the same rows, so the sparse columns touch little memory.
        let max = if max < self.period { max } else { max - max % self.period };
        let rows = generator.remaining().min(max as u64) as usize;
        self.kinds.iter_mut().for_each(|kind| kind.begin(rows));
        // Every row is a bid until it turns out otherwise.
        let mut types = vec![BID as i32; rows];
        let [people, auctions, bids] = &mut self.kinds;
        bids.present.fill(u64::MAX);
        let [auction, bidder, price, _, _, date_time, ..] =
            bids.numbers.each_mut().map(|one| &mut one.values[..]);
        let [_, _, _, channel, url, _, extra, ..] = bids.texts.each_mut().map(|one| &mut one.values[..]);
        let columns = BidColumns { auction, bidder, price, channel, url, date_time, extra };
        generator.fill_columns(rows, columns, &mut |row, event| {
            let (kind, to) = match event {
                Event::Person(_) => (PERSON, &mut *people),
                _ => (AUCTION, &mut *auctions),
            };
            types[row] = kind as i32;
            bids.present[row / 64] &= !(1 << (row % 64));
            write(to, row, event);
        });
        let mut columns: Vec<ArrayRef> = vec![Arc::new(Int32Array::from(types))];
        for kind in &mut self.kinds {
            columns.push(kind.finish(rows, &self.buffers)?);
        }
        ChangeBatch::new(rows, columns)
    }
}

fn write(to: &mut Kind, row: usize, event: &Event) {
    to.present[row / 64] |= 1 << (row % 64);
    to.filled.push(row);
    match event {
        Event::Bid(_) => {}
        Event::Person(person) => {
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
