//! A table as declared, with the options that all databases have.

use flott_connector_base::columns::to_decode;
use flott_connector_base::options::{OptionSpec, Options, check_metadata};
use flott_connectors::OnBadRecord;
use flott_schema::stable_hash::stable_hash;
use flott_schema::{Error, Result};
use flott_types::connector::{Changelog, ScanRequest, TableInfo};
use flott_types::{Column, Type, ZoneId};

use crate::batches::Metadata;
use crate::{Database, Event, Follower, Origin, Pattern};

const KEEP_ROWS: &str = "scan.keep-rows";
pub(crate) const TRUST_SNAPSHOT: &str = "scan.trust-snapshot";

/// The options of all databases. `table-name` is here; the address and [`Database::NAMESPACE`] are not.
pub const OPTIONS: &[OptionSpec] = &[
    OptionSpec::new("table-name", "The table, or a regular expression for several with the same columns."),
    OptionSpec::new("scan.startup.mode", "Where a job without a snapshot to restore starts.")
        .default("initial"),
    OptionSpec::new("changelog-mode", "`all` retracts old rows. `upsert` needs a primary key.")
        .default("all"),
    OptionSpec::new("scan.incremental.snapshot.chunk.size", "Rows in a chunk of the snapshot.")
        .default("8096"),
    OptionSpec::new("scan.snapshot.connections", "Connections that read chunks at once.")
        .default("4")
        .formerly(&["debezium.snapshot.max.threads"]),
    OptionSpec::new("scan.on-truncate", "`fail`, or `skip`, which keeps the rows in the job.")
        .default("fail"),
    OptionSpec::new(
        KEEP_ROWS,
        "Keeps all rows in state, so that a new snapshot can mend a lost log or a `TRUNCATE`.",
    )
    .default("false"),
    OptionSpec::new(
        TRUST_SNAPSHOT,
        "Says that no sink was written after the restored snapshot, which allows a resync.",
    )
    .default("false"),
    OptionSpec::new(
        "scan.read-changelog-as-append-only.enabled",
        "Emits all rows as inserts. The metadata `row_kind` tells what they were.",
    )
    .default("false"),
    OptionSpec::new("debezium.snapshot.mode", "Takes the place of the startup mode `initial`."),
    OptionSpec::new("debezium.skipped.operations", "Changes to leave out, of `c`, `u`, `d` and `t`."),
    OptionSpec::new("debezium.truncate.handling.mode", "`skip` is `'scan.on-truncate' = 'skip'`."),
    OptionSpec::ignored("debezium.*"),
    OptionSpec::ignored("scan.incremental.snapshot.enabled"),
    OptionSpec::ignored("scan.incremental.snapshot.backfill.skip"),
    OptionSpec::ignored("scan.incremental.snapshot.unbounded-chunk-first.enabled"),
    OptionSpec::ignored("scan.incremental.close-idle-reader.enabled"),
    OptionSpec::ignored("scan.newly-added-table.enabled"),
    OptionSpec::ignored("scan.snapshot.fetch.size"),
    OptionSpec::ignored("scan.parallelism"),
    OptionSpec::ignored("chunk-meta.group.size"),
    OptionSpec::ignored("chunk-key.even-distribution.factor.*"),
    OptionSpec::ignored("split-key.even-distribution.factor.*"),
    OptionSpec::ignored("connection.pool.size"),
];

/// Debezium's options that hide rows or values. To ignore them would show those.
const REFUSED: &[&str] = &["snapshot.select.statement.overrides", "column.mask.", "column.truncate."];

/// The option `scan.startup.mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Startup {
    /// The rows, then the log.
    Initial,
    /// Only the rows.
    Snapshot,
    Latest,
    /// From the position that the server keeps for this reader.
    Committed,
    Earliest,
    Specific,
    Timestamp,
}

const STARTUPS: &[(&str, Startup)] = &[
    ("initial", Startup::Initial),
    ("snapshot", Startup::Snapshot),
    ("latest-offset", Startup::Latest),
    ("committed-offset", Startup::Committed),
    ("earliest-offset", Startup::Earliest),
    ("specific-offset", Startup::Specific),
    ("timestamp", Startup::Timestamp),
];

