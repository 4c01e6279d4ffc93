//! What a session of the role `sql` may do. All that is not listed here is refused.
//!
//! Such a user reaches servers only through tables that the gateway's scripts or catalogs define, and so only their secrets.

use std::collections::BTreeMap;
use std::path::{Component, Path};

use flott_schema::{Error, Result};
use flott_syntax::{Action, Command, Creation, Lifetime, NewObject, ObjectKind, Write};

const SETTINGS: [&str; 16] = [
    "execution.checkpointing.interval",
    "execution.runtime-mode",
    "parallelism.default",
    "pipeline.name",
    "sql-client.execution.result-mode",
    "table.dml-sync",
    "table.exec.accept-changed-query",
    "table.exec.dead-letter.",
    "table.exec.mini-batch.",
    "table.exec.sink.",
    "table.exec.source.",
    "table.exec.state.ttl",
    "table.local-time-zone",
    "table.optimizer.",
    "restart-strategy.",
    "sql-client.display.",
];
/// They reach nothing outside the job.
const GENERATORS: [&str; 4] = ["datagen", "faker", "nexmark", "blackhole"];
const FILE_OPTIONS: [&str; 6] =
    ["format", "encoding", "source.monitor-interval", "csv.", "json.", "sink.rolling-policy."];
const FORMATS: [&str; 6] = ["csv", "json", "raw", "parquet", "orc", "avro"];

#[derive(Clone)]
pub struct Confinement {
    pub user: String,
    folders: Vec<String>,
}

fn refused(what: impl std::fmt::Display, remedy: &str) -> Error {
    Error::user(format!("the role 'sql' may not {what}")).with_remedy(remedy)
}

/// An entry that ends with a dot stands for all keys below it.
fn is_listed(list: &[&str], key: &str) -> bool {
    list.iter().any(|entry| key == *entry || entry.ends_with('.') && key.starts_with(entry))
}

const ASK: &str =
    "ask the administrator to define it in the gateway's init script, or for the role 'operate'";

impl Confinement {
    pub fn new(user: &str, folders: &[String]) -> Self {
        let own = |folder: &String| format!("{}/", folder.replace("${user}", user).trim_end_matches('/'));
        Confinement { user: user.into(), folders: folders.iter().map(own).collect() }
    }

    pub fn check_setting(&self, key: &str) -> Result<()> {
        is_listed(&SETTINGS, key).then_some(()).ok_or_else(|| refused(format!("set '{key}'"), ASK))
    }

    /// A hint could change a table's path, or send its password to another host.
    pub fn check_hints(&self, options: &BTreeMap<String, String>) -> Result<()> {
        options
            .is_empty()
            .then_some(())
            .ok_or_else(|| refused("change the options of a table", "declare a temporary table"))
    }

    /// Checks files that a statement names, and their options.
    pub fn check_files(&self, path: &str, options: &BTreeMap<String, String>) -> Result<()> {
        let is_refused = |(key, value): &(&String, &String)| match &***key {
            "path" => *value != path,
            "connector" => *value != "filesystem",
            key => !is_listed(&FILE_OPTIONS, key),
        };
        if let Some(key) = options.iter().find(is_refused).map(|(key, _)| key) {
            return Err(refused(format!("use the option '{key}'"), ASK));
        }
        if let Some(format) = options.get("format").filter(|format| !FORMATS.contains(&&***format)) {
            return Err(refused(format!("use the format '{format}'"), ASK));
        }
        let whole = format!("{}/", path.strip_prefix("file://").unwrap_or(path));
        // Escapes, lists and alternatives could spell `..`.
        let is_plain = !whole.contains(['%', '\\', '{', ',', ';', '$'])
            && Path::new(&whole).components().all(|part| part != Component::ParentDir);
        if is_plain
            && self
                .folders
                .iter()
                .any(|folder| whole.starts_with(folder.strip_prefix("file://").unwrap_or(folder)))
        {
            return Ok(());
        }
        Err(refused(
            format!("use the path '{path}'"),
            &match self.folders.is_empty() {
                true => "ask the administrator to set sql-gateway.allowed-folders".into(),
                false => format!("give a plain, absolute path in {}", self.folders.join(" or ")),
            },
        ))
    }

    /// What a query reads and the owner of a job are checked where they are used.
    pub fn check(&self, command: &Command) -> Result<()> {
        self.check_action(&command.action)
    }

