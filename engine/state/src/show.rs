//! Reads a snapshot's rows for inspection.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use flott_dataflow::snapshot::ScanRange;
use flott_schema::ids::TaskId;
use flott_schema::key_group::KeyGroupRange;
use flott_schema::snapshot::{KeyedSnapshot, RestoreFrom, SnapshotFile, TableSnapshot};
use flott_schema::{Context, Error, Result};
use flott_storage::Storage;

use crate::restored::RestoredPart;
use crate::rocks::{Database, ROCKSDB_FORMAT, fetch_database};
use crate::rows::RowsFile;
use crate::service::StateService;
use crate::source::RowSource;

/// Visits the rows (key group, table number, key, value) of `task`'s keyed state in the snapshot in `folder`,
/// run by run, until `row` fails. Creates the directory `scratch`, which the caller must delete.
pub fn each_row(
    service: &Arc<StateService>,
    folder: &str,
    task: TaskId,
    keyed: &KeyedSnapshot,
    scratch: &Path,
    row: &mut dyn FnMut(u16, u16, &[u8], &[u8]) -> Result<()>,
) -> Result<()> {
    let (from, part) = whole(folder, task, keyed);
    let source = RowSource::fetch(service, &from, &part, scratch)?;
    (0..source.runs()).try_for_each(|run| source.each_sorted(run, row))
}

/// Gets a stored key and its value.
pub type VisitRow<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<()>;

/// The rows of a key group, by table and key.
type GroupRows = BTreeMap<(u16, Vec<u8>), Vec<u8>>;

/// One task's keyed state, for scans and lookups. It outlasts the deletion of its snapshot.
pub struct OpenPart {
    tables: Vec<TableSnapshot>,
    rows: PartRows,
}

enum PartRows {
    Database(Database),
    /// Row files have no index of keys, so the key group that was read last stays in memory.
    Files(Vec<RowsFile>, RefCell<Option<(u16, Rc<GroupRows>)>>),
}

impl OpenPart {
    /// Creates the directory `scratch`, which the caller must delete. A database on a file system is read in place, and
    /// only the blocks that are read are verified.
    pub fn open(
        service: &Arc<StateService>,
        folder: &str,
        task: TaskId,
        keyed: &KeyedSnapshot,
        scratch: &Path,
    ) -> Result<Self> {
        let (from, mut part) = whole(folder, task, keyed);
        let tables = keyed.tables.clone();
        if keyed.format != ROCKSDB_FORMAT {
            let files = RowSource::fetch(service, &from, &part, scratch)?.into_files();
            return Ok(OpenPart { tables, rows: PartRows::Files(files, RefCell::default()) });
        }
        let storage = Storage::open(folder)?;
        let place = |file: &SnapshotFile| {
            let name = file.local_name();
            let is_whole = file.offset().is_none() && name.ends_with(".sst") && !name.contains('/');
            storage.local_path().filter(|_| is_whole)?.join(&file.path).canonicalize().ok()
        };
        let mut in_place = Vec::new();
        part.snapshot.files.retain(|file| {
            place(file).map(|path| in_place.push((path, scratch.join(file.local_name())))).is_none()
        });
        fetch_database(service, &from, &part, scratch)?;
        // A hard link would fail on another file system.
        for (path, link) in in_place {
            std::os::unix::fs::symlink(path, &link).map_err(|error| Error::io(link.display(), error))?;
        }
        let database = Database::open_pinned(scratch, &service.tuning).at(|| from.to_string())?;
        Ok(OpenPart { tables, rows: PartRows::Database(database) })
    }

    /// Visits, in order, the rows of a key group whose keys begin with `prefix`. A missing table has none.
    pub fn scan(&self, table: &str, group: u16, prefix: &[u8], visit: VisitRow<'_>) -> Result<()> {
        let Some(table) = self.tables.iter().find(|one| one.name == table).map(|one| one.number) else {
            return Ok(());
        };
        let groups = KeyGroupRange { start: group.into(), end: u32::from(group) + 1 };
        match &self.rows {
            PartRows::Database(database) => {
                let mut rows = database.rows_of(table, &ScanRange::of_prefix(groups, prefix.into()));
                rows.seek(group, prefix)?;
                while let Some((key, value)) = rows.row(group) {
                    visit(key, value)?;
                    rows.next()?;
                }
                Ok(())
            }
            PartRows::Files(files, last) => {
                let known = last.borrow().clone().filter(|(loaded, _)| *loaded == group);
                let rows = known.map_or_else(|| load(files, groups).map(Rc::new), |(_, rows)| Ok(rows))?;
                last.replace(Some((group, rows.clone())));
                let wanted = rows.range((table, prefix.to_vec())..);
                wanted
                    .take_while(|((of, key), _)| *of == table && key.starts_with(prefix))
                    .try_for_each(|((_, key), value)| visit(key, value))
            }
        }
    }
}

fn load(files: &[RowsFile], groups: KeyGroupRange) -> Result<GroupRows> {
    let mut rows = GroupRows::new();
    for file in files {
        file.each(groups, None, &mut |_, table, key, value| {
            rows.insert((table, key.into()), value.into());
            Ok(())
        })?;
    }
    Ok(rows)
}

fn whole(folder: &str, task: TaskId, keyed: &KeyedSnapshot) -> (RestoreFrom, RestoredPart) {
    let from = RestoreFrom { folder: folder.into(), checkpoint: 0, ignore_unclaimed: true, own: false };
    let part = RestoredPart {
        task,
        snapshot: keyed.clone(),
        key_groups: keyed.key_groups,
        renumbered: BTreeMap::new(),
        cancelled: Arc::default(),
    };
    (from, part)
}
