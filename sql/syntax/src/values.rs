//! `VALUES 1, 2`: rows of one value need no parentheses in Flink, but do in the parser's library.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::cursor::is_word;

/// The tokens with each such row in parentheses, if there is one. Only for a statement that does not parse as it is,
/// since `values` may name a column.
pub(crate) fn parenthesized(tokens: &[TokenWithSpan]) -> Option<Vec<TokenWithSpan>> {
    // For each list that is open: its depth, and whether its current row is bare.
    let (mut out, mut lists, mut depth) = (Vec::new(), Vec::<(i64, bool)>::new(), 0);
    for (at, token) in tokens.iter().enumerate() {
        let added = |bracket| TokenWithSpan::new(bracket, token.span);
        let ends_row =
            matches!(token.token, Token::Comma | Token::RParen | Token::SemiColon | Token::Placeholder(_))
                || is_word(token, &["UNION", "EXCEPT", "INTERSECT", "ORDER", "LIMIT", "OFFSET", "FETCH"]);
        let ended = lists.pop_if(|(own, _)| ends_row && *own == depth);
        out.extend(ended.filter(|(_, is_bare)| *is_bare).map(|_| added(Token::RParen)));
        out.push(token.clone());
        if is_word(token, &["VALUES"]) || ended.is_some() && *token == Token::Comma {
            let is_bare =
                tokens.get(at + 1).is_some_and(|next| *next != Token::LParen && !is_word(next, &["ROW"]));
            lists.push((depth, is_bare));
            out.extend(is_bare.then(|| added(Token::LParen)));
        }
        depth +=
            i64::from(matches!(token.token, Token::LParen | Token::LBracket) || is_word(token, &["CASE"]));
        depth -=
            i64::from(matches!(token.token, Token::RParen | Token::RBracket) || is_word(token, &["END"]));
    }
    (out.len() > tokens.len()).then_some(out)
}
