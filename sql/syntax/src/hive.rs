//! Hive's clauses of `CREATE TABLE`. They become options of the connector `hive`, with the keys that Flink gives them.

use std::collections::BTreeMap;

use flott_schema::ErrorCode;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use crate::cursor::{Cursor, Parsed, fail_with};

type Options = BTreeMap<String, String>;

const SERDE_PROPERTY: &str = "hive.serde.info.prop.";

/// The parts of `ROW FORMAT DELIMITED`, with their SerDe properties.
const DELIMITERS: [(&str, &str); 6] = [
    ("FIELDS TERMINATED BY", "field.delim"),
    ("ESCAPED BY", "escape.delim"),
    ("COLLECTION ITEMS TERMINATED BY", "collection.delim"),
    ("MAP KEYS TERMINATED BY", "mapkey.delim"),
    ("LINES TERMINATED BY", "line.delim"),
    ("NULL DEFINED AS", "serialization.null.format"),
];

pub(crate) fn external() -> (String, String) {
    ("hive.is-external".into(), "true".into())
}

/// What may follow `PARTITIONED BY`. Empty if there is no such clause.
pub(crate) fn storage(p: &mut Parser) -> Parsed<Options> {
    let mut options = Options::new();
    if p.sees("CLUSTERED BY") || p.sees("SKEWED BY") || p.sees("STORED BY") {
        return fail_with(
            p.here(),
            ErrorCode::Unsupported
                .error("bucketed and skewed tables, and storage handlers, are not supported")
                .with_remedy_after_colon("remove the clause"),
        );
    }
    if p.eat("ROW FORMAT") {
        row_format(p, &mut options)?;
    }
    if p.eat("STORED AS INPUTFORMAT") {
        options.insert("hive.storage.stored.as.input.format".into(), string(p)?);
        p.need("OUTPUTFORMAT")?;
        options.insert("hive.storage.stored.as.output.format".into(), string(p)?);
    } else if p.eat("STORED AS") {
        options.insert("hive.storage.file-format".into(), p.name()?.value.to_lowercase());
    }
    location(p, &mut options)?;
    if p.eat("TBLPROPERTIES") {
        options.extend(properties(p)?);
    }
    Ok(options)
}

pub(crate) fn location(p: &mut Parser, options: &mut Options) -> Parsed<()> {
    if p.eat("LOCATION") {
        options.insert("hive.location-uri".into(), string(p)?);
    }
    Ok(())
}

fn row_format(p: &mut Parser, options: &mut Options) -> Parsed<()> {
    if p.eat("SERDE") {
        options.insert("hive.serde.lib.class.name".into(), string(p)?);
        if p.eat("WITH SERDEPROPERTIES") {
            options.extend(
                properties(p)?.into_iter().map(|(key, value)| (format!("{SERDE_PROPERTY}{key}"), value)),
            );
        }
    } else if p.eat("DELIMITED") {
        options.insert("hive.storage.file-format".into(), "textfile".into());
        for (words, key) in DELIMITERS {
            if p.eat(words) {
                options.insert(format!("{SERDE_PROPERTY}{key}"), string(p)?);
            }
        }
    } else {
        return p.wanted("DELIMITED or SERDE");
    }
    Ok(())
}

/// `("key" = 'value', ...)`
pub(crate) fn properties(p: &mut Parser) -> Parsed<Options> {
    let pairs = p.list(|p| {
        let key = string(p)?;
        p.expect_token(&Token::Eq)?;
        Ok((key, string(p)?))
    })?;
    Ok(pairs.into_iter().collect())
}

/// Hive has backslash escapes.
fn string(p: &mut Parser) -> Parsed<String> {
    p.string().map(|text| unescaped(&text))
}

fn unescaped(text: &str) -> String {
    let (mut plain, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once('\\') {
        plain += before;
        let number = |from: usize, to: usize, radix: u32| {
            let digits = after.get(from..to).filter(|digits| digits.chars().all(|c| c.is_digit(radix)))?;
            Some((char::from_u32(u32::from_str_radix(digits, radix).ok()?)?, to))
        };
        let Some(first) = after.chars().next() else { return plain + "\\" };
        let (escaped, bytes) = match first {
            'u' => number(1, 5, 16),
            '0' | '1' => number(0, 3, 8).or((first == '0').then_some(('\0', 1))),
            'n' => Some(('\n', 1)),
            'r' => Some(('\r', 1)),
            't' => Some(('\t', 1)),
            'b' => Some(('\u{8}', 1)),
            'Z' => Some(('\u{1a}', 1)),
            _ => None,
        }
        .unwrap_or((first, first.len_utf8()));
        plain.push(escaped);
        rest = &after[bytes..];
    }
    plain + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_are_those_of_hive() {
        for (written, meant) in [
            (r"\t", "\t"),
            (r"\001", "\u{1}"),
            (r"\u0002x", "\u{2}x"),
            (r"\\N", r"\N"),
            (r"\|", "|"),
            (r"a\", r"a\"),
        ] {
            assert_eq!(unescaped(written), meant);
        }
    }

    #[test]
    fn no_text_breaks_the_escapes() {
        let parts = ["\\", "u", "0", "1", "d8", "é", "+"];
        for number in 0..parts.len().pow(6) {
            let text: String = (0..6).map(|at| parts[number / parts.len().pow(at) % parts.len()]).collect();
            assert_eq!(unescaped(&text.replace('\\', r"\\")), text);
            assert!(unescaped(&text).len() <= text.len());
        }
    }
}
