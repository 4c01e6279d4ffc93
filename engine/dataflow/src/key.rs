//! Keys of records.

use std::borrow::Borrow;
use std::marker::PhantomData;

use derive_where::derive_where;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use flott_schema::stable_hash::stable_hash;

/// The bounds on key types, with a blanket implementation. `key_by` also checks that the type encodes stably
/// (no floats, no maps), because a key must map to the same key group in every process.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be a key",
    note = "a key is a value that borrows nothing, with `Clone`, `Eq`, `Serialize` and `Deserialize`",
    note = "one of several fields is computed: `key_by(|record| (record.user.clone(), record.day))`"
)]
pub trait Key: Clone + Eq + Send + Serialize + DeserializeOwned + 'static {}

#[diagnostic::do_not_recommend]
impl<K: Clone + Eq + Send + Serialize + DeserializeOwned + 'static> Key for K {}

/// Extracts a record's key, without a copy if the record contains it.
pub trait KeySelector<T>: Clone + Send + 'static {
    /// The key.
    type Key: Key;
    /// The extracted key: owned, or borrowed from the record.
    type Found<'a>: Borrow<Self::Key>
    where
        T: 'a;

    /// The key of `record`.
    fn key<'a>(&self, record: &'a T) -> Self::Found<'a>;
}

/// A selector that computes the key.
#[derive_where(Clone; F)]
pub struct ByValue<F, K>(F, PhantomData<fn() -> K>);

/// A selector that borrows the key from the record.
#[derive_where(Clone; F)]
pub struct ByRef<F, K>(F, PhantomData<fn() -> K>);

impl<F, K> ByValue<F, K> {
    /// Wraps `Fn(&T) -> K`.
    pub fn new(f: F) -> Self {
        ByValue(f, PhantomData)
    }
}

impl<F, K> ByRef<F, K> {
    /// Wraps `Fn(&T) -> &K`.
    pub fn new(f: F) -> Self {
        ByRef(f, PhantomData)
    }
}

impl<T, K: Key, F: Fn(&T) -> K + Clone + Send + 'static> KeySelector<T> for ByValue<F, K> {
    type Key = K;
    type Found<'a>
        = K
    where
        T: 'a;

    #[inline]
    fn key(&self, record: &T) -> K {
        (self.0)(record)
    }
}

impl<T, K: Key, F: Fn(&T) -> &K + Clone + Send + 'static> KeySelector<T> for ByRef<F, K> {
    type Key = K;
    type Found<'a>
        = &'a K
    where
        T: 'a;

    #[inline]
    fn key<'a>(&self, record: &'a T) -> &'a K {
        (self.0)(record)
    }
}

/// Writes the stable hashes of a batch's keys to `hashes`.
pub fn hash_keys<T, S: KeySelector<T>>(selector: &S, records: &[T], hashes: &mut Vec<u64>) {
    hashes.clear();
    hashes.extend(records.iter().map(|record| stable_hash(selector.key(record).borrow())));
}

/// A copy of the key of `record`.
pub(crate) fn key_of<T, S: KeySelector<T>>(selector: &S, record: &T) -> S::Key {
    let found = selector.key(record);
    let key: &S::Key = found.borrow();
    key.clone()
}
