//! `flott resync` and `flott tables` for the captures of a SQL job, and the files in which `--state` gets requests.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, Mutex, Weak};
use std::task::Waker;

use flott_dataflow::table_status;
use flott_schema::config::Configuration;
use flott_schema::row_samples::{RESYNC_REQUESTED, RowSample, SampledRow};
use flott_schema::sync::lock;
use flott_schema::{Error, Result};

use crate::Table;

/// The command sets it for `--state`.
const STATE_FOLDER: &str = "pipeline.global-job-parameters.state-folder";

/// Where `flott resync` leaves a file for each table that a job with `--state` is to read again.
pub fn request_folder(configuration: &Configuration) -> Option<PathBuf> {
    configuration.text(STATE_FOLDER).map(|folder| Path::new(folder).join("resync"))
}

/// Each has the name of a table. Its job removes it once a checkpoint knows of it.
pub fn request_files(folder: Option<&Path>) -> impl Iterator<Item = PathBuf> + use<> {
    let files = folder.and_then(|folder| folder.read_dir().ok()).into_iter().flatten().flatten();
    files.filter(|file| !file.file_name().as_encoded_bytes().starts_with(b".")).map(|file| file.path())
}

/// What one source shares with those who ask.
pub(crate) struct Desk {
    tables: Vec<Table>,
    takes_checkpoints: bool,
    pub notes: Mutex<Notes>,
}

#[derive(Default)]
pub(crate) struct Notes {
    /// The positions of the tables that are to be read again.
    pub requested: BTreeSet<usize>,
    pub is_reading: bool,
    pub waker: Option<Waker>,
}

/// The sources of this process.
#[derive(Default)]
struct Desks(Mutex<Vec<Weak<Desk>>>);

static DESKS: LazyLock<Arc<Desks>> = LazyLock::new(Arc::default);

fn is_named(table: &Table, text: &str) -> bool {
    let (namespace, name) = (table.namespace.text(), table.pattern.text());
    [&*table.name, name, &format!("{namespace}.{name}")].contains(&text)
}

impl Desk {
    /// It counts until it is dropped.
    pub fn open(tables: &[Table], takes_checkpoints: bool) -> Arc<Desk> {
        let desk = Arc::new(Desk { tables: tables.into(), takes_checkpoints, notes: Mutex::default() });
        let mut all = lock(&DESKS.0);
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&desk));
        table_status::register(&(DESKS.clone() as _));
        desk
    }

    /// Returns whether it has a table of that name.
    pub fn request(&self, text: &str) -> Result<bool> {
        let named = Vec::from_iter((0..self.tables.len()).filter(|at| is_named(&self.tables[*at], text)));
        if named.iter().any(|at| !self.tables[*at].keeps_rows) {
            return Err(Error::user(format!(
                "the job does not keep the rows of '{text}', so it cannot tell which ones a new snapshot lacks"
            ))
            .with_remedy("start it with empty sinks and without its state; in PostgreSQL and MySQL, 'scan.keep-rows' = 'true' then allows a resync"));
        }
        if !named.is_empty() && !self.takes_checkpoints {
            return Err(Error::user("a resync needs checkpoints")
                .with_remedy("SET 'execution.checkpointing.interval'"));
        }
        let mut notes = lock(&self.notes);
        notes.requested.extend(&named);
        notes.waker.take().into_iter().for_each(Waker::wake);
        Ok(!named.is_empty())
    }
}

impl Desks {
    fn all(&self) -> Vec<Arc<Desk>> {
        lock(&self.0).iter().filter_map(Weak::upgrade).collect()
    }
}

/// Whether any source of this process has a table of that name.
pub(crate) fn is_captured(text: &str) -> bool {
    DESKS.all().iter().any(|desk| desk.tables.iter().any(|table| is_named(table, text)))
}

impl table_status::Tables for Desks {
    fn status(&self, filter: &str, limit: usize) -> RowSample {
        let (desks, mut rows) = (self.all(), Vec::new());
        for desk in &desks {
            let notes = lock(&desk.notes);
            for (at, table) in desk.tables.iter().enumerate() {
                let source = format!("{}.{}", table.namespace.text(), table.pattern.text());
                let phase = match notes.is_reading {
                    _ if notes.requested.contains(&at) => RESYNC_REQUESTED,
                    true => "its source reads a snapshot",
                    false => "following",
                };
                if source.contains(filter) || table.name.contains(filter) {
                    let values = [source, table.name.clone(), phase.into()].map(Some).into();
                    rows.push(SampledRow { kind: "+I".into(), values });
                }
            }
        }
        let skipped = rows.drain(limit.min(rows.len())..).count() as u64;
        RowSample {
            operator: if desks.is_empty() { "" } else { "the captured tables of a SQL job" }.into(),
            columns: ["table", "declared as", "phase"].map(String::from).into(),
            rows,
            skipped,
            ..RowSample::default()
        }
    }

    /// A name that is not known here may be that of another worker's source.
    fn resync(&self, table: &str) -> Result<()> {
        self.all().iter().try_for_each(|desk| desk.request(table).map(drop))
    }
}
