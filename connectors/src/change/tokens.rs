//! The words of a statement in MySQL's log.

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Token {
    /// A keyword, a number or a bare name.
    Word(String),
    /// In backticks.
    Name(String),
    /// In single or double quotes. The latter may be a name, with `ANSI_QUOTES`.
    Text(String),
    Sign(char),
}

/// Leaves out comments, but not the code in those like `/*!50100 code */`.
pub fn tokens(mut rest: &str, has_escapes: bool) -> impl Iterator<Item = Token> {
    let is_word = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '$') || !c.is_ascii();
    let mut is_in_code = false;
    std::iter::from_fn(move || {
        loop {
            rest = rest.trim_ascii_start();
            let after = |end: &str| rest.split_once(end).map_or("", |parts| parts.1);
            if let Some(code) = rest.strip_prefix("/*!").or(rest.strip_prefix("/*M!")) {
                (rest, is_in_code) = (code.trim_start_matches(|c: char| c.is_ascii_digit()), true);
            } else if rest.starts_with("/*") {
                rest = after("*/");
            } else if is_in_code && rest.starts_with("*/") {
                (rest, is_in_code) = (&rest[2..], false);
            } else if rest.starts_with('#')
                || rest.strip_prefix("--").is_some_and(|r| r.starts_with(char::is_whitespace))
            {
                rest = after("\n");
            } else {
                break;
            }
        }
        let first = rest.chars().next()?;
        if is_word(first) {
            let word;
            (word, rest) = rest.split_at(rest.find(|c| !is_word(c)).unwrap_or(rest.len()));
            return Some(Token::Word(word.into()));
        }
        rest = &rest[1..];
        Some(match first {
            '`' => Token::Name(quoted(&mut rest, first, false)),
            '\'' | '"' => Token::Text(quoted(&mut rest, first, has_escapes)),
            _ => Token::Sign(first),
        })
    })
}

fn quoted(rest: &mut &str, quote: char, has_escapes: bool) -> String {
    let (mut text, mut chars) = (String::new(), rest.chars());
    while let Some(c) = chars.next() {
        match c {
            _ if c == quote && !chars.as_str().starts_with(quote) => break,
            _ if c == quote => text.extend(chars.next()),
            '\\' if has_escapes => text.extend(chars.next().map(|escaped| match escaped {
                '0' => '\0',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                other => other,
            })),
            _ => text.push(c),
        }
    }
    *rest = chars.as_str();
    text
}

/// The tokens that a parser has not read yet.
#[derive(Clone, Copy)]
pub struct Words<'a>(pub &'a [Token]);

impl<'a> Words<'a> {
    /// Reads these keywords, which spaces separate, if they come next.
    pub fn eat(&mut self, keywords: &str) -> bool {
        let mut rest = self.0.iter();
        let are_next = keywords.split(' ').all(
            |keyword| matches!(rest.next(), Some(Token::Word(word)) if word.eq_ignore_ascii_case(keyword)),
        );
        if are_next {
            self.0 = rest.as_slice();
        }
        are_next
    }

    pub fn eat_any(&mut self, choices: &[&str]) -> bool {
        choices.iter().any(|keywords| self.eat(keywords))
    }

    /// Whether any of them comes later, also within parentheses.
    pub fn has_any(self, choices: &[&str]) -> bool {
        (0..self.0.len()).any(|at| Words(&self.0[at..]).eat_any(choices))
    }

    pub fn sign(&mut self, sign: char) -> bool {
        let is_next = self.0.first() == Some(&Token::Sign(sign));
        self.0 = &self.0[usize::from(is_next)..];
        is_next
    }

    pub fn name(&mut self) -> Option<String> {
        let (Token::Word(name) | Token::Name(name) | Token::Text(name), rest) = self.0.split_first()? else {
            return None;
        };
        self.0 = rest;
        Some(name.clone())
    }

    /// Reads parentheses, and returns what is in them.
    pub fn group(&mut self) -> Option<Words<'a>> {
        let inside = self.0.strip_prefix(&[Token::Sign('(')])?;
        let mut depth = 1;
        let end = inside.iter().position(|token| {
            depth += i32::from(*token == Token::Sign('(')) - i32::from(*token == Token::Sign(')'));
            depth == 0
        });
        self.0 = end.map_or(&[], |end| &inside[end + 1..]);
        Some(Words(&inside[..end?]))
    }

    /// Passes a token or a group. False at the end.
    pub fn skip(&mut self) -> bool {
        self.group().is_some() || self.0.split_off_first().is_some()
    }

    /// The parts between the commas that are outside of parentheses.
    pub fn list(self) -> Vec<Words<'a>> {
        let mut depth = 0;
        let parts = self.0.split(|token| {
            depth += i32::from(*token == Token::Sign('(')) - i32::from(*token == Token::Sign(')'));
            depth == 0 && *token == Token::Sign(',')
        });
        parts.map(Words).collect()
    }
}
