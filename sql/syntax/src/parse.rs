//! Splits scripts, parses statements and explains syntax errors.

use std::ops::Range;

use flott_schema::nearest::edit_distance;
use flott_schema::{Error, ErrorCode, Result};
use flott_types::Type;
use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{DataType, Expr};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Location, Token, TokenWithSpan};

use crate::cursor::{Cursor, Parsed, fail, fail_with, is_word, split_error, to_error};
use crate::dialect::with_parser;
use crate::script::{Piece, pieces};
use crate::tokens::{ON_CONFLICT, tokenize};
use crate::types::data_type;
use crate::{
    Action, Command, Insert, OnConflict, Span, Write, alter, catalogs, create, hints, located, missing, show,
    values,
};

/// The words offered for typos and completion, separated by spaces.
pub const KEYWORDS: &str = "ALL ALTER AND AS ASC BEGIN BETWEEN BY CALL CASCADE CASE CAST CATALOG CATALOGS COLUMNS \
    COMMENT CONFLICT CREATE CROSS CUMULATE DATABASE DATABASES DAY DEDUPLICATE DEFINE DESC DESCRIBE DESCRIPTOR \
    DISTINCT DROP ELSE END ENFORCED EXCEPT EXCLUDING EXECUTE EXISTS EXPLAIN FILTER FOR FROM FULL FUNCTION \
    FUNCTIONS GROUP HAVING HELP HOP HOUR IN INCLUDING INNER INSERT INTERSECT INTERVAL INTO IS JOIN KEY LEFT \
    LIKE LIMIT MATCH_RECOGNIZE MEASURES METADATA MINUTE MODIFY MONTH NOT NULL ON OPTIONS OR ORDER OUTER OVER OVERWRITE OVERWRITING \
    PARTITION PARTITIONED PARTITIONS PATTERN PRECEDING PRIMARY QUIT RENAME REPLACE RESET RESTORE RIGHT ROWS SECOND SELECT SESSION SET SHOW \
    STATEMENT SUBSET SYSTEM_TIME TABLE TABLES TEMPORARY THEN TUMBLE UNBOUNDED UNION UNNEST VALUES VIEW VIEWS \
    VIRTUAL WATERMARK WHEN WHERE WITH WITHIN YEAR";
/// Longer statements get no suggestions, since each candidate costs another parse.
const MAX_TOKENS_FOR_ADVICE: usize = 10_000;
/// How much of a statement's start can hold the words `STATEMENT SET`.
const HEAD_BYTES: usize = 200;

/// The statements of `text`, and whether the last one is closed. A statement set counts as one.
pub(crate) fn split(text: &str) -> (Vec<Range<usize>>, bool) {
    let mut statements = Vec::new();
    let mut open: Option<Range<usize>> = None;
    let mut head = String::new();
    let mut is_in_set = false;
    for (piece, range) in pieces(text) {
        match piece {
            Piece::Semicolon => {
                let opens_set = ["BEGIN ", "EXECUTE ", "EXPLAIN "].iter().any(|word| head.starts_with(word))
                    && head.contains(" STATEMENT SET");
                is_in_set =
                    (is_in_set || opens_set) && head.trim() != "END" && !head.contains("SET BEGIN END");
                head.clear();
                statements.extend(open.take_if(|_| !is_in_set));
            }
            Piece::Comment if open.is_some() && text[range.clone()].starts_with("/*+") => {
                open.get_or_insert(range.clone()).end = range.end;
            }
            Piece::Space | Piece::Comment if head.is_empty() || head.ends_with(' ') => {}
            Piece::Space | Piece::Comment => head.push(' '),
            Piece::Code | Piece::Quoted => {
                if head.len() < HEAD_BYTES {
                    head.extend(text[range.clone()].chars().next().map(|c| c.to_ascii_uppercase()));
                }
                open.get_or_insert(range.clone()).end = range.end;
            }
        }
    }
    let is_closed = open.is_none();
    statements.extend(open);
    (statements, is_closed)
}

/// Whether `text` ends outside any statement, so that a prompt need not ask for another line.
pub fn is_complete(text: &str) -> bool {
    split(text).1
}

/// The place after the character `c` at `at`.
pub(crate) fn after(at: Location, c: char) -> Location {
    if c == '\n' { Location::new(at.line + 1, 1) } else { Location::new(at.line, at.column + 1) }
}

pub(crate) fn script(text: &str, mut at: Location) -> Result<Vec<Command>> {
    let mut commands = Vec::new();
    let mut counted = 0;
    for range in split(text).0 {
        at = text[counted..range.start].chars().fold(at, after);
        counted = range.start;
        commands.push(command(&text[range], at)?);
    }
    Ok(commands)
}

