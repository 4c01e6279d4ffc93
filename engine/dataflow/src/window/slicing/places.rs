//! Caches where the records of recently seen slices go.

use crate::window::slices::Slice;

/// Cached slices; a power of two. Out-of-order records keep alternating between adjacent slices.
pub(super) const REMEMBERED: usize = 32;

/// Where the records of a slice go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SliceStatus {
    /// They are added to a table.
    Open { table: u32 },
    /// Some of the slice's windows have fired; the last window containing it ends at `last_window_end`.
    Behind { last_window_end: i64 },
    /// All of the slice's windows have expired.
    TooLate,
    /// No window holds the slice.
    Gap,
}

/// A slice and where its records go; valid until the clock advances.
#[derive(Clone, Copy, Debug)]
pub(super) struct SliceTarget {
    /// Distinguishes the slice from its neighbours.
    number: u8,
    start: i64,
    pub(super) end: i64,
    pub(super) status: SliceStatus,
}

impl SliceTarget {
    /// A target that matches no timestamp.
    pub(super) fn nowhere() -> Self {
        SliceTarget { number: 0, start: 0, end: 0, status: SliceStatus::Gap }
    }

    pub(super) fn open(slice: &Slice, table: u32) -> Self {
        Self::of(slice, SliceStatus::Open { table })
    }

    pub(super) fn behind(slice: &Slice, last_window_end: i64) -> Self {
        Self::of(slice, SliceStatus::Behind { last_window_end })
    }

    pub(super) fn too_late(slice: &Slice) -> Self {
        Self::of(slice, SliceStatus::TooLate)
    }

    pub(super) fn gap(slice: &Slice) -> Self {
        Self::of(slice, SliceStatus::Gap)
    }

    fn of(slice: &Slice, status: SliceStatus) -> Self {
        SliceTarget { number: number_of(slice) as u8, start: slice.start, end: slice.end, status }
    }

    #[inline]
    pub(super) fn contains(&self, time: i64) -> bool {
        self.start <= time && time < self.end
    }

    /// Below [`REMEMBERED`], and different for neighbouring slices.
    #[inline]
    pub(super) fn number(&self) -> usize {
        usize::from(self.number)
    }
}

#[inline]
fn number_of(slice: &Slice) -> usize {
    slice.number as usize % REMEMBERED
}

/// The cached targets of adjacent slices.
pub(super) struct Places([SliceTarget; REMEMBERED]);

impl Default for Places {
    fn default() -> Self {
        Places([SliceTarget::nowhere(); REMEMBERED])
    }
}

impl Places {
    #[inline]
    pub(super) fn get(&self, slice: &Slice) -> Option<SliceTarget> {
        let place = self.0[number_of(slice)];
        (place.start == slice.start && place.end == slice.end).then_some(place)
    }

    #[inline]
    pub(super) fn put(&mut self, slice: &Slice, place: SliceTarget) {
        self.0[number_of(slice)] = place;
    }

    pub(super) fn forget(&mut self) {
        *self = Self::default();
    }
}
