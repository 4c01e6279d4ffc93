//! Which stored row a retraction means.

use flott_types::Type;

use super::format::Entry;
use crate::row::short::same;
use crate::row::token::skip_value;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Rule {
    Equal,
    /// An equal row, or else the oldest that agrees in the chosen columns.
    Closest,
    /// The oldest row that agrees in the chosen columns.
    Oldest,
}

#[derive(Clone, Debug)]
pub struct Identity {
    /// Bytes before the columns of a row, which are not compared.
    header: usize,
    /// The first columns, and whether each is chosen. Without them the whole row is hashed.
    columns: Option<Vec<(Type, bool)>>,
    rule: Rule,
}

/// The encoded values of the chosen columns.
fn chosen<'a>(columns: &[(Type, bool)], mut row: &'a [u8]) -> impl Iterator<Item = &'a [u8]> {
    columns.iter().filter_map(move |(ty, is_chosen)| {
        let start = row;
        skip_value(ty, &mut row);
        is_chosen.then(|| &start[..start.len() - row.len()])
    })
}

/// Snapshots hold these hashes, so the function is frozen.
#[inline]
fn mix(hash: u64, bytes: &[u8]) -> u64 {
    let fold = |hash: u64, word: u64| {
        let product = u128::from(hash ^ word ^ 0x243f_6a88_85a3_08d3) * 0x9e37_79b9_7f4a_7c15;
        product as u64 ^ (product >> 64) as u64
    };
    let (words, rest) = bytes.as_chunks();
    let hash = words.iter().fold(hash, |hash, word| fold(hash, u64::from_le_bytes(*word)));
    fold(hash, rest.iter().fold(1, |word, byte| word << 8 | u64::from(*byte)))
}

impl Identity {
    fn new(header: usize, types: &[Type], is_chosen: impl Fn(usize) -> bool, rule: Rule) -> Self {
        let count = (0..types.len()).rfind(|at| is_chosen(*at)).map_or(0, |at| at + 1);
        Identity {
            header,
            columns: Some((0..count).map(|at| (types[at].clone(), is_chosen(at))).collect()),
            rule,
        }
    }

    /// A retraction equals its row.
    pub fn whole(header: usize) -> Self {
        Identity { header, columns: None, rule: Rule::Equal }
    }

    /// The same, for rows that hardly ever agree in `key`. An update that keeps it leaves the index as it is.
    pub fn keyed(header: usize, types: &[Type], key: &[usize]) -> Self {
        Self::new(header, types, |at| key.contains(&at), Rule::Equal)
    }

    /// A retraction may differ from its row in the `varying` columns.
    pub fn outside(header: usize, types: &[Type], varying: &[usize]) -> Self {
        match varying {
            [] => Self::whole(header),
            _ => Self::new(header, types, |at| !varying.contains(&at), Rule::Closest),
        }
    }

    /// A retraction has only the first columns of its row.
    pub fn prefix(types: &[Type]) -> Self {
        Self::new(0, types, |_| true, Rule::Oldest)
    }

    /// Differs between identities whose hashes differ. It is never 0.
    pub(super) fn fingerprint(&self) -> u32 {
        let chosen: Vec<u8> =
            self.columns.iter().flatten().map(|(_, is_chosen)| (*is_chosen).into()).collect();
        mix(2 * self.header as u64 + u64::from(self.columns.is_some()), &chosen) as u32 | 1
    }

    #[inline]
    pub(super) fn hash(&self, item: &[u8]) -> u32 {
        let row = &item[self.header..];
        let hash = self.columns.as_ref().map_or_else(|| mix(0, row), |all| chosen(all, row).fold(0, mix));
        // Tests make collisions common.
        (hash >> 32) as u32 & if cfg!(test) { 0xfff } else { u32::MAX }
    }

    /// The entry that a retraction means.
    #[inline]
    pub(super) fn find<'a>(
        &self,
        mut entries: impl Iterator<Item = Entry<'a>>,
        retraction: &[u8],
    ) -> Option<Entry<'a>> {
        let row = &retraction[self.header..];
        let is_equal = |entry: &Entry| same(&entry.item[self.header..], row);
        let Some(columns) = self.columns.as_ref().filter(|_| self.rule != Rule::Equal) else {
            return entries.find(is_equal);
        };
        let oldest =
            entries.find(|entry| chosen(columns, &entry.item[self.header..]).eq(chosen(columns, row)))?;
        if self.rule == Rule::Oldest || is_equal(&oldest) {
            return Some(oldest);
        }
        entries.find(is_equal).or(Some(oldest))
    }
}
