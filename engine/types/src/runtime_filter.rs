//! The keys of a join's build side, by which a scan of the other side leaves out rows that have no partner.
//!
//! A filter is shared within one process. A scan never waits for it, and keeps all rows until it is complete.

use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::sync::{Arc, LazyLock, Mutex};

use arrow_array::cast::AsArray;
use arrow_array::types::{Date32Type, Int8Type, Int16Type, Int32Type, Int64Type};
use arrow_array::{Array, ArrayRef};
use arrow_buffer::BooleanBuffer;
use arrow_schema::DataType;
use flott_schema::sync::lock;
use hashbrown::DefaultHashBuilder;

use crate::Type;

/// Of more keys, only the range is kept.
const KEYS_MAX: usize = if cfg!(test) { 100 } else { 1 << 19 };
/// Integers get a bit for each value of their range, if it has fewer values.
const EXACT_BITS: u64 = 1 << 23;
const HASHED_BITS_PER_KEY: usize = 16;
static HASHER: LazyLock<DefaultHashBuilder> = LazyLock::new(DefaultHashBuilder::default);

/// Evaluates `$body` with `$word` giving the integer of a row, or the hash of its text.
macro_rules! with_words {
    ($column:expr, $word:ident => $body:expr) => {
        with_words!($column, $word => $body; Int8 Int8Type, Int16 Int16Type, Int32 Int32Type, Int64 Int64Type, Date32 Date32Type)
    };
    ($column:expr, $word:ident => $body:expr; $($name:ident $ty:ty),*) => {
        match $column.data_type() {
            $(DataType::$name => {
                let values = &$column.as_primitive::<$ty>().values()[..];
                let $word = |row: usize| i64::from(values[row]);
                Some($body)
            })*
            DataType::Utf8View => {
                let values = $column.as_string_view();
                let $word = |row: usize| HASHER.hash_one(values.value(row)) as i64;
                Some($body)
            }
            _ => None,
        }
    };
}

/// The keys that a task has seen.
#[derive(Clone, Debug)]
struct Seen {
    least: i64,
    most: i64,
    /// `None` if there are too many.
    all: Option<Vec<i64>>,
}

impl Seen {
    const NONE: Seen = Seen { least: i64::MAX, most: i64::MIN, all: Some(Vec::new()) };
    const ANY: Seen = Seen { least: i64::MIN, most: i64::MAX, all: None };

    fn add(&mut self, word: i64) {
        (self.least, self.most) = (self.least.min(word), self.most.max(word));
        self.all.take_if(|all| all.len() == KEYS_MAX);
        self.all.iter_mut().filter(|all| all.last() != Some(&word)).for_each(|all| all.push(word));
    }
}

/// Has every key, and perhaps other values. NULL is no key.
#[derive(Debug)]
pub struct KeySet {
    least: i64,
    most: i64,
    form: Form,
}

#[derive(Debug)]
enum Form {
    Range,
    /// The bit after the range is clear.
    Exact(Vec<u64>),
    Hashed(Vec<u64>),
}

#[inline(always)]
fn bit(bits: &[u64], at: u64) -> bool {
    bits[(at / 64) as usize] >> (at % 64) & 1 == 1
}