/// One statement, which begins at `at`.
pub(crate) fn command(text: &str, at: Location) -> Result<Command> {
    let span = Span::new(at, at);
    let parse = || {
        let tokens = hints::rewrite(&tokenize(text, at)?)?;
        missing::refuse_known(&tokens)?;
        let with_bare_rows = || whole(&values::parenthesized(&tokens)?, statement).ok();
        attempt(&tokens).or_else(|error| with_bare_rows().map_or_else(|| advise(&tokens, error), Ok))
    };
    let bare = bare_setting(text).or_else(|| bare_jar(text));
    let mut action = bare.map_or_else(parse, Ok).map_err(|error| located(span, to_error(error)))?;
    if let Action::Create(creation) = &mut action
        && let Some(start) = creation.notes.query_start.take()
    {
        let mut place = at;
        let is_before = |c: &char| {
            let is_before = place < start;
            place = after(place, *c);
            is_before
        };
        creation.notes.query = text.chars().skip_while(is_before).collect();
    }
    Ok(Command { action, span, text: text.into() })
}

/// `SET key = value` and `RESET key` with some quotes missing, which are not made of SQL tokens.
fn bare_setting(text: &str) -> Option<Action> {
    fn unquoted(text: &str) -> &str {
        let text = text.trim();
        text.strip_prefix('\'').and_then(|text| text.strip_suffix('\'')).unwrap_or(text)
    }
    let (verb, rest) = text.split_once(char::is_whitespace)?;
    let is_key = |key: &str| key.trim().chars().all(|c| c.is_alphanumeric() || "._-".contains(c));
    if verb.eq_ignore_ascii_case("RESET") && is_key(rest) {
        return Some(Action::Reset(Some(rest.trim().into())));
    }
    let (written, value) = rest.split_once('=').filter(|_| verb.eq_ignore_ascii_case("SET"))?;
    let key = unquoted(written);
    // After a quoted key, only a plain word or number can go without quotes.
    let is_bare = is_key(written) || is_key(key) && !value.trim().is_empty() && is_key(value);
    let value = unquoted(value);
    (is_bare && !value.contains(['\n', '\''])).then(|| Action::Set(Some((key.into(), value.into()))))
}

/// `ADD JAR path` and `REMOVE JAR path` without quotes.
fn bare_jar(text: &str) -> Option<Action> {
    let [verb, jar, path] = text.split_whitespace().take(4).collect::<Vec<_>>()[..] else { return None };
    match &*verb.to_uppercase() {
        _ if !jar.eq_ignore_ascii_case("JAR") || path.contains(['\'', '"']) => None,
        "ADD" => Some(Action::AddJar(path.into())),
        "REMOVE" => Some(Action::RemoveJar(path.into())),
        _ => None,
    }
}

/// Parses one scalar expression.
pub fn parse_expr(text: &str) -> Result<Expr> {
    fragment(text, |p| p.parse_expr())
}

pub(crate) fn fragment<T>(text: &str, parse: fn(&mut Parser) -> Parsed<T>) -> Result<T> {
    tokenize(text, Location::new(1, 1)).and_then(|tokens| whole(&tokens, parse)).map_err(to_error)
}

/// Parses all of `tokens` but the last, which closes them.
fn whole<T>(tokens: &[TokenWithSpan], parse: fn(&mut Parser) -> Parsed<T>) -> Parsed<T> {
    with_parser(tokens, |p| {
        let parsed = parse(p)?;
        match tokens.last() {
            Some(last) if p.index() + 1 < tokens.len() => p.wanted(&format!("`{last}`")),
            _ => Ok(parsed),
        }
    })
}

fn attempt(tokens: &[TokenWithSpan]) -> Parsed<Action> {
    whole(tokens, statement).or_else(|error| {
        // The library backtracks out of a broken subquery and blames its start. Look inside, innermost first.
        let mut starts = Vec::new();
        for (at, token) in tokens.iter().enumerate() {
            if *token == Token::LParen {
                starts.push(at);
            }
            if matches!(token.token, Token::RParen | Token::SemiColon)
                && let Some(start) = starts.pop()
                && is_word(&tokens[start + 1], &["SELECT", "WITH", "VALUES"])
                && let outermost = &tokens[starts.first().copied().unwrap_or(start)]
                && split_error(&error).1 >= Some(outermost.span.start)
            {
                whole(&tokens[start + 1..=at], |p| p.parse_query())?;
                if *token == Token::SemiColon {
                    return fail(tokens[start].span, "this parenthesis is never closed");
                }
            }
        }
        Err(error)
    })
}

