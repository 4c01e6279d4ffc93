//! What the catalog shows of a table that may have changed without events.
//!
//! The catalog cannot tell `ALTER .. TYPE bigint` from the same with `USING v * 100`. So a difference is only a suspicion.

use std::collections::{BTreeMap, BTreeSet};

use flott_cdc::Table;
use flott_connector_base::retry::transient;
use flott_schema::Result;
use flott_types::Type;

use super::catalog::{row, rows};
use super::progress::{Attribute, ColumnPrint, Fingerprint, Storage};
use crate::client::{Connection, quote_literal};

/// Ages of transaction ids can be compared within 2^31.
const HORIZON_AGE_MAX: u64 = 1 << 30;

/// The `node` of a partition whose loss is settled. The log may still have its changes.
const GONE: u32 = u32::MAX;
const GONE_MAX: usize = 1000;
/// A composite's second part is this plus the number of its dropped fields. Older fingerprints lack it.
const DROPPED_FIELDS: u64 = 1 << 62;

/// A change in the catalog after which the job's rows may differ from the table's.
pub struct Suspicion {
    /// Like `its partition public.t_1 was truncated`.
    pub cause: String,
    pub kind: Kind,
    /// Whether such a change usually leaves all rows as they are.
    pub is_routine: bool,
    /// What a user can know, and the catalog cannot, that makes the change harmless.
    pub harmless_if: Option<&'static str>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Of columns outside the declared key.
    Values,
    Keys,
    NewRows,
    LostRows,
    /// Changes of any kind may be missing from the log.
    Events,
}

/// The fingerprints of tables, with all their columns.
pub fn read(
    connection: &mut Connection,
    oids: &[u32],
    publication: &str,
) -> Result<BTreeMap<u32, Fingerprint>> {
    let oids = format!("ANY ('{{{}}}'::oid[])", Vec::from_iter(oids.iter().map(u32::to_string)).join(","));
    let mut all = BTreeMap::new();
    let sql = format!(
        "SELECT c.oid, txid_snapshot_xmin(txid_current_snapshot()), coalesce(p.xmin::text, '0'), coalesce(r.oid, 0) \
         FROM pg_class c LEFT JOIN pg_publication p ON pubname = {} \
         LEFT JOIN pg_publication_rel r ON prpubid = p.oid AND prrelid = c.oid WHERE c.oid = {oids}",
        quote_literal(publication)
    );
    for mut row in rows(connection, &sql)? {
        let (oid, horizon, publication, membership) =
            (row.parsed()?, row.parsed()?, row.parsed()?, row.parsed()?);
        all.insert(oid, Fingerprint { horizon, publication, membership, ..Fingerprint::default() });
    }
    // One statement, so that a rewrite shows in the files and in the columns, or in neither.
    let sql = format!(
        "WITH RECURSIVE tree (root, part, attached) AS (SELECT oid, oid, NULL::xid FROM pg_class WHERE oid = {oids} \
         UNION ALL SELECT root, inhrelid, CASE WHEN age(attached) < age(i.xmin) THEN attached ELSE i.xmin END \
         FROM tree JOIN pg_inherits i ON inhparent = part JOIN pg_class c ON c.oid = part AND relkind = 'p'), \
         types (root, name, id) AS (SELECT attrelid, attname, atttypid FROM pg_attribute \
         WHERE attrelid = {oids} AND attnum > 0 AND atttypid >= 16384 \
         UNION SELECT root, name, within FROM types JOIN pg_type t ON t.oid = id, unnest(ARRAY[typbasetype, typelem] \
         || ARRAY(SELECT rngsubtype FROM pg_range r WHERE rngtypid = id OR to_jsonb(r) ->> 'rngmultitypid' = id::text) \
         || ARRAY(SELECT atttypid FROM pg_attribute WHERE attrelid = typrelid AND attnum > 0)) within WHERE within >= 16384), \
         parts AS (SELECT root, name, string_agg(part, ' ') AS list FROM types JOIN pg_type t ON t.oid = id, LATERAL \
         (SELECT e.oid || ':' || e.xmin::text FROM pg_enum e WHERE enumtypid = id UNION ALL \
         SELECT typrelid || ':' || sum(attnum::int8 * atttypid::int8) || ' ' || typrelid || ':' \
         || {DROPPED_FIELDS} + count(*) FILTER (WHERE attisdropped) FROM pg_attribute WHERE attrelid = typrelid) p (part) GROUP BY 1, 2) \
         SELECT root, true, format('%I.%I', nspname, relname), part::int8, relfilenode::int8, 0, coalesce(attached::text, '0'), '' \
         FROM tree JOIN pg_class c ON c.oid = part JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind <> 'p' \
         UNION ALL SELECT attrelid, false, attname::text, attnum, atttypid::int8, atttypmod, a.xmin::text, list \
         FROM pg_attribute a LEFT JOIN parts ON root = attrelid AND name = attname \
         WHERE attrelid = {oids} AND attnum > 0 AND NOT attisdropped"
    );
    for mut row in rows(connection, &sql)? {
        let Some(table) = all.get_mut(&row.parsed::<u32>()?) else { continue };
        let (is_storage, name, number, id, modifier, version) =
            (row.flag(), row.text(), row.parsed()?, row.parsed()?, row.parsed()?, row.parsed()?);
        if is_storage {
            table.files.insert(number, Storage { quoted: name, node: id, attached: version });
            continue;
        }
        let part = |part: &str| {
            part.split_once(':').and_then(|(id, version)| id.parse().ok().zip(version.parse().ok()))
        };
        let parts = row.text().split(' ').filter_map(part).collect();
        table.columns.push(ColumnPrint {
            attribute: Attribute { name, oid: id, modifier },
            number,
            version,
            parts,
        });
    }
    // A table that was dropped between the two queries would seem to have lost its partitions.
    all.retain(|_, table| !table.files.is_empty() || !table.columns.is_empty());
    Ok(all)
}

