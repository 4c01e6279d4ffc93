//! JSON paths in the dialect of Jayway's JsonPath, which Flink uses.

use super::document::Value;
use super::filter::Filter;
use crate::Expr;
use crate::kernel::Pattern;
use flott_schema::Error;

const STEPS_MAX: usize = 100;
/// The values that a path may visit in one document. Each `..` multiplies them.
const VISITS_MAX: usize = 1 << 24;

pub(super) enum Step {
    Member(String),
    /// Counts from the end if negative.
    Item(i32),
    Members(Vec<String>),
    Items(Vec<i32>),
    Slice(Option<i32>, Option<i32>),
    All,
    Descendants,
    Filter(Filter),
    Length,
}

pub(super) struct Path {
    pub is_lax: bool,
    /// It names at most one value. Other paths give an array of what they find.
    pub is_definite: bool,
    /// It has only single names and indices.
    pub is_simple: bool,
    steps: Vec<Step>,
}

#[derive(Clone, Copy)]
pub(super) enum Found {
    /// A position in the document.
    Value(u32),
    /// An object, of which only the last step's members count.
    Part(u32),
    Length(Option<usize>),
}

pub(super) enum Miss {
    /// The document has another shape than the path expects.
    Shape,
    TooSlow,
}

impl Pattern for Path {
    fn compile(text: &str, _: &[Expr]) -> Result<Self, Error> {
        let text = text.trim();
        let mode = |name: &str| {
            let rest = text.get(name.len()..).filter(|_| text[..name.len()].eq_ignore_ascii_case(name))?;
            rest.starts_with(|next: char| next.is_whitespace() || next == '$').then(|| rest.trim_start())
        };
        let spec = mode("lax").or(mode("strict")).unwrap_or(text);
        let spec = spec.strip_prefix(['$', '@']).map_or_else(|| format!(".{spec}"), String::from);
        let mut rest = spec.as_str();
        let steps = read_steps(&mut rest, false).filter(|_| rest.is_empty()).ok_or_else(|| {
            Error::user(
                "a JSON path is $ followed by .name, ['name'], [index], [from:to], \
                     [*], ..name, [?(@.name > 1)] or \
             .length(), in up to 100 steps; other functions and operators are not supported",
            )
        })?;
        let is_single = |step: &Step| matches!(step, Step::Member(_) | Step::Item(_));
        let (last, before) =
            steps.split_last().map_or((None, &[][..]), |(last, before)| (Some(last), before));
        Ok(Path {
            is_lax: mode("lax").is_some(),
            is_definite: before.iter().all(is_single)
                && last.is_none_or(|last| is_single(last) || matches!(last, Step::Members(_) | Step::Length)),
            is_simple: steps.iter().all(is_single),
            steps,
        })
    }
}

/// Reads steps while there are any. Within a filter, operators end a name too.
pub(super) fn read_steps(rest: &mut &str, is_in_filter: bool) -> Option<Vec<Step>> {
    let mut steps = Vec::new();
    while rest.starts_with(['.', '[']) {
        if steps.len() >= STEPS_MAX || matches!(steps.last(), Some(Step::Length)) {
            return None;
        }
        if rest.starts_with("..") {
            steps.push(Step::Descendants);
            *rest = &rest[1..];
        }
        *rest = rest.strip_prefix('.').unwrap_or(rest);
        steps.push(if eat(rest, "[") {
            let step = read_brackets(rest, is_in_filter)?;
            eat(rest, "]").then_some(step)?
        } else if eat(rest, "*") {
            Step::All
        } else {
            let ends = if is_in_filter { ".[( )=!<>&|" } else { ".[( " };
            let name;
            (name, *rest) = rest.split_at(rest.find(|one| ends.contains(one)).unwrap_or(rest.len()));
            match name {
                "length" | "size" if eat(rest, "()") => Step::Length,
                "" => return None,
                _ => Step::Member(name.into()),
            }
        });
    }
    Some(steps)
}

/// Consumes a token and the blanks before it, if it is next.
pub(super) fn eat(rest: &mut &str, token: &str) -> bool {
    rest.trim_start().strip_prefix(token).map(|after| *rest = after).is_some()
}

pub(super) fn read_quoted(rest: &mut &str) -> Option<String> {
    let (mut chars, mut text) = (rest.trim_start().chars(), String::new());
    let quote = chars.next().filter(|first| matches!(first, '\'' | '"'))?;
    loop {
        text.push(match chars.next()? {
            '\\' => chars.next().filter(|next| !next.is_ascii_alphanumeric())?,
            one if one == quote => break,
            one => one,
        });
    }
    *rest = chars.as_str();
    Some(text)
}

fn read_brackets(rest: &mut &str, is_in_filter: bool) -> Option<Step> {
    if eat(rest, "*") {
        return Some(Step::All);
    } else if !is_in_filter && eat(rest, "?") {
        return Filter::read(rest).map(Step::Filter);
    } else if let Some(first) = read_quoted(rest) {
        let mut names = vec![first];
        while eat(rest, ",") {
            names.push(read_quoted(rest)?);
        }
        return Some(if names.len() == 1 { Step::Member(names.remove(0)) } else { Step::Members(names) });
    }
    let inner;
    (inner, *rest) = rest.split_at(rest.find(']')?);
    if let Some((from, to)) = inner.split_once(':') {
        let bound =
            |text: &str| if text.trim().is_empty() { Some(None) } else { text.trim().parse().ok().map(Some) };
        return Some(Step::Slice(bound(from)?, bound(to)?));
    }
    let indices: Vec<i32> = inner.split(',').map(|index| index.trim().parse().ok()).collect::<Option<_>>()?;
    Some(if let [only] = indices[..] { Step::Item(only) } else { Step::Items(indices) })
}

