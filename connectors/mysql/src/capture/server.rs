//! A connection for questions, and what it tells about the server's log.

use std::collections::BTreeMap;

use flott_connector_base::retry::transient;
use flott_schema::{Error, Result};

use super::binlog::gtid::GtidSet;
use super::progress::Position;
use crate::client::{Connection, Settings, TextRow, quote};

pub struct Server {
    pub connection: Connection,
    pub login: Settings,
    /// Tells it from the other servers that an address may lead to.
    pub identity: String,
    pub is_mariadb: bool,
    variables: BTreeMap<String, String>,
}

/// The end of the log. A query that has ended saw nothing beyond it.
pub struct Mark {
    /// Its GTIDs are those that queries see from now on.
    pub position: Position,
    /// Without GTIDs: queries see all before the mark, but at most so many last transactions.
    pub unseen: u64,
}

const VARIABLES: &str = "'server_id', 'server_uuid', 'log_bin', 'binlog_format', 'binlog_row_image', 'gtid_mode', \
    'binlog_order_commits', 'lower_case_table_names', 'innodb_native_foreign_keys', 'log_slave_updates', \
    'log_replica_updates', 'read_only'";

impl Server {
    pub fn open(login: &Settings) -> Result<Self> {
        let mut connection = Connection::open(login)?;
        // Keys may be dates that the server's mode would refuse as literals.
        connection.execute("SET sql_mode = 'ALLOW_INVALID_DATES'")?;
        connection.execute("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ")?;
        let rows =
            connection.query(&format!("SHOW GLOBAL VARIABLES WHERE Variable_name IN ({VARIABLES})"))?;
        let variables: BTreeMap<String, String> =
            rows.iter().map(|row| (row.text(0).into(), row.text(1).into())).collect();
        let identity =
            variables.get("server_uuid").or(variables.get("server_id")).cloned().unwrap_or_default();
        let is_mariadb = connection.version().is_mariadb;
        Ok(Server { connection, login: login.clone(), identity, is_mariadb, variables })
    }

    /// Another connection, which must reach the server with this `identity`.
    pub fn open_same(login: &Settings, identity: &str) -> Result<Connection> {
        let other = Server::open(login)?;
        match other.identity == identity {
            true => Ok(other.connection),
            false => Err(transient(format!(
                "the address of {} leads to several servers; give that of one",
                other.name()
            ))),
        }
    }

    /// Connects again if the server has closed the connection, which is idle once the snapshot is read.
    pub fn revive(&mut self) -> Result<()> {
        if self.connection.execute("DO 1").is_err() {
            self.connection = Server::open_same(&self.login, &self.identity)?;
        }
        Ok(())
    }

    pub fn name(&self) -> &str {
        self.connection.server()
    }

    /// Empty if the server does not know it.
    pub fn variable(&self, name: &str) -> &str {
        self.variables.get(name).map_or("", String::as_str)
    }

    pub fn has_gtids(&self) -> bool {
        self.is_mariadb || self.variable("gtid_mode") == "ON"
    }

    pub fn lowers_names(&self) -> bool {
        self.variable("lower_case_table_names") == "1"
    }

    /// The file, its size, the databases that are logged, those that are not, and MySQL's GTIDs.
    pub fn status(&mut self) -> Result<TextRow> {
        let is_new = !self.is_mariadb && self.connection.version().number >= (8, 2, 0);
        let rows =
            self.connection.query(if is_new { "SHOW BINARY LOG STATUS" } else { "SHOW MASTER STATUS" })?;
        let off = || {
            Error::configuration(format!("{} writes no binary log", self.name()))
                .with_remedy("start it with --log-bin")
        };
        rows.into_iter().next().ok_or_else(off)
    }

    /// A commit is in the log before queries see it, and a semi-synchronous replica can stretch that to any time.
    pub fn mark(&mut self) -> Result<Mark> {
        if self.is_mariadb {
            self.connection.execute("START TRANSACTION WITH CONSISTENT SNAPSHOT")?;
            let rows = self.connection.query("SHOW STATUS LIKE 'binlog\\_snapshot\\_%'")?;
            self.connection.execute("COMMIT")?;
            let value =
                |end| rows.iter().find(|row| row.text(0).ends_with(end)).map_or("", |row| row.text(1));
            return Ok(Mark { position: self.position(value("file"), value("position"))?, unseen: 0 });
        }
        let status = self.status()?;
        let position = self.position(status.text(0), status.text(1))?;
        if self.has_gtids() {
            let gtids = Some(self.parsed(status.text(4))?);
            return Ok(Mark { position: Position { gtids, ..position }, unseen: u64::MAX });
        }
        // A transaction is counted here from its entry into the log until its commit.
        let ongoing =
            self.connection.query("SHOW GLOBAL STATUS LIKE 'Ongoing_anonymous_transaction_count'")?;
        let unseen = match ongoing.first().and_then(|row| row.parse(1)).unwrap_or_default() {
            1.. if self.variable("binlog_order_commits") == "OFF" => u64::MAX,
            count => count,
        };
        Ok(Mark { position, unseen })
    }

    /// The position that a reader of new changes starts from.
    pub fn latest(&mut self) -> Result<Position> {
        let mut position = self.mark()?.position;
        if self.is_mariadb {
            let found = self.connection.query(&format!(
                "SELECT BINLOG_GTID_POS({}, {})",
                quote::text(&position.file),
                position.offset
            ))?;
            position.gtids = found.first().and_then(|row| GtidSet::parse(row.get(0)?));
        }
        Ok(position)
    }

    fn position(&self, file: &str, offset: &str) -> Result<Position> {
        let offset = offset.parse().ok().filter(|_| !file.is_empty());
        let offset = offset.ok_or_else(|| {
            Error::configuration(format!("{} tells no position of its binary log", self.name()))
        })?;
        Ok(self.at(file, offset))
    }

    pub fn at(&self, file: &str, offset: u64) -> Position {
        Position { server: self.identity.clone(), file: file.into(), offset, ..Position::default() }
    }

    /// From the oldest to the newest, each with its size.
    pub fn files(&mut self) -> Result<Vec<(String, u64)>> {
        let rows = self.connection.query("SHOW BINARY LOGS")?;
        Ok(rows.iter().map(|row| (row.text(0).into(), row.parse(1).unwrap_or_default())).collect())
    }

    pub fn gtids(&mut self, variable: &str) -> Result<GtidSet> {
        let text = self.global(variable)?;
        self.parsed(&text)
    }

    /// The value that a variable has now.
    pub fn global(&mut self, variable: &str) -> Result<String> {
        let rows = self.connection.query(&format!("SELECT @@GLOBAL.{variable}"))?;
        Ok(rows.first().map_or("", |row| row.text(0)).into())
    }

    fn parsed(&self, gtids: &str) -> Result<GtidSet> {
        GtidSet::parse(gtids).ok_or_else(|| {
            Error::configuration(format!("{} has GTIDs of an unknown form: {gtids}", self.name()))
        })
    }
}
