//! Generates the event at a position, following the Java generator.

use std::hint::select_unpredictable;

use flott_dataflow::state::prefetch;

use super::config::NexmarkConfig;
use super::model::{Auction, Bid, Event, Person};
use super::price::price;
use super::random::{Random, below, halves};
use super::text::Text;
use super::timeline::{EventPosition, Stride, Timeline};
use super::word_pools::WordPools;

/// Ids do not begin at 0, so that queries for a given id find something in short streams too.
pub(super) const FIRST_PERSON_ID: i64 = 1000;
pub(super) const FIRST_AUCTION_ID: i64 = 1000;
pub(super) const FIRST_CATEGORY_ID: i64 = 10;
const CATEGORIES: u32 = 5;

/// Sellers, bidders and bids may refer to this many future people and auctions, as if events were reordered.
pub(super) const ID_LEAD: i64 = 10;
/// One person or auction in this many is hot.
pub(super) const HOT_EVERY: i64 = 100;

/// Item names and descriptions are shorter than this.
const ITEM_NAME_BYTES_END: u32 = 20;
const DESCRIPTION_BYTES_END: u32 = 100;
/// Bytes that a number contributes to an event's size.
const NUMBER_BYTES: u32 = 8;

/// Maps positions to events, and holds the parameters for it.
#[derive(Clone)]
pub(super) struct EventMaker {
    seed: u64,
    people_per_epoch: i64,
    auctions_per_epoch: i64,
    /// Offsets below this are people.
    auction_offset: u64,
    /// Offsets from this on are bids.
    bid_offset: u64,
    hot_auction_ratio: u32,
    hot_seller_ratio: u32,
    hot_bidder_ratio: u32,
    auctions_in_flight: i64,
    active_people: i64,
    /// The span of events in which [`Self::auctions_in_flight`] auctions open.
    auction_horizon: Stride,
    person_average_bytes: u32,
    auction_average_bytes: u32,
    bid_extra: ExtraLength,
    pub words: &'static WordPools,
}

/// The lengths that `extra` may have.
#[derive(Clone, Copy)]
struct ExtraLength {
    shortest: u32,
    /// The number of possible lengths, from the shortest up; at least 1.
    choices: u32,
}

impl ExtraLength {
    /// The shortfall from the average, plus or minus a fifth; zero without a shortfall.
    #[inline]
    fn new(bytes: u32, average_bytes: u32) -> Self {
        let missing = average_bytes.saturating_sub(bytes);
        // A fifth, rounded to the nearest.
        let spread = (2 * missing + 5) / 10;
        Self { shortest: missing - spread, choices: (2 * spread).max(1) }
    }

    #[inline]
    fn length(self, draw: u32) -> u32 {
        self.shortest + below(draw, self.choices)
    }

    #[inline]
    fn cut(self, words: &WordPools, (length_draw, draw): (u32, u32)) -> Text {
        words.filler(draw, self.length(length_draw))
    }
}

impl EventMaker {
    /// The settings must be valid.
    pub fn new(config: &NexmarkConfig, timeline: &Timeline) -> Self {
        let horizon_events = u64::from(config.auctions_in_flight) * u64::from(config.total_proportion())
            / u64::from(config.auction_proportion.max(1));
        Self {
            seed: config.seed,
            people_per_epoch: config.person_proportion.into(),
            auctions_per_epoch: config.auction_proportion.into(),
            auction_offset: config.person_proportion.into(),
            bid_offset: (config.person_proportion + config.auction_proportion).into(),
            hot_auction_ratio: config.hot_auction_ratio,
            hot_seller_ratio: config.hot_seller_ratio,
            hot_bidder_ratio: config.hot_bidder_ratio,
            auctions_in_flight: config.auctions_in_flight.into(),
            active_people: config.active_people.into(),
            auction_horizon: timeline.stride(horizon_events),
            person_average_bytes: config.person_average_bytes,
            auction_average_bytes: config.auction_average_bytes,
            bid_extra: ExtraLength::new(4 * NUMBER_BYTES, config.bid_average_bytes),
            words: WordPools::shared(),
        }
    }

    #[inline]
    pub fn is_bid(&self, place: EventPosition) -> bool {
        place.offset >= self.bid_offset
    }

    /// The event at a position. Always inlined, as is [`Self::bid`], so that the event is built in place
    /// rather than copied.
    #[inline(always)]
    pub fn event(&self, place: EventPosition, timeline: &Timeline) -> Event {
        if self.is_bid(place) {
            Event::Bid(self.bid(place))
        } else if place.offset >= self.auction_offset {
            Event::Auction(self.auction(place, timeline))
        } else {
            Event::Person(self.person(place))
        }
    }

    /// The bid at a position, which must be a bid's.
    #[inline(always)]
    pub fn bid(&self, place: EventPosition) -> Bid {
        let mut random = self.random(place.number);
        let auction = self.bid_auction(place, random.pair());
        let bidder = self.bidder(place, random.pair());
        let price = price(random.word());
        let (channel, url) = self.words.channel(WordPools::channel_number(random.pair()));
        let extra = self.bid_extra(random.pair());
        Bid { auction, bidder, price, channel, url, date_time: place.timestamp_ms, extra }
    }

    #[inline(always)]
    pub fn random(&self, number: u64) -> Random {
        Random::new(self.seed, number)
    }

