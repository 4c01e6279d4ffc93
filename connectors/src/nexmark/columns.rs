//! Bids as columns. Each field is one short loop over a run of bids.
//!
//! Strings are Arrow views on the generator's text. A view includes the first bytes of its string, so it is made in
//! two steps, with time for a prefetch in between.

use std::ops::Range;

use flott_dataflow::state::prefetch;

use super::event_maker::EventMaker;
use super::price::price;
use super::random::{Random, halves};
use super::timeline::EventPosition;
use super::word_pools::WordPools;

/// The most bids in a run.
pub(super) const RUN_MAX: usize = 64;
/// A view holds up to this many bytes itself.
const INLINE_BYTES: usize = 12;

/// Each column has a value per event, or is empty to be skipped.
pub struct BidColumns<'a> {
    pub auction: &'a mut [i64],
    pub bidder: &'a mut [i64],
    pub price: &'a mut [i64],
    pub channel: &'a mut [u128],
    pub url: &'a mut [u128],
    pub date_time: &'a mut [i64],
    pub extra: &'a mut [u128],
}

/// Keeps the first bytes of a word.
static MASKS: [u128; INLINE_BYTES + 1] = {
    let mut masks = [0; INLINE_BYTES + 1];
    let mut bytes = 0;
    while bytes < masks.len() {
        masks[bytes] = (1 << (8 * bytes)) - 1;
        bytes += 1;
    }
    masks
};

/// The length and offset of a string of `pool`.
#[inline(always)]
pub fn begin_view(text: &str, pool: &[u8]) -> u128 {
    text.as_bytes().first().into_iter().for_each(prefetch);
    text.len() as u128 | (text.as_ptr().addr().wrapping_sub(pool.as_ptr().addr()) as u128) << 96
}

/// Adds the first bytes to a result of [`begin_view`]. The pool ends with a word of padding.
#[inline(always)]
pub fn complete_view(view: &mut u128, pool: &[u8]) {
    let (len, offset) = (*view as u32 as usize, (*view >> 96) as usize);
    let mut head = [0; 16];
    head.copy_from_slice(&pool[offset..offset + 16]);
    *view = match MASKS.get(len) {
        Some(mask) => len as u128 | (u128::from_le_bytes(head) & mask) << 32,
        None => *view | u128::from(u128::from_le_bytes(head) as u32) << 32,
    };
}

#[inline(always)]
pub(super) fn part<'a, T>(column: &'a mut [T], rows: &Range<usize>) -> &'a mut [T] {
    column.get_mut(rows.clone()).unwrap_or_default()
}

/// Fills a column from one word of each bid's random sequence. The words have a loop of their own, which vectorizes.
#[inline(always)]
fn draw<T>(
    column: &mut [T],
    sequences: &[Random],
    words: &mut [u64],
    index: u64,
    value_of: impl Fn(u64) -> T,
) {
    if column.is_empty() {
        return;
    }
    for (word, random) in words.iter_mut().zip(sequences) {
        *word = random.word_at(index);
    }
    for (value, word) in column.iter_mut().zip(words) {
        *value = value_of(*word);
    }
}

