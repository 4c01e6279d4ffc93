//! The pages of one key of an updating `OVER`.
//!
//! Most keys have one small page. It is part of the key's value, so that the key costs one lookup, made with its batch.
//! State that began without such pages stays without them, so that its job can be rolled back.

use flott_dataflow::context::OperatorContext;
use flott_schema::Result;

use super::entry::{put_part, take_part};
use super::store::Store;
use crate::row::token::{put_int, take_int};
use crate::state::{Budget, Maxima, RecordTable};

/// The id of the page in the key's value. The store has no such id.
const INLINE: i64 = 0;
/// The values of all keys of a batch are in memory together.
const INLINE_BYTES_MAX: usize = if cfg!(test) { 96 } else { 2048 };

/// The list and the empty table of state that may have inline pages. Versions that cannot read those refuse the table.
const MARKER: &str = "inline-pages";

#[derive(Default)]
pub struct Directory {
    marker: Option<(Maxima, RecordTable)>,
    pub rows: i64,
    /// The id of each page, and where in `firsts` the entry is from which on rows belong to it.
    pages: Vec<(i64, usize)>,
    firsts: Vec<u8>,
    inline: Vec<u8>,
}

impl Directory {
    pub fn open(ctx: &OperatorContext, budget: &Budget, store: &Store) -> Result<Self> {
        let mut is_marked = [0];
        let list = Maxima::open(ctx, format!("{MARKER}.used"), &mut is_marked)?;
        let table = (is_marked != [0] || store.is_new()).then(|| RecordTable::open(ctx, MARKER, budget));
        Ok(Directory { marker: table.transpose()?.map(|table| (list, table)), ..Directory::default() })
    }

    pub fn freeze(&mut self) -> Result<()> {
        let Some((list, table)) = &mut self.marker else { return Ok(()) };
        table.freeze()?;
        list.save(&[1])
    }

    /// Nothing stands for one empty page.
    pub fn load(&mut self, mut body: &[u8]) {
        self.pages.clear();
        self.inline.clear();
        self.rows = if body.is_empty() { 0 } else { take_int(&mut body) };
        let mut rest = body;
        if body.is_empty() || take_int(&mut rest) == INLINE {
            self.inline.extend_from_slice(rest);
            self.firsts.clear();
            return self.insert(0, INLINE, &[]);
        }
        body.clone_into(&mut self.firsts);
        while !body.is_empty() {
            self.pages.push((take_int(&mut body), self.firsts.len() - body.len()));
            take_part(&mut body);
        }
    }

    /// Moves a page into the store or out of it, as [`Self::save`] needs.
    pub fn settle(&mut self, store: &mut Store) -> Result<()> {
        if self.marker.is_some() && self.pages.len() == 1 && self.read(0, store)?.len() <= INLINE_BYTES_MAX {
            if !self.is_inline() {
                self.inline = std::mem::take(store.page(self.pages[0].0, 0)?);
                self.pages[0].0 = INLINE;
            }
        } else if self.is_inline() {
            self.pages[0].0 = store.new_id();
            self.inline.clone_into(store.page(self.pages[0].0, 0)?);
        }
        Ok(())
    }

    pub fn is_inline(&self) -> bool {
        self.pages[0].0 == INLINE
    }

    pub fn save(&self, to: &mut Vec<u8>) {
        put_int(self.rows, to);
        if self.is_inline() {
            put_int(INLINE, to);
            return to.extend_from_slice(&self.inline);
        }
        for (at, (id, _)) in self.pages.iter().enumerate() {
            put_int(*id, to);
            put_part(self.first(at), to);
        }
    }

    pub fn len(&self) -> usize {
        self.pages.len()
    }

    /// About the size of what [`Self::save`] writes beside a page.
    pub fn bytes(&self) -> usize {
        self.firsts.len()
    }

    /// The entry from which on rows belong to a page.
    pub fn first(&self, at: usize) -> &[u8] {
        take_part(&mut &self.firsts[self.pages[at].1..])
    }

    /// The last page whose first entry is not after a row, or the first page.
    pub fn find(&self, is_not_after: impl Fn(&[u8]) -> bool) -> usize {
        self.pages[1..].partition_point(|(_, first)| is_not_after(take_part(&mut &self.firsts[*first..])))
    }

    pub fn read<'a>(&'a self, at: usize, store: &'a mut Store) -> Result<&'a [u8]> {
        match self.pages[at].0 {
            INLINE => Ok(&self.inline),
            id => store.read(id, 0),
        }
    }

    pub fn page<'a>(&'a mut self, at: usize, store: &'a mut Store) -> Result<&'a mut Vec<u8>> {
        match self.pages[at].0 {
            INLINE => Ok(&mut self.inline),
            id => store.page(id, 0),
        }
    }

    pub fn insert(&mut self, at: usize, id: i64, first: &[u8]) {
        self.pages.insert(at, (id, self.firsts.len()));
        put_part(first, &mut self.firsts);
    }

    pub fn remove(&mut self, at: usize, store: &mut Store) -> Result<()> {
        self.page(at, store)?.clear();
        self.pages.remove(at);
        Ok(())
    }

    pub fn discard(&mut self, store: &mut Store) -> Result<()> {
        (0..self.len()).try_for_each(|at| self.page(at, store).map(Vec::clear))
    }
}