    #[inline(always)]
    pub fn bid_auction(&self, place: EventPosition, (hot_draw, draw): (u32, u32)) -> i64 {
        let last = (place.epoch as i64 + 1) * self.auctions_per_epoch - 1;
        let (hot, is_hot) = (last / HOT_EVERY * HOT_EVERY, below(hot_draw, self.hot_auction_ratio) > 0);
        FIRST_AUCTION_ID + select_unpredictable(is_hot, hot, self.open_auction(draw, last))
    }

    #[inline(always)]
    pub fn bidder(&self, place: EventPosition, (hot_draw, draw): (u32, u32)) -> i64 {
        let last = (place.epoch as i64 + 1) * self.people_per_epoch - 1;
        // The second of the hundred; the first is the hot seller.
        let (hot, is_hot) = (last / HOT_EVERY * HOT_EVERY + 1, below(hot_draw, self.hot_bidder_ratio) > 0);
        // Twice: see `Bid::bidder`.
        FIRST_PERSON_ID + FIRST_PERSON_ID + select_unpredictable(is_hot, hot, self.active_person(draw, last))
    }

    #[inline(always)]
    pub fn bid_extra(&self, draws: (u32, u32)) -> Text {
        self.bid_extra.cut(self.words, draws)
    }

    /// The start and length of [`Self::bid_extra`] in the pool.
    #[inline(always)]
    pub fn bid_extra_span(&self, (length_draw, draw): (u32, u32)) -> (u32, u32) {
        let length = self.bid_extra.length(length_draw);
        (WordPools::filler_start(draw, length), length)
    }

    /// Prefetches what a person at this position looks up, or the text that an auction trims.
    #[inline]
    pub fn prefetch(&self, place: EventPosition) {
        let random = self.random(place.number);
        if place.offset < self.auction_offset {
            return self.words.prefetch_email(halves(random.word_at(0)).1);
        }
        for (word, end) in [(3, ITEM_NAME_BYTES_END), (4, DESCRIPTION_BYTES_END)] {
            if let [first, .., last] = self.words.untrimmed_prose(halves(random.word_at(word)), end).1 {
                prefetch(first);
                prefetch(last);
            }
        }
    }

    fn auction(&self, place: EventPosition, timeline: &Timeline) -> Auction {
        let mut random = self.random(place.number);
        let (hot_draw, draw) = random.pair();
        let last_person = (place.epoch as i64 + 1) * self.people_per_epoch - 1;
        let seller = if below(hot_draw, self.hot_seller_ratio) > 0 {
            last_person / HOT_EVERY * HOT_EVERY
        } else {
            self.active_person(draw, last_person)
        };
        let initial_bid = price(random.word());
        let horizon_ms = timeline.passing_ms(place, &self.auction_horizon);
        let length_ms = 1 + random.below_wide(2 * horizon_ms as u64) as i64;
        let item_name = self.words.prose(random.pair(), ITEM_NAME_BYTES_END);
        let description = self.words.prose(random.pair(), DESCRIPTION_BYTES_END);
        let bytes = 6 * NUMBER_BYTES + (item_name.len() + description.len()) as u32;
        Auction {
            id: FIRST_AUCTION_ID
                + place.epoch as i64 * self.auctions_per_epoch
                + (place.offset - self.auction_offset) as i64,
            item_name,
            description,
            initial_bid,
            reserve: initial_bid + price(random.word()),
            date_time: place.timestamp_ms,
            expires: place.timestamp_ms + length_ms,
            seller: FIRST_PERSON_ID + seller,
            category: FIRST_CATEGORY_ID + i64::from(below(random.pair().0, CATEGORIES)),
            extra: ExtraLength::new(bytes, self.auction_average_bytes).cut(self.words, random.pair()),
        }
    }

    fn person(&self, place: EventPosition) -> Person {
        let mut random = self.random(place.number);
        let (name_draw, email_draw) = random.pair();
        let (card_draw, city_draw) = random.pair();
        let name = self.words.name(name_draw);
        let email_address = self.words.email(email_draw);
        let credit_card = self.words.credit_card(card_draw);
        let city = self.words.city(city_draw);
        let state = self.words.state(random.pair().0);
        let bytes = NUMBER_BYTES
            + (name.len() + email_address.len() + credit_card.len() + city.len() + state.len()) as u32;
        Person {
            id: FIRST_PERSON_ID + place.epoch as i64 * self.people_per_epoch + place.offset as i64,
            name,
            email_address,
            credit_card,
            city,
            state,
            date_time: place.timestamp_ms,
            extra: ExtraLength::new(bytes, self.person_average_bytes).cut(self.words, random.pair()),
        }
    }

    /// A random recent auction, or one of the next few. Zero-based, as everywhere here.
    #[inline]
    fn open_auction(&self, draw: u32, last: i64) -> i64 {
        let first = (last - self.auctions_in_flight).max(0);
        first + i64::from(below(draw, (last - first + 1 + ID_LEAD) as u32))
    }

    /// A random recent person, or one of the next few.
    #[inline]
    fn active_person(&self, draw: u32, last: i64) -> i64 {
        let people = last + 1;
        let active = people.min(self.active_people);
        people - active + i64::from(below(draw, (active + ID_LEAD) as u32))
    }
}
