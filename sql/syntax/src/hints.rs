//! Turns `/*+ OPTIONS(...) */` into tokens that the parser keeps, and leaves other hints with their `SELECT`.

use std::collections::BTreeMap;

use flott_schema::ErrorCode;
use flott_schema::nearest::nearest;
use sqlparser::ast::Select;
use sqlparser::keywords::RESERVED_FOR_TABLE_ALIAS;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Location, Token, TokenWithSpan, Whitespace};

use crate::Span;
use crate::cursor::{Cursor, Parsed, fail, fail_with, is_word};
use crate::dialect::with_parser;
use crate::tokens::tokenize;

/// Precedes the options of an `INSERT`'s target. No text gives this word.
pub(crate) const SINK_OPTIONS: &str = "+OPTIONS";
/// Other hints are ignored, unless they look like one of these mistyped.
const KNOWN: [&str; 3] = ["OPTIONS", "LOOKUP", "STATE_TTL"];

/// What a comment says.
#[derive(Default)]
struct Hints {
    /// The tokens `('key' = 'value', ...)`.
    options: Vec<TokenWithSpan>,
    lookups: Vec<BTreeMap<String, String>>,
    state_ttls: Vec<BTreeMap<String, String>>,
}

fn hints_of(select: &Select) -> impl Iterator<Item = Hints> {
    select.optimizer_hints.iter().filter_map(|hint| read(&format!("+{}", hint.text), Span::empty()).ok())
}

/// The options of each `LOOKUP` hint of a `SELECT`.
pub fn lookup_hints(select: &Select) -> Vec<BTreeMap<String, String>> {
    hints_of(select).flat_map(|hints| hints.lookups).collect()
}

/// The time to live that the `STATE_TTL` hints of a `SELECT` give to each table.
///
/// As in Flink, the first hint that names a table counts, and in it the last value.
pub fn state_ttl_hints(select: &Select) -> BTreeMap<String, String> {
    let all: Vec<_> = hints_of(select).flat_map(|hints| hints.state_ttls).collect();
    all.into_iter().rev().flatten().collect()
}

pub(crate) fn rewrite(tokens: &[TokenWithSpan]) -> Parsed<Vec<TokenWithSpan>> {
    let mut rewritten = Vec::with_capacity(tokens.len());
    let mut rest = tokens;
    while let Some(token) = rest.split_off_first() {
        let Token::Whitespace(Whitespace::MultiLineComment(text)) = &token.token else {
            rewritten.push(token.clone());
            continue;
        };
        let Hints { options, lookups, state_ttls } = read(text, token.span)?;
        if !lookups.is_empty() || !state_ttls.is_empty() {
            let before =
                rewritten.iter().rfind(|token: &&TokenWithSpan| !matches!(token.token, Token::Whitespace(_)));
            if !before.is_some_and(|before| is_word(before, &["SELECT"])) {
                let name = if lookups.is_empty() { "STATE_TTL" } else { "LOOKUP" };
                return fail(token.span, format!("{name} must directly follow SELECT"));
            }
            rewritten.push(token.clone());
        }
        if options.is_empty() {
            continue;
        }
        let word = match before_name(&rewritten) {
            Some(before) if is_word(before, &["INTO", "OVERWRITE"]) => SINK_OPTIONS,
            Some(before)
                if is_word(before, &["FROM", "JOIN", "DESCRIBE", "DESC"])
                    || matches!(before.token, Token::Comma | Token::LParen) =>
            {
                // The library expects table hints after the alias.
                let (alias, after) = rest.split_at(version_and_alias(rest));
                rewritten.extend_from_slice(alias);
                rest = after;
                "WITH"
            }
            _ => {
                return fail(
                    token.span,
                    "OPTIONS must directly follow the table's name after FROM, JOIN or INTO",
                );
            }
        };
        rewritten.push(TokenWithSpan::new(Token::make_keyword(word), token.span));
        rewritten.extend(options);
    }
    Ok(rewritten)
}

/// The token before the qualified name that ends `tokens`.
fn before_name(tokens: &[TokenWithSpan]) -> Option<&TokenWithSpan> {
    let pair = tokens.rchunks_exact(2).find(|pair| pair[0] != Token::Period)?;
    (matches!(pair[1].token, Token::Word(_) | Token::SingleQuotedString(_))
        && !is_word(&pair[1], &["SELECT"]))
    .then_some(&pair[0])
}

/// The number of tokens in a leading `[FOR SYSTEM_TIME AS OF time] [[AS] alias [(columns)]]`.
fn version_and_alias(tokens: &[TokenWithSpan]) -> usize {
    let is = |at: usize, word| tokens.get(at).is_some_and(|token| is_word(token, &[word]));
    let skip_name = |mut at: usize| {
        while tokens.get(at + 1).is_some_and(|token| *token == Token::Period) {
            at += 2;
        }
        match tokens.get(at + 1..) {
            Some([open, inner @ ..]) if *open == Token::LParen => {
                at + 3 + inner.iter().take_while(|token| **token != Token::RParen).count()
            }
            _ => at + 1,
        }
    };
    let at = if is(0, "FOR") { skip_name(4) } else { 0 };
    let end = match tokens.get(at).map(|token| &token.token) {
        _ if is(at, "AS") => skip_name(at + 1),
        Some(Token::Word(word)) if !RESERVED_FOR_TABLE_ALIAS.contains(&word.keyword) => skip_name(at),
        _ => at,
    };
    tokens
        .iter()
        .take(end)
        .take_while(|token| !matches!(token.token, Token::Whitespace(_) | Token::SemiColon))
        .count()
}

fn table_and_value(p: &mut Parser<'_>) -> Parsed<(String, String)> {
    let is_name = matches!(p.peek_token_ref().token, Token::Word(_));
    let table = if is_name { p.name()?.value } else { p.string()? };
    if !p.consume_token(&Token::Eq) {
        return p.wanted("= and a time to live, as in STATE_TTL('orders' = '1d')");
    }
    Ok((table, p.string()?))
}

fn read(comment: &str, span: Span) -> Parsed<Hints> {
    let tokens = tokenize(comment, Location::new(span.start.line, span.start.column + 2))?;
    with_parser(&tokens, |p| {
        let mut hints = Hints::default();
        p.expect_token(&Token::Plus)?;
        while !p.consume_token(&Token::SemiColon) {
            let (name, start) = (p.name()?, p.index());
            match name.value.to_uppercase().as_str() {
                "OPTIONS" if !hints.options.is_empty() => {
                    return fail(name.span, "a table takes one OPTIONS hint");
                }
                "OPTIONS" => {
                    if !p.options()?.is_empty() {
                        hints.options = tokens[start..p.index()].to_vec();
                    }
                }
                "LOOKUP" => hints.lookups.push(p.options()?),
                "STATE_TTL" => hints.state_ttls.push(p.list(table_and_value)?.into_iter().collect()),
                other if let Some(near) = nearest(other, KNOWN) => {
                    return fail_with(
                        name.span,
                        ErrorCode::Unsupported
                            .error(format!("the hint {name} is not supported"))
                            .about(&name)
                            .with_label("suggestion", Some(near))
                            .with_remedy(format!("did you mean {near}?")),
                    );
                }
                _ if p.peek_token_ref().token != Token::LParen => {}
                _ if p.consume_tokens(&[Token::LParen, Token::RParen]) => {}
                _ => drop(p.list(Parser::parse_expr)?),
            }
            let _ = p.consume_token(&Token::Comma);
        }
        Ok(hints)
    })
}
