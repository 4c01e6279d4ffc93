//! Finds the groups of a usual pattern by backtracking over whole runs of a class, such as `[^"]*`.
//!
//! The crate `regex` tracks groups byte by byte. It remains the judge: this matcher gives up on what it cannot decide in
//! linear time, and on some characters outside ASCII.

use std::ops::Range;

use regex_syntax::hir::{Class, Hir, HirKind, Look, Repetition};

use super::search::AsciiRanges;

const STEPS_MAX: usize = 512;
const FRAMES_MAX: usize = 256;
/// An attempt may take so many steps for each byte that it has reached. The rest of the text earns none, since it may have many matches.
const STEPS_PER_BYTE: usize = 4;
const UNSET: usize = usize::MAX;

/// Whether a class has the characters that begin with a byte.
#[derive(Clone, Copy, PartialEq)]
enum Has {
    All,
    None,
    Some,
}

struct Run {
    class: [Has; 256],
    ascii: AsciiRanges,
    min: usize,
    max: usize,
    is_greedy: bool,
    /// The byte that must follow.
    next: Option<u8>,
}

enum Step {
    Text(Box<[u8]>),
    Run(Box<Run>),
    /// Notes the position as one end of a group.
    Save(usize),
    Start,
    End,
    /// Tries the first step, and then the second.
    Split(usize, usize),
    Jump(usize),
}

/// What to do when a step fails.
enum Frame {
    Restore {
        slot: usize,
        value: usize,
    },
    Retry {
        step: usize,
        at: usize,
    },
    /// The greedy run at `step` may end before `at`, from `least` on.
    Shorten {
        step: usize,
        at: usize,
        least: usize,
    },
    /// The lazy run at `step` may end from `at` on, up to `most`.
    Extend {
        step: usize,
        at: usize,
        most: usize,
    },
}

struct Budget {
    left: usize,
    reached: usize,
}

impl Budget {
    /// Pays for steps that have led to `at`.
    #[inline(always)]
    fn spend(&mut self, steps: usize, at: usize) -> Option<()> {
        self.left = (self.left + STEPS_PER_BYTE * at.saturating_sub(self.reached)).checked_sub(steps)?;
        self.reached = self.reached.max(at);
        Some(())
    }
}

pub(super) struct Backtracker {
    steps: Vec<Step>,
    slots: usize,
    /// Whether it matches only at the start of a text.
    pub is_anchored: bool,
}

/// Kept between rows to save allocations.
#[derive(Default)]
pub(super) struct Scratch {
    slots: Vec<usize>,
    frames: Vec<Frame>,
}

impl Scratch {
    /// Those of the last match, with the whole match first.
    pub fn groups(&self) -> impl Iterator<Item = Option<Range<usize>>> {
        self.slots.as_chunks().0.iter().map(|&[start, end]| (end != UNSET).then_some(start..end))
    }
}

/// `is_counted`: bytes are counted as characters, which holds only for ASCII.
fn table(class: &Class, is_counted: bool) -> Option<[Has; 256]> {
    let ranges = match class {
        Class::Unicode(class) => class.clone(),
        Class::Bytes(class) => class.to_unicode_class()?,
    };
    Some(std::array::from_fn(|byte| {
        let byte = byte as u32;
        let (first, count) = match byte {
            0..0x80 => (byte, 1),
            // A run reaches these only within a character that it has.
            0x80..0xc0 => return Has::All,
            0xc0..0xe0 => ((byte & 0x1f) << 6, 1 << 6),
            0xe0..0xf0 => ((byte & 0xf) << 12, 1 << 12),
            _ => ((byte & 7) << 18, 1 << 18),
        };
        let (last, ranges) = (first + count - 1, ranges.ranges());
        match ranges.get(ranges.partition_point(|range| u32::from(range.end()) < first)) {
            Some(range) if u32::from(range.start()) <= last => {
                let covers = u32::from(range.start()) <= first && u32::from(range.end()) >= last;
                if covers && (count == 1 || !is_counted) { Has::All } else { Has::Some }
            }
            _ => Has::None,
        }
    }))
}

