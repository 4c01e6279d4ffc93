//! Aggregates whose code runs both on one vector and on [pages](super::paged).

use std::collections::BTreeMap;

use flott_schema::Result;

use super::bytes::{Bytes, BytesMut, check_size};
use super::contract::{Aggregate, OfSeveral, Rows};
use super::paged::{Handle, Paged, Pages, is_handle};
use crate::row::is_added;

/// An [`Aggregate`] whose result needs only a few bytes of its state. No state starts with eight bytes `0xff`.
pub trait Pageable: Clone + 'static {
    /// A power of two. Small pages suit changes in random places.
    const PAGE_BYTES: usize = 1 << 10;
    /// Whether combining a state of many values is faster than adding each.
    const COMBINES_FASTER: bool = false;

    /// The cell that adding or retracting a value reads, if any.
    fn cell_of(&self, _state: &impl Bytes, _value: &[u8]) -> Result<Option<usize>> {
        Ok(None)
    }

    fn add_to(&self, state: &mut impl BytesMut, value: &[u8]) -> Result<()>;

    fn retract_from(&self, state: &mut impl BytesMut, value: &[u8]) -> Result<()>;

    fn combine_with(&self, state: &mut impl BytesMut, later: &(impl Bytes + ?Sized)) -> Result<()>;

    fn result_of(&self, state: &(impl Bytes + ?Sized), to: &mut Vec<u8>) -> Result<()>;

    /// See [`Aggregate::of_several`].
    fn as_several(&self) -> Option<&dyn OfSeveral> {
        None
    }
}

impl<Code: Pageable> Aggregate for Code {
    #[inline]
    fn add(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        self.add_to(state, value)
    }

    #[inline]
    fn retract(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        self.retract_from(state, value)
    }

    fn combine(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        self.combine_with(state, later)
    }

    fn result(&self, state: &[u8], to: &mut Vec<u8>) -> Result<()> {
        self.result_of(state, to)
    }

    fn of_several(&self) -> Option<&dyn OfSeveral> {
        self.as_several()
    }

    fn page_bytes(&self) -> Option<usize> {
        Some(Code::PAGE_BYTES)
    }

    fn with_pages(&self, pages: &Pages) -> Option<Box<dyn Aggregate>> {
        Some(Box::new(WithPages { code: self.clone(), pages: pages.clone() }))
    }
}

/// Takes both plain states and handles.
struct WithPages<Code> {
    code: Code,
    pages: Pages,
}

impl<Code: Pageable> WithPages<Code> {
    /// Fetches the cells of a batch together.
    fn preload(&self, states: &[Vec<u8>], rows: &Rows) -> Result<()> {
        let mut cells = Vec::new();
        rows.each(|slot, _, value| {
            if let Some(handle) = Handle::of(&states[slot]) {
                let cell = self.code.cell_of(&Paged { handle, pages: &self.pages }, value)?;
                cells.extend(cell.map(|cell| (handle, cell)));
            }
            Ok(())
        })?;
        self.pages.preload(&cells)
    }

    fn change(
        &self,
        handle: Handle,
        state: &mut Vec<u8>,
        change: impl FnOnce(&mut Paged<'_>) -> Result<()>,
    ) -> Result<()> {
        let mut paged = Paged { handle, pages: &self.pages };
        change(&mut paged)?;
        paged.handle.write(state);
        if paged.size() == 0 { self.pages.free(state) } else { Ok(()) }
    }
}

impl<Code: Pageable> Aggregate for WithPages<Code> {
    fn page_bytes(&self) -> Option<usize> {
        Some(Code::PAGE_BYTES)
    }

    #[inline]
    fn add(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        match Handle::of(state) {
            Some(handle) => self.change(handle, state, |paged| self.code.add_to(paged, value)),
            None => self.code.add_to(state, value),
        }
    }

    #[inline]
    fn retract(&self, state: &mut Vec<u8>, value: &[u8]) -> Result<()> {
        match Handle::of(state) {
            Some(handle) => self.change(handle, state, |paged| self.code.retract_from(paged, value)),
            None => self.code.retract_from(state, value),
        }
    }

    fn update(&self, states: &mut [Vec<u8>], rows: &Rows) -> Result<()> {
        if self.pages.is_partial() && states.iter().any(|state| is_handle(state)) {
            self.preload(states, rows)?;
        }
        let gathers =
            Code::COMBINES_FASTER && rows.mask.set_indices().all(|row| is_added(rows.kinds.get(row)));
        let mut gathered = BTreeMap::<usize, Vec<u8>>::new();
        rows.each(|slot, is_added, value| {
            let state = &mut states[slot];
            match is_added {
                true if gathers && is_handle(state) => {
                    self.code.add_to(gathered.entry(slot).or_default(), value)
                }
                true => self.add(state, value),
                false => self.retract(state, value),
            }?;
            check_size(state)
        })?;
        gathered.into_iter().try_for_each(|(slot, later)| self.merge(&mut states[slot], &later))
    }

    /// The pages of `later` are freed.
    fn combine(&self, state: &mut Vec<u8>, later: &[u8]) -> Result<()> {
        match (Handle::of(state), Handle::of(later)) {
            (None, None) => self.code.combine_with(state, later),
            (Some(handle), None) => self.change(handle, state, |paged| self.code.combine_with(paged, later)),
            (own, Some(other)) => {
                let handle =
                    own.map_or_else(|| self.pages.adopt(state, Code::PAGE_BYTES, (other.group(), &[])), Ok)?;
                let more = Paged { handle: other, pages: &self.pages };
                self.change(handle, state, |paged| self.code.combine_with(paged, &more))?;
                self.pages.free(&mut later.to_vec())
            }
        }
    }

    fn result(&self, state: &[u8], to: &mut Vec<u8>) -> Result<()> {
        match Handle::of(state) {
            Some(handle) => self.code.result_of(&Paged { handle, pages: &self.pages }, to),
            None => self.code.result_of(state, to),
        }
    }
}
