//! The check at the start: every missing setting and right, with the statement that fixes it.

use flott_cdc::{Problems, Startup, Table};
use flott_schema::Result;
use flott_schema::nearest::nearest;
use flott_types::Type;

use super::catalog::{Catalog, Found, row};
use crate::client::{Connection, quote_name};
use crate::values::{Decoder, Kind};

const RESTART: &str = "then restart the server";

/// The server and the role, for reading the log. `needs_slot` if one is to be made.
pub fn server(
    connection: &mut Connection,
    user: &str,
    needs_slot: bool,
    problems: &mut Problems,
) -> Result<()> {
    let mut row = row(
        connection,
        "SELECT current_setting('wal_level'), pg_is_in_recovery(), current_setting('max_wal_senders'), \
         current_setting('max_replication_slots'), (SELECT count(*) FROM pg_replication_slots), \
         EXISTS (SELECT FROM pg_roles WHERE rolname = current_user AND (rolsuper OR rolreplication) \
         OR rolname = 'rds_replication' AND pg_has_role(oid, 'MEMBER'))",
    )?;
    let level = row.text();
    if level != "logical" {
        problems.add(
            format!("wal_level is '{level}'"),
            format!("ALTER SYSTEM SET wal_level = logical; {RESTART}"),
        );
    }
    if row.flag() {
        problems.add("the server is a standby", "connect to the primary");
    }
    if row.parsed::<u32>()? == 0 {
        problems.add("max_wal_senders is 0", format!("ALTER SYSTEM SET max_wal_senders = 10; {RESTART}"));
    }
    let (slots_max, slots) = (row.parsed::<u32>()?, row.parsed::<u32>()?);
    if needs_slot && slots >= slots_max {
        problems.add(
            format!("all {slots_max} replication slots are taken"),
            format!("drop one, or ALTER SYSTEM SET max_replication_slots = {}; {RESTART}", slots_max + 10),
        );
    }
    if !row.flag() {
        problems.add("the role may not replicate", format!("ALTER ROLE {} REPLICATION;", quote_name(user)));
    }
    Ok(())
}

pub fn tables(
    connection: &mut Connection,
    user: &str,
    scans: &[Table],
    catalog: &Catalog,
    problems: &mut Problems,
) -> Result<()> {
    for (at, scan) in scans.iter().enumerate() {
        if !scan.is_gone() && catalog.matches.iter().all(|(scan, _)| *scan != at) {
            problems.add(
                format!(
                    "no table matches '{}' in the schema '{}'",
                    scan.pattern.text(),
                    scan.namespace.text()
                ),
                "create it, or correct 'table-name' and 'schema-name'",
            );
        }
    }
    for (scan, oid) in &catalog.matches {
        let (scan, table) = (&scans[*scan], &catalog.tables[oid]);
        rights(table, &quote_name(user), problems);
        columns(connection, scan, table, problems)?;
        if scan.startup != Startup::Snapshot {
            changes(scan, table, problems);
        }
    }
    heirs(scans, catalog, problems);
    Ok(())
}

/// A query of a table has the rows of its heirs, whose changes are logged as their own. A pattern says which tables are
/// meant, so it gets only a warning, which is returned.
pub fn heirs(scans: &[Table], catalog: &Catalog, problems: &mut Problems) -> Vec<String> {
    let mut warnings = Vec::new();
    for (at, table) in catalog.matches.iter().map(|(at, oid)| (*at, &catalog.tables[oid])) {
        for (_, heir) in table.heirs.iter().filter(|(oid, _)| !catalog.matches.contains(&(at, *oid))) {
            let (name, shown) = (&table.name, table.shown());
            let problem = format!("'{heir}' inherits from '{shown}', and its rows are not read");
            match scans[at].pattern.is_name() {
                true => problems.add(
                    problem,
                    format!("set 'table-name' = '{name}|{heir}' for both, or '({name})' to leave it out"),
                ),
                false => warnings.push(problem),
            }
        }
    }
    warnings
}

