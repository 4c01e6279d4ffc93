//! What a function sees when it runs, and the loops that build its result.

use std::any::Any;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef};
use arrow_buffer::{BooleanBuffer, Buffer, NullBuffer};
use arrow_schema::ArrowError;
use flott_schema::{Error, Result};
use flott_types::{Type, ZoneId};

use crate::Expr;
use crate::columns::{Number, booleans, to_nulls};
use crate::pattern_cache::{Borrowed, Pool};

/// Why a kernel failed. The program adds the expression and the row's values.
pub(crate) struct Fault {
    pub row: Option<usize>,
    pub reason: String,
}

impl From<ArrowError> for Fault {
    fn from(error: ArrowError) -> Self {
        Fault { row: None, reason: error.to_string() }
    }
}

pub(crate) type Output = Result<ArrayRef, Fault>;
/// One row's result: a value, null, or the reason for an error.
pub(crate) type Cell<T> = Result<Option<T>, &'static str>;
/// What a function derives once from its constant arguments.
pub(crate) type Prepared = Option<Arc<dyn Any + Send + Sync>>;

/// One call of a function on a batch.
#[derive(Clone)]
pub(crate) struct Call<'a> {
    pub args: &'a [Expr],
    /// Each has `rows` values, or one.
    pub columns: &'a [ArrayRef],
    pub ty: &'a Type,
    pub rows: usize,
    /// The rows to skip: those with a null argument, and those that a condition did not select.
    pub nulls: Option<NullBuffer>,
    pub prepared: &'a Prepared,
    pub zone: ZoneId,
    pub now_ms: i64,
    /// Whether a row that fails becomes null.
    pub is_lenient: bool,
    pub is_costly: bool,
}

impl<'a> Call<'a> {
    /// `row & mask` is the position of a row's value in an argument.
    pub fn mask(&self, at: usize) -> usize {
        if self.columns[at].len() == 1 { 0 } else { usize::MAX }
    }

    pub fn number<T: Number>(&self, at: usize) -> impl Fn(usize) -> T + use<T> {
        let (values, mask) = (T::read(&self.columns[at]), self.mask(at));
        move |row| values[row & mask]
    }

    pub fn integer_or(&self, at: usize, default: i64) -> impl Fn(usize) -> i64 + use<> {
        let given = (at < self.columns.len()).then(|| self.number(at));
        move |row| given.as_ref().map_or(default, |given| given(row))
    }

    pub fn text(&self, at: usize) -> impl Fn(usize) -> &'a str + use<'a> {
        let (values, mask) = (self.columns[at].as_string_view(), self.mask(at));
        move |row| values.value(row & mask)
    }

    pub fn text_or(&self, at: usize, default: &'a str) -> impl Fn(usize) -> &'a str + use<'a> {
        let given = (at < self.columns.len()).then(|| self.text(at));
        move |row| given.as_ref().map_or(default, |given| given(row))
    }

    /// Reads strings too.
    pub fn bytes(&self, at: usize) -> impl Fn(usize) -> &'a [u8] + use<'a> {
        let (column, mask) = (&self.columns[at], self.mask(at));
        let (texts, bytes) = (column.as_string_view_opt(), column.as_binary_view_opt());
        move |row| match texts {
            Some(texts) => texts.value(row & mask).as_bytes(),
            None => bytes.map_or(&[][..], |bytes| bytes.value(row & mask)),
        }
    }

