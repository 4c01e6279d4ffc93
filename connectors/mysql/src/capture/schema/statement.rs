//! What a statement in the log means for a reader of rows.
//!
//! Of DDL only the columns are read. What is not understood makes a table's layout unknown; it is never guessed.

use std::fmt;

use flott_connectors::change::tokens::{Token, Words, tokens};
use serde::{Deserialize, Serialize};

use super::layout::{Definition, Layout, Place, charset, same_name};
use crate::values::Charset;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TableName {
    pub database: String,
    pub table: String,
}

impl fmt::Display for TableName {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}.{}", self.database, self.table)
    }
}

#[derive(Debug, PartialEq)]
pub enum Statement {
    Begin,
    Commit,
    Rollback,
    Savepoint(String),
    RollbackTo(String),
    XaStart,
    XaCommit(String),
    XaRollback(String),
    /// A change of rows that was logged as a statement, with the tables that it may have changed.
    Write(Vec<TableName>),
    Truncate(TableName),
    Drop(Vec<TableName>),
    DropDatabase(String),
    Rename(Vec<(TableName, TableName)>),
    Create {
        table: TableName,
        body: Body,
        if_missing: bool,
        replaces: bool,
    },
    Alter(TableName, Vec<Alteration>),
    Other,
}

#[derive(Debug, PartialEq)]
pub enum Body {
    Columns(Layout),
    Like(TableName),
    Unknown,
}

#[derive(Debug, PartialEq)]
pub enum Alteration {
    Add {
        column: Definition,
        place: Place,
        if_missing: bool,
        /// Whether the rows that are there may get another value than NULL.
        is_filled: bool,
    },
    Change {
        old: String,
        column: Definition,
        place: Place,
        /// Whether the server computes all its values anew.
        is_generated: bool,
        /// Whether a `CHAR` keeps its padding in another type.
        keeps_padding: bool,
    },
    Drop(String),
    /// An index or a constraint is dropped, or loses this name.
    DropIndex(String),
    RenameColumn(String, String),
    RenameTable(TableName),
    Charset {
        name: String,
        converts: bool,
    },
    /// Rows come or go without events, here and in the other table.
    MovesRows(Option<TableName>),
    /// The rows of a value that the new partitions lack are deleted. The log does not show the old lists.
    ReorganizesLists,
    /// `ALGORITHM = COPY`.
    Copies,
    /// MariaDB's `ALTER IGNORE`.
    IgnoresErrors,
    /// A new foreign key changes rows of the table when its parent's change.
    AddsCascade,
    /// Its columns become `NOT NULL`.
    AddsPrimaryKey(Vec<String>),
    Unknown,
}

const NOT_COLUMNS: &[&str] = &[
    "INDEX",
    "KEY",
    "PRIMARY",
    "UNIQUE",
    "FOREIGN",
    "FULLTEXT",
    "SPATIAL",
    "CONSTRAINT",
    "CHECK",
    "PARTITION",
    "PERIOD FOR",
    "VECTOR INDEX",
    "VECTOR KEY",
];

/// The bits of a session's `sql_mode`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct SqlMode(pub u64);

impl SqlMode {
    /// `STRICT_TRANS_TABLES` and `STRICT_ALL_TABLES`.
    pub const STRICT: SqlMode = SqlMode(3 << 21);
    const NO_BACKSLASH_ESCAPES: u64 = 1 << 20;
    const PAD_CHAR_TO_FULL_LENGTH: u64 = 1 << 31;

    /// Whether the server may change values that do not fit.
    pub fn is_lenient(self) -> bool {
        self.0 & Self::STRICT.0 == 0
    }

    fn has(self, bit: u64) -> bool {
        self.0 & bit != 0
    }
}

/// The context of a statement.
#[derive(Clone, Copy)]
pub struct Scope<'a> {
    pub database: &'a str,
    /// Whether the server keeps the names of tables in lower case.
    pub lowers_names: bool,
    pub sql_mode: SqlMode,
}

