//! Bids as columns. Each field is one short loop over a run of bids.

use std::ops::Range;

use flott_dataflow::state::prefetch;

use super::event_maker::EventMaker;
use super::price::price;
use super::random::{Random, halves};
use super::timeline::EventPosition;
use super::views::complete_view;
use super::word_pools::WordPools;

/// The most bids in a run.
pub(super) const RUN_MAX: usize = 64;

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

#[inline(always)]
pub(super) fn part<'a, T>(column: &'a mut [T], rows: &Range<usize>) -> &'a mut [T] {
    column.get_mut(rows.clone()).unwrap_or_default()
}

/// Bids whose fields are computed together, in one vector.
const LANES: usize = 8;

/// Fills a column from one word of each bid's random sequence. `number_of` has a loop of its own, which vectorizes.
#[inline(always)]
fn draw<T>(
    column: &mut [T],
    sequences: &[[Random; LANES]],
    numbers: &mut [[u64; LANES]; RUN_MAX / LANES],
    index: u64,
    number_of: impl Fn(u64) -> u64,
    value_of: impl Fn(u64) -> T,
) {
    if column.is_empty() {
        return;
    }
    for (numbers, sequences) in numbers.iter_mut().zip(sequences) {
        for lane in 0..LANES {
            numbers[lane] = number_of(sequences[lane].word_at(index));
        }
    }
    for (value, number) in column.iter_mut().zip(numbers.as_flattened()) {
        *value = value_of(*number);
    }
}

impl BidColumns<'_> {
    /// Writes all but the times of bids of one epoch, as [`EventMaker::bid`] makes them.
    pub(super) fn begin(&mut self, maker: &EventMaker, first: EventPosition, step: u64, rows: &Range<usize>) {
        #[cfg(target_arch = "x86_64")]
        if is_x86_feature_detected!("avx512dq") && is_x86_feature_detected!("avx512vl") {
            // SAFETY: the processor has the features.
            return unsafe { self.write_with_avx512(maker, first, step, rows) };
        } else if is_x86_feature_detected!("avx2") {
            // SAFETY: the processor has the feature.
            return unsafe { self.write_with_avx2(maker, first, step, rows) };
        }
        self.write(maker, first, step, rows);
    }

    /// Only AVX-512 multiplies 64-bit lanes.
    #[cfg(target_arch = "x86_64")]
    #[target_feature(enable = "avx512dq,avx512vl")]
    fn write_with_avx512(
        &mut self,
        maker: &EventMaker,
        first: EventPosition,
        step: u64,
        rows: &Range<usize>,
    ) {
        self.write(maker, first, step, rows);
    }

    #[cfg(target_arch = "x86_64")]
    #[target_feature(enable = "avx2")]
    fn write_with_avx2(&mut self, maker: &EventMaker, first: EventPosition, step: u64, rows: &Range<usize>) {
        self.write(maker, first, step, rows);
    }

    #[inline(always)]
    fn write(&mut self, maker: &EventMaker, first: EventPosition, step: u64, rows: &Range<usize>) {
        // A copy cannot alias the columns, so its fields stay in registers.
        let maker = maker.clone();
        let (mut sequences, numbers) =
            ([[Random::default(); LANES]; RUN_MAX / LANES], &mut [[0; LANES]; RUN_MAX / LANES]);
        let sequences = &mut sequences[..rows.len().div_ceil(LANES)];
        for (at, sequences) in sequences.iter_mut().enumerate() {
            for (lane, random) in sequences.iter_mut().enumerate() {
                *random = maker.random(first.number + (at * LANES + lane) as u64 * step);
            }
        }
        let (pool, views) = (maker.words.bytes(), maker.words.channel_views());
        let extra = |word| {
            let (start, len) = maker.bid_extra_span(halves(word));
            u64::from(start) << 32 | u64::from(len)
        };
        draw(part(self.extra, rows), sequences, numbers, 4, extra, |span| {
            prefetch(&pool[(span >> 32) as usize]);
            u128::from(span >> 32) << 96 | u128::from(span as u32)
        });
        let mut channels = [&views[0]; RUN_MAX];
        let channels =
            &mut channels[..if self.channel.is_empty() && self.url.is_empty() { 0 } else { rows.len() }];
        let channel = |word| WordPools::channel_number(halves(word)).into();
        draw(channels, sequences, numbers, 3, channel, |number| {
            prefetch(&views[number as usize]);
            &views[number as usize]
        });
        let auction = |word| maker.bid_auction(first, halves(word)) as u64;
        draw(part(self.auction, rows), sequences, numbers, 0, auction, u64::cast_signed);
        let bidder = |word| maker.bidder(first, halves(word)) as u64;
        draw(part(self.bidder, rows), sequences, numbers, 1, bidder, u64::cast_signed);
        draw(part(self.price, rows), sequences, numbers, 2, |word| price(word) as u64, u64::cast_signed);
        for (at, column) in [&mut self.channel, &mut self.url].into_iter().enumerate() {
            part(column, rows).iter_mut().zip(&*channels).for_each(|(view, views)| *view = views[at]);
        }
    }

    /// Completes the views of a run.
    pub(super) fn complete(&mut self, rows: &Range<usize>, pool: &[u8]) {
        part(self.extra, rows).iter_mut().for_each(|view| complete_view(view, pool));
    }
}

#[cfg(test)]
mod tests {
    use super::super::views::INLINE_BYTES;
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
