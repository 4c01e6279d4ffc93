//! Rewrites the parts of `MATCH_RECOGNIZE` that the library cannot parse. Tokens keep their positions.
//!
//! `WITHIN` and `SUBSET` become definitions, and a subquery as the input becomes the argument of a table function.

use flott_schema::ErrorCode;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::cursor::{Parsed, fail, fail_with, is_word};

/// The name of the definition that holds the interval of `WITHIN`.
pub const WITHIN: &str = "$WITHIN";
/// The start of the name of a definition that holds the variables of a `SUBSET`.
pub const SUBSET: &str = "$SUBSET ";
/// The table function whose argument is the subquery before `MATCH_RECOGNIZE`.
pub const INPUT: &str = "$INPUT";

pub(crate) fn rewrite(tokens: &mut Vec<TokenWithSpan>) -> Parsed<()> {
    // Backwards, since a rewrite moves only the tokens from its input on.
    let mut before = tokens.len();
    while let Some(at) = tokens[..before].iter().rposition(|token| is_word(token, &["MATCH_RECOGNIZE"])) {
        before = at;
        if let Some(end) = closing(tokens, at + 1) {
            let body = clauses(tokens[at + 2..end].to_vec())?;
            tokens.splice(at + 2..end, body);
            before += wrap_input(tokens, at);
        }
    }
    Ok(())
}

fn nesting(token: &TokenWithSpan) -> isize {
    isize::from(*token == Token::LParen) - isize::from(*token == Token::RParen)
}

/// The parenthesis that closes the one at `open`.
fn closing(tokens: &[TokenWithSpan], open: usize) -> Option<usize> {
    let mut depth = 0;
    let is_closed = |at: &usize| {
        depth += nesting(&tokens[*at]);
        depth == 0
    };
    (open..tokens.len()).find(is_closed).filter(|_| tokens[open] == Token::LParen)
}

/// Returns how many tokens it has added.
fn wrap_input(tokens: &mut Vec<TokenWithSpan>, keyword: usize) -> usize {
    let Some(close) = keyword.checked_sub(1).filter(|at| tokens[*at] == Token::RParen) else { return 0 };
    let mut depth = 0;
    let open = (0..=close).rfind(|at| {
        depth += nesting(&tokens[*at]);
        depth == 0
    });
    let starts_query = |token| is_word(token, &["SELECT", "WITH", "VALUES"]) || *token == Token::LParen;
    let Some(open) = open.filter(|open| starts_query(&tokens[open + 1])) else { return 0 };
    tokens.insert(close, tokens[close].clone());
    let name = TokenWithSpan::new(Token::make_word(INPUT, Some('`')), tokens[open].span);
    tokens.splice(open..open, [name, tokens[open].clone()]);
    3
}

fn clauses(mut body: Vec<TokenWithSpan>) -> Parsed<Vec<TokenWithSpan>> {
    let (mut at, mut is_defining) = (0, false);
    while at + 2 < body.len() {
        is_defining |= is_word(&body[at], &["DEFINE"]);
        let is_name = at > 0 && (body[at - 1] == Token::Period || is_word(&body[at - 1], &["AS"]));
        let before_call = matches!(body[at + 1].token, Token::Word(_)) && body[at + 2] == Token::LParen;
        if !is_name && before_call && is_word(&body[at], &["RUNNING", "FINAL"]) {
            if is_defining && is_word(&body[at], &["FINAL"]) {
                return fail(body[at].span, "FINAL is not allowed in DEFINE, where the match has not ended");
            }
            // With one row per match, both mean the same.
            body.remove(at);
        } else if is_word(&body[at], &["SKIP"])
            && is_word(&body[at + 1], &["TO"])
            && body.get(at + 3).is_some_and(|next| is_word(next, &["PATTERN"]))
        {
            body.insert(at + 2, TokenWithSpan::new(Token::make_keyword("LAST"), body[at + 1].span));
        }
        at += 1;
    }
    let pattern =
        (0..body.len()).filter(|at| is_word(&body[*at], &["PATTERN"])).find_map(|at| closing(&body, at + 1));
    let Some(start) = pattern.map(|end| end + 1) else { return Ok(body) };
    let Some(define) = (start..body.len()).find(|at| is_word(&body[*at], &["DEFINE"])) else {
        return Ok(body);
    };
    let between: Vec<TokenWithSpan> = body.drain(start..define).collect();
    body.splice(start + 1..start + 1, definitions(&between)?);
    Ok(body)
}

/// What stands between the pattern and `DEFINE`, as definitions.
fn definitions(mut rest: &[TokenWithSpan]) -> Parsed<Vec<TokenWithSpan>> {
    let mut all = Vec::new();
    let mut add = |name: &str, like: &TokenWithSpan, value: &[TokenWithSpan]| {
        let own = |token| TokenWithSpan::new(token, like.span);
        all.extend([own(Token::make_word(name, Some('`'))), own(Token::make_keyword("AS"))]);
        all.extend_from_slice(value);
        all.push(own(Token::Comma));
    };
    if let [within, ..] = rest
        && is_word(within, &["WITHIN"])
    {
        let end = rest.iter().position(|token| is_word(token, &["SUBSET"])).unwrap_or(rest.len());
        add(WITHIN, within, &rest[1..end]);
        rest = &rest[end..];
    }
    let mut is_first = true;
    while let [joint, others @ ..] = rest {
        let is_joint = if is_first { is_word(joint, &["SUBSET"]) } else { *joint == Token::Comma };
        match (others, closing(others, 2)) {
            ([name, equals, ..], Some(end))
                if is_joint
                    && *equals == Token::Eq
                    && let Token::Word(word) = &name.token =>
            {
                add(&format!("{SUBSET}{}", word.value), name, &others[2..=end]);
                (rest, is_first) = (&others[end + 1..], false);
            }
            _ => {
                return fail_with(
                    joint.span,
                    ErrorCode::SyntaxError
                        .error(format!("expected WITHIN, SUBSET name = (A, B) or DEFINE, found {joint}"))
                        .with_label("expected", Some("WITHIN, SUBSET name = (A, B) or DEFINE")),
                );
            }
        }
    }
    Ok(all)
}
