//! The strings of all events: built once per process, then only referenced.
//!
//! The Java generator draws letter by letter; an event here takes a random slice of a random text, which has
//! the same distribution and costs two draws.

use std::hint::select_unpredictable;
use std::sync::OnceLock;

use flott_dataflow::state::prefetch;

use super::random::{Random, below};
use super::text::Text;
use super::views::{begin_view, complete_view};

/// Length of the text that `extra` is cut from, as in Java.
pub(super) const FILLER_BYTES: usize = 1 << 20;
/// Length of the text that item names and descriptions are cut from.
const PROSE_BYTES: usize = 1 << 20;
/// The number of distinct e-mail addresses, and of credit card numbers.
const CONTACTS: u32 = 1 << 16;

/// Shortest random string.
const STRING_BYTES_MIN: u32 = 3;
/// One character in this many of a random string is a separator.
const SEPARATOR_EVERY: u32 = 13;

const STATES: [&str; 6] = ["AZ", "CA", "ID", "OR", "WA", "WY"];
const CITIES: [&str; 10] = [
    "Phoenix",
    "Los Angeles",
    "San Francisco",
    "Boise",
    "Portland",
    "Bend",
    "Redmond",
    "Seattle",
    "Kent",
    "Cheyenne",
];
const FIRST_NAMES: [&str; 11] =
    ["Peter", "Paul", "Luke", "John", "Saul", "Vicky", "Kate", "Julie", "Sarah", "Deiter", "Walter"];
const LAST_NAMES: [&str; 9] =
    ["Shultz", "Abrams", "Spencer", "White", "Bartels", "Walton", "Smith", "Jones", "Noris"];

/// The channels that half of the bids come through.
pub(super) const HOT_CHANNELS: [&str; 4] = ["Google", "Facebook", "Baidu", "Apple"];
/// The other channels, `channel-0` and so on.
pub(super) const SMALL_CHANNELS: u32 = 10_000;

const CARD_BYTES: usize = "0000 0000 0000 0000".len();
const CARD_GROUP_BYTES: usize = "0000 ".len();

/// All text, concatenated; strings are slices of it.
pub(super) struct WordPools {
    /// ASCII only, so any range is a valid `str`.
    bytes: &'static [u8],
    prose_start: usize,
    card_start: usize,
    names: Vec<Piece>,
    emails: Vec<Piece>,
    cities: [Piece; CITIES.len()],
    states: [Piece; STATES.len()],
    /// Hot channels first.
    channels: Vec<Channel>,
    channel_views: Vec<[u128; 2]>,
}

/// The range of a string: 8 bytes rather than the 16 of a [`Text`], as the tables are accessed randomly.
#[derive(Clone, Copy)]
struct Piece {
    start: u32,
    length: u32,
}

/// A channel's name and url, stored adjacently.
#[derive(Clone, Copy)]
struct Channel {
    start: u32,
    name_length: u16,
    url_length: u16,
}

impl WordPools {
    /// The process-wide pools. The first call builds them: 4 MiB of text.
    pub fn shared() -> &'static Self {
        static POOLS: OnceLock<WordPools> = OnceLock::new();
        POOLS.get_or_init(Builder::build)
    }

    pub fn bytes(&self) -> &'static [u8] {
        self.bytes
    }

    /// `length` bytes of letters.
    #[inline]
    pub fn filler(&self, draw: u32, length: u32) -> Text {
        self.cut(Self::filler_start(draw, length) as usize, length as usize)
    }

    /// Where [`Self::filler`] starts. The filler is first in the pool.
    #[inline]
    pub fn filler_start(draw: u32, length: u32) -> u32 {
        below(draw, FILLER_BYTES as u32 - length)
    }

    #[inline]
    pub fn prefetch_email(&self, draw: u32) {
        prefetch(&self.emails[below(draw, CONTACTS) as usize]);
    }

    /// The Arrow views of each channel's name and URL.
    pub fn channel_views(&self) -> &[[u128; 2]] {
        &self.channel_views
    }

    /// A random string as in Java: 3 to `length_end - 1` letters and spaces, trimmed.
    #[inline]
    pub fn prose(&self, draws: (u32, u32), length_end: u32) -> Text {
        let (start, bytes) = self.untrimmed_prose(draws, length_end);
        let leading = bytes.iter().take_while(|byte| **byte == b' ').count();
        let kept = bytes.trim_ascii().len();
        self.cut(start + leading, kept)
    }

    #[inline]
    pub fn untrimmed_prose(&self, (length_draw, draw): (u32, u32), length_end: u32) -> (usize, &[u8]) {
        let length = STRING_BYTES_MIN + below(length_draw, length_end - STRING_BYTES_MIN);
        let start = self.prose_start + below(draw, PROSE_BYTES as u32 - length) as usize;
        (start, &self.bytes[start..start + length as usize])
    }

    #[inline]
    pub fn name(&self, draw: u32) -> Text {
        self.piece(self.names[below(draw, self.names.len() as u32) as usize])
    }

    #[inline]
    pub fn email(&self, draw: u32) -> Text {
        self.piece(self.emails[below(draw, CONTACTS) as usize])
    }

    #[inline]
    pub fn credit_card(&self, draw: u32) -> Text {
        self.cut(self.card_start + below(draw, CONTACTS) as usize * CARD_GROUP_BYTES, CARD_BYTES)
    }

    #[inline]
    pub fn city(&self, draw: u32) -> Text {
        self.piece(self.cities[below(draw, CITIES.len() as u32) as usize])
    }

    #[inline]
    pub fn state(&self, draw: u32) -> Text {
        self.piece(self.states[below(draw, STATES.len() as u32) as usize])
    }

    /// A random channel: a hot one in half of the cases.
    #[inline]
    pub fn channel_number((hot_draw, draw): (u32, u32)) -> u32 {
        let hot = below(draw, HOT_CHANNELS.len() as u32);
        let small = HOT_CHANNELS.len() as u32 + below(draw, SMALL_CHANNELS);
        select_unpredictable(below(hot_draw, 2) > 0, hot, small)
    }

    /// The name and url of a channel.
    #[inline(always)]
    pub fn channel(&self, number: u32) -> (Text, Text) {
        let channel = self.channels[number as usize];
        let url_start = channel.start as usize + channel.name_length as usize;
        (
            self.cut(channel.start as usize, channel.name_length as usize),
            self.cut(url_start, channel.url_length as usize),
        )
    }

    #[inline]
    fn piece(&self, piece: Piece) -> Text {
        self.cut(piece.start as usize, piece.length as usize)
    }

    /// Does not read the text: a check for character boundaries would cost a cache miss for each string.
    #[inline]
    fn cut(&self, start: usize, length: usize) -> Text {
        let bytes: &'static [u8] = &self.bytes[start..start + length];
        // SAFETY: `Builder::build` made sure that all bytes are ASCII, and any range of ASCII is UTF-8.
        Text::from_static(unsafe { std::str::from_utf8_unchecked(bytes) })
    }
}