impl Backtracker {
    /// `groups` includes the whole match.
    pub fn new(hir: &Hir, groups: usize) -> Option<Self> {
        let is_anchored = hir.properties().look_set_prefix().contains(Look::Start);
        let mut own = Backtracker { steps: Vec::new(), slots: 2 * groups, is_anchored };
        own.add(hir)?;
        let mut next = None;
        for step in own.steps.iter_mut().rev() {
            match step {
                Step::Text(text) => next = text.first().copied(),
                Step::Run(run) => run.next = next.take(),
                Step::Save(_) => {}
                _ => next = None,
            }
        }
        Some(own)
    }

    fn add(&mut self, hir: &Hir) -> Option<()> {
        match hir.kind() {
            HirKind::Empty => {}
            HirKind::Literal(literal) => self.steps.push(Step::Text(literal.0.clone())),
            HirKind::Class(class) => self.add_run(class, 1, 1, true)?,
            HirKind::Look(Look::Start) => self.steps.push(Step::Start),
            HirKind::Look(Look::End) => self.steps.push(Step::End),
            HirKind::Look(_) => return None,
            HirKind::Repetition(repetition) => self.add_repetition(repetition)?,
            HirKind::Capture(group) => {
                self.steps.push(Step::Save(2 * group.index as usize));
                self.add(&group.sub)?;
                self.steps.push(Step::Save(2 * group.index as usize + 1));
            }
            HirKind::Concat(parts) => parts.iter().try_for_each(|part| self.add(part))?,
            HirKind::Alternation(choices) => {
                let ((last, others), mut jumps) = (choices.split_last()?, Vec::new());
                for choice in others {
                    let split = self.placeholder();
                    self.add(choice)?;
                    jumps.push(self.placeholder());
                    self.steps[split] = Step::Split(split + 1, self.steps.len());
                }
                self.add(last)?;
                jumps.into_iter().for_each(|jump| self.steps[jump] = Step::Jump(self.steps.len()));
            }
        }
        (self.steps.len() <= STEPS_MAX).then_some(())
    }

    fn placeholder(&mut self) -> usize {
        self.steps.push(Step::End);
        self.steps.len() - 1
    }

    fn add_run(&mut self, class: &Class, min: usize, max: usize, is_greedy: bool) -> Option<()> {
        let class = table(class, min > 1 || max != usize::MAX)?;
        let ascii = AsciiRanges::new(|byte| class[usize::from(byte)] == Has::All);
        self.steps.push(Step::Run(Box::new(Run { class, ascii, min, max, is_greedy, next: None })));
        Some(())
    }

    fn add_repetition(&mut self, &Repetition { min, max, greedy, ref sub }: &Repetition) -> Option<()> {
        if let HirKind::Class(class) = sub.kind() {
            return self.add_run(class, min as usize, max.map_or(usize::MAX, |max| max as usize), greedy);
        }
        // Engines disagree on the groups of a repeat that matches nothing.
        sub.properties().minimum_len().filter(|bytes| *bytes > 0 || (min, max) == (0, Some(1)))?;
        (0..min).try_for_each(|_| self.add(sub))?;
        let mut splits = Vec::new();
        for _ in min..max.unwrap_or(min + 1) {
            splits.push(self.placeholder());
            self.add(sub)?;
        }
        self.steps.extend(splits.first().filter(|_| max.is_none()).map(|split| Step::Jump(*split)));
        let end = self.steps.len();
        for split in splits {
            self.steps[split] =
                if greedy { Step::Split(split + 1, end) } else { Step::Split(end, split + 1) };
        }
        Some(())
    }

