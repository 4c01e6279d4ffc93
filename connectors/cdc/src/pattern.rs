//! Names of schemas and tables, as regular expressions.

use regex::{Regex, RegexBuilder};

/// Matches whole names. A name also matches itself, whatever characters it has.
#[derive(Clone, Debug)]
pub struct Pattern {
    text: String,
    regex: Option<Regex>,
}

impl Pattern {
    pub fn new(text: &str) -> Self {
        let whole = || RegexBuilder::new(&format!("^(?:{text})$")).case_insensitive(true).build().ok();
        Pattern { text: text.into(), regex: Regex::new(text).ok().and_then(|_| whole()) }
    }

    /// Matches only this name.
    pub(crate) fn exact(name: &str) -> Self {
        Pattern { text: name.into(), regex: None }
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    /// Ignores case, as Flink CDC does.
    pub fn matches(&self, name: &str) -> bool {
        name == self.text || self.regex.as_ref().is_some_and(|regex| regex.is_match(name))
    }

    /// Whether it stands for one name.
    pub fn is_name(&self) -> bool {
        self.regex.is_none() || !self.text.contains(['\\', '.', '+', '*', '?', '(', '|', '[', '{'])
    }

    /// Keeps the items that match. Of names that differ only in case, a plain name keeps one.
    pub(crate) fn retain<T>(&self, items: &mut Vec<&T>, name: impl Fn(&T) -> &str) {
        items.retain(|item| self.matches(name(item)));
        if self.is_name() {
            let best = items.iter().map(|item| name(item)).min_by_key(|name| (*name != self.text, *name));
            items.retain(|item| Some(name(item)) == best);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_whole_names_and_a_name_only_itself() {
        let names = ["orders", "Orders", "orders_1", "orders_22", "old_orders_1", "a)(b", "a$b", "ITEMS"];
        let kept = |pattern: &str| {
            let mut items: Vec<&&str> = names.iter().collect();
            Pattern::new(pattern).retain(&mut items, |name| name);
            items.into_iter().copied().collect::<Vec<_>>()
        };
        assert_eq!(kept("orders_[0-9]+"), ["orders_1", "orders_22"]);
        assert_eq!(kept("orders_1|items"), ["orders_1", "ITEMS"]);
        assert_eq!(["orders", "Orders", "items"].map(kept), [["orders"], ["Orders"], ["ITEMS"]]);
        assert_eq!(["a)(b", "a$b"].map(kept), [["a)(b"], ["a$b"]]);
    }
}
