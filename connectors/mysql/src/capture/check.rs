//! The check at the start. One error names all that is missing, each with its remedy.

use flott_cdc::{Capture, Problems, Startup, Table};
use flott_connector_base::retry::Stop;
use flott_dataflow::notices;
use flott_schema::{ErrorKind, Result};
use flott_types::{Type, ZoneId};

use super::catalog::{self, Listed};
use super::dump::Dump;
use super::options::MySql;
use super::server::Server;
use crate::client::{TextRow, optional, quote};
use crate::values::{Mapping, Reading, ZeroDates};

pub fn check(server: &mut Server, capture: &Capture<MySql>, all: &[Listed]) -> Result<()> {
    let progress = capture.output.progress();
    // A pipeline starts its capture anew after each migration, and has just read the tables.
    if capture.tables[0].follower.is_some() && progress.position.is_some() {
        return Ok(());
    }
    let (mut problems, user) = (Problems::default(), user(server)?);
    if capture.startup() != Startup::Snapshot {
        settings(server, &mut problems);
        let selected = capture.tables.iter().flat_map(|scan| catalog::selected(scan, all));
        let databases = Vec::from_iter(selected.map(|listed| &*listed.name.database));
        replication(server, &databases, &user, capture.output.stop(), &mut problems)?;
        warn_of_cascades(server, capture, all)?;
    }
    for scan in &capture.tables {
        let (database, selected) = (scan.namespace.text(), catalog::selected(scan, all));
        // After a restore, the log tells what became of a table.
        if selected.is_empty() && !progress.tables.contains_key(&scan.id) {
            let scope = if scan.namespace.is_name() { quote::name(database) } else { "*".into() };
            problems.add(
                format!("no table matches '{database}.{}', or the user may not read it", scan.pattern.text()),
                format!("correct 'database-name' and 'table-name', or GRANT SELECT ON {scope}.* TO {user};"),
            );
        }
        for listed in selected {
            table(server, scan, listed, &user, &mut problems)?;
        }
    }
    problems.check(server.name())
}

/// As in `GRANT`.
pub fn user(server: &mut Server) -> Result<String> {
    let current = server.connection.query("SELECT CURRENT_USER()")?;
    let (user, host) = current.first().and_then(|row| row.text(0).rsplit_once('@')).unwrap_or_default();
    Ok(format!("{}@{}", quote::text(user), quote::text(host)))
}

pub fn settings(server: &Server, problems: &mut Problems) {
    if server.variable("log_bin") != "ON" {
        problems.add("the binary log is off", "start the server with --log-bin --server-id=1");
    }
    let persists = !server.is_mariadb && server.connection.version().number.0 >= 8;
    for (name, wanted) in [("binlog_format", "ROW"), ("binlog_row_image", "FULL")] {
        let found = server.variable(name);
        if !found.is_empty() && !found.starts_with(wanted) {
            let (scope, also) = if persists {
                ("PERSIST", "")
            } else {
                ("GLOBAL", ", and add it to the server's configuration")
            };
            problems.add(
                format!("{name} is {found}"),
                format!("SET {scope} {name} = '{wanted}'; then let the writers reconnect{also}"),
            );
        }
    }
    let passes_on =
        ["log_replica_updates", "log_slave_updates"].iter().any(|name| server.variable(name) == "ON");
    if server.variable("read_only") == "ON" && !passes_on {
        problems.add(
            "the server is read-only, and does not log what it replicates",
            "start it with --log-slave-updates, or connect to the primary",
        );
    }
}

