//! What checkpoints hold. Large parts are shared between copies, since each batch carries one.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use flott_dataflow::cut::Cut;

use super::binlog::gtid::{Gtid, GtidSet};
use super::schema::{Definition, Layout, TableName};

/// Each part after its length. The snapshot and the log give the same bytes for a row.
pub type Key = Vec<u8>;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Progress {
    /// After the last whole transaction. `None` before the start, and where no log is read.
    pub position: Option<Position>,
    /// The rows that were sent of transactions after `position`. After a failover, those may come in another order.
    pub sent: Vec<Sent>,
    /// Transactions are passed over until one is at least so late.
    pub skips_before_ms: Option<i64>,
    /// The server's time zone at the start.
    pub zone: Option<String>,
    /// The columns at `position`, of the tables that are captured or may take the place of one.
    pub layouts: Arc<BTreeMap<TableName, Known>>,
    /// For each scan, the server's tables that it has met.
    pub tables: Arc<BTreeMap<String, BTreeMap<TableName, Copied>>>,
    /// Whether an earlier version has decoded legacy character sets by the Web's tables, as retractions must then be too.
    pub keeps_web_letters: bool,
    /// For each scan, the time zone in which its rows were read.
    pub zones: Arc<BTreeMap<String, String>>,
}

impl flott_cdc::Progress for Progress {
    const VERSION: u8 = 4;

    /// Version 1 lacks whether a column may be NULL, and whether it counts. Version 2 lacks the last two fields, and 3 the last.
    fn upgrade(version: u8, bytes: &[u8]) -> Option<Self> {
        if let 2 | 3 = version {
            return postcard::from_bytes(&[bytes, &[0; 2][usize::from(version) - 2..]].concat()).ok();
        }
        type Column = (String, String, Vec<String>, bool, Option<String>);
        type Table = (Option<(Vec<Column>, Option<String>)>, u32);
        let (position, sent, skips_before_ms, zone, layouts, tables): (
            _,
            _,
            _,
            _,
            BTreeMap<TableName, Table>,
            _,
        ) = postcard::from_bytes(bytes).ok().filter(|_| version == 1)?;
        let column = |(name, ty, arguments, is_unsigned, charset): Column| Definition {
            name,
            ty,
            arguments,
            is_unsigned,
            charset,
            may_be_null: false,
            counts: None,
        };
        let known = |(layout, version): Table| Known {
            layout: layout.map(|(columns, charset)| {
                Arc::new(Layout { columns: columns.into_iter().map(column).collect(), charset })
            }),
            version,
        };
        let layouts = Arc::new(layouts.into_iter().map(|(name, table)| (name, known(table))).collect());
        let zones = Arc::default();
        Some(Progress {
            position,
            sent,
            skips_before_ms,
            zone,
            layouts,
            tables,
            keeps_web_letters: true,
            zones,
        })
    }

    fn forget(&mut self, scan: &str) {
        Arc::make_mut(&mut self.tables).remove(scan);
        Arc::make_mut(&mut self.zones).remove(scan);
    }