/// A scan of a declared table. It may stand for several tables of the server, and several may read the same.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Table {
    /// Identifies its progress in snapshots. A scan that the progress does not know is new, and reads its rows.
    pub id: String,
    /// As declared.
    pub name: String,
    pub namespace: Pattern,
    pub pattern: Pattern,
    /// The physical columns. Those that the query does not read have the type `NULL`, and need not exist.
    pub columns: Vec<Column>,
    /// The declared key, as positions in `columns`.
    pub primary_key: Vec<usize>,
    pub startup: Startup,
    /// Whether old rows need only their key.
    pub is_upsert: bool,
    /// Whether the job only copies its rows by their key, and so can do without old rows.
    #[doc(hidden)]
    pub is_copied: bool,
    pub chunk_rows: u64,
    pub connections: usize,
    /// The session's.
    pub zone: ZoneId,
    /// Set for a table of a pipeline. DDL then fails nothing, and a column that the log lacks is null.
    #[doc(hidden)]
    pub follower: Option<Follower>,
    pub(crate) metadata: Vec<(Metadata, Type)>,
    pub(crate) on_bad_row: OnBadRecord,
    pub(crate) is_append_only: bool,
    pub(crate) skipped: Skipped,
    pub(crate) keeps_rows: bool,
    pub(crate) trusts_snapshot: bool,
    pub(crate) is_written_at_once: bool,
}

/// The changes of the log that are left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Skipped {
    pub inserts: bool,
    pub updates: bool,
    pub deletes: bool,
    pub truncations: bool,
}

impl Table {
    pub(crate) fn new<D: Database>(info: &TableInfo, options: &Options<'_>) -> Result<Self> {
        check_metadata(info, &Metadata::KEYS.map(|(key, _)| key))?;
        let is_refused = |key: &String| REFUSED.iter().any(|prefix| key.starts_with(prefix));
        if let Some(key) = options.under("debezium.").into_iter().map(|(key, _)| key).find(is_refused) {
            return Err(Error::unsupported(format!("the option 'debezium.{key}' is not supported"))
                .with_remedy("filter or mask the rows in the query"));
        }
        let is_upsert = options.choice("changelog-mode", &[("all", false), ("upsert", true)])? == Some(true);
        if is_upsert && info.primary_key.is_empty() {
            return Err(Error::configuration("'changelog-mode' = 'upsert' needs a PRIMARY KEY")
                .with_remedy("declare one"));
        }
        let table = Table {
            id: String::new(),
            name: info.name.clone(),
            namespace: Pattern::new(options.required(D::NAMESPACE)?),
            pattern: Pattern::new(options.required("table-name")?),
            columns: info.columns.clone(),
            primary_key: info.primary_key.clone(),
            startup: startup::<D>(options)?,
            is_upsert,
            is_copied: false,
            chunk_rows: options.number("scan.incremental.snapshot.chunk.size", 1, 1 << 31)?.unwrap_or(1),
            connections: options.number("scan.snapshot.connections", 1, 64)?.unwrap_or(1),
            zone: info.zone_id(),
            follower: None,
            metadata: info.metadata.iter().map(Metadata::of).collect::<Result<_>>()?,
            on_bad_row: options.on_bad_row("scan")?,
            is_append_only: options.flag("scan.read-changelog-as-append-only.enabled")?,
            skipped: skipped(options)?,
            keeps_rows: options.flag(KEEP_ROWS)?,
            trusts_snapshot: options.flag(TRUST_SNAPSHOT)?,
            is_written_at_once: false,
        };
        table.check_keeping().map(|()| table)
    }

    fn check_keeping(&self) -> Result<()> {
        let need = match () {
            () if !self.keeps_rows => return Ok(()),
            () if self.primary_key.is_empty() => "a PRIMARY KEY",
            () if !(self.namespace.is_name() && self.pattern.is_name()) => {
                "the name of one table, and no pattern"
            }
            () if !self.holds_table() || self.skipped.truncations => {
                "the startup mode 'initial', and all changes"
            }
            () => return Ok(()),
        };
        Err(Error::configuration(format!("'{KEEP_ROWS}' needs {need}")).about(KEEP_ROWS))
    }