/// Blames a word at or just before the error, if a similar keyword in its place lets the parser continue.
fn advise(tokens: &[TokenWithSpan], error: ParserError) -> Parsed<Action> {
    let (_, Some(at)) = split_error(&error) else { return Err(error) };
    let is_advised = to_error(error.clone()).suggestion().is_some();
    if tokens.len() > MAX_TOKENS_FOR_ADVICE {
        return Err(error);
    }
    let failed = tokens.iter().position(|token| token.span.start == at).unwrap_or(0);
    let mut candidates = Vec::new();
    for (index, token) in tokens.iter().enumerate().take(failed + 2).skip(failed.saturating_sub(2)) {
        let word = token.to_string().to_uppercase();
        if word.len() < 3 || !is_word(token, &[&word]) {
            continue;
        }
        for keyword in KEYWORDS.split(' ').filter(|keyword| keyword.len().abs_diff(word.len()) <= 2) {
            let distance = edit_distance(&word, keyword);
            let is_shuffled = word.len() == keyword.len() && keyword.chars().all(|c| word.contains(c));
            if distance == 1 || distance == 2 && (is_shuffled || word.len() > 5) {
                let mut changed = tokens.to_vec();
                changed[index].token = Token::make_keyword(keyword);
                let stop = attempt(&changed).err().map(|error| split_error(&error).1);
                let goal = tokens.get(failed + 3).map(|token| token.span.start);
                if stop.is_none_or(|stop| goal.is_some() && stop >= goal && !is_advised) {
                    candidates.push((stop.is_some(), distance, index, keyword));
                }
            }
        }
    }
    let Some((.., index, keyword)) = candidates.into_iter().min() else { return Err(error) };
    fail_with(
        tokens[index].span,
        ErrorCode::SyntaxError
            .error(format!("unexpected {}", tokens[index]))
            .with_label("suggestion", Some(keyword))
            .with_remedy(format!("did you mean {keyword}?")),
    )
}

fn statement(p: &mut Parser) -> Parsed<Action> {
    let first = p.next_token();
    let is_alone = *p.peek_token_ref() == Token::SemiColon;
    let word = first.to_string().to_uppercase();
    Ok(match word.as_str() {
        "CREATE" => create::create(p)?,
        "REPLACE" => create::replace(p)?,
        "DROP" => create::drop_object(p)?,
        "ALTER" => alter::alter(p)?,
        "SHOW" if p.eat("JOBS") => Action::ShowJobs,
        "STOP" => {
            let (id, with_savepoint) = (p.need("JOB").and_then(|()| p.string())?, p.eat("WITH SAVEPOINT"));
            Action::StopJob { id, with_savepoint, with_drain: with_savepoint && p.eat("WITH DRAIN") }
        }
        "SHOW" => show::show(p)?,
        "DESCRIBE" | "DESC" => show::describe(p)?,
        "EXPLAIN" if p.eat("RESTORE") => {
            let path = p.need("FROM").and_then(|()| p.string())?;
            Action::ExplainRestore(path, Box::new(job(p)?))
        }
        "EXPLAIN" => {
            let details = ["CHANGELOG_MODE", "ESTIMATED_COST", "JSON_EXECUTION_PLAN", "PLAN_ADVICE"];
            if !p.eat("PLAN FOR") {
                while details.iter().any(|detail| p.eat(detail)) && p.consume_token(&Token::Comma) {}
            }
            Action::Explain(Box::new(job(p)?))
        }
        "SET" if is_alone => Action::Set(None),
        "SET" => {
            let key = p.string()?;
            p.expect_token(&Token::Eq)?;
            Action::Set(Some((key, p.string()?)))
        }
        "RESET" if is_alone => Action::Reset(None),
        "RESET" => Action::Reset(Some(p.string()?)),
        "CALL" => catalogs::call(p)?,
        "USE" => catalogs::use_object(p)?,
        "ADD" => Action::AddJar(p.need("JAR").and_then(|()| p.string())?),
        "REMOVE" => Action::RemoveJar(p.need("JAR").and_then(|()| p.string())?),
        "LOAD" => catalogs::load(p)?,
        "UNLOAD" => Action::UnloadModule(p.need("MODULE").and_then(|()| p.name())?),
        "HELP" => Action::Help,
        "QUIT" | "EXIT" => Action::Quit,
        "ANALYZE" => analyze(p)?,
        "%" => return fail(first.span, "this line is for a notebook such as Zeppelin: remove it"),
        _ => {
            p.prev_token();
            job(p)?
        }
    })
}