impl Scope<'_> {
    /// Parses a statement in its client's character set.
    pub fn read(self, bytes: &[u8], collation: Option<u16>) -> Statement {
        let charset = collation.map(Charset::of_collation).filter(|charset| *charset != Charset::Binary);
        let unknown =
            |byte: &u8| if byte.is_ascii() { char::from(*byte) } else { char::REPLACEMENT_CHARACTER };
        match charset.unwrap_or(Charset::Unknown).decode(bytes, &mut String::new()) {
            Some(text) => self.parse(text),
            None if matches!(charset, None | Some(Charset::Utf8)) => {
                self.parse(&String::from_utf8_lossy(bytes))
            }
            None => self.parse(&String::from_iter(bytes.iter().map(unknown))),
        }
    }

    pub fn parse(self, text: &str) -> Statement {
        match text {
            "BEGIN" => return Statement::Begin,
            "COMMIT" => return Statement::Commit,
            _ => {}
        }
        let tokens = |text| tokens(text, !self.sql_mode.has(SqlMode::NO_BACKSLASH_ESCAPES));
        // The target of an insert is in its first words, and the rest can be very long.
        let is_insert = Words(&tokens(text).take(1).collect::<Vec<_>>()).eat_any(&["INSERT", "REPLACE"]);
        let all: Vec<Token> = tokens(text).take(if is_insert { 16 } else { usize::MAX }).collect();
        let xid = || text.splitn(3, ' ').nth(2).unwrap_or_default().trim().to_string();
        let mut words = Words(&all);
        if words.eat("SET STATEMENT") {
            while !words.eat("FOR") && words.skip() {}
        }
        match () {
            () if words.eat("BEGIN") => Statement::Begin,
            () if words.eat("XA START") => Statement::XaStart,
            () if words.eat("COMMIT") => Statement::Commit,
            () if words.eat("XA COMMIT") => Statement::XaCommit(xid()),
            () if words.eat("XA ROLLBACK") => Statement::XaRollback(xid()),
            () => self.statement(words).unwrap_or(Statement::Other),
        }
    }

    fn statement(self, mut words: Words<'_>) -> Option<Statement> {
        Some(if words.eat("SAVEPOINT") {
            Statement::Savepoint(words.name()?.to_lowercase())
        } else if words.eat_any(&["ROLLBACK TO SAVEPOINT", "ROLLBACK TO"]) {
            Statement::RollbackTo(words.name()?.to_lowercase())
        } else if words.eat("ROLLBACK") {
            Statement::Rollback
        } else if words.eat_any(&["INSERT", "REPLACE"]) {
            while words.eat_any(&["LOW_PRIORITY", "DELAYED", "HIGH_PRIORITY", "IGNORE", "INTO"]) {}
            Statement::Write(vec![self.table(&mut words)?])
        } else if words.eat_any(&["UPDATE", "DELETE", "LOAD", "WITH"]) {
            let mut tables = Vec::new();
            while !words.0.is_empty() && !words.eat_any(&["SET", "WHERE"]) {
                match self.table(&mut words) {
                    Some(table) => tables.push(table),
                    None => drop(words.0.split_off_first()),
                }
                if matches!(words.0.get(1), Some(Token::Word(word)) if word.eq_ignore_ascii_case("SELECT")) {
                    words.group();
                }
            }
            Statement::Write(tables)
        } else if words.eat_any(&["TRUNCATE TABLE", "TRUNCATE"]) {
            Statement::Truncate(self.table(&mut words)?)
        } else if words.eat_any(&["DROP TABLE", "DROP TABLES"]) {
            words.eat("IF EXISTS");
            Statement::Drop(words.list().iter_mut().filter_map(|words| self.table(words)).collect())
        } else if words.eat("DROP INDEX") {
            words.eat("IF EXISTS");
            let (index, _) = (words.name()?, words.eat("ON"));
            Statement::Alter(self.table(&mut words)?, vec![Alteration::DropIndex(index)])
        } else if words.eat_any(&["DROP DATABASE", "DROP SCHEMA"]) {
            words.eat("IF EXISTS");
            Statement::DropDatabase(self.cased(words.name()?))
        } else if words.eat_any(&["RENAME TABLE", "RENAME TABLES"]) {
            words.eat("IF EXISTS");
            let pair = |mut words: Words<'_>| {
                let from = self.table(&mut words)?;
                while !words.eat("TO") && words.skip() {}
                Some((from, self.table(&mut words)?))
            };
            Statement::Rename(words.list().into_iter().filter_map(pair).collect())
        } else if words.eat("CREATE") {
            let replaces = words.eat("OR REPLACE");
            words.eat("TABLE").then_some(())?;
            let if_missing = words.eat("IF NOT EXISTS");
            let table = self.table(&mut words)?;
            Statement::Create { table, body: self.body(words).unwrap_or(Body::Unknown), if_missing, replaces }
        } else {
            words.eat("ALTER").then_some(())?;
            let (_, ignores, _) = (words.eat("ONLINE"), words.eat("IGNORE"), words.eat("ONLINE"));
            // It deletes the rows that a new unique key or the new partitions do not admit.
            let drops_rows = ignores && words.has_any(&["UNIQUE", "PRIMARY", "PARTITION BY"]);
            let has_new_lists = words.has_any(&["REORGANIZE PARTITION"]) && words.has_any(&["VALUES IN"]);
            let copies = words.has_any(&["COPY"]);
            let is_void = |at: usize| {
                let mut rest = Words(&words.0[at..]);
                rest.eat("ENGINE")
                    && (rest.sign('='), rest.name())
                        .1
                        .is_some_and(|name| name.eq_ignore_ascii_case("BLACKHOLE"))
            };
            let drops_rows = drops_rows || (0..words.0.len()).any(is_void);
            words.eat("TABLE").then_some(())?;
            words.eat("IF EXISTS");
            let table = self.table(&mut words)?;
            let _ = words.eat("NOWAIT") || words.eat("WAIT") && words.skip();
            let each = |words| self.alterations(words).unwrap_or_else(|| vec![Alteration::Unknown]);
            Statement::Alter(
                table,
                words
                    .list()
                    .into_iter()
                    .flat_map(each)
                    .chain(drops_rows.then_some(Alteration::MovesRows(None)))
                    .chain(has_new_lists.then_some(Alteration::ReorganizesLists))
                    .chain(copies.then_some(Alteration::Copies))
                    .chain(ignores.then_some(Alteration::IgnoresErrors))
                    .collect(),
            )
        })
    }

    fn cased(self, name: String) -> String {
        if self.lowers_names { name.to_lowercase() } else { name }
    }

    fn table(self, words: &mut Words<'_>) -> Option<TableName> {
        let first = words.name()?;
        let (database, table) =
            if words.sign('.') { (first, words.name()?) } else { (self.database.into(), first) };
        Some(TableName { database: self.cased(database), table: self.cased(table) })
    }

    fn body(self, mut words: Words<'_>) -> Option<Body> {
        let mut inside = words.group().unwrap_or(words);
        if inside.eat("LIKE") {
            return Some(Body::Like(self.table(&mut inside)?));
        }
        let mut layout = Layout::default();
        while !words.0.is_empty() {
            if let Some(name) = charset(&mut words) {
                layout.charset = Some(name);
            } else if words.eat_any(&["SELECT", "WITH SYSTEM"]) {
                return None;
            } else {
                words.skip();
            }
        }
        for mut part in inside.list() {
            if !part.eat_any(NOT_COLUMNS) {
                let column = layout.completed(&definition(part.name()?, part)?.0);
                layout.columns.push(column);
            }
        }
        inside.list().into_iter().filter_map(primary_key).for_each(|key| layout.forbid_nulls(&key));
        Some(Body::Columns(layout))
    }

    fn alterations(self, mut words: Words<'_>) -> Option<Vec<Alteration>> {
        let moves = [
            "DROP PARTITION",
            "TRUNCATE PARTITION",
            "EXCHANGE PARTITION",
            "CONVERT PARTITION",
            "CONVERT TABLE",
            "DISCARD",
            "IMPORT",
        ];
        let one = if words.eat_any(&moves) {
            while !words.eat("TABLE") && words.skip() {}
            Alteration::MovesRows(self.table(&mut words))
        } else if words.eat_any(&["ADD SYSTEM VERSIONING", "DROP SYSTEM VERSIONING"]) {
            Alteration::Unknown
        } else if let Some(key) = { words }.eat("ADD").then(|| primary_key(Words(&words.0[1..]))).flatten() {
            Alteration::AddsPrimaryKey(key)
        } else if { words }.eat_any(&["ADD CONSTRAINT", "ADD FOREIGN"]) {
            let cascades = words.has_any(&["CASCADE", "SET NULL"]);
            return Some(Vec::from_iter(cascades.then_some(Alteration::AddsCascade)));
        } else if words.eat("ADD") {
            words.eat("COLUMN");
            let if_missing = words.eat("IF NOT EXISTS");
            let parts = words.group().unwrap_or(words).list().into_iter();
            let add = |mut part: Words<'_>| {
                let (column, place) = definition(part.name()?, part)?;
                let gives_value = |at: usize| {
                    let mut rest = Words(&part.0[at..]);
                    !rest.eat("DEFAULT NULL") && rest.eat_any(&["DEFAULT", "AS"])
                };
                // By an old setting, a `TIMESTAMP` has a default without saying so.
                let is_filled =
                    !column.may_be_null || column.ty == "timestamp" || (0..part.0.len()).any(gives_value);
                Some(Alteration::Add { column, place, if_missing, is_filled })
            };
            return parts.filter(|part| !{ *part }.eat_any(NOT_COLUMNS)).map(add).collect();
        } else if words.eat("DROP") {
            if words.eat("PRIMARY") {
                return Some(vec![Alteration::DropIndex("PRIMARY".into())]);
            } else if words.eat_any(&["INDEX", "KEY", "CONSTRAINT"]) {
                words.eat("IF EXISTS");
                return Some(Vec::from_iter(words.name().map(Alteration::DropIndex)));
            } else if words.eat_any(NOT_COLUMNS) {
                return Some(Vec::new());
            }
            let _ = (words.eat("COLUMN"), words.eat("IF EXISTS"));
            Alteration::Drop(words.name()?)
        } else if { words }.eat_any(&["CHANGE", "MODIFY"]) {
            let renames = words.eat("CHANGE");
            let _ = (renames || words.eat("MODIFY"), words.eat("COLUMN"), words.eat("IF EXISTS"));
            let old = words.name()?;
            let is_as = |pair: &[Token]| Words(pair).eat("AS") && pair[1] == Token::Sign('(');
            let is_generated = words.0.windows(2).any(is_as);
            let (column, place) = definition(if renames { words.name()? } else { old.clone() }, words)?;
            let keeps_padding = self.sql_mode.has(SqlMode::PAD_CHAR_TO_FULL_LENGTH) && column.ty != "char";
            Alteration::Change { old, column, place, is_generated, keeps_padding }
        } else if words.eat("RENAME COLUMN") {
            words.eat("IF EXISTS");
            let (old, _) = (words.name()?, words.eat("TO"));
            Alteration::RenameColumn(old, words.name()?)
        } else if words.eat_any(&["RENAME INDEX", "RENAME KEY"]) {
            return Some(Vec::from_iter(words.name().map(Alteration::DropIndex)));
        } else if words.eat("ALTER") {
            return Some(Vec::new());
        } else if words.eat_any(&["RENAME TO", "RENAME AS", "RENAME"]) {
            Alteration::RenameTable(self.table(&mut words)?)
        } else {
            let converts = words.eat("CONVERT TO");
            loop {
                match charset(&mut words) {
                    Some(name) => break Alteration::Charset { name, converts },
                    None if converts => return None,
                    None if !words.skip() => return Some(Vec::new()),
                    None => {}
                }
            }
        };
        Some(vec![one])
    }
}

