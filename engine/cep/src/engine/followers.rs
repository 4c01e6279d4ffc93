//! The followers of a partial match. One that forks shares them with its copy, so a fork does not cost a step for each.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use derive_where::derive_where;
use serde::ser::SerializeSeq;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A segment takes in the next one, unless it is so many times as long.
const GROWTH: usize = 2;

/// Followers that joined one after the other.
#[derive(Debug)]
#[derive_where(Clone)]
pub(super) struct Segment<F> {
    all: Arc<VecDeque<F>>,
    /// Those that have not left. Others may still have the rest.
    own: Range<usize>,
    /// The state in which they joined. Snapshots do not have it.
    pub state: Option<usize>,
}

impl<F> Segment<F> {
    fn len(&self) -> usize {
        self.own.len()
    }

    /// It is never empty.
    pub fn first(&self) -> &F {
        &self.all[self.own.start]
    }

    pub fn last(&self) -> &F {
        &self.all[self.own.end - 1]
    }

    pub fn iter(&self) -> impl Iterator<Item = &F> {
        self.all.range(self.own.clone())
    }

    /// Whether it has the very followers of another.
    pub fn includes(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.all, &other.all)
            && self.own.start <= other.own.start
            && self.own.end >= other.own.end
    }

    fn unshared(&mut self) -> Option<&mut VecDeque<F>> {
        let all = Arc::get_mut(&mut self.all)?;
        all.truncate(self.own.end);
        all.drain(..self.own.start);
        self.own = 0..all.len();
        Some(all)
    }
}

impl<F: Clone> Segment<F> {
    fn to_mut(&mut self) -> &mut VecDeque<F> {
        if self.unshared().is_none() {
            (self.all, self.own) = (Arc::new(self.iter().cloned().collect()), 0..self.len());
        }
        Arc::make_mut(&mut self.all)
    }

    pub fn into_all(mut self) -> VecDeque<F> {
        std::mem::take(self.to_mut())
    }
}

/// A queue. It is serialized as a plain sequence.
#[derive(Debug)]
#[derive_where(Clone, Default)]
pub(super) struct Followers<F> {
    segments: Vec<Segment<F>>,
    len: usize,
}

impl<F> Followers<F> {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn segments(&self) -> &[Segment<F>] {
        &self.segments
    }

    pub fn into_segments(self) -> Vec<Segment<F>> {
        self.segments
    }

    pub fn back(&self) -> Option<&F> {
        self.segments.last().map(Segment::last)
    }

    /// The first that is not `is_before`.
    pub fn search(&self, is_before: impl Fn(&F) -> bool) -> Option<&F> {
        let segment = self.segments.iter().find(|segment| !is_before(segment.last()))?;
        segment.all.get(segment.all.partition_point(is_before).max(segment.own.start))
    }
}

impl<F: Clone> Followers<F> {
    pub fn push_back(&mut self, follower: F, state: usize) {
        let state = Some(state);
        self.len += 1;
        if let Some(last) = self.segments.last_mut().filter(|last| last.state == state)
            && let Some(all) = last.unshared()
        {
            all.push_back(follower);
            last.own.end += 1;
            return;
        }
        while let [.., earlier, last] = &self.segments[..]
            && earlier.state == last.state
            && earlier.len() < GROWTH * last.len()
            && let Some(last) = self.segments.pop()
            && let Some(earlier) = self.segments.last_mut()
        {
            let more = last.len();
            earlier.to_mut().append(&mut last.into_all());
            earlier.own.end += more;
        }
        self.segments.push(Segment { all: Arc::new([follower].into()), own: 0..1, state });
    }

    pub fn pop_front_if(&mut self, is_wanted: impl FnOnce(&F) -> bool) -> Option<F> {
        let segment = self.segments.first_mut().filter(|segment| is_wanted(segment.first()))?;
        let follower = match segment.unshared().and_then(VecDeque::pop_front) {
            Some(follower) => {
                segment.own.end -= 1;
                follower
            }
            None => segment.all[segment.own.next()?].clone(),
        };
        self.len -= 1;
        if segment.len() == 0 {
            self.segments.remove(0);
        }
        Some(follower)
    }

    pub fn pop_back_if(&mut self, is_wanted: impl FnOnce(&F) -> bool) -> Option<F> {
        let segment = self.segments.last_mut().filter(|segment| is_wanted(segment.last()))?;
        let follower = segment.all[segment.own.next_back()?].clone();
        self.len -= 1;
        self.segments.pop_if(|segment| segment.len() == 0);
        Some(follower)
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut F> {
        self.segments.iter_mut().flat_map(Segment::to_mut)
    }

    pub fn into_iter(self) -> impl Iterator<Item = F> {
        self.segments.into_iter().flat_map(Segment::into_all)
    }
}

impl<F: Serialize> Serialize for Followers<F> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut sequence = serializer.serialize_seq(Some(self.len))?;
        self.segments.iter().flat_map(Segment::iter).try_for_each(|one| sequence.serialize_element(one))?;
        sequence.end()
    }
}

impl<'de, F: Deserialize<'de>> Deserialize<'de> for Followers<F> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let all = VecDeque::deserialize(deserializer)?;
        let len = all.len();
        let segment = (len > 0).then(|| Segment { all: Arc::new(all), own: 0..len, state: None });
        Ok(Followers { segments: Vec::from_iter(segment), len })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_share_few_segments_and_change_alone() {
        let (mut queue, mut copies) = (Followers::default(), Vec::new());
        for number in 0..5000 {
            queue.push_back(number, 0);
            let before = queue.clone();
            assert_eq!(queue.pop_back_if(|_| true), Some(number));
            queue.push_back(number, 0);
            assert_eq!(before.back(), Some(&number));
            if number % 3 == 2 {
                assert_eq!(queue.pop_front_if(|_| true), Some(number / 3));
            }
            copies.push(queue.clone());
            assert!(queue.segments().len() <= 26, "{number}");
        }
        for (number, copy) in copies.into_iter().enumerate().step_by(97) {
            assert_eq!(copy.search(|one| *one < number / 2), Some(&(number / 2)));
            assert_eq!(copy.len(), number + 1 - (number + 1) / 3);
            assert!(copy.into_iter().eq((number + 1) / 3..=number));
        }
    }
}