    pub(crate) fn requested(&self, request: &ScanRequest) -> Table {
        let whole: Vec<Vec<usize>> =
            request.needed.iter().map(|path| path.iter().take(1).copied().collect()).collect();
        // A later version of the query may read other columns of the rows that are kept.
        let columns = if self.keeps_rows {
            self.columns.clone()
        } else {
            to_decode(&self.columns, &whole, &self.on_bad_row)
        };
        Table { id: request.uid.clone(), columns, ..self.clone() }
    }

    pub(crate) fn changelog(&self) -> Changelog {
        match self {
            Table { startup: Startup::Snapshot, .. } | Table { is_append_only: true, .. } => {
                Changelog::Append
            }
            Table { is_upsert: true, .. } => Changelog::Upsert,
            _ => Changelog::Retract,
        }
    }

    /// The planner allows for shards that repeat a key, and for metadata that differs in a retraction.
    pub(crate) fn is_exact(&self) -> bool {
        self.changelog() == Changelog::Retract
            && self.startup == Startup::Initial
            && self.skipped == Skipped::default()
    }

    /// Whether rows of a failed attempt may be sent and retracted again. Where changes become rows, they would be false.
    pub fn takes_ghosts(&self) -> bool {
        let Skipped { inserts, updates, deletes, .. } = self.skipped;
        !(self.is_append_only || inserts || updates || deletes)
    }

    /// The server's tables that it stands for. `names` gives the namespace and the name of each.
    pub fn select<'a, T>(&self, all: &'a [T], names: impl Fn(&T) -> (&str, &str)) -> Vec<&'a T> {
        let mut selected = all.iter().collect();
        self.namespace.retain(&mut selected, |one| names(one).0);
        self.pattern.retain(&mut selected, |one| names(one).1);
        selected
    }

    /// Where the column at `at` is among the server's: by its name, or else without regard to case.
    pub fn position<'a>(&self, at: usize, names: impl Iterator<Item = &'a str> + Clone) -> Option<usize> {
        self.position_by_name(at, names.clone()).or_else(|| self.former_position(at, names))
    }

    /// Of the one column of a pipeline's key that had another name.
    fn former_position<'a>(&self, at: usize, names: impl Iterator<Item = &'a str> + Clone) -> Option<usize> {
        let former = &self.follower.as_ref()?.former_key_names;
        let lacking =
            self.primary_key.iter().filter(|own| self.position_by_name(**own, names.clone()).is_none());
        lacking.eq([&at]).then_some(())?;
        // Another column may have taken the name.
        let is_former = |name: &str| {
            former.iter().any(|own| own == name) && self.columns.iter().all(|own| own.name != name)
        };
        let mut found = names.enumerate().filter(|(_, name)| is_former(name));
        Some(found.next().filter(|_| found.next().is_none())?.0)
    }

    fn position_by_name<'a>(
        &self,
        at: usize,
        mut names: impl Iterator<Item = &'a str> + Clone,
    ) -> Option<usize> {
        let wanted = &self.columns[at].name;
        let exact = names.clone().position(|name| name == wanted);
        exact.or_else(|| names.position(|name| name.eq_ignore_ascii_case(wanted)))
    }

    /// Whether a pipeline only wants the last changes of a table that was dropped or renamed.
    #[doc(hidden)]
    pub fn is_gone(&self) -> bool {
        self.follower.as_ref().is_some_and(|follower| follower.is_gone)
    }

    /// Whether the job keeps rows that the server has lost without events.
    #[doc(hidden)]
    pub fn skips_truncations(&self) -> bool {
        self.skipped.truncations
    }

    /// Call it for a `TRUNCATE` in the log. It fails unless the user has chosen to skip those.
    pub fn truncated(&self, origin: &Origin) -> Result<()> {
        match self.skipped.truncations || self.report(|| Event::Emptied("it was truncated".into())) {
            true => Ok(()),
            false => Err(Error::configuration(format!(
                "the table {origin} was truncated, and the log does not hold its rows; empty the job's sinks and start it without its state, or set 'scan.on-truncate' = 'skip' to keep the rows")).about(&self.id)),
        }
    }
}