impl Fingerprint {
    /// With only the columns that a scan reads. One that the table has lost stays as it was `before`.
    pub fn for_scan(&self, scan: &Table, before: Option<&Fingerprint>) -> Fingerprint {
        let read = (0..scan.columns.len()).filter(|at| scan.columns[*at].ty != Type::Null);
        let column = |at| self.column(scan, at).or_else(|| before?.column(scan, at)).cloned();
        let former = before
            .into_iter()
            .flat_map(|before| &before.files)
            .filter(|(part, _)| !self.files.contains_key(part));
        let gone = former
            .rev()
            .take(GONE_MAX)
            .map(|(part, storage)| (*part, Storage { node: GONE, ..storage.clone() }));
        Fingerprint {
            columns: read.filter_map(column).collect(),
            files: gone.chain(self.files.clone()).collect(),
            ..*self
        }
    }

    fn column(&self, scan: &Table, at: usize) -> Option<&ColumnPrint> {
        scan.position(at, self.columns.iter().map(|column| &*column.attribute.name))
            .map(|at| &self.columns[at])
    }

    /// What has happened to the table `oid` between this fingerprint and `now`.
    pub fn compare(
        &self,
        now: &Fingerprint,
        oid: u32,
        scan: &Table,
        connection: &mut Connection,
    ) -> Result<Vec<Suspicion>> {
        let mut all = self.of_columns(now, scan);
        let is_recent = now.horizon.saturating_sub(self.horizon) < HORIZON_AGE_MAX;
        let is_older =
            |version: &str| format!("{is_recent} AND age({version}) > age('{}'::xid)", self.horizon as u32);
        for at in
            (0..scan.columns.len()).filter(|at| scan.follower.is_some() && self.column(scan, *at).is_none())
        {
            if let Some(new) = now.column(scan, at).filter(|new| !new.parts.is_empty())
                && has_altered_label(connection, new, &is_older("e.xmin"))?
            {
                let cause =
                    format!("the type of its new column '{}' may have a renamed label", new.attribute.name);
                all.push(Suspicion { cause, kind: Kind::Values, is_routine: true, harmless_if: None });
            }
        }
        let mut suspect = |cause: String, kind, is_routine| {
            let harmless_if =
                (is_routine && kind == Kind::Events).then_some("it has always sent all changes");
            all.push(Suspicion { cause, kind, is_routine, harmless_if })
        };
        if self.membership != now.membership {
            suspect("it was taken out of its publication and added again".into(), Kind::Events, false);
        } else if self.publication != now.publication {
            suspect("its publication was altered".into(), Kind::Events, true);
        }
        // With `USING`, a column may keep its type.
        let has_only_new_files =
            self.files.iter().all(|(part, old)| now.files.get(part).is_none_or(|new| new.node != old.node));
        let is_rewritten = self.columns.iter().any(|old| {
            let differs = |new: &ColumnPrint| {
                new.attribute != old.attribute || has_only_new_files && new.version != old.version
            };
            now.columns.iter().any(|new| new.number == old.number && differs(new))
        });
        for (_, Storage { quoted, .. }) in
            self.files.iter().filter(|(part, old)| old.node != GONE && !now.files.contains_key(part))
        {
            suspect(format!("its partition {quoted} was detached or dropped"), Kind::LostRows, false);
        }
        for (part, new) in now.files.iter().filter(|(part, _)| **part != oid) {
            let quoted = &new.quoted;
            match self.files.get(part) {
                None if new.node != *part => suspect(
                    format!("its new partition {quoted} was truncated, rewritten or attached"),
                    Kind::LostRows,
                    is_rewritten,
                ),
                None if is_new_and_logged(connection, (oid, *part), &is_older("version"))? => {}
                Some(old) if old.attached == new.attached && old.node == new.node => {}
                Some(old) if old.attached == new.attached => {
                    if !has_row(connection, (oid, *part), &is_older("xmin"))? {
                        let cause = format!("its partition {quoted} was truncated or rewritten");
                        suspect(cause.clone(), Kind::LostRows, is_rewritten);
                        // It may have been `UNLOGGED` for a while. Any other job compares its rows in either case.
                        if scan.follower.is_some()
                            && !is_rewritten
                            && has_row(connection, (oid, *part), "true")?
                        {
                            suspect(cause, Kind::Events, false);
                        }
                    }
                }
                _ => suspect(format!("the partition {quoted} was attached to it"), Kind::NewRows, false),
            }
        }
        Ok(all)
    }