    fn cut(&self) -> Cut {
        match self.tables.values().flat_map(BTreeMap::values).all(|copied| *copied == Copied::All) {
            _ if !self.sent.is_empty() => Cut::Partial,
            true => Cut::Whole,
            false => Cut::Snapshotting,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Known {
    /// `None` if only table maps have named the columns, or after a statement that was not understood.
    pub layout: Option<Arc<Layout>>,
    /// Counts the changes.
    pub version: u32,
}

/// How far a table's snapshot is. The changes of keys beyond that are not sent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Copied {
    Nothing,
    /// `order` names the columns and collations by which `last` is the last.
    UpTo {
        order: String,
        last: Key,
    },
    All,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Position {
    /// Whose files these are.
    pub server: String,
    /// Empty until the server has found the place of `gtids`.
    pub file: String,
    pub offset: u64,
    /// When the file was begun, or 0. It tells a log that was reset from the one that was read.
    pub file_seconds: u32,
    pub gtids: Option<GtidSet>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Sent {
    pub transaction: TransactionId,
    pub table: TableName,
    pub rows: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum TransactionId {
    Global(Gtid),
    /// Without GTIDs it can only be the next.
    Next,
}

impl Position {
    /// Orders the positions of one server.
    pub fn order(&self) -> (u64, u64) {
        (file_number(&self.file), self.offset)
    }
}

pub fn file_number(file: &str) -> u64 {
    file.rsplit('.').next().and_then(|number| number.parse().ok()).unwrap_or_default()
}

impl fmt::Display for Position {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.gtids {
            Some(gtids) if self.file.is_empty() => write!(out, "the GTIDs '{gtids}'"),
            _ => write!(out, "{}:{}", self.file, self.offset),
        }
    }
}

impl Progress {
    pub fn layout(&self, name: &TableName) -> Option<&Arc<Layout>> {
        self.layouts.get(name)?.layout.as_ref()
    }

    pub fn set_layout(&mut self, name: &TableName, layout: Option<Arc<Layout>>) {
        if self.layout(name) != layout.as_ref() {
            let version = self.layouts.get(name).map_or(0, |known| known.version + 1);
            Arc::make_mut(&mut self.layouts).insert(name.clone(), Known { layout, version });
        }
    }

    pub fn copied(&self, scan: &str, name: &TableName) -> Option<&Copied> {
        self.tables.get(scan)?.get(name)
    }

    pub fn tables_of(&mut self, scan: &str) -> &mut BTreeMap<TableName, Copied> {
        Arc::make_mut(&mut self.tables).entry(scan.into()).or_default()
    }
}

#[cfg(test)]
mod tests {
    use flott_cdc::{decode_progress, encode_progress};

    use super::*;

    #[test]
    fn each_version_stays_readable() {
        let name = |table: &str| TableName { database: "shop".into(), table: table.into() };
        let gtids = GtidSet::parse("3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5:7:blue:1");
        let (server, file) = ("one".into(), "binlog.000002".into());
        let gtid = Gtid::MariaDb { domain: 1, server: 2, sequence: 3 };
        let sent = |transaction| Sent { transaction, table: name("a"), rows: 300 };
        let mut progress = Progress {
            position: Some(Position { server, file, offset: 157, file_seconds: 1_700_000_000, gtids }),
            sent: vec![sent(TransactionId::Next), sent(TransactionId::Global(gtid))],
            skips_before_ms: Some(9),
            zone: Some("UTC".into()),
            ..Progress::default()
        };
        let columns = vec![Definition::of("state", "enum('new','paid')", Some("gbk".into())).unwrap()];
        progress.set_layout(&name("a"), Some(Arc::new(Layout { columns, charset: Some("latin1".into()) })));
        let partly = Copied::UpTo { order: "`id`".into(), last: vec![0, 0, 0, 1, 7] };
        progress.tables_of("scan").extend([
            (name("a"), Copied::All),
            (name("b"), partly),
            (name("c"), Copied::Nothing),
        ]);
        for (frozen, keeps_web_letters, zone) in [
            (&include_bytes!("../../samples/progress-1.bin")[..], true, None),
            (include_bytes!("../../samples/progress-2.bin"), false, None),
            (include_bytes!("../../samples/progress-3.bin"), true, None),
            (include_bytes!("../../samples/progress-4.bin"), true, Some("Asia/Tokyo")),
        ] {
            progress.keeps_web_letters = keeps_web_letters;
            progress.zones = Arc::new(zone.map(|zone| ("scan".into(), zone.into())).into_iter().collect());
            let now = encode_progress(&progress).unwrap();
            assert_eq!(
                decode_progress::<Progress>(frozen).ok().as_ref(),
                Some(&progress),
                "written as {now:?}"
            );
        }
    }
}
