//! Parses `SHOW` and `DESCRIBE`.

use flott_schema::ErrorCode;
use sqlparser::ast::ObjectName;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use crate::catalogs::managed;
use crate::cursor::{Cursor, Parsed, fail_with};
use crate::{Action, Listing, Management, NameFilter, ObjectKind, partitions};

pub(crate) fn describe(p: &mut Parser) -> Parsed<Action> {
    if matches!(p.peek_token_ref().token, Token::SingleQuotedString(_)) {
        let path = p.string()?;
        return Ok(Action::DescribeFiles(
            path,
            if p.eat("WITH") { p.options()? } else { Default::default() },
        ));
    }
    if let Some(action) = managed(p, "EXTENDED", |_, is_extended| Ok(Management::Describe { is_extended }))? {
        return Ok(action);
    }
    if matches!(p.peek_nth_token_ref(1).token, Token::Word(_) | Token::SingleQuotedString(_)) {
        if p.sees("JOB") {
            return fail_with(
                p.here(),
                ErrorCode::Unsupported
                    .error("DESCRIBE JOB is not supported")
                    .with_remedy_after_colon("use the command `flott info`"),
            );
        } else if p.eat("FUNCTION") {
            let _ = *p.peek_nth_token_ref(1) != Token::SemiColon && p.eat("EXTENDED");
            return p.object().map(Action::DescribeFunction);
        }
        p.eat("EXTENDED");
    }
    if matches!(p.peek_nth_token_ref(1).token, Token::Word(_)) {
        p.eat("TABLE");
    }
    Ok(Action::Show(Listing::Columns(p.object()?), None))
}

fn container(p: &mut Parser) -> Parsed<Option<ObjectName>> {
    (p.eat("FROM") || p.eat("IN")).then(|| p.object()).transpose()
}

pub(crate) fn show(p: &mut Parser) -> Parsed<Action> {
    if p.eat("CREATE") {
        let kind = [ObjectKind::Table, ObjectKind::View].into_iter().find(|kind| p.eat(kind.word()));
        return match kind {
            Some(kind) => Ok(Action::ShowCreate(kind, p.object()?)),
            None => managed(p, "", |_, _| Ok(Management::ShowCreate))?
                .map_or_else(|| p.wanted("TABLE, VIEW, CATALOG or DATABASE"), Ok),
        };
    }
    let listing = match () {
        _ if p.eat("JARS") => return Ok(Action::ShowJars),
        _ if p.eat("MODULES") => return Ok(Action::ShowModules { is_full: false }),
        _ if p.eat("FULL MODULES") => return Ok(Action::ShowModules { is_full: true }),
        _ if p.eat("CATALOGS") => Listing::Catalogs,
        _ if p.eat("CURRENT CATALOG") => Listing::CurrentCatalog,
        _ if p.eat("DATABASES") => Listing::Databases,
        _ if p.eat("CURRENT DATABASE") => Listing::CurrentDatabase,
        _ if p.eat("TABLES") => Listing::Tables(container(p)?),
        _ if p.eat("VIEWS") => Listing::Views(container(p)?),
        _ if p.eat("FUNCTIONS") => Listing::Functions,
        _ if p.eat("USER FUNCTIONS") => Listing::UserFunctions,
        _ if p.eat("COLUMNS FROM") || p.eat("COLUMNS IN") => Listing::Columns(p.object()?),
        _ if p.eat("PARTITIONS") => return partitions::show(p),
        _ => {
            return p.wanted(
                "TABLES, VIEWS, FUNCTIONS, COLUMNS FROM, CREATE TABLE, CREATE VIEW, CATALOGS or DATABASES",
            );
        }
    };
    if matches!(listing, Listing::Databases | Listing::Functions | Listing::UserFunctions)
        && let Some(name) = container(p)?
    {
        return Ok(Action::ShowIn(listing, name, filter(p)?));
    }
    Ok(Action::Show(listing, filter(p)?))
}

fn filter(p: &mut Parser) -> Parsed<Option<NameFilter>> {
    if *p.peek_token_ref() == Token::SemiColon {
        return Ok(None);
    }
    let (is_negated, ignores_case) = (p.eat("NOT"), p.eat("ILIKE"));
    if !ignores_case {
        p.need("LIKE")?;
    }
    Ok(Some(NameFilter { pattern: p.string()?, is_negated, ignores_case }))
}