    fn check_action(&self, action: &Action) -> Result<()> {
        match action {
            Action::Query(_)
            | Action::Set(None)
            | Action::Show(..)
            | Action::ShowIn(..)
            | Action::ShowCreate(..)
            | Action::ShowJobs
            | Action::StopJob { .. }
            | Action::UseCatalog(_)
            | Action::UseDatabase(_)
            | Action::DescribeFunction(_)
            | Action::Help
            | Action::Drop {
                kind: ObjectKind::Table | ObjectKind::View,
                lifetime: Lifetime::Temporary,
                ..
            } => Ok(()),
            Action::Set(Some((key, _))) | Action::Reset(Some(key)) => self.check_setting(key),
            Action::DescribeFiles(path, options) => self.check_files(path, options),
            Action::Explain(inner) => self.check_action(inner),
            Action::Create(creation) => self.check_creation(creation),
            Action::Writes(writes) => writes.iter().try_for_each(|write| match write {
                Write::Insert(insert) | Write::Overwrite(insert) => self.check_hints(&insert.options),
                _ => Err(refused("use CREATE TABLE AS", "create a temporary table, and INSERT into it")),
            }),
            _ => Err(refused(
                "run this statement",
                "it may query, INSERT, and create TEMPORARY tables and views",
            )),
        }
    }

    fn check_creation(&self, creation: &Creation) -> Result<()> {
        let options = match &creation.object {
            NewObject::Function { .. } => return Err(refused("create functions", ASK)),
            // Others would see it, and run it with their rights.
            _ if creation.lifetime != Lifetime::Temporary => {
                return Err(refused("change a catalog", "write CREATE TEMPORARY"));
            }
            NewObject::View(_) => return Ok(()),
            NewObject::Table(table) => &table.options,
            _ => return Err(refused("copy a table's definition", "list its columns")),
        };
        if let Some((key, _)) =
            options.iter().find(|(key, value)| value.contains("${") || key.contains("dead-letter"))
        {
            return Err(refused(format!("refer to files, variables or secrets, as '{key}' does"), ASK));
        }
        match options.get("connector").map_or("", String::as_str) {
            "filesystem" => self.check_files(options.get("path").map_or("", String::as_str), options),
            connector if GENERATORS.contains(&connector) => Ok(()),
            connector => Err(refused(format!("define a table of the connector '{connector}'"), ASK)),
        }
    }
}

#[cfg(test)]
mod tests {
    use flott_syntax::Sources;

    use super::*;

    fn check(sql: &str) -> Result<()> {
        Confinement::new("ada", &["/data/${user}/".into()])
            .check(&Sources::default().commands("", sql).unwrap()[0])
    }

    fn files(options: &str) -> String {
        format!(
            "CREATE TEMPORARY TABLE t (a STRING) WITH ('connector' = 'filesystem', 'format' = 'raw', {options})"
        )
    }

    #[test]
    fn queries_and_own_files_are_allowed() {
        for sql in [
            "SELECT /*+ STATE_TTL('t' = '1 h') */ * FROM t",
            "EXPLAIN INSERT INTO t SELECT 1",
            "SET 'pipeline.name' = 'a'",
            "CREATE TEMPORARY VIEW v AS SELECT 1",
            "DROP TEMPORARY VIEW v",
            &files("'path' = 'file:///data/ada/in/*.txt'"),
        ] {
            check(sql).expect(sql);
        }
    }

    #[test]
    fn all_that_reaches_other_files_or_secrets_is_refused() {
        for sql in [
            &*files("'path' = '/data/adam/a'"),
            &files("'path' = '/data/ada/../bob/a'"),
            &files("'path' = '/data/ada/%2e%2e/bob/a'"),
            &files("'path' = '/data/ada/a', 'scan.dead-letter.path' = '/data/bob/a'"),
            "CREATE TEMPORARY TABLE t (a INT) WITH ('connector' = 'datagen', 'number-of-rows' = '${file:/data/bob/a}')",
            "CREATE TEMPORARY TABLE t (a INT) WITH ('connector' = 'jdbc')",
            "CREATE TEMPORARY TABLE t WITH ('url' = 'x') LIKE orders",
            "CREATE TABLE t (a INT) WITH ('connector' = 'datagen')",
            "CREATE TEMPORARY FUNCTION f AS 'a.B' USING JAR '/data/ada/a.jar'",
            "INSERT INTO orders /*+ OPTIONS('url' = 'x') */ SELECT 1",
            "EXPLAIN RESTORE FROM '/data/bob' INSERT INTO t SELECT 1",
            "SET 'execution.checkpointing.dir' = '/data/bob'",
            "ALTER TABLE orders SET ('url' = 'x')",
            "DESCRIBE '/data/bob/a.csv'",
            "ADD JAR '/data/ada/a.jar'",
            "DROP TABLE orders",
        ] {
            assert!(check(sql).expect_err(sql).to_string().contains("the role 'sql' may not"), "{sql}");
        }
    }
}
