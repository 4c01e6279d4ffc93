//! The state of an operator in a snapshot, as rows. Each operator's module has the view of its own format.

use std::collections::BTreeMap;

use arrow_array::ArrayRef;
use flott_dataflow::codec::decode_value;
use flott_dataflow::columnar::{ChangeBatch, RowKind, key_hashes};
use flott_dataflow::state::rows::group_of;
use flott_schema::Result;
use flott_types::Type;

use crate::row::token::skip_value;
use crate::row::{Encoder, Output};
use crate::state::{Routing, bundles_of, position_of, split_group, split_stamp, unbundle};

const BATCH_ROWS: usize = 1024;
const BATCH_BYTES: usize = 4 << 20;

/// Gets a key and its value.
pub type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<()>;
/// Gets a row, as the encoded values of some columns after another.
pub type Emit<'a> = &'a mut dyn FnMut(&[&[u8]]) -> Result<()>;

/// What a snapshot holds of an operator.
pub trait Stored {
    /// Visits, in order, the rows of a key group whose keys begin with `prefix`.
    fn scan(&self, table: &str, group: u16, prefix: &[u8], visit: Visit<'_>) -> Result<()>;

    /// The items of all tasks.
    fn list(&self, name: &str) -> &[Vec<u8>];
}

/// One table of rows in an operator's state. It begins with the operator's keys.
pub struct View {
    pub keys: usize,
    pub types: Vec<Type>,
    pub routing: Routing,
    read: Box<Read>,
}

type Read = dyn Fn(&KeyGroup<'_>, Emit<'_>) -> Result<()>;

/// A key group that is being read.
pub struct KeyGroup<'a> {
    stored: &'a dyn Stored,
    pub(crate) number: u16,
    /// Empty for all keys.
    pub(crate) wanted: &'a [u8],
    key_types: &'a [Type],
}

impl View {
    pub(crate) fn new(
        keys: usize,
        types: Vec<Type>,
        read: impl Fn(&KeyGroup<'_>, Emit<'_>) -> Result<()> + 'static,
    ) -> Self {
        View { keys, types, routing: Routing::ALL_KEYS, read: Box::new(read) }
    }

    /// The key group and the encoding of a key, given as one row of its columns.
    pub fn locate(&self, key: &[ArrayRef], key_groups: u32) -> Result<(u16, Vec<u8>)> {
        let (hashed, mut hashes, mut bytes) =
            (self.routing.key(key.iter().map(|column| column.data_type().clone())), Vec::new(), Vec::new());
        key_hashes(&ChangeBatch::new(1, key.to_vec())?, &hashed, &mut hashes)?;
        Encoder::of_keys(key).put(0, &mut bytes);
        Ok((group_of(hashes[0], key_groups), bytes))
    }

    /// Passes on the rows of a key group, or those of its key `wanted`.
    pub fn read(
        &self,
        stored: &dyn Stored,
        number: u16,
        wanted: &[u8],
        take: &mut dyn FnMut(ChangeBatch) -> Result<()>,
    ) -> Result<()> {
        let (mut output, mut bytes) = (Output::new(&self.types), 0);
        let mut flush = |output: &mut Output| match output.rows() {
            0 => Ok(()),
            rows => take(ChangeBatch::new(rows, output.finish()?)?),
        };
        (self.read)(
            &KeyGroup { stored, number, wanted, key_types: &self.types[..self.keys] },
            &mut |parts| {
                output.push(RowKind::Insert, parts);
                bytes += parts.iter().map(|part| part.len()).sum::<usize>();
                if output.rows() < BATCH_ROWS && bytes < BATCH_BYTES {
                    return Ok(());
                }
                bytes = 0;
                flush(&mut output)
            },
        )?;
        flush(&mut output)
    }
}

impl KeyGroup<'_> {
    pub(crate) fn list(&self, name: &str) -> &[Vec<u8>] {
        self.stored.list(name)
    }

    /// One of the numbers of a [`Maxima`](crate::state::Maxima).
    pub(crate) fn maximum(&self, name: &str, at: usize) -> Result<Option<i64>> {
        self.list(name)
            .iter()
            .try_fold(None, |most, item| Ok(most.max(decode_value::<Vec<i64>>(item)?.get(at).copied())))
    }

    /// If the rows of a record table expire: the time until which they had.
    pub(crate) fn horizon_ms(&self, table: &str) -> Result<Option<i64>> {
        self.maximum(&format!("{table}.stamped"), 1)
    }

    fn live_records(&self, table: &str, prefix: &[u8], visit: Visit<'_>) -> Result<()> {
        let horizon_ms = self.horizon_ms(table)?;
        self.stored.scan(table, self.number, prefix, &mut |key, value| {
            let (value, written_ms) = if horizon_ms.is_some() { split_stamp(value)? } else { (value, 0) };
            if Some(written_ms) > horizon_ms { visit(split_group(key)?.0, value) } else { Ok(()) }
        })
    }

    /// Visits the wanted rows of a record table. What its keys have after the operator's is left out.
    pub(crate) fn records(&self, table: &str, visit: Visit<'_>) -> Result<()> {
        self.live_records(table, self.wanted, &mut |key, value| {
            let mut rest = key;
            self.key_types.iter().for_each(|ty| skip_value(ty, &mut rest));
            visit(&key[..key.len() - rest.len()], value)
        })
    }

    /// The value of a record table's key; empty if it has none.
    pub(crate) fn record(&self, table: &str, key: &[u8]) -> Result<Vec<u8>> {
        let mut found = Vec::new();
        self.live_records(table, &[key, &self.number.to_be_bytes()].concat(), &mut |other, value| {
            if other == key {
                found = value.to_vec();
            }
            Ok(())
        })?;
        Ok(found)
    }

    /// Visits the chunks of a time log in order, each with its time.
    pub(crate) fn chunks(&self, table: &str, mut visit: impl FnMut(i64, &[u8]) -> Result<()>) -> Result<()> {
        let mut bundled = BTreeMap::new();
        self.stored.scan(&bundles_of(table), self.number, &[], &mut |key, bundle| {
            bundled.extend(
                unbundle(position_of(key), bundle).map(|(position, chunk)| (position, chunk.to_vec())),
            );
            Ok(())
        })?;
        let mut bundled = bundled.into_iter().peekable();
        self.stored.scan(table, self.number, &[], &mut |key, chunk| {
            let position = position_of(key);
            while let Some(((time, _), chunk)) = bundled.next_if(|(other, _)| *other < position) {
                visit(time, &chunk)?;
            }
            visit(position.0, chunk)
        })?;
        bundled.try_for_each(|((time, _), chunk)| visit(time, &chunk))
    }

    pub(crate) fn wants(&self, key: &[u8]) -> bool {
        key.starts_with(self.wanted)
    }
}