/// The columns of a constraint, if it is a primary key.
fn primary_key(mut words: Words<'_>) -> Option<Vec<String>> {
    if words.eat("CONSTRAINT") && !{ words }.eat("PRIMARY") {
        words.skip();
    }
    words.eat("PRIMARY KEY").then_some(())?;
    loop {
        match words.group() {
            Some(columns) => break columns.list().iter_mut().map(Words::name).collect(),
            None => words.skip().then_some(())?,
        }
    }
}

/// Only the catalog can tell a name or label that could not be decoded.
fn definition(name: String, words: Words<'_>) -> Option<(Definition, Place)> {
    let is_certain = |column: &Definition| {
        !column.arguments.iter().chain([&column.name]).any(|text| text.contains(char::REPLACEMENT_CHARACTER))
    };
    Definition::parse(name, words).filter(|(column, _)| is_certain(column))
}

impl Layout {
    fn completed(&self, column: &Definition) -> Definition {
        let default = self.charset.clone().filter(|_| column.is_text());
        column.with_charset(column.charset.clone().or(default))
    }

    fn forbid_nulls(&mut self, names: &[String]) {
        for column in &mut self.columns {
            column.may_be_null &= !names.iter().any(|name| same_name(name, &column.name));
        }
    }

    /// The layout after `ALTER TABLE`. As in the server, old names count until all columns are changed, and then
    /// new names count for the places.
    pub fn altered(&self, alterations: &[Alteration]) -> Option<Layout> {
        let mut new = Layout { columns: Vec::new(), charset: self.charset.clone() };
        for alteration in alterations {
            match alteration {
                Alteration::Charset { name, .. } => new.charset = Some(name.clone()),
                Alteration::Unknown => return None,
                _ => {}
            }
        }
        for own in &self.columns {
            let changed = alterations.iter().find_map(|alteration| match alteration {
                Alteration::Drop(old) if same_name(old, &own.name) => Some(None),
                Alteration::Change { old, column, .. } if same_name(old, &own.name) => {
                    Some(Some(new.completed(column)))
                }
                Alteration::RenameColumn(old, name) if same_name(old, &own.name) => {
                    Some(Some(Definition { name: name.clone(), ..own.clone() }))
                }
                _ => None,
            });
            new.columns.extend(changed.unwrap_or_else(|| Some(own.clone())));
        }
        for alteration in alterations {
            let (column, place) = match alteration {
                Alteration::Add { column, if_missing: true, .. } if new.column(&column.name).is_some() => {
                    continue;
                }
                Alteration::Add { column, place, .. } => (new.completed(column), place),
                Alteration::Change { old, .. } if self.column(old).is_none() => return None,
                Alteration::Change { column, place, .. } if *place != Place::Default => {
                    (new.columns.remove(new.position(&column.name)?), place)
                }
                _ => continue,
            };
            let at = match place {
                _ if new.column(&column.name).is_some() => return None,
                Place::Default => new.columns.len(),
                Place::First => 0,
                Place::After(other) => new.position(other)? + 1,
            };
            new.columns.insert(at, column);
        }
        if alterations
            .iter()
            .any(|alteration| matches!(alteration, Alteration::Charset { converts: true, .. }))
        {
            let texts = new.columns.iter_mut().filter(|column| column.is_text());
            texts.for_each(|column| *column = column.with_charset(new.charset.clone()));
        }
        for alteration in alterations {
            if let Alteration::AddsPrimaryKey(key) = alteration {
                new.forbid_nulls(key);
            }
        }
        Some(new)
    }
}