    pub fn is_valid(&self, at: usize) -> impl Fn(usize) -> bool + use<> {
        let (nulls, mask) = (self.columns[at].logical_nulls(), self.mask(at));
        move |row| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row & mask))
    }

    /// Maps every value of the first argument, also under nulls, in a loop that can be vectorised.
    pub fn map<A: Number, T: Number>(&self, each: impl Fn(A) -> T) -> Output {
        let values = A::read(&self.columns[0]).iter().map(|value| each(*value)).collect();
        Ok(T::build(self.ty, values, self.nulls.clone()))
    }

    /// Like [`Self::map`] for two arguments.
    pub fn zip<A: Number, T: Number>(&self, each: impl Fn(A, A) -> T) -> Output {
        let values = match (&*A::read(&self.columns[0]), &*A::read(&self.columns[1])) {
            (left, &[right]) => left.iter().map(|left| each(*left, right)).collect(),
            (&[left], right) => right.iter().map(|right| each(left, *right)).collect(),
            (left, right) => left.iter().zip(right).map(|(left, right)| each(*left, *right)).collect(),
        };
        Ok(T::build(self.ty, values, self.nulls.clone()))
    }

    /// Like [`Self::map`], where `each` also flags an overflow. Only a batch with a flag is read again,
    /// row by row, since the flag may come from a skipped row.
    pub fn map_checked<A: Number, T: Number>(
        &self,
        reason: &'static str,
        each: impl Fn(A) -> (T, bool),
    ) -> Output {
        let values = A::read(&self.columns[0]);
        match self.unflagged(values.iter().map(|value| each(*value))) {
            Some(column) => Ok(column),
            None => self.recheck(reason, |row| each(values[row])),
        }
    }

    /// Like [`Self::map_checked`] for two arguments.
    pub fn zip_checked<A: Number, T: Number>(
        &self,
        reason: &'static str,
        each: impl Fn(A, A) -> (T, bool),
    ) -> Output {
        let (left, right) = (A::read(&self.columns[0]), A::read(&self.columns[1]));
        let column = match (&*left, &*right) {
            (left, &[right]) => self.unflagged(left.iter().map(|left| each(*left, right))),
            (&[left], right) => self.unflagged(right.iter().map(|right| each(left, *right))),
            (left, right) => self.unflagged(left.iter().zip(right).map(|(left, right)| each(*left, *right))),
        };
        let masks = (self.mask(0), self.mask(1));
        column.map_or_else(|| self.recheck(reason, |row| each(left[row & masks.0], right[row & masks.1])), Ok)
    }

    #[inline]
    fn unflagged<T: Number>(&self, results: impl Iterator<Item = (T, bool)>) -> Option<ArrayRef> {
        let (mut values, mut is_any_over) = (vec![T::default(); self.rows], false);
        for (slot, (value, is_over)) in values.iter_mut().zip(results) {
            *slot = value;
            is_any_over |= is_over;
        }
        (!is_any_over).then(|| T::build(self.ty, values, self.nulls.clone()))
    }

    #[cold]
    fn recheck<T: Number>(&self, reason: &'static str, each: impl Fn(usize) -> (T, bool)) -> Output {
        self.numbers(|row| match each(row) {
            (value, false) => Ok(Some(value)),
            _ => Err(reason),
        })
    }

    fn live_words(&self) -> Vec<u64> {
        let live = self.nulls.clone().unwrap_or_else(|| NullBuffer::new_valid(self.rows));
        live.inner().bit_chunks().iter_padded().collect()
    }

    /// Computes the rows that are not skipped, in order.
    #[inline]
    pub fn collect<T: Clone + Default>(
        &self,
        mut each: impl FnMut(usize) -> Cell<T>,
    ) -> Result<(Vec<T>, Option<NullBuffer>), Fault> {
        let mut values = vec![T::default(); self.rows];
        let mut words = self.live_words();
        for (at, word) in words.iter_mut().enumerate() {
            let mut left = *word;
            while left != 0 {
                let row = at * 64 + left.trailing_zeros() as usize;
                left &= left - 1;
                match each(row) {
                    Ok(Some(value)) => values[row] = value,
                    Err(reason) if !self.is_lenient => {
                        return Err(Fault { row: Some(row), reason: reason.into() });
                    }
                    _ => *word &= !(1 << (row % 64)),
                }
            }
        }
        Ok((values, to_nulls(BooleanBuffer::new(Buffer::from_vec(words), 0, self.rows))))
    }

    pub fn numbers<T: Number>(&self, each: impl FnMut(usize) -> Cell<T>) -> Output {
        self.collect(each).map(|(values, nulls)| T::build(self.ty, values, nulls))
    }

    pub fn booleans(&self, each: impl FnMut(usize) -> Cell<bool>) -> Output {
        self.collect(each).map(|(values, nulls)| booleans(pack(&values, |value| value), nulls))
    }

    /// The patterns in an argument, for a function with [`prepare`].
    pub fn patterns<P: Pattern>(&self, at: usize) -> Patterns<'a, P> {
        Patterns {
            constant: self.prepared.as_ref().and_then(|prepared| prepared.downcast_ref()),
            texts: self.columns.get(at).map(|column| column.as_string_view()),
            args: self.args,
            compiled: Borrowed::of(self.prepared.as_ref().and_then(|prepared| prepared.downcast_ref())),
        }
    }
}