#[inline(always)]
fn hashed(word: i64, words: usize) -> u64 {
    (word as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (58 - words.trailing_zeros())
}

impl KeySet {
    fn of(parts: &[Seen]) -> Self {
        let (least, most) =
            parts.iter().fold((i64::MAX, i64::MIN), |(a, b), part| (a.min(part.least), b.max(part.most)));
        let count: Option<usize> = parts.iter().map(|part| part.all.as_ref().map(Vec::len)).sum();
        let bits = |words: usize, place: &dyn Fn(i64) -> u64| {
            let mut bits = vec![0; words];
            let places = parts.iter().flat_map(|part| part.all.iter().flatten()).map(|key| place(*key));
            places.for_each(|at| bits[(at / 64) as usize] |= 1 << (at % 64));
            bits
        };
        let form = match count {
            Some(1..) if most.abs_diff(least) < EXACT_BITS => {
                Form::Exact(bits((most.abs_diff(least) as usize + 2).div_ceil(64), &|key| {
                    key.abs_diff(least)
                }))
            }
            Some(count @ 1..=KEYS_MAX) => {
                let words = (count * HASHED_BITS_PER_KEY / 64).max(64).next_power_of_two();
                Form::Hashed(bits(words, &|key| hashed(key, words)))
            }
            _ => Form::Range,
        };
        KeySet { least, most, form }
    }

    pub fn is_empty(&self) -> bool {
        self.least > self.most
    }

    /// The rows that may have a key. `None` if that is unknown.
    pub fn rows(&self, column: &ArrayRef) -> Option<BooleanBuffer> {
        let (len, least, most) = (column.len(), self.least, self.most);
        let end = most.abs_diff(least).saturating_add(1);
        let found = with_words!(column, word => match &self.form {
            Form::Range => BooleanBuffer::collect_bool(len, |row| (least..=most).contains(&word(row))),
            Form::Exact(bits) => BooleanBuffer::collect_bool(len, |row| bit(bits, end.min(word(row).wrapping_sub(least) as u64))),
            Form::Hashed(bits) => BooleanBuffer::collect_bool(len, |row| bit(bits, hashed(word(row), bits.len()))),
        })?;
        Some(column.nulls().map_or_else(|| found.clone(), |valid| &found & valid.inner()))
    }

    /// The ranges that may have a key. A null bound is unknown.
    pub fn ranges(&self, least: &ArrayRef, greatest: &ArrayRef) -> BooleanBuffer {
        let bounds = |column: &ArrayRef, unknown: i64| {
            let is_known = |row: usize| column.is_valid(row) && *column.data_type() != DataType::Utf8View;
            let rows = 0..column.len();
            with_words!(column, word => rows.map(|row| if is_known(row) { word(row) } else { unknown }).collect())
                .unwrap_or_else(|| vec![unknown; column.len()])
        };
        let ranges = bounds(least, i64::MIN).into_iter().zip(bounds(greatest, i64::MAX));
        ranges.map(|(least, most)| self.has_any(least.max(self.least), most.min(self.most))).collect()
    }

    fn has_any(&self, least: i64, most: i64) -> bool {
        match &self.form {
            _ if least > most => false,
            Form::Exact(bits) => {
                let (first, last) = (least.abs_diff(self.least), most.abs_diff(self.least));
                // A wide range rarely lacks keys.
                last - first > 4096 || (first..=last).any(|at| bit(bits, at))
            }
            _ => true,
        }
    }
}

#[derive(Debug, Default)]
struct Shared {
    collectors: usize,
    parts: BTreeMap<u32, Seen>,
    keys: Option<Arc<KeySet>>,
}

/// Links one key of a join to the scans that it filters.
#[derive(Clone, Debug, Default)]
pub struct RuntimeFilter(Arc<Mutex<Shared>>);

impl RuntimeFilter {
    pub fn supports(ty: &Type) -> bool {
        ty.is_integer() || matches!(ty, Type::Date | Type::String)
    }

    /// The keys, once they are all known.
    pub fn keys(&self) -> Option<Arc<KeySet>> {
        lock(&self.0).keys.clone()
    }

    /// For a task that gets one of so many `parts` of the build side.
    pub fn collector(&self, part: u32, parts: u32) -> KeyCollector {
        lock(&self.0).collectors += 1;
        KeyCollector { filter: self.clone(), part, parts, seen: Some(Seen::NONE) }
    }
}

/// The keys are withdrawn when the last one is dropped, since another run may have others.
pub struct KeyCollector {
    filter: RuntimeFilter,
    part: u32,
    parts: u32,
    seen: Option<Seen>,
}

impl KeyCollector {
    pub fn add(&mut self, column: &ArrayRef) {
        let Some(seen) = &mut self.seen else { return };
        let rows = (0..column.len()).filter(|row| column.nulls().is_none_or(|nulls| nulls.is_valid(*row)));
        if with_words!(column, word => rows.for_each(|row| seen.add(word(row)))).is_none() {
            *seen = Seen::ANY;
        }
    }

    /// The task has seen all of its part.
    pub fn end(&mut self) {
        let mut shared = lock(&self.filter.0);
        let Some(seen) = self.seen.take().filter(|_| shared.keys.is_none()) else { return };
        shared.parts.insert(self.part, seen);
        if shared.parts.len() == self.parts as usize {
            let parts = Vec::from_iter(std::mem::take(&mut shared.parts).into_values());
            shared.keys = Some(Arc::new(KeySet::of(&parts)));
        }
    }
}

impl Drop for KeyCollector {
    fn drop(&mut self) {
        let mut shared = lock(&self.filter.0);
        shared.collectors -= 1;
        if shared.collectors == 0 {
            *shared = Shared::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow_array::{Int32Array, Int64Array, StringViewArray};

    use super::*;

    fn longs(values: impl IntoIterator<Item = i64>) -> ArrayRef {
        Arc::new(Int64Array::from_iter_values(values))
    }

    fn set_of(keys: &ArrayRef) -> Arc<KeySet> {
        let filter = RuntimeFilter::default();
        let mut collector = filter.collector(0, 1);
        collector.add(keys);
        collector.end();
        filter.keys().unwrap()
    }

    #[test]
    fn every_form_has_its_keys_and_few_others() {
        let spread = |count: i64, step: i64| Vec::from_iter((0..count).map(|at| (at - 30) * step));
        for keys in
            [spread(64, 1), spread(60, 7), spread(60, 1 << 40), vec![i64::MIN, i64::MAX], spread(101, 2)]
        {
            let (all, set) = (longs(keys.clone()), set_of(&longs(keys.clone())));
            assert_eq!(set.rows(&all).unwrap().count_set_bits(), keys.len());
            assert_eq!(set.ranges(&all, &all).count_set_bits(), keys.len());
            assert!(set.rows(&longs((1000..2000).chain(-2000..-1000))).unwrap().count_set_bits() < 100);
        }
        let texts = |range: std::ops::Range<u32>| {
            Arc::new(StringViewArray::from_iter_values(range.map(|at| format!("the day {at}")))) as ArrayRef
        };
        for count in [1, 50] {
            let set = set_of(&texts(0..count));
            assert_eq!(set.rows(&texts(0..count)).unwrap().count_set_bits(), count as usize);
            assert!(set.rows(&texts(50..1050)).unwrap().count_set_bits() < 50);
            assert_eq!(set.ranges(&texts(70..72), &texts(80..82)).count_set_bits(), 2);
        }
    }

    #[test]
    fn null_is_no_key_and_no_bound() {
        let ints = |values: &[Option<i32>]| Arc::new(Int32Array::from(values.to_vec())) as ArrayRef;
        let set = set_of(&longs([0, 5]));
        assert_eq!(
            Vec::from_iter(&set.rows(&ints(&[None, Some(0), Some(6)])).unwrap()),
            [false, true, false]
        );
        let found =
            set.ranges(&ints(&[Some(1), None, Some(1), Some(6)]), &ints(&[Some(4), Some(4), None, None]));
        assert_eq!(Vec::from_iter(&found), [false, true, true, false]);
        assert!(set_of(&ints(&[None])).is_empty());
    }

    #[test]
    fn the_keys_are_known_from_the_last_part_until_all_tasks_end() {
        let filter = RuntimeFilter::default();
        let mut tasks = [0, 1].map(|part| filter.collector(part, 2));
        for (task, key) in tasks.iter_mut().zip([1, 3]) {
            assert!(filter.keys().is_none());
            task.add(&longs([key]));
            task.end();
        }
        assert_eq!(Vec::from_iter(&filter.keys().unwrap().rows(&longs(1..4)).unwrap()), [true, false, true]);
        let [idle, busy] = tasks;
        drop(idle);
        assert!(filter.keys().is_some());
        drop(busy);
        assert!(filter.keys().is_none());
    }
}