/// Appends the pools to one string.
struct Builder {
    text: String,
    random: Random,
}

impl Builder {
    fn build() -> WordPools {
        let mut builder = Builder { text: String::with_capacity(9 << 19), random: Random::new(0, 0) };
        (0..FILLER_BYTES).for_each(|_| builder.push_letter());
        let prose_start = builder.text.len();
        (0..PROSE_BYTES).for_each(|_| builder.push_letter_or(' '));
        let card_start = builder.text.len();
        (0..CONTACTS + 3).for_each(|_| builder.push_card_group());
        let names = FIRST_NAMES
            .iter()
            .flat_map(|first| LAST_NAMES.map(|last| format!("{first} {last}")))
            .map(|name| builder.push(&name))
            .collect();
        let emails = (0..CONTACTS).map(|_| builder.push_email()).collect();
        let mut channels: Vec<Channel> =
            HOT_CHANNELS.iter().map(|name| builder.push_channel(name, None)).collect();
        channels.extend((0..SMALL_CHANNELS).map(|number| {
            let name = format!("channel-{number}");
            // The absolute value of the reversed bits; for channel 1 it overflows and stays negative.
            let id = (number as i32).reverse_bits().wrapping_abs();
            let has_id = builder.draw(10) > 0;
            builder.push_channel(&name, has_id.then_some(id))
        }));
        let cities = CITIES.map(|city| builder.push(city));
        let states = STATES.map(|state| builder.push(state));
        // Lets any string be read as a whole word.
        builder.push(&" ".repeat(size_of::<u128>()));

        builder.text.shrink_to_fit();
        let text: &'static str = builder.text.leak();
        assert!(text.is_ascii(), "the pools are cut at any byte");
        let bytes = text.as_bytes();
        let channel_views = Vec::new();
        let pools = WordPools {
            bytes,
            prose_start,
            card_start,
            names,
            emails,
            cities,
            states,
            channels,
            channel_views,
        };
        let view = |text: Text| {
            let mut view = begin_view(&text, bytes);
            complete_view(&mut view, bytes);
            view
        };
        let views =
            (0..pools.channels.len()).map(|number| <[_; 2]>::from(pools.channel(number as u32)).map(view));
        WordPools { channel_views: views.collect(), ..pools }
    }

    fn draw(&mut self, bound: u32) -> u32 {
        below(self.random.pair().0, bound)
    }

    fn push(&mut self, text: &str) -> Piece {
        let piece = Piece { start: self.text.len() as u32, length: text.len() as u32 };
        self.text.push_str(text);
        piece
    }

    fn push_letter(&mut self) {
        let letter = b'a' + self.draw(26) as u8;
        self.text.push(letter.into());
    }

    fn push_letter_or(&mut self, separator: char) {
        if self.draw(SEPARATOR_EVERY) == 0 {
            self.text.push(separator);
        } else {
            self.push_letter();
        }
    }

    /// Pushes 3 to `length_end - 1` letters and separators.
    fn push_string(&mut self, length_end: u32, separator: char) {
        let length = STRING_BYTES_MIN + self.draw(length_end - STRING_BYTES_MIN);
        (0..length).for_each(|_| self.push_letter_or(separator));
    }

    fn push_card_group(&mut self) {
        let group = self.draw(10_000);
        self.text.push_str(&format!("{group:04} "));
    }

    fn push_email(&mut self) -> Piece {
        let start = self.text.len();
        for (length_end, suffix) in [(7, "@"), (5, ".com")] {
            let part_start = self.text.len();
            self.push_string(length_end, ' ');
            let trimmed = self.text[part_start..].trim().to_owned();
            self.text.truncate(part_start);
            self.text.push_str(&trimmed);
            self.text.push_str(suffix);
        }
        Piece { start: start as u32, length: (self.text.len() - start) as u32 }
    }

    fn push_channel(&mut self, name: &str, id: Option<i32>) -> Channel {
        let name = self.push(name);
        let url_start = self.text.len();
        self.text.push_str("https://www.nexmark.com/");
        for _ in 0..3 {
            self.push_string(5, '_');
            self.text.push('/');
        }
        self.text.push_str("item.htm?query=1");
        if let Some(id) = id {
            self.text.push_str(&format!("&channel_id={id}"));
        }
        Channel {
            start: name.start,
            name_length: name.length as u16,
            url_length: (self.text.len() - url_start) as u16,
        }
    }
}