impl Table {
    /// Tells the pipeline, and returns whether there is one.
    #[doc(hidden)]
    pub fn report(&self, event: impl FnOnce() -> Event) -> bool {
        self.follower.as_ref().map(|follower| follower.report(event())).is_some()
    }

    /// Whether its changes add up to the server's table.
    #[doc(hidden)]
    pub fn holds_table(&self) -> bool {
        self.startup == Startup::Initial && self.takes_ghosts()
    }

    /// The warning for a table of the server that has no unique index within the declared key.
    #[doc(hidden)]
    pub fn unenforced_key(&self, table: &str) -> Option<String> {
        let matters =
            !self.primary_key.is_empty() && self.follower.is_none() && self.startup != Startup::Snapshot;
        matters.then(|| {
            format!(
                "no unique index keeps the declared PRIMARY KEY of '{table}' unique, and a key that repeats even within one UPDATE \
                 loses rows; add such an index, or declare no key"
            )
        })
    }

    /// Equal for scans whose digests can be compared. `None` if it has no digest.
    #[doc(hidden)]
    pub fn digest_signature(&self) -> Option<u64> {
        // An upsert does not say whether it replaces a bad row.
        let counts_rows = !self.is_upsert || self.on_bad_row == OnBadRecord::Fail;
        let column = |at: usize| (&self.columns[at].name, self.columns[at].ty.to_string());
        let columns = Vec::from_iter(self.digested().map(column));
        (self.holds_table() && counts_rows)
            .then(|| stable_hash(&(columns, self.zone.to_string(), self.is_upsert)))
    }

    pub(crate) fn digested(&self) -> impl Iterator<Item = usize> {
        let counts = |at: &usize| !self.is_upsert || self.primary_key.contains(at);
        (0..self.columns.len()).filter(counts).filter(|at| self.columns[*at].ty != Type::Null)
    }
}

fn startup<D: Database>(options: &Options<'_>) -> Result<Startup> {
    let known: Vec<_> = STARTUPS.iter().copied().filter(|(_, mode)| D::STARTUPS.contains(mode)).collect();
    let of_debezium = [
        ("initial", Startup::Initial),
        ("always", Startup::Initial),
        ("exported", Startup::Initial),
        ("when_needed", Startup::Initial),
        ("initial_only", Startup::Snapshot),
        ("never", D::WITHOUT_SNAPSHOT),
        ("no_data", Startup::Latest),
        ("schema_only", Startup::Latest),
    ];
    Ok(match options.choice("scan.startup.mode", &known)? {
        Some(Startup::Initial) | None => {
            options.choice("debezium.snapshot.mode", &of_debezium)?.unwrap_or(Startup::Initial)
        }
        Some(mode) => mode,
    })
}

fn skipped(options: &Options<'_>) -> Result<Skipped> {
    let parse = |text: &str| {
        text.split(',').try_fold(Skipped::default(), |skipped, word| match word.trim() {
            "c" => Some(Skipped { inserts: true, ..skipped }),
            "u" => Some(Skipped { updates: true, ..skipped }),
            "d" => Some(Skipped { deletes: true, ..skipped }),
            "t" => Some(Skipped { truncations: true, ..skipped }),
            "none" | "" => Some(skipped),
            _ => None,
        })
    };
    let wanted = "'none', or a list of 'c', 'u', 'd' and 't'";
    let mut skipped = options.parsed("debezium.skipped.operations", wanted, parse)?.unwrap_or_default();
    skipped.truncations |= options.choice("scan.on-truncate", &[("fail", false), ("skip", true)])?
        == Some(true)
        || options.text("debezium.truncate.handling.mode") == Some("skip");
    Ok(skipped)
}