    /// The text with which every match begins.
    pub fn prefix(&self) -> Option<&[u8]> {
        match self.steps.iter().find(|step| !matches!(step, Step::Save(_)))? {
            Step::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Whether a match begins at `start`. `None` if it gives up.
    pub fn matches_at(&self, text: &str, start: usize, scratch: &mut Scratch) -> Option<bool> {
        let (Scratch { slots, frames }, bytes) = (scratch, text.as_bytes());
        slots.clear();
        slots.resize(self.slots, UNSET);
        frames.clear();
        let (mut next, mut at) = (0, start);
        let mut budget = Budget { left: STEPS_PER_BYTE * self.steps.len(), reached: start };
        while let Some(step) = self.steps.get(next) {
            (next, budget.left) = (next + 1, budget.left.checked_sub(1)?);
            let passes = match step {
                Step::Text(wanted) => {
                    let same = bytes[at..].iter().zip(wanted).take_while(|(one, other)| one == other).count();
                    at += same;
                    budget.spend(same, at)?;
                    same == wanted.len()
                }
                Step::Run(run) => {
                    let (step, least, most) =
                        (next - 1, at + run.min, bytes.len().min(at.saturating_add(run.max)));
                    // If the class lacks the next byte, the run can end nowhere else.
                    let is_fixed = run.min == run.max
                        || run.next.is_some_and(|byte| run.class[usize::from(byte)] == Has::None);
                    let len =
                        run.len(&bytes[at..if run.is_greedy || is_fixed { most } else { most.min(least) }])?;
                    at += len;
                    budget.spend(len, at)?;
                    match at >= least && !is_fixed {
                        true if run.is_greedy => frames.push(Frame::Shorten { step, at: at + 1, least }),
                        true => frames.push(Frame::Extend { step, at, most }),
                        false => {}
                    }
                    at >= least && is_fixed
                }
                Step::Save(slot) => {
                    let value = std::mem::replace(&mut slots[*slot], at);
                    if !frames.is_empty() {
                        frames.push(Frame::Restore { slot: *slot, value });
                    }
                    true
                }
                Step::Start => at == 0,
                Step::End => at == bytes.len(),
                Step::Split(first, second) => {
                    (frames.len() < FRAMES_MAX).then_some(())?;
                    frames.push(Frame::Retry { step: *second, at });
                    next = *first;
                    true
                }
                Step::Jump(to) => {
                    next = *to;
                    true
                }
            };
            if !passes {
                let Some(other) = self.backtrack(text, slots, frames, &mut budget)? else {
                    return Some(false);
                };
                (next, at) = other;
            }
        }
        (slots[0], slots[1]) = (start, at);
        Some(true)
    }

    /// The next step and position to try, if there is one. `None` if it gives up.
    fn backtrack(
        &self,
        text: &str,
        slots: &mut [usize],
        frames: &mut Vec<Frame>,
        budget: &mut Budget,
    ) -> Option<Option<(usize, usize)>> {
        let run_at = |step: usize| if let Step::Run(run) = &self.steps[step] { Some(run) } else { None };
        while let Some(frame) = frames.pop() {
            match frame {
                Frame::Restore { slot, value } => slots[slot] = value,
                Frame::Retry { step, at } => return Some(Some((step, at))),
                Frame::Shorten { step, at, least } => {
                    let run = run_at(step)?;
                    if let Some(at) = (least..at).rfind(|end| run.may_end(text, *end)) {
                        frames.push(Frame::Shorten { step, at, least });
                        return Some(Some((step + 1, at)));
                    }
                }
                Frame::Extend { step, mut at, most } => {
                    let run = run_at(step)?;
                    loop {
                        let goes_on = run.len(&text.as_bytes()[at..most.min(at + 1)])? == 1;
                        if run.may_end(text, at) {
                            frames.extend(goes_on.then_some(Frame::Extend { step, at: at + 1, most }));
                            return Some(Some((step + 1, at)));
                        } else if !goes_on {
                            break;
                        }
                        at += 1;
                        budget.spend(1, at)?;
                    }
                }
            }
        }
        Some(None)
    }
}

impl Run {
    /// How many of the first bytes are in the class. `None` if a byte does not tell.
    #[inline]
    fn len(&self, bytes: &[u8]) -> Option<usize> {
        let known = self.ascii.leading(bytes);
        match bytes[known..].iter().position(|byte| self.class[usize::from(*byte)] != Has::All) {
            Some(len) => (self.class[usize::from(bytes[known + len])] == Has::None).then_some(known + len),
            None => Some(bytes.len()),
        }
    }

    #[inline]
    fn may_end(&self, text: &str, at: usize) -> bool {
        self.next.map_or_else(|| text.is_char_boundary(at), |byte| text.as_bytes().get(at) == Some(&byte))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;
    use proptest::test_runner::RngSeed;
    use regex::Regex;

    use super::*;

    fn patterns() -> impl Strategy<Value = String> {
        let atoms =
            ["a", "b", "ab", " ", "é", ".", "[ab]", "[^a]", "[^ ]", "[aé]", r"\w", "(?i:k)", "^", "$", ""];
        let repeats = ["", "", "*", "+", "?", "*?", "+?", "??", "{2}", "{1,2}", "{0,2}?", "{2,}"];
        let repeated = move |part: BoxedStrategy<String>| {
            (part, select(repeats.to_vec()), any::<bool>()).prop_map(|(part, repeat, is_group)| {
                format!("({}{part}){repeat}", if is_group { "" } else { "?:" })
            })
        };
        repeated(select(atoms.to_vec()).prop_map(String::from).boxed()).prop_recursive(
            3,
            10,
            4,
            move |inner| {
                let parts = prop::collection::vec(inner, 1..4);
                let sequence = parts.clone().prop_map(|parts| parts.concat());
                let choice = parts.prop_map(|parts| parts.join("|"));
                prop_oneof![sequence.clone(), repeated(sequence.boxed()), repeated(choice.boxed())]
            },
        )
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(3), cases: 500, failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn it_finds_the_groups_that_the_crate_does(pattern in patterns(), texts in prop::collection::vec("[aaabb kKéü中😀\n]{0,8}|[ab]{0,20}[ é][ab ]{0,20}", 20)) {
            let regex = Regex::new(&pattern).unwrap();
            let Some(own) = Backtracker::new(&regex_syntax::parse(&pattern).unwrap(), regex.captures_len()) else { return Ok(()) };
            let mut scratch = Scratch::default();
            for (text, start) in texts.iter().flat_map(|text| (0..=text.len()).map(move |start| (text, start))) {
                let Some(found) = text.is_char_boundary(start).then(|| own.matches_at(text, start, &mut scratch)).flatten() else { continue };
                let wanted = regex.captures_at(text, start).filter(|groups| groups.get_match().start() == start);
                let wanted = wanted.map(|groups| Vec::from_iter(groups.iter().map(|group| group.map(|group| group.range()))));
                prop_assert!(!found || text.as_bytes()[start..].starts_with(own.prefix().unwrap_or_default()));
                prop_assert_eq!(found.then(|| Vec::from_iter(scratch.groups())), wanted, "{:?} from {}", text, start);
            }
        }
    }

    #[test]
    fn it_decides_usual_patterns_and_gives_up_on_slow_ones() {
        let decide = |pattern, text: &str| {
            Backtracker::new(&regex_syntax::parse(pattern).unwrap(), 4).unwrap().matches_at(
                text,
                0,
                &mut Scratch::default(),
            )
        };
        assert_eq!(
            decide(r#"^([^ ]+) \[(.*?)\] "(GET|POST) .*""#, r#"10.0.0.7 [today] "POST /größe" 200"#),
            Some(true)
        );
        assert_eq!(decide(r"([0-9]{1,3}\.){3}x", "10.0.0.7"), Some(false));
        assert_eq!(decide("(a+)+b", &"a".repeat(100)), None);
        assert_eq!(decide("(a+)+b", &("a".repeat(12) + &" ".repeat(1_000_000))), None);
        assert_eq!(decide("(.*)(.*)(.*)b", &"a".repeat(1000)), None);
        assert_eq!(decide("(ab|c)*d", &"ab".repeat(1000)), None);
    }
}