impl BidColumns<'_> {
    /// Writes all but the times of bids of one epoch, as [`EventMaker::bid`] makes them.
    pub(super) fn begin(&mut self, maker: &EventMaker, first: EventPosition, step: u64, rows: &Range<usize>) {
        #[cfg(target_arch = "x86_64")]
        if is_x86_feature_detected!("avx2") {
            // SAFETY: the processor has the feature.
            return unsafe { self.write_with_avx2(maker, first, step, rows) };
        }
        self.write(maker, first, step, rows);
    }

    #[cfg(target_arch = "x86_64")]
    #[target_feature(enable = "avx2")]
    fn write_with_avx2(&mut self, maker: &EventMaker, first: EventPosition, step: u64, rows: &Range<usize>) {
        self.write(maker, first, step, rows);
    }

    #[inline(always)]
    fn write(&mut self, maker: &EventMaker, first: EventPosition, step: u64, rows: &Range<usize>) {
        let (mut sequences, mut words) = ([Random::default(); RUN_MAX], [0; RUN_MAX]);
        let (words, pool) = (&mut words[..rows.len().next_multiple_of(4)], maker.words.bytes());
        for (at, random) in sequences[..words.len()].iter_mut().enumerate() {
            *random = maker.random(first.number + at as u64 * step);
        }
        // A copy cannot alias the columns, so its fields stay in registers.
        let maker = maker.clone();
        let channel = |word| maker.words.channel(WordPools::channel_number(halves(word)));
        draw(part(self.extra, rows), &sequences, words, 4, |word| {
            begin_view(&maker.bid_extra(halves(word)), pool)
        });
        draw(part(self.auction, rows), &sequences, words, 0, |word| maker.bid_auction(first, halves(word)));
        draw(part(self.channel, rows), &sequences, words, 3, |word| begin_view(&channel(word).0, pool));
        draw(part(self.bidder, rows), &sequences, words, 1, |word| maker.bidder(first, halves(word)));
        draw(part(self.url, rows), &sequences, words, 3, |word| begin_view(&channel(word).1, pool));
        draw(part(self.price, rows), &sequences, words, 2, price);
    }

    /// Completes the views of a run.
    pub(super) fn complete(&mut self, rows: &Range<usize>, pool: &[u8]) {
        for column in [&mut self.extra, &mut self.channel, &mut self.url] {
            part(column, rows).iter_mut().for_each(|view| complete_view(view, pool));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Event, Generator, NexmarkConfig};
    use super::*;

    fn text_of(view: u128) -> Vec<u8> {
        let (bytes, len) = (view.to_le_bytes(), view as u32 as usize);
        if len <= INLINE_BYTES {
            assert!(bytes[4 + len..].iter().all(|byte| *byte == 0));
            return bytes[4..4 + len].to_vec();
        }
        [&bytes[4..8], &Generator::text()[(view >> 96) as usize..][4..len]].concat()
    }

    #[test]
    fn columns_hold_the_events_of_the_iterator() {
        const ROWS: usize = 333;
        for (step, events_per_second, out_of_order_group_size, bid_proportion) in [
            (1, 10_000_000, 1, 46),
            (3, 7_777, 1, 46),
            (1, 123_456, 1, 200),
            (70, 9, 1, 46),
            (2, 10_000, 7, 46),
        ] {
            let config = NexmarkConfig {
                events_per_second,
                out_of_order_group_size,
                bid_proportion,
                ..Default::default()
            };
            let mut generator = Generator::new(&config, 5, step, 1000).unwrap();
            let mut wanted = generator.clone();
            while generator.remaining() > 0 {
                let (mut numbers, mut texts, mut others) = ([[0; ROWS]; 4], [[0; ROWS]; 3], vec![None; ROWS]);
                let ([auction, bidder, price, date_time], [channel, url, extra]) = (&mut numbers, &mut texts);
                let bids = BidColumns { auction, bidder, price, channel, url, date_time, extra };
                generator.fill_columns(ROWS, bids, &mut |row, event| others[row] = Some(event.clone()));
                for (row, (_, event)) in wanted.by_ref().take(ROWS).enumerate() {
                    let Event::Bid(bid) = event else {
                        assert_eq!(others[row], Some(event));
                        continue;
                    };
                    assert_eq!(
                        numbers.map(|all| all[row]),
                        [bid.auction, bid.bidder, bid.price, bid.date_time]
                    );
                    assert_eq!(
                        texts.map(|all| text_of(all[row])),
                        [&bid.channel, &bid.url, &bid.extra].map(|text| text.as_bytes())
                    );
                }
                assert_eq!(generator.position(), wanted.position());
            }
        }
    }
}
