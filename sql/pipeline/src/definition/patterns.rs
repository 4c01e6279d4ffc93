//! Flink CDC's patterns for tables: `shop.orders_\.*, crm.(people|firms)`.
//!
//! A dot parts the schema from the table, `\.` is any character, and `[.]` a dot. Case is ignored.

use flott_connector_base::mirror::TableName;
use flott_schema::{Error, Result};
use regex::{Captures, Regex, RegexBuilder};

use super::Text;

/// No name has it.
const SEPARATOR: char = '\0';

#[derive(Clone, Debug)]
pub struct Patterns {
    /// Each with its text.
    all: Vec<(Regex, String)>,
    /// The first parts of those that have three.
    pub databases: Vec<String>,
}

/// The parts of each pattern, as regular expressions.
fn split(text: &str) -> Vec<Vec<String>> {
    let (mut all, mut parts, mut part) = (Vec::new(), Vec::new(), String::new());
    let (mut letters, mut closing) = (text.chars(), None);
    while let Some(letter) = letters.next() {
        match (letter, closing) {
            ('\\', _) => match letters.next() {
                Some(plain @ ('.' | ',')) => part.push(plain),
                other => part.extend(['\\'].into_iter().chain(other)),
            },
            ('.' | ',', None) => {
                parts.push(std::mem::take(&mut part).trim().into());
                all.extend((letter == ',').then(|| std::mem::take(&mut parts)));
            }
            _ => {
                closing = match letter {
                    '[' if closing.is_none() => Some(']'),
                    '{' if closing.is_none() => Some('}'),
                    _ => closing.filter(|closing| *closing != letter),
                };
                part.push(letter);
            }
        }
    }
    parts.push(part.trim().into());
    all.push(parts);
    all.retain(|parts| *parts != [""]);
    all
}

impl Patterns {
    pub fn parse(text: &Text) -> Result<Self> {
        let mut patterns = Patterns { all: Vec::new(), databases: Vec::new() };
        for mut parts in split(&text.value) {
            let wrong = |why: &str| {
                text.locate(Error::configuration(format!("the pattern '{}' {why}", text.value.trim())))
            };
            if parts.iter().any(|part| part.is_empty() || part.starts_with('*')) {
                return Err(wrong("has a part that matches nothing")
                    .with_remedy("write `\\.*` for any name, as in `shop.\\.*`"));
            }
            let written = Vec::from_iter(parts.iter().map(|part| part.replace(".*", "\\.*"))).join(".");
            match parts.len() {
                1 => parts.insert(0, ".*".into()),
                2 => {}
                3 => patterns.databases.push(parts.remove(0)),
                _ => {
                    return Err(wrong("has over three parts")
                        .with_remedy("write `\\.` for any character, and `[.]` for a dot"));
                }
            }
            // A name also matches itself, whatever characters it has.
            let part = |part: &String| match Regex::new(part) {
                Ok(_) => format!("(?:{part}|{})", regex::escape(part)),
                Err(_) => regex::escape(part),
            };
            let whole = format!("^{}{SEPARATOR}{}$", part(&parts[0]), part(&parts[1]));
            let regex = RegexBuilder::new(&whole).case_insensitive(true).dot_matches_new_line(true).build();
            patterns.all.push((regex.map_err(|_| wrong("is too large, or no regular expression"))?, written));
        }
        Ok(patterns)
    }

    pub fn matches(&self, name: &TableName) -> bool {
        self.with_groups(name, |_| ()).is_some()
    }

    /// Looks at the groups of the first pattern that matches.
    pub fn with_groups<T>(&self, name: &TableName, look: impl FnOnce(&Captures<'_>) -> T) -> Option<T> {
        let id = format!("{}{SEPARATOR}{}", name.schema, name.table);
        self.all.iter().find_map(|(regex, _)| regex.captures(&id)).map(|groups| look(&groups))
    }

    /// Those that match none of the tables.
    pub fn idle(&self, names: &[&TableName]) -> Vec<&str> {
        let ids =
            Vec::from_iter(names.iter().map(|name| format!("{}{SEPARATOR}{}", name.schema, name.table)));
        self.all
            .iter()
            .filter(|(regex, _)| !ids.iter().any(|id| regex.is_match(id)))
            .map(|(_, text)| &**text)
            .collect()
    }
}

/// Whether a pattern can stand for more than one table.
pub fn is_for_several(text: &Text) -> bool {
    let is_name =
        |part: &String| !part.replace("[.]", "").contains(['.', '+', '*', '?', '|', '[', '{', '\\']);
    !matches!(&split(&text.value)[..], [parts] if parts.iter().all(is_name))
}