/// What follows `ANALYZE`.
fn analyze(p: &mut Parser) -> Parsed<Action> {
    let name = p.need("TABLE").and_then(|()| p.object())?;
    if p.eat("PARTITION") {
        p.list(Parser::parse_expr)?;
    }
    p.need("COMPUTE STATISTICS")?;
    if !p.eat("FOR ALL COLUMNS") && p.eat("FOR COLUMNS") {
        p.parse_comma_separated(Parser::name)?;
    }
    Ok(Action::Analyze(name))
}

fn starts_query(token: &TokenWithSpan) -> bool {
    is_word(token, &["SELECT", "WITH", "VALUES"]) || *token == Token::LParen
}

fn job(p: &mut Parser) -> Parsed<Action> {
    let span = p.here();
    p.eat("EXECUTE");
    if is_word(p.peek_token_ref(), &["INSERT", "CREATE", "REPLACE"]) {
        return write(p).map(Action::Writes);
    } else if starts_query(p.peek_token_ref()) {
        return Ok(Action::Query(p.parse_query()?));
    } else if p.eat("BEGIN") {
        p.need("STATEMENT SET")?;
        p.expect_token(&Token::SemiColon)?;
    } else if p.eat("STATEMENT") {
        p.need("SET BEGIN")?;
    } else {
        return p.wanted("a statement such as SELECT or INSERT");
    }
    let mut writes = Vec::new();
    while writes.is_empty() || !p.eat("END") {
        if *p.peek_token_ref() == Token::EOF {
            return fail(span, "the statement set has no END");
        }
        writes.extend(write(p)?);
        p.expect_token(&Token::SemiColon)?;
        while p.consume_token(&Token::SemiColon) {}
    }
    Ok(Action::Writes(writes))
}

fn write(p: &mut Parser) -> Parsed<Vec<Write>> {
    let span = p.here();
    let action = match () {
        _ if p.eat("CREATE") => create::create(p)?,
        _ if p.eat("REPLACE") => create::replace(p)?,
        _ if p.eat("INSERT OVERWRITE") => return Ok(vec![Write::Overwrite(insert(p)?)]),
        _ => return p.need("INSERT INTO").and_then(|()| Ok(vec![Write::Insert(insert(p)?)])),
    };
    match action {
        Action::Writes(writes) => Ok(writes),
        _ => {
            fail(span, "only INSERT and CREATE TABLE ... AS can stand here: make this a statement of its own")
        }
    }
}

/// What follows `INSERT INTO` or `INSERT OVERWRITE`, also as Hive writes it.
fn insert(p: &mut Parser) -> Parsed<Insert> {
    let next = p.peek_nth_token_ref(1);
    if matches!(next.token, Token::Word(_))
        && !starts_query(next)
        && !is_word(next, &["PARTITION", hints::SINK_OPTIONS])
    {
        p.eat("TABLE");
    }
    let table = p.object()?;
    let options = if p.eat(hints::SINK_OPTIONS) { p.options()? } else { Default::default() };
    let mut partition = Vec::new();
    if p.eat("PARTITION") {
        partition = p.list(|p| {
            let (column, any) = (p.name()?, Expr::Wildcard(AttachedToken::empty()));
            Ok((column, if p.consume_token(&Token::Eq) { p.parse_expr()? } else { any }))
        })?;
    }
    let has_columns = *p.peek_token_ref() == Token::LParen && !starts_query(p.peek_nth_token_ref(1));
    let columns = if has_columns { p.list(Parser::name)? } else { vec![] };
    Ok(Insert { table, options, partition, columns, query: p.parse_query()?, on_conflict: on_conflict(p)? })
}

fn on_conflict(p: &mut Parser) -> Parsed<Option<OnConflict>> {
    if !p.consume_token(&Token::Placeholder(ON_CONFLICT.into())) && !p.eat(ON_CONFLICT) {
        return Ok(None);
    }
    if !p.eat("DO") {
        return p.wanted("DO ERROR, DO NOTHING or DO DEDUPLICATE");
    }
    let actions = [
        ("ERROR", OnConflict::Error),
        ("NOTHING", OnConflict::Nothing),
        ("DEDUPLICATE", OnConflict::Deduplicate),
    ];
    match actions.into_iter().find(|(word, _)| p.eat(word)) {
        Some((_, action)) => Ok(Some(action)),
        None => p.wanted("ERROR, NOTHING or DEDUPLICATE"),
    }
}

/// The type of a `CAST` or a typed literal.
pub fn to_type(ty: &DataType) -> Result<Type> {
    fragment(&ty.to_string(), data_type).map_err(|error| Error::user(error.to_string()))
}
