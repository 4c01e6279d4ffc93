//! Nexmark: the event model and generator of the streaming benchmark by Tucker et al., following its Java
//! generator for Flink (people, auctions and bids of an auction house, 1 : 3 : 46).
//!
//! Contents: the three event types, their cheap string ([`Text`]), the configuration, and a generator
//! that derives event number `n` from `n` alone, so it can be split over readers, stopped, and resumed from
//! one `u64`. `source` wraps it as a source; nothing else here uses an engine trait or a clock.
//!
//! Callers: job authors, benchmarks, tests.
//!
//! Not allowed here: I/O, randomness that is not derived from seed and event number, an allocation per event.

mod columns;
mod config;
mod event_maker;
mod generator;
mod model;
mod price;
mod random;
mod source;
#[cfg(test)]
mod source_tests;
#[cfg(test)]
mod tests;
mod text;
mod timeline;
mod views;
mod word_pools;

#[doc(hidden)]
pub use columns::BidColumns;
pub use config::{LAST_EVENT_NUMBER, NexmarkConfig, NexmarkError};
pub use generator::Generator;
pub use model::{Auction, Bid, Event, Person};
pub use source::{NexmarkLane, NexmarkRecord, NexmarkSource};
pub use text::Text;
#[doc(hidden)]
pub use views::{begin_view, complete_view};