/// Tests into bytes first, which vectorises; one multiplication then gathers eight of them.
pub(crate) fn pack<T: Copy>(values: &[T], test: impl Fn(T) -> bool) -> BooleanBuffer {
    let word = |chunk: &[T]| {
        let mut bytes = [0u8; 64];
        bytes.iter_mut().zip(chunk).for_each(|(byte, value)| *byte = test(*value).into());
        let eights = bytes.as_chunks::<8>().0.iter().rev();
        eights.fold(0u64, |word, eight| {
            (word << 8) | (u64::from_le_bytes(*eight).wrapping_mul(0x0102_0408_1020_4080) >> 56)
        })
    };
    BooleanBuffer::new(Buffer::from_vec(values.chunks(64).map(word).collect()), 0, values.len())
}

/// A string argument that is compiled before use.
pub(crate) trait Pattern: Any + Send + Sync + Sized {
    /// For a call that omits the argument.
    const DEFAULT: &'static str = "";

    fn compile(text: &str, args: &[Expr]) -> Result<Self, Error>;

    /// Whether a text that does not compile may be valid in Flink.
    fn may_be_unsupported(_text: &str) -> bool {
        true
    }

    /// As how many small patterns it counts in a cache.
    fn weight(&self) -> usize {
        1
    }
}

/// Compiles the second argument if it is constant, so that a bad one is refused before the job starts.
pub(crate) fn prepare<P: Pattern>(args: &[Expr]) -> Result<Prepared> {
    let Some(text) = args.get(1).map_or(Some(P::DEFAULT), Expr::as_str) else {
        return Ok(Some(Arc::new(Pool::<P>::default())));
    };
    match P::compile(text, args) {
        Ok(pattern) => Ok(Some(Arc::new(pattern))),
        Err(reason) => Err(reason.reworded(format!("cannot use the pattern '{text}': {reason}"))),
    }
}

pub(crate) struct Patterns<'a, P> {
    pub constant: Option<&'a P>,
    texts: Option<&'a arrow_array::StringViewArray>,
    args: &'a [Expr],
    compiled: Borrowed<'a, P>,
}

impl<P: Pattern> Patterns<'_, P> {
    #[inline]
    pub fn get(&mut self, row: usize) -> Result<&P, &'static str> {
        match self.constant {
            Some(constant) => Ok(constant),
            None => self.compile(row).ok_or("the pattern is invalid or not supported"),
        }
    }

    /// As [`get`](Self::get), but `None` for a pattern that is certainly invalid.
    #[inline]
    pub fn valid(&mut self, row: usize) -> Result<Option<&P>, &'static str> {
        let texts = self.texts;
        let is_invalid =
            || texts.is_some_and(|texts| !P::may_be_unsupported(texts.value(row.min(texts.len() - 1))));
        self.get(row).map(Some).or_else(|why| if is_invalid() { Ok(None) } else { Err(why) })
    }

    fn compile(&mut self, row: usize) -> Option<&P> {
        let text = self.texts.map(|texts| texts.value(row.min(texts.len() - 1)))?;
        self.compiled.cache.get(text, || P::compile(text, self.args).ok())
    }
}