pub fn rights(table: &Found, user: &str, problems: &mut Problems) {
    let (shown, schema) = (table.shown(), quote_name(&table.schema));
    if !table.is_schema_usable {
        let problem = format!("the role may not use the schema '{}'", table.schema);
        problems.add(problem, format!("GRANT USAGE ON SCHEMA {schema} TO {user};"));
    }
    if !table.is_readable {
        let remedy = format!("GRANT SELECT ON {} TO {user};", table.quoted());
        problems.add(format!("the role may not read '{shown}'"), remedy);
    }
    if table.hides_rows {
        let problem = format!("row security hides rows of '{shown}', which the log has");
        problems.add(problem, format!("ALTER ROLE {user} BYPASSRLS;"));
    }
}

fn columns(connection: &mut Connection, scan: &Table, table: &Found, problems: &mut Problems) -> Result<()> {
    let shown = table.shown();
    if table.columns.iter().all(|column| column.is_generated) {
        problems.add(format!("'{shown}' has no column"), "add one");
    }
    let is_read = |at: &usize| scan.columns[*at].ty != Type::Null || scan.primary_key.contains(at);
    for at in (0..scan.columns.len()).filter(is_read) {
        let (name, ty) = (&scan.columns[at].name, &scan.columns[at].ty);
        let Some(column) = table.position(scan, at).map(|position| &table.columns[position]) else {
            let near = nearest(name, table.columns.iter().map(|column| &*column.attribute.name));
            let remedy =
                near.map_or("add it, or do not read it".into(), |near| format!("did you mean '{near}'?"));
            problems.add(format!("'{shown}' has no column '{name}'"), remedy);
            continue;
        };
        if column.is_generated && scan.startup != Startup::Snapshot {
            let problem = format!("the column '{name}' of '{shown}' is generated, so the log lacks it");
            problems.add(problem, "compute it in the query");
        }
        if Decoder::new(&Kind::of(connection, column.attribute.oid)?, ty, scan.zone).is_none() {
            let problem =
                format!("the column '{name}' of '{shown}' has the type {}, not {ty}", column.type_name);
            problems.add(problem, "declare the matching type, or STRING");
        }
    }
    Ok(())
}

/// Whether the log has what the scan needs. A published table without an identity refuses its application's updates.
pub fn changes(scan: &Table, table: &Found, problems: &mut Problems) {
    let declared = table.declared_key(scan);
    let has_key = |identity: char| {
        let mut identities = table.indexes.iter().filter(|index| match identity {
            'd' => index.is_primary && !index.is_deferrable,
            'i' => index.is_identity,
            _ => false,
        });
        identities.any(|index| declared.iter().all(|column| index.columns.contains(column)))
    };
    let mut demand = |quoted: &str, identity: char, is_logged: bool, needs_only_key: bool| {
        if !is_logged {
            problems.add(
                format!("the changes of {quoted} are not logged"),
                format!("ALTER TABLE {quoted} SET LOGGED;"),
            );
        }
        if identity != 'f' && !(needs_only_key && has_key(identity)) {
            let lacking = if scan.is_upsert { "declared key of the old rows" } else { "old rows" };
            let upserts = !scan.is_upsert && !declared.is_empty() && has_key(identity);
            let other = if upserts { " or set 'changelog-mode' = 'upsert'" } else { "" };
            problems.add(
                format!("the log lacks the {lacking} of {quoted}"),
                format!("ALTER TABLE {quoted} REPLICA IDENTITY FULL;{other}"),
            );
        }
    };
    demand(&table.quoted(), table.identity, table.is_logged, scan.is_upsert);
    for leaf in table.partitions.iter().filter(|partition| partition.is_leaf) {
        // A leaf's own index is not known here.
        demand(
            &leaf.quoted,
            if leaf.identity == 'i' { 'n' } else { leaf.identity },
            leaf.is_logged,
            scan.is_upsert || scan.is_copied,
        );
    }
    let mut keys =
        table.indexes.iter().filter(|index| index.columns.iter().all(|column| declared.contains(column)));
    if keys.clone().next().is_some() && keys.all(|index| index.is_deferrable) {
        problems.add(
            format!("the key of '{}' is deferrable, so the log may hold two rows for it", table.shown()),
            "make it NOT DEFERRABLE, or declare no PRIMARY KEY",
        );
    }
}
