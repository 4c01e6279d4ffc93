//! Table filtering, and table names shared between records.

use std::sync::Arc;

use super::TableName;
use super::event::TableText;

/// Name cache capacity; beyond it, names are reallocated.
const KEPT_MAX: usize = 64;

/// The tables that are read.
pub struct Tables {
    /// A table must match one of these; empty matches all.
    patterns: Vec<String>,
    /// Cached names and whether they match, most recent first.
    kept: Vec<(Arc<TableName>, bool)>,
}

impl Tables {
    /// Selects the tables that match one of `patterns`.
    pub fn new(patterns: Vec<String>) -> Self {
        Tables { patterns, kept: Vec::new() }
    }

    /// A table's shared name; `None` if it is filtered out.
    #[inline]
    pub fn find(&mut self, table: &TableText<'_>) -> Option<Arc<TableName>> {
        let is_it = |(kept, _): &(Arc<TableName>, bool)| {
            kept.name == table.name && kept.schema == table.schema && kept.database == table.database
        };
        match self.kept.iter().position(is_it) {
            Some(at) => self.kept[..=at].rotate_right(1),
            None => self.add(table),
        }
        let (name, is_read) = self.kept.first()?;
        is_read.then(|| name.clone())
    }

    #[cold]
    fn add(&mut self, table: &TableText<'_>) {
        let name = TableName {
            database: table.database.to_string(),
            schema: table.schema.to_string(),
            name: table.name.to_string(),
        };
        let whole = name.to_string();
        let fits = |pattern: &String| {
            // A pattern without a dot matches the unqualified name.
            fits(pattern, if pattern.contains('.') { &whole } else { &name.name })
        };
        let is_read = self.patterns.is_empty() || self.patterns.iter().any(fits);
        self.kept.truncate(KEPT_MAX - 1);
        self.kept.insert(0, (Arc::new(name), is_read));
    }
}

/// Whether `text` matches `pattern`, where `*` matches any characters.
fn fits(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    let Some(mut text) = text.strip_prefix(start) else { return false };
    let (between, end) = rest.rsplit_once('*').unwrap_or(("", rest));
    for part in between.split('*') {
        match text.find(part) {
            Some(at) => text = &text[at + part.len()..],
            None => return false,
        }
    }
    text.ends_with(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_name_tables() {
        for (pattern, text, expected) in [
            ("a", "a", true),
            ("a", "ab", false),
            ("a*", "ab", true),
            ("*", "", true),
            ("a*a", "a", false),
            ("a*b*c", "a.b.c", true),
            ("a*b*c", "a.c", false),
            ("*b*", "abc", true),
            ("a*bc*bc", "abc", false),
        ] {
            assert_eq!(fits(pattern, text), expected, "{pattern} {text}");
        }
    }

    #[test]
    fn a_name_is_made_once() {
        let mut tables = Tables::new(vec!["orders".into(), "shop.item*".into()]);
        let text = |name| TableText { database: "shop".into(), schema: "".into(), name };
        let first = tables.find(&text("orders".into())).unwrap();
        assert_eq!(tables.find(&text("users".into())), None);
        assert_eq!(tables.find(&text("items".into())).unwrap().to_string(), "shop.items");
        assert!(Arc::ptr_eq(&first, &tables.find(&text("orders".into())).unwrap()));
        for number in 0..1000 {
            tables.find(&text(format!("items{number}").into())).unwrap();
        }
        assert_eq!(tables.kept.len(), KEPT_MAX);
    }
}
