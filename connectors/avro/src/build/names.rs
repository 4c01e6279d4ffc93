//! Rust names for types and fields.

use std::collections::HashMap;

use crate::schema::graph::{Graph, Id};

/// Words that cannot be field names; those in the second list not even with `r#`.
const KEYWORDS: &[&str] = &[
    "abstract", "as", "async", "await", "become", "box", "break", "const", "continue", "do", "dyn", "else",
    "enum", "extern", "false", "final", "fn", "for", "gen", "if", "impl", "in", "let", "loop", "macro",
    "match", "mod", "move", "mut", "override", "priv", "pub", "ref", "return", "static", "struct", "trait",
    "true", "try", "type", "typeof", "unsafe", "unsized", "use", "virtual", "where", "while", "yield",
];
const SELF: &[&str] = &["self", "super", "crate", "_"];

/// `unitPrice`, `unit-price` and `UnitPrice` become `unit_price`.
pub fn field(name: &str) -> String {
    let mut rust = String::new();
    let mut before = None;
    for letter in name.chars() {
        if letter.is_uppercase()
            && before.is_some_and(|before: char| before.is_lowercase() || before.is_numeric())
        {
            rust.push('_');
        }
        rust.extend(if letter.is_alphanumeric() {
            letter.to_lowercase().collect::<Vec<_>>()
        } else {
            vec!['_']
        });
        before = Some(letter);
    }
    match rust.as_str() {
        word if SELF.contains(&word) => rust + "_",
        word if KEYWORDS.contains(&word) => format!("r#{word}"),
        _ if rust.starts_with(|letter: char| letter.is_numeric()) || rust.is_empty() => format!("_{rust}"),
        _ => rust,
    }
}

/// `unit_price`, `UNIT_PRICE` and `unitPrice` become `UnitPrice`.
pub fn kind(name: &str) -> String {
    let is_loud = !name.chars().any(char::is_lowercase);
    let mut rust = String::new();
    for word in name.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty()) {
        let (first, rest) = word.split_at(word.chars().next().map_or(0, char::len_utf8));
        rust += &first.to_uppercase();
        rust += &if is_loud { rest.to_lowercase() } else { rest.to_string() };
    }
    match rust.as_str() {
        "Self" => "Self_".into(),
        _ if rust.starts_with(|letter: char| letter.is_numeric()) || rust.is_empty() => format!("_{rust}"),
        _ => rust,
    }
}

/// Makes `name` unique if it is taken.
pub fn unlike(name: String, taken: impl Fn(&str) -> bool) -> String {
    let mut candidate = name.clone();
    for number in 2.. {
        if !taken(&candidate) {
            break;
        }
        candidate = format!("{name}{number}");
    }
    candidate
}

/// Assigns each named type its Rust name: the short name, unless two collide.
pub fn kinds(graph: &Graph) -> HashMap<Id, String> {
    let named = graph.nodes.iter().enumerate().filter_map(|(at, node)| Some((Id(at), node.shape.name()?)));
    let named: Vec<_> = named.collect();
    let mut kinds = HashMap::new();
    for (id, name) in &named {
        let short = kind(name.short());
        let is_alone = named.iter().filter(|(_, other)| kind(other.short()) == short).count() == 1;
        let wanted = if is_alone { short } else { kind(&name.full) };
        let own = unlike(wanted, |candidate| kinds.values().any(|taken: &String| taken == candidate));
        kinds.insert(*id, own);
    }
    kinds
}