/// Rights are tried, since roles and wildcards hide them in `SHOW GRANTS`.
pub fn replication(
    server: &mut Server,
    databases: &[&str],
    user: &str,
    stop: &Stop,
    problems: &mut Problems,
) -> Result<()> {
    let is_denied = |code| matches!(code, Some(1045 | 1227));
    let mut lacks = |right: &str| {
        problems.add(format!("the user lacks {right}"), format!("GRANT {right} ON *.* TO {user};"))
    };
    let status = optional(server.status())?;
    if is_denied(server.connection.error_code()) {
        lacks("REPLICATION CLIENT");
    }
    let mut dump = Dump::open(server, &server.at("no such file", 0), false, stop)?;
    if dump.next_event().is_err() && is_denied(dump.error_code()) {
        lacks("REPLICATION SLAVE");
    }
    let Some(status) = status else { return Ok(()) };
    for &database in databases {
        if !is_logged(&status, database) {
            problems.add(
                format!("the database '{database}' is left out of the binary log"),
                "change the server's --binlog-do-db or --binlog-ignore-db",
            );
        }
    }
    Ok(())
}

fn table(
    server: &mut Server,
    scan: &Table,
    listed: &Listed,
    user: &str,
    problems: &mut Problems,
) -> Result<()> {
    let name = &listed.name;
    if listed.is_versioned {
        let remedy = format!("ALTER TABLE {} DROP SYSTEM VERSIONING;", name.quoted());
        problems.add(format!("the log of '{name}' mixes its rows with their history"), remedy);
    }
    let (columns, mut read) = (catalog::columns(server, name)?, vec!["1".to_string()]);
    let reading = Reading { zone: ZoneId::UTC, zero_dates: ZeroDates::Null, keeps_web_letters: false };
    for (at, declared) in scan.columns.iter().enumerate().filter(|(_, column)| column.ty != Type::Null) {
        let names = columns.iter().map(|column| &*column.definition.name);
        let Some(found) = scan.position(at, names.clone()).map(|at| &columns[at].definition) else {
            let remedy = format!("declare only columns of '{}'", names.collect::<Vec<_>>().join("', '"));
            problems.add(format!("the table '{name}' has no column '{}'", declared.name), remedy);
            continue;
        };
        read.push(quote::name(&found.name));
        if let Err(error) = Mapping::new(&found.description(), &declared.ty, reading) {
            problems.add(format!("the table '{name}'"), error.message());
        }
    }
    match server.connection.execute(&format!("SELECT {} FROM {} LIMIT 0", read.join(", "), name.quoted())) {
        Err(error) if error.kind() == ErrorKind::Io => return Err(error),
        Err(_) if matches!(server.connection.error_code(), Some(1142 | 1143)) => problems.add(
            format!("the user may not read '{name}'"),
            format!("GRANT SELECT ON {} TO {user};", name.quoted()),
        ),
        Err(error) => problems.add(format!("the table '{name}'"), error.message()),
        Ok(_) => {}
    }
    Ok(())
}

/// By the lists in the status of the binary log.
pub fn is_logged(status: &TextRow, database: &str) -> bool {
    let lists = |at| status.text(at).split(',').any(|name| name == database);
    if status.text(2).is_empty() { !lists(3) } else { lists(2) }
}

pub fn logs_cascades(server: &Server) -> bool {
    server.variable("innodb_native_foreign_keys") == "OFF"
}

/// `table` is quoted.
pub fn has_unlogged_cascades(server: &mut Server, table: &str) -> Result<bool> {
    if logs_cascades(server) {
        return Ok(false);
    }
    // MariaDB's catalog hides foreign keys from a user who may only read.
    let created = optional(server.connection.query(&format!("SHOW CREATE TABLE {table}")))?;
    let cascades = |line: &str| {
        line.contains(" FOREIGN KEY (") && (line.contains(" CASCADE") || line.contains(" SET NULL"))
    };
    Ok(created.iter().flatten().any(|row| row.text(1).lines().any(cascades)))
}

fn warn_of_cascades(server: &mut Server, capture: &Capture<MySql>, all: &[Listed]) -> Result<()> {
    for listed in capture.tables.iter().flat_map(|scan| catalog::selected(scan, all)) {
        if has_unlogged_cascades(server, &listed.name.quoted())? {
            notices::say(&format!(
                "a foreign key of '{}' cascades, and {} does not log what that changes; delete and update its rows by statements of their own",
                listed.name,
                server.name()
            ));
        }
    }
    Ok(())
}
