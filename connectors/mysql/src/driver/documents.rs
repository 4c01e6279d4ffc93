//! The literal of a JSON document. The server reads each number with a point as a `DOUBLE`, which changes `19.90` and
//! long decimals. So those are put in again by `JSON_REPLACE`.

use std::collections::HashSet;

use flott_schema::json::Parser;

use crate::client::quote;

/// The server refuses deeper documents.
const DEPTH_MAX: usize = 100;
/// Of a `DECIMAL`.
const DIGITS_MAX: usize = 65;
const SCALE_MAX: usize = 30;

/// Whether a `DECIMAL` gives this literal back, and the server's own choice of a type does not.
fn needs_decimal(literal: &str) -> bool {
    let (whole, fraction) = literal.split_once('.').unwrap_or((literal, ""));
    let digits = whole.strip_prefix('-').unwrap_or(whole).bytes().chain(fraction.bytes());
    let is_decimal = fraction.len() <= SCALE_MAX
        && digits.clone().count() <= DIGITS_MAX
        && digits.clone().all(|digit| digit.is_ascii_digit());
    is_decimal
        && match fraction {
            "" => literal.parse::<i64>().is_err() && literal.parse::<u64>().is_err(),
            // It prints very small and very large doubles with an exponent.
            _ => literal.parse().is_ok_and(|double: f64| {
                let size = double.abs();
                let is_plain = size == 0.0 || size >= 1e-15 && (size < 1e15 || size.fract() != 0.0);
                !is_plain || double.to_string() != literal.strip_suffix(".0").unwrap_or(literal)
            }),
        }
}

#[derive(Default)]
struct Search<'a> {
    /// The steps to the current value: a member's name as it is written, or an item's position.
    steps: Vec<Result<&'a str, usize>>,
    /// The path and the literal of each decimal.
    found: Vec<(String, &'a str)>,
}

impl<'a> Search<'a> {
    fn value(&mut self, parser: &mut Parser<'a>) -> Result<(), String> {
        match parser.peek() {
            _ if self.steps.len() > DEPTH_MAX => Err(String::new()),
            Some(b'{') => self.members(parser),
            Some(b'[') => {
                let mut positions = 0..;
                parser.each(*b"[]", |parser| self.within(Err(positions.next().unwrap_or(0)), parser))
            }
            Some(b'"') => parser.skim().map(drop),
            _ => {
                let literal = Some(parser.literal()?).filter(|literal| needs_decimal(literal));
                self.found.extend(literal.map(|literal| (path(&self.steps), literal)));
                Ok(())
            }
        }
    }

    fn members(&mut self, parser: &mut Parser<'a>) -> Result<(), String> {
        let (before, mut names) = (self.found.len(), Vec::new());
        parser.each(*b"{}", |parser| {
            let name = parser.skim()?;
            names.push(name);
            if parser.take(b':') { self.within(Ok(name), parser) } else { Err(String::new()) }
        })?;
        // Versions of the server differ in which member of a repeated name they keep.
        let mut seen = HashSet::new();
        let is_new = |name: &&'a str| Parser::new(name).kept_string().is_ok_and(|name| seen.insert(name));
        if self.found.len() > before && !names.iter().all(is_new) {
            self.found.truncate(before);
        }
        Ok(())
    }

    fn within(&mut self, step: Result<&'a str, usize>, parser: &mut Parser<'a>) -> Result<(), String> {
        self.steps.push(step);
        self.value(parser)?;
        self.steps.pop();
        Ok(())
    }
}

fn path(steps: &[Result<&str, usize>]) -> String {
    let step = |step: &Result<&str, usize>| match step {
        Ok(name) => format!(".{name}"),
        Err(position) => format!("[{position}]"),
    };
    format!("${}", String::from_iter(steps.iter().map(step)))
}

/// Text that is no JSON is written as it is, for the server to refuse.
pub fn write(document: &str, has_escapes: bool, out: &mut String) {
    let mut search = Search::default();
    if search.value(&mut Parser::new(document)).is_err() || search.found.is_empty() {
        return quote::write_text(document, has_escapes, out);
    }
    out.push_str("JSON_REPLACE(");
    quote::write_text(document, has_escapes, out);
    for (path, literal) in search.found {
        out.push_str(", ");
        quote::write_text(&path, has_escapes, out);
        out.extend([", ", literal]);
    }
    out.push(')');
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn written(document: &str) -> String {
        let mut out = String::new();
        write(document, true, &mut out);
        out
    }

    #[test]
    fn only_numbers_that_a_double_would_change_are_replaced() {
        let document = r#"{"it's": [1.5, {"b": -19.90}], "c": "2.50", "d": 18446744073709551616}"#;
        let replaced = r#"'$."it''s"[1]."b"', -19.90, '$."d"', 18446744073709551616"#;
        assert_eq!(
            written(document),
            format!("JSON_REPLACE('{}', {replaced})", document.replace('\'', "''"))
        );
        for plain in
            ["[0.1, 5.0, -0.0, 1.50e3, 18446744073709551615, null]", r#"{"a": 1.50, "a": 2}"#, "[1.50"]
        {
            assert_eq!(written(plain), format!("'{plain}'"));
        }
        assert!(written("0.0000000000000001").contains("REPLACE"));
        assert!(!written(&format!("{}1.50", "[".repeat(100_000))).contains("REPLACE"));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(47), ..Default::default() })]
        #[test]
        fn nothing_but_numbers_stands_outside_of_quotes(document in r#"(\{"a'?": |[\[\]{},"'\\-]|1\.50|x\(|NaN){0,12}"#) {
            let sql = written(&document);
            let outside = String::from_iter(sql.trim_start_matches("JSON_REPLACE(").split('\'').step_by(2));
            prop_assert!(outside.chars().all(|sign| "0123456789.-, )".contains(sign)), "{}", sql);
        }
    }
}
