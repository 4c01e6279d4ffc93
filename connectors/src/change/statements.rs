//! The MySQL statements that take rows from a table, or give it some, without an event for each row.

/// A table's database, if the statement names it, and its name.
pub type Named = (Option<String>, String);

#[derive(Debug, PartialEq)]
enum Token {
    /// A keyword or a name without quotes.
    Word(String),
    Quoted(String),
    Sign(char),
}

impl Token {
    fn is(&self, keywords: &[&str]) -> bool {
        matches!(self, Token::Word(word) if keywords.iter().any(|one| word.eq_ignore_ascii_case(one)))
    }

    fn name(&self) -> Option<String> {
        match self {
            Token::Word(name) | Token::Quoted(name) => Some(name.clone()),
            Token::Sign(_) => None,
        }
    }
}

fn tokens(statement: &str) -> Vec<Token> {
    let (mut tokens, mut rest) = (Vec::new(), statement);
    let is_of_word = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | '$');
    while let Some(first) = rest.chars().next() {
        let after = &rest[first.len_utf8()..];
        let skip_to = |end: &str| after.split_once(end).map_or("", |(_, rest)| rest);
        rest = match first {
            // The server runs what stands in `/*!50100 .. */`.
            '/' if after.starts_with("*!") => after[2..].trim_start_matches(|one: char| one.is_ascii_digit()),
            '/' if after.starts_with('*') => skip_to("*/"),
            '-' if after.starts_with("- ") => skip_to("\n"),
            '#' => skip_to("\n"),
            '`' | '"' | '\'' => {
                let (mut name, mut letters) = (String::new(), after.chars());
                while let Some(letter) = letters.next() {
                    let is_escape = letter == '\\' && first != '`';
                    match is_escape || letter == first && letters.as_str().starts_with(first) {
                        true => name.extend(letters.next()),
                        false if letter == first => break,
                        false => name.push(letter),
                    }
                }
                tokens.push(Token::Quoted(name));
                letters.as_str()
            }
            _ if is_of_word(first) => {
                let (word, rest) = rest.split_at(rest.find(|one| !is_of_word(one)).unwrap_or(rest.len()));
                tokens.push(Token::Word(word.into()));
                rest
            }
            _ => {
                tokens.extend((!first.is_whitespace()).then_some(Token::Sign(first)));
                after
            }
        };
    }
    tokens
}

/// The table with which some tokens begin.
fn table(tokens: &[Token]) -> Option<Named> {
    match tokens {
        [word, exists, rest @ ..] if word.is(&["IF"]) && exists.is(&["EXISTS"]) => table(rest),
        [database, Token::Sign('.'), name, ..] => Some((database.name(), name.name()?)),
        _ => Some((None, tokens.first()?.name()?)),
    }
}

/// The table that follows the first of these keywords.
fn table_after(tokens: &[Token], keywords: &[&str]) -> Option<Named> {
    table(&tokens[tokens.iter().position(|token| token.is(keywords))? + 1..])
}

/// The tables that a statement drops or renames, or from which it removes a partition.
pub fn disturbed(statement: &str) -> Vec<Named> {
    let tokens = tokens(statement);
    let Some(at) = tokens.iter().take(3).position(|token| token.is(&["TABLE", "TABLES"])) else {
        return Vec::new();
    };
    let (rest, verb) = (&tokens[at + 1..], &tokens[0]);
    let items = rest.split(|token| *token == Token::Sign(','));
    let renamed = |from: Option<Named>, to: Option<Named>| {
        let pair = from.zip(to).filter(|(from, to)| !is_swap_of_tool(&from.1, &to.1));
        pair.into_iter().flat_map(<[Named; 2]>::from)
    };
    if verb.is(&["DROP"]) && at == 1 {
        items.filter_map(table).collect()
    } else if verb.is(&["RENAME"]) {
        items.flat_map(|item| renamed(table(item), table_after(item, &["TO"]))).collect()
    } else if !verb.is(&["ALTER"]) {
        Vec::new()
    } else if has(rest, &["DROP", "TRUNCATE", "EXCHANGE"], |next| next.is(&["PARTITION"])).is_some() {
        table(rest).into_iter().chain(table_after(rest, &["TABLE"])).collect()
    } else {
        let new = has(rest, &["RENAME"], |next| !next.is(&["COLUMN", "INDEX", "KEY"]));
        let new = new.and_then(|new| table(&new[usize::from(new[0].is(&["TO", "AS"]))..]));
        renamed(table(rest), new).collect()
    }
}

