//! Names the statements and clauses of Flink that Flott lacks, before the parser takes them for mistakes.

use flott_schema::ErrorCode;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::cursor::{Cursor, Parsed, fail_with, is_word};

const REWRITE: &str = "INSERT the wanted rows into another table, or use INSERT OVERWRITE";
const AS_JOB: &str = "use CREATE TABLE ... AS SELECT, and run it as a job";
const AS_FUNCTION: &str = "call the model from a Python or Java function";
const RUN_IT: &str = "run the INSERT itself; its snapshots hold its plan";

/// By their first words.
const STATEMENTS: [(&str, &str); 15] = [
    ("TABLE", "write SELECT * FROM the table"),
    ("CLEAR", "press Ctrl-L"),
    ("CREATE OR ALTER VIEW", "write CREATE OR REPLACE VIEW"),
    ("UPDATE", REWRITE),
    ("DELETE", REWRITE),
    ("TRUNCATE", REWRITE),
    ("MERGE", "INSERT INTO a table with a PRIMARY KEY"),
    ("UPSERT", "INSERT INTO a table with a PRIMARY KEY"),
    ("SOURCE", "name the file with -f or -i"),
    ("COMPILE AND EXECUTE PLAN", RUN_IT),
    ("COMPILE PLAN", RUN_IT),
    ("EXECUTE PLAN", RUN_IT),
    ("SHOW PROCEDURES", "docs/book/iceberg.md lists those that CALL can run"),
    ("GRANT", "Flink has no privileges either"),
    ("CREATE INDEX", "Flink has no indexes either; create it in the database"),
];

/// Kinds of object, which any verb may manage.
const OBJECTS: [(&str, &str); 6] = [
    ("MATERIALIZED TABLE", AS_JOB),
    ("MATERIALIZED TABLES", AS_JOB),
    ("MODEL", AS_FUNCTION),
    ("MODELS", AS_FUNCTION),
    ("CONNECTION", "put its options into the table's WITH, and secrets as '${env:NAME}'"),
    ("CONNECTIONS", "tables hold their own options; see SHOW CREATE TABLE"),
];

const TABLE_FUNCTIONS: [(&str, &str); 3] = [
    ("ML_PREDICT", AS_FUNCTION),
    ("ML_EVALUATE", AS_FUNCTION),
    ("VECTOR_SEARCH", "search from a Python or Java table function"),
];

fn starts_with(tokens: &[TokenWithSpan], words: &str) -> bool {
    words.split(' ').enumerate().all(|(at, word)| tokens.get(at).is_some_and(|token| is_word(token, &[word])))
}

fn refuse(at: &TokenWithSpan, what: &str, remedy: &str) -> Parsed<()> {
    fail_with(
        at.span,
        ErrorCode::Unsupported
            .error(format!("{what} is not supported"))
            .about(what)
            .with_remedy_after_colon(remedy),
    )
}

/// `tokens` are those of a statement, with its semicolon.
pub(crate) fn refuse_known(tokens: &[TokenWithSpan]) -> Parsed<()> {
    if let Some((words, remedy)) = STATEMENTS.iter().find(|(words, _)| starts_with(tokens, words)) {
        return refuse(&tokens[0], words, remedy);
    }
    object(tokens)?;
    for near in tokens.windows(4) {
        let [before, word, next, last] = near else { continue };
        let is_in_from = is_word(before, &["FROM", "JOIN", "LATERAL"])
            || matches!(before.token, Token::LParen | Token::Comma);
        if *next == Token::LParen
            && is_in_from
            && let Some((name, remedy)) = TABLE_FUNCTIONS.iter().find(|(name, _)| is_word(word, &[name]))
        {
            return refuse(word, name, remedy);
        }
        if is_word(word, &["TABLESAMPLE"])
            && is_word(next, &["BERNOULLI", "SYSTEM"])
            && *last == Token::LParen
        {
            return refuse(word, "TABLESAMPLE", "Flink cannot run it either; use WHERE RAND() < fraction");
        }
    }
    Ok(())
}

fn object(tokens: &[TokenWithSpan]) -> Parsed<()> {
    let Some((verb, rest)) = tokens.split_first() else { return Ok(()) };
    let modifiers = ["CREATE", "OR", "REPLACE", "ALTER", "TEMPORARY", "SYSTEM"];
    let rest = &rest[rest.iter().take_while(|token| is_word(token, &modifiers)).count()..];
    // `DESCRIBE model` is about a table.
    let is_managed = is_word(verb, &["CREATE", "ALTER", "DROP", "SHOW"])
        || is_word(verb, &["DESCRIBE", "DESC"])
            && rest.get(1).is_some_and(|name| matches!(name.token, Token::Word(_)));
    match OBJECTS.iter().find(|(words, _)| is_managed && starts_with(rest, words)) {
        Some((words, remedy)) => {
            refuse(verb, &format!("{} {words}", verb.to_string().to_uppercase()), remedy)
        }
        None => Ok(()),
    }
}

/// What follows `DISTRIBUTED` or `DISTRIBUTION`. No connector has buckets, so nothing is kept.
pub(crate) fn buckets(p: &mut Parser) -> Parsed<()> {
    let has_columns = p.eat("BY");
    if has_columns {
        let _ = p.eat("HASH") || p.eat("RANGE");
        p.list(Parser::name)?;
    }
    if !has_columns || p.sees("INTO") {
        p.need("INTO")?;
        p.parse_literal_uint()?;
        p.need("BUCKETS")?;
    }
    Ok(())
}