#[inline]
fn item(array: Value<'_>, index: i32) -> Option<Value<'_>> {
    let at =
        if index < 0 { array.children().count().checked_add_signed(index as isize)? } else { index as usize };
    array.children().nth(at)
}

/// Follows single names and indices.
#[inline(always)]
pub(super) fn follow<'a>(steps: &[Step], mut value: Value<'a>) -> Option<Value<'a>> {
    for step in steps {
        value = match (step, value.kind()) {
            (Step::Member(name), b'{') => value.member(name)?,
            (Step::Item(index), b'[') => item(value, *index)?,
            _ => return None,
        };
    }
    Some(value)
}

/// The values of an object's distinct keys, or the items of an array.
fn values(of: Value<'_>) -> impl Iterator<Item = Value<'_>> {
    let (is_object, mut keys) = (of.kind() == b'{', Vec::new());
    let has_repeats = is_object && of.sorted_keys(&mut keys);
    if has_repeats {
        keys.sort_unstable();
    }
    let is_kept = move |value: &Value| !has_repeats || keys.binary_search(&(value.position() - 1)).is_ok();
    of.children().skip(is_object.into()).step_by(1 + usize::from(is_object)).filter(is_kept)
}

pub(super) fn length(of: Value<'_>) -> Option<usize> {
    (!of.is_scalar()).then(|| values(of).count())
}

impl Path {
    /// The names of a last step that has several.
    pub fn last_names(&self) -> &[String] {
        if let Some(Step::Members(names)) = self.steps.last() { names } else { &[] }
    }

    /// The value at a path that [is simple](Self::is_simple).
    #[inline(always)]
    pub fn follow<'a>(&self, root: Value<'a>) -> Option<Value<'a>> {
        follow(&self.steps, root)
    }

    #[inline]
    pub fn find(&self, root: Value<'_>, found: &mut Vec<Found>) -> Result<(), Miss> {
        found.clear();
        if self.is_simple {
            found.extend(follow(&self.steps, root).map(|value| Found::Value(value.position())));
            return Ok(());
        }
        Search { root, found, is_lax: self.is_lax, visits: 0 }.visit(root, &self.steps, true)
    }
}

struct Search<'a, 'f> {
    root: Value<'a>,
    found: &'f mut Vec<Found>,
    is_lax: bool,
    visits: usize,
}

impl<'a> Search<'a, '_> {
    /// `is_only`: no earlier step could have chosen several values. Only then is a wrong shape an error.
    fn visit(&mut self, value: Value<'a>, steps: &[Step], is_only: bool) -> Result<(), Miss> {
        self.visits += 1;
        if self.visits > VISITS_MAX {
            return Err(Miss::TooSlow);
        }
        let Some((step, rest)) = steps.split_first() else {
            self.found.push(Found::Value(value.position()));
            return Ok(());
        };
        let misfit = if is_only && !self.is_lax { Err(Miss::Shape) } else { Ok(()) };
        match (step, value.kind()) {
            (Step::Length, _) => self.found.push(Found::Length(length(value))),
            (Step::Member(name), b'{') => {
                return value.member(name).map_or(misfit, |member| self.visit(member, rest, is_only));
            }
            (Step::Item(index), b'[') => {
                return item(value, *index).map_or(Ok(()), |item| self.visit(item, rest, is_only));
            }
            (Step::Members(_), b'{') if rest.is_empty() => self.found.push(Found::Part(value.position())),
            (Step::Members(names), b'{') => {
                self.each(&mut names.iter().filter_map(|name| value.member(name)), rest)?
            }
            (Step::Items(indices), b'[') => {
                self.each(&mut indices.iter().filter_map(|index| item(value, *index)), rest)?
            }
            (Step::Slice(from, to), b'[') => {
                let count = value.children().count();
                let bound =
                    |at: i32| if at < 0 { count.saturating_add_signed(at as isize) } else { at as usize };
                self.each(
                    &mut value.children().take(to.map_or(count, bound)).skip(from.map_or(0, bound)),
                    rest,
                )?
            }
            (Step::All, _) => self.each(&mut values(value), rest)?,
            (Step::Descendants, _) => self.descend(value, rest)?,
            (Step::Filter(filter), b'{' | b'[') => {
                let root = self.root;
                let mut items = value.children().filter(|item| filter.accepts(*item, root));
                match value.kind() {
                    b'[' => self.each(&mut items, rest)?,
                    _ if filter.accepts(value, root) => self.visit(value, rest, false)?,
                    _ => {}
                }
            }
            (Step::Filter(_), _) if is_only => return Err(Miss::Shape),
            _ => return misfit,
        }
        Ok(())
    }

    fn each(&mut self, values: &mut dyn Iterator<Item = Value<'a>>, steps: &[Step]) -> Result<(), Miss> {
        for value in values {
            self.visit(value, steps, false)?;
        }
        Ok(())
    }

    /// Keeps its own stack, since documents are deep.
    fn descend(&mut self, top: Value<'a>, steps: &[Step]) -> Result<(), Miss> {
        let mut waiting = vec![top];
        while let Some(value) = waiting.pop() {
            match (steps, value.kind()) {
                _ if value.is_scalar() => continue,
                ([Step::Filter(filter), ..], _) if !filter.accepts(value, self.root) => self.visits += 1,
                // JsonPath applies a step that is not the last to an array's items.
                ([Step::All | Step::Item(_) | Step::Items(_) | Step::Slice(..), _, ..], b'[') => {
                    self.each(&mut value.children(), steps)?
                }
                _ => self.visit(value, steps, false)?,
            }
            let start = waiting.len();
            waiting.extend(values(value));
            waiting[start..].reverse();
        }
        Ok(())
    }
}