/// The tokens after one of the keywords, if the next fits.
fn has<'a>(tokens: &'a [Token], keywords: &[&str], fits: impl Fn(&Token) -> bool) -> Option<&'a [Token]> {
    let at = tokens.windows(2).position(|pair| pair[0].is(keywords) && fits(&pair[1]))?;
    Some(&tokens[at + 1..])
}

/// By the names that gh-ost, pt-online-schema-change, Spirit, LHM, Facebook's tool and Vitess use.
pub fn is_copy_of_tool(table: &str) -> bool {
    table.starts_with('_') && ["_gho", "_new", "_vrepl"].iter().any(|end| table.ends_with(end))
        || ["lhmn_", "__osc_new_", "_vt_vrp_"].iter().any(|start| table.starts_with(start))
}

/// Whether such a tool renames a table, to put a copy with the same rows in its place.
pub fn is_swap_of_tool(from: &str, to: &str) -> bool {
    is_copy_of_tool(from)
        || is_copy_of_tool(to)
        || to.starts_with('_') && ["_del", "_old"].iter().any(|end| to.ends_with(end))
        || ["lhma_", "__osc_old_", "_vt_", "_swap_"].iter().any(|start| to.starts_with(start))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn statements_name_the_tables_whose_rows_they_change() {
        for (statement, expected) in [
            ("DROP TABLE IF EXISTS `a``b`,shop . c /* generated by server */", "a`b shop.c"),
            ("DROP /*!40005 TEMPORARY */ TABLE IF EXISTS `t`", ""),
            ("rename table t to t_2026, fresh to t", "t t_2026 fresh t"),
            ("rename /* gh-ost */ table `s`.`t` to `s`.`_t_del`, `s`.`_t_gho` to `s`.`t`", ""),
            ("RENAME TABLE `t` TO `_t_old`, `_t_new` TO `t`", ""),
            ("/* app */ ALTER TABLE t ADD c INT, RENAME AS other.u", "t other.u"),
            ("ALTER TABLE t RENAME u", "t u"),
            ("ALTER TABLE t RENAME COLUMN a TO b, RENAME INDEX i TO j", ""),
            ("ALTER TABLE t EXCHANGE PARTITION p WITH TABLE u", "t u"),
            ("ALTER TABLE t /*!50100 DROP PARTITION p */", "t"),
            (r"ALTER TABLE t ADD `rename` INT COMMENT 'it\'s to DROP PARTITION p' # RENAME u", ""),
            ("UPDATE t SET note = 'DROP TABLE t'", ""),
        ] {
            let names = disturbed(statement)
                .into_iter()
                .map(|(database, name)| database.map_or(name.clone(), |one| format!("{one}.{name}")));
            assert_eq!(Vec::from_iter(names).join(" "), expected, "{statement}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(5), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn any_quoted_name_is_found(name in "[^_l]\\PC{0,12}", rest in "( RENAME| TO| IF|/\\*!?|\\*/|-- |[`'\\\\.,é]){0,8}") {
            let found = disturbed(&format!("DROP TABLE `{}`, {rest}", name.replace('`', "``")));
            prop_assert_eq!(&found[0], &(None, name));
            disturbed(&format!("ALTER TABLE {rest}"));
        }
    }
}