impl Alteration {
    /// Whether it adds spaces to the values of a column in this layout.
    pub fn pads(&self, layout: Option<&Layout>) -> bool {
        let Alteration::Change { old, keeps_padding: true, .. } = self else { return false };
        layout.and_then(|layout| layout.column(old)).is_some_and(|old| old.ty == "char")
    }
}

impl Statement {
    /// Whether a table's columns may have other places or meanings afterwards. New ones at the end do not count.
    pub fn rearranges(&self, name: &TableName) -> bool {
        match self {
            Statement::Drop(tables) => tables.contains(name),
            Statement::DropDatabase(database) => *database == name.database,
            Statement::Rename(pairs) => pairs.iter().any(|(from, to)| from == name || to == name),
            Statement::Create { table, if_missing, .. } => table == name && !if_missing,
            Statement::Alter(table, alterations) => alterations.iter().any(|alteration| match alteration {
                Alteration::RenameTable(to) => to == name || table == name,
                Alteration::Change { old, column, place: Place::Default, .. }
                    if same_name(old, &column.name) =>
                {
                    table == name && matches!(&*column.ty, "enum" | "set")
                }
                Alteration::Add { place: Place::Default, .. }
                | Alteration::Charset { converts: false, .. }
                | Alteration::DropIndex(_)
                | Alteration::AddsCascade
                | Alteration::ReorganizesLists
                | Alteration::Copies
                | Alteration::AddsPrimaryKey(_)
                | Alteration::MovesRows(_) => false,
                _ => table == name,
            }),
            _ => false,
        }
    }
}
