//! Retries decoding a value with dates like `31.01.2024` and `2024-01-31 09:05` converted to ISO 8601, as its
//! type expects.
//!
//! Callers: formats, when a value fails to decode verbatim, so that it costs nothing otherwise. What
//! must never happen here: changing a string for a type that accepts any string.

use std::cell::{Cell, RefCell};

use crate::bad_record::excerpt;
use crate::dates::{DateOrder, doubt, iso_date};

/// Limit on respelled dates per value: each costs another decoding pass.
const RESPELLED_MAX: usize = 64;

/// The strings of a value, by index.
#[derive(Debug, Default)]
pub struct Texts {
    /// Strings read so far.
    count: Cell<usize>,
    last: RefCell<String>,
    /// The replacements.
    respelled: RefCell<Vec<(usize, String)>>,
}

impl Texts {
    /// Call with each string in order. Returns its replacement, if any.
    pub fn next(&self, text: &str) -> Option<String> {
        let index = self.count.get();
        self.count.set(index + 1);
        self.last.borrow_mut().replace_range(.., text);
        let respelled = self.respelled.borrow();
        respelled.iter().find(|(other, _)| *other == index).map(|(_, text)| text.clone())
    }

    /// Whether the string at which decoding failed has another spelling to retry with.
    fn respell(&self) -> bool {
        let Some(index) = self.count.take().checked_sub(1) else { return false };
        let last = self.last.borrow();
        let mut respelled = self.respelled.borrow_mut();
        let date = iso_date(&last, DateOrder::Unknown).filter(|date| *date != *last);
        match date {
            Some(date)
                if respelled.len() < RESPELLED_MAX && respelled.iter().all(|(other, _)| *other != index) =>
            {
                respelled.push((index, date));
                true
            }
            _ => false,
        }
    }
}

/// Retries `read` until no date makes it fail; `None` if it fails for another reason.
#[cold]
pub fn read_respelled<T, E>(read: impl Fn(&Texts) -> Result<T, E>) -> Option<T> {
    let texts = Texts::default();
    loop {
        match read(&texts) {
            Ok(value) => return Some(value),
            Err(_) if texts.respell() => {}
            Err(_) => return None,
        }
    }
}

/// The error for a rejected string, including the string unless `why` has it.
#[cold]
pub fn refused_text(text: &str, why: &str) -> String {
    let shown = excerpt(text.as_bytes());
    let shown = if text.is_empty() || why.contains(text) { String::new() } else { format!("{shown}: ") };
    let hint = doubt(text).map_or(String::new(), |doubt| format!("; {doubt}"));
    format!("{shown}{why}{hint}")
}