    fn of_columns(&self, now: &Fingerprint, scan: &Table) -> Vec<Suspicion> {
        let has_new_files =
            self.files.iter().any(|(part, old)| now.files.get(part).is_some_and(|new| new.node != old.node));
        let suspicion = |at: usize| {
            let (old, new) = self.column(scan, at).zip(now.column(scan, at))?;
            let (name, has_new_type) = (&new.attribute.name, old.attribute != new.attribute);
            let counts_dropped = old.parts.iter().any(|part| part.1 >= DROPPED_FIELDS);
            let parts =
                new.parts.iter().copied().filter(|part| counts_dropped || part.1 < DROPPED_FIELDS).collect();
            let is_wider = has_new_type && old.attribute.widens_to(&new.attribute);
            let (cause, is_routine) = if old.number != new.number {
                (format!("its column '{name}' was replaced by another of that name"), false)
            } else if has_new_type && !is_wider {
                (format!("its column '{name}' has a narrower or different type now"), false)
            } else if has_new_files && old.version != new.version {
                (format!("ALTER TABLE has rewritten its column '{name}'"), is_wider)
            } else if !has_new_type && !BTreeSet::is_subset(&old.parts, &parts) {
                (format!("the type of its column '{name}' has a renamed label, or other fields"), false)
            } else if !has_new_type && old.parts != parts {
                // It may have been used, and then renamed.
                (format!("the type of its column '{name}' has a new label"), true)
            } else {
                return None;
            };
            let kind = if scan.primary_key.contains(&at) { Kind::Keys } else { Kind::Values };
            let harmless_if = is_routine.then_some(if is_wider {
                "the statement had no USING"
            } else {
                "no label was renamed"
            });
            Some(Suspicion { cause, kind, is_routine, harmless_if })
        };
        (0..scan.columns.len())
            .filter(|at| scan.columns[*at].ty != Type::Null)
            .filter_map(suspicion)
            .collect()
    }
}

/// Whether the log has all rows of a new partition: it has never had any, or it and its new ancestors were created as
/// partitions. `ATTACH` would have updated all columns of a table since the command that created its type.
fn is_new_and_logged(connection: &mut Connection, (root, part): (u32, u32), is_older: &str) -> Result<bool> {
    let sql = format!(
        "WITH RECURSIVE links (child, parent, version) AS (SELECT inhrelid, inhparent, xmin FROM pg_inherits WHERE inhrelid = {part} \
         UNION ALL SELECT inhrelid, inhparent, i.xmin FROM pg_inherits i JOIN links ON inhrelid = parent AND parent <> {root}) \
         SELECT pg_relation_size({part}) = 0 OR bool_and(child <> {part} AND {is_older} OR EXISTS \
         (SELECT FROM pg_attribute a JOIN pg_type t ON typrelid = attrelid \
         WHERE attrelid = child AND attnum > 0 AND NOT attisdropped AND a.xmin = t.xmin AND a.cmin = t.cmin)) FROM links"
    );
    Ok(row(connection, &sql)?.flag())
}

/// Whether a label in a column's type was lately added or renamed, and not created with its enum.
fn has_altered_label(connection: &mut Connection, column: &ColumnPrint, is_older: &str) -> Result<bool> {
    let labels = Vec::from_iter(column.parts.iter().map(|(label, _)| label.to_string())).join(",");
    let sql = format!(
        "SELECT EXISTS (SELECT FROM pg_enum e JOIN pg_type t ON t.oid = enumtypid WHERE e.oid = ANY ('{{{labels}}}'::oid[]) \
         AND NOT ({is_older} OR e.xmin = t.xmin AND e.cmin = t.cmin))"
    );
    Ok(row(connection, &sql)?.flag())
}

/// The role may have the right to read a partition only through its table.
fn has_row(connection: &mut Connection, (root, part): (u32, u32), condition: &str) -> Result<bool> {
    let readable = format!(
        "SELECT (CASE WHEN has_table_privilege({part}::oid, 'SELECT') THEN {part} ELSE {root} END)::oid::regclass"
    );
    let table = row(connection, &readable)?.text();
    if table.parse::<u32>().is_ok() {
        return Err(transient("a table was dropped while the job looked at it"));
    }
    Ok(!connection
        .query(&format!("SELECT 1 FROM {table} WHERE tableoid = {part} AND {condition} LIMIT 1"))?
        .is_empty())
}
