//! Parses the statements about catalogs, databases, procedures and modules.

use flott_types::catalog::Argument;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use crate::cursor::{Cursor, Parsed};
use crate::{Action, Management};

/// Parses `CATALOG name` or `DATABASE name` with what `before` and `after` the name belongs to a statement.
pub(crate) fn managed(
    p: &mut Parser,
    before: &str,
    after: impl FnOnce(&mut Parser, bool) -> Parsed<Management>,
) -> Parsed<Option<Action>> {
    // A table may have such a name.
    if !matches!(p.peek_nth_token_ref(1).token, Token::Word(_)) {
        return Ok(None);
    }
    let is_catalog = p.eat("CATALOG");
    if !is_catalog && !p.eat("DATABASE") {
        return Ok(None);
    }
    let has_words = !before.is_empty() && *p.peek_nth_token_ref(1) != Token::SemiColon && p.eat(before);
    Ok(Some(match is_catalog {
        true => Action::Catalog(p.name()?, after(p, has_words)?),
        false => Action::Database(p.object()?, after(p, has_words)?),
    }))
}

pub(crate) fn create(p: &mut Parser) -> Parsed<Option<Action>> {
    managed(p, "IF NOT EXISTS", |p, if_not_exists| {
        let comment = p.comment()?;
        let options = if p.eat("WITH") { p.options()? } else { Default::default() };
        Ok(Management::Create { comment, options, if_not_exists })
    })
}

pub(crate) fn drop(p: &mut Parser) -> Parsed<Option<Action>> {
    managed(p, "IF EXISTS", |p, if_exists| {
        Ok(Management::Drop { if_exists, cascades: !p.eat("RESTRICT") && p.eat("CASCADE") })
    })
}

pub(crate) fn alter(p: &mut Parser) -> Parsed<Option<Action>> {
    managed(p, "", |p, _| match () {
        _ if p.eat("SET") => Ok(Management::Set(p.options()?)),
        _ if p.eat("RESET") => Ok(Management::Reset(p.list(Parser::string)?)),
        _ if p.eat("COMMENT") => Ok(Management::Comment(p.string()?)),
        _ => p.wanted("SET, RESET or COMMENT"),
    })
}

/// What follows `USE`.
pub(crate) fn use_object(p: &mut Parser) -> Parsed<Action> {
    let has_name = matches!(p.peek_nth_token_ref(1).token, Token::Word(_));
    Ok(match () {
        _ if has_name && p.eat("MODULES") => Action::UseModules(p.parse_comma_separated(Parser::name)?),
        _ if has_name && p.eat("CATALOG") => Action::UseCatalog(p.object()?),
        _ => Action::UseDatabase(p.object()?),
    })
}

/// What follows `LOAD`.
pub(crate) fn load(p: &mut Parser) -> Parsed<Action> {
    p.need("MODULE")?;
    let name = p.name()?;
    if p.eat("WITH") {
        p.options()?;
    }
    Ok(Action::LoadModule(name))
}

/// What follows `CALL`.
pub(crate) fn call(p: &mut Parser) -> Parsed<Action> {
    let name = p.object()?;
    if p.consume_tokens(&[Token::LParen, Token::RParen]) {
        return Ok(Action::Call(name, Vec::new()));
    }
    let arguments = p.list(|p| {
        let mut name = None;
        if *p.peek_nth_token_ref(1) == Token::RArrow {
            name = Some(p.name()?.value.to_lowercase());
            p.advance_token();
        }
        Ok(Argument { name, value: p.literal()? })
    })?;
    Ok(Action::Call(name, arguments))
}
